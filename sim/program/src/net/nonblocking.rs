//! Sockets as a kernel offers them: no call waits, and readiness can be tested. Unmodified programs run on these.
//!
//! A call that would wait fails with `WouldBlock`. [`Node::on_packet`] tells when to try again.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use super::{TcpListener, TcpStream, UdpSocket};
use crate::machine::Node;

/// The readiness of a socket.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct SocketStatus {
    /// The unread bytes of a stream, the size of the next datagram, or the connections that wait at a listener. `None`
    /// if nothing waits.
    pub waiting: Option<usize>,
    /// Whether a write would take at least one byte.
    pub has_room: bool,
    /// No more bytes will arrive.
    pub is_read_closed: bool,
    /// No more bytes can leave.
    pub is_write_closed: bool,
    /// The next call reports an error.
    pub has_error: bool,
    /// Grows whenever another field may have changed in favour of a waiting call.
    pub events: u64,
}

/// What the peer of a connection has acknowledged.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Progress {
    /// The numbers of the segments that await their acknowledgement.
    pub unacknowledged: Range<u64>,
    /// Grows with each acknowledgement, even with one that only reports a gap.
    pub acknowledgements: u64,
}

fn at_once<T>(poll: impl FnOnce(&Context<'_>) -> Poll<io::Result<T>>) -> io::Result<T> {
    match poll(&Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => Err(ErrorKind::WouldBlock.into()),
    }
}

impl Node {
    /// Calls `listener` after each packet that this machine receives, and after each broken connection.
    pub fn on_packet(&self, listener: impl Fn() + 'static) {
        self.0.packet_listener.replace(Some(Rc::new(listener)));
    }
}

impl TcpListener {
    /// Takes a port, but refuses connections until [`TcpListener::listen`].
    ///
    /// # Errors
    /// As [`TcpListener::bind`].
    pub fn reserve(addr: SocketAddr) -> io::Result<Self> {
        Self::with_capacity(addr, None)
    }

    /// Like [`TcpListener::reserve`], but the caller decides which addresses exist and which may be shared. `::` receives
    /// both versions of IP.
    pub fn reserve_unchecked(addr: SocketAddr) -> Self {
        Self::at(Node::current(), addr, None)
    }

    /// Sets the backlog. As on Linux, one more connection than that may wait (`sk_acceptq_is_full`).
    pub fn listen(&self, backlog: usize) {
        self.backlog.borrow_mut().capacity = Some(backlog + 1);
    }

    /// Takes a connection that waits.
    ///
    /// # Errors
    /// `WouldBlock` if there is none.
    pub fn try_accept(&self) -> io::Result<TcpStream> {
        at_once(|context| self.poll_stream(context).map(Ok))
    }

    /// Its readiness.
    pub fn status(&self) -> SocketStatus {
        self.backlog.borrow().status()
    }
}

impl TcpStream {
    /// Connects two given addresses. The caller has chosen the route and the local port.
    ///
    /// # Errors
    /// As [`TcpStream::connect`]. `AddrNotAvailable` if both ends are on this machine and have the same port.
    pub async fn connect_from(local: SocketAddr, remote: SocketAddr) -> io::Result<Self> {
        Self::connect_between(local, remote.ip(), remote).await
    }

    /// Ends the connection with a reset. The next call on this side reports `ConnectionReset`.
    pub fn reset(&self) {
        self.connection().abort(ErrorKind::ConnectionReset);
    }

    /// Gives up on a silent peer. The next call on this side reports `TimedOut`.
    pub fn time_out(&self) {
        self.connection().abort(ErrorKind::TimedOut);
    }

    /// Whether a reset or a timeout has ended it.
    pub fn is_broken(&self) -> bool {
        self.connection().is_broken()
    }

    /// Sends a segment without data, which the peer's machine acknowledges (RFC 9293, section 3.8.4).
    pub fn probe(&self) {
        self.connection().probe();
    }

    /// `None` if the connection has ended, or stays within this machine.
    pub fn progress(&self) -> Option<Progress> {
        let (unacknowledged, acknowledgements) = self.connection().progress()?;
        Some(Progress { unacknowledged, acknowledgements })
    }

    /// Reads bytes that have arrived. With `peeks` they stay unread.
    ///
    /// # Errors
    /// `WouldBlock` if there are none, or the cause of a broken connection.
    pub fn try_receive(&self, buffer: &mut [u8], peeks: bool) -> io::Result<usize> {
        let peeked = peeks.then(|| self.connection().peek(buffer)).filter(|len| *len > 0);
        peeked.map_or_else(|| at_once(|context| self.connection().poll_read(context, buffer)), Ok)
    }

    /// Writes as much as fits.
    ///
    /// # Errors
    /// `WouldBlock` if nothing fits, or the cause of a broken connection.
    pub fn try_send(&self, data: &[u8]) -> io::Result<usize> {
        at_once(|context| self.connection().poll_write(context, data))
    }

    /// Shuts down writing.
    pub fn finish_sending(&self) {
        self.connection().finish();
    }

    /// Takes the error that the next call would report.
    pub fn take_pending_error(&self) -> Option<ErrorKind> {
        self.connection().take_error()
    }

    /// Its readiness.
    pub fn status(&self) -> SocketStatus {
        self.connection().status()
    }
}

impl UdpSocket {
    /// Binds an address, on the terms of [`TcpListener::reserve_unchecked`].
    pub fn bind_unchecked(addr: SocketAddr) -> Self {
        Self::at(Node::current(), addr)
    }

    /// Sets the only sender from which it receives.
    pub fn set_peer(&self, peer: Option<SocketAddr>) {
        self.inbox.borrow_mut().peer = peer;
    }

    /// Sends a datagram between two given addresses. The caller has chosen the route.
    ///
    /// # Errors
    /// As [`UdpSocket::send_to`].
    pub fn send_from(&self, local: SocketAddr, remote: SocketAddr, data: &[u8]) -> io::Result<usize> {
        self.send_between(local, remote, data)
    }

    /// Returns the next datagram and its sender. With `peeks` it stays the next.
    ///
    /// # Errors
    /// `WouldBlock` if there is none. `ConnectionRefused` if a datagram to a port of this machine found no socket.
    pub fn try_receive(&self, peeks: bool) -> io::Result<(Vec<u8>, SocketAddr)> {
        at_once(|context| self.poll_datagram(context, peeks)).map(|(from, data)| (data.to_vec(), from))
    }

    /// Its readiness.
    pub fn status(&self) -> SocketStatus {
        self.inbox.borrow().status()
    }
}
