//! Calls that send and receive on sockets, with ancillary data (cmsg(3), and Linux's `net/core/scm.c`).

use std::mem::offset_of;
use std::rc::Rc;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Array, Fd, Flags, Slot};
use super::{Call, Exception, Patience, Reply};
use crate::abi::{Ptr, Span, TimeStruct, Timespec};
use crate::descriptor::Description;
use crate::gap::Feature;
use crate::socket::{Ancillary, Envelope, Identity, Received};

/// From `include/net/scm.h`.
const SCM_MAX_FD: usize = 253;
/// `net.core.optmem_max`.
const ANCILLARY_BYTES_MAX: u64 = 20_480;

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
    flags: i32,
    end_padding: u32,
}
const _: () = assert!(size_of::<Message>() == size_of::<libc::msghdr>());

/// `struct mmsghdr` of `include/linux/socket.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct MessageOfMany {
    message: Message,
    len: u32,
    padding: u32,
}

/// `struct cmsghdr` of `include/linux/socket.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct AncillaryHeader {
    len: u64,
    level: i32,
    kind: i32,
}

const HEADER_BYTES: usize = size_of::<AncillaryHeader>();
const ALIGNMENT: usize = align_of::<AncillaryHeader>();

/// Ancillary data on its way into a guest's buffer.
struct AncillaryBuffer {
    bytes: Vec<u8>,
    capacity: usize,
    is_cut: bool,
}

impl AncillaryBuffer {
    /// How much data another entry can have. `None` if not even its header fits.
    fn room(&self) -> Option<usize> {
        (self.capacity - self.bytes.len()).checked_sub(HEADER_BYTES)
    }

    /// As `put_cmsg`.
    fn push(&mut self, Ancillary { level, kind, data }: &Ancillary) {
        self.is_cut |= self.room() < Some(data.len());
        let Some(room) = self.room() else { return };
        let data = &data[..data.len().min(room)];
        let header = AncillaryHeader { len: (HEADER_BYTES + data.len()) as u64, level: *level, kind: *kind };
        self.bytes.extend(bytes_of(&header));
        self.bytes.extend(data);
        self.bytes.resize(self.bytes.len().next_multiple_of(ALIGNMENT).min(self.capacity), 0);
    }
}

fn entries(array: Array<MessageOfMany>) -> impl Iterator<Item = Ptr<MessageOfMany>> {
    let count = (array.count as u32).min(libc::UIO_MAXIOV as u32) as usize;
    (0..count).map(move |index| array.first.field(index * size_of::<MessageOfMany>()))
}

// Sending.
impl Call<'_> {
    async fn send_in(&self, descriptor: Fd, bytes: &[u8], flags: Flags, envelope: Envelope) -> Reply {
        let (socket, patience) = self.waiting_socket(descriptor, flags, libc::SO_SNDTIMEO)?;
        let is_stream = socket.class().is_stream();
        if flags.has(libc::MSG_OOB) {
            let errno = Errno::EOPNOTSUPP;
            return Err(if is_stream { Exception::Lacks(Feature::UrgentData, errno) } else { errno.into() });
        }
        // As with `net.ipv4.tcp_fastopen` off. Programs then connect first.
        if flags.has(libc::MSG_FASTOPEN) && socket.class().is_tcp() {
            return Err(Errno::EOPNOTSUPP.into());
        }
        let send = |bytes: &[u8]| socket.send(bytes, &envelope, &self.caller());
        if is_stream {
            self.write_stream(bytes, patience, !flags.has(libc::MSG_NOSIGNAL), &send).await
        } else {
            Ok(self.blocking(patience, || send(bytes)).await? as u64)
        }
    }

    /// The envelope for a destination that may be left out.
    fn envelope(&self, descriptor: Fd, to: Span) -> Result<Envelope, Exception> {
        // TCP does not look at the name.
        let has_name = !self.socket_of(descriptor)?.class().is_tcp() && to.address != 0 && to.len as u32 != 0;
        Ok(Envelope { to: has_name.then(|| self.name(to)).transpose()?, ..Envelope::default() })
    }

    pub(super) async fn send_bytes(&self, descriptor: Fd, bytes: &[u8], flags: Flags) -> Reply {
        self.send_in(descriptor, bytes, flags, Envelope::default()).await
    }

    pub(super) async fn send_to(&self, descriptor: Fd, vectors: &[Span], flags: Flags, to: Span) -> Reply {
        let envelope = self.envelope(descriptor, to)?;
        self.send_in(descriptor, &self.gather(vectors)?, flags, envelope).await
    }

    pub(super) async fn send_message(&self, descriptor: Fd, header: Ptr<Message>, flags: Flags) -> Reply {
        let message = self.tracee.load(header)?;
        let to = Span { address: message.name.address, len: message.name_len.into() };
        let mut envelope = self.envelope(descriptor, to)?;
        let vectors = self.vectors_of(&message)?;
        if message.ancillary_len > ANCILLARY_BYTES_MAX {
            return Err(Errno::ENOBUFS.into());
        }
        if message.ancillary_len > 0 {
            let ancillary = self.tracee.read(message.ancillary.address, message.ancillary_len as usize)?;
            self.enclose(&ancillary, self.socket_of(descriptor)?.class().is_internet(), &mut envelope)?;
        }
        self.send_in(descriptor, &self.gather(&vectors)?, flags, envelope).await
    }

    pub(super) async fn send_messages(
        &self,
        descriptor: Fd,
        array: Array<MessageOfMany>,
        flags: Flags,
    ) -> Reply {
        self.socket_of(descriptor)?;
        let mut count = 0;
        for entry in entries(array) {
            let header = entry.field(offset_of!(MessageOfMany, message));
            let len = match self.send_message(descriptor, header, flags).await {
                Err(_) if count > 0 => break,
                result => result?,
            };
            self.put(entry.field(offset_of!(MessageOfMany, len)), len as u32)?;
            count += 1;
            // After a short write, the next message would leave a hole in the stream.
            if (len as usize) < Span::total_len(&self.vectors_of(&self.tracee.load(header)?)?) {
                break;
            }
        }
        Ok(count)
    }

    fn vectors_of(&self, message: &Message) -> nix::Result<Vec<Span>> {
        if message.vector_count > libc::UIO_MAXIOV as u64 {
            return Err(Errno::EMSGSIZE);
        }
        self.vectors(Array { first: message.vectors, count: message.vector_count })
    }

    /// Puts a guest's ancillary data into an envelope. A socket skips the levels of other families.
    fn enclose(&self, mut rest: &[u8], is_internet: bool, envelope: &mut Envelope) -> Result<(), Exception> {
        while let Some(header) = rest.get(..HEADER_BYTES) {
            let AncillaryHeader { len, level, kind } = bytemuck::pod_read_unaligned(header);
            let data = rest.get(HEADER_BYTES..len as usize).ok_or(Errno::EINVAL)?;
            rest = rest.get((len as usize).next_multiple_of(ALIGNMENT)..).unwrap_or_default();
            match (level, kind) {
                (libc::SOL_SOCKET, libc::SCM_RIGHTS | libc::SCM_CREDENTIALS) if is_internet => {}
                (libc::SOL_SOCKET, libc::SCM_RIGHTS) => {
                    let rights = envelope.rights.get_mut();
                    let numbers = data.as_chunks().0;
                    if rights.len() + numbers.len() > SCM_MAX_FD {
                        return Err(Errno::EINVAL.into());
                    }
                    for number in numbers {
                        rights.push(self.description(Fd(i32::from_le_bytes(*number)))?);
                    }
                }
                (libc::SOL_SOCKET, libc::SCM_CREDENTIALS) => {
                    envelope.identity = Some(self.claimed_identity(data)?)
                }
                (libc::SOL_SOCKET, _) if !is_internet => return Err(Errno::EINVAL.into()),
                _ if !is_internet => {}
                // The route decides the source, and the network has no hops and no classes.
                (libc::IPPROTO_IP, libc::IP_PKTINFO | libc::IP_TOS | libc::IP_TTL)
                | (libc::IPPROTO_IPV6, libc::IPV6_PKTINFO | libc::IPV6_TCLASS | libc::IPV6_HOPLIMIT) => {}
                _ => self.ignores(Feature::Ancillary { level, kind }),
            }
        }
        Ok(())
    }

    /// Only root may pose as another (`scm_check_creds`).
    fn claimed_identity(&self, data: &[u8]) -> nix::Result<Identity> {
        let claimed: Identity = bytemuck::try_pod_read_unaligned(data).map_err(|_| Errno::EINVAL)?;
        let real = Identity::real(&self.caller());
        let effective = Identity::effective(&self.caller());
        let is_own = claimed.process == real.process
            && [real.user, effective.user].contains(&claimed.user)
            && [real.group, effective.group].contains(&claimed.group);
        if is_own || effective.user == 0 { Ok(claimed) } else { Err(Errno::EPERM) }
    }
}

// Receiving.
impl Call<'_> {
    async fn receive_up_to(&self, descriptor: Fd, room: usize, flags: Flags) -> Result<Received, Exception> {
        let (socket, patience) = self.waiting_socket(descriptor, flags, libc::SO_RCVTIMEO)?;
        let class = socket.class();
        // Neither urgent data nor a queued error ever waits.
        if flags.has(libc::MSG_OOB) && class.is_stream() {
            return Err(Errno::EINVAL.into());
        }
        if flags.has(libc::MSG_ERRQUEUE) && class.is_internet() {
            return Err(Errno::EAGAIN.into());
        }
        let peeks = flags.has(libc::MSG_PEEK);
        let wants_all = flags.has(libc::MSG_WAITALL) && class.is_stream();
        let may_wait = patience != Patience::None;
        let has_ended = || socket.readiness() & (libc::POLLRDHUP | libc::POLLERR) != 0;
        let first = || match socket.receive(room, peeks) {
            // A shutdown ends only the calls that wait for a datagram (`__skb_wait_for_more_packets`).
            Err(Errno::EAGAIN) if may_wait && socket.common().is_shut_for_reading() => {
                Ok(Received::default())
            }
            Ok(it)
                if peeks
                    && wants_all
                    && may_wait
                    && class.is_tcp()
                    && it.bytes.len() < room
                    && !has_ended() =>
            {
                Err(Errno::EAGAIN)
            }
            result => result,
        };
        let mut received = self.blocking(patience, first).await?;
        // A woken thread also takes the bytes that came during its wake-up (`tcp_recvmsg_locked` in `net/ipv4/tcp.c`).
        let has_room = class.is_tcp() && !peeks && (1..room).contains(&received.bytes.len());
        if has_room && socket.unread() > 0 && socket.readiness() & libc::POLLERR == 0 {
            let more = socket.receive(room - received.bytes.len(), false).unwrap_or_default();
            received.bytes.extend(more.bytes);
        }
        while wants_all && !peeks && received.rights.is_empty() && (1..room).contains(&received.bytes.len()) {
            // An error stays for the next call, because this one has bytes to return.
            let next = || match socket.unread() {
                0 if has_ended() => Ok(Received::default()),
                _ => socket.receive(room - received.bytes.len(), false),
            };
            match self.blocking(patience, next).await {
                Ok(more) if !more.bytes.is_empty() => {
                    received.bytes.extend(more.bytes);
                    received.rights = more.rights;
                }
                _ => break,
            }
        }
        Ok(received)
    }

    /// Writes the bytes and the sender, and returns the call's result.
    fn put_received(&self, received: &Received, vectors: &[Span], flags: Flags, from: Slot) -> Reply {
        self.put_name(from, received.sender.as_ref())?;
        // With `MSG_TRUNC`, TCP discards the bytes, so a guest need not pass a buffer (tcp(7)).
        let discards = flags.has(libc::MSG_TRUNC) && vectors.iter().all(|vector| vector.address == 0);
        if !discards {
            self.scatter(vectors, &received.bytes)?;
        }
        Ok((received.bytes.len() + if flags.has(libc::MSG_TRUNC) { received.cut } else { 0 }) as u64)
    }

    pub(super) async fn receive_bytes(
        &self,
        descriptor: Fd,
        len: usize,
        flags: Flags,
    ) -> Result<Vec<u8>, Exception> {
        Ok(self.receive_up_to(descriptor, len, flags).await?.bytes)
    }

    pub(super) async fn receive_from(
        &self,
        descriptor: Fd,
        vectors: &[Span],
        flags: Flags,
        from: Slot,
    ) -> Reply {
        let received = self.receive_up_to(descriptor, Span::total_len(vectors), flags).await?;
        self.put_received(&received, vectors, flags, from)
    }

    pub(super) async fn receive_message(&self, descriptor: Fd, header: Ptr<Message>, flags: Flags) -> Reply {
        let message = self.tracee.load(header)?;
        let vectors = self.vectors_of(&message)?;
        let received = self.receive_up_to(descriptor, Span::total_len(&vectors), flags).await?;
        let from = Slot { start: message.name, len: header.field(offset_of!(Message, name_len)) };
        let len = self.put_received(&received, &vectors, flags, from)?;

        let capacity = if message.ancillary.is_null() { 0 } else { message.ancillary_len as usize };
        let mut buffer = AncillaryBuffer { bytes: Vec::new(), capacity, is_cut: false };
        for entry in &received.ancillary {
            buffer.push(entry);
        }
        self.install_rights(&received.rights, flags, &mut buffer);
        if !buffer.bytes.is_empty() {
            self.put_all(message.ancillary, &buffer.bytes)?;
        }
        self.put(header.field(offset_of!(Message, ancillary_len)), buffer.bytes.len() as u64)?;

        let when = |holds: bool, flag: i32| if holds { flag } else { 0 };
        let result_flags = when(received.cut > 0, libc::MSG_TRUNC)
            | when(buffer.is_cut, libc::MSG_CTRUNC)
            | flags.0 & libc::MSG_CMSG_CLOEXEC;
        self.put(header.field(offset_of!(Message, flags)), result_flags)?;
        Ok(len)
    }

    /// As `scm_detach_fds`. A description without room in the buffer or in the table is lost.
    fn install_rights(&self, rights: &[Rc<Description>], flags: Flags, buffer: &mut AncillaryBuffer) {
        let install = |right| self.add_descriptor(Rc::clone(right), flags.has(libc::MSG_CMSG_CLOEXEC)).ok();
        let room = buffer.room().unwrap_or(0) / size_of::<i32>();
        let numbers: Vec<i32> =
            rights.iter().take(room).map_while(install).map(|number| number as i32).collect();
        buffer.is_cut |= numbers.len() < rights.len();
        if !numbers.is_empty() {
            let data = bytemuck::cast_slice(&numbers).to_vec();
            buffer.push(&Ancillary { level: libc::SOL_SOCKET, kind: libc::SCM_RIGHTS, data });
        }
    }

    /// As on Linux, the timeout is only tested after each message (recvmmsg(2), "Bugs").
    pub(super) async fn receive_messages(
        &self,
        descriptor: Fd,
        array: Array<MessageOfMany>,
        mut flags: Flags,
        timeout: Ptr<Timespec>,
    ) -> Reply {
        let deadline = self.after(timeout)?;
        let socket = self.socket_of(descriptor)?;
        let mut count = 0;
        for entry in entries(array) {
            let header = entry.field(offset_of!(MessageOfMany, message));
            let len = match self.receive_message(descriptor, header, flags).await {
                Err(_) if count > 0 => break,
                result => result?,
            };
            self.put(entry.field(offset_of!(MessageOfMany, len)), len as u32)?;
            count += 1;
            if flags.has(libc::MSG_WAITFORONE) {
                flags.0 |= libc::MSG_DONTWAIT;
            }
            // An error stays for the next call.
            let has_error = socket.readiness() & libc::POLLERR != 0;
            if has_error || deadline.is_some_and(|deadline| deadline <= self.kernel.now()) {
                break;
            }
        }
        if let Some(deadline) = deadline {
            self.put(timeout, Timespec::from_nanos(deadline.saturating_sub(self.kernel.now())))?;
        }
        Ok(count)
    }
}
