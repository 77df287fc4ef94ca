//! The runner of batches reads results in order, however its threads are scheduled.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, mpsc};

use seedbed_testbed::batch::{BatchEnd, RunLimits, Runner};

use crate::shrink::TwoThreadPool;

/// Reads the tasks `0..100` on two threads. Task 0 ends only once `releaser` has started, so all results between them
/// come early. `on_release` is called just before that.
fn with_late_first_task(
    runner: &Runner<'_>,
    releaser: u64,
    on_release: impl Fn() + Sync,
    perform: impl Fn(u64) -> Result<u64, u64> + Sync,
    is_last: impl Fn(&u64) -> bool + Sync,
) -> (Vec<u64>, Result<BatchEnd<u64>, u64>) {
    let (release, released) = mpsc::channel();
    let released = Mutex::new(released);
    let mut results = Vec::new();
    let perform = |task: &u64, _: &RunLimits<'_>| {
        if *task == 0 {
            released
                .lock()
                .expect("only task 0 takes the lock")
                .recv()
                .expect("the other worker should come to the releasing task");
        }
        if *task == releaser {
            on_release();
            release.send(()).expect("the receiver should outlive the batch");
        }
        perform(*task)
    };
    let end = runner.in_order(0..100, perform, is_last, |result| results.push(result));
    (results, end)
}

#[test]
fn results_are_read_in_order_up_to_the_last_one() {
    let (results, end) =
        with_late_first_task(&Runner::new(&TwoThreadPool), 5, || (), Ok, |result| *result == 7);
    assert_eq!(results, Vec::from_iter(0..=7));
    assert!(end.is_ok_and(|end| !end.is_interrupted && end.unread.is_empty()));
}

#[test]
fn slow_last_result_drops_later_results_and_errors() {
    let perform = |task| if task == 5 { Err(task) } else { Ok(task) };
    let (results, end) =
        with_late_first_task(&Runner::new(&TwoThreadPool), 5, || (), perform, |result| *result == 0);
    assert_eq!(results, [0]);
    assert!(end.is_ok());
}

#[test]
fn error_ends_the_batch_after_all_earlier_results() {
    let perform = |task| if task >= 3 { Err(task) } else { Ok(task) };
    let (results, end) = with_late_first_task(&Runner::new(&TwoThreadPool), 3, || (), perform, |_| false);
    assert_eq!((results, end.err()), (vec![0, 1, 2], Some(3)));
}

#[test]
fn interruption_drops_running_tasks_and_keeps_finished_ones_apart() {
    let is_interrupted = AtomicBool::new(false);
    let ended = AtomicU64::new(0);
    let runner = Runner::new(&TwoThreadPool)
        .with_interruption(|| is_interrupted.load(Ordering::SeqCst))
        .with_progress(|| _ = ended.fetch_add(1, Ordering::SeqCst));
    let interrupt = || is_interrupted.store(true, Ordering::SeqCst);
    let (results, end) = with_late_first_task(&runner, 3, interrupt, Ok, |_| false);
    let end = end.expect("no task has an error");
    assert!(results.is_empty() && end.is_interrupted);
    assert_eq!(end.unread, BTreeMap::from([(1, 1), (2, 2)]));
    assert_eq!(ended.load(Ordering::SeqCst), 2);
}
