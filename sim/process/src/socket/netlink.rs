//! Lists the machine's interfaces, addresses and routes, as `getifaddrs` and Go's `net.Interfaces` ask for them (rtnetlink(7)).
//!
//! Any other request is refused in the way that makes `ss` read `/proc/net` instead. Nothing changes, so no group has events.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::net::Ipv6Addr;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;

use super::{Common, Envelope, Interface, Received, Socket, SocketName, State, when};
use crate::files::Caller;

const KERNEL: SocketName = SocketName::Netlink { port: 0, groups: 0 };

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

/// `struct rtmsg` of `include/uapi/linux/rtnetlink.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct RouteHeader {
    family: u8,
    prefix_bits: u8,
    source_bits: u8,
    service: u8,
    table: u8,
    protocol: u8,
    scope: u8,
    kind: u8,
    flags: u32,
}

/// `struct rtattr` of `include/uapi/linux/rtnetlink.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct AttributeHeader {
    len: u16,
    kind: u16,
}

pub(super) struct NetlinkSocket {
    common: Common,
    /// 0 until it is bound.
    port: Cell<u32>,
    groups: Cell<u32>,
    /// The kernel's unread datagrams.
    answers: RefCell<VecDeque<Vec<u8>>>,
}

impl NetlinkSocket {
    pub(super) fn new(common: Common) -> Self {
        Self { common, port: Cell::new(0), groups: Cell::new(0), answers: RefCell::default() }
    }

    fn autobind(&self, caller: &Caller<'_>) {
        if self.port.get() == 0 {
            self.port.set(caller.process_id() as u32);
        }
    }

    /// The datagrams that answer a request.
    fn answer(&self, request: MessageHeader, body: &[u8], interfaces: &[Interface]) -> Vec<Vec<u8>> {
        let is_dump = i32::from(request.flags) & libc::NLM_F_DUMP != 0;
        let family = body.first().map_or(libc::AF_UNSPEC, |family| i32::from(*family));
        let message = |kind: u16, flags: i32, body: &[u8]| {
            let len = (size_of::<MessageHeader>() + body.len()) as u32;
            let header = MessageHeader { len, kind, flags: flags as u16, port: self.port.get(), ..request };
            [bytes_of(&header), body].concat()
        };
        let error = |errno: Errno| {
            let body = [bytes_of(&-(errno as i32)), bytes_of(&request)].concat();
            vec![message(libc::NLMSG_ERROR as u16, 0, &body)]
        };
        let (kind, entries): (u16, Vec<Vec<u8>>) = match request.kind {
            _ if self.class().protocol != libc::NETLINK_ROUTE => return error(Errno::ENOENT),
            libc::RTM_GETLINK if is_dump => (libc::RTM_NEWLINK, interfaces.iter().map(link).collect()),
            libc::RTM_GETLINK => {
                return match interfaces.iter().find(|interface| is_asked_for(interface, body)) {
                    Some(interface) => vec![message(libc::RTM_NEWLINK, 0, &link(interface))],
                    None => error(Errno::ENODEV),
                };
            }
            libc::RTM_GETROUTE if is_dump => {
                let routed = interfaces.iter().filter(|it| !it.is_loopback() && family != libc::AF_INET6);
                (libc::RTM_NEWROUTE, routed.map(route).collect())
            }
            libc::RTM_GETADDR if is_dump => {
                let mut addresses = Vec::new();
                if family != libc::AF_INET6 {
                    addresses.extend(interfaces.iter().map(address_4));
                }
                if family != libc::AF_INET {
                    addresses.extend(interfaces.iter().filter(|it| it.is_loopback()).map(address_6));
                }
                (libc::RTM_NEWADDR, addresses)
            }
            _ => return error(Errno::EOPNOTSUPP),
        };
        let list = entries.iter().flat_map(|entry| message(kind, libc::NLM_F_MULTI, entry)).collect();
        vec![list, message(libc::NLMSG_DONE as u16, libc::NLM_F_MULTI, bytes_of(&0_i32))]
    }
}

impl Socket for NetlinkSocket {
    fn common(&self) -> &Common {
        &self.common
    }

    fn state(&self) -> State {
        State::Closed
    }

    fn readiness(&self) -> i16 {
        libc::POLLOUT | when(!self.answers.borrow().is_empty(), libc::POLLIN)
    }

    fn local_name(&self) -> SocketName {
        SocketName::Netlink { port: self.port.get(), groups: self.groups.get() }
    }

    fn peer_name(&self) -> Option<SocketName> {
        Some(KERNEL)
    }

    fn bind(&self, name: &SocketName, caller: &Caller<'_>) -> nix::Result<()> {
        let SocketName::Netlink { port, groups } = *name else { return Err(Errno::EINVAL) };
        self.port.set(port);
        self.groups.set(groups);
        self.autobind(caller);
        Ok(())
    }

    fn connect(&self, _: &SocketName, caller: &Caller<'_>) -> nix::Result<()> {
        self.autobind(caller);
        Ok(())
    }

    fn send(&self, bytes: &[u8], _: &Envelope, caller: &Caller<'_>) -> nix::Result<usize> {
        self.autobind(caller);
        // Linux drops what is no whole message (`netlink_rcv_skb` in `net/netlink/af_netlink.c`).
        if let Some((header, body)) = bytes.split_at_checked(size_of::<MessageHeader>()) {
            let interfaces = Interface::all(&caller.kernel.hosts);
            let answers = self.answer(bytemuck::pod_read_unaligned(header), body, &interfaces);
            self.answers.borrow_mut().extend(answers);
            self.common.changed();
        }
        Ok(bytes.len())
    }

    fn receive(&self, room: usize, peeks: bool) -> nix::Result<Received> {
        let mut answers = self.answers.borrow_mut();
        let bytes = if peeks { answers.front().cloned() } else { answers.pop_front() };
        Ok(Received::datagram(bytes.ok_or(Errno::EAGAIN)?, room, Some(KERNEL)))
    }

    fn unread(&self) -> usize {
        self.answers.borrow().front().map_or(0, Vec::len)
    }
}

/// Whether a request for one link has the index or the name of an interface.
fn is_asked_for(interface: &Interface, request: &[u8]) -> bool {
    let Some((header, attributes)) = request.split_at_checked(size_of::<LinkHeader>()) else { return false };
    let name = name_attribute(libc::IFLA_IFNAME, interface);
    bytemuck::pod_read_unaligned::<LinkHeader>(header).index == interface.index
        || attributes.windows(name.len()).any(|window| window == name)
}

/// A `struct ifinfomsg` with its attributes.
fn link(interface: &Interface) -> Vec<u8> {
    let header = LinkHeader {
        hardware: interface.hardware,
        index: interface.index,
        flags: interface.flags | libc::IFF_LOWER_UP,
        ..LinkHeader::zeroed()
    };
    let broadcast = if interface.is_loopback() { [0; 6] } else { [0xff; 6] };
    let parts = [
        bytes_of(&header).to_vec(),
        name_attribute(libc::IFLA_IFNAME, interface),
        attribute(libc::IFLA_MTU, bytes_of(&interface.mtu)),
        attribute(libc::IFLA_TXQLEN, bytes_of(&0_u32)),
        attribute(libc::IFLA_ADDRESS, &interface.hardware_address),
        attribute(libc::IFLA_BROADCAST, &broadcast),
    ];
    parts.concat()
}

fn address_header(interface: &Interface, family: i32, prefix_bits: u32) -> Vec<u8> {
    let header = AddressHeader {
        family: family as u8,
        prefix_bits: prefix_bits as u8,
        flags: libc::IFA_F_PERMANENT as u8,
        scope: if interface.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE },
        index: interface.index,
    };
    bytes_of(&header).to_vec()
}

/// A `struct ifaddrmsg` with its attributes.
fn address_4(interface: &Interface) -> Vec<u8> {
    let mut bytes = address_header(interface, libc::AF_INET, Interface::NETMASK.to_bits().count_ones());
    bytes.extend(attribute(libc::IFA_ADDRESS, &interface.address.octets()));
    bytes.extend(attribute(libc::IFA_LOCAL, &interface.address.octets()));
    if !interface.is_loopback() {
        bytes.extend(attribute(libc::IFA_BROADCAST, &interface.broadcast().octets()));
    }
    bytes.extend(name_attribute(libc::IFA_LABEL, interface));
    bytes
}

fn address_6(loopback: &Interface) -> Vec<u8> {
    let header = address_header(loopback, libc::AF_INET6, Ipv6Addr::BITS);
    [header, attribute(libc::IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets())].concat()
}

/// The `struct rtmsg` of an interface's own network, with its attributes.
fn route(interface: &Interface) -> Vec<u8> {
    let header = RouteHeader {
        family: libc::AF_INET as u8,
        prefix_bits: Interface::NETMASK.to_bits().count_ones() as u8,
        table: libc::RT_TABLE_MAIN,
        protocol: libc::RTPROT_KERNEL,
        scope: libc::RT_SCOPE_LINK,
        kind: libc::RTN_UNICAST,
        ..RouteHeader::zeroed()
    };
    let parts = [
        bytes_of(&header).to_vec(),
        attribute(libc::RTA_DST, &(interface.address & Interface::NETMASK).octets()),
        attribute(libc::RTA_PREFSRC, &interface.address.octets()),
        attribute(libc::RTA_OIF, bytes_of(&interface.index)),
    ];
    parts.concat()
}

fn name_attribute(kind: u16, interface: &Interface) -> Vec<u8> {
    attribute(kind, &[interface.name.as_bytes(), &[0]].concat())
}

/// A `struct rtattr` with its value.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let header = AttributeHeader { len: (size_of::<AttributeHeader>() + value.len()) as u16, kind };
    let mut bytes = [bytes_of(&header), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
