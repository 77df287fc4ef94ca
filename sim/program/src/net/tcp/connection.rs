//! The state machine of a connection.
//!
//! A connection ends when both sides have sent FIN and one side knows that the other has seen both FINs. That side
//! closes the world's stream. The other side has seen both FINs, so it ignores the disconnection.

mod handle;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::{Rc, Weak};
use std::task::Waker;

use contract::{Address, Env as _, StreamId};

pub(in crate::net) use self::handle::ConnectionHandle;
use crate::address::ip_of;
use crate::machine::MachineState;
use crate::net::SocketStatus;
use crate::net::ports::{FIRST_EPHEMERAL_PORT, PortTable, spread};
use crate::packet::{Packet, Part, Segment};

/// The most bytes in flight or unread: the largest window without scaling (RFC 9293, section 3.1), plus one byte.
const WINDOW: usize = 1 << 16;

/// An error with Linux's text on every platform, because the text may enter a run's digest.
pub(super) fn failure(kind: io::ErrorKind) -> io::Error {
    let text = match kind {
        io::ErrorKind::BrokenPipe => "Broken pipe (os error 32)",
        io::ErrorKind::AddrNotAvailable => "Cannot assign requested address (os error 99)",
        io::ErrorKind::ConnectionReset => "Connection reset by peer (os error 104)",
        io::ErrorKind::TimedOut => "Connection timed out (os error 110)",
        io::ErrorKind::ConnectionRefused => "Connection refused (os error 111)",
        _ => unreachable!("no TCP error text is defined for {kind}"),
    };
    io::Error::new(kind, text)
}

/// A connection's id, local port and peer.
#[derive(Clone, Copy, Debug)]
struct ConnectionKey {
    connection: StreamId,
    port: u16,
    machine: Address,
    peer_port: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TcpState {
    /// This side has sent SYN.
    SynSent,
    /// This side has answered a SYN, and waits for the ACK.
    SynReceived,
    Open,
    Refused,
    Reset,
}

/// One side of a connection.
pub(in crate::net) struct Connection {
    key: ConnectionKey,
    ip: IpAddr,
    peer_ip: IpAddr,
    state: TcpState,
    /// Whether the stack has chosen its port, and must free it.
    owns_port: bool,
    /// The backlog of its listener, until a program accepts it.
    waits_at: Option<Weak<RefCell<Backlog>>>,
    /// With Linux's behaviour: why it broke, until a call has reported that.
    error: Option<io::ErrorKind>,
    /// See [`SocketStatus::events`].
    events: u64,
    /// With Linux's behaviour: the most that one write takes. It is drawn at the first large write.
    send_buffer: Option<usize>,
    unread: VecDeque<u8>,
    /// Bytes read since the last window update.
    read: usize,
    /// Bytes sent that the peer has not yet reported as read.
    in_flight: usize,
    /// The peer has sent FIN.
    fin_received: bool,
    /// This side has sent FIN.
    fin_sent: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Connection {
    fn new(
        key: ConnectionKey,
        (ip, peer_ip): (IpAddr, IpAddr),
        waits_at: Option<Weak<RefCell<Backlog>>>,
    ) -> Self {
        let is_outgoing = waits_at.is_none();
        Self {
            key,
            ip,
            peer_ip,
            state: if is_outgoing { TcpState::SynSent } else { TcpState::SynReceived },
            owns_port: false,
            waits_at,
            error: None,
            events: 0,
            send_buffer: None,
            unread: VecDeque::new(),
            read: 0,
            in_flight: 0,
            fin_received: false,
            fin_sent: false,
            reader: None,
            writer: None,
        }
    }

    /// The backlog that counts a half-open connection.
    fn backlog(&self) -> Rc<RefCell<Backlog>> {
        let backlog = self.waits_at.as_ref().and_then(Weak::upgrade);
        backlog.expect("a half-open connection cannot outlive its listener")
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    /// Handles a break that this side did not cause.
    fn break_off(&mut self, cause: io::ErrorKind) {
        self.state = match self.state {
            TcpState::SynSent => TcpState::Refused,
            // Both sides have sent FIN, so this is a normal close.
            TcpState::Open if self.fin_received && self.fin_sent => return,
            TcpState::Open => {
                // As `tcp_reset` in Linux's `net/ipv4/tcp_input.c`.
                let is_expected = self.fin_received && cause == io::ErrorKind::ConnectionReset;
                self.error = Some(if is_expected { io::ErrorKind::BrokenPipe } else { cause });
                self.events += 1;
                TcpState::Reset
            }
            state => state,
        };
        self.wake();
    }
}

type SharedConnection = Rc<RefCell<Connection>>;

/// The connections that wait at a listener.
#[derive(Default)]
pub(crate) struct Backlog {
    /// How many connections may wait. `None` while the port is only reserved.
    pub(in crate::net) capacity: Option<usize>,
    arrivals: u64,
    /// How many SYNs were answered and not yet accepted.
    unaccepted: usize,
    waiting: VecDeque<SharedConnection>,
    accepting: Vec<Waker>,
}

impl Backlog {
    pub(in crate::net) fn status(&self) -> SocketStatus {
        let waiting = Some(self.waiting.len()).filter(|waiting| *waiting > 0);
        SocketStatus { waiting, events: self.arrivals, ..SocketStatus::default() }
    }

    pub(super) fn accept(&mut self, waker: &Waker) -> Option<SharedConnection> {
        let first = self.waiting.pop_front();
        match &first {
            Some(_) => self.unaccepted -= 1,
            None if self.accepting.iter().any(|other| other.will_wake(waker)) => {}
            None => self.accepting.push(waker.clone()),
        }
        first
    }
}

impl fmt::Debug for Backlog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backlog").field("waiting", &self.waiting.len()).finish_non_exhaustive()
    }
}

/// The connections of one machine.
#[derive(Default)]
pub(crate) struct TcpStack {
    listeners: RefCell<PortTable<Rc<RefCell<Backlog>>>>,
    /// Keyed by local port too, because a loopback connection has both sides on one machine.
    connections: RefCell<BTreeMap<(StreamId, u16), SharedConnection>>,
    /// The local ports of outgoing connections.
    ports: RefCell<BTreeSet<u16>>,
    last_port: Cell<u16>,
    /// Loopback segments that are not yet delivered.
    loopback: RefCell<VecDeque<Segment>>,
}

impl TcpStack {
    pub(super) fn is_taken(&self, addr: SocketAddr) -> bool {
        self.listeners.borrow().is_taken(addr) || self.ports.borrow().contains(&addr.port())
    }

    pub(super) fn listen(&self, addr: SocketAddr, capacity: Option<usize>) -> Rc<RefCell<Backlog>> {
        let backlog = Rc::new(RefCell::new(Backlog { capacity, ..Backlog::default() }));
        self.listeners.borrow_mut().insert(addr, Rc::clone(&backlog));
        backlog
    }

    /// Allocates the next free port in sequence, so that ports are not reused soon.
    fn take_port(&self) -> io::Result<u16> {
        const PORTS: u16 = u16::MAX - FIRST_EPHEMERAL_PORT + 1;
        let last = self.last_port.get();
        let port = (0..PORTS)
            .map(|offset| FIRST_EPHEMERAL_PORT + (last + offset) % PORTS)
            .find(|port| !self.is_taken((Ipv4Addr::UNSPECIFIED, *port).into()));
        let port = port.ok_or_else(|| failure(io::ErrorKind::AddrNotAvailable))?;
        self.last_port.set(port - FIRST_EPHEMERAL_PORT + 1);
        self.ports.borrow_mut().insert(port);
        Ok(port)
    }
}

impl MachineState {
    fn send_segment(&self, key: ConnectionKey, part: Part) {
        let ConnectionKey { connection, port: from, machine, peer_port: to } = key;
        let segment = Segment { connection, from, to, part };
        if machine != self.address {
            return self.send(move |env| env.send_stream(machine, Packet::Segment(segment)));
        }
        // The simulated network has no streams from a machine to itself, so send loopback segments as datagrams. Send
        // one at a time, because simultaneous datagrams are delivered in random order.
        let mut waiting = self.tcp.loopback.borrow_mut();
        waiting.push_back(segment.clone());
        if waiting.len() == 1 {
            self.send(move |env| env.send(machine, Packet::Segment(segment)));
        }
    }

    fn reset(&self, key: ConnectionKey) {
        match key.machine == self.address {
            true => self.send_segment(key, Part::Rst),
            false => self.send(move |env| env.close_stream(key.machine, key.connection)),
        }
    }

    pub(crate) fn receive_segment(&self, from: Address, segment: Segment) {
        if from == self.address {
            let next = {
                let mut waiting = self.tcp.loopback.borrow_mut();
                let first = waiting.pop_front();
                assert!(
                    first.as_ref() == Some(&segment),
                    "{from} received a loopback segment out of order: {segment:?}"
                );
                waiting.front().cloned()
            };
            next.into_iter().for_each(|next| self.send(move |env| env.send(from, Packet::Segment(next))));
        }
        let Segment { connection, from: peer_port, to: port, part } = segment;
        let key = ConnectionKey { connection, port, machine: from, peer_port };
        let side = self.tcp.connections.borrow().get(&(connection, port)).cloned();
        side.iter().for_each(|side| side.borrow_mut().events += 1);
        match (part, side) {
            (Part::Syn, _) => self.on_syn(key),
            (Part::SynAck, Some(side)) => {
                let side = &mut *side.borrow_mut();
                side.state = TcpState::Open;
                self.send_segment(key, Part::Ack(0));
                side.wake();
            }
            (Part::Ack(_), Some(side)) if side.borrow().state == TcpState::SynReceived => {
                self.on_handshake_ack(side)
            }
            (Part::Ack(read), Some(side)) => {
                let side = &mut *side.borrow_mut();
                let left = side.in_flight.checked_sub(read as usize);
                side.in_flight = left.expect("the peer cannot acknowledge more bytes than are in flight");
                side.writer.take().into_iter().for_each(Waker::wake);
            }
            (Part::Data(data), Some(side)) => {
                let side = &mut *side.borrow_mut();
                if side.state == TcpState::Open {
                    side.unread.extend(&data[..]);
                    assert!(side.unread.len() <= WINDOW, "{from} exceeded the TCP receive window");
                    side.reader.take().into_iter().for_each(Waker::wake);
                }
            }
            (Part::Fin { after_yours }, side) => {
                // `side` is `None` if the local program has dropped the connection. Dropping it sent our FIN.
                let mut fin_sent = true;
                if let Some(side) = side {
                    let side = &mut *side.borrow_mut();
                    // Ignore a FIN after a reset, so that reads still report the reset.
                    side.fin_received |= side.state == TcpState::Open;
                    fin_sent = side.fin_sent;
                    side.reader.take().into_iter().for_each(Waker::wake);
                }
                // `after_yours` means that the peer received our FIN before it sent this one. No data is then in flight
                // in either direction, so close the simulated stream that carries this connection.
                if after_yours {
                    if from != self.address {
                        self.send(move |env| env.close_stream(from, connection));
                    }
                } else if fin_sent {
                    self.send_segment(key, Part::Fin { after_yours: true });
                }
            }
            (Part::Rst, Some(side)) => self.on_reset(&side, io::ErrorKind::ConnectionReset),
            // As in Linux, data or a SYN-ACK for a closed connection is answered with a reset.
            (Part::SynAck | Part::Data(_), None) => self.reset(key),
            (Part::Ack(_) | Part::Rst, None) => {}
        }
    }

    /// Handles a SYN.
    fn on_syn(&self, key: ConnectionKey) {
        // A segment has no addresses. Only the caller's side knows to which of this machine's it has connected.
        let caller = self.tcp.connections.borrow().get(&(key.connection, key.peer_port)).cloned();
        let usual = (ip_of(self.address), ip_of(key.machine));
        let ips = caller.map_or(usual, |caller| (caller.borrow().peer_ip, caller.borrow().ip));
        let listener = {
            let listeners = self.tcp.listeners.borrow();
            spread(listeners.get((ips.0, key.port).into(), ips.1).iter(), key.peer_port).cloned()
        };
        let Some(listener) = listener.filter(|backlog| backlog.borrow().capacity.is_some()) else {
            // A SYN to a port without a listener is answered with a reset (RFC 9293, section 3.10.7.1).
            return self.reset(key);
        };
        let backlog = &mut *listener.borrow_mut();
        // As in Linux, ignore a SYN if the backlog is full. The peer will retry.
        if Some(backlog.unaccepted) < backlog.capacity {
            backlog.unaccepted += 1;
            let side = Rc::new(RefCell::new(Connection::new(key, ips, Some(Rc::downgrade(&listener)))));
            self.tcp.connections.borrow_mut().insert((key.connection, key.port), side);
            self.send_segment(key, Part::SynAck);
        }
    }

    /// Handles the ACK that completes the handshake.
    fn on_handshake_ack(&self, side: SharedConnection) {
        side.borrow_mut().state = TcpState::Open;
        let backlog = side.borrow().backlog();
        let accepting = {
            let backlog = &mut *backlog.borrow_mut();
            backlog.waiting.push_back(side);
            backlog.arrivals += 1;
            std::mem::take(&mut backlog.accepting)
        };
        accepting.into_iter().for_each(Waker::wake);
    }

    /// The world's stream under a connection broke.
    pub(crate) fn connection_broke(&self, peer: Address, connection: StreamId) {
        let side = {
            let connections = self.tcp.connections.borrow();
            connections
                .range((connection, 0)..=(connection, u16::MAX))
                .next()
                .map(|(_, side)| Rc::clone(side))
        };
        let timed_out = self.env.has_timed_out(peer, connection);
        let cause = if timed_out { io::ErrorKind::TimedOut } else { io::ErrorKind::ConnectionReset };
        side.into_iter().for_each(|side| self.on_reset(&side, cause));
    }

    fn on_reset(&self, side: &SharedConnection, cause: io::ErrorKind) {
        let mut side = side.borrow_mut();
        if side.state == TcpState::SynReceived {
            self.tcp.connections.borrow_mut().remove(&(side.key.connection, side.key.port));
            side.backlog().borrow_mut().unaccepted -= 1;
        }
        side.break_off(cause);
    }

    /// Removes a listener and resets its unaccepted connections, as Linux does.
    pub(super) fn stop_listening(&self, addr: SocketAddr, backlog: &Rc<RefCell<Backlog>>) {
        self.tcp.listeners.borrow_mut().remove(addr, backlog);
        let mut orphans = Vec::new();
        self.tcp.connections.borrow_mut().retain(|_, side| {
            let side = side.borrow();
            let is_orphan = side.waits_at.as_ref().is_some_and(|it| it.as_ptr() == Rc::as_ptr(backlog));
            if is_orphan {
                orphans.push(side.key);
            }
            !is_orphan
        });
        orphans.into_iter().for_each(|key| self.reset(key));
    }
}
