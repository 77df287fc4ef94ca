//! Reads a submission. The use of its fields is that of each operation's `prep` function in Linux's `io_uring/`.

use nix::errno::Errno;
use nix::libc;

use super::lacking;
use crate::abi::{Ptr, Span, TimeStruct as _, Timespec};
use crate::arch::Sysno;
use crate::calls::arguments::{Array, Flags};
use crate::calls::io::flags_of_transfer;
use crate::calls::{Call, Exception, RING_TARGET};
use crate::clock::Deadline;
use crate::ring::{Ring, Submission};

pub(super) const IOSQE_FIXED_FILE: u8 = 1;
pub(super) const IOSQE_IO_DRAIN: u8 = 1 << 1;
pub(super) const IOSQE_IO_LINK: u8 = 1 << 2;
pub(super) const IOSQE_IO_HARDLINK: u8 = 1 << 3;
/// It asks for a task of its own, which each request has.
const IOSQE_ASYNC: u8 = 1 << 4;

const IORING_TIMEOUT_ABS: u32 = 1;
const IORING_TIMEOUT_BOOTTIME: u32 = 1 << 2;
const IORING_TIMEOUT_REALTIME: u32 = 1 << 3;

const IORING_OP_NOP: u8 = 0;
const IORING_OP_READV: u8 = 1;
const IORING_OP_WRITEV: u8 = 2;
const IORING_OP_FSYNC: u8 = 3;
const IORING_OP_READ_FIXED: u8 = 4;
const IORING_OP_WRITE_FIXED: u8 = 5;
const IORING_OP_POLL_ADD: u8 = 6;
const IORING_OP_POLL_REMOVE: u8 = 7;
const IORING_OP_SYNC_FILE_RANGE: u8 = 8;
const IORING_OP_SENDMSG: u8 = 9;
const IORING_OP_RECVMSG: u8 = 10;
pub(super) const IORING_OP_TIMEOUT: u8 = 11;
const IORING_OP_TIMEOUT_REMOVE: u8 = 12;
const IORING_OP_ACCEPT: u8 = 13;
const IORING_OP_ASYNC_CANCEL: u8 = 14;
pub(super) const IORING_OP_LINK_TIMEOUT: u8 = 15;
const IORING_OP_CONNECT: u8 = 16;
const IORING_OP_FALLOCATE: u8 = 17;
const IORING_OP_OPENAT: u8 = 18;
const IORING_OP_CLOSE: u8 = 19;
const IORING_OP_STATX: u8 = 21;
const IORING_OP_READ: u8 = 22;
const IORING_OP_WRITE: u8 = 23;
const IORING_OP_FADVISE: u8 = 24;
const IORING_OP_SEND: u8 = 26;
const IORING_OP_RECV: u8 = 27;
const IORING_OP_SHUTDOWN: u8 = 34;
const IORING_OP_RENAMEAT: u8 = 35;
const IORING_OP_UNLINKAT: u8 = 36;
const IORING_OP_MKDIRAT: u8 = 37;
const IORING_OP_SYMLINKAT: u8 = 38;
const IORING_OP_LINKAT: u8 = 39;
const IORING_OP_SOCKET: u8 = 45;
/// The last operation of Linux 6.1: `IORING_OP_SENDMSG_ZC`.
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
    as_call.is_some()
        || matches!(operation, IORING_OP_NOP..=IORING_OP_LINK_TIMEOUT | IORING_OP_READ | IORING_OP_WRITE)
}

/// The ordinary call that does the work of a submission.
fn as_call(submission: &Submission) -> Option<Operation> {
    const IORING_FSYNC_DATASYNC: u64 = 1;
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
        IORING_OP_FSYNC if flags == IORING_FSYNC_DATASYNC => call(Sysno::fdatasync, &[target]),
        IORING_OP_FSYNC => call(Sysno::fsync, &[target]),
        IORING_OP_SYNC_FILE_RANGE => call(Sysno::sync_file_range, &[target, offset, len, flags]),
        IORING_OP_FALLOCATE => call(Sysno::fallocate, &[target, len, offset, address]),
        IORING_OP_FADVISE => call(Sysno::fadvise64, &[target, offset, len, flags]),
        IORING_OP_SEND => call(Sysno::sendto, &[target, address, len, quiet]),
        IORING_OP_RECV => call(Sysno::recvfrom, &[target, address, len, flags]),
        IORING_OP_SENDMSG => call(Sysno::sendmsg, &[target, address, quiet]),
        IORING_OP_RECVMSG => call(Sysno::recvmsg, &[target, address, flags]),
        IORING_OP_ACCEPT => call(Sysno::accept4, &[target, address, offset, flags]),
        IORING_OP_CONNECT => call(Sysno::connect, &[target, address, offset]),
        IORING_OP_SHUTDOWN => call(Sysno::shutdown, &[target, len]),
        IORING_OP_SOCKET => call(Sysno::socket, &[descriptor, offset, len]),
        IORING_OP_OPENAT => call(Sysno::openat, &[descriptor, address, flags, len]),
        IORING_OP_CLOSE => call(Sysno::close, &[descriptor]),
        IORING_OP_STATX => call(Sysno::statx, &[descriptor, address, flags, len, offset]),
        IORING_OP_RENAMEAT => call(Sysno::renameat2, &[descriptor, address, len, offset, flags]),
        IORING_OP_UNLINKAT => call(Sysno::unlinkat, &[descriptor, address, flags]),
        IORING_OP_MKDIRAT => call(Sysno::mkdirat, &[descriptor, address, len]),
        IORING_OP_SYMLINKAT => call(Sysno::symlinkat, &[address, descriptor, offset]),
        IORING_OP_LINKAT => call(Sysno::linkat, &[descriptor, address, len, offset, flags]),
        _ => None,
    }
}

impl Call<'_> {
    pub(super) fn operation(&self, ring: &Ring, submission: &Submission) -> Result<Operation, Exception> {
        /// It only spares the kernel a try.
        const IORING_RECVSEND_POLL_FIRST: u16 = 1;
        let Submission { operation, address, len, operation_flags: flags, .. } = *submission;
        let unknown = submission.flags
            & !(IOSQE_FIXED_FILE | IOSQE_IO_DRAIN | IOSQE_IO_LINK | IOSQE_IO_HARDLINK | IOSQE_ASYNC);
        if unknown != 0 {
            return Err(lacking("request flags", unknown.into()));
        }
        let is_plain = match operation {
            IORING_OP_POLL_ADD | IORING_OP_POLL_REMOVE => len == 0,
            IORING_OP_TIMEOUT | IORING_OP_LINK_TIMEOUT => {
                flags & !(IORING_TIMEOUT_ABS | IORING_TIMEOUT_BOOTTIME | IORING_TIMEOUT_REALTIME) == 0
            }
            IORING_OP_TIMEOUT_REMOVE | IORING_OP_ASYNC_CANCEL => flags == 0,
            IORING_OP_SEND | IORING_OP_RECV | IORING_OP_SENDMSG | IORING_OP_RECVMSG => {
                submission.priority <= IORING_RECVSEND_POLL_FIRST
            }
            IORING_OP_ACCEPT => submission.priority == 0,
            _ => true,
        };
        if !is_plain || submission.file_index != 0 || submission.personality != 0 {
            return Err(lacking("options of operation", operation.into()));
        }
        Ok(match operation {
            IORING_OP_NOP => Operation::Nothing,
            IORING_OP_READ | IORING_OP_READV | IORING_OP_READ_FIXED => {
                Operation::Read(self.transfer(ring, submission)?)
            }
            IORING_OP_WRITE | IORING_OP_WRITEV | IORING_OP_WRITE_FIXED => {
                Operation::Write(self.transfer(ring, submission)?)
            }
            IORING_OP_POLL_ADD => Operation::Poll(flags as i16),
            IORING_OP_TIMEOUT | IORING_OP_LINK_TIMEOUT => {
                Operation::Timeout { expiry: self.expiry(submission)?, completions: submission.offset }
            }
            IORING_OP_POLL_REMOVE => Operation::Cancel { tag: address, only: Some(IORING_OP_POLL_ADD) },
            IORING_OP_TIMEOUT_REMOVE => Operation::Cancel { tag: address, only: Some(IORING_OP_TIMEOUT) },
            IORING_OP_ASYNC_CANCEL => Operation::Cancel { tag: address, only: None },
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
            IORING_OP_READV | IORING_OP_WRITEV => {
                self.vectors(Array { first: Ptr::new(span.address), count: span.len })?
            }
            IORING_OP_READ_FIXED | IORING_OP_WRITE_FIXED if !is_registered => return Err(Errno::EFAULT),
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
            flags if flags & IORING_TIMEOUT_ABS == 0 => Expiry::After(nanos),
            flags if flags & IORING_TIMEOUT_REALTIME == 0 => Expiry::At(Deadline::Monotonic(nanos)),
            _ => Expiry::At(Deadline::Wall(nanos)),
        })
    }
}
