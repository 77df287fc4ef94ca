//! Unix sockets of all three kinds (unix(7), and Linux's `net/unix/af_unix.c`).

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::{Rc, Weak};

use nix::errno::Errno;
use nix::libc;

use super::unix_queue::{Message, Queue};
use super::{
    Class, Common, Directions, Envelope, Identity, Options, Received, Socket, SocketName, State, when,
};
use crate::files::{Caller, Inode};
use crate::observer::Observation;

/// The largest message of a stream: `SKB_MAX_HEAD(0) + UNIX_SKB_FRAGS_SZ`.
const CHUNK_BYTES_MAX: usize = 36_544;
/// A datagram must be this much smaller than the send buffer.
const DATAGRAM_MARGIN_BYTES: usize = 32;

/// The sockets with abstract names. Each kind has its own names.
pub(super) type AbstractNames = RefCell<BTreeMap<(i32, Vec<u8>), Weak<UnixSocket>>>;

/// A socket's name is shared with its peer, which can ask for it after the socket has gone.
type SharedName = Rc<OnceCell<SocketName>>;

struct Peer {
    socket: Weak<UnixSocket>,
    name: SharedName,
}

pub(crate) struct UnixSocket {
    me: Weak<Self>,
    common: Common,
    name: SharedName,
    /// A bound socket keeps its file open.
    file: OnceCell<Rc<Inode>>,
    peer: RefCell<Option<Peer>>,
    /// The answer to `SO_PEERCRED`. A listener keeps its own identity here, and each connecting socket copies it.
    peer_identity: Cell<Option<Identity>>,
    /// `None` unless it listens.
    backlog: Cell<Option<usize>>,
    unaccepted: RefCell<VecDeque<Rc<Self>>>,
    queue: RefCell<Queue>,
    /// The senders that this queue has made unwritable.
    stalled: RefCell<Vec<Weak<Self>>>,
}

impl UnixSocket {
    pub(super) fn new(common: Common) -> Rc<Self> {
        Rc::new_cyclic(|me| Self {
            me: Weak::clone(me),
            common,
            name: SharedName::default(),
            file: OnceCell::new(),
            peer: RefCell::new(None),
            peer_identity: Cell::new(None),
            backlog: Cell::new(None),
            unaccepted: RefCell::default(),
            queue: RefCell::default(),
            stalled: RefCell::default(),
        })
    }

    /// Two sockets that are connected to each other.
    pub(crate) fn pair(class: Class, caller: &Caller<'_>) -> [Rc<dyn Socket>; 2] {
        let [one, other] = [(); 2].map(|()| Self::new(Common::new(class, caller)));
        one.point_at(&other, Some(Identity::effective(caller)));
        other.point_at(&one, Some(Identity::effective(caller)));
        [one, other]
    }

    fn point_at(&self, other: &Self, identity: Option<Identity>) {
        self.peer.replace(Some(Peer { socket: Weak::clone(&other.me), name: Rc::clone(&other.name) }));
        self.peer_identity.set(identity);
        self.common.changed();
    }

    fn is_datagram(&self) -> bool {
        self.class().kind == libc::SOCK_DGRAM
    }

    fn has_peer(&self) -> bool {
        self.peer.borrow().is_some()
    }

    fn live_peer(&self) -> Option<Rc<Self>> {
        self.peer.borrow().as_ref()?.socket.upgrade()
    }

    fn passes_credentials(&self) -> bool {
        self.common.options.is_on(libc::SOL_SOCKET, libc::SO_PASSCRED)
    }

    fn bind_abstract(&self, name: Vec<u8>, caller: &Caller<'_>) -> nix::Result<()> {
        let mut names = caller.kernel.network.abstract_names.borrow_mut();
        names.retain(|_, socket| socket.strong_count() > 0);
        let key = (self.class().kind, name.clone());
        if names.contains_key(&key) {
            return Err(Errno::EADDRINUSE);
        }
        names.insert(key, Weak::clone(&self.me));
        self.name.get_or_init(|| SocketName::Unix(name));
        Ok(())
    }

    /// Gives a socket without a name an abstract one of five hexadecimal digits.
    fn autobind(&self, caller: &Caller<'_>) {
        while self.name.get().is_none() {
            let name = format!("\0{:05x}", caller.kernel.next_inode() & 0xf_ffff);
            // If the name is taken, the next round tries another.
            let _ = self.bind_abstract(name.into_bytes(), caller);
        }
    }

    fn find(&self, name: &SocketName, caller: &Caller<'_>) -> nix::Result<Rc<Self>> {
        let found = match (name.path(), name) {
            (Some(path), _) => caller.find_socket_file(path)?.socket.borrow().upgrade(),
            (None, SocketName::Unix(name)) if !name.is_empty() => {
                let names = caller.kernel.network.abstract_names.borrow();
                names.get(&(self.class().kind, name.clone())).and_then(Weak::upgrade)
            }
            _ => return Err(Errno::EINVAL),
        };
        let found = found.ok_or(Errno::ECONNREFUSED)?;
        if found.class().kind == self.class().kind { Ok(found) } else { Err(Errno::EPROTOTYPE) }
    }

    /// A connected datagram socket receives only from its peer.
    fn check_may_send(&self, receiver: &Self) -> nix::Result<()> {
        let is_stranger = receiver.peer.borrow().as_ref().is_some_and(|peer| !peer.socket.ptr_eq(&self.me));
        if is_stranger { Err(Errno::EPERM) } else { Ok(()) }
    }

    fn connect_to_listener(&self, listener: &Self, caller: &Caller<'_>) -> nix::Result<()> {
        if listener.common.shut.get().reading {
            return Err(Errno::ECONNREFUSED);
        }
        let backlog = listener.backlog.get().ok_or(Errno::ECONNREFUSED)?;
        if listener.unaccepted.borrow().len() > backlog {
            return Err(Errno::EAGAIN);
        }
        match self.state() {
            State::Established => return Err(Errno::EISCONN),
            State::Listening => return Err(Errno::EINVAL),
            _ => {}
        }
        // The accepted socket inherits only `SO_PASSCRED` from the listener (`unix_sock_inherit_flags`).
        let options = Options::new(self.class());
        options.set_number(libc::SOL_SOCKET, libc::SO_PASSCRED, listener.passes_credentials().into());
        let other = Self::new(Common::with(options, listener.common.owner, &self.common.changes));
        other.name.get_or_init(|| listener.local_name());
        other.point_at(self, Some(Identity::effective(caller)));
        self.point_at(&other, listener.peer_identity.get());
        listener.unaccepted.borrow_mut().push_back(other);
        listener.common.changed();
        (caller.kernel.observer)(Observation::Connects(None));
        Ok(())
    }

    fn receiver(&self, to: Option<&SocketName>, caller: &Caller<'_>) -> nix::Result<Rc<Self>> {
        match to {
            Some(name) if self.is_datagram() => return self.find(name, caller),
            Some(_) if self.class().is_stream() => {
                return Err(if self.has_peer() { Errno::EISCONN } else { Errno::EOPNOTSUPP });
            }
            _ if !self.has_peer() => return Err(Errno::ENOTCONN),
            _ => {}
        }
        match self.live_peer() {
            Some(peer) => Ok(peer),
            None if self.is_datagram() => {
                self.peer.take();
                Err(Errno::ECONNREFUSED)
            }
            None => Err(Errno::EPIPE),
        }
    }

    /// Three quarters of the buffer must be free (`unix_writable`).
    fn has_room_at(&self, receiver: &Self) -> bool {
        receiver.queue.borrow().charge() <= self.common.options.send_buffer() / 4
    }

    fn wake_stalled(&self) {
        for sender in self.stalled.take().iter().filter_map(Weak::upgrade) {
            if sender.has_room_at(self) {
                sender.common.changed();
            } else {
                self.stalled.borrow_mut().push(Rc::downgrade(&sender));
            }
        }
        self.common.changes.announce();
    }
}

impl Socket for UnixSocket {
    fn common(&self) -> &Common {
        &self.common
    }

    fn state(&self) -> State {
        match self.backlog.get() {
            Some(_) => State::Listening,
            None if self.has_peer() => State::Established,
            None => State::Closed,
        }
    }

    fn readiness(&self) -> i16 {
        let has_input = !self.queue.borrow().is_empty() || !self.unaccepted.borrow().is_empty();
        let has_room = self.live_peer().is_none_or(|peer| self.has_room_at(&peer));
        self.common.readiness()
            | when(has_input, libc::POLLIN)
            | when(has_room && self.state() != State::Listening, libc::POLLOUT)
            | when(!self.is_datagram() && self.state() == State::Closed, libc::POLLHUP)
    }

    fn local_name(&self) -> SocketName {
        self.name.get().cloned().unwrap_or(SocketName::Unix(Vec::new()))
    }

    fn peer_name(&self) -> Option<SocketName> {
        Some(self.peer.borrow().as_ref()?.name.get().cloned().unwrap_or(SocketName::Unix(Vec::new())))
    }

    fn bind(&self, name: &SocketName, caller: &Caller<'_>) -> nix::Result<()> {
        let SocketName::Unix(bytes) = name else { return Err(Errno::EINVAL) };
        if bytes.is_empty() {
            self.autobind(caller);
            return Ok(());
        }
        if self.name.get().is_some() {
            return Err(Errno::EINVAL);
        }
        let Some(path) = name.path() else { return self.bind_abstract(bytes.clone(), caller) };
        let file = match caller.make_socket_file(path) {
            Err(Errno::EEXIST) => return Err(Errno::EADDRINUSE),
            result => result?,
        };
        file.socket.replace(Weak::clone(&self.me));
        self.file.get_or_init(|| file);
        self.name.get_or_init(|| name.clone());
        Ok(())
    }

    fn listen(&self, backlog: usize, caller: &Caller<'_>) -> nix::Result<()> {
        if self.is_datagram() {
            return Err(Errno::EOPNOTSUPP);
        }
        if self.name.get().is_none() || self.has_peer() {
            return Err(Errno::EINVAL);
        }
        self.backlog.set(Some(backlog));
        self.peer_identity.set(Some(Identity::effective(caller)));
        self.common.changes.announce();
        Ok(())
    }

    fn accept(&self) -> nix::Result<Rc<dyn Socket>> {
        if self.is_datagram() {
            return Err(Errno::EOPNOTSUPP);
        }
        let Some(socket) = self.unaccepted.borrow_mut().pop_front() else {
            let is_open = self.state() == State::Listening && !self.common.shut.get().reading;
            return Err(if is_open { Errno::EAGAIN } else { Errno::EINVAL });
        };
        // A caller may wait for room in the backlog.
        self.common.changes.announce();
        Ok(socket)
    }

    fn connect(&self, name: &SocketName, caller: &Caller<'_>) -> nix::Result<()> {
        if self.is_datagram() && *name == SocketName::Unspecified {
            self.peer.take();
            return Ok(());
        }
        let other = self.find(name, caller)?;
        if self.passes_credentials() {
            self.autobind(caller);
        }
        if !self.is_datagram() {
            return self.connect_to_listener(&other, caller);
        }
        self.check_may_send(&other)?;
        self.point_at(&other, None);
        Ok(())
    }

    fn send(&self, bytes: &[u8], envelope: &Envelope, caller: &Caller<'_>) -> nix::Result<usize> {
        let is_stream = self.class().is_stream();
        let buffer = self.common.options.send_buffer();
        if !is_stream {
            self.common.report_error()?;
            if bytes.len() > buffer - DATAGRAM_MARGIN_BYTES {
                return Err(Errno::EMSGSIZE);
            }
            if self.passes_credentials() {
                self.autobind(caller);
            }
        }
        let receiver = self.receiver(envelope.to.as_ref(), caller)?;
        self.check_may_send(&receiver)?;
        if self.common.shut.get().writing || receiver.common.shut.get().reading {
            return Err(Errno::EPIPE);
        }
        if is_stream && bytes.is_empty() {
            return Ok(0);
        }
        let chunk = if is_stream { CHUNK_BYTES_MAX.min(buffer / 2) } else { bytes.len() };
        let mut sent = None;
        while sent != Some(bytes.len()) && receiver.queue.borrow().charge() < buffer {
            let start = sent.unwrap_or(0);
            let end = bytes.len().min(start + chunk);
            receiver.queue.borrow_mut().push(Message {
                bytes: bytes[start..end].to_vec(),
                sender: self.name.get().cloned(),
                identity: envelope.identity.unwrap_or_else(|| Identity::real(caller)),
                rights: envelope.rights.take(),
            });
            receiver.common.changed();
            sent = Some(end);
        }
        let mut stalled = receiver.stalled.borrow_mut();
        if !self.has_room_at(&receiver) && !stalled.iter().any(|sender| sender.ptr_eq(&self.me)) {
            stalled.push(Weak::clone(&self.me));
        }
        sent.ok_or(Errno::EAGAIN)
    }

    fn receive(&self, room: usize, peeks: bool) -> nix::Result<Received> {
        let is_stream = self.class().is_stream();
        if !self.is_datagram() && !self.has_peer() {
            return Err(if is_stream { Errno::EINVAL } else { Errno::ENOTCONN });
        }
        // Only a stream delivers its data before an error.
        let received = if is_stream {
            self.queue.borrow_mut().read_stream(room, peeks, self.passes_credentials())
        } else {
            self.common.report_error()?;
            self.queue.borrow_mut().read_datagram(room, peeks, self.passes_credentials())
        };
        let Some(received) = received else {
            self.common.report_error()?;
            let has_ended = !self.is_datagram() && self.common.shut.get().reading;
            return if has_ended || is_stream && room == 0 {
                Ok(Received::default())
            } else {
                Err(Errno::EAGAIN)
            };
        };
        if !peeks {
            self.wake_stalled();
        }
        Ok(received)
    }

    fn shut_down(&self, directions: Directions) -> nix::Result<()> {
        self.common.shut_down(directions);
        if !self.is_datagram()
            && let Some(peer) = self.live_peer()
        {
            peer.common.shut_down(Directions { reading: directions.writing, writing: directions.reading });
        }
        Ok(())
    }

    fn unread(&self) -> usize {
        match self.state() {
            State::Listening => self.unaccepted.borrow().len(),
            _ if self.is_datagram() => self.queue.borrow().first_len(),
            _ => self.queue.borrow().unread(),
        }
    }

    fn unsent(&self) -> usize {
        self.live_peer().map_or(0, |peer| peer.queue.borrow().charge())
    }

    fn peer_identity(&self) -> Option<Identity> {
        self.peer_identity.get()
    }
}

impl Drop for UnixSocket {
    /// A peer gets `ECONNRESET` if its data was not read, or its connection was not accepted (`unix_release_sock`).
    fn drop(&mut self) {
        for caller in self.unaccepted.get_mut().iter().filter_map(|socket| socket.live_peer()) {
            caller.common.error.set(Some(Errno::ECONNRESET));
        }
        if !self.is_datagram()
            && let Some(peer) = self.live_peer()
        {
            if !self.queue.get_mut().is_empty() {
                peer.common.error.set(Some(Errno::ECONNRESET));
            }
            peer.common.shut_down(Directions { reading: true, writing: true });
        }
        self.queue.take();
        self.wake_stalled();
    }
}
