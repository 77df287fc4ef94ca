//! Byte streams: pipes and Unix sockets.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use crate::changes::Changes;

/// The capacity of a pipe (pipe(7)). Sockets get the same.
pub(crate) const CAPACITY: usize = 64 << 10;

#[derive(Default)]
struct Buffer {
    bytes: RefCell<VecDeque<u8>>,
    has_no_writer: Cell<bool>,
    has_no_reader: Cell<bool>,
    is_terminal: Cell<bool>,
    /// Counts the events that wake an edge-triggered reader, and those that wake such a writer.
    arrivals: Cell<u64>,
    openings: Cell<u64>,
    /// The waiting guests of the whole machine.
    changes: Changes,
    /// The supervisor's tasks that wait for this pipe. Other changes must not wake them.
    tasks: Changes,
}

/// The end of a pipe that reads. Dropping it closes it.
pub(crate) struct Reader(Rc<Buffer>);

/// The end of a pipe that writes. Dropping it closes it.
pub(crate) struct Writer(Rc<Buffer>);

pub(crate) fn pipe(changes: &Changes) -> (Reader, Writer) {
    let buffer = Rc::new(Buffer { changes: changes.clone(), ..Buffer::default() });
    (Reader(Rc::clone(&buffer)), Writer(buffer))
}

impl Buffer {
    fn count(&self, events: &Cell<u64>) {
        events.set(events.get() + 1);
        self.changes.announce();
        self.tasks.announce();
    }

    fn room(&self) -> usize {
        CAPACITY - self.bytes.borrow().len()
    }
}

impl Reader {
    /// Takes up to `len` bytes, or only copies them with `peeks`. No bytes mean the end of the stream.
    pub(crate) fn read(&self, len: usize, peeks: bool) -> nix::Result<Vec<u8>> {
        let (was_full, mut bytes) = (self.0.room() < libc::PIPE_BUF, self.0.bytes.borrow_mut());
        if bytes.is_empty() && len > 0 && !self.has_ended() {
            return Err(Errno::EAGAIN);
        }
        let len = len.min(bytes.len());
        let read = bytes.make_contiguous()[..len].to_vec();
        if !peeks {
            bytes.drain(..len);
        }
        if was_full && !peeks {
            self.0.count(&self.0.openings);
        }
        Ok(read)
    }

    /// Waits for a condition on this pipe.
    pub(crate) async fn until<T>(&self, condition: impl FnMut() -> Option<T>) -> T {
        self.0.tasks.until(condition).await
    }

    pub(crate) fn available(&self) -> usize {
        self.0.bytes.borrow().len()
    }

    /// Whether no more bytes will arrive.
    pub(crate) fn has_ended(&self) -> bool {
        self.0.has_no_writer.get() || self.0.has_no_reader.get()
    }

    pub(crate) fn edges(&self) -> u64 {
        self.0.arrivals.get()
    }

    pub(crate) fn close(&self) {
        if !self.0.has_no_reader.replace(true) {
            self.0.count(&self.0.arrivals);
            self.0.count(&self.0.openings);
        }
    }
}

impl Writer {
    /// Makes guests take this end for a terminal.
    pub(crate) fn pose_as_terminal(&self) {
        self.0.is_terminal.set(true);
    }

    pub(crate) fn is_terminal(&self) -> bool {
        self.0.is_terminal.get()
    }

    /// Appends as much as fits. A write of at most `PIPE_BUF` bytes is never split.
    pub(crate) fn write(&self, bytes: &[u8]) -> nix::Result<usize> {
        let len = bytes.len().min(self.0.room());
        if self.is_broken() {
            return Err(Errno::EPIPE);
        }
        if len < bytes.len().min(libc::PIPE_BUF) {
            return Err(Errno::EAGAIN);
        }
        self.0.bytes.borrow_mut().extend(&bytes[..len]);
        self.0.count(&self.0.arrivals);
        Ok(len)
    }

    /// Writes all bytes for a task of the supervisor.
    pub(crate) async fn write_all(&self, mut bytes: &[u8]) -> nix::Result<()> {
        while !bytes.is_empty() {
            let written = self.until(|| unless_blocked(self.write(bytes))).await?;
            bytes = &bytes[written..];
        }
        Ok(())
    }

    /// Waits for a condition on this pipe.
    pub(crate) async fn until<T>(&self, condition: impl FnMut() -> Option<T>) -> T {
        self.0.tasks.until(condition).await
    }

    pub(crate) fn has_room(&self) -> bool {
        self.0.room() >= libc::PIPE_BUF
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.0.has_no_writer.get() || self.0.has_no_reader.get()
    }

    pub(crate) fn edges(&self) -> u64 {
        self.0.openings.get()
    }

    pub(crate) fn close(&self) {
        if !self.0.has_no_writer.replace(true) {
            self.0.count(&self.0.arrivals);
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.close();
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.close();
    }
}

/// `None` if the operation would block.
pub(crate) fn unless_blocked<T>(result: nix::Result<T>) -> Option<nix::Result<T>> {
    (!matches!(result, Err(Errno::EAGAIN))).then_some(result)
}
