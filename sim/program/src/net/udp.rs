//! Datagrams.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use contract::{Bytes, Env as _};

use super::SocketStatus;
use super::ports::{bound_address, route, spread};
use crate::address::{ToAddr, ip_of, machine_of};
use crate::fs::uncategorized_kind;
use crate::local::{ThreadBound, local};
use crate::machine::{MachineState, Node};
use crate::packet::{MAILBOX_PORT, Packet};

/// The size of the receive buffer: Linux's `net.core.rmem_default`, 208 KiB. Datagrams that do not fit are dropped.
const RECEIVE_BUFFER_BYTES: usize = 212_992;
/// The largest content of a datagram: 65 535 bytes without the headers of IPv4 and UDP (RFC 768).
const PAYLOAD_MAX: usize = 65_507;

/// The unread datagrams at a port.
#[derive(Debug, Default)]
pub(crate) struct DatagramInbox {
    /// Each with its sender, and with its share of the buffer.
    waiting: VecDeque<(SocketAddr, Bytes, usize)>,
    bytes: usize,
    /// A connected socket discards datagrams from other senders.
    pub(super) peer: Option<SocketAddr>,
    is_refused: bool,
    arrivals: u64,
    readers: Vec<Waker>,
}

impl DatagramInbox {
    fn pop(&mut self) -> Option<(SocketAddr, Bytes)> {
        let (from, data, charge) = self.waiting.pop_front()?;
        self.bytes -= charge;
        Some((from, data))
    }

    fn wait<T>(&mut self, context: &Context<'_>) -> Poll<T> {
        // A cancelled receive may have left this task's waker in the list. Remove it to avoid duplicates.
        self.readers.retain(|reader| !reader.will_wake(context.waker()));
        self.readers.push(context.waker().clone());
        Poll::Pending
    }

    fn wake(&mut self) {
        self.arrivals += 1;
        self.readers.drain(..).for_each(Waker::wake);
    }

    pub(super) fn status(&self) -> SocketStatus {
        let waiting = self.waiting.front().map(|(_, data, _)| data.len());
        SocketStatus {
            waiting,
            has_room: true,
            has_error: self.is_refused,
            events: self.arrivals,
            ..SocketStatus::default()
        }
    }
}

/// The `truesize` that Linux charges for a datagram over loopback (`__alloc_skb`): a control block, and a power of two
/// for content, headers and `skb_shared_info`. So the buffer holds 256 small datagrams. Large ones are kept in pages.
fn linux_charge(len: usize) -> usize {
    const CONTROL_BYTES: usize = 256;
    const SMALL_BYTES: usize = 576;
    match len + 379 {
        ..=SMALL_BYTES => CONTROL_BYTES + SMALL_BYTES,
        head @ ..16_384 => CONTROL_BYTES + head.next_power_of_two(),
        _ => CONTROL_BYTES + SMALL_BYTES + len,
    }
}

impl MachineState {
    /// Returns whether a socket there listens to the sender.
    pub(crate) fn receive_datagram(&self, from: SocketAddr, to: SocketAddr, data: Bytes) -> bool {
        let (ports, is_linux) = (self.datagrams.borrow(), self.env.behaves_as_linux());
        let sockets = ports.get(to, from.ip());
        let with_peer = |peer| sockets.iter().filter(move |inbox| inbox.borrow().peer == peer);
        let chosen = with_peer(Some(from)).next().or_else(|| spread(with_peer(None), from.port()));
        let Some(mut inbox) = chosen.or(sockets.first()).map(|inbox| inbox.borrow_mut()) else {
            return false;
        };
        let charge = if is_linux { linux_charge(data.len()) } else { data.len() };
        let is_stranger = is_linux && inbox.peer.is_some_and(|peer| peer != from);
        let has_room = inbox.bytes + charge <= RECEIVE_BUFFER_BYTES || to.port() == MAILBOX_PORT;
        if !is_stranger && has_room {
            inbox.bytes += charge;
            inbox.waiting.push_back((from, data, charge));
            inbox.wake();
        }
        !is_stranger
    }
}

/// A socket for datagrams, as `tokio::net::UdpSocket`.
#[derive(Debug)]
pub struct UdpSocket {
    pub(super) node: Node,
    addr: SocketAddr,
    pub(super) inbox: ThreadBound<Rc<RefCell<DatagramInbox>>>,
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
        let node = Node::current();
        let addr = bound_address(&node, addr.to_addr()?, |addr| node.0.datagrams.borrow().is_taken(addr))?;
        Ok(Self::at(node, addr))
    }

    pub(super) fn at(node: Node, addr: SocketAddr) -> Self {
        let inbox = Rc::<RefCell<DatagramInbox>>::default();
        node.0.datagrams.borrow_mut().insert(addr, Rc::clone(&inbox));
        Self { node, addr, inbox: local(inbox) }
    }

    fn peer(&self) -> Option<SocketAddr> {
        self.inbox.borrow().peer
    }

    /// The address from which it sends to another.
    fn source(&self, to: IpAddr) -> SocketAddr {
        if self.addr.ip().is_unspecified() {
            (route(&self.node.0, to).0, self.addr.port()).into()
        } else {
            self.addr
        }
    }

    /// Its address.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.peer().map_or(self.addr, |peer| self.source(peer.ip())))
    }

    /// Sends a datagram. Success does not imply delivery.
    ///
    /// # Errors
    /// If the address is invalid, or the data exceeds UDP's limit of 65 507 bytes.
    #[expect(clippy::unused_async, reason = "tokio's is async")]
    pub async fn send_to(&self, data: &[u8], to: impl ToAddr) -> io::Result<usize> {
        let to = to.to_addr()?;
        let to = SocketAddr::new(route(&self.node.0, to.ip()).1, to.port());
        self.send_between(self.source(to.ip()), to, data)
    }

    pub(super) fn send_between(&self, from: SocketAddr, to: SocketAddr, data: &[u8]) -> io::Result<usize> {
        if data.len() > PAYLOAD_MAX {
            let message = format!("a datagram of {} bytes: {PAYLOAD_MAX} are the most", data.len());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let machine: &MachineState = &self.node.0;
        // Linux delivers to its own machine within the call, and tells a connected socket of a closed port.
        if machine.env.behaves_as_linux() && (to.ip().is_loopback() || to.ip() == ip_of(machine.address)) {
            if std::mem::take(&mut self.inbox.borrow_mut().is_refused) {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            if !machine.receive_datagram(from, to, data.into()) && self.peer() == Some(to) {
                let inbox = &mut *self.inbox.borrow_mut();
                inbox.is_refused = true;
                inbox.wake();
            }
            machine.announce_packet();
            return Ok(data.len());
        }
        // Silently drop a datagram to an unknown address, as a real network does.
        if let Some(receiver) = machine_of(to.ip()).filter(|receiver| machine.knows(*receiver)) {
            let datagram = Packet::Datagram { from: self.addr.port(), to: to.port(), data: data.into() };
            machine.send(move |env| env.send(receiver, datagram));
        }
        Ok(data.len())
    }

    /// Receives a datagram and returns the byte count and the sender. Bytes that do not fit into `buffer` are lost.
    ///
    /// # Errors
    /// With Linux's behaviour: if the socket is connected to a closed port of its own machine.
    pub async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (from, data) = poll_fn(|context| self.poll_datagram(context, false)).await?;
        let length = data.len().min(buffer.len());
        buffer[..length].copy_from_slice(&data[..length]);
        Ok((length, from))
    }

    pub(super) fn poll_datagram(
        &self,
        context: &Context<'_>,
        peeks: bool,
    ) -> Poll<io::Result<(SocketAddr, Bytes)>> {
        let inbox = &mut *self.inbox.borrow_mut();
        if std::mem::take(&mut inbox.is_refused) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionRefused.into()));
        }
        while inbox.waiting.front().is_some_and(|(from, ..)| inbox.peer.is_some_and(|peer| peer != *from)) {
            inbox.pop();
        }
        let next = if peeks {
            inbox.waiting.front().map(|(from, data, _)| (*from, data.clone()))
        } else {
            inbox.pop()
        };
        next.map_or_else(|| inbox.wait(context), |next| Poll::Ready(Ok(next)))
    }

    pub(super) fn poll_readable(&self, context: &Context<'_>) -> Poll<()> {
        let inbox = &mut *self.inbox.borrow_mut();
        if inbox.waiting.is_empty() && !inbox.is_refused { inbox.wait(context) } else { Poll::Ready(()) }
    }

    /// Sets the destination of [`UdpSocket::send`]. The socket then receives only from this address.
    ///
    /// # Errors
    /// If the address is invalid.
    #[expect(clippy::unused_async, reason = "tokio's is async")]
    pub async fn connect(&self, addr: impl ToAddr) -> io::Result<()> {
        let addr = addr.to_addr()?;
        self.inbox.borrow_mut().peer = Some((route(&self.node.0, addr.ip()).1, addr.port()).into());
        Ok(())
    }

    /// Sends a datagram to the connected peer.
    ///
    /// # Errors
    /// If it is not connected; and as [`UdpSocket::send_to`].
    pub async fn send(&self, data: &[u8]) -> io::Result<usize> {
        // Linux fails with `EDESTADDRREQ` (udp(7)), for which std has no kind.
        let kind = if self.node.0.env.behaves_as_linux() {
            uncategorized_kind()
        } else {
            io::ErrorKind::NotConnected
        };
        let peer = self.peer().ok_or_else(|| io::Error::new(kind, "not connected"))?;
        self.send_to(data, peer).await
    }

    /// Receives a datagram from the connected peer. With Linux's behaviour, a socket without one receives from all.
    ///
    /// # Errors
    /// Otherwise, if it is not connected.
    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.peer().is_none() && !self.node.0.env.behaves_as_linux() {
            return Err(io::ErrorKind::NotConnected.into());
        }
        Ok(self.recv_from(buffer).await?.0)
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        self.node.0.datagrams.borrow_mut().remove(self.addr, &self.inbox);
    }
}
