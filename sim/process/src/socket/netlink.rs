//! Lists the machine's interfaces and addresses, as `getifaddrs` and Go's `net.Interfaces` ask for them (rtnetlink(7)).

use std::net::Ipv4Addr;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;

/// `struct nlmsghdr` of `include/uapi/linux/netlink.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct MessageHeader {
    len: u32,
    kind: u16,
    flags: u16,
    sequence: u32,
    port: u32,
}

/// `struct ifinfomsg` of `include/uapi/linux/rtnetlink.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct LinkHeader {
    family: u8,
    padding: u8,
    hardware: u16,
    index: u32,
    flags: i32,
    changed_flags: i32,
}

/// `struct ifaddrmsg` of `include/uapi/linux/if_addr.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct AddressHeader {
    family: u8,
    prefix_bits: u8,
    flags: u8,
    scope: u8,
    index: u32,
}

/// `struct rtattr` of `include/uapi/linux/rtnetlink.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct AttributeHeader {
    len: u16,
    kind: u16,
}

struct Interface {
    name: &'static str,
    address: Ipv4Addr,
    prefix_bits: u8,
    hardware: u16,
    flag: i32,
}

/// The datagrams that answer a request. The last one ends the list.
pub(super) fn answer(request: &[u8], own: Ipv4Addr) -> nix::Result<[Vec<u8>; 2]> {
    let header = request.get(..size_of::<MessageHeader>()).ok_or(Errno::EINVAL)?;
    let MessageHeader { kind, sequence, .. } = bytemuck::pod_read_unaligned(header);
    let message = |kind: u16, body: Vec<u8>| {
        let len = (size_of::<MessageHeader>() + body.len()) as u32;
        let header = MessageHeader { len, kind, flags: libc::NLM_F_MULTI as u16, sequence, port: 0 };
        [bytes_of(&header), &body].concat()
    };
    let interfaces = [
        Interface {
            name: "lo",
            address: Ipv4Addr::LOCALHOST,
            prefix_bits: 8,
            hardware: libc::ARPHRD_LOOPBACK,
            flag: libc::IFF_LOOPBACK,
        },
        Interface {
            name: "eth0",
            address: own,
            prefix_bits: 8,
            hardware: libc::ARPHRD_ETHER,
            flag: libc::IFF_BROADCAST,
        },
    ];
    let entry = |(index, interface): (u32, &Interface)| match kind {
        libc::RTM_GETLINK => Ok(message(libc::RTM_NEWLINK, interface.link(index))),
        libc::RTM_GETADDR => Ok(message(libc::RTM_NEWADDR, interface.address(index))),
        _ => Err(Errno::EOPNOTSUPP),
    };
    let entries = (1..).zip(&interfaces).map(entry).collect::<nix::Result<Vec<_>>>()?;
    Ok([entries.concat(), message(libc::NLMSG_DONE as u16, vec![0; 4])])
}

impl Interface {
    /// A `struct ifinfomsg` with its attributes.
    fn link(&self, index: u32) -> Vec<u8> {
        let flags = libc::IFF_UP | libc::IFF_RUNNING | self.flag;
        let header = LinkHeader { hardware: self.hardware, index, flags, ..LinkHeader::zeroed() };
        let name = attribute(libc::IFLA_IFNAME, &[self.name.as_bytes(), &[0]].concat());
        [bytes_of(&header), &name, &attribute(libc::IFLA_MTU, &1500_u32.to_le_bytes())].concat()
    }

    /// A `struct ifaddrmsg` with its attributes.
    fn address(&self, index: u32) -> Vec<u8> {
        let header = AddressHeader {
            family: libc::AF_INET as u8,
            prefix_bits: self.prefix_bits,
            index,
            ..AddressHeader::zeroed()
        };
        let [address, local] =
            [libc::IFA_ADDRESS, libc::IFA_LOCAL].map(|kind| attribute(kind, &self.address.octets()));
        [bytes_of(&header), &address, &local].concat()
    }
}

/// A `struct rtattr` with its value.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let header = AttributeHeader { len: (size_of::<AttributeHeader>() + value.len()) as u16, kind };
    let mut bytes = [bytes_of(&header), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
