//! Addresses: node 3 is `10.0.0.3` with host name `n3`, and client 2 is `10.1.0.2` with host name `c2`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};

use contract::{Address, ClientId, NodeId};

use crate::task::running;

pub(crate) const NO_LOOPBACK: &str = "loopback needs the scenario key cluster.kernel = \"linux\"";

const NODES: u8 = 0;
const CLIENTS: u8 = 1;

/// The IP address of a machine.
pub fn ip_of(machine: Address) -> IpAddr {
    let (kind, number) = match machine {
        Address::Node(NodeId(number)) => (NODES, number),
        Address::Client(ClientId(number)) => (CLIENTS, number),
    };
    let [high, low] = number.to_be_bytes();
    Ipv4Addr::new(10, kind, high, low).into()
}

/// The machine with this IP address, or `None` if no machine can have it.
pub(crate) fn machine_of(ip: IpAddr) -> Option<Address> {
    let IpAddr::V4(ip) = ip else { return None };
    let [10, kind, high, low] = ip.octets() else { return None };
    let number = u16::from_be_bytes([high, low]);
    match (kind, number) {
        (_, 0) => None,
        (NODES, number) => Some(NodeId(number).into()),
        (CLIENTS, number) => Some(ClientId(number).into()),
        _ => None,
    }
}

/// A value that names a port on a machine: a [`SocketAddr`], a host and port pair, or a string such as `n3:4000`.
pub trait ToAddr {
    /// The address.
    ///
    /// # Errors
    /// If the value is not a valid machine name or address.
    fn to_addr(&self) -> io::Result<SocketAddr>;
}

impl ToAddr for SocketAddr {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        Ok(*self)
    }
}

impl ToAddr for SocketAddrV4 {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        Ok((*self).into())
    }
}

/// The first address, because each machine has one.
impl ToAddr for [SocketAddr] {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        self.first()
            .copied()
            .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the list of addresses is empty"))
    }
}

impl ToAddr for (String, u16) {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        (self.0.as_str(), self.1).to_addr()
    }
}

impl ToAddr for (IpAddr, u16) {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        Ok((*self).into())
    }
}

impl ToAddr for (Ipv4Addr, u16) {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        Ok((*self).into())
    }
}

impl ToAddr for (&str, u16) {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        let (name, port) = *self;
        let number = |rest: &str| rest.parse().ok().filter(|number| *number > 0);
        let machine = match name.split_at_checked(1) {
            Some(("n", rest)) => number(rest).map(|number| Address::Node(NodeId(number))),
            Some(("c", rest)) => number(rest).map(|number| Address::Client(ClientId(number))),
            _ => None,
        };
        let has_loopback = || running().is_some_and(|node| node.0.env.behaves_as_linux());
        let localhost = (name == "localhost" && has_loopback()).then_some(Ipv4Addr::LOCALHOST.into());
        let ip = machine.map(ip_of).or(localhost).or_else(|| name.parse().ok()).ok_or_else(|| {
            let message = match name {
                "localhost" => NO_LOOPBACK.to_owned(),
                _ => format!("`{name}` is no machine: nodes are called n1, n2 …, clients c1, c2 …"),
            };
            io::Error::new(io::ErrorKind::InvalidInput, message)
        })?;
        Ok((ip, port).into())
    }
}

impl ToAddr for str {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        let missing =
            || io::Error::new(io::ErrorKind::InvalidInput, format!("`{self}` names no port: n1:4000"));
        if let Ok(addr) = self.parse::<SocketAddr>() {
            return Ok(addr);
        }
        let (name, port) = self.rsplit_once(':').ok_or_else(missing)?;
        (name, port.parse().map_err(|_| missing())?).to_addr()
    }
}

impl ToAddr for String {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        self.as_str().to_addr()
    }
}

impl<A: ToAddr + ?Sized> ToAddr for &A {
    fn to_addr(&self) -> io::Result<SocketAddr> {
        (**self).to_addr()
    }
}

/// Resolves a host and port, such as `n3:80`, like `tokio::net::lookup_host`.
///
/// # Errors
/// If the value is not a valid machine name or address.
pub async fn lookup_host(host: impl ToAddr) -> io::Result<std::iter::Once<SocketAddr>> {
    host.to_addr().map(std::iter::once)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_and_ips_resolve_to_machines() {
        let parsed = |text: &str| text.to_addr().map(|addr| (machine_of(addr.ip()), addr.port()));
        assert_eq!(parsed("n3:4000").expect("a node's name should parse"), (Some(NodeId(3).into()), 4000));
        assert_eq!(parsed("c300:1").expect("a client's name should parse"), (Some(ClientId(300).into()), 1));
        assert_eq!(
            parsed("10.0.1.2:80").expect("an IP address should parse"),
            (Some(NodeId(258).into()), 80)
        );
        assert_eq!(parsed("8.8.8.8:53").expect("an IP address should parse"), (None, 53));
        for wrong in ["n3", "n0:80", "x1:80", "n3:eighty", ":80", "é:1"] {
            assert!(parsed(wrong).is_err(), "`{wrong}` should not parse");
        }
    }
}
