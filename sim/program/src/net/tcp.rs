//! TCP connections (RFC 9293), with the API of `tokio::net`.
//!
//! Connections use the world's streams. A lost segment is retransmitted after 200 ms, or once later segments reveal the
//! loss. A connection breaks if a segment cannot be delivered for ten seconds, or with Linux's behaviour for 924.6 s.
//! [`TcpStream`] implements the traits of
//! [`io`](crate::io), and with the feature `tokio` those of `tokio::io`.
//!
//! | What happens | What a program sees |
//! |---|---|
//! | nobody listens, or the process there is down | `connect` fails: `ConnectionRefused` |
//! | no answer | `connect` asks again, and fails after 127 s: `TimedOut` |
//! | the backlog of a listener is full | the same |
//! | the other side has shut down writing, or dropped its stream | reads return 0 after the last byte |
//! | the other process dies, or drops its stream before it has read all | `ConnectionReset`, once what had arrived is read |
//! | the other machine loses its power | nothing, until something is written to it: then `ConnectionReset` |
//! | a partition | the same; with Linux's behaviour `TimedOut` |
//! | 64 KiB were written and not read | writes wait |
//!
//! *Not modelled:* other window sizes, and buffers beyond the window; congestion control; Nagle's algorithm (each write
//! is sent at once); keep-alive; `TIME_WAIT`; urgent data.
//!
//! A dying process resets all its connections, whereas Linux closes those without unread data gracefully. Data that
//! arrived before a reset stays readable, as on Linux, although RFC 9293 flushes it. Every later read fails, but with
//! Linux's behaviour the error is reported once.

mod connection;
mod traits;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::address::{ToAddr, machine_of};
use crate::local::{ThreadBound, local};
use crate::machine::Node;
use crate::net::ports::{bound_address, route};
use crate::time::{sleep, timeout};

pub(crate) use connection::TcpStack;
use connection::{Backlog, ConnectionHandle, failure};

/// The number of SYNs that `connect` sends: Linux's `net.ipv4.tcp_syn_retries` is 6. The timeout starts at one second
/// (RFC 6298) and doubles each time.
const ATTEMPTS: u32 = 7;
/// The maximum length of one attempt. It is below the world's ten-second stream timeout, so a stream that breaks during
/// an attempt was refused.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);

/// How many connections wait to be accepted: Linux's `net.core.somaxconn`.
const BACKLOG: usize = 4096;
/// The backlog for which std and mio 1.2 ask, and the one more that Linux queues.
const LINUX_BACKLOG: usize = 128 + 1;

/// A connection, like `tokio::net::TcpStream`. Dropping it closes it, and data already written still arrives.
#[derive(Debug)]
pub struct TcpStream {
    // Field order matters: the read half drops first, so the write half then closes the whole connection.
    reading: OwnedReadHalf,
    writing: OwnedWriteHalf,
}

/// The read half of a connection.
#[derive(Debug)]
pub struct OwnedReadHalf(ThreadBound<Rc<ConnectionHandle>>);

/// The write half of a connection. Dropping it shuts down writing.
#[derive(Debug)]
pub struct OwnedWriteHalf(ThreadBound<Rc<ConnectionHandle>>);

impl TcpStream {
    /// Connects to a port of a machine: `n3:80`, or its address.
    ///
    /// # Errors
    /// If the port has no listener, the peer does not answer, or no machine has that address.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    pub async fn connect(addr: impl ToAddr) -> io::Result<Self> {
        local(async {
            let addr = addr.to_addr()?;
            let (from, to) = route(&Node::current().0, addr.ip());
            Self::connect_between((from, 0).into(), to, addr).await
        })
        .await
    }

    /// Connects to `addr`, whose route ends at `to`. Port 0 in `source` takes a free one for each attempt.
    pub(super) async fn connect_between(
        source: SocketAddr,
        to: IpAddr,
        addr: SocketAddr,
    ) -> io::Result<Self> {
        let node = Node::current();
        // Only a caller that chooses its port can reach loopback from the machine's own address.
        let is_local = source.ip().is_loopback() || source.port() != 0 && to.is_loopback();
        let machine = if is_local { Some(node.0.address) } else { machine_of(to) };
        let machine = machine.filter(|machine| node.0.knows(*machine)).ok_or_else(|| {
            io::Error::new(io::ErrorKind::HostUnreachable, format!("{addr}: no machine has this address"))
        })?;
        for attempt in 0..ATTEMPTS {
            let syn_timeout = Duration::from_secs(1 << attempt);
            // Each attempt uses a new connection. A late SYN-ACK for an earlier attempt is therefore answered with
            // a reset.
            let end = ConnectionHandle::connect(&node, machine, source, (to, addr.port()).into())?;
            let answer = poll_fn(|context| end.poll_connected(context));
            if let Ok(answer) = timeout(syn_timeout.min(ATTEMPT_TIMEOUT), answer).await {
                return answer.map(|()| end.into());
            }
            drop(end);
            sleep(syn_timeout.saturating_sub(ATTEMPT_TIMEOUT)).await;
        }
        Err(failure(io::ErrorKind::TimedOut))
    }

    /// The address of this side.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.reading.local_addr()
    }

    /// The address of the other side.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.reading.peer_addr()
    }

    /// Does nothing, because writes are never delayed.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn set_nodelay(&self, _nodelay: bool) -> io::Result<()> {
        Ok(())
    }

    pub(super) fn connection(&self) -> &ConnectionHandle {
        &self.reading.0
    }

    /// Splits the stream into halves that separate tasks can own.
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        (self.reading, self.writing)
    }
}

impl From<ConnectionHandle> for TcpStream {
    fn from(end: ConnectionHandle) -> Self {
        let end = Rc::new(end);
        Self { reading: OwnedReadHalf(local(Rc::clone(&end))), writing: OwnedWriteHalf(local(end)) }
    }
}

impl OwnedReadHalf {
    /// The address of this side.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0.local_addr())
    }

    /// The address of the other side.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0.peer_addr())
    }
}

impl OwnedWriteHalf {
    /// The address of this side.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0.local_addr())
    }

    /// The address of the other side.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0.peer_addr())
    }
}

impl Drop for OwnedWriteHalf {
    fn drop(&mut self) {
        // If the read half still exists, half-close the connection by sending FIN. Otherwise this is the last
        // reference, and dropping it closes the whole connection.
        if Rc::strong_count(&self.0) > 1 {
            self.0.finish();
        }
    }
}

/// A socket that accepts connections, like `tokio::net::TcpListener`.
#[derive(Debug)]
pub struct TcpListener {
    node: Node,
    addr: SocketAddr,
    pub(super) backlog: ThreadBound<Rc<RefCell<Backlog>>>,
}

impl TcpListener {
    /// Listens on a port of the caller's machine, such as `0.0.0.0:80`. Port 0 picks a free port.
    ///
    /// # Errors
    /// If the port is in use, or the address belongs to another machine.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    #[expect(clippy::unused_async, reason = "tokio's is async")]
    pub async fn bind(addr: impl ToAddr) -> io::Result<Self> {
        let is_linux = Node::current().0.env.behaves_as_linux();
        Self::with_capacity(addr.to_addr()?, Some(if is_linux { LINUX_BACKLOG } else { BACKLOG }))
    }

    pub(super) fn with_capacity(addr: SocketAddr, capacity: Option<usize>) -> io::Result<Self> {
        let node = Node::current();
        let addr = bound_address(&node, addr, |addr| node.0.tcp.is_taken(addr))?;
        Ok(Self::at(node, addr, capacity))
    }

    pub(super) fn at(node: Node, addr: SocketAddr, capacity: Option<usize>) -> Self {
        let backlog = local(node.0.tcp.listen(addr, capacity));
        Self { node, addr, backlog }
    }

    /// Its address.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addr)
    }

    /// Waits for a connection and returns it with the peer's address.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let stream = poll_fn(|context| self.poll_stream(context)).await;
        let peer = stream.peer_addr()?;
        Ok((stream, peer))
    }

    /// The connections that it accepts, for a server that takes a stream of them. No item is an error.
    pub fn incoming(self) -> impl futures::Stream<Item = io::Result<TcpStream>> {
        futures::stream::poll_fn(move |context| self.poll_stream(context).map(|stream| Some(Ok(stream))))
    }

    pub(super) fn poll_stream(&self, context: &Context<'_>) -> Poll<TcpStream> {
        let connection = self.backlog.borrow_mut().accept(context.waker());
        connection.map_or(Poll::Pending, |it| Poll::Ready(ConnectionHandle::accepted(&self.node, it).into()))
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        self.node.0.stop_listening(self.addr, &self.backlog);
    }
}
