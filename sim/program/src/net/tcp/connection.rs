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
use crate::machine::{Inner, Node};
use crate::net::udp::DYNAMIC;
use crate::packet::{Packet, Part, Segment};

/// The most bytes in flight or unread: the largest window without scaling (RFC 9293, section 3.1), plus one byte.
const WINDOW: usize = 1 << 16;
/// The most that one segment carries over Ethernet: 1500 bytes without the headers (RFC 9293, section 3.7.1).
const SEGMENT: usize = 1460;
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
        _ => unreachable!("connections do not fail by {kind}"),
    };
    io::Error::new(kind, text)
}

/// A connection's id, local port and peer.
#[derive(Clone, Copy, Debug)]
struct Way {
    connection: StreamId,
    port: u16,
    machine: Address,
    peer_port: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// This side has sent SYN.
    Asking,
    /// This side has answered a SYN, and waits for the ACK.
    Granting,
    Open,
    Refused,
    Reset,
}

/// One side of a connection.
pub(super) struct Connection {
    way: Way,
    stage: Stage,
    /// Whether this side initiated the connection, and so owns its port.
    asked: bool,
    /// Whether a program holds it, or has held it.
    accepted: bool,
    unread: VecDeque<u8>,
    /// Bytes read since the last window update.
    read: usize,
    /// Bytes sent that the peer has not yet reported as read.
    under_way: usize,
    /// The peer has sent FIN.
    they_ended: bool,
    /// This side has sent FIN.
    we_ended: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Connection {
    fn new(way: Way, stage: Stage) -> Self {
        let asked = stage == Stage::Asking;
        Self {
            way,
            stage,
            asked,
            accepted: asked,
            unread: VecDeque::new(),
            read: 0,
            under_way: 0,
            they_ended: false,
            we_ended: false,
            reader: None,
            writer: None,
        }
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    /// Handles a break that this side did not cause.
    fn break_off(&mut self) {
        self.stage = match self.stage {
            Stage::Asking => Stage::Refused,
            // All was said.
            Stage::Open if self.they_ended && self.we_ended => return,
            Stage::Open => Stage::Reset,
            stage => stage,
        };
        self.wake();
    }
}

type Side = Rc<RefCell<Connection>>;

/// The connections that wait at a listener.
#[derive(Default)]
pub(crate) struct Backlog {
    /// How many SYNs were answered and not yet accepted.
    granted: usize,
    waiting: VecDeque<Side>,
    accepting: Vec<Waker>,
}

impl Backlog {
    pub(super) fn accept(&mut self, waker: &Waker) -> Option<Side> {
        let first = self.waiting.pop_front();
        match &first {
            Some(_) => self.granted -= 1,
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
pub(crate) struct Tcp {
    listeners: RefCell<BTreeMap<u16, Rc<RefCell<Backlog>>>>,
    /// Keyed by local port too, because a loopback connection has both sides on one machine.
    connections: RefCell<BTreeMap<(StreamId, u16), Side>>,
    /// The local ports of outgoing connections.
    ports: RefCell<BTreeSet<u16>>,
    last_port: Cell<u16>,
    /// Loopback segments that are not yet delivered.
    to_itself: RefCell<VecDeque<Segment>>,
}

impl Tcp {
    pub(super) fn is_taken(&self, port: u16) -> bool {
        self.listeners.borrow().contains_key(&port) || self.ports.borrow().contains(&port)
    }

    pub(super) fn listen(&self, port: u16) -> Rc<RefCell<Backlog>> {
        Rc::clone(self.listeners.borrow_mut().entry(port).or_default())
    }

    /// Allocates the next free port in sequence, so that ports are not reused soon.
    fn take_port(&self) -> io::Result<u16> {
        const PORTS: u16 = u16::MAX - DYNAMIC + 1;
        let last = self.last_port.get();
        let port = (0..PORTS).map(|step| DYNAMIC + (last + step) % PORTS).find(|port| !self.is_taken(*port));
        let port = port.ok_or_else(|| failure(io::ErrorKind::AddrNotAvailable))?;
        self.last_port.set(port - DYNAMIC + 1);
        self.ports.borrow_mut().insert(port);
        Ok(port)
    }
}

impl Inner {
    fn tell(&self, way: Way, part: Part) {
        let Way { connection, port: from, machine, peer_port: to } = way;
        let segment = Segment { connection, from, to, part };
        if machine != self.address {
            return self.send(move |env| env.send_stream(machine, Packet::Segment(segment)));
        }
        // The world has no stream from a machine to itself, but what it sends to itself arrives at once. One goes after the
        // other, for what arrives at one moment comes in any order.
        let mut waiting = self.tcp.to_itself.borrow_mut();
        waiting.push_back(segment.clone());
        if waiting.len() == 1 {
            self.send(move |env| env.send(machine, Packet::Segment(segment)));
        }
    }

    fn reset(&self, way: Way) {
        match way.machine == self.address {
            true => self.tell(way, Part::Rst),
            false => self.send(move |env| env.close_stream(way.machine, way.connection)),
        }
    }

    pub(crate) fn receive_segment(&self, from: Address, segment: Segment) {
        if from == self.address {
            let next = {
                let mut waiting = self.tcp.to_itself.borrow_mut();
                let first = waiting.pop_front();
                assert!(first.as_ref() == Some(&segment), "{from} hears itself out of order: {segment:?}");
                waiting.front().cloned()
            };
            next.into_iter().for_each(|next| self.send(move |env| env.send(from, Packet::Segment(next))));
        }
        let Segment { connection, from: peer_port, to: port, part } = segment;
        let way = Way { connection, port, machine: from, peer_port };
        let side = self.tcp.connections.borrow().get(&(connection, port)).cloned();
        match (part, side) {
            (Part::Syn, _) => self.asked(way),
            (Part::SynAck, Some(side)) => {
                let side = &mut *side.borrow_mut();
                side.stage = Stage::Open;
                self.tell(way, Part::Ack(0));
                side.wake();
            }
            (Part::Ack(_), Some(side)) if side.borrow().stage == Stage::Granting => self.granted(way, side),
            (Part::Ack(read), Some(side)) => {
                let side = &mut *side.borrow_mut();
                let left = side.under_way.checked_sub(read as usize);
                side.under_way = left.expect("nobody reads more than was sent");
                side.writer.take().into_iter().for_each(Waker::wake);
            }
            (Part::Data(data), Some(side)) => {
                let side = &mut *side.borrow_mut();
                if side.stage == Stage::Open {
                    side.unread.extend(&data[..]);
                    assert!(side.unread.len() <= WINDOW, "{from} sends more than the window allows");
                    side.reader.take().into_iter().for_each(Waker::wake);
                }
            }
            (Part::Fin { after_yours }, side) => {
                // What no program holds has said FIN when it was dropped.
                let mut we_ended = true;
                if let Some(side) = side {
                    let side = &mut *side.borrow_mut();
                    // After a reset it is no end in order.
                    side.they_ended |= side.stage == Stage::Open;
                    we_ended = side.we_ended;
                    side.reader.take().into_iter().for_each(Waker::wake);
                }
                if after_yours {
                    if from != self.address {
                        self.send(move |env| env.close_stream(from, connection));
                    }
                } else if we_ended {
                    self.tell(way, Part::Fin { after_yours: true });
                }
            }
            (Part::Rst, Some(side)) => self.broke(&side),
            // Linux resets a connection over which more comes after it was closed.
            (Part::SynAck | Part::Data(_), None) => self.reset(way),
            (Part::Ack(_) | Part::Rst, None) => {}
        }
    }

    /// Handles a SYN.
    fn asked(&self, way: Way) {
        let Some(backlog) = self.tcp.listeners.borrow().get(&way.port).cloned() else {
            // RFC 9293, section 3.10.7.1.
            return self.reset(way);
        };
        let backlog = &mut *backlog.borrow_mut();
        // Linux ignores a SYN for which there is no room. The other side will ask again.
        if backlog.granted < BACKLOG {
            backlog.granted += 1;
            let side = Rc::new(RefCell::new(Connection::new(way, Stage::Granting)));
            self.tcp.connections.borrow_mut().insert((way.connection, way.port), side);
            self.tell(way, Part::SynAck);
        }
    }

    /// Handles the ACK that completes the handshake.
    fn granted(&self, way: Way, side: Side) {
        side.borrow_mut().stage = Stage::Open;
        let accepting = {
            let listeners = self.tcp.listeners.borrow();
            let mut backlog =
                listeners.get(&way.port).expect("a listener takes what it grants along").borrow_mut();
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
        side.into_iter().for_each(|side| self.broke(&side));
    }

    fn broke(&self, side: &Side) {
        let mut side = side.borrow_mut();
        if side.stage == Stage::Granting {
            let Way { connection, port, .. } = side.way;
            self.tcp.connections.borrow_mut().remove(&(connection, port));
            let listeners = self.tcp.listeners.borrow();
            listeners.get(&port).expect("a listener takes what it grants along").borrow_mut().granted -= 1;
        }
        side.break_off();
    }

    /// Removes a listener and resets its unaccepted connections, as Linux does.
    pub(super) fn stop_listening(&self, port: u16) {
        self.tcp.listeners.borrow_mut().remove(&port);
        let mut orphans = Vec::new();
        self.tcp.connections.borrow_mut().retain(|_, side| {
            let side = side.borrow();
            let is_orphan = side.way.port == port && !side.accepted;
            if is_orphan {
                orphans.push(side.way);
            }
            !is_orphan
        });
        orphans.into_iter().for_each(|way| self.reset(way));
    }
}

/// A program's handle on a connection. Dropping it closes the connection.
pub(super) struct End {
    node: Node,
    side: Side,
}

impl End {
    /// Starts a connection by sending SYN.
    pub(super) fn ask(node: &Node, machine: Address, peer_port: u16) -> io::Result<Self> {
        let tcp = &node.0.tcp;
        let port = tcp.take_port()?;
        let way = Way { connection: node.0.shared.next_connection(), port, machine, peer_port };
        let side = Rc::new(RefCell::new(Connection::new(way, Stage::Asking)));
        tcp.connections.borrow_mut().insert((way.connection, port), Rc::clone(&side));
        node.0.tell(way, Part::Syn);
        Ok(Self { node: node.clone(), side })
    }

    pub(super) fn accepted(node: &Node, side: Side) -> Self {
        side.borrow_mut().accepted = true;
        Self { node: node.clone(), side }
    }

    pub(super) fn local_addr(&self) -> SocketAddr {
        (self.node.ip(), self.side.borrow().way.port).into()
    }

    pub(super) fn peer_addr(&self) -> SocketAddr {
        let way = self.side.borrow().way;
        (ip_of(way.machine), way.peer_port).into()
    }

    pub(super) fn poll_connected(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        let side = &mut *self.side.borrow_mut();
        match side.stage {
            Stage::Asking => {
                side.writer = Some(context.waker().clone());
                Poll::Pending
            }
            Stage::Refused => Poll::Ready(Err(failure(io::ErrorKind::ConnectionRefused))),
            _ => Poll::Ready(Ok(())),
        }
    }

    pub(super) fn poll_read(&self, context: &Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let side = &mut *self.side.borrow_mut();
        if side.unread.is_empty() && !buffer.is_empty() && !side.they_ended {
            if side.stage == Stage::Reset {
                return Poll::Ready(Err(failure(io::ErrorKind::ConnectionReset)));
            }
            side.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let length = side.unread.read(buffer)?;
        side.read += length;
        // As Linux does: the other side hears of room once it is as much as that side still knows of, and fills a segment
        // (RFC 9293, section 3.8.6.2.2). Who writes no more need not know.
        let known = WINDOW - side.unread.len() - side.read;
        if side.read >= known.max(SEGMENT) && !side.they_ended && side.stage == Stage::Open {
            let read = std::mem::take(&mut side.read);
            self.node.0.tell(side.way, Part::Ack(read as u32));
        }
        Poll::Ready(Ok(length))
    }

    pub(super) fn poll_write(&self, context: &Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let side = &mut *self.side.borrow_mut();
        if side.we_ended || side.stage == Stage::Reset {
            let is_news = !side.we_ended && !side.they_ended;
            let kind = if is_news { io::ErrorKind::ConnectionReset } else { io::ErrorKind::BrokenPipe };
            return Poll::Ready(Err(failure(kind)));
        }
        let length = data.len().min(WINDOW - side.under_way);
        if length == 0 && !data.is_empty() {
            side.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        side.under_way += length;
        for part in data[..length].chunks(SEGMENT) {
            self.node.0.tell(side.way, Part::Data(part.into()));
        }
        Poll::Ready(Ok(length))
    }

    /// Shuts down writing by sending FIN.
    pub(super) fn finish(&self) {
        let side = &mut *self.side.borrow_mut();
        if side.stage == Stage::Open && !side.we_ended {
            side.we_ended = true;
            self.node.0.tell(side.way, Part::Fin { after_yours: side.they_ended });
        }
    }
}

impl Drop for End {
    fn drop(&mut self) {
        let (way, stage, asked, is_read) = {
            let side = self.side.borrow();
            (side.way, side.stage, side.asked, side.unread.is_empty())
        };
        let tcp = &self.node.0.tcp;
        tcp.connections.borrow_mut().remove(&(way.connection, way.port));
        if asked {
            tcp.ports.borrow_mut().remove(&way.port);
        }
        match stage {
            Stage::Open if is_read => self.finish(),
            // What was not read is lost, and the other side must know (RFC 1122, section 4.2.2.13).
            Stage::Open | Stage::Asking => self.node.0.reset(way),
            Stage::Granting | Stage::Refused | Stage::Reset => {}
        }
    }
}

impl fmt::Debug for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} > {}", self.local_addr(), self.peer_addr())
    }
}
