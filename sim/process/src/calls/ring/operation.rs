//! Reads a submission. The use of its fields is that of each operation's `prep` function in Linux's `io_uring/`.

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::lacking;
use crate::abi::{Ptr, Span, TimeStruct as _, Timespec};
use crate::calls::arguments::{Array, Flags};
use crate::calls::io::flags_of_transfer;
use crate::calls::{Call, Exception, RING_TARGET};
use crate::clock::Deadline;
use crate::ring::{Ring, Submission};

// Flags of a submission.
pub(super) const FIXED_FILE: u8 = 1;
pub(super) const DRAINS: u8 = 1 << 1;
pub(super) const LINKS: u8 = 1 << 2;
pub(super) const LINKS_AFTER_FAILURE: u8 = 1 << 3;
/// It asks for a task of its own, which each request has.
const ASYNCHRONOUS: u8 = 1 << 4;

// Flags of a timeout.
const ABSOLUTE: u32 = 1;
const OF_BOOT_CLOCK: u32 = 1 << 2;
const OF_WALL_CLOCK: u32 = 1 << 3;

const NOTHING: u8 = 0;
const READ_VECTORS: u8 = 1;
const WRITE_VECTORS: u8 = 2;
const SYNC: u8 = 3;
const READ_FIXED: u8 = 4;
const WRITE_FIXED: u8 = 5;
const POLL: u8 = 6;
const REMOVE_POLL: u8 = 7;
const SYNC_RANGE: u8 = 8;
const SEND_MESSAGE: u8 = 9;
const RECEIVE_MESSAGE: u8 = 10;
pub(super) const TIMEOUT: u8 = 11;
const REMOVE_TIMEOUT: u8 = 12;
const ACCEPT: u8 = 13;
const CANCEL: u8 = 14;
pub(super) const LINKED_TIMEOUT: u8 = 15;
const CONNECT: u8 = 16;
const ALLOCATE: u8 = 17;
const OPEN: u8 = 18;
const CLOSE: u8 = 19;
const STATUS: u8 = 21;
const READ: u8 = 22;
const WRITE: u8 = 23;
const ADVISE: u8 = 24;
const SEND: u8 = 26;
const RECEIVE: u8 = 27;
const SHUT_DOWN: u8 = 34;
const RENAME: u8 = 35;
const UNLINK: u8 = 36;
const MAKE_FOLDER: u8 = 37;
const MAKE_SYMBOLIC_LINK: u8 = 38;
const MAKE_LINK: u8 = 39;
const SOCKET: u8 = 45;
/// The last operation of Linux 6.1.
pub(super) const LAST: u8 = 48;

pub(super) enum Operation {
    Nothing,
    Read(Transfer),
    Write(Transfer),
    Poll(i16),
    /// It also ends after a number of other completions, unless that is 0.
    Timeout {
        expiry: Expiry,
        completions: u64,
    },
    /// Cancels the request with a tag. It may be limited to one operation.
    Cancel {
        tag: u64,
        only: Option<u8>,
    },
    /// An ordinary call. Its first argument may be [`RING_TARGET`].
    Call(Sysno, [u64; 6]),
}

pub(super) struct Transfer {
    pub(super) buffers: Vec<Span>,
    /// `None` stands for the file's position.
    pub(super) offset: Option<u64>,
    pub(super) flags: Flags,
}

#[derive(Clone, Copy)]
pub(super) enum Expiry {
    /// Nanoseconds from the start of the request.
    After(u64),
    At(Deadline),
}

impl Operation {
    /// Whether the submission's descriptor is the object of the work, and must be held.
    pub(super) fn has_target(&self) -> bool {
        match self {
            Self::Read(_) | Self::Write(_) | Self::Poll(_) => true,
            Self::Call(_, [first, ..]) => *first == RING_TARGET.0 as u64,
            Self::Nothing | Self::Timeout { .. } | Self::Cancel { .. } => false,
        }
    }
}

pub(super) fn is_supported(operation: u8) -> bool {
    let as_call = as_call(&Submission { operation, ..bytemuck::Zeroable::zeroed() });
    as_call.is_some() || matches!(operation, NOTHING..=LINKED_TIMEOUT | READ | WRITE)
}

/// The ordinary call that does the work of a submission.
fn as_call(submission: &Submission) -> Option<Operation> {
    /// `IORING_FSYNC_DATASYNC`.
    const ONLY_DATA: u64 = 1;
    let Submission { offset, address, .. } = *submission;
    let target = RING_TARGET.0 as u64;
    let descriptor = submission.descriptor as u64;
    let len = u64::from(submission.len);
    let flags = u64::from(submission.operation_flags);
    let quiet = flags | libc::MSG_NOSIGNAL as u64;
    let call = |number, given: &[u64]| {
        let mut arguments = [0; 6];
        arguments[..given.len()].copy_from_slice(given);
        Some(Operation::Call(number, arguments))
    };
    match submission.operation {
        SYNC if flags == ONLY_DATA => call(Sysno::fdatasync, &[target]),
        SYNC => call(Sysno::fsync, &[target]),
        SYNC_RANGE => call(Sysno::sync_file_range, &[target, offset, len, flags]),
        ALLOCATE => call(Sysno::fallocate, &[target, len, offset, address]),
        ADVISE => call(Sysno::fadvise64, &[target, offset, len, flags]),
        SEND => call(Sysno::sendto, &[target, address, len, quiet]),
        RECEIVE => call(Sysno::recvfrom, &[target, address, len, flags]),
        SEND_MESSAGE => call(Sysno::sendmsg, &[target, address, quiet]),
        RECEIVE_MESSAGE => call(Sysno::recvmsg, &[target, address, flags]),
        ACCEPT => call(Sysno::accept4, &[target, address, offset, flags]),
        CONNECT => call(Sysno::connect, &[target, address, offset]),
        SHUT_DOWN => call(Sysno::shutdown, &[target, len]),
        SOCKET => call(Sysno::socket, &[descriptor, offset, len]),
        OPEN => call(Sysno::openat, &[descriptor, address, flags, len]),
        CLOSE => call(Sysno::close, &[descriptor]),
        STATUS => call(Sysno::statx, &[descriptor, address, flags, len, offset]),
        RENAME => call(Sysno::renameat2, &[descriptor, address, len, offset, flags]),
        UNLINK => call(Sysno::unlinkat, &[descriptor, address, flags]),
        MAKE_FOLDER => call(Sysno::mkdirat, &[descriptor, address, len]),
        MAKE_SYMBOLIC_LINK => call(Sysno::symlinkat, &[address, descriptor, offset]),
        MAKE_LINK => call(Sysno::linkat, &[descriptor, address, len, offset, flags]),
        _ => None,
    }
}

impl Call<'_> {
    pub(super) fn operation(&self, ring: &Ring, submission: &Submission) -> Result<Operation, Exception> {
        /// `IORING_RECVSEND_POLL_FIRST` only spares the kernel a try.
        const POLLS_FIRST: u16 = 1;
        let Submission { operation, address, len, operation_flags: flags, .. } = *submission;
        let unknown = submission.flags & !(FIXED_FILE | DRAINS | LINKS | LINKS_AFTER_FAILURE | ASYNCHRONOUS);
        if unknown != 0 {
            return Err(lacking("request flags", unknown.into()));
        }
        let is_plain = match operation {
            POLL | REMOVE_POLL => len == 0,
            TIMEOUT | LINKED_TIMEOUT => flags & !(ABSOLUTE | OF_BOOT_CLOCK | OF_WALL_CLOCK) == 0,
            REMOVE_TIMEOUT | CANCEL => flags == 0,
            SEND | RECEIVE | SEND_MESSAGE | RECEIVE_MESSAGE => submission.priority <= POLLS_FIRST,
            ACCEPT => submission.priority == 0,
            _ => true,
        };
        if !is_plain || submission.file_index != 0 || submission.personality != 0 {
            return Err(lacking("options of operation", operation.into()));
        }
        Ok(match operation {
            NOTHING => Operation::Nothing,
            READ | READ_VECTORS | READ_FIXED => Operation::Read(self.transfer(ring, submission)?),
            WRITE | WRITE_VECTORS | WRITE_FIXED => Operation::Write(self.transfer(ring, submission)?),
            POLL => Operation::Poll(flags as i16),
            TIMEOUT | LINKED_TIMEOUT => {
                Operation::Timeout { expiry: self.expiry(submission)?, completions: submission.offset }
            }
            REMOVE_POLL => Operation::Cancel { tag: address, only: Some(POLL) },
            REMOVE_TIMEOUT => Operation::Cancel { tag: address, only: Some(TIMEOUT) },
            CANCEL => Operation::Cancel { tag: address, only: None },
            _ => as_call(submission).ok_or(lacking("operation", operation.into()))?,
        })
    }

    fn transfer(&self, ring: &Ring, submission: &Submission) -> nix::Result<Transfer> {
        let span = Span { address: submission.address, len: submission.len.into() };
        let end = |span: &Span| span.address.saturating_add(span.len);
        let is_within = |buffer: &Span| buffer.address <= span.address && end(&span) <= end(buffer);
        let is_registered =
            ring.buffers.borrow().get(usize::from(submission.buffer_index)).is_some_and(is_within);
        let buffers = match submission.operation {
            READ_VECTORS | WRITE_VECTORS => {
                self.vectors(Array { first: Ptr::new(span.address), count: span.len })?
            }
            READ_FIXED | WRITE_FIXED if !is_registered => return Err(Errno::EFAULT),
            _ => vec![span],
        };
        let offset = Some(submission.offset).filter(|offset| *offset != u64::MAX);
        Ok(Transfer { buffers, offset, flags: flags_of_transfer(Flags(submission.operation_flags as i32))? })
    }

    fn expiry(&self, submission: &Submission) -> nix::Result<Expiry> {
        if submission.len != 1 {
            return Err(Errno::EINVAL);
        }
        let nanos = self.tracee.load(Ptr::<Timespec>::new(submission.address))?.to_nanos()?;
        Ok(match submission.operation_flags {
            flags if flags & ABSOLUTE == 0 => Expiry::After(nanos),
            flags if flags & OF_WALL_CLOCK == 0 => Expiry::At(Deadline::Monotonic(nanos)),
            _ => Expiry::At(Deadline::Wall(nanos)),
        })
    }
}
