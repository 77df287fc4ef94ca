//! The calls of io_uring. Constants and structs are those of `include/uapi/linux/io_uring.h`.
//!
//! `operation.rs` reads a submission, and `chain.rs` performs it as an ordinary call in a task of its own.
//!
//! *Not modelled:* polling by the kernel, requests with many completions, provided buffers, and direct descriptors. A
//! linked request reads its path or its socket's address when it starts, and not when it is submitted.

mod chain;
mod operation;

use std::rc::Rc;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Array, Fd, Flags, Variadic};
use super::{Call, Exception, Reply, never_restart};
use crate::abi::{Ptr, Timespec};
use crate::descriptor::{Description, Object};
use crate::gap::Feature;
use crate::ring::{COMPLETIONS, Ring, Word};
use crate::signal::SignalSet;

const IORING_MAX_ENTRIES: u32 = 32_768;
const IORING_MAX_FIXED_FILES: u32 = 1 << 20;

const IORING_SETUP_CQSIZE: u32 = 1 << 3;
const IORING_SETUP_CLAMP: u32 = 1 << 4;
const IORING_SETUP_SUBMIT_ALL: u32 = 1 << 7;
/// `ATTACH_WQ`, `COOP_TASKRUN`, `TASKRUN_FLAG`, `SINGLE_ISSUER` and `DEFER_TASKRUN` only spare the kernel work.
const HINTS: u32 = 1 << 5 | 1 << 8 | 1 << 9 | 1 << 12 | 1 << 13;
/// `SINGLE_MMAP`, `NODROP`, `SUBMIT_STABLE`, `RW_CUR_POS`, `FAST_POLL` and `EXT_ARG`.
const FEATURES: u32 = 0b1111 | 1 << 5 | 1 << 8;

const IORING_ENTER_GETEVENTS: i32 = 1;
const IORING_ENTER_EXT_ARG: i32 = 1 << 3;

const IORING_REGISTER_BUFFERS: u32 = 0;
const IORING_UNREGISTER_BUFFERS: u32 = 1;
const IORING_REGISTER_FILES: u32 = 2;
const IORING_UNREGISTER_FILES: u32 = 3;
const IORING_REGISTER_EVENTFD: u32 = 4;
const IORING_UNREGISTER_EVENTFD: u32 = 5;
const IORING_REGISTER_FILES_UPDATE: u32 = 6;
const IORING_REGISTER_PROBE: u32 = 8;

/// `struct io_uring_params`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Parameters {
    submission_slots: u32,
    completion_slots: u32,
    flags: u32,
    poller: [u32; 2],
    features: u32,
    shared_ring: u32,
    reserved: [u32; 3],
    /// `struct io_sqring_offsets`.
    submission_offsets: [u32; 10],
    /// `struct io_cqring_offsets`.
    completion_offsets: [u32; 10],
}

/// `struct io_uring_getevents_arg`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct WaitArguments {
    mask: Ptr<SignalSet>,
    mask_len: u64,
    timeout: Ptr<Timespec>,
}

/// `struct io_uring_files_update`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct FilesUpdate {
    first: u32,
    reserved: u32,
    descriptors: Ptr<i32>,
}

/// `struct io_uring_probe`, without its array.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct ProbeHeader {
    last_operation: u8,
    len: u8,
    reserved: [u8; 14],
}

/// `struct io_uring_probe_op`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct ProbedOperation {
    operation: u16,
    is_supported: u16,
    reserved: u32,
}

fn lacking(part: &'static str, number: u32) -> Exception {
    Exception::Lacks(Feature::Ring { part, number }, Errno::EINVAL)
}

impl Call<'_> {
    fn ring(&self, descriptor: Fd) -> Result<Rc<Ring>, Exception> {
        match &self.description(descriptor)?.object {
            Object::Ring(ring) => Ok(Rc::clone(ring)),
            _ => Err(Errno::EOPNOTSUPP.into()),
        }
    }

    pub(super) fn set_up_ring(&self, slots: u32, pointer: Ptr<Parameters>) -> Reply {
        let given = self.tracee.load(pointer)?;
        let unknown =
            given.flags & !(IORING_SETUP_CQSIZE | IORING_SETUP_CLAMP | IORING_SETUP_SUBMIT_ALL | HINTS);
        if unknown != 0 {
            return Err(lacking("setup flags", unknown));
        }
        let rounded = |slots: u32, most: u32| match slots {
            0 => Err(Errno::EINVAL),
            _ if slots > most && given.flags & IORING_SETUP_CLAMP == 0 => Err(Errno::EINVAL),
            _ => Ok(slots.min(most).next_power_of_two()),
        };
        let submission_slots = rounded(slots, IORING_MAX_ENTRIES)?;
        let completion_slots = match given.flags & IORING_SETUP_CQSIZE {
            0 => 2 * submission_slots,
            _ => rounded(given.completion_slots, 2 * IORING_MAX_ENTRIES)?,
        };
        if completion_slots < submission_slots || given.reserved != [0; 3] {
            return Err(Errno::EINVAL.into());
        }
        let mut ring = Ring::new(self.kernel, submission_slots, completion_slots)?;
        ring.submits_all = given.flags & IORING_SETUP_SUBMIT_ALL != 0;
        let parameters = Parameters {
            submission_slots,
            completion_slots,
            features: FEATURES,
            submission_offsets: submission_offsets(&ring),
            completion_offsets: completion_offsets(),
            ..given
        };
        self.put(pointer, parameters)?;
        self.install(Object::Ring(Rc::new(ring)), libc::O_RDWR | libc::O_CLOEXEC)
    }

    pub(super) async fn enter_ring(
        &self,
        descriptor: Fd,
        count: u32,
        awaited: u32,
        flags: Flags,
        argument: Variadic,
    ) -> Reply {
        let ring = self.ring(descriptor)?;
        let flags = flags.allow_only(IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG)?;
        let timeouts = ring.timeouts.get();
        let submitted = self.submit(&ring, count.min(ring.unsubmitted()).min(ring.submission_slots)).await;
        if submitted < count || !flags.has(IORING_ENTER_GETEVENTS) {
            return Ok(submitted.into());
        }
        let arguments = if flags.has(IORING_ENTER_EXT_ARG) {
            self.tracee.load(argument.pointer())?
        } else {
            WaitArguments { mask: argument.pointer(), ..WaitArguments::zeroed() }
        };
        let is_over = || {
            ring.flush();
            // Each timeout ends the wait, however few completions there are (`io_should_wake`).
            let has_timed_out = ring.timeouts.get() > timeouts;
            (has_timed_out || ring.unread() >= awaited.min(ring.completion_slots)).then_some(())
        };
        let deadline = self.after(arguments.timeout)?;
        let waited = self.masked(arguments.mask)?.wait(deadline, is_over).await.map_err(never_restart);
        // A failed wait is reported only if the call has nothing else to tell.
        if submitted == 0 && ring.unread() == 0 {
            waited?.ok_or(Errno::ETIME)?;
        }
        Ok(submitted.into())
    }

    pub(super) fn register_with_ring(
        &self,
        descriptor: Fd,
        command: u32,
        argument: Variadic,
        count: u32,
    ) -> Reply {
        let ring = self.ring(descriptor)?;
        let require = |holds: bool, errno| if holds { Ok(0) } else { Err(Exception::Error(errno)) };
        match command {
            IORING_REGISTER_BUFFERS => {
                require(ring.buffers.borrow().is_empty(), Errno::EBUSY)?;
                require(count > 0, Errno::EINVAL)?;
                ring.buffers.replace(self.vectors(Array { first: argument.pointer(), count: count.into() })?);
                Ok(0)
            }
            IORING_UNREGISTER_BUFFERS => require(!ring.buffers.take().is_empty(), Errno::ENXIO),
            IORING_REGISTER_FILES => {
                require(ring.files.borrow().is_empty(), Errno::EBUSY)?;
                require((1..=IORING_MAX_FIXED_FILES).contains(&count), Errno::EINVAL)?;
                let numbers = self.tracee.load_all(argument.pointer(), count as usize)?;
                let files = numbers.into_iter().map(|number| self.fixed_file(number));
                ring.files.replace(files.collect::<Result<_, _>>()?);
                Ok(0)
            }
            IORING_UNREGISTER_FILES => {
                self.kernel.changes.announce();
                require(!ring.files.take().is_empty(), Errno::ENXIO)
            }
            IORING_REGISTER_EVENTFD => {
                require(ring.counter.borrow().is_none(), Errno::EBUSY)?;
                let counter = self.description(Fd(self.tracee.load(argument.pointer())?))?;
                require(matches!(counter.object, Object::Event { .. }), Errno::EINVAL)?;
                ring.counter.replace(Some(counter));
                Ok(0)
            }
            IORING_UNREGISTER_EVENTFD => require(ring.counter.take().is_some(), Errno::ENXIO),
            IORING_REGISTER_FILES_UPDATE => {
                self.update_fixed_files(&ring, self.tracee.load(argument.pointer())?, count)
            }
            IORING_REGISTER_PROBE => self.probe_ring(argument.pointer(), count),
            _ => Err(lacking("registration", command)),
        }
    }

    /// The number -1 leaves a place empty.
    fn fixed_file(&self, number: i32) -> Result<Option<Rc<Description>>, Exception> {
        if number == -1 {
            return Ok(None);
        }
        let description = self.description(Fd(number))?;
        // Rings that held each other would never close.
        if matches!(description.object, Object::Ring(_)) {
            Err(Errno::EBADF.into())
        } else {
            Ok(Some(description))
        }
    }

    fn update_fixed_files(&self, ring: &Ring, update: FilesUpdate, count: u32) -> Reply {
        const IORING_REGISTER_FILES_SKIP: i32 = -2;
        let mut files = ring.files.borrow_mut();
        if files.is_empty() {
            return Err(Errno::ENXIO.into());
        }
        let places = files.get_mut(update.first as usize..).and_then(|rest| rest.get_mut(..count as usize));
        let places = places.ok_or(Errno::EINVAL)?;
        let numbers = self.tracee.load_all(update.descriptors, places.len())?;
        for (place, number) in
            places.iter_mut().zip(numbers).filter(|(_, number)| *number != IORING_REGISTER_FILES_SKIP)
        {
            *place = self.fixed_file(number)?;
        }
        Ok(count.into())
    }

    fn probe_ring(&self, header: Ptr<ProbeHeader>, room: u32) -> Reply {
        let len = room.min(u32::from(operation::LAST) + 1) as u8;
        let probed = |operation: u8| ProbedOperation {
            operation: operation.into(),
            is_supported: operation::is_supported(operation).into(),
            reserved: 0,
        };
        self.put_required(header, ProbeHeader { last_operation: operation::LAST, len, reserved: [0; 14] })?;
        self.put_all(header.field(size_of::<ProbeHeader>()), &Vec::from_iter((0..len).map(probed)))
    }
}

fn submission_offsets(ring: &Ring) -> [u32; 10] {
    let words = [
        Word::SubmissionHead,
        Word::SubmissionTail,
        Word::SubmissionMask,
        Word::SubmissionSlots,
        Word::SubmissionFlags,
        Word::Dropped,
    ];
    let [head, tail, mask, slots, flags, dropped] = words.map(|word| word as u32);
    [head, tail, mask, slots, flags, dropped, ring.indices(), 0, 0, 0]
}

fn completion_offsets() -> [u32; 10] {
    let words = [
        Word::CompletionHead,
        Word::CompletionTail,
        Word::CompletionMask,
        Word::CompletionSlots,
        Word::Lost,
        Word::CompletionFlags,
    ];
    let [head, tail, mask, slots, lost, flags] = words.map(|word| word as u32);
    [head, tail, mask, slots, lost, COMPLETIONS, flags, 0, 0, 0]
}
