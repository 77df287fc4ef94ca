//! The queues of an io_uring (io_uring(7)). They lie in real memory that the guest maps.
//!
//! No guest runs while the supervisor does, so the queues need no atomics. `calls/ring/` performs the requests.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use bytemuck::{Pod, Zeroable, bytes_of, bytes_of_mut};
use nix::errno::Errno;
use nix::sys::memfd::MFdFlags;

use crate::abi::{PAGE_BYTES, Span};
use crate::changes::Changes;
use crate::descriptor::{Description, Object};
use crate::files::host_errno;
use crate::kernel::Kernel;

// The offsets for `mmap`, and a flag of each queue, from `include/uapi/linux/io_uring.h`.
const IORING_OFF_SQ_RING: u64 = 0;
const IORING_OFF_CQ_RING: u64 = 0x800_0000;
const IORING_OFF_SQES: u64 = 0x1000_0000;
const IORING_SQ_CQ_OVERFLOW: u32 = 2;
const IORING_CQ_EVENTFD_DISABLED: u32 = 1;

/// The offset of the completions. The words of both queues precede them.
pub(crate) const COMPLETIONS: u32 = 64;

/// A word at the start of the memory. Its value is its offset, which the guest is told.
#[derive(Clone, Copy)]
pub(crate) enum Word {
    SubmissionHead = 0,
    SubmissionTail = 4,
    SubmissionMask = 8,
    SubmissionSlots = 12,
    SubmissionFlags = 16,
    Dropped = 20,
    CompletionHead = 24,
    CompletionTail = 28,
    CompletionMask = 32,
    CompletionSlots = 36,
    CompletionFlags = 40,
    Lost = 44,
}

/// `struct io_uring_sqe`. The operation decides what most fields mean.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Submission {
    pub(crate) operation: u8,
    pub(crate) flags: u8,
    pub(crate) priority: u16,
    pub(crate) descriptor: i32,
    pub(crate) offset: u64,
    pub(crate) address: u64,
    pub(crate) len: u32,
    pub(crate) operation_flags: u32,
    pub(crate) tag: u64,
    pub(crate) buffer_index: u16,
    pub(crate) personality: u16,
    pub(crate) file_index: u32,
    pub(crate) unused: [u64; 2],
}

/// `struct io_uring_cqe`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Completion {
    tag: u64,
    /// An error is its negated number.
    result: i32,
    flags: u32,
}

/// A request that has no completion yet.
pub(crate) struct Pending {
    pub(crate) submission: Submission,
    /// Whether it has begun to change or sync a file, which nothing interrupts.
    pub(crate) changes_file: Cell<bool>,
    pub(crate) is_cancelled: Cell<bool>,
}

pub(crate) struct Ring {
    pub(crate) memory: Rc<File>,
    pub(crate) submission_slots: u32,
    pub(crate) completion_slots: u32,
    /// Whether a call goes on after a submission that is not valid.
    pub(crate) submits_all: bool,
    /// The completions that wait for a free slot.
    overflow: RefCell<VecDeque<Completion>>,
    /// By their order of submission.
    pub(crate) pending: RefCell<BTreeMap<u64, Rc<Pending>>>,
    submitted: Cell<u64>,
    pub(crate) completed: Cell<u64>,
    /// How many of the completions were those of timeouts.
    pub(crate) timeouts: Cell<u64>,
    pub(crate) files: RefCell<Vec<Option<Rc<Description>>>>,
    pub(crate) buffers: RefCell<Vec<Span>>,
    /// The `eventfd` that counts the completions.
    pub(crate) counter: RefCell<Option<Rc<Description>>>,
    changes: Changes,
}

impl Ring {
    /// Both numbers of slots must be powers of two.
    pub(crate) fn new(kernel: &Kernel, submission_slots: u32, completion_slots: u32) -> nix::Result<Self> {
        let ring = Self {
            memory: kernel.files.anonymous_file(MFdFlags::empty())?,
            submission_slots,
            completion_slots,
            submits_all: false,
            overflow: RefCell::default(),
            pending: RefCell::default(),
            submitted: Cell::new(0),
            completed: Cell::new(0),
            timeouts: Cell::new(0),
            files: RefCell::default(),
            buffers: RefCell::default(),
            counter: RefCell::default(),
            changes: kernel.changes.clone(),
        };
        let end = submission_offset(submission_slots).next_multiple_of(PAGE_BYTES);
        ring.memory.set_len(end).map_err(host_errno)?;
        ring.set(Word::SubmissionSlots, submission_slots);
        ring.set(Word::SubmissionMask, submission_slots - 1);
        ring.set(Word::CompletionSlots, completion_slots);
        ring.set(Word::CompletionMask, completion_slots - 1);
        Ok(ring)
    }

    /// The place in the memory for an offset of `mmap`. Both queues share one mapping.
    pub(crate) fn mapped_offset(offset: u64) -> nix::Result<u64> {
        match offset {
            IORING_OFF_SQ_RING | IORING_OFF_CQ_RING => Ok(0),
            IORING_OFF_SQES => Ok(offset),
            _ => Err(Errno::EINVAL),
        }
    }

    /// The offset of the queue of submissions, which holds their indices.
    pub(crate) fn indices(&self) -> u32 {
        completion_offset(self.completion_slots)
    }

    fn load<T: Pod>(&self, offset: u64) -> T {
        let mut value = T::zeroed();
        self.memory
            .read_exact_at(bytes_of_mut(&mut value), offset)
            .expect("a ring's memory has a fixed size");
        value
    }

    fn store(&self, offset: u32, value: impl Pod) {
        self.memory.write_all_at(bytes_of(&value), offset.into()).expect("a ring's memory has a fixed size");
    }

    fn get(&self, word: Word) -> u32 {
        self.load(word as u64)
    }

    fn set(&self, word: Word, value: u32) {
        self.store(word as u32, value);
    }

    pub(crate) fn unsubmitted(&self) -> u32 {
        self.get(Word::SubmissionTail).wrapping_sub(self.get(Word::SubmissionHead))
    }

    pub(crate) fn unread(&self) -> u32 {
        self.get(Word::CompletionTail).wrapping_sub(self.get(Word::CompletionHead))
    }

    /// Takes the next submission. An index without a slot is dropped, and gives `None`.
    pub(crate) fn take(&self) -> Option<Submission> {
        let head = self.get(Word::SubmissionHead);
        self.set(Word::SubmissionHead, head.wrapping_add(1));
        let index: u32 = self.load((self.indices() + 4 * (head % self.submission_slots)).into());
        if index >= self.submission_slots {
            self.set(Word::Dropped, self.get(Word::Dropped).wrapping_add(1));
            return None;
        }
        Some(self.load(submission_offset(index)))
    }

    /// Returns the request's number in [`Ring::pending`].
    pub(crate) fn begin(&self, submission: Submission) -> u64 {
        let number = self.submitted.replace(self.submitted.get() + 1);
        let pending = Pending { submission, changes_file: Cell::new(false), is_cancelled: Cell::new(false) };
        self.pending.borrow_mut().insert(number, Rc::new(pending));
        number
    }

    pub(crate) fn complete(&self, number: u64, result: i32) {
        let pending = self.pending.borrow_mut().remove(&number).expect("a request completes once");
        self.overflow.borrow_mut().push_back(Completion { tag: pending.submission.tag, result, flags: 0 });
        self.completed.update(|count| count + 1);
        self.flush();
        if let Some(Object::Event { counter, .. }) = self.counter.borrow().as_ref().map(|it| &it.object)
            && self.get(Word::CompletionFlags) & IORING_CQ_EVENTFD_DISABLED == 0
        {
            counter.add(1);
        }
        self.changes.announce();
    }

    /// Moves waiting completions into the free slots.
    pub(crate) fn flush(&self) {
        let mut overflow = self.overflow.borrow_mut();
        while self.unread() < self.completion_slots
            && let Some(completion) = overflow.pop_front()
        {
            let tail = self.get(Word::CompletionTail);
            self.store(completion_offset(tail % self.completion_slots), completion);
            self.set(Word::CompletionTail, tail.wrapping_add(1));
        }
        self.set(Word::SubmissionFlags, if overflow.is_empty() { 0 } else { IORING_SQ_CQ_OVERFLOW });
    }

    pub(crate) fn has_completions(&self) -> bool {
        self.unread() > 0 || !self.overflow.borrow().is_empty()
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        for pending in self.pending.borrow().values() {
            pending.is_cancelled.set(true);
        }
        self.changes.announce();
    }
}

fn completion_offset(slot: u32) -> u32 {
    COMPLETIONS + slot * size_of::<Completion>() as u32
}

fn submission_offset(slot: u32) -> u64 {
    IORING_OFF_SQES + u64::from(slot) * size_of::<Submission>() as u64
}
