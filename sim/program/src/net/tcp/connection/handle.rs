//! The calls of a program on its side of a connection.

use std::cell::RefCell;
use std::fmt;
use std::io::{self, Read as _};
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::task::{Context, Poll};

use contract::Address;
use rand::Rng as _;

use super::{Connection, ConnectionKey, SharedConnection, TcpState, WINDOW, failure};
use crate::machine::Node;
use crate::net::SocketStatus;
use crate::packet::Part;

/// The most that one segment carries over Ethernet: 1500 bytes without the headers (RFC 9293, section 3.7.1).
const SEGMENT_BYTES_MAX: usize = 1460;
/// The least that Linux's send buffer holds: the default of `tcp_wmem` (tcp(7)).
const SEND_BUFFER_MIN: usize = 16 << 10;

/// A program's handle on a connection. Dropping it closes the connection.
pub(in crate::net) struct ConnectionHandle {
    node: Node,
    side: SharedConnection,
}

impl ConnectionHandle {
    /// Starts a connection by sending SYN. Port 0 in `from` takes a free one.
    pub(in crate::net::tcp) fn connect(
        node: &Node,
        machine: Address,
        from: SocketAddr,
        to: SocketAddr,
    ) -> io::Result<Self> {
        let tcp = &node.0.tcp;
        let owns_port = from.port() == 0;
        // The two sides of a loopback connection are told apart by their ports.
        if !owns_port && machine == node.0.address && from.port() == to.port() {
            return Err(failure(io::ErrorKind::AddrNotAvailable));
        }
        let port = if owns_port { tcp.take_port()? } else { from.port() };
        let key = ConnectionKey {
            connection: node.0.shared.next_connection(),
            port,
            machine,
            peer_port: to.port(),
        };
        let side = Rc::new(RefCell::new(Connection {
            owns_port,
            ..Connection::new(key, (from.ip(), to.ip()), None)
        }));
        tcp.connections.borrow_mut().insert((key.connection, port), Rc::clone(&side));
        node.0.send_segment(key, Part::Syn);
        Ok(Self { node: node.clone(), side })
    }

    pub(in crate::net::tcp) fn accepted(node: &Node, side: SharedConnection) -> Self {
        side.borrow_mut().waits_at = None;
        Self { node: node.clone(), side }
    }

    pub(in crate::net::tcp) fn local_addr(&self) -> SocketAddr {
        let side = self.side.borrow();
        (side.ip, side.key.port).into()
    }

    pub(in crate::net::tcp) fn peer_addr(&self) -> SocketAddr {
        let side = self.side.borrow();
        (side.peer_ip, side.key.peer_port).into()
    }

    pub(in crate::net) fn status(&self) -> SocketStatus {
        let side = self.side.borrow();
        let is_reset = side.state == TcpState::Reset;
        SocketStatus {
            waiting: Some(side.unread.len()).filter(|unread| *unread > 0),
            has_room: side.in_flight < WINDOW,
            is_read_closed: side.fin_received || is_reset,
            is_write_closed: side.fin_sent || is_reset,
            has_error: side.error.is_some(),
            events: side.events,
        }
    }

    pub(in crate::net) fn take_error(&self) -> Option<io::ErrorKind> {
        self.side.borrow_mut().error.take()
    }

    pub(in crate::net) fn peek(&self, buffer: &mut [u8]) -> usize {
        buffer.iter_mut().zip(&self.side.borrow().unread).map(|(to, from)| *to = *from).count()
    }

    pub(in crate::net::tcp) fn poll_connected(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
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

    pub(in crate::net) fn poll_readable(&self, context: &Context<'_>) -> Poll<()> {
        let status = self.status();
        if status.waiting.is_some() || status.is_read_closed {
            return Poll::Ready(());
        }
        self.side.borrow_mut().reader = Some(context.waker().clone());
        Poll::Pending
    }

    pub(in crate::net) fn poll_writable(&self, context: &Context<'_>) -> Poll<()> {
        let status = self.status();
        if status.has_room || status.is_write_closed {
            return Poll::Ready(());
        }
        self.side.borrow_mut().writer = Some(context.waker().clone());
        Poll::Pending
    }

    /// Whether one write takes several buffers, as `writev` does.
    pub(in crate::net::tcp) fn gathers(&self) -> bool {
        self.node.0.env.behaves_as_linux()
    }

    pub(in crate::net::tcp) fn poll_write_vectored(
        &self,
        context: &Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut data = Vec::new();
        for part in
            parts.iter().filter(|part| !part.is_empty()).take(if self.gathers() { usize::MAX } else { 1 })
        {
            data.extend_from_slice(&part[..part.len().min(WINDOW - data.len())]);
        }
        self.poll_write(context, &data)
    }

    pub(in crate::net) fn poll_read(
        &self,
        context: &Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let side = &mut *self.side.borrow_mut();
        if side.unread.is_empty() && !buffer.is_empty() && !side.fin_received {
            if side.state == TcpState::Reset {
                let is_linux = self.node.0.env.behaves_as_linux();
                let error = if is_linux { side.error.take() } else { Some(io::ErrorKind::ConnectionReset) };
                return Poll::Ready(error.map_or(Ok(0), |kind| Err(failure(kind))));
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

    pub(in crate::net) fn poll_write(&self, context: &Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let side = &mut *self.side.borrow_mut();
        if side.fin_sent || side.state == TcpState::Reset {
            let is_unexpected = !side.fin_sent && !side.fin_received;
            let usual = is_unexpected.then_some(io::ErrorKind::ConnectionReset);
            let error = if self.node.0.env.behaves_as_linux() { side.error.take() } else { usual };
            return Poll::Ready(Err(failure(error.unwrap_or(io::ErrorKind::BrokenPipe))));
        }
        let mut length = data.len().min(WINDOW - side.in_flight);
        if length > SEND_BUFFER_MIN && self.node.0.env.behaves_as_linux() {
            let draw = || self.node.rng().random_range(SEND_BUFFER_MIN..=WINDOW);
            length = length.min(*side.send_buffer.get_or_insert_with(draw));
            // A caller takes a short write for a full buffer, and waits for the next event.
            side.events += 1;
        }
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

    /// Ends the connection with a reset. The next call here reports `cause`.
    pub(in crate::net) fn abort(&self, cause: io::ErrorKind) {
        let side = &mut *self.side.borrow_mut();
        if side.state == TcpState::Open && !(side.fin_sent && side.fin_received) {
            side.break_off(cause);
            self.node.0.reset(side.key);
        }
    }

    /// The key, if the connection is open and crosses the network.
    fn remote_key(&self) -> Option<ConnectionKey> {
        let side = self.side.borrow();
        let is_open = side.state == TcpState::Open && !(side.fin_sent && side.fin_received);
        (is_open && side.key.machine != self.node.0.address).then_some(side.key)
    }

    pub(in crate::net) fn probe(&self) {
        if let Some(key) = self.remote_key() {
            self.node.0.send_segment(key, Part::Ack(0));
        }
    }

    pub(in crate::net) fn progress(&self) -> Option<(Range<u64>, u64)> {
        let ConnectionKey { machine, connection, .. } = self.remote_key()?;
        let env = &self.node.0.env;
        Some((env.unacknowledged(machine, connection), env.acknowledgements(machine, connection)))
    }

    pub(in crate::net) fn is_broken(&self) -> bool {
        self.side.borrow().state == TcpState::Reset
    }

    /// Shuts down writing by sending FIN.
    pub(in crate::net) fn finish(&self) {
        let side = &mut *self.side.borrow_mut();
        if side.state == TcpState::Open && !side.fin_sent {
            side.fin_sent = true;
            self.node.0.send_segment(side.key, Part::Fin { after_yours: side.fin_received });
        }
    }
}

impl Drop for ConnectionHandle {
    fn drop(&mut self) {
        let (key, state, owns_port, is_read) = {
            let side = self.side.borrow();
            (side.key, side.state, side.owns_port, side.unread.is_empty())
        };
        let tcp = &self.node.0.tcp;
        tcp.connections.borrow_mut().remove(&(key.connection, key.port));
        if owns_port {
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
