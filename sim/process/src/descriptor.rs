//! File descriptors, and the open file descriptions that they share (open(2)).

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use crate::epoll::Epoll;
use crate::files::{Content, OpenFile};
use crate::pipe::{Reader, Writer};
use crate::socket::Socket;
use crate::thread::Thread;

/// The limit on the descriptors of a process.
pub(crate) const DESCRIPTORS_MAX: i32 = 65_536;

/// The counter of an `eventfd` or a `timerfd`.
#[derive(Default)]
pub(crate) struct Counter {
    pub(crate) value: Cell<u64>,
    pub(crate) edges: Cell<u64>,
}

impl Counter {
    pub(crate) fn add(&self, amount: u64) {
        self.value.set(self.value.get().saturating_add(amount));
        self.edges.set(self.edges.get() + 1);
    }
}

pub(crate) struct Timer {
    pub(crate) clock: i32,
    pub(crate) expirations: Counter,
    /// The next expiration on the monotonic clock, and the period.
    pub(crate) due: Cell<Option<(u64, u64)>>,
}

pub(crate) enum Object {
    File(OpenFile),
    Reader(Reader),
    Writer(Writer),
    Socket(Rc<Socket>),
    Epoll(Epoll),
    Event {
        counter: Counter,
        is_semaphore: bool,
    },
    Timer(Rc<Timer>),
    /// A `signalfd` with its set of signals.
    Signals(Cell<u64>),
}

pub(crate) struct Description {
    pub(crate) object: Object,
    /// The access mode and the status flags.
    pub(crate) flags: Cell<i32>,
}

impl Description {
    pub(crate) fn new(object: Object, flags: i32) -> Rc<Self> {
        let kept = libc::O_ACCMODE | libc::O_APPEND | libc::O_NONBLOCK | libc::O_SYNC | libc::O_DIRECT;
        Rc::new(Self { object, flags: Cell::new(flags & kept) })
    }

    pub(crate) fn has(&self, flag: i32) -> bool {
        self.flags.get() & flag != 0
    }

    /// The events of poll(2) that hold now. `thread` asks, which matters to a `signalfd`.
    pub(crate) fn readiness(&self, thread: &Thread) -> i16 {
        let when = |holds: bool, events: i16| if holds { events } else { 0 };
        match &self.object {
            Object::File(_) => libc::POLLIN | libc::POLLOUT,
            Object::Reader(pipe) => {
                when(pipe.available() > 0, libc::POLLIN) | when(pipe.has_ended(), libc::POLLHUP)
            }
            Object::Writer(pipe) => {
                when(pipe.has_room(), libc::POLLOUT) | when(pipe.is_broken(), libc::POLLERR)
            }
            Object::Socket(socket) => socket.readiness(),
            Object::Epoll(epoll) => when(epoll.has_events(thread), libc::POLLIN),
            Object::Event { counter, .. } => when(counter.value.get() > 0, libc::POLLIN) | libc::POLLOUT,
            Object::Timer(timer) => when(timer.expirations.value.get() > 0, libc::POLLIN),
            Object::Signals(set) => when(thread.pending_signals() & set.get() != 0, libc::POLLIN),
        }
    }

    /// Counts the events that wake an edge-triggered watch. `None` if each test must count as one.
    pub(crate) fn edges(&self) -> Option<u64> {
        match &self.object {
            Object::Reader(pipe) => Some(pipe.edges()),
            Object::Writer(pipe) => Some(pipe.edges()),
            Object::Socket(socket) => Some(socket.edges()),
            Object::Event { counter, .. } => Some(counter.edges.get()),
            Object::Timer(timer) => Some(timer.expirations.edges.get()),
            Object::File(_) | Object::Epoll(_) | Object::Signals(_) => None,
        }
    }
}

#[derive(Clone)]
pub(crate) struct Descriptor {
    pub(crate) description: Rc<Description>,
    pub(crate) closes_on_exec: bool,
}

impl Descriptor {
    /// Unlike a drop, this may start the write-back of a file.
    pub(crate) fn close(self) {
        if let Some(Description { object: Object::File(file), .. }) = Rc::into_inner(self.description)
            && let Content::Volume(file) = file.content
        {
            file.close();
        }
    }
}

#[derive(Clone, Default)]
pub(crate) struct DescriptorTable(pub(crate) BTreeMap<i32, Descriptor>);

impl DescriptorTable {
    pub(crate) fn get(&mut self, number: i32) -> nix::Result<&mut Descriptor> {
        self.0.get_mut(&number).ok_or(Errno::EBADF)
    }

    pub(crate) fn set(&mut self, number: i32, description: Rc<Description>, closes_on_exec: bool) {
        self.0.insert(number, Descriptor { description, closes_on_exec });
    }

    /// Takes the lowest free number from `lowest` on.
    pub(crate) fn add(
        &mut self,
        lowest: i32,
        description: Rc<Description>,
        closes_on_exec: bool,
    ) -> nix::Result<i32> {
        let taken =
            self.0.range(lowest..).zip(lowest..).take_while(|((number, _), expected)| *number == expected);
        let number = Some(lowest + taken.count() as i32)
            .filter(|number| *number < DESCRIPTORS_MAX)
            .ok_or(Errno::EMFILE)?;
        self.set(number, description, closes_on_exec);
        Ok(number)
    }
}
