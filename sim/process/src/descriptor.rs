//! File descriptors, and the open file descriptions that they share (open(2)).

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::{Rc, Weak};

use nix::errno::Errno;
use nix::libc;

use crate::epoll::Epoll;
use crate::files::{Entry, LockOwner, Metadata, OpenFile, WHOLE_FILE};
use crate::inotify::Inotify;
use crate::kernel::Kernel;
use crate::pipe::PipeEnd;
use crate::process::{Exit, Process};
use crate::ring::Ring;
use crate::socket::Socket;
use crate::thread::Thread;
use crate::timer::Timer;

/// The largest value of an `eventfd`.
pub(crate) const COUNTER_MAX: u64 = u64::MAX - 1;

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

/// A `timerfd`.
pub(crate) struct TimerFile {
    pub(crate) timer: Rc<Timer>,
    pub(crate) expirations: Rc<Counter>,
    /// With `TFD_TIMER_CANCEL_ON_SET`: the jumps of the clock that it knows of.
    pub(crate) known_jumps: Cell<Option<u64>>,
    pub(crate) kernel: Weak<Kernel>,
}

impl TimerFile {
    /// How often the clock has jumped, if that is news which a read must report.
    pub(crate) fn unreported_jumps(&self) -> Option<u64> {
        let known = self.known_jumps.get()?;
        Some(self.kernel.upgrade()?.clock_jumps.get()).filter(|jumps| *jumps > known)
    }
}

pub(crate) enum Object {
    File(OpenFile),
    Pipe {
        end: PipeEnd,
        /// The name of a FIFO.
        entry: Option<Rc<Entry>>,
    },
    Socket(Rc<dyn Socket>),
    Epoll(Epoll),
    Event {
        counter: Counter,
        is_semaphore: bool,
    },
    Timer(TimerFile),
    /// A `signalfd` with its set of signals.
    Signals(Cell<u64>),
    Inotify(Rc<Inotify>),
    /// A `pidfd`.
    Process(Rc<Process>),
    Ring(Rc<Ring>),
}

pub(crate) struct Description {
    pub(crate) object: Object,
    /// The inode of an object outside the tree.
    pub(crate) number: u64,
    /// The access mode and the status flags.
    pub(crate) flags: Cell<i32>,
    /// `F_SETOWN`: the process that gets SIGIO, or the negated id of a group, or 0.
    pub(crate) owner: Cell<i32>,
    /// Whether a task sends those signals.
    pub(crate) is_signalling: Cell<bool>,
}

impl Description {
    /// `flags` are those of `open`.
    pub(crate) fn new(kernel: &Kernel, object: Object, flags: i32) -> Rc<Self> {
        let only_for_opening =
            libc::O_CREAT | libc::O_EXCL | libc::O_NOCTTY | libc::O_TRUNC | libc::O_CLOEXEC;
        let number = match &object {
            Object::Pipe { end, .. } => end.pipe.number,
            _ => kernel.next_inode(),
        };
        let flags = Cell::new(flags & !(only_for_opening | libc::O_ASYNC));
        Rc::new(Self { object, number, flags, owner: Cell::new(0), is_signalling: Cell::new(false) })
    }

    pub(crate) fn has(&self, flag: i32) -> bool {
        self.flags.get() & flag != 0
    }

    pub(crate) fn may_read(&self) -> bool {
        matches!(self.flags.get() & libc::O_ACCMODE, libc::O_RDONLY | libc::O_RDWR)
    }

    pub(crate) fn may_write(&self) -> bool {
        matches!(self.flags.get() & libc::O_ACCMODE, libc::O_WRONLY | libc::O_RDWR)
    }

    pub(crate) fn file(&self) -> Option<&OpenFile> {
        if let Object::File(file) = &self.object { Some(file) } else { None }
    }

    /// Its name in the tree.
    pub(crate) fn entry(&self) -> Option<&Rc<Entry>> {
        match &self.object {
            Object::File(file) => Some(&file.entry),
            Object::Pipe { entry, .. } => entry.as_ref(),
            _ => None,
        }
    }

    /// The text of its link in `/proc` (proc_pid_fd(5)).
    pub(crate) fn label(&self) -> PathBuf {
        let kind = match &self.object {
            Object::File(OpenFile { entry, .. }) | Object::Pipe { entry: Some(entry), .. } => {
                return entry.shown_path();
            }
            Object::Pipe { .. } => return format!("pipe:[{}]", self.number).into(),
            Object::Socket(_) => return format!("socket:[{}]", self.number).into(),
            Object::Epoll(_) => "[eventpoll]",
            Object::Event { .. } => "[eventfd]",
            Object::Timer(_) => "[timerfd]",
            Object::Signals(_) => "[signalfd]",
            Object::Inotify(_) => "inotify",
            Object::Process(_) => "[pidfd]",
            Object::Ring(_) => "[io_uring]",
        };
        format!("anon_inode:{kind}").into()
    }

    pub(crate) fn metadata(&self) -> Metadata {
        let anonymous = |format, mode| Metadata::anonymous(format, mode, self.number);
        match &self.object {
            Object::File(OpenFile { entry, .. }) | Object::Pipe { entry: Some(entry), .. } => {
                entry.metadata()
            }
            Object::Pipe { end, .. } if end.pipe.is_terminal.get() => anonymous(libc::S_IFCHR, 0o620),
            Object::Pipe { .. } => anonymous(libc::S_IFIFO, 0o600),
            Object::Socket(_) => anonymous(libc::S_IFSOCK, 0o777),
            _ => anonymous(0, 0o600),
        }
    }

    /// The events of poll(2) that hold now. `thread` asks, which matters to a `signalfd`.
    pub(crate) fn readiness(&self, thread: &Thread) -> i16 {
        let when = |holds: bool, events: i16| if holds { events } else { 0 };
        let events = match &self.object {
            Object::File(_) => libc::POLLIN | libc::POLLOUT,
            Object::Pipe { end, .. } => end.readiness(),
            Object::Socket(socket) => socket.readiness(),
            Object::Epoll(epoll) => when(epoll.has_events(thread), libc::POLLIN),
            Object::Event { counter, .. } => {
                when(counter.value.get() > 0, libc::POLLIN)
                    | when(counter.value.get() < COUNTER_MAX, libc::POLLOUT)
            }
            Object::Timer(file) => {
                when(file.expirations.value.get() > 0 || file.unreported_jumps().is_some(), libc::POLLIN)
            }
            Object::Signals(set) => when(thread.pending_signals() & set.get() != 0, libc::POLLIN),
            Object::Inotify(inotify) => when(inotify.has_events(), libc::POLLIN),
            Object::Process(process) => when(process.exit.get().is_some(), libc::POLLIN),
            Object::Ring(ring) => {
                when(ring.has_completions(), libc::POLLIN)
                    | when(ring.unsubmitted() < ring.submission_slots, libc::POLLOUT)
            }
        };
        events
            | when(events & libc::POLLIN != 0, libc::POLLRDNORM)
            | when(events & libc::POLLOUT != 0, libc::POLLWRNORM)
    }

    /// Counts the events that wake an edge-triggered watch. `None` if each test must count as one.
    pub(crate) fn edges(&self, thread: &Thread) -> Option<u64> {
        match &self.object {
            Object::Pipe { end, .. } => Some(end.edges()),
            Object::Socket(socket) => Some(socket.edges()),
            Object::Event { counter, .. } => Some(counter.edges.get()),
            Object::Timer(file) => Some(file.expirations.edges.get() + file.unreported_jumps().unwrap_or(0)),
            Object::Signals(_) => Some(thread.signals.arrivals.get() + thread.process.signals.arrivals.get()),
            Object::Inotify(inotify) => Some(inotify.edges.get()),
            Object::Process(process) => Some(process.exit.get().is_some().into()),
            Object::Ring(ring) => Some(ring.completed.get()),
            Object::File(_) | Object::Epoll(_) => None,
        }
    }
}

#[derive(Clone)]
pub(crate) struct Descriptor {
    pub(crate) description: Rc<Description>,
    pub(crate) closes_on_exec: bool,
}

impl Descriptor {
    /// Closing any descriptor of a file releases all record locks that the process has on it.
    pub(crate) fn release_locks(&self, kernel: &Kernel, process: &Process) {
        if self.description.has(libc::O_PATH) {
            return;
        }
        let Some(file) = self.description.file() else { return };
        if file.entry.inode.locks.borrow_mut().unlock(LockOwner::Process(file.node, process.id), WHOLE_FILE) {
            kernel.changes.announce();
        }
    }

    /// Unlike a drop, this releases the process's locks, and may start the write-back of a file.
    pub(crate) fn close(self, kernel: &Kernel, process: &Process) {
        self.release_locks(kernel, process);
        let is_last = Rc::strong_count(&self.description) == 1;
        if is_last && let Some(stored) = self.description.file().and_then(|file| file.stored()) {
            stored.close();
        }
        if is_last && let Object::Socket(socket) = &self.description.object {
            socket.before_close(kernel, process.exit.get() == Some(Exit::Signal(libc::SIGKILL)));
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

    /// The lowest free number in a range.
    pub(crate) fn free_number(&self, numbers: std::ops::Range<i32>) -> nix::Result<i32> {
        let start = numbers.start;
        let taken =
            self.0.range(start..).zip(start..).take_while(|((number, _), expected)| *number == expected);
        Some(start + taken.count() as i32).filter(|number| numbers.contains(number)).ok_or(Errno::EMFILE)
    }
}
