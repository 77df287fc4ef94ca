//! The state machine of a connection.
//!
//! A connection ends when both sides have sent FIN and one side knows that the other has seen both FINs. That side
//! closes the world's stream. The other side has seen both FINs, so it ignores the disconnection.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use contract::{Address, Env as _, StreamId};

use crate::address::ip_of;
use crate::machine::{MachineState, Node};
use crate::net::udp::FIRST_EPHEMERAL_PORT;
use crate::packet::{Packet, Part, Segment};

/// The most bytes in flight or unread: the largest window without scaling (RFC 9293, section 3.1), plus one byte.
const WINDOW: usize = 1 << 16;
/// The most that one segment carries over Ethernet: 1500 bytes without the headers (RFC 9293, section 3.7.1).
const SEGMENT_BYTES_MAX: usize = 1460;
/// How many connections wait to be accepted: Linux' `net.core.somaxconn`, which std and tokio leave as it is.
const BACKLOG: usize = 4096;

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
pub(super) struct Connection {
    key: ConnectionKey,
    state: TcpState,
    /// Whether this side initiated the connection, and so owns its port.
    is_outgoing: bool,
    /// Whether a program holds it, or has held it.
    accepted: bool,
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
    fn new(key: ConnectionKey, state: TcpState) -> Self {
        let is_outgoing = state == TcpState::SynSent;
        Self {
            key,
            state,
            is_outgoing,
            accepted: is_outgoing,
            unread: VecDeque::new(),
            read: 0,
            in_flight: 0,
            fin_received: false,
            fin_sent: false,
            reader: None,
            writer: None,
        }
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    /// Handles a break that this side did not cause.
    fn break_off(&mut self) {
        self.state = match self.state {
            TcpState::SynSent => TcpState::Refused,
            // Both sides have sent FIN, so this is a normal close.
            TcpState::Open if self.fin_received && self.fin_sent => return,
            TcpState::Open => TcpState::Reset,
            state => state,
        };
        self.wake();
    }
}

type SharedConnection = Rc<RefCell<Connection>>;

/// The connections that wait at a listener.
#[derive(Default)]
pub(crate) struct Backlog {
    /// How many SYNs were answered and not yet accepted.
    unaccepted: usize,
    waiting: VecDeque<SharedConnection>,
    accepting: Vec<Waker>,
}

impl Backlog {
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
    listeners: RefCell<BTreeMap<u16, Rc<RefCell<Backlog>>>>,
    /// Keyed by local port too, because a loopback connection has both sides on one machine.
    connections: RefCell<BTreeMap<(StreamId, u16), SharedConnection>>,
    /// The local ports of outgoing connections.
    ports: RefCell<BTreeSet<u16>>,
    last_port: Cell<u16>,
    /// Loopback segments that are not yet delivered.
    loopback: RefCell<VecDeque<Segment>>,
}

impl TcpStack {
    pub(super) fn is_taken(&self, port: u16) -> bool {
        self.listeners.borrow().contains_key(&port) || self.ports.borrow().contains(&port)
    }

    pub(super) fn listen(&self, port: u16) -> Rc<RefCell<Backlog>> {
        Rc::clone(self.listeners.borrow_mut().entry(port).or_default())
    }

    /// Allocates the next free port in sequence, so that ports are not reused soon.
    fn take_port(&self) -> io::Result<u16> {
        const PORTS: u16 = u16::MAX - FIRST_EPHEMERAL_PORT + 1;
        let last = self.last_port.get();
        let port = (0..PORTS)
            .map(|offset| FIRST_EPHEMERAL_PORT + (last + offset) % PORTS)
            .find(|port| !self.is_taken(*port));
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
        match (part, side) {
            (Part::Syn, _) => self.on_syn(key),
            (Part::SynAck, Some(side)) => {
                let side = &mut *side.borrow_mut();
                side.state = TcpState::Open;
                self.send_segment(key, Part::Ack(0));
                side.wake();
            }
            (Part::Ack(_), Some(side)) if side.borrow().state == TcpState::SynReceived => {
                self.on_handshake_ack(key, side)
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
            (Part::Rst, Some(side)) => self.on_reset(&side),
            // As in Linux, data or a SYN-ACK for a closed connection is answered with a reset.
            (Part::SynAck | Part::Data(_), None) => self.reset(key),
            (Part::Ack(_) | Part::Rst, None) => {}
        }
    }

    /// Handles a SYN.
    fn on_syn(&self, key: ConnectionKey) {
        let Some(backlog) = self.tcp.listeners.borrow().get(&key.port).cloned() else {
            // A SYN to a port without a listener is answered with a reset (RFC 9293, section 3.10.7.1).
            return self.reset(key);
        };
        let backlog = &mut *backlog.borrow_mut();
        // As in Linux, ignore a SYN if the backlog is full. The peer will retry.
        if backlog.unaccepted < BACKLOG {
            backlog.unaccepted += 1;
            let side = Rc::new(RefCell::new(Connection::new(key, TcpState::SynReceived)));
            self.tcp.connections.borrow_mut().insert((key.connection, key.port), side);
            self.send_segment(key, Part::SynAck);
        }
    }

    /// Handles the ACK that completes the handshake.
    fn on_handshake_ack(&self, key: ConnectionKey, side: SharedConnection) {
        side.borrow_mut().state = TcpState::Open;
        let accepting = {
            let listeners = self.tcp.listeners.borrow();
            let mut backlog = listeners
                .get(&key.port)
                .expect("a half-open connection cannot outlive its listener")
                .borrow_mut();
            backlog.waiting.push_back(side);
            std::mem::take(&mut backlog.accepting)
        };
        accepting.into_iter().for_each(Waker::wake);
    }

    /// The world's stream under a connection broke.
    pub(crate) fn connection_broke(&self, connection: StreamId) {
        let side = {
            let connections = self.tcp.connections.borrow();
            connections
                .range((connection, 0)..=(connection, u16::MAX))
                .next()
                .map(|(_, side)| Rc::clone(side))
        };
        side.into_iter().for_each(|side| self.on_reset(&side));
    }

    fn on_reset(&self, side: &SharedConnection) {
        let mut side = side.borrow_mut();
        if side.state == TcpState::SynReceived {
            let ConnectionKey { connection, port, .. } = side.key;
            self.tcp.connections.borrow_mut().remove(&(connection, port));
            let listeners = self.tcp.listeners.borrow();
            listeners
                .get(&port)
                .expect("a half-open connection cannot outlive its listener")
                .borrow_mut()
                .unaccepted -= 1;
        }
        side.break_off();
    }

    /// Removes a listener and resets its unaccepted connections, as Linux does.
    pub(super) fn stop_listening(&self, port: u16) {
        self.tcp.listeners.borrow_mut().remove(&port);
        let mut orphans = Vec::new();
        self.tcp.connections.borrow_mut().retain(|_, side| {
            let side = side.borrow();
            let is_orphan = side.key.port == port && !side.accepted;
            if is_orphan {
                orphans.push(side.key);
            }
            !is_orphan
        });
        orphans.into_iter().for_each(|key| self.reset(key));
    }
}

/// A program's handle on a connection. Dropping it closes the connection.
pub(super) struct ConnectionHandle {
    node: Node,
    side: SharedConnection,
}

impl ConnectionHandle {
    /// Starts a connection by sending SYN.
    pub(super) fn connect(node: &Node, machine: Address, peer_port: u16) -> io::Result<Self> {
        let tcp = &node.0.tcp;
        let port = tcp.take_port()?;
        let key = ConnectionKey { connection: node.0.shared.next_connection(), port, machine, peer_port };
        let side = Rc::new(RefCell::new(Connection::new(key, TcpState::SynSent)));
        tcp.connections.borrow_mut().insert((key.connection, port), Rc::clone(&side));
        node.0.send_segment(key, Part::Syn);
        Ok(Self { node: node.clone(), side })
    }

    pub(super) fn accepted(node: &Node, side: SharedConnection) -> Self {
        side.borrow_mut().accepted = true;
        Self { node: node.clone(), side }
    }

    pub(super) fn local_addr(&self) -> SocketAddr {
        (self.node.ip(), self.side.borrow().key.port).into()
    }

    pub(super) fn peer_addr(&self) -> SocketAddr {
        let key = self.side.borrow().key;
        (ip_of(key.machine), key.peer_port).into()
    }

    pub(super) fn poll_connected(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let side = &mut *self.side.borrow_mut();
        match side.state {
            TcpState::SynSent => {
                side.writer = Some(context.waker().clone());
                Poll::Pending
            }
            TcpState::Refused => Poll::Ready(Err(failure(io::ErrorKind::ConnectionRefused))),
            _ => Poll::Ready(Ok(())),
        }
    }

    pub(super) fn poll_read(&self, context: &Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let side = &mut *self.side.borrow_mut();
        if side.unread.is_empty() && !buffer.is_empty() && !side.fin_received {
            if side.state == TcpState::Reset {
                return Poll::Ready(Err(failure(io::ErrorKind::ConnectionReset)));
            }
            side.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let length = side.unread.read(buffer)?;
        side.read += length;
        // Avoid silly window syndrome as Linux does (RFC 9293, section 3.8.6.2.2): send a window update only if it at
        // least doubles the advertised window and frees a whole segment. A peer that has sent FIN needs no update.
        let advertised = WINDOW - side.unread.len() - side.read;
        if side.read >= advertised.max(SEGMENT_BYTES_MAX)
            && !side.fin_received
            && side.state == TcpState::Open
        {
            let read = std::mem::take(&mut side.read);
            self.node.0.send_segment(side.key, Part::Ack(read as u32));
        }
        Poll::Ready(Ok(length))
    }

    pub(super) fn poll_write(&self, context: &Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let side = &mut *self.side.borrow_mut();
        if side.fin_sent || side.state == TcpState::Reset {
            let is_unexpected = !side.fin_sent && !side.fin_received;
            let kind = if is_unexpected { io::ErrorKind::ConnectionReset } else { io::ErrorKind::BrokenPipe };
            return Poll::Ready(Err(failure(kind)));
        }
        let length = data.len().min(WINDOW - side.in_flight);
        if length == 0 && !data.is_empty() {
            side.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        side.in_flight += length;
        for part in data[..length].chunks(SEGMENT_BYTES_MAX) {
            self.node.0.send_segment(side.key, Part::Data(part.into()));
        }
        Poll::Ready(Ok(length))
    }

    /// Shuts down writing by sending FIN.
    pub(super) fn finish(&self) {
        let side = &mut *self.side.borrow_mut();
        if side.state == TcpState::Open && !side.fin_sent {
            side.fin_sent = true;
            self.node.0.send_segment(side.key, Part::Fin { after_yours: side.fin_received });
        }
    }
}

impl Drop for ConnectionHandle {
    fn drop(&mut self) {
        let (key, state, is_outgoing, is_read) = {
            let side = self.side.borrow();
            (side.key, side.state, side.is_outgoing, side.unread.is_empty())
        };
        let tcp = &self.node.0.tcp;
        tcp.connections.borrow_mut().remove(&(key.connection, key.port));
        if is_outgoing {
            tcp.ports.borrow_mut().remove(&key.port);
        }
        match state {
            TcpState::Open if is_read => self.finish(),
            // Closing with unread data sends a reset, so that the peer learns of the loss (RFC 1122, section 4.2.2.13).
            TcpState::Open | TcpState::SynSent => self.node.0.reset(key),
            TcpState::SynReceived | TcpState::Refused | TcpState::Reset => {}
        }
    }
}

impl fmt::Debug for ConnectionHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} > {}", self.local_addr(), self.peer_addr())
    }
}
