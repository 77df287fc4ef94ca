//! Handles a thread that has hit a breakpoint.

use nix::libc;
use syscalls::Sysno;

use super::Stall;
use super::loops::TURNS_MAX;
use crate::kernel::Kernel;
use crate::signal::{SignalSet, bit};
use crate::thread::Thread;
use crate::trace::Stop;

/// Why a thread has stopped computing.
pub(crate) enum Interruption {
    Stop(Stop),
    Stall(Stall),
    /// It has made its turns in a busy loop with this address.
    Loop(u64),
}

/// The effect of a SIGTRAP.
pub(crate) enum Visit {
    /// The thread goes on as if nothing had happened. It may have come to this further stop already.
    Passes(Option<Stop>),
    Ends(Interruption),
}

/// The computing of one thread, from its resumption to its next interruption.
pub(crate) struct Slice<'a> {
    kernel: &'a Kernel,
    thread: &'a Thread,
    /// A trap destroys this fact, so it is read beforehand. Only a system call changes it, and that ends the slice.
    blocks_traps: bool,
    turns: u32,
}

impl<'a> Slice<'a> {
    /// Plants the points that are due. `fault` is the signal that the thread resumes with, or 0.
    pub(crate) fn begin(kernel: &'a Kernel, thread: &'a Thread, fault: i32) -> nix::Result<Self> {
        kernel.plant_points(thread)?;
        let mut blocked = 0;
        if thread.process.space().borrow().has_breakpoints() {
            let handled = thread.tracee.sent_signal().or((fault != 0).then_some(fault));
            let in_handler =
                handled.map_or(0, |signal| thread.process.action(signal).blocked_signals(signal));
            blocked = thread.tracee.blocked_signals() | in_handler;
        }
        Ok(Self { kernel, thread, blocks_traps: blocked & bit(libc::SIGTRAP) != 0, turns: 0 })
    }

    pub(crate) fn on_trap(&mut self) -> nix::Result<Visit> {
        let Self { kernel, thread, .. } = *self;
        let tracee = &thread.tracee;
        let address = tracee.trap_address()?;
        let space = thread.process.space();
        let Some(point) = space.borrow_mut().remove(tracee, address)? else {
            return Ok(Visit::Ends(Interruption::Stop(Stop::Fault(libc::SIGTRAP))));
        };
        tracee.rewind_to(address)?;
        let watch = &mut *kernel.code.borrow_mut();
        if let Some(coverage) = &mut watch.coverage {
            coverage.visit(&watch.files, point);
        }
        let visit = if watch.loops.wants(point) {
            let stop = tracee.run_instruction()?;
            space.borrow_mut().plant(tracee, address)?;
            self.turns += 1;
            match stop {
                // No call can be injected before the thread's own.
                Some(_) => return Ok(Visit::Passes(stop)),
                None if self.turns < TURNS_MAX => Visit::Passes(None),
                None => Visit::Ends(Interruption::Loop(address)),
            }
        } else {
            let stall = watch.visit_stalls(kernel, thread.id, point);
            stall.map_or(Visit::Passes(None), |stall| Visit::Ends(Interruption::Stall(stall)))
        };
        self.restore_signal()?;
        Ok(visit)
    }

    /// Linux unblocks a SIGTRAP that it raises, and resets its action if it was blocked or ignored
    /// (`force_sig_info_to_task` in `kernel/signal.c`).
    fn restore_signal(&self) -> nix::Result<()> {
        let tracee = &self.thread.tracee;
        let action = self.thread.process.action(libc::SIGTRAP);
        if self.blocks_traps {
            tracee.set_blocked_signals(tracee.blocked_signals() | bit(libc::SIGTRAP))?;
        }
        if action.is_ignoring() || self.blocks_traps && !action.is_default() {
            let address = self.kernel.page.stage(bytemuck::bytes_of(&action));
            let arguments = [libc::SIGTRAP as u64, address, 0, size_of::<SignalSet>() as u64, 0, 0];
            tracee.at_fault(|| tracee.call(Sysno::rt_sigaction, arguments))?;
        }
        Ok(())
    }
}
