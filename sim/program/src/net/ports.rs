//! The addresses to which a machine's sockets are bound.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

use rand::Rng as _;

use crate::address::{NO_LOOPBACK, ip_of};
use crate::machine::{MachineState, Node};

/// The first ephemeral port (RFC 6335, section 6).
pub(super) const FIRST_EPHEMERAL_PORT: u16 = 49_152;
const ANY: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
/// The wildcard for both versions of IP.
const DUAL: IpAddr = IpAddr::V6(Ipv6Addr::UNSPECIFIED);

/// The sockets of one protocol, by port and address. Several may share an address, and no list is empty.
pub(crate) struct PortTable<T>(BTreeMap<(u16, IpAddr), Vec<T>>);

impl<T> Default for PortTable<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> PortTable<T> {
    /// The sockets that receive at an address from a sender. The most specific address wins.
    pub(super) fn get(&self, addr: SocketAddr, sender: IpAddr) -> &[T] {
        let wildcard = if sender.is_ipv4() { ANY } else { DUAL };
        let sockets = [addr.ip(), wildcard, DUAL].into_iter().find_map(|ip| self.0.get(&(addr.port(), ip)));
        sockets.map_or(&[], Vec::as_slice)
    }

    /// Whether another socket stands in the way. `0.0.0.0` overlaps every address.
    pub(super) fn is_taken(&self, addr: SocketAddr) -> bool {
        let first_on_port = || self.0.range((addr.port(), ANY)..).next().map(|((port, _), _)| *port);
        !self.get(addr, ANY).is_empty() || addr.ip() == ANY && first_on_port() == Some(addr.port())
    }

    pub(super) fn insert(&mut self, addr: SocketAddr, socket: T) {
        self.0.entry((addr.port(), addr.ip())).or_default().push(socket);
    }
}

impl<T> PortTable<Rc<T>> {
    pub(super) fn remove(&mut self, addr: SocketAddr, socket: &Rc<T>) {
        let key = (addr.port(), addr.ip());
        let Some(sockets) = self.0.get_mut(&key) else { return };
        sockets.retain(|other| !Rc::ptr_eq(other, socket));
        if sockets.is_empty() {
            self.0.remove(&key);
        }
    }
}

/// Picks one of the sockets that share an address. A peer always gets the same, as with `SO_REUSEPORT` (socket(7)).
pub(super) fn spread<T>(mut sockets: impl Iterator<Item = T> + Clone, peer_port: u16) -> Option<T> {
    let index = usize::from(peer_port).checked_rem(sockets.clone().count())?;
    sockets.nth(index)
}

/// The address of a socket that asks for `asked`. Port 0 becomes the first free one from a random start (RFC 6056, section
/// 3.3.1). The random start makes a late reply unlikely to reach the next socket.
pub(super) fn bound_address(
    node: &Node,
    asked: SocketAddr,
    is_taken: impl Fn(SocketAddr) -> bool,
) -> io::Result<SocketAddr> {
    let ip = match (asked.ip(), node.0.env.behaves_as_linux()) {
        (ip, true) if ip.is_unspecified() => ANY,
        (ip @ IpAddr::V4(_), true) if ip.is_loopback() => ip,
        (ip, _) if ip.is_unspecified() || ip == node.ip() => node.ip(),
        (IpAddr::V4(ip), false) if ip.is_loopback() => {
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, NO_LOOPBACK));
        }
        _ => {
            let message = format!("{asked} is no address of {node}: use 0.0.0.0 or {}", node.ip());
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, message));
        }
    };
    let is_free = |port: &u16| !is_taken((ip, *port).into());
    let port = if asked.port() == 0 {
        let first = node.rng().random_range(FIRST_EPHEMERAL_PORT..=u16::MAX);
        (first..=u16::MAX).chain(FIRST_EPHEMERAL_PORT..first).find(is_free)
    } else {
        Some(asked.port()).filter(is_free)
    };
    port.map(|port| (ip, port).into()).ok_or_else(|| {
        let message = format!("port {} is taken by another socket of this machine", asked.port());
        io::Error::new(io::ErrorKind::AddrInUse, message)
    })
}

/// The two ends of a packet to an address: the sender's address and the receiver's. On Linux, `0.0.0.0` means loopback.
pub(super) fn route(machine: &MachineState, to: IpAddr) -> (IpAddr, IpAddr) {
    let localhost = Ipv4Addr::LOCALHOST.into();
    match machine.env.behaves_as_linux() {
        true if to == ANY => (localhost, localhost),
        true if to.is_ipv4() && to.is_loopback() => (localhost, to),
        _ => (ip_of(machine.address), to),
    }
}
