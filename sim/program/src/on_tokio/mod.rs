//! Runs services written for tokio on tokio's own runtime, in simulated time.
//!
//! One runtime has the tasks of all machines, and its clock is paused. When no task is ready, the clock moves to the next timer of
//! the runtime or to the next event of the world, whichever comes first. So nothing ticks, and an idle cluster costs nothing.
//!
//! - Tokio's timers fire up to two milliseconds late, as on a real machine, because deadlines and waits are rounded to
//!   whole milliseconds. All machines share this clock, and clock faults do not affect it.
//! - A task inherits its machine from the task that spawned it. After a crash, none of the machine's tasks runs again
//!   ([`CrashPanicPayload`]). The tasks of a paused machine keep running, but their sends are deferred.
//! - `select!` draws from the seed. Like the rest, this needs the hooks that tokio has under `--cfg tokio_unstable`.

mod batch;
mod blocking_pool;

use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use contract::{Seed, Time};
use sim::{Event, World};
use tokio::runtime::{Builder, Handle, LocalOptions, LocalRuntime};
use tokio::task::{AbortHandle, Id, spawn_local};
use tokio::time::{Instant, Sleep};

use self::batch::Batch;
use self::blocking_pool::BlockingPool;
use crate::collections::HashMap;
use crate::intercept::thread::{Clocks, fix_clocks};
use crate::machine::Machine;
use crate::packet::Packet;
use crate::task::BoxedTask;
use crate::task::{running, set_current};

/// The abort handles of one machine's tasks. They are independent of the tasks' types.
type AbortHandles = Rc<RefCell<Vec<AbortHandle>>>;

/// The tasks given to a machine directly, excluding those that they spawn through tokio.
#[derive(Debug, Default)]
pub(crate) struct MachineTasks {
    spawn_queue: Rc<SpawnQueue>,
    handles: AbortHandles,
    has_crashed: Cell<bool>,
}

/// Unwinds from tokio's hook before a task of a crashed machine is polled.
///
/// Only a task's handle can abort it, and the program holds that. But tokio has taken the task off its queue when it calls the
/// hook, and still counts it as notified (`Context::run_task` in its `scheduler/current_thread`). So no waker queues it again, and
/// it is dropped with the runtime. The test `crash_stops_spawned_tokio_tasks` checks that tokio behaves like this.
struct CrashPanicPayload;

/// Unwinds from tokio's hook after a task has panicked. Tokio's own way to stop drops all tasks within the poll. Their
/// destructors then cause further panics, and send in an order that no seed decides.
struct TaskPanicPayload;

/// Tasks spawned while the runtime was not running, with their owners.
#[derive(Default)]
pub(crate) struct SpawnQueue {
    tasks: RefCell<Vec<(AbortHandles, BoxedTask)>>,
    /// The runtime is shutting down. It drops its tasks in any order, so their sends must be discarded.
    is_over: Cell<bool>,
}

impl MachineTasks {
    pub(crate) fn new(spawn_queue: &Rc<SpawnQueue>) -> Self {
        Self { spawn_queue: Rc::clone(spawn_queue), ..Self::default() }
    }

    pub(crate) fn spawn(&self, task: BoxedTask) {
        if Handle::try_current().is_ok() {
            spawn_tracked(&self.handles, task);
        } else {
            self.spawn_queue.tasks.borrow_mut().push((Rc::clone(&self.handles), task));
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.spawn_queue.is_over.get()
    }

    /// Aborts the tasks.
    pub(crate) fn end(&self) {
        self.has_crashed.set(true);
        self.handles.take().iter().for_each(AbortHandle::abort);
    }
}

fn spawn_tracked(handles: &RefCell<Vec<AbortHandle>>, task: BoxedTask) {
    let handles = &mut *handles.borrow_mut();
    // Prune finished tasks only when the vector is full, so that spawning takes amortised constant time.
    if handles.len() == handles.capacity() {
        handles.retain(|task| !task.is_finished());
        handles.reserve(handles.len() + 1);
    }
    let task = spawn_local(task).abort_handle();
    // Tokio's hooks look up a task's machine in `owners`. This task needs no entry there: it sets the current machine
    // itself, and a crash aborts it through `handles`.
    with_clock_sync(|clock_sync| drop(clock_sync.owners.borrow_mut().remove(&task.id())));
    handles.push(task);
}

impl fmt::Debug for SpawnQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Arrivals({})", self.tasks.borrow().len())
    }
}

thread_local! {
    /// The clock synchroniser of the running runtime, for its hooks.
    static CLOCK_SYNC: RefCell<Option<Rc<ClockSync>>> = const { RefCell::new(None) };
}

fn with_clock_sync(work: impl FnOnce(&ClockSync)) {
    CLOCK_SYNC.with_borrow(|clock_sync| clock_sync.as_deref().map(work));
}

/// Tells the runtime of a panic on this thread. Tokio catches it, so a panic hook must call this.
pub fn note_panic() {
    // The hook may run while the thread exits.
    let _ =
        CLOCK_SYNC.try_with(|clock_sync| clock_sync.borrow().iter().for_each(|it| it.has_panicked.set(true)));
}

/// Tokio's runtime in a world.
pub struct Runtime {
    tokio: LocalRuntime,
    clock_sync: Rc<ClockSync>,
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.clock_sync.spawn_queue.is_over.set(true);
    }
}

/// Keeps tokio's clock and the world's clock in step.
struct ClockSync {
    world: World<Packet>,
    spawn_queue: Rc<SpawnQueue>,
    /// The machine of each task spawned through tokio.
    owners: RefCell<HashMap<Id, Machine>>,
    /// The time up to which the world may advance.
    until: Cell<Time>,
    /// Tokio's time when the world began.
    origin: Instant,
    state: Cell<RuntimeState>,
    /// Fires before the world's next event.
    alarm: RefCell<Pin<Box<Sleep>>>,
    /// Schedules another call of [`ClockSync::poll`].
    waker: RefCell<Waker>,
    blocking_pool: BlockingPool,
    batch: Batch,
    /// Whether the task that is being polled has panicked, and whether it has ended.
    has_panicked: Cell<bool>,
    has_ended: Cell<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RuntimeState {
    Starting,
    /// Tasks are ready, or may be.
    Running,
    /// No task is ready.
    Idle,
    /// Time may advance to this point, the world's next event.
    Waiting(Time),
}

impl Runtime {
    pub(crate) fn new(world: &World<Packet>, seed: Seed, spawn_queue: Rc<SpawnQueue>) -> Self {
        let mut builder = Builder::new_current_thread();
        builder.enable_time().start_paused(true);
        let blocking_pool = BlockingPool::install(&mut builder);
        builder.on_thread_park(|| with_clock_sync(ClockSync::about_to_wait));
        builder.on_thread_unpark(|| with_clock_sync(ClockSync::has_waited));
        install_hooks(&mut builder, seed);
        // Tokio takes the origin of its clock from the standard one.
        fix_clocks(Some(Clocks::default()));
        let tokio = builder
            .build_local(LocalOptions::default())
            .expect("building a tokio runtime without I/O drivers cannot fail");
        fix_clocks(None);
        let (origin, alarm) = {
            let _context = tokio.enter();
            (Instant::now(), Box::pin(tokio::time::sleep(Duration::ZERO)))
        };
        let clock_sync = ClockSync {
            world: world.clone(),
            spawn_queue,
            owners: RefCell::default(),
            until: Cell::new(Time::ZERO),
            origin,
            state: Cell::new(RuntimeState::Starting),
            alarm: RefCell::new(alarm),
            waker: RefCell::new(Waker::noop().clone()),
            blocking_pool,
            batch: Batch::new(tokio.metrics()),
            has_panicked: Cell::new(false),
            has_ended: Cell::new(false),
        };
        Self { tokio, clock_sync: Rc::new(clock_sync) }
    }

    /// Advances to the next event that the caller must dispatch, as [`World::next`] does.
    ///
    /// # Panics
    /// If a task panics.
    pub fn next(&self, until: Time) -> Option<Event<Packet>> {
        let world = &self.clock_sync.world;
        loop {
            self.work(until);
            if let Some(event) = self.clock_sync.batch.end() {
                return Some(event);
            }
            let at = world.next_at().map_or(until, |at| at.min(until));
            // `world.next` can wake tasks without returning an event, for example when a disk request completes. In
            // that case, loop to run those tasks.
            match world.next(at) {
                None if at < until => {}
                event => return event,
            }
        }
    }

    /// Runs all tasks that are ready, or become ready before the world's next event.
    fn work(&self, until: Time) {
        struct ClearClockSyncOnDrop;
        impl Drop for ClearClockSyncOnDrop {
            fn drop(&mut self) {
                CLOCK_SYNC.take();
            }
        }
        self.clock_sync.until.set(until);
        CLOCK_SYNC.set(Some(Rc::clone(&self.clock_sync)));
        let _guard = ClearClockSyncOnDrop;
        let run = || {
            self.clock_sync.state.set(RuntimeState::Starting);
            self.tokio.block_on(std::future::poll_fn(|context| self.clock_sync.poll(context)));
        };
        while let Err(unwound) = catch_unwind(AssertUnwindSafe(run)) {
            if !unwound.is::<CrashPanicPayload>() {
                resume_unwind(unwound);
            }
        }
    }
}

impl ClockSync {
    /// Tokio's current time, expressed as world time.
    fn tokio_now(&self) -> Time {
        Time((Instant::now() - self.origin).as_nanos() as u64)
    }

    /// The time up to which the clock may advance.
    fn limit(&self) -> Time {
        let until = if self.batch.has_event() { self.world.now() } else { self.until.get() };
        self.world.next_at().map_or(until, |next| next.min(until))
    }

    fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        match self.state.get() {
            RuntimeState::Starting => {
                self.waker.borrow_mut().clone_from(context.waker());
                advance_clock(self.world.now().since(self.tokio_now()));
            }
            RuntimeState::Running => return Poll::Pending,
            RuntimeState::Waiting(_) if self.alarm.borrow_mut().as_mut().poll(context).is_pending() => {
                return Poll::Pending;
            }
            // Our `alarm` timer has fired. The program's timers may have fired at the same instant, so run the tasks
            // again.
            RuntimeState::Waiting(_) => {}
            RuntimeState::Idle if !self.spawn_queue.tasks.borrow().is_empty() => {}
            RuntimeState::Idle => {
                let limit = self.limit();
                // Tokio's timers fire at whole milliseconds. Round the wait down, so that the alarm does not fire after
                // the world's next event.
                let ahead = limit.since(self.world.now()).as_millis() as u64;
                if ahead == 0 {
                    return Poll::Ready(());
                }
                let whole = (self.tokio_now().0 / 1_000_000 + ahead) * 1_000_000;
                let alarm = &mut *self.alarm.borrow_mut();
                alarm.as_mut().reset(self.origin + Duration::from_nanos(whole));
                self.state.set(RuntimeState::Waiting(limit));
                return alarm.as_mut().poll(context);
            }
        }
        self.state.set(RuntimeState::Running);
        let spawn_queue = self.spawn_queue.tasks.take();
        spawn_queue.into_iter().for_each(|(handles, task)| spawn_tracked(&handles, task));
        Poll::Pending
    }

    /// Called when no task is ready. If time must not advance, wakes the runtime so that it does not park.
    fn about_to_wait(&self) {
        let may_wait = match self.state.get() {
            RuntimeState::Waiting(limit) => {
                self.limit() == limit && self.spawn_queue.tasks.borrow().is_empty()
            }
            RuntimeState::Starting | RuntimeState::Running | RuntimeState::Idle => false,
        };
        if !may_wait {
            self.state.set(RuntimeState::Idle);
            self.waker.borrow().wake_by_ref();
        }
    }

    /// Tokio's clock may have moved on.
    fn has_waited(&self) {
        if let RuntimeState::Waiting(_) = self.state.get() {
            let now = self.tokio_now();
            if now > self.world.now() {
                self.world.wait_until(now);
            }
        }
    }
}

fn advance_clock(by: Duration) {
    if !by.is_zero() {
        // One poll is enough: `advance` moves the clock on its first poll, and afterwards only yields.
        let _ = pin!(tokio::time::advance(by)).poll(&mut Context::from_waker(Waker::noop()));
    }
}

/// Installs the hooks that track tasks, and seeds tokio's random generator.
#[cfg(tokio_unstable)]
fn install_hooks(builder: &mut Builder, seed: Seed) {
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.0.to_le_bytes()));
    builder.on_task_spawn(|task| {
        with_clock_sync(|clock_sync| {
            if let Some(node) = running() {
                clock_sync.owners.borrow_mut().insert(task.id(), node.machine());
            }
        });
    });
    builder.on_before_task_poll(|task| {
        with_clock_sync(|clock_sync| {
            let owner = clock_sync.owners.borrow().get(&task.id()).cloned();
            if owner.iter().flat_map(|machine| &machine.0.tokio).any(|tasks| tasks.has_crashed.get()) {
                resume_unwind(Box::new(CrashPanicPayload));
            }
            clock_sync.has_panicked.set(false);
            clock_sync.has_ended.set(false);
            set_current(owner);
        });
    });
    builder.on_after_task_poll(|_| {
        with_clock_sync(|clock_sync| {
            clock_sync.blocking_pool.finish_work();
            // A task that goes on has caught its panic.
            if clock_sync.has_panicked.get() && clock_sync.has_ended.get() {
                resume_unwind(Box::new(TaskPanicPayload));
            }
            set_current(None);
            clock_sync.continue_batch();
        });
    });
    builder.on_task_terminate(|task| {
        with_clock_sync(|clock_sync| {
            let gone = clock_sync.owners.borrow_mut().remove(&task.id());
            clock_sync.has_ended.set(true);
            drop(gone);
        });
    });
}

#[cfg(not(tokio_unstable))]
fn install_hooks(_: &mut Builder, _: Seed) {
    panic!(
        "services written for tokio need its task hooks, which a compiler flag enables. Add this to your crate's \
         `.cargo/config.toml`:\n\n[build]\nrustflags = [\"--cfg\", \"tokio_unstable\"]\n"
    );
}

impl fmt::Debug for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runtime").field("world", &self.clock_sync.world).finish_non_exhaustive()
    }
}
