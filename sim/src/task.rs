//! The executor: single-threaded, and in an order drawn from the seed.
//!
//! Tasks that are ready together form a batch. Each draws a rank at (time, task, run count) under its endpoint's key,
//! and the batch runs in rank order. Tasks that become ready meanwhile wait for the next batch. Futures are polled and
//! dropped outside any borrow of the world's state, so they may spawn, send, write or crash their own node.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use async_task::{Builder, Runnable, Task};

thread_local! {
    /// The woken tasks of all worlds on this thread. A world and its wakers stay on one thread, so this list needs
    /// neither a lock nor a reference count.
    static WOKEN: RefCell<Vec<ReadyTask>> = const { RefCell::new(Vec::new()) };
    /// How many worlds the thread has had.
    static WORLDS: Cell<u64> = const { Cell::new(0) };
}

/// A task's owner and number.
#[derive(Debug)]
pub(crate) struct TaskInfo {
    world: u64,
    pub(crate) endpoint: u32,
    /// Which of its endpoint's tasks, in order of spawning.
    pub(crate) number: u32,
    runs: AtomicU32,
}

/// A task's future. It is boxed, so that the executor is compiled once and not for each `async` block of its users.
pub(crate) type BoxedTask = Pin<Box<dyn Future<Output = ()>>>;

/// A task that is ready.
pub(crate) type ReadyTask = Runnable<TaskInfo>;

#[derive(Debug)]
pub(crate) struct TaskExecutor {
    world: u64,
    /// Last first.
    batch: RefCell<Vec<ReadyTask>>,
    /// By endpoint: all tasks that are not finished, and some that are.
    handles: RefCell<Vec<Vec<Task<(), TaskInfo>>>>,
}

impl Default for TaskExecutor {
    fn default() -> Self {
        let world = WORLDS.get();
        WORLDS.set(world + 1);
        Self { world, batch: RefCell::default(), handles: RefCell::default() }
    }
}

impl TaskExecutor {
    /// Adds a task, ready to run.
    pub(crate) fn spawn(&self, endpoint: u32, number: u32, future: BoxedTask) {
        let identity = TaskInfo { world: self.world, endpoint, number, runs: AtomicU32::new(0) };
        // `WOKEN` may already be destroyed if the thread is exiting. In that case the woken task is simply dropped.
        let wake = |task| {
            let _ = WOKEN.try_with(|woken| woken.borrow_mut().push(task));
        };
        let (ready, handle) = Builder::new().metadata(identity).spawn_local(|_| future, wake);
        ready.schedule();
        let handles = &mut *self.handles.borrow_mut();
        if handles.len() <= endpoint as usize {
            handles.resize_with(endpoint as usize + 1, Vec::new);
        }
        let own = &mut handles[endpoint as usize];
        // Prune finished tasks only when the vector is full, so that spawning takes amortised constant time.
        if own.len() == own.capacity() {
            own.retain(|task| !task.is_finished());
            own.reserve(own.len() + 1);
        }
        own.push(handle);
    }

    /// Whether nothing is ready, in any world of the thread.
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        WOKEN.with_borrow(Vec::is_empty)
    }

    /// Takes out the next task to run. `rank` draws the position of a task in its batch.
    #[inline]
    pub(crate) fn next(&self, rank: impl Fn(u32, u64) -> [u32; 4]) -> Option<ReadyTask> {
        let batch = &mut *self.batch.borrow_mut();
        if batch.is_empty() {
            if self.is_idle() {
                return None;
            }
            WOKEN.with_borrow_mut(|woken| {
                let is_own = |task: &ReadyTask| task.metadata().world == self.world;
                // Fast path: the woken tasks usually all belong to this world, so take the whole list.
                match woken.iter().all(is_own) {
                    true => std::mem::swap(batch, woken),
                    false => batch.extend(woken.extract_if(.., |task| is_own(task))),
                }
            });
            batch.sort_by_cached_key(|task| {
                let TaskInfo { endpoint, number, runs, .. } = task.metadata();
                Reverse(rank(*endpoint, u64::from(*number) << 32 | u64::from(runs.load(Relaxed))))
            });
        }
        let next = batch.pop()?;
        let runs = &next.metadata().runs;
        runs.store(runs.load(Relaxed).wrapping_add(1), Relaxed);
        Some(next)
    }

    /// Cancels all tasks of an endpoint, or of all endpoints. The caller must drop the result outside every borrow.
    #[must_use]
    pub(crate) fn end(&self, endpoint: Option<u32>) -> Vec<impl Sized> {
        let is_selected = |number: u32| endpoint.is_none_or(|endpoint| endpoint == number);
        // Dropping a task's handle cancels the task, but its future stays alive in a run queue. So drop the handles
        // first, and then take the cancelled tasks out of the queues for the caller to drop.
        let mut handles = self.handles.borrow_mut();
        (0..).zip(&mut *handles).filter(|(number, _)| is_selected(*number)).for_each(|(_, own)| own.clear());
        let is_over = |task: &mut ReadyTask| {
            let TaskInfo { world, endpoint, .. } = task.metadata();
            *world == self.world && is_selected(*endpoint)
        };
        let mut ended: Vec<ReadyTask> = self.batch.borrow_mut().extract_if(.., is_over).collect();
        let _ = WOKEN.try_with(|woken| ended.extend(woken.borrow_mut().extract_if(.., is_over)));
        ended
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::poll_fn;
    use std::rc::Rc;
    use std::task::{Poll, Waker};

    use super::*;

    #[test]
    fn task_woken_twice_runs_once() {
        let tasks = TaskExecutor::default();
        let wakers: Rc<RefCell<Vec<Waker>>> = Rc::default();
        for number in 0..2 {
            let wakers = Rc::clone(&wakers);
            tasks.spawn(
                0,
                number,
                Box::pin(poll_fn(move |context| {
                    wakers.borrow_mut().push(context.waker().clone());
                    Poll::Pending
                })),
            );
        }
        let next = || {
            let task = tasks.next(|_, position| [(position >> 32) as u32, 0, 0, 0])?;
            let number = task.metadata().number;
            task.run();
            Some(number)
        };
        assert_eq!([next(), next(), next()], [Some(0), Some(1), None]);

        let [one, two] = &std::mem::take(&mut *wakers.borrow_mut())[..] else {
            panic!("both tasks should have stored a waker")
        };
        let (one, two) = (one.clone(), two.clone());
        one.wake_by_ref();
        two.wake_by_ref();
        one.wake_by_ref();
        assert_eq!(next(), Some(0));
        two.wake_by_ref();
        assert_eq!([next(), next()], [Some(1), None], "waking a queued task should not queue it twice");
        two.wake_by_ref();
        assert_eq!([next(), next()], [Some(1), None]);
    }

    #[test]
    fn two_simulations_on_one_thread_do_not_share_tasks() {
        let (one, other) = (TaskExecutor::default(), TaskExecutor::default());
        one.spawn(0, 1, Box::pin(std::future::ready(())));
        other.spawn(0, 2, Box::pin(std::future::ready(())));
        let next = |tasks: &TaskExecutor| tasks.next(|_, _| [0; 4]).map(|task| task.metadata().number);
        assert_eq!([next(&one), next(&one)], [Some(1), None]);
        drop(one.end(None));
        assert_eq!([next(&other), next(&other)], [Some(2), None]);
    }

    /// Covers sleeping tasks, woken tasks and tasks in the current batch.
    #[test]
    fn crash_drops_all_tasks_of_its_endpoint() {
        struct DropCounter(Rc<Cell<u32>>);
        impl Drop for DropCounter {
            fn drop(&mut self) {
                self.0.set(self.0.get() + 1);
            }
        }
        let (tasks, dropped) = (TaskExecutor::default(), Rc::new(Cell::new(0)));
        let spawn = |endpoint, number| {
            let own = DropCounter(Rc::clone(&dropped));
            let task = async move {
                let _own = own;
                std::future::pending::<()>().await;
            };
            tasks.spawn(endpoint, number, Box::pin(task));
        };
        let next = || tasks.next(|_, position| [(position >> 32) as u32, 0, 0, 0]);
        (0..3).for_each(|number| spawn(0, number));
        spawn(1, 3);
        next().expect("a spawned task should be ready").run();
        spawn(0, 4);
        drop(tasks.end(Some(0)));
        assert_eq!(dropped.get(), 4);
        assert_eq!(
            next().map(|task| task.metadata().endpoint),
            Some(1),
            "the other endpoint's task should survive"
        );
        assert!(next().is_none());
    }
}
