//! The executor: single-threaded, and in an order drawn from the seed.
//!
//! Tasks that are ready together form a batch. Each draws a rank at (time, task, run count) under its endpoint's key,
//! and the batch runs in rank order. Tasks that become ready meanwhile wait for the next batch. Futures are polled and
//! dropped outside any borrow of the world's state, so they may spawn, send, write or crash their own node.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::mem::ManuallyDrop;
use std::ptr;
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, RawWaker, RawWakerVTable, Waker};

use contract::BoxedFuture;

thread_local! {
    static TASKS: Rc<RefCell<TaskTable>> = Rc::default();
}

/// A number that no other world or task of the process has. It must not affect a run.
fn serial_number() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    NEXT.fetch_add(1, Relaxed)
}

/// A serial number, and below it the task's slot. It finds nothing once the task has ended, or on another thread.
///
/// A waker is just this number. So it needs neither a reference count nor an atomic instruction, as general executors do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TaskId(usize);

impl TaskId {
    /// 24 bits on a machine of 64.
    const SLOT_BITS: u32 = usize::BITS / 4 + 8;

    fn new(slot: usize) -> Self {
        assert!(slot >> Self::SLOT_BITS == 0, "a run may have at most {slot} tasks at once");
        Self(serial_number() << Self::SLOT_BITS | slot)
    }

    #[inline]
    fn slot(self) -> usize {
        self.0 % (1 << Self::SLOT_BITS)
    }

    #[inline]
    #[expect(unsafe_code, reason = "the block has its proof")]
    fn waker(self) -> Waker {
        static VTABLE: RawWakerVTable =
            RawWakerVTable::new(|id| RawWaker::new(id, &VTABLE), wake, wake, |_| ());
        fn wake(id: *const ()) {
            // The table is already destroyed if the thread is exiting.
            let _ = TASKS.try_with(|table| table.borrow_mut().wake(TaskId(id.addr())));
        }
        // SAFETY: the pointer is only a number, and owns nothing. All four functions are safe for any number on any thread.
        unsafe { Waker::new(ptr::without_provenance(self.0), &VTABLE) }
    }
}

/// A task's future. It is boxed, so that the executor is compiled once and not for each `async` block of its users.
pub(crate) type BoxedTask = BoxedFuture<'static, ()>;

struct Task {
    id: TaskId,
    world: usize,
    endpoint: u32,
    /// Which of its endpoint's tasks, in order of spawning.
    number: u32,
    runs: u32,
    /// Whether it is woken, or in a batch.
    is_ready: bool,
    /// `None` while it is polled.
    future: Option<BoxedTask>,
}

/// The tasks of all worlds on one thread.
#[derive(Default)]
struct TaskTable {
    slots: Vec<Option<Task>>,
    free: Vec<usize>,
    woken: Vec<TaskId>,
}

impl TaskTable {
    #[inline]
    fn find(&mut self, id: TaskId) -> Option<&mut Task> {
        self.slots.get_mut(id.slot())?.as_mut().filter(|task| task.id == id)
    }

    #[inline]
    fn wake(&mut self, id: TaskId) {
        if self.find(id).is_some_and(|task| !std::mem::replace(&mut task.is_ready, true)) {
            self.woken.push(id);
        }
    }

    /// Takes a task out of the table, and out of no list.
    fn remove(&mut self, id: TaskId) -> Option<Task> {
        self.find(id)?;
        self.free.push(id.slot());
        self.slots[id.slot()].take()
    }
}

#[inline]
fn listed(slots: &[Option<Task>], id: TaskId) -> &Task {
    slots[id.slot()].as_ref().expect("a task leaves every list when it ends")
}

/// A task whose turn has come.
pub(crate) struct ReadyTask<'a> {
    pub(crate) endpoint: u32,
    pub(crate) number: u32,
    future: BoxedTask,
    removal: Removal<'a>,
}

/// Removes a task that has ended or panicked.
struct Removal<'a> {
    table: &'a RefCell<TaskTable>,
    id: TaskId,
}

impl Drop for Removal<'_> {
    fn drop(&mut self) {
        let table = &mut *self.table.borrow_mut();
        if table.remove(self.id).is_some_and(|task| task.is_ready) {
            table.woken.retain(|id| *id != self.id);
        }
    }
}

impl ReadyTask<'_> {
    #[inline]
    pub(crate) fn run(self) {
        let Self { mut future, removal, .. } = self;
        let waker = ManuallyDrop::new(removal.id.waker());
        // A task that has crashed its own node is gone from the table.
        if future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending()
            && let Some(task) = removal.table.borrow_mut().find(removal.id)
        {
            task.future = Some(future);
            std::mem::forget(removal);
        }
    }
}

pub(crate) struct TaskExecutor {
    table: Rc<RefCell<TaskTable>>,
    world: usize,
    /// Last first.
    batch: RefCell<Vec<TaskId>>,
}

impl Default for TaskExecutor {
    fn default() -> Self {
        Self { table: TASKS.with(Rc::clone), world: serial_number(), batch: RefCell::default() }
    }
}

impl Drop for TaskExecutor {
    fn drop(&mut self) {
        drop(self.end(None));
    }
}

impl TaskExecutor {
    /// Adds a task, ready to run.
    pub(crate) fn spawn(&self, endpoint: u32, number: u32, future: BoxedTask) {
        let (world, future) = (self.world, Some(future));
        let TaskTable { slots, free, woken } = &mut *self.table.borrow_mut();
        let id = TaskId::new(free.pop().unwrap_or_else(|| {
            slots.push(None);
            slots.len() - 1
        }));
        slots[id.slot()] = Some(Task { id, world, endpoint, number, runs: 0, is_ready: true, future });
        woken.push(id);
    }

    /// Whether nothing is ready, in any world of the thread.
    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.table.borrow().woken.is_empty()
    }

    /// Takes out the next task to run. `rank` draws the position of a task in its batch.
    #[inline]
    pub(crate) fn next(&self, rank: impl Fn(u32, u64) -> [u32; 4]) -> Option<ReadyTask<'_>> {
        let (table, batch) = (&mut *self.table.borrow_mut(), &mut *self.batch.borrow_mut());
        let id = batch.pop().or_else(|| match table.woken[..] {
            [] => None,
            // Most events wake one task, and that needs no rank.
            [id] if self.may_run(listed(&table.slots, id)) => table.woken.pop(),
            _ => self.begin_batch(table, batch, rank),
        })?;
        let task = table.find(id).expect("a task leaves every list when it ends");
        (task.runs, task.is_ready) = (task.runs.wrapping_add(1), false);
        let future = task.future.take().expect("a task in a batch is not being polled");
        Some(ReadyTask {
            endpoint: task.endpoint,
            number: task.number,
            future,
            removal: Removal { table: &self.table, id },
        })
    }

    /// A task may wake itself and then run the world's other tasks, from within its own poll.
    #[inline]
    fn may_run(&self, task: &Task) -> bool {
        task.world == self.world && task.future.is_some()
    }

    /// Moves this world's woken tasks into the batch, and returns the first.
    #[inline(never)]
    fn begin_batch(
        &self,
        TaskTable { slots, woken, .. }: &mut TaskTable,
        batch: &mut Vec<TaskId>,
        rank: impl Fn(u32, u64) -> [u32; 4],
    ) -> Option<TaskId> {
        batch.extend(woken.extract_if(.., |id| self.may_run(listed(slots, *id))));
        batch.sort_by_cached_key(|id| {
            let Task { endpoint, number, runs, .. } = *listed(slots, *id);
            Reverse(rank(endpoint, u64::from(number) << 32 | u64::from(runs)))
        });
        batch.pop()
    }

    /// Cancels all tasks of an endpoint, or of all endpoints. The caller must drop the result outside every borrow.
    #[must_use]
    pub(crate) fn end(&self, endpoint: Option<u32>) -> Vec<BoxedTask> {
        let is_over = |task: &Task| task.world == self.world && endpoint.is_none_or(|it| it == task.endpoint);
        let table = &mut *self.table.borrow_mut();
        let mut ended = Vec::new();
        for ready in [&mut *self.batch.borrow_mut(), &mut table.woken] {
            ended.extend(ready.extract_if(.., |id| is_over(listed(&table.slots, *id))));
        }
        // Slots depend on the thread's earlier runs, and the order of destructors must not.
        let mut waiting =
            Vec::from_iter(table.slots.iter().flatten().filter(|it| is_over(it) && !it.is_ready));
        waiting.sort_by_key(|task| (task.endpoint, task.number));
        ended.extend(waiting.iter().map(|task| task.id));
        ended.into_iter().filter_map(|id| table.remove(id)?.future).collect()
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
            let number = task.number;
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
    fn waker_of_an_ended_task_does_not_wake_the_next_task_in_its_slot() {
        let (tasks, kept) = (TaskExecutor::default(), Rc::new(RefCell::new(Vec::new())));
        for result in [Poll::Ready(()), Poll::Pending] {
            let kept = Rc::clone(&kept);
            let task = poll_fn(move |context| {
                kept.borrow_mut().push(context.waker().clone());
                kept.borrow()[0].wake_by_ref();
                result
            });
            tasks.spawn(0, 0, Box::pin(task));
            tasks.next(|_, _| [0; 4]).expect("a spawned task should be ready").run();
            assert!(tasks.is_idle(), "after the task that is {result:?}");
        }
    }

    #[test]
    fn two_simulations_on_one_thread_do_not_share_tasks() {
        let (one, other) = (TaskExecutor::default(), TaskExecutor::default());
        one.spawn(0, 1, Box::pin(std::future::ready(())));
        other.spawn(0, 2, Box::pin(std::future::ready(())));
        let next = |tasks: &TaskExecutor| tasks.next(|_, _| [0; 4]).map(|task| task.number);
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
        assert_eq!(next().map(|task| task.endpoint), Some(1), "the other endpoint's task should survive");
        assert!(next().is_none());
    }
}
