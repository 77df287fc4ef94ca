//! Calls on sockets.

use std::mem::offset_of;
use std::net::SocketAddrV4;
use std::rc::Rc;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Array, Family, Fd, Flags, Slot, SocketType};
use super::io::total_len;
use super::{Call, Exception, Patience, Reply};
use crate::abi::{Ptr, SECOND, Span, Timeval};
use crate::descriptor::Object;
use crate::files::normalize;
use crate::gap::Feature;
use crate::observer::Observation;
use crate::pipe::CAPACITY;
use crate::socket::{Protocol, Socket, SocketName};
use crate::trace::USER_ID;

/// The flags that `socket` takes in its type. They equal those of `open`.
const FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// `struct sockaddr_in` of `include/uapi/linux/in.h`, without the padding at its end.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct InternetName {
    family: u16,
    /// Big-endian.
    port: [u8; 2],
    address: [u8; 4],
}

/// `struct sockaddr_nl` of `include/uapi/linux/netlink.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct NetlinkName {
    family: u16,
    padding: u16,
    port: u32,
    groups: u32,
}
const _: () = assert!(size_of::<NetlinkName>() == size_of::<libc::sockaddr_nl>());

/// `struct ucred` of `include/linux/socket.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Credentials {
    process: i32,
    user: u32,
    group: u32,
}
const _: () = assert!(size_of::<Credentials>() == size_of::<libc::ucred>());

/// `struct user_msghdr` of `include/linux/socket.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Message {
    name: Ptr<u8>,
    name_len: u32,
    padding: u32,
    vectors: Ptr<Span>,
    vector_count: u64,
    ancillary: Ptr<u8>,
    ancillary_len: u64,
    flags: u32,
    end_padding: u32,
}
const _: () = assert!(size_of::<Message>() == size_of::<libc::msghdr>());

impl Call<'_> {
    fn socket_of(&self, descriptor: Fd) -> Result<Rc<Socket>, Exception> {
        let Object::Socket(socket) = &self.description(descriptor)?.object else {
            return Err(Errno::ENOTSOCK.into());
        };
        Ok(Rc::clone(socket))
    }

    /// The socket, and how long a call with these flags may wait. `timeout` names the option that limits that.
    fn waiting_socket(
        &self,
        descriptor: Fd,
        flags: Flags,
        timeout: i32,
    ) -> Result<(Rc<Socket>, Patience), Exception> {
        let socket = self.socket_of(descriptor)?;
        if self.description(descriptor)?.has(libc::O_NONBLOCK) || flags.has(libc::MSG_DONTWAIT) {
            return Ok((socket, Patience::None));
        }
        let timeout =
            socket.options.borrow().get(&(libc::SOL_SOCKET, timeout)).and_then(|value| timeout_nanos(value));
        let nanos = timeout.unwrap_or(0);
        Ok((socket, if nanos == 0 { Patience::Endless } else { Patience::Until(self.kernel.now() + nanos) }))
    }

    fn new_socket(&self, family: Family, kind: SocketType) -> Result<Rc<Socket>, Exception> {
        let protocol = match (family.0, kind.0 & !FLAGS) {
            (libc::AF_INET, libc::SOCK_STREAM) => Protocol::Tcp,
            (libc::AF_INET, libc::SOCK_DGRAM) => Protocol::Udp,
            (libc::AF_UNIX, libc::SOCK_STREAM) => Protocol::Unix,
            (libc::AF_NETLINK, _) => Protocol::Netlink,
            (libc::AF_INET, _) => return Err(Exception::Unsupported(Some("raw IP"))),
            (libc::AF_UNIX, _) => return Err(Exception::Unsupported(Some("Unix datagrams"))),
            // Programs expect this of a kernel without IPv6.
            _ => return Err(Exception::Lacks(Feature::AddressFamily(family.0), Errno::EAFNOSUPPORT)),
        };
        Ok(Socket::new(protocol, &self.kernel.changes))
    }

    pub(super) fn socket(&self, family: Family, kind: SocketType) -> Reply {
        self.install(Object::Socket(self.new_socket(family, kind)?), kind.0 & FLAGS | libc::O_RDWR)
    }

    pub(super) fn socketpair(&self, family: Family, kind: SocketType, descriptors: Ptr<[i32; 2]>) -> Reply {
        let pair = [self.new_socket(family, kind)?, self.new_socket(family, kind)?];
        if pair[0].protocol != Protocol::Unix {
            return Err(Errno::EOPNOTSUPP.into());
        }
        pair[0].join(&pair[1]);
        self.install_pair(
            descriptors,
            pair.map(|socket| (Object::Socket(socket), kind.0 & FLAGS | libc::O_RDWR)),
        )
    }

    pub(super) fn name(&self, Span { address, len }: Span) -> Result<SocketName, Exception> {
        let bytes =
            self.tracee.read_some(address, (len as u32 as usize).min(size_of::<libc::sockaddr_storage>()));
        let (family, rest) = bytes.split_first_chunk().ok_or(Errno::EINVAL)?;
        match (u16::from_le_bytes(*family).into(), rest) {
            (libc::AF_INET, _) => {
                let name = bytes.get(..size_of::<InternetName>()).ok_or(Errno::EAFNOSUPPORT)?;
                let InternetName { port, address, .. } = bytemuck::pod_read_unaligned(name);
                Ok(SocketName::Internet(SocketAddrV4::new(address.into(), u16::from_be_bytes(port))))
            }
            (libc::AF_NETLINK, _) => Ok(SocketName::Netlink),
            (libc::AF_UNIX, [0, ..]) => Ok(SocketName::Unix(String::from_utf8_lossy(rest).into_owned())),
            (libc::AF_UNIX, _) => {
                let path = String::from_utf8_lossy(rest.split(|byte| *byte == 0).next().unwrap_or_default());
                Ok(SocketName::Unix(normalize(&self.absolute(Fd::CWD, path.into_owned())?)))
            }
            _ => Err(Errno::EAFNOSUPPORT.into()),
        }
    }

    /// Writes as much of a value as the guest has room for, and then its length.
    fn put_sized(&self, slot: Slot, value: &[u8]) -> Reply {
        if slot.start.is_null() {
            return Ok(0);
        }
        let room = usize::try_from(self.tracee.load(slot.len)?).map_err(|_| Errno::EINVAL)?;
        self.put_all(slot.start, &value[..value.len().min(room)])?;
        self.put(slot.len, value.len() as i32)
    }

    fn put_name(&self, slot: Slot, name: Option<SocketName>) -> Reply {
        let bytes = match name {
            None => Vec::new(),
            Some(SocketName::Internet(it)) => {
                let name = InternetName {
                    family: libc::AF_INET as u16,
                    port: it.port().to_be_bytes(),
                    address: it.ip().octets(),
                };
                let mut bytes = bytes_of(&name).to_vec();
                bytes.resize(size_of::<libc::sockaddr_in>(), 0);
                bytes
            }
            Some(SocketName::Netlink) => {
                bytes_of(&NetlinkName { family: libc::AF_NETLINK as u16, ..NetlinkName::zeroed() }).to_vec()
            }
            // A `struct sockaddr_un` ends with its name. Only a path has a final zero (unix(7)).
            Some(SocketName::Unix(name)) => {
                let end = if name.starts_with('/') { "\0" } else { "" };
                [bytes_of(&(libc::AF_UNIX as u16)), name.as_bytes(), end.as_bytes()].concat()
            }
        };
        self.put_sized(slot, &bytes)
    }

    pub(super) async fn bind(&self, descriptor: Fd, name: Span) -> Reply {
        let socket = self.socket_of(descriptor)?;
        let name = self.name(name)?;
        // An empty file stands for the socket's own, so that a stale one blocks the name as it does on Linux.
        if let SocketName::Unix(path) = &name
            && path.starts_with('/')
        {
            let created = self
                .kernel
                .files
                .open(path.clone(), libc::O_CREAT | libc::O_EXCL | libc::O_WRONLY, self.thread)
                .await;
            created.map_err(|errno| if errno == Errno::EEXIST { Errno::EADDRINUSE } else { errno })?;
        }
        socket.bind(name, &self.kernel.unix_names).await.map_err(|errno| address_error(&socket, errno))?;
        Ok(0)
    }

    pub(super) fn listen(&self, descriptor: Fd, backlog: u32) -> Reply {
        let socket = self.socket_of(descriptor)?;
        socket.listen(backlog as usize).map_err(|errno| address_error(&socket, errno))?;
        if let SocketName::Internet(address) = *socket.local.borrow() {
            (self.kernel.observer)(Observation::Listens(address));
        }
        Ok(0)
    }

    pub(super) async fn accept(&self, descriptor: Fd, peer: Slot, flags: Flags) -> Reply {
        let (listener, patience) = self.waiting_socket(descriptor, Flags::NONE, libc::SO_RCVTIMEO)?;
        let socket = self.blocking(patience, || listener.accept()).await?;
        self.put_name(peer, socket.peer.borrow().clone())?;
        self.install(Object::Socket(socket), flags.0 & FLAGS | libc::O_RDWR)
    }

    pub(super) async fn connect(&self, descriptor: Fd, name: Span) -> Reply {
        let (socket, patience) = self.waiting_socket(descriptor, Flags::NONE, libc::SO_SNDTIMEO)?;
        let name = self.name(name)?;
        if let SocketName::Unix(path) = &name
            && path.starts_with('/')
        {
            self.kernel.files.metadata(path, true, self.thread).await?;
        }
        match socket.connect(name, &self.kernel.unix_names).await {
            Err(Errno::EINPROGRESS | Errno::EALREADY) if patience != Patience::None => {
                match self.blocking(patience, || socket.connected()).await {
                    Err(Exception::Error(Errno::EAGAIN)) => Err(Errno::EINPROGRESS.into()),
                    result => result.map(|()| 0),
                }
            }
            result => Ok(result.map(|()| 0)?),
        }
    }

    pub(super) fn shutdown(&self, descriptor: Fd, how: i32) -> Reply {
        Ok(self.socket_of(descriptor)?.shut_down(how).map(|()| 0)?)
    }

    pub(super) fn socket_name(&self, descriptor: Fd, slot: Slot, of_peer: bool) -> Reply {
        let socket = self.socket_of(descriptor)?;
        let name = if of_peer {
            socket.peer.borrow().clone().ok_or(Errno::ENOTCONN)?
        } else {
            socket.local.borrow().clone()
        };
        self.put_name(slot, Some(name))
    }

    pub(super) fn set_option(&self, descriptor: Fd, level: i32, option: i32, value: Span) -> Reply {
        let value = self.tracee.read(value.address, (value.len as u32 as usize).min(256))?;
        self.socket_of(descriptor)?.options.borrow_mut().insert((level, option), value);
        if let Some(feature) = Feature::of_socket_option(level, option) {
            self.ignores(feature);
        }
        Ok(0)
    }

    pub(super) fn get_option(&self, descriptor: Fd, level: i32, option: i32, slot: Slot) -> Reply {
        let socket = self.socket_of(descriptor)?;
        let key = (level, option);
        let int = |value: i32| value.to_le_bytes().to_vec();
        let value = match key {
            _ if let Some(value) = socket.options.borrow().get(&key) => {
                return self.put_sized(slot, value);
            }
            (libc::SOL_SOCKET, libc::SO_ERROR) => int(socket.take_error().map_or(0, |errno| errno as i32)),
            (libc::SOL_SOCKET, libc::SO_TYPE) if socket.protocol == Protocol::Udp => int(libc::SOCK_DGRAM),
            (libc::SOL_SOCKET, libc::SO_TYPE) => int(libc::SOCK_STREAM),
            (libc::SOL_SOCKET, libc::SO_DOMAIN) if socket.protocol == Protocol::Unix => int(libc::AF_UNIX),
            (libc::SOL_SOCKET, libc::SO_DOMAIN) => int(libc::AF_INET),
            (libc::SOL_SOCKET, libc::SO_ACCEPTCONN) => int(socket.is_listening().into()),
            (libc::SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => int(CAPACITY as i32),
            (libc::SOL_SOCKET, libc::SO_PEERCRED) => {
                bytes_of(&Credentials { process: 0, user: USER_ID as u32, group: USER_ID as u32 }).to_vec()
            }
            (libc::SOL_SOCKET, libc::SO_LINGER) => vec![0; size_of::<libc::linger>()],
            (libc::IPPROTO_IP, libc::IP_OPTIONS) => Vec::new(),
            _ => int(0),
        };
        self.put_sized(slot, &value)
    }

    pub(super) async fn send_to(&self, descriptor: Fd, vectors: &[Span], flags: Flags, to: Span) -> Reply {
        let (socket, patience) = self.waiting_socket(descriptor, flags, libc::SO_SNDTIMEO)?;
        let bytes = self.gather(vectors)?;
        if socket.protocol == Protocol::Netlink {
            return Ok(socket.ask_kernel(&bytes, self.kernel.node.ip()).map(|()| bytes.len() as u64)?);
        }
        if socket.protocol == Protocol::Udp {
            let to = if to.address == 0 { None } else { Some(self.name(to)?) };
            return Ok(socket.send_datagram(&bytes, to).await? as u64);
        }
        self.write_stream(&bytes, patience, !flags.has(libc::MSG_NOSIGNAL), &|rest| socket.send(rest)).await
    }

    pub(super) async fn receive_from(
        &self,
        descriptor: Fd,
        vectors: &[Span],
        flags: Flags,
        from: Slot,
    ) -> Reply {
        let (socket, patience) = self.waiting_socket(descriptor, flags, libc::SO_RCVTIMEO)?;
        let len = total_len(vectors);
        let (mut bytes, sender) =
            self.blocking(patience, || socket.receive(len, flags.has(libc::MSG_PEEK))).await?;
        let wants_all =
            flags.has(libc::MSG_WAITALL) && !flags.has(libc::MSG_PEEK) && socket.protocol != Protocol::Udp;
        while wants_all && (1..len).contains(&bytes.len()) {
            match self.blocking(patience, || socket.receive(len - bytes.len(), false)).await {
                Ok((more, _)) if !more.is_empty() => bytes.extend(more),
                _ => break,
            }
        }
        self.put_name(from, sender)?;
        self.scatter(vectors, &bytes)
    }

    pub(super) async fn send_message(&self, descriptor: Fd, header: Ptr<Message>, flags: Flags) -> Reply {
        let message = self.tracee.load(header)?;
        if message.ancillary_len != 0 {
            return Err(Exception::Unsupported(Some("ancillary data")));
        }
        let vectors = self.vectors(Array { first: message.vectors, count: message.vector_count })?;
        let to = Span { address: message.name.address, len: message.name_len.into() };
        self.send_to(descriptor, &vectors, flags, to).await
    }

    pub(super) async fn receive_message(&self, descriptor: Fd, header: Ptr<Message>, flags: Flags) -> Reply {
        let message = self.tracee.load(header)?;
        let vectors = self.vectors(Array { first: message.vectors, count: message.vector_count })?;
        let from = Slot { start: message.name, len: header.field(offset_of!(Message, name_len)) };
        let len = self.receive_from(descriptor, &vectors, flags, from).await?;
        self.put(header.field(offset_of!(Message, ancillary_len)), 0_u64)?;
        self.put(header.field(offset_of!(Message, flags)), 0_u32)?;
        Ok(len)
    }
}

/// With `SO_REUSEPORT`, Linux might have let the socket share a taken address (socket(7)).
fn address_error(socket: &Socket, errno: Errno) -> Exception {
    let would_share = socket.options.borrow().contains_key(&(libc::SOL_SOCKET, libc::SO_REUSEPORT));
    if errno == Errno::EADDRINUSE && would_share {
        Exception::Lacks(Feature::SharedPort, errno)
    } else {
        errno.into()
    }
}

/// Decodes the value of `SO_RCVTIMEO` or `SO_SNDTIMEO`. It ignores an incomplete word at the end.
fn timeout_nanos(value: &[u8]) -> Option<u64> {
    let words = value.as_chunks::<8>().0.as_flattened();
    let Timeval { seconds, micros } = bytemuck::try_pod_read_unaligned(words).ok()?;
    Some(seconds.min(u32::MAX.into()) * SECOND + micros.min(u32::MAX.into()) * 1_000)
}
