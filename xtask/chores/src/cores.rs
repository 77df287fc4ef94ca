//! Spreads jobs over the machine's cores.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, thread};

/// Does all jobs, and returns their results in any order. A worker stops at its first error.
pub(crate) fn on_all_cores<J: Sync, T: Send>(
    jobs: &[J],
    work: impl Fn(&J) -> io::Result<T> + Sync,
) -> io::Result<Vec<T>> {
    let (next, cores) = (AtomicUsize::new(0), thread::available_parallelism()?.get());
    let worker = || {
        let own = std::iter::from_fn(|| jobs.get(next.fetch_add(1, Ordering::Relaxed)));
        own.map(&work).collect::<io::Result<Vec<T>>>()
    };
    thread::scope(|scope| {
        let workers = Vec::from_iter((0..cores).map(|_| scope.spawn(worker)));
        workers.into_iter().try_fold(Vec::new(), |mut results, worker| {
            results.extend(worker.join().expect("a worker should not panic")?);
            Ok(results)
        })
    })
}
