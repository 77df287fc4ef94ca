//! Stops guests between their system calls, with breakpoints in their code.
//!
//! A *point* is an instruction of a file. Three users ask for points:
//!
//! | User | asks for | and a thread that comes there |
//! |---|---|---|
//! | `stalls.rs` | lock operations and basic blocks | may sleep in simulated time |
//! | `coverage.rs` | the starts of functions | marks the function as reached |
//! | `loops.rs` | one instruction of a busy loop | lets others run after a few turns |
//!
//! Each process plants the requested points before one of its threads resumes (`space.rs`). A hit removes the
//! breakpoint (`visit.rs`), so a point costs one trap for each request.
//!
//! **A breakpoint that no user wants has no effect on the run.** So the breakpoints of other processes and of ended
//! faults may stay, and coverage changes no digest.

mod coverage;
mod cpuid;
mod files;
mod loops;
mod space;
mod stalls;
mod visit;

use std::collections::BTreeMap;

use self::coverage::CoverageWatch;
use self::files::{CodeFiles, Point};
use self::loops::LoopWatch;
pub(crate) use self::space::AddressSpace;
pub(crate) use self::stalls::Stall;
use self::stalls::StallWatch;
pub(crate) use self::visit::{Interruption, Slice, Visit};
use crate::kernel::Kernel;
use crate::thread::Thread;

/// The points of one machine.
#[derive(Default)]
pub(crate) struct CodeWatch {
    files: CodeFiles,
    /// By the ids that their owner has given them.
    stalls: BTreeMap<u32, StallWatch>,
    coverage: Option<CoverageWatch>,
    loops: LoopWatch,
}

impl CodeWatch {
    fn is_idle(&self) -> bool {
        self.stalls.is_empty() && self.coverage.is_none() && self.loops.is_empty()
    }

    /// Whether a process has breakpoints, or may get some when it resumes.
    pub(crate) fn concerns(&self, space: &AddressSpace) -> bool {
        !self.is_idle() || space.has_breakpoints()
    }

    fn wants(&self, point: Point) -> bool {
        self.stalls.values().any(|stalls| stalls.wants(point))
            || self.coverage.as_ref().is_some_and(|coverage| coverage.wants(point))
            || self.loops.wants(point)
    }
}

impl Kernel {
    /// Plants the points that are due. The watchdog stops threads at arbitrary moments, so it must never lead here.
    fn plant_points(&self, thread: &Thread) -> nix::Result<()> {
        let watch = &mut *self.code.borrow_mut();
        if watch.is_idle() {
            return Ok(());
        }
        let space = thread.process.space();
        let mut space = space.borrow_mut();
        space.refresh(&thread.tracee, |region| watch.files.identify(self, region));
        for stalls in watch.stalls.values_mut() {
            stalls.request_points(&mut watch.files, self.now());
        }
        if let Some(coverage) = &mut watch.coverage {
            coverage.request_points(&mut watch.files);
        }
        watch.loops.request_points(&mut watch.files);
        space.plant_requested(&thread.tracee, &watch.files, |point| watch.wants(point))
    }
}
