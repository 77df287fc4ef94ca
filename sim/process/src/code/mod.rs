//! Stops guests between their system calls, with breakpoints in their code.
//!
//! A *point* is an instruction of a file. Two users ask for points:
//!
//! | User | asks for | and a thread that comes there |
//! |---|---|---|
//! | the [scheduler](crate::scheduler) | lock operations, basic blocks, and one instruction of each busy loop | may let others run |
//! | `coverage.rs` | the starts of functions | marks the function as reached |
//!
//! Each process plants the requested points before one of its threads resumes (`space.rs`). A hit removes the
//! breakpoint (`visit.rs`), so a point costs one trap for each request.
//!
//! **A breakpoint that no user wants has no effect on the run.** So the breakpoints of other processes and of ended
//! faults may stay, and coverage changes no digest.
//!
//! A guest that reads its own code can break that rule. `copies.rs` removes the breakpoints that it has copied. Any other
//! use of those bytes, such as a checksum, shows when a failed run is repeated from its [tape](sim::code::StallTape).
//!
//! Java and Python have points in their bytecode too. `runtime.rs` equips those programs as they start. Their runtimes
//! then stop threads for us (`java/`, `python.rs`). That takes system calls, so each such point affects the run.
//!
//! Each process needs its own breakpoints, so stalls cost more in a server such as PostgreSQL. Tracing slows a Python
//! program once it has a second thread.

mod copies;
mod coverage;
mod files;
mod java;
mod python;
mod queries;
mod routine;
mod runtime;
mod site;
mod space;
mod visit;

use self::coverage::CoverageWatch;
pub(crate) use self::coverage::is_standard;
pub(crate) use self::files::{Code, CodeFile, CodeFiles, Point};
pub(crate) use self::java::DEBUGGER_ADDRESS;
pub(crate) use self::python::{HOOK, HOOK_DESCRIPTOR, HOOK_PATH};
use self::routine::Routine;
pub(crate) use self::runtime::Runtime;
pub use self::site::CodeSite;
pub(crate) use self::space::AddressSpace;
pub(crate) use self::visit::Breakpoints;
use crate::changes::Changes;
use crate::kernel::Kernel;
use crate::process::Process;
use crate::thread::Thread;

/// The code of one machine.
#[derive(Default)]
pub(crate) struct CodeWatch {
    pub(crate) files: CodeFiles,
    coverage: Option<CoverageWatch>,
    /// See [`WorldSettings::bytecode_stalls`](sim::config::WorldSettings::bytecode_stalls).
    pub(crate) has_bytecode_stalls: bool,
    /// Wakes the debuggers of JVMs. The machine's own changes would do that far too often.
    pub(crate) changes: Changes,
}

impl Kernel {
    fn uses_points(&self) -> bool {
        self.scheduler.uses_points() || self.code.borrow().coverage.is_some()
    }

    /// Whether a process has breakpoints, or may get some when it resumes.
    pub(crate) fn may_have_breakpoints(&self, process: &Process) -> bool {
        self.uses_points() || process.space().borrow().may_trap()
    }

    /// Plants the points that are due. The watchdog stops threads at arbitrary moments, so it must never lead here.
    fn plant_points(&self, thread: &Thread) -> nix::Result<()> {
        if !self.uses_points() {
            return Ok(());
        }
        let CodeWatch { files, coverage, changes, .. } = &mut *self.code.borrow_mut();
        let space = thread.process.space();
        let mut space = space.borrow_mut();
        space.refresh(&thread.tracee, |region| files.identify(self, region));
        let routine_requests = files.routine_requests.len();
        self.scheduler.request_points(self, files, &thread.process);
        if files.routine_requests.len() > routine_requests {
            changes.announce();
        }
        if let Some(coverage) = coverage {
            coverage.request_points(files);
        }
        let is_wanted =
            |point| self.scheduler.wants(point) || coverage.as_ref().is_some_and(|it| it.wants(point));
        space.python.raise_flags(&thread.tracee, files, is_wanted);
        space.plant_requested(&thread.tracee, files, is_wanted)?;
        if space.may_trap() && (coverage.is_some() || self.scheduler.has_stalls()) {
            self.scheduler.tape.note_breakpoints();
        }
        Ok(())
    }

    /// Fills the cache of places for the code of a thread's process. That leaves the machine unchanged.
    pub(crate) fn read_places(&self, thread: &Thread) {
        let mut files = CodeFiles::default();
        AddressSpace::default().refresh(&thread.tracee, |region| files.identify(self, region));
        let watched = (0..files.len()).map(|index| &files[index]).filter(|file| !file.is_runtime_library());
        for binary in watched.filter_map(CodeFile::binary) {
            binary.places();
        }
    }

    /// The first of some addresses in a thread's memory that lies in a known function.
    pub(crate) fn first_site_in_function(&self, thread: &Thread, addresses: &[u64]) -> Option<CodeSite> {
        let files = &mut self.code.borrow_mut().files;
        let space = thread.process.space();
        let mut space = space.borrow_mut();
        space.refresh(&thread.tracee, |region| files.identify(self, region));
        let mut points = addresses.iter().filter_map(|address| space.point_at(*address));
        let point = points.find(|point| {
            files[point.file].binary().is_some_and(|binary| binary.function_at(point.address).is_some())
        })?;
        Some(files.site(point))
    }
}
