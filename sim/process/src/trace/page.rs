//! The memory that the supervisor shares with all guests of one machine: the clocks, a scratch area and the vDSO.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering::Relaxed;

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::sys::MappedWords;
use super::vdso;
use crate::abi::PAGE_BYTES;

/// Far below the stack and the mappings that the kernel places.
pub(crate) const PAGE_ADDRESS: u64 = 0x6f00_0000_0000;
pub(crate) const MONOTONIC_AT: u64 = 0;
/// The wall clock minus the monotonic one.
pub(crate) const WALL_OFFSET_AT: u64 = 8;
pub(crate) const BUDGET_AT: u64 = 16;
/// The time that the next read of a clock takes.
pub(crate) const STEP_AT: u64 = 24;
const SCRATCH_AT: u64 = 64;
/// The scratch area must hold the addresses of a script's arguments.
pub(super) const VDSO_AT: u64 = 1 << 20;
pub(super) const SCRATCH_BYTES: usize = (VDSO_AT - SCRATCH_AT) as usize;

/// The time that a thread's first read of a clock takes after a call.
pub(crate) const FIRST_READ_NANOS: u64 = 100;
/// Each further read takes an eighth longer, up to this. Computing takes no time, so a loop that doubles its work until
/// the clock has moved far enough would otherwise never end. .NET starts with such a loop.
pub(crate) const READ_NANOS_MAX: u64 = 16_000;
/// How often a thread may read a clock before it must stop.
const READS_MAX: u64 = 200;

pub(crate) struct SharedPage {
    pub(super) file: File,
    /// No guest runs while the supervisor does, so their accesses need no order.
    clocks: MappedWords,
}

impl SharedPage {
    pub(crate) fn new() -> io::Result<Self> {
        let file = File::from(memfd_create("seedbed", MFdFlags::MFD_CLOEXEC)?);
        file.write_all_at(&vdso::image(), VDSO_AT)?;
        // The kernel allots memory at the first write, and only that one can fail.
        file.write_all_at(&[0; 2 * PAGE_BYTES as usize], 0)?;
        Ok(Self { clocks: MappedWords::new(&file)?, file })
    }

    /// Sets both clocks and the step of the next read, in nanoseconds, before a thread resumes.
    pub(crate) fn set_clocks(&self, monotonic: u64, wall: u64, step: u64) {
        self.clocks.at(STEP_AT).store(step, Relaxed);
        self.clocks.at(MONOTONIC_AT).store(monotonic, Relaxed);
        self.clocks.at(WALL_OFFSET_AT).store(wall.wrapping_sub(monotonic), Relaxed);
        self.clocks.at(BUDGET_AT).store(READS_MAX, Relaxed);
    }

    /// The monotonic clock, which the thread's reads have advanced.
    pub(crate) fn monotonic(&self) -> u64 {
        self.clocks.at(MONOTONIC_AT).load(Relaxed)
    }

    /// Reads the monotonic clock on behalf of a thread.
    pub(crate) fn tick(&self) -> u64 {
        let step = self.step();
        self.clocks.at(STEP_AT).store(READ_NANOS_MAX.min(step + step / 8), Relaxed);
        self.clocks.at(MONOTONIC_AT).fetch_add(step, Relaxed).wrapping_add(step)
    }

    /// The time that the thread's next read takes.
    pub(crate) fn step(&self) -> u64 {
        self.clocks.at(STEP_AT).load(Relaxed).min(READ_NANOS_MAX)
    }

    /// Stores the argument of an injected call until the next one, and returns its address in the guests.
    pub(crate) fn stage(&self, bytes: &[u8]) -> u64 {
        assert!(bytes.len() <= SCRATCH_BYTES, "an argument must fit into the scratch area");
        self.file
            .write_all_at(bytes, SCRATCH_AT)
            .expect("the shared page is in memory, and has its full size");
        PAGE_ADDRESS + SCRATCH_AT
    }
}
