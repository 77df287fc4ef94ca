//! Datagrams.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Poll, Waker};

use contract::{Bytes, Env as _};
use rand::Rng as _;

use crate::address::{ToAddr, machine_of};
use crate::local::{ThreadBound, local};
use crate::machine::{MachineState, Node};
use crate::packet::Packet;

/// The size of the receive buffer: Linux's `net.core.rmem_default`, 208 KiB. Datagrams that do not fit are dropped.
const RECEIVE_BUFFER_BYTES: usize = 212_992;
/// The largest content of a datagram: 65 535 bytes without the headers of IPv4 and UDP (RFC 768).
const PAYLOAD_MAX: usize = 65_507;
/// The first ephemeral port (RFC 6335, section 6).
pub(crate) const FIRST_EPHEMERAL_PORT: u16 = 49_152;

/// The unread datagrams at a port.
#[derive(Debug, Default)]
pub(crate) struct DatagramInbox {
    waiting: VecDeque<(SocketAddr, Bytes)>,
    bytes: usize,
    readers: Vec<Waker>,
}

impl MachineState {
    pub(crate) fn receive_datagram(&self, from: SocketAddr, port: u16, data: Bytes) {
        let ports = self.datagrams.borrow();
        let Some(mut inbox) = ports.get(&port).map(|inbox| inbox.borrow_mut()) else { return };
        if inbox.bytes + data.len() <= RECEIVE_BUFFER_BYTES {
            inbox.bytes += data.len();
            inbox.waiting.push_back((from, data));
            inbox.readers.drain(..).for_each(Waker::wake);
        }
    }
}

/// A socket for datagrams, as `tokio::net::UdpSocket`.
#[derive(Debug)]
pub struct UdpSocket {
    node: Node,
    port: u16,
    peer: ThreadBound<Cell<Option<SocketAddr>>>,
    inbox: ThreadBound<Rc<RefCell<DatagramInbox>>>,
}

impl UdpSocket {
    /// Binds a port of the caller's machine, such as `0.0.0.0:4000`. Port 0 picks a free port.
    ///
    /// # Errors
    /// If the port is in use, or the address belongs to another machine.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    #[expect(clippy::unused_async, reason = "tokio's is async")]
    pub async fn bind(addr: impl ToAddr) -> io::Result<Self> {
        let (node, addr) = (Node::current(), addr.to_addr()?);
        check_own(&node, addr)?;
        let (port, inbox) = {
            let mut ports = node.0.datagrams.borrow_mut();
            let port = free_port(&node, addr.port(), |port| ports.contains_key(&port))?;
            let inbox = Rc::<RefCell<DatagramInbox>>::default();
            ports.insert(port, Rc::clone(&inbox));
            (port, inbox)
        };
        Ok(Self { node, port, peer: local(Cell::new(None)), inbox: local(inbox) })
    }

    /// Its address.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok((self.node.ip(), self.port).into())
    }

    /// Sends a datagram. Success does not imply delivery.
    ///
    /// # Errors
    /// If the address is invalid, or the data exceeds UDP's limit of 65 507 bytes.
    #[expect(clippy::unused_async, reason = "tokio's is async")]
    pub async fn send_to(&self, data: &[u8], to: impl ToAddr) -> io::Result<usize> {
        let to = to.to_addr()?;
        if data.len() > PAYLOAD_MAX {
            let message = format!("a datagram of {} bytes: {PAYLOAD_MAX} are the most", data.len());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        // Silently drop a datagram to an unknown address, as a real network does.
        if let Some(machine) = machine_of(to.ip()).filter(|machine| self.node.knows(*machine)) {
            let datagram = Packet::Datagram { from: self.port, to: to.port(), data: data.into() };
            self.node.0.send(move |env| env.send(machine, datagram));
        }
        Ok(data.len())
    }

    /// Receives a datagram and returns the byte count and the sender. Bytes that do not fit into `buffer` are lost.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (from, data) = poll_fn(|context| {
            let mut inbox = self.inbox.borrow_mut();
            let wanted = |(from, _): &(SocketAddr, Bytes)| self.peer.get().is_none_or(|peer| peer == *from);
            // A connected socket discards datagrams from other senders.
            while inbox.waiting.front().is_some_and(|datagram| !wanted(datagram)) {
                let (_, data) = inbox.waiting.pop_front().expect("the datagram queue is not empty");
                inbox.bytes -= data.len();
            }
            let Some((from, data)) = inbox.waiting.pop_front() else {
                // A cancelled receive may have left this task's waker in the list. Remove it to avoid duplicates.
                inbox.readers.retain(|reader| !reader.will_wake(context.waker()));
                inbox.readers.push(context.waker().clone());
                return Poll::Pending;
            };
            inbox.bytes -= data.len();
            Poll::Ready((from, data))
        })
        .await;
        let length = data.len().min(buffer.len());
        buffer[..length].copy_from_slice(&data[..length]);
        Ok((length, from))
    }

    /// Sets the destination of [`UdpSocket::send`]. The socket then receives only from this address.
    ///
    /// # Errors
    /// If the address is invalid.
    #[expect(clippy::unused_async, reason = "tokio's is async")]
    pub async fn connect(&self, addr: impl ToAddr) -> io::Result<()> {
        self.peer.set(Some(addr.to_addr()?));
        Ok(())
    }

    /// Sends a datagram to the connected peer.
    ///
    /// # Errors
    /// If it is not connected; and as [`UdpSocket::send_to`].
    pub async fn send(&self, data: &[u8]) -> io::Result<usize> {
        let peer = self.peer.get().ok_or(io::ErrorKind::NotConnected)?;
        self.send_to(data, peer).await
    }

    /// Receives a datagram from the connected peer.
    ///
    /// # Errors
    /// If it is not connected.
    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.peer.get().is_none() {
            return Err(io::ErrorKind::NotConnected.into());
        }
        Ok(self.recv_from(buffer).await?.0)
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        self.node.0.datagrams.borrow_mut().remove(&self.port);
    }
}

/// Whether a socket may be bound to this address here.
pub(crate) fn check_own(node: &Node, addr: SocketAddr) -> io::Result<()> {
    if addr.ip().is_unspecified() || addr.ip() == node.ip() {
        return Ok(());
    }
    let message = format!("{addr} is no address of {node}: use 0.0.0.0 or {}", node.ip());
    Err(io::Error::new(io::ErrorKind::AddrNotAvailable, message))
}

/// The requested port, or for port 0 the first free one from a random start (RFC 6056, section 3.3.1). The random start
/// makes a late reply unlikely to reach the next socket.
pub(crate) fn free_port(node: &Node, asked: u16, is_taken: impl Fn(u16) -> bool) -> io::Result<u16> {
    let found = if asked == 0 {
        let first = node.rng().random_range(FIRST_EPHEMERAL_PORT..=u16::MAX);
        (first..=u16::MAX).chain(FIRST_EPHEMERAL_PORT..first).find(|port| !is_taken(*port))
    } else {
        Some(asked)
    };
    found.filter(|port| !is_taken(*port)).ok_or_else(|| {
        io::Error::new(
            io::ErrorKind::AddrInUse,
            format!("port {asked} is taken by another socket of this machine"),
        )
    })
}
