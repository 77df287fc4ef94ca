//! Pipes, with and without a name (pipe(7), fifo(7)).

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use nix::errno::Errno;
use nix::libc;

use crate::changes::Changes;

/// The capacity of a new pipe.
pub(crate) const CAPACITY: usize = 64 << 10;

/// The readers of a pipe, or its writers.
#[derive(Default)]
struct Side {
    open: Cell<u32>,
    /// How many there have been.
    opened: Cell<u64>,
    /// Counts the events that wake an edge-triggered watch on this side.
    edges: Cell<u64>,
}

pub(crate) struct Pipe {
    /// Its inode.
    pub(crate) number: u64,
    pub(crate) capacity: Cell<usize>,
    /// Whether guests take it for a terminal.
    pub(crate) is_terminal: Cell<bool>,
    /// Whether the latest read found it empty.
    pub(crate) is_awaited: Cell<bool>,
    bytes: RefCell<VecDeque<u8>>,
    readers: Side,
    writers: Side,
    /// The waiting guests of the whole machine.
    changes: Changes,
    /// The supervisor's tasks that wait for this pipe. Other changes must not wake them.
    tasks: Changes,
}

/// The pipe behind a named one, while that is open.
#[derive(Default)]
pub(crate) struct Fifo(RefCell<Weak<Pipe>>);

impl Fifo {
    pub(crate) fn pipe(&self, number: u64, changes: &Changes) -> Rc<Pipe> {
        let pipe = self.0.borrow().upgrade().unwrap_or_else(|| Pipe::new(number, changes));
        self.0.replace(Rc::downgrade(&pipe));
        pipe
    }
}

/// An opening of a pipe. Dropping it closes it.
pub(crate) struct PipeEnd {
    pub(crate) pipe: Rc<Pipe>,
    reads: bool,
    writes: Cell<bool>,
    /// How many writers had come and gone before it. Their end is no hang-up for it.
    earlier_writers: u64,
}

impl Pipe {
    pub(crate) fn new(number: u64, changes: &Changes) -> Rc<Self> {
        Rc::new(Self {
            number,
            capacity: Cell::new(CAPACITY),
            is_terminal: Cell::new(false),
            is_awaited: Cell::new(false),
            bytes: RefCell::default(),
            readers: Side::default(),
            writers: Side::default(),
            changes: changes.clone(),
            tasks: Changes::default(),
        })
    }

    /// `access` is `O_RDONLY`, `O_WRONLY` or `O_RDWR`.
    pub(crate) fn open(self: &Rc<Self>, access: i32) -> PipeEnd {
        let reads = access != libc::O_WRONLY;
        let writes = access != libc::O_RDONLY;
        let earlier_writers = if self.writers.open.get() == 0 { self.writers.opened.get() } else { 0 };
        for (side, _) in
            [(&self.readers, reads), (&self.writers, writes)].into_iter().filter(|(_, joins)| *joins)
        {
            side.open.update(|count| count + 1);
            side.opened.update(|count| count + 1);
        }
        self.changes.announce();
        PipeEnd { pipe: Rc::clone(self), reads, writes: Cell::new(writes), earlier_writers }
    }

    /// How often the other side has been opened, and whether it is open now.
    pub(crate) fn partners(&self, access: i32) -> (u64, bool) {
        let side = if access == libc::O_RDONLY { &self.writers } else { &self.readers };
        (side.opened.get(), side.open.get() > 0)
    }

    fn wake(&self, side: &Side) {
        side.edges.update(|edges| edges + 1);
        self.changes.announce();
        self.tasks.announce();
    }

    pub(crate) fn available(&self) -> usize {
        self.bytes.borrow().len()
    }

    pub(crate) fn room(&self) -> usize {
        self.capacity.get().saturating_sub(self.available())
    }

    /// `F_SETPIPE_SZ`.
    pub(crate) fn resize(&self, capacity: usize) -> nix::Result<()> {
        if capacity < self.available() {
            return Err(Errno::EBUSY);
        }
        self.capacity.set(capacity);
        self.wake(&self.writers);
        Ok(())
    }

    /// Whether no more bytes will arrive.
    pub(crate) fn has_ended(&self) -> bool {
        self.writers.open.get() == 0
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.readers.open.get() == 0
    }

    /// Takes up to `len` bytes, or only copies them with `peeks`. No bytes mean the end of the stream.
    pub(crate) fn read(&self, len: usize, peeks: bool) -> nix::Result<Vec<u8>> {
        self.is_awaited.set(self.available() == 0);
        let was_full = self.room() < libc::PIPE_BUF;
        let mut bytes = self.bytes.borrow_mut();
        if bytes.is_empty() && len > 0 && !self.has_ended() {
            return Err(Errno::EAGAIN);
        }
        let len = len.min(bytes.len());
        let read = bytes.make_contiguous()[..len].to_vec();
        if !peeks {
            bytes.drain(..len);
        }
        if was_full && !peeks {
            self.wake(&self.writers);
        }
        Ok(read)
    }

    /// Appends as much as fits. A write of at most `PIPE_BUF` bytes is never split.
    pub(crate) fn write(&self, bytes: &[u8]) -> nix::Result<usize> {
        let len = bytes.len().min(self.room());
        if self.is_broken() && !bytes.is_empty() {
            return Err(Errno::EPIPE);
        }
        if len < bytes.len().min(libc::PIPE_BUF) {
            return Err(Errno::EAGAIN);
        }
        self.push(&bytes[..len]);
        Ok(len)
    }

    /// Appends bytes for which there was room a moment ago.
    pub(crate) fn push(&self, bytes: &[u8]) {
        self.bytes.borrow_mut().extend(bytes);
        self.wake(&self.readers);
    }

    /// Waits for a condition on this pipe, in a task of the supervisor.
    pub(crate) async fn until<T>(&self, condition: impl FnMut() -> Option<T>) -> T {
        self.tasks.until(condition).await
    }
}

impl PipeEnd {
    /// As `pipe_poll` in `fs/pipe.c`.
    pub(crate) fn readiness(&self) -> i16 {
        let pipe = &self.pipe;
        let when = |holds: bool, events: i16| if holds { events } else { 0 };
        let has_hung_up = pipe.has_ended() && pipe.writers.opened.get() > self.earlier_writers;
        let of_reader = when(pipe.available() > 0, libc::POLLIN) | when(has_hung_up, libc::POLLHUP);
        let of_writer =
            when(pipe.room() >= libc::PIPE_BUF, libc::POLLOUT) | when(pipe.is_broken(), libc::POLLERR);
        when(self.reads, of_reader) | when(self.writes.get(), of_writer)
    }

    pub(crate) fn edges(&self) -> u64 {
        let of = |side: &Side, belongs: bool| if belongs { side.edges.get() } else { 0 };
        of(&self.pipe.readers, self.reads) + of(&self.pipe.writers, self.writes.get())
    }

    /// Writes all bytes for a task of the supervisor.
    pub(crate) async fn write_all(&self, mut bytes: &[u8]) -> nix::Result<()> {
        while !bytes.is_empty() {
            let write = || if self.writes.get() { self.pipe.write(bytes) } else { Err(Errno::EPIPE) };
            let written = self.pipe.until(|| unless_blocked(write())).await?;
            bytes = &bytes[written..];
        }
        Ok(())
    }

    pub(crate) fn stop_writing(&self) {
        if self.writes.replace(false) {
            self.leave(&self.pipe.writers, &self.pipe.readers);
        }
    }

    fn leave(&self, own: &Side, other: &Side) {
        own.open.update(|count| count - 1);
        if own.open.get() == 0 {
            self.pipe.wake(other);
        }
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        self.stop_writing();
        if self.reads {
            self.leave(&self.pipe.readers, &self.pipe.writers);
        }
    }
}

/// `None` if the operation would block.
pub(crate) fn unless_blocked<T>(result: nix::Result<T>) -> Option<nix::Result<T>> {
    (!matches!(result, Err(Errno::EAGAIN))).then_some(result)
}
