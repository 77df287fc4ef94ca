//! Runs tasks on several threads, and passes their run records to the calling thread.

use std::collections::BTreeMap;
use std::iter;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Sender, SyncSender};
use std::time::Duration;

use testbed::batch::Runner;
use testbed::scenario::ScenarioError;
use testbed::sweep::{End, RunRecord, Task, Work};

use crate::args::LimitArgs;
use crate::interrupt::{self, stop_on_interrupt};
use crate::limits::Limits;
use crate::problem::Problem;
use crate::thread_pool::{ThreadPool, threads};

/// Short runs may finish within this time of a signal, so that the seeds that are done have no gaps.
const GRACE: Duration = Duration::from_millis(500);

enum Message {
    /// A run has failed, and is now repeated.
    Provisional(Task, RunRecord),
    /// The worker waits until the receipt, if any, is dropped.
    Done(Task, Result<RunRecord, ScenarioError>, Option<Sender<()>>),
}

/// Calls `take` with each task and its run record, and with `None` at the start and when idle.
///
/// An error or an [`End`] from `take` stops the work. Runs that have begun still finish, and are taken. A signal
/// cancels them, and only those that have already failed once are taken.
pub(crate) fn run(
    work: &Work,
    mut tasks: impl Iterator<Item = Task> + Send + 'static,
    jobs: Option<u16>,
    mut take: impl FnMut(Option<(Task, RunRecord)>) -> Result<Option<End>, Problem>,
) -> Result<End, Problem> {
    stop_on_interrupt();
    let stop = Arc::new(AtomicBool::new(false));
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
    let work = work.clone();
    let stop = Arc::clone(&stop);
    let run_all = move |sender: &SyncSender<Message>| {
        let is_stopped = || stop.load(Ordering::Relaxed) || interrupt::is_requested();
        let until_stop = iter::from_fn(|| if is_stopped() { None } else { tasks.next() });
        let has_cancelled = run_tasks(&work, until_stop, &ThreadPool::of(jobs), limits, sender);
        !has_cancelled && tasks.next().is_none()
    };
    let mut provisional = BTreeMap::new();
    let is_done = interrupt::follow(interrupt::PATIENCE, run_all, |message| match message {
        Some(Message::Provisional(task, record)) => drop(provisional.insert(task, record)),
        Some(Message::Done(task, Ok(record), _receipt)) => {
            provisional.remove(&task);
            note(take(Some((task, record))));
        }
        Some(Message::Done(_, Err(error), _)) => note(Err(error.into())),
        None => note(take(None)),
    });
    for failure in provisional {
        note(take(Some(failure)));
    }
    Ok(ended?.unwrap_or(if is_done == Some(true) { End::Done } else { End::Interrupted }))
}

/// Returns whether a signal has cancelled a run.
fn run_tasks(
    work: &Work,
    tasks: impl Iterator<Item = Task> + Send,
    pool: &ThreadPool,
    limits: Limits,
    sender: &SyncSender<Message>,
) -> bool {
    // A scheduler may signal every process of its job. So a run with processes proves nothing if it ends later.
    let has_processes = !work.isolation.is_empty() || work.scenarios.iter().any(|it| it.commands().is_some());
    let is_cancelled = || interrupt::is_older_than(if has_processes { Duration::ZERO } else { GRACE });
    let runner = Runner::new(pool).with_limits(move || limits.watch()).with_interruption(is_cancelled);
    let runner = runner.with_snapshots(limits.snapshots());
    let on_failure = |task, record| _ = sender.send(Message::Provisional(task, record));
    work.run_on(&runner, tasks, on_failure, |task, result| {
        // A failure may end the sweep, but its replay takes as long as several runs. So its worker waits.
        let is_failure = result.as_ref().is_ok_and(|record| record.violation().is_some());
        let (receipt, taken) = is_failure.then(mpsc::channel).unzip();
        let is_over = sender.send(Message::Done(task, result, receipt)).is_err();
        let _ = taken.map(|taken| taken.recv());
        is_over
    })
}
