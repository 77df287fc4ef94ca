//! The computing of one thread, from its resumption to its next interruption.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use nix::libc;
use nix::time::ClockId;
use sim::code::TapedStall;

use super::loops::TURNS_MAX;
use super::stalls::Stall;
use crate::code::Breakpoints;
use crate::kernel::Kernel;
use crate::limits::SPIN_MAX;
use crate::thread::Thread;
use crate::trace::{Stop, WATCHDOG_PERIOD};

thread_local! {
    /// The CPU time that the latest examination of a thread has cost the supervisor.
    static EXAMINATION_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

fn own_cpu_time() -> nix::Result<Duration> {
    ClockId::CLOCK_THREAD_CPUTIME_ID.now().map(Duration::from)
}

/// Why a slice has ended.
pub(super) enum Interruption {
    /// The watchdog's stop ends a slice only if the machine has passed a limit.
    Stop(Stop),
    Stall(Stall),
    /// The thread has made its turns in a busy loop with this address.
    Loop(u64),
}

/// The effect of a stop on its slice.
enum Step {
    /// The thread goes on as if nothing had happened.
    Resume,
    /// Single steps have led the thread to this further stop.
    Reached(Stop),
    End(Interruption),
}

pub(super) struct Slice<'a> {
    kernel: &'a Kernel,
    thread: &'a Thread,
    breakpoints: Breakpoints<'a>,
    /// The stall that a tape has for this slice. A debug register holds its address.
    taped: Option<TapedStall>,
    /// The real CPU time so far, in whole periods of the watchdog.
    computed: Duration,
    /// The turns that the thread has made in busy loops.
    turns: u32,
    /// How often it has passed each address at which visits are counted.
    passes: BTreeMap<u64, u32>,
}

impl<'a> Slice<'a> {
    /// Runs the guest's code. `fault` is the signal with which the thread resumes, or 0.
    ///
    /// # Errors
    /// If the real process has died.
    pub(super) fn run(
        kernel: &'a Kernel,
        thread: &'a Thread,
        mut fault: i32,
        is_parked: bool,
    ) -> nix::Result<Interruption> {
        assert!(fault == 0 || !is_parked, "a thread that is parked in a loop has no fault to handle");
        let taped = kernel.scheduler.tape.begin_slice(&thread.tracee);
        let breakpoints = Breakpoints::plant(kernel, thread, fault, taped.is_some())?;
        let mut slice = Self {
            kernel,
            thread,
            breakpoints,
            taped,
            computed: Duration::ZERO,
            turns: 0,
            passes: BTreeMap::new(),
        };
        let mut step = Step::Resume;
        // One more turn shows whether the wait has ended. The watchdog would need a whole period for that.
        if is_parked && let Some(stop) = thread.tracee.retry()? {
            step = Step::Reached(stop);
        }
        let interruption = loop {
            step = match step {
                Step::Resume => Step::Reached(thread.tracee.run(std::mem::take(&mut fault))?),
                Step::Reached(Stop::Watchdog(address)) => slice.on_watchdog(address)?,
                Step::Reached(Stop::Fault(libc::SIGTRAP)) => slice.on_trap()?,
                Step::Reached(stop) => break Interruption::Stop(stop),
                Step::End(interruption) => break interruption,
            };
        };
        if taped.is_some() {
            thread.tracee.clear_debug_register()?;
        }
        // A spin lock uses CPU time until it is recognised, but that is no work of the guest.
        if !slice.computed.is_zero() && !matches!(interruption, Interruption::Stop(Stop::Spin(_))) {
            kernel.scheduler.busy.borrow_mut().add(slice.computed, kernel.now());
        }
        Ok(interruption)
    }

    fn on_watchdog(&mut self, address: u64) -> nix::Result<Step> {
        if self.computed >= SPIN_MAX || self.kernel.excess().is_some() {
            return Ok(Step::End(Interruption::Stop(Stop::Watchdog(address))));
        }
        let periods = self.computed.as_millis() / WATCHDOG_PERIOD.as_millis();
        self.computed += WATCHDOG_PERIOD;
        // The first stop may come at once, so it is worth a look only on a machine that is known to spin. After that,
        // examinations get rarer, so that they slow no computation much.
        let has_spun = &self.kernel.scheduler.has_spun;
        let is_due = if periods == 0 { has_spun.get() } else { periods.is_power_of_two() };
        // Under an emulator, one examination takes many periods.
        if !is_due || self.computed < EXAMINATION_TIME.get() {
            return Ok(Step::Resume);
        }
        let before = own_cpu_time()?;
        let stop = self.thread.tracee.park()?;
        EXAMINATION_TIME.set(own_cpu_time()?.saturating_sub(before).min(SPIN_MAX / 8));
        has_spun.update(|before| before || matches!(stop, Some(Stop::Spin(_))));
        Ok(stop.map_or(Step::Resume, Step::Reached))
    }

    fn on_trap(&mut self) -> nix::Result<Step> {
        if let Some(taped) = self.taped
            && self.thread.tracee.is_trap_of_register()?
        {
            return self.repeat_stall(taped);
        }
        let Some(hit) = self.breakpoints.take_hit()? else { return self.on_unknown_trap() };
        let scheduler = &self.kernel.scheduler;
        let is_in_loop = scheduler.loops.borrow().wants(hit.point);
        let step = if is_in_loop {
            self.turns += 1;
            if let Some(stop) = self.breakpoints.step_over(hit)? {
                // Restoring the signal may inject a call, which cannot come before the thread's own.
                return Ok(Step::Reached(stop));
            }
            if self.turns < TURNS_MAX { Step::Resume } else { Step::End(Interruption::Loop(hit.address)) }
        } else {
            // The thread's reads have advanced this clock, and the kernel has not yet taken that over.
            let now = self.kernel.page.monotonic();
            let stall = scheduler.stalls.borrow_mut().visit(self.kernel, self.thread.id, hit.point, now);
            if let Some(stall) = &stall {
                let passes = self.passes.get(&hit.address).copied().unwrap_or(0);
                scheduler.tape.record(stall.taped(hit.address, passes));
            } else if scheduler.stalls.borrow().wants(hit.point) {
                *self.passes.entry(hit.address).or_default() += 1;
                if let Some(stop) = self.breakpoints.step_over(hit)? {
                    return Ok(Step::Reached(stop));
                }
            }
            stall.map_or(Step::Resume, |stall| Step::End(Interruption::Stall(stall)))
        };
        self.breakpoints.restore_signal()?;
        Ok(step)
    }

    fn on_unknown_trap(&self) -> nix::Result<Step> {
        if self.breakpoints.take_copy()?.is_none() {
            // The trap is the guest's own.
            return Ok(Step::End(Interruption::Stop(Stop::Fault(libc::SIGTRAP))));
        }
        // No thread stalls in a copy. It holds the breakpoints of one moment, and those of coverage vary between runs.
        self.breakpoints.restore_signal()?;
        Ok(Step::Resume)
    }

    fn repeat_stall(&mut self, taped: TapedStall) -> nix::Result<Step> {
        let passes = self.passes.entry(taped.address).or_default();
        if *passes < taped.passes {
            *passes += 1;
            if let Some(stop) = self.thread.tracee.pass_debug_register(taped.address)? {
                return Ok(Step::Reached(stop));
            }
            self.breakpoints.restore_signal()?;
            return Ok(Step::Resume);
        }
        let hit = self.breakpoints.take_register_hit(taped.address)?;
        self.breakpoints.restore_signal()?;
        // A run that has left its tape may have other code there.
        let Some(hit) = hit else { return Ok(Step::Resume) };
        let stall = self.kernel.scheduler.stalls.borrow_mut().repeat(taped, hit.point);
        Ok(Step::End(Interruption::Stall(stall)))
    }
}
