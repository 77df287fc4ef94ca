//! Runs tasks on several threads, and passes their run records to the calling thread.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{iter, panic, thread};

use testbed::sweep::{End, RunRecord, Task, Work};

use crate::args::LimitArgs;
use crate::interrupt::stop_on_interrupt;
use crate::limits::Limits;
use crate::problem::Problem;
use crate::thread_pool::{ThreadPool, threads};

/// The longest pause between two calls of `take`.
const TICK: Duration = Duration::from_millis(100);
/// Workers wait while this many run records are queued, so a slow disk cannot fill the memory.
const QUEUED_MAX: usize = 1024;

/// Calls `take` with each task and its run record, and with `None` at the start and when idle.
///
/// A signal, an error or an [`End`] from `take` stops the work. Runs that have begun still finish, and are taken.
pub(crate) fn run(
    work: &Work,
    mut tasks: impl Iterator<Item = Task> + Send,
    jobs: Option<u16>,
    mut take: impl FnMut(Option<(Task, RunRecord)>) -> Result<Option<End>, Problem>,
) -> Result<End, Problem> {
    let stop = stop_on_interrupt();
    let limits = Limits::new(LimitArgs { timeout: work.timeout, memory: work.memory }, threads(jobs))?;
    let mut ended = Ok(None);
    let mut note = |taken: Result<Option<End>, Problem>| match taken {
        Ok(None) => {}
        // If the sweep is already stopping, keep the first reason for stopping. There is one exception: an error
        // replaces a reason that is not an error.
        _ if stop.swap(true, Ordering::Relaxed) && (taken.is_ok() || ended.is_err()) => {}
        _ => ended = taken,
    };
    note(take(None));
    thread::scope(|scope| {
        let (sender, results) = mpsc::sync_channel(QUEUED_MAX);
        let until_stop = iter::from_fn(|| if stop.load(Ordering::Relaxed) { None } else { tasks.next() });
        let pool = scope.spawn(move || {
            let send = |task, result: Result<RunRecord, _>| {
                // A failure may end the sweep, but its replay takes as long as several runs. So its worker waits until
                // the receipt is dropped.
                let is_failure = result.as_ref().is_ok_and(|record| record.finding().is_some());
                let (receipt, taken) = is_failure.then(mpsc::channel::<()>).unzip();
                let is_over = sender.send((task, result, receipt)).is_err();
                let _ = taken.map(|taken| taken.recv());
                is_over
            };
            work.run(until_stop, &ThreadPool::of(jobs), || limits.watch(), send);
        });
        loop {
            match results.recv_timeout(TICK) {
                Ok((task, Ok(record), _receipt)) => note(take(Some((task, record)))),
                Ok((_, Err(error), _)) => note(Err(error.into())),
                Err(RecvTimeoutError::Timeout) => note(take(None)),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        // Join explicitly to keep a worker's panic message. `thread::scope` would replace it with a generic one.
        pool.join().unwrap_or_else(|payload| panic::resume_unwind(payload));
    });
    Ok(ended?.unwrap_or(if tasks.next().is_some() { End::Interrupted } else { End::Done }))
}
