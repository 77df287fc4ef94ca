//! Handles a thread that has hit a breakpoint.

use nix::libc;

use super::Point;
use crate::kernel::Kernel;
use crate::signal::bit;
use crate::thread::Thread;
use crate::trace::Stop;

/// A thread stands before the instruction of a point.
#[derive(Clone, Copy)]
pub(crate) struct Hit {
    pub(crate) point: Point,
    /// In the thread's memory.
    pub(crate) address: u64,
}

/// The breakpoints of one thread, for one slice.
pub(crate) struct Breakpoints<'a> {
    kernel: &'a Kernel,
    thread: &'a Thread,
    /// A trap destroys this fact, so it is read beforehand. Only a system call changes it, and that ends the slice.
    blocks_traps: bool,
}

impl<'a> Breakpoints<'a> {
    /// Plants the points that are due. `fault` is the signal that the thread resumes with, or 0. `has_register` says
    /// whether a debug register holds a further breakpoint.
    pub(crate) fn plant(
        kernel: &'a Kernel,
        thread: &'a Thread,
        fault: i32,
        has_register: bool,
    ) -> nix::Result<Self> {
        kernel.plant_points(thread)?;
        let mut blocked = 0;
        if has_register || thread.process.space().borrow().may_trap() {
            let handled = thread.tracee.sent_signal().or((fault != 0).then_some(fault));
            let in_handler =
                handled.map_or(0, |signal| thread.process.action(signal).blocked_signals(signal));
            blocked = thread.tracee.blocked_signals() | in_handler;
        }
        Ok(Self { kernel, thread, blocks_traps: blocked & bit(libc::SIGTRAP) != 0 })
    }

    /// After a SIGTRAP: removes the breakpoint that has raised it. `None` if there is no breakpoint of ours.
    pub(crate) fn take_hit(&self) -> nix::Result<Option<Hit>> {
        let tracee = &self.thread.tracee;
        let address = tracee.trap_address()?;
        let space = self.thread.process.space();
        let Some(point) = space.borrow_mut().remove(tracee, address)? else { return Ok(None) };
        self.arrive(point, address).map(Some)
    }

    /// Like [`take_hit`](Self::take_hit), for a breakpoint that the guest has copied.
    pub(crate) fn take_copy(&self) -> nix::Result<Option<Hit>> {
        let tracee = &self.thread.tracee;
        let address = tracee.trap_address()?;
        let space = self.thread.process.space();
        let point = space.borrow_mut().remove_copy(tracee, &self.kernel.code.borrow().files, address);
        point.map(|point| self.arrive(point, address)).transpose()
    }

    /// After the trap of a debug register: the hit at its address. `None` if no file has code there.
    pub(crate) fn take_register_hit(&self, address: u64) -> nix::Result<Option<Hit>> {
        let point = self.thread.process.space().borrow().point_at(address);
        point.map(|point| self.arrive(point, address)).transpose()
    }

    fn arrive(&self, point: Point, address: u64) -> nix::Result<Hit> {
        self.thread.tracee.rewind_to(address)?;
        let watch = &mut *self.kernel.code.borrow_mut();
        if let Some(coverage) = &mut watch.coverage {
            coverage.visit(&watch.files, point);
        }
        Ok(Hit { point, address })
    }

    /// Runs the instruction of a hit, and plants its breakpoint again. Returns the stop that the instruction causes.
    pub(crate) fn step_over(&self, hit: Hit) -> nix::Result<Option<Stop>> {
        let tracee = &self.thread.tracee;
        let stop = tracee.run_instruction()?;
        self.thread.process.space().borrow_mut().plant(tracee, hit.address)?;
        Ok(stop)
    }

    /// Linux unblocks a SIGTRAP that it raises, and resets its action if it was blocked or ignored
    /// (`force_sig_info_to_task` in `kernel/signal.c`).
    pub(crate) fn restore_signal(&self) -> nix::Result<()> {
        let tracee = &self.thread.tracee;
        let action = self.thread.process.action(libc::SIGTRAP);
        if self.blocks_traps {
            tracee.set_blocked_signals(tracee.blocked_signals() | bit(libc::SIGTRAP))?;
        }
        if action.is_ignoring() || self.blocks_traps && !action.is_default() {
            tracee.at_fault(|| self.thread.set_real_action(libc::SIGTRAP, action))?;
        }
        Ok(())
    }
}
