//! The threads for commands that run many plans.

use std::num::NonZero;
use std::{panic, thread};

use testbed::batch::{Shared, Workers};

/// Runs each batch of jobs on at most this many threads, which end with the batch.
pub(crate) struct ThreadPool(usize);

impl ThreadPool {
    /// A pool of `jobs` threads, by default one per core.
    pub(crate) fn of(jobs: Option<u16>) -> Self {
        Self(threads(jobs))
    }
}

/// The number of threads for `--jobs`.
pub(crate) fn threads(jobs: Option<u16>) -> usize {
    jobs.map_or_else(|| thread::available_parallelism().map_or(1, NonZero::get), usize::from)
}

impl Workers for ThreadPool {
    fn until(&self, jobs: usize, job: &(dyn Fn(usize) -> bool + Sync)) {
        let shared = Shared::default();
        thread::scope(|scope| {
            let workers =
                Vec::from_iter((0..self.0.min(jobs)).map(|_| scope.spawn(|| shared.work(jobs, job))));
            // Join explicitly to keep a worker's panic message. `thread::scope` would replace it with a generic one.
            for worker in workers {
                worker.join().unwrap_or_else(|payload| panic::resume_unwind(payload));
            }
        });
    }
}
