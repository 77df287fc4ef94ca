//! The threads on which a [`Runner`](super::Runner) works.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Runs numbered jobs. This crate starts no threads, so the caller supplies them here.
pub trait Workers {
    /// Starts the jobs `0..jobs` in order, possibly in parallel, until one returns `true`. All earlier jobs complete.
    /// Later jobs may or may not run.
    fn until(&self, jobs: usize, job: &(dyn Fn(usize) -> bool + Sync));
}

/// A job queue shared by threads. Jobs start in order, and every started job completes.
#[derive(Debug, Default)]
pub struct Shared {
    next: AtomicUsize,
    done: AtomicBool,
}

impl Shared {
    /// Runs jobs until none is left or one succeeds. Each thread calls this.
    pub fn work(&self, jobs: usize, job: &(dyn Fn(usize) -> bool + Sync)) {
        while !self.done.load(Ordering::Relaxed) {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            if number >= jobs {
                return;
            }
            if job(number) {
                self.done.store(true, Ordering::Relaxed);
            }
        }
    }
}

/// Runs jobs sequentially on the caller's thread.
#[derive(Clone, Copy, Debug, Default)]
pub struct InTurn;

impl Workers for InTurn {
    fn until(&self, jobs: usize, job: &(dyn Fn(usize) -> bool + Sync)) {
        let _ = (0..jobs).any(job);
    }
}
