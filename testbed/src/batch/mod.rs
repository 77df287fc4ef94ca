//! The runner of batches. Every search makes its runs through it.
//!
//! ```text
//! search → tasks → Runner { workers, limits, progress, interruption } → results → search
//! ```
//!
//! A search gives the [`Runner`] its *tasks*, and a function that carries out one task. That function plans a run, makes
//! it within [`RunLimits`], and reduces it to the facts that the search needs.
//!
//! - **Tasks start in order,** and every task that starts also ends. So [`Runner::in_order`] reads the same results with
//!   any number of workers.
//! - **A result is [plain data](RunData).** It can cross a pipe, so a worker need not share the search's memory. Only
//!   the error of a task that cannot be planned has no such bound, because planning needs no worker.
//! - **A run that ends after an interruption has no result.** The signal may have killed its programs.
//!
//! This module starts no thread, reads no clock and handles no signal. The caller supplies all three.

mod reading;
#[cfg(test)]
pub(crate) mod tests;
mod workers;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};

use run::commands::Snapshots;
use run::limit::{Ask, Exceeded, Unfinished};
use run::{RunContext, RunResult, RunSpec};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sim::Digest;

use crate::registry::run_spec_within;

pub(crate) use reading::{EndingReading, NamedReading, Reading};
pub use workers::{InTurn, Shared, Workers};

/// The part of a run that a search reads. It must survive a round trip through JSON.
pub trait RunData: Serialize + DeserializeOwned + Send {}

impl<T: Serialize + DeserializeOwned + Send> RunData for T {}

/// Carries out batches of tasks.
pub struct Runner<'a> {
    workers: &'a dyn Workers,
    limits: RunLimits<'a>,
    on_progress: Mutex<Box<dyn FnMut() + Send + 'a>>,
}

/// The reasons to abort a run. A task makes its runs through this.
pub struct RunLimits<'a> {
    watch: Box<dyn Fn() -> Box<Ask<'a>> + Sync + 'a>,
    is_interrupted: Box<dyn Fn() -> bool + Sync + 'a>,
    snapshots: Option<&'a Snapshots>,
}

/// The end of a batch that was read in order.
#[derive(Debug)]
#[non_exhaustive]
pub struct BatchEnd<R> {
    /// Whether an interruption ended the batch before its last result.
    pub is_interrupted: bool,
    /// The results that follow an interrupted task, by the index of their task. They were not read.
    pub unread: BTreeMap<u64, R>,
}

impl<'a> Runner<'a> {
    /// A runner without limits, which nothing interrupts.
    pub fn new(workers: &'a dyn Workers) -> Self {
        let limits = RunLimits {
            watch: Box::new(|| Box::new(|| None)),
            is_interrupted: Box::new(|| false),
            snapshots: None,
        };
        Self { workers, limits, on_progress: Mutex::new(Box::new(|| ())) }
    }

    /// Limits each run. `watch` is called on a run's thread as the run starts, and returns the callback that it polls.
    #[must_use]
    pub fn with_limits<L: FnMut() -> Option<Exceeded> + 'a>(
        mut self,
        watch: impl Fn() -> L + Sync + 'a,
    ) -> Self {
        self.limits.watch = Box::new(move || Box::new(watch()));
        self
    }

    /// Once `is_interrupted` returns `true`, no task starts and all runs are cancelled. It must then stay `true`.
    #[must_use]
    pub fn with_interruption(mut self, is_interrupted: impl Fn() -> bool + Sync + 'a) -> Self {
        self.limits.is_interrupted = Box::new(is_interrupted);
        self
    }

    /// Lets runs continue from snapshots. Those runs are in other processes, so a limit on this thread's memory or CPU
    /// time does not see them.
    #[must_use]
    pub fn with_snapshots(mut self, snapshots: Option<&'a Snapshots>) -> Self {
        self.limits.snapshots = snapshots;
        self
    }

    /// Calls `on_progress` whenever a task ends, even if its result must wait for an earlier one.
    #[must_use]
    pub fn with_progress(mut self, on_progress: impl FnMut() + Send + 'a) -> Self {
        self.on_progress = Mutex::new(Box::new(on_progress));
        self
    }

    /// The limits, for a single run outside any batch.
    pub fn limits(&self) -> &RunLimits<'a> {
        &self.limits
    }

    /// Carries out `tasks`, and passes each result to `take` at once, with the index of its task.
    ///
    /// `take` runs on the worker's thread, so it can hold that worker back. Once it breaks, no further task starts.
    /// The tasks that have started are still taken.
    ///
    /// Returns whether an interruption has cost a result.
    pub(crate) fn as_completed<T, R: RunData, E>(
        &self,
        tasks: impl Iterator<Item = T> + Send,
        perform: impl Fn(&T, &RunLimits<'_>) -> Result<R, E> + Sync,
        take: impl Fn(u64, T, Result<R, E>) -> ControlFlow<()> + Sync,
    ) -> bool {
        let Self { workers, limits, on_progress } = self;
        let workers_max = tasks.size_hint().1.unwrap_or(usize::MAX);
        let queue = Mutex::new((0..).zip(tasks.fuse()));
        let is_stopped = AtomicBool::new(false);
        let has_lost_result = AtomicBool::new(false);
        let complete = |task: &T| {
            if limits.is_interrupted() {
                return None;
            }
            let result = perform(task, limits);
            (!limits.is_interrupted()).then_some(result)
        };
        // The number of tasks can be unknown. So each worker gets one long job, which empties the queue.
        workers.until(workers_max, &|_| {
            while !is_stopped.load(Ordering::Relaxed) {
                let Some((index, task)) = locked(&queue).next() else { break };
                let Some(result) = complete(&task) else {
                    has_lost_result.store(true, Ordering::Relaxed);
                    break;
                };
                locked(on_progress)();
                if take(index, task, result).is_break() {
                    is_stopped.store(true, Ordering::Relaxed);
                }
            }
            true
        });
        has_lost_result.into_inner()
    }

    /// Carries out `tasks`, and passes their results to `read` in the order of the tasks.
    ///
    /// The batch ends with the first result for which `is_last` holds. Other workers may have finished later tasks by
    /// then. Those results are dropped.
    ///
    /// # Errors
    /// The first error of `perform`, unless the batch ends before its task. All earlier results have been read.
    pub fn in_order<T, R: RunData, E: Send>(
        &self,
        tasks: impl Iterator<Item = T> + Send,
        perform: impl Fn(&T, &RunLimits<'_>) -> Result<R, E> + Sync,
        is_last: impl Fn(&R) -> bool + Sync,
        read: impl FnMut(R) + Send,
    ) -> Result<BatchEnd<R>, E> {
        let order = Mutex::new(ResultOrder { read, next: 0, waiting: BTreeMap::new(), end: None });
        let has_lost_result = self.as_completed(tasks, perform, |index, _, result| {
            // Ask at once. No task should start while the last result waits for an earlier one.
            let is_last = result.as_ref().map_or(true, &is_last);
            locked(&order).add(index, result, is_last);
            if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        let ResultOrder { waiting, end, .. } = order.into_inner().expect(POISONED);
        if let Some(end) = end {
            return end.map(|()| BatchEnd { is_interrupted: false, unread: BTreeMap::new() });
        }
        assert!(has_lost_result || waiting.is_empty(), "only an interruption leaves a gap in the results");
        let unread = waiting.into_iter().filter_map(|(index, (result, _))| Some((index, result.ok()?)));
        Ok(BatchEnd { is_interrupted: has_lost_result, unread: unread.collect() })
    }

    /// The results of [`in_order`](Self::in_order), for tasks that are already planned.
    pub(crate) fn collect<T, R: RunData>(
        &self,
        tasks: impl Iterator<Item = T> + Send,
        perform: impl Fn(&T, &RunLimits<'_>) -> R + Sync,
        is_last: impl Fn(&R) -> bool + Sync,
    ) -> Vec<R> {
        let mut results = Vec::new();
        let Ok(_) = self.in_order(
            tasks,
            |task, limits| Ok::<_, Infallible>(perform(task, limits)),
            is_last,
            |result| results.push(result),
        );
        results
    }
}

impl<'a> RunLimits<'a> {
    /// Carries out a run on this thread.
    ///
    /// # Errors
    /// If the run reached a limit, or was cancelled.
    pub fn run(&self, spec: &RunSpec, context: RunContext) -> Result<RunResult, Unfinished> {
        run_spec_within(spec, context, &mut self.watch())
    }

    /// Carries out a run without observers, from a snapshot if it can have one.
    pub(crate) fn read<R: Reading>(&self, spec: &RunSpec, reading: &R) -> R::Facts {
        reading.perform(spec, self.snapshots, &mut self.watch())
    }

    pub(crate) fn snapshots(&self) -> Option<&'a Snapshots> {
        self.snapshots
    }

    /// Whether a run from the start has the digest that [`read`](Self::read) has found. Otherwise no further run uses a
    /// snapshot.
    pub(crate) fn confirms(&self, spec: &RunSpec, digest: Digest) -> bool {
        let Some(snapshots) = self.snapshots.filter(|snapshots| snapshots.fit(spec)) else { return true };
        let mut context = RunContext::default();
        context.earlier_digest = Some(digest);
        let differs = self.run(spec, context).is_ok_and(|run| run.report.digest != digest);
        // A signal may have spoilt the run.
        let is_refuted = differs && !self.is_interrupted();
        if is_refuted {
            snapshots.abandon(DIFFERS_FROM_SNAPSHOT);
        }
        !is_refuted
    }

    /// The callback for a run that starts now, on this thread.
    pub fn watch(&self) -> impl FnMut() -> Option<Exceeded> + use<'_, 'a> {
        let mut exceeded = (self.watch)();
        move || if self.is_interrupted() { Some(Exceeded::Cancelled) } else { exceeded() }
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        (self.is_interrupted)()
    }
}

/// Holds each result back until all earlier ones have been read.
struct ResultOrder<R, E, F> {
    read: F,
    /// The index of the next result to read.
    next: u64,
    /// Later results, each with whether it ends the batch.
    waiting: BTreeMap<u64, (Result<R, E>, bool)>,
    /// Set once the last result has been read.
    end: Option<Result<(), E>>,
}

impl<R, E, F: FnMut(R)> ResultOrder<R, E, F> {
    fn add(&mut self, index: u64, result: Result<R, E>, is_last: bool) {
        assert!(index >= self.next, "task {index} has a second result");
        self.waiting.insert(index, (result, is_last));
        while self.end.is_none()
            && let Some((result, is_last)) = self.waiting.remove(&self.next)
        {
            self.next += 1;
            let outcome = result.map(&mut self.read);
            if is_last {
                self.end = Some(outcome);
            }
        }
    }
}

pub(crate) const DIFFERS_FROM_SNAPSHOT: &str = "a run has gone differently without its snapshot";

const POISONED: &str = "a worker panicked while it held a lock of its batch";

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect(POISONED)
}
