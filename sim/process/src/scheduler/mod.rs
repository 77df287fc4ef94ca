//! Decides when each guest thread runs, and for how long it waits.
//!
//! # One thread runs at a time
//!
//! Two threads that ran at once would race in real memory, and no seed could repeat the outcome. So a machine resumes
//! one thread, and does nothing else until that thread stops. That stretch is a *slice*. Guests may see many cores, and
//! may set priorities and affinities, but none of those affects a decision.
//!
//! # Simulated time is the run queue
//!
//! Each thread is a task of its machine. A thread that must not run yet sleeps in simulated time, and the world's event
//! queue resumes the earliest sleeper. Computing takes no simulated time, so drawn delays decide the order:
//!
//! | A thread that | sleeps for |
//! |---|---|
//! | makes a call | [`CALL_NANOS`], before the call has any effect |
//! | starts, or is woken from a wait | [`WAKE_NANOS`] |
//! | calls `sched_yield` | [`YIELD_NANOS`] |
//!
//! A wake-up takes as long as many calls. So the waker usually goes on first, as it does on Linux. Each thread draws from
//! a [stream](crate::random) of its own, so an extra call of one thread shifts no draw of another.
//!
//! # A slice ends only at a repeatable place
//!
//! A slice has no fixed length. A timer would end it at another instruction in each run, and many virtual machines lack
//! the performance counters that could count instructions. So a slice ends only at:
//!
//! - a system call, unless that is native. A thread that keeps reading the clock must make one too;
//! - an instruction that faults;
//! - a breakpoint at which the thread stalls;
//! - a fixed place in a loop in which the thread waits for another.
//!
//! A real timer, the *watchdog*, does interrupt a long slice (`slice.rs`). **The watchdog may examine a thread or halt
//! the machine, but must never change the order of threads.**
//!
//! # Waits
//!
//! A call that blocks tests its condition again whenever its task is woken. So a needless wake-up ends no wait. The
//! condition comes first, then a signal, and then the deadline. The real kernel never sees a thread wait.
//!
//! # Stalls
//!
//! Switches at calls miss the races in code that makes no call. So a fault can put breakpoints into that code, and a
//! thread that hits one may sleep there while others overtake it. `stalls.rs` draws the places and the lengths.
//!
//! # Threads that wait without blocking
//!
//! Such a thread would keep the others from running, or would spend real minutes on a simulated second.
//!
//! | The thread | is recognised by | and then |
//! |---|---|---|
//! | *spins:* no turn of its loop changes anything | single steps after the watchdog's stop | pauses between turns |
//! | is in a *busy loop,* whose turns differ | a breakpoint that an earlier run has found (`loops.rs`) | pauses after a few turns |
//! | *polls* without a timeout, and finds nothing | [`BUSY_POLLS`] such calls in a row | waits a little in each further one |
//! | *yields* again and again | [`BUSY_YIELDS`] such calls in a row | waits longer in each further one |
//! | *naps,* and does no work in between | [`POLLING_NAPS`] tiny sleeps in a row | naps longer (`polling.rs`) |
//!
//! The machine halts if a thread does not leave its loop, or if it computes while simulated time hardly passes
//! (`busy.rs`). Those [limits](crate::limits) depend on the host, so they affect a run only by ending it.
//!
//! # Invariants
//!
//! [`Scheduler::enter`] makes every change of a thread's [`State`], and asserts the first three.
//!
//! - At most one thread of a machine is running.
//! - A thread changes its state only along the arrows in `task.rs`.
//! - A thread that has ended never runs again. But it may end at any moment, even within its own call.
//! - No thread of a stopped or ended process runs.
//!
//! Guests can write to the page that holds their clocks. So nothing here asserts that time moves forwards.

mod busy;
mod loops;
mod points;
mod polling;
mod slice;
mod stall_places;
mod stalls;
mod tape;
mod task;

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::ops::Range;
use std::task::{Poll, Waker};
use std::time::Duration;

use program::time::Sleep;

use self::busy::BusyMeter;
pub use self::busy::guest_cpu_time;
use self::loops::{BusyLoops, report_loop};
use self::polling::PollingBrake;
use self::slice::{Interruption, Slice};
use self::stalls::{Stall, Stalls};
use self::tape::TapeDeck;
use self::task::Spin;
pub(crate) use self::task::{State, Task};
use crate::clock::{Countdown, Deadline};
use crate::kernel::Kernel;
use crate::limits::{Excess, SPIN_MAX};
use crate::signal::SignalSet;
use crate::thread::Thread;
use crate::trace::Stop;

/// The time that a call takes.
const CALL_NANOS: Range<u64> = 500..1_500;
/// The time from the wake-up of a thread until it runs.
const WAKE_NANOS: Range<u64> = 2_000..42_000;
/// The time for which `sched_yield` lets the other threads run.
const YIELD_NANOS: Range<u64> = 2_000..8_000;
/// The first pause of a thread that waits in a loop. Each further one is half as long as the wait so far.
const SPIN_PAUSE_MIN: Duration = Duration::from_micros(20);
/// The longest such pause. It bounds the time by which the thread notices the end of its wait too late.
const SPIN_PAUSE_MAX: Duration = Duration::from_millis(10);
/// After this many empty polls in a row, a thread counts as busy waiting.
const BUSY_POLLS: u32 = 32;
/// The time for which each further one may wait.
const BUSY_WAIT_NANOS: u64 = 1_000_000;
/// After this many yields in a row, each takes a further microsecond, up to [`BUSY_WAIT_NANOS`].
const BUSY_YIELDS: u32 = 128;
/// After this many naps, with no work between them, a thread counts as polling.
const POLLING_NAPS: u32 = 32;

/// The scheduler of one machine. Its record of each thread is a [`Task`]. Times are those of [`Kernel::now`].
#[derive(Default)]
pub(crate) struct Scheduler {
    /// The id of the thread in [`State::Running`].
    running: Cell<Option<i32>>,
    stalls: RefCell<Stalls>,
    pub(crate) tape: TapeDeck,
    loops: RefCell<BusyLoops>,
    has_spun: Cell<bool>,
    brake: PollingBrake,
    busy: RefCell<BusyMeter>,
}

/// What a thread needs from the kernel after a slice.
pub(crate) enum Request {
    /// It is in this call until [`Scheduler::end_call`].
    Call { number: u64, arguments: [u64; 6] },
    /// An instruction has raised this signal.
    Fault(i32),
}

/// A signal has ended a wait.
pub(crate) struct Interrupted;

/// The life of a thread.
impl Scheduler {
    fn enter(&self, task: &Task, next: State) {
        let id = task.id;
        let state = task.state();
        // A thread can end within its own call, which then still runs up to its next wait.
        if state == State::Ended && next != State::Running {
            return;
        }
        assert!(state.may_become(next), "thread {id} cannot go from {state:?} to {next:?}");
        if state == State::Running {
            let running = self.running.take();
            assert_eq!(running, Some(id), "only the running thread can end a slice");
        }
        if next == State::Running {
            let other = self.running.replace(Some(id));
            assert_eq!(other, None, "one thread runs at a time, but thread {id} resumes beside another");
        }
        task.state.set(next);
    }

    /// Waits until a new thread may run for the first time.
    pub(crate) async fn admit(&self, kernel: &Kernel, thread: &Thread) {
        delay(kernel, thread, WAKE_NANOS).await;
        self.enter(&thread.task, State::Ready);
    }

    /// Keeps a thread from running while a signal has stopped its process.
    pub(crate) async fn wait_until_continued(&self, thread: &Thread) {
        self.enter(&thread.task, State::Stopped);
        poll_fn(|_| if thread.process.is_stopped.get() { Poll::Pending } else { Poll::Ready(()) }).await;
        self.enter(&thread.task, State::Ready);
    }

    /// Keeps a first thread that has exited until its process ends.
    pub(crate) async fn keep_as_zombie(&self, thread: &Thread) -> ! {
        assert_eq!(thread.id, thread.process.id, "only the first thread of a process becomes a zombie");
        self.enter(&thread.task, State::Zombie);
        std::future::pending().await
    }

    /// Ends a task in any state. It may have ended already.
    pub(crate) fn end(&self, task: &Task) {
        self.enter(task, State::Ended);
        if let Some(waker) = task.waker.take() {
            waker.wake();
        }
    }
}

/// Slices.
impl Scheduler {
    /// Runs one slice. `fault` is the signal with which the thread resumes, or 0.
    ///
    /// Returns `None` after a stall or a pause, and if the machine has halted.
    pub(crate) async fn run(&self, kernel: &Kernel, thread: &Thread, fault: i32) -> Option<Request> {
        assert!(!thread.process.is_stopped.get(), "no thread of a stopped process runs");
        assert!(thread.process.exit.get().is_none(), "no thread of an ended process runs");
        let task = &thread.task;
        self.enter(task, State::Running);
        // Any other end of this slice shows that the thread has left its loop.
        let Spin { waited, is_parked } = task.spin.take();
        let Ok(interruption) = kernel.with_clocks(thread, || Slice::run(kernel, thread, fault, is_parked))
        else {
            kernel.halt(Excess::ProcessLost);
            return None;
        };
        match interruption {
            Interruption::Stop(Stop::Call { .. }) if self.busy.borrow().is_exceeded() => {
                kernel.halt(Excess::Busy { thread: thread.id });
            }
            Interruption::Stop(Stop::Call { number, arguments }) => {
                self.enter(task, State::InCall);
                return Some(Request::Call { number, arguments });
            }
            Interruption::Stop(Stop::Fault(signal)) => {
                self.enter(task, State::Ready);
                return Some(Request::Fault(signal));
            }
            Interruption::Stop(Stop::Spin(address)) => {
                self.pause_in_loop(kernel, thread, address, Spin { waited, is_parked: true }).await;
            }
            Interruption::Loop(address) => {
                self.pause_in_loop(kernel, thread, address, Spin { waited, is_parked: false }).await;
            }
            Interruption::Stall(stall) => self.stall(kernel, thread, &stall).await,
            Interruption::Stop(Stop::Watchdog(address)) => halt_at_watchdog(kernel, thread, address),
        }
        None
    }

    /// Lets the other threads run while one waits in the loop at an address. Halts the machine if that is in vain.
    async fn pause_in_loop(&self, kernel: &Kernel, thread: &Thread, address: u64, spin: Spin) {
        // Only another thread can end a spin. But ordinary code may pass the place of a busy loop too.
        let is_endless = spin.is_parked && !has_peers(kernel);
        if is_endless || spin.waited >= SPIN_MAX {
            report_loop(kernel, thread, &[address], false);
            kernel.halt(Excess::Spin { thread: thread.id, address });
            return;
        }
        let pause = (spin.waited / 2).clamp(SPIN_PAUSE_MIN, SPIN_PAUSE_MAX);
        thread.task.spin.set(Spin { waited: spin.waited + pause, ..spin });
        self.enter(&thread.task, State::Spinning);
        program::time::sleep(pause).await;
        self.enter(&thread.task, State::Ready);
    }

    /// Waits until a stall or its rule ends. Signals wait too, as they would for a thread that has lost its core.
    async fn stall(&self, kernel: &Kernel, thread: &Thread, stall: &Stall) {
        self.enter(&thread.task, State::Stalled);
        self.serve_stall(kernel, thread.id, stall).await;
        self.enter(&thread.task, State::Ready);
    }

    /// A guest reads or writes, so its computing is no endless loop.
    pub(crate) fn note_transfer(&self) {
        self.busy.borrow_mut().note_transfer();
    }
}

/// Calls. An *idle* call is one that runtimes make when they have no work.
impl Scheduler {
    /// Lets the time of a call pass, before the call has any effect.
    pub(crate) fn begin_call(
        &self,
        kernel: &Kernel,
        thread: &Thread,
        is_idle: bool,
        further_nanos: u64,
    ) -> Sleep {
        thread.task.assert_in_call();
        if !is_idle {
            thread.task.naps.set(0);
        }
        let nanos = thread.random.delay(CALL_NANOS) + further_nanos;
        thread.charge(nanos);
        kernel.sleep_until(kernel.now() + nanos)
    }

    /// Runs the handler of a call, and notes whether it blocks.
    pub(crate) fn watch_call<F: Future>(&self, is_idle: bool, handler: F) -> impl Future<Output = F::Output> {
        self.brake.watch(!is_idle, handler)
    }

    /// Lets time pass between two effects of a call, so that a fault can strike there. The call may also be a request
    /// of an io_uring, which runs beside its thread.
    pub(crate) fn split_call(&self, kernel: &Kernel, thread: &Thread) -> Sleep {
        delay(kernel, thread, CALL_NANOS)
    }

    pub(crate) fn end_call(&self, thread: &Thread) {
        let task = &thread.task;
        task.assert_in_call();
        if task.is_poll_empty.take() {
            task.empty_polls.update(|count| count.saturating_add(1));
        } else {
            task.empty_polls.set(0);
        }
        if !task.is_yielding.take() {
            task.yields.set(0);
        }
        self.enter(task, State::Ready);
    }

    /// Lets the other threads run for a moment.
    pub(crate) fn yield_now(&self, kernel: &Kernel, thread: &Thread) -> Sleep {
        let task = &thread.task;
        task.assert_in_call();
        task.is_yielding.set(true);
        task.yields.update(|count| count.saturating_add(1));
        let excess = u64::from(task.yields.get().saturating_sub(BUSY_YIELDS));
        let further_nanos = (1_000 * excess).min(BUSY_WAIT_NANOS);
        kernel.sleep_until(kernel.now() + thread.random.delay(YIELD_NANOS) + further_nanos)
    }

    /// Blocks a call until `ready` gives a value. Returns `None` at the deadline. `mask` replaces the thread's signal mask.
    ///
    /// Only [`Task::wake`] and the waker that `ready` gets repeat the test.
    pub(crate) async fn wait<T>(
        &self,
        kernel: &Kernel,
        thread: &Thread,
        mask: Option<SignalSet>,
        deadline: Option<Deadline>,
        mut ready: impl FnMut(&Waker) -> Option<T>,
    ) -> Result<Option<T>, Interrupted> {
        thread.task.assert_in_call();
        let is_stopped = &thread.process.is_stopped;
        let mut countdown = Countdown::default();
        let mut has_blocked = false;
        let outcome = poll_fn(|context| {
            // A stopped process must take no data and no connection from others.
            if !is_stopped.get()
                && let Some(value) = ready(context.waker())
            {
                return Poll::Ready(Ok(Some(value)));
            }
            // This may stop the process.
            if thread.due_signal(kernel, mask).is_some() {
                return Poll::Ready(Err(Interrupted));
            }
            if !is_stopped.get() && deadline.is_some_and(|end| countdown.is_over(kernel, end, context)) {
                return Poll::Ready(Ok(None));
            }
            if !has_blocked {
                has_blocked = true;
                self.enter(&thread.task, State::Waiting);
            }
            Poll::Pending
        })
        .await;
        if has_blocked {
            self.enter(&thread.task, State::InCall);
            // A thread goes on at once after a signal or a timeout.
            if matches!(outcome, Ok(Some(_))) {
                delay(kernel, thread, WAKE_NANOS).await;
            }
        }
        outcome
    }

    async fn sleep_until(&self, kernel: &Kernel, thread: &Thread, end: Deadline) -> Result<(), Interrupted> {
        self.wait(kernel, thread, None, Some(end), |_| None::<()>).await?;
        Ok(())
    }

    /// A sleep that is no [nap](Self::nap).
    pub(crate) async fn sleep(
        &self,
        kernel: &Kernel,
        thread: &Thread,
        end: Deadline,
    ) -> Result<(), Interrupted> {
        thread.task.naps.set(0);
        self.sleep_until(kernel, thread, end).await
    }
}

/// Polls and naps.
impl Scheduler {
    /// The deadline of a poll that is not to wait.
    ///
    /// A loop of those would take a million calls for each simulated second. So its polls wait a little, as if the
    /// thread had lost its core. An event still ends that wait at once.
    pub(crate) fn deadline_of_poll(&self, kernel: &Kernel, thread: &Thread) -> u64 {
        if is_busy_waiting(&thread.task) { kernel.now() + BUSY_WAIT_NANOS } else { kernel.now() }
    }

    /// Such a poll has found nothing.
    pub(crate) fn note_empty_poll(&self, thread: &Thread) {
        thread.task.assert_in_call();
        thread.task.is_poll_empty.set(true);
    }

    /// A call that fails with `EAGAIN` is an empty poll too. PostgreSQL repeats such a read until its standby answers.
    pub(crate) async fn slow_retry(&self, kernel: &Kernel, thread: &Thread) {
        if is_busy_waiting(&thread.task) {
            kernel.sleep_until(kernel.now() + BUSY_WAIT_NANOS).await;
        }
        self.note_empty_poll(thread);
    }

    /// A tiny sleep. That of a polling thread lasts until the slack is used up, or until a call of another thread has
    /// been blocked for a whole nap.
    pub(crate) async fn nap(&self, kernel: &Kernel, thread: &Thread, nanos: u64) -> Result<(), Interrupted> {
        let after = |nanos| Deadline::Monotonic(kernel.now() + nanos);
        let slack = self.brake.slack.get();
        let is_braked = slack > 0 && is_polling(&thread.task);
        thread.task.naps.update(|count| count.saturating_add(1));
        if !is_braked {
            return self.sleep_until(kernel, thread, after(nanos)).await;
        }
        let end = after(nanos + slack);
        let release = |waker: &Waker| {
            self.brake.subscribe(waker);
            self.brake.is_released().then_some(())
        };
        while self.wait(kernel, thread, None, Some(end), release).await?.is_some() {
            self.sleep_until(kernel, thread, after(nanos)).await?;
            if self.brake.is_released() {
                break;
            }
        }
        Ok(())
    }

    /// A thread wakes the waiters of a futex. A polling thread hands work over in that way.
    pub(crate) fn note_futex_wake(&self, thread: &Thread) {
        if is_polling(&thread.task) {
            self.brake.hand_over();
        }
    }

    /// Sets the most that is added to a nap.
    pub(crate) fn set_poll_slack(&self, slack: Duration) {
        self.brake.slack.set(slack.as_nanos() as u64);
    }
}

/// Sleeps for a time that the thread draws.
fn delay(kernel: &Kernel, thread: &Thread, nanos: Range<u64>) -> Sleep {
    kernel.sleep_until(kernel.now() + thread.random.delay(nanos))
}

fn is_busy_waiting(task: &Task) -> bool {
    task.empty_polls.get() >= BUSY_POLLS
}

fn is_polling(task: &Task) -> bool {
    task.naps.get() >= POLLING_NAPS
}

fn has_peers(kernel: &Kernel) -> bool {
    kernel.threads.borrow().len() > 1
}

/// Halts a machine whose thread has passed a limit within one slice.
fn halt_at_watchdog(kernel: &Kernel, thread: &Thread, address: u64) {
    if let Some(excess) = kernel.excess() {
        kernel.halt(excess);
        return;
    }
    // Memory and files are within their limits, so the thread has computed for too long.
    let repeated = thread.tracee.repeated_instructions().unwrap_or_default();
    report_loop(kernel, thread, &repeated, has_peers(kernel));
    kernel.halt(Excess::Spin { thread: thread.id, address });
}

#[cfg(test)]
mod tests {
    use super::State::{Ended, InCall, Ready, Running, Waiting};
    use super::*;

    fn task_after(scheduler: &Scheduler, id: i32, states: &[State]) -> Task {
        let task = Task::new(id);
        for state in states {
            scheduler.enter(&task, *state);
        }
        task
    }

    #[test]
    #[should_panic(expected = "one thread runs at a time")]
    fn second_running_thread_panics() {
        let scheduler = Scheduler::default();
        task_after(&scheduler, 2, &[Ready, Running]);
        task_after(&scheduler, 3, &[Ready, Running]);
    }

    #[test]
    #[should_panic(expected = "thread 2 cannot go from Waiting to Running")]
    fn resuming_a_waiting_thread_panics() {
        task_after(&Scheduler::default(), 2, &[Ready, Running, InCall, Waiting, Running]);
    }

    #[test]
    #[should_panic(expected = "thread 2 cannot go from Ended to Running")]
    fn resuming_an_ended_thread_panics() {
        task_after(&Scheduler::default(), 2, &[Ready, Ended, Running]);
    }

    #[test]
    fn thread_that_ends_in_its_slice_stays_ended_and_lets_another_run() {
        let scheduler = Scheduler::default();
        assert_eq!(task_after(&scheduler, 2, &[Ready, Running, Ended, InCall, Ended]).state(), Ended);
        assert_eq!(task_after(&scheduler, 3, &[Ready, Running]).state(), Running);
    }
}
