//! The names of sockets and of network interfaces, on their way to and from a guest.

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Fd, Slot, Variadic};
use super::{Call, Exception, Reply};
use crate::abi::{Ptr, Span};
use crate::socket::{Interface, Socket, SocketName, State};

/// `struct ifreq` of `include/uapi/linux/if.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct InterfaceRequest {
    name: [u8; libc::IFNAMSIZ],
    /// A union. The request decides its member.
    value: [u8; 24],
}

impl InterfaceRequest {
    fn new(interface: &Interface, value: &[u8]) -> Self {
        let mut request = Self::zeroed();
        request.name[..interface.name.len()].copy_from_slice(interface.name.as_bytes());
        request.value[..value.len()].copy_from_slice(value);
        request
    }
}

/// `struct ifconf` of `include/uapi/linux/if.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct InterfaceList {
    len: i32,
    padding: u32,
    first: Ptr<InterfaceRequest>,
}

fn encode(ip: Ipv4Addr) -> Vec<u8> {
    SocketName::Internet(SocketAddr::from((ip, 0))).encode()
}

impl Call<'_> {
    pub(super) fn name(&self, Span { address, len }: Span) -> Result<SocketName, Exception> {
        let len = len as u32 as usize;
        if len > size_of::<libc::sockaddr_storage>() {
            return Err(Errno::EINVAL.into());
        }
        // A trace does not know the length, and asks for more than the guest may have.
        let bytes = self.tracee.read_some(address, len);
        if bytes.is_empty() && len > 0 {
            return Err(Errno::EFAULT.into());
        }
        Ok(SocketName::decode(&bytes)?)
    }

    /// Writes as much of a name as the guest has room for, and then its whole length.
    pub(super) fn put_name(&self, slot: Slot, name: Option<&SocketName>) -> Reply {
        if slot.start.is_null() {
            return Ok(0);
        }
        let bytes = name.map(SocketName::encode).unwrap_or_default();
        self.put_cut(slot, &bytes)?;
        self.put(slot.len, bytes.len() as i32)
    }

    /// Writes as much of a value as the guest has room for, and returns how much that is.
    pub(super) fn put_cut(&self, slot: Slot, value: &[u8]) -> Reply {
        let room = usize::try_from(self.tracee.load(slot.len)?).map_err(|_| Errno::EINVAL)?;
        let len = value.len().min(room);
        if len > 0 {
            self.put_all(slot.start, &value[..len])?;
        }
        Ok(len as u64)
    }

    pub(super) fn socket_name(&self, descriptor: Fd, slot: Slot, of_peer: bool) -> Reply {
        let socket = self.socket_of(descriptor)?;
        let is_unconnected =
            socket.class().is_tcp() && matches!(socket.state(), State::Closed | State::SynSent);
        if of_peer && is_unconnected {
            return Err(Errno::ENOTCONN.into());
        }
        let name = if of_peer { socket.peer_name() } else { Some(socket.local_name()) };
        self.put_name(slot, Some(&name.ok_or(Errno::ENOTCONN)?))
    }

    /// `None` if the request is not one for sockets.
    pub(super) fn socket_ioctl(
        &self,
        socket: &Rc<dyn Socket>,
        request: u32,
        argument: Variadic,
    ) -> Option<Reply> {
        /// From `include/uapi/asm-generic/sockios.h`.
        const SIOCATMARK: u64 = 0x8905;
        let count = |count: usize| match socket.state() {
            State::Listening => Err(Errno::EINVAL.into()),
            _ => self.put(argument.pointer(), count as i32),
        };
        let describe = |value: fn(&Interface) -> Vec<u8>| self.describe_interface(argument.pointer(), value);
        Some(match u64::from(request) {
            libc::FIONREAD => count(socket.unread()),
            libc::TIOCOUTQ | libc::SIOCOUTQNSD => count(socket.unsent()),
            SIOCATMARK => count(0),
            libc::SIOCGIFCONF => self.list_interfaces(argument.pointer()),
            libc::SIOCGIFNAME => self.name_interface(argument.pointer()),
            libc::SIOCGIFINDEX => describe(|it| bytes_of(&it.index).to_vec()),
            libc::SIOCGIFFLAGS => describe(|it| bytes_of(&(it.flags as u16)).to_vec()),
            libc::SIOCGIFMTU => describe(|it| bytes_of(&it.mtu).to_vec()),
            libc::SIOCGIFMETRIC | libc::SIOCGIFTXQLEN | libc::SIOCGIFMAP => describe(|_| Vec::new()),
            libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => describe(|it| encode(it.address)),
            libc::SIOCGIFBRDADDR => describe(|it| encode(it.broadcast())),
            libc::SIOCGIFNETMASK => describe(|_| encode(Interface::NETMASK)),
            libc::SIOCGIFHWADDR => describe(|it| [bytes_of(&it.hardware), &it.hardware_address].concat()),
            // As for a device without a driver's settings. psutil then reports no speed.
            libc::SIOCETHTOOL => Err(Errno::EOPNOTSUPP.into()),
            _ => return None,
        })
    }

    /// Answers a request that names an interface (netdevice(7)).
    fn describe_interface(&self, request: Ptr<InterfaceRequest>, value: fn(&Interface) -> Vec<u8>) -> Reply {
        let asked = self.tracee.load(request)?.name;
        let name = asked.split(|byte| *byte == 0).next();
        let interfaces = Interface::all(&self.kernel.hosts);
        let interface = interfaces.iter().find(|it| Some(it.name.as_bytes()) == name).ok_or(Errno::ENODEV)?;
        self.put(request, InterfaceRequest::new(interface, &value(interface)))
    }

    fn name_interface(&self, request: Ptr<InterfaceRequest>) -> Reply {
        let asked = self.tracee.load(request)?.value;
        let interfaces = Interface::all(&self.kernel.hosts);
        let interface =
            interfaces.iter().find(|it| asked.starts_with(bytes_of(&it.index))).ok_or(Errno::ENODEV)?;
        self.put(request, InterfaceRequest::new(interface, &asked))
    }

    /// Without a buffer, it tells the size that one needs.
    fn list_interfaces(&self, pointer: Ptr<InterfaceList>) -> Reply {
        let list = self.tracee.load(pointer)?;
        let all =
            Interface::all(&self.kernel.hosts).map(|it| InterfaceRequest::new(&it, &encode(it.address)));
        let room = list.len.max(0) as usize / size_of::<InterfaceRequest>();
        let entries = if list.first.is_null() { &all[..] } else { &all[..room.min(all.len())] };
        self.put_all(list.first, entries)?;
        self.put(pointer, InterfaceList { len: size_of_val(entries) as i32, ..list })
    }
}
