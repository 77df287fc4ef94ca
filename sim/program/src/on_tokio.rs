//! Runs services written for tokio on tokio's own runtime, in simulated time.
//!
//! One runtime has the tasks of all machines, and its clock is paused. When no task is ready, the clock moves to the next timer of
//! the runtime or to the next event of the world, whichever comes first. So nothing ticks, and an idle cluster costs nothing.
//!
//! - Tokio's timers fire up to two milliseconds late, as on a real machine, because deadlines and waits are rounded to
//!   whole milliseconds. All machines share this clock, and clock faults do not affect it.
//! - A task inherits its machine from the task that spawned it. After a crash, none of the machine's tasks runs again
//!   ([`Orphan`]). The tasks of a paused machine keep running, but their sends are deferred.
//! - `select!` draws from the seed. Like the rest, this needs the hooks that tokio has under `--cfg tokio_unstable`.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use contract::{Seed, Time};
use sim::{Event, World};
use tokio::runtime::{Builder, Handle, LocalOptions, LocalRuntime};
use tokio::task::{AbortHandle, Id, spawn_local};
use tokio::time::{Instant, Sleep};

use crate::collections::HashMap;
use crate::machine::Node;
use crate::packet::Packet;
use crate::task::{look_after, running};

type Work = Pin<Box<dyn Future<Output = ()>>>;
/// The abort handles of one machine's tasks. They are independent of the tasks' types.
type Begun = Rc<RefCell<Vec<AbortHandle>>>;

/// The tasks given to a machine directly, excluding those that they spawn through tokio.
#[derive(Debug, Default)]
pub(crate) struct Tasks {
    arrivals: Rc<Arrivals>,
    begun: Begun,
    has_crashed: Cell<bool>,
}

/// Unwinds from tokio's hook before a task of a crashed machine is polled.
///
/// Only a task's handle can abort it, and the program holds that. But tokio has taken the task off its queue when it calls the
/// hook, and still counts it as notified (`Context::run_task` in its `scheduler/current_thread`). So no waker queues it again, and
/// it is dropped with the runtime. The test `a_crash_ends_spawned_tasks` holds tokio to this.
struct Orphan;

/// Tasks spawned while the runtime was not running, with their owners.
#[derive(Default)]
pub(crate) struct Arrivals {
    tasks: RefCell<Vec<(Begun, Work)>>,
    /// The runtime is shutting down. It drops its tasks in any order, so their sends must be discarded.
    is_over: Cell<bool>,
}

impl Tasks {
    pub(crate) fn new(arrivals: &Rc<Arrivals>) -> Self {
        Self { arrivals: Rc::clone(arrivals), ..Self::default() }
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        if Handle::try_current().is_ok() {
            begin(&self.begun, task);
        } else {
            self.arrivals.tasks.borrow_mut().push((Rc::clone(&self.begun), Box::pin(task)));
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.arrivals.is_over.get()
    }

    /// Aborts the tasks.
    pub(crate) fn end(&self) {
        self.has_crashed.set(true);
        self.begun.take().iter().for_each(AbortHandle::abort);
    }
}

fn begin(begun: &RefCell<Vec<AbortHandle>>, task: impl Future<Output = ()> + 'static) {
    let begun = &mut *begun.borrow_mut();
    if begun.len() == begun.capacity() {
        begun.retain(|task| !task.is_finished());
        begun.reserve(begun.len() + 1);
    }
    let task = spawn_local(task).abort_handle();
    // It knows its machine itself, and its handle ends it.
    with_pace(|pace| drop(pace.owners.borrow_mut().remove(&task.id())));
    begun.push(task);
}

impl fmt::Debug for Arrivals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Arrivals({})", self.tasks.borrow().len())
    }
}

thread_local! {
    /// The pace of the running runtime, for its hooks.
    static PACE: RefCell<Option<Rc<Pace>>> = const { RefCell::new(None) };
}

fn with_pace(work: impl FnOnce(&Pace)) {
    PACE.with_borrow(|pace| pace.as_deref().map(work));
}

/// Tokio's runtime in a world.
pub struct Runtime {
    tokio: LocalRuntime,
    pace: Rc<Pace>,
    /// A program has started a thread.
    left_the_thread: Arc<AtomicBool>,
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.pace.arrivals.is_over.set(true);
    }
}

/// Keeps tokio's clock and the world's clock in step.
struct Pace {
    world: World<Packet>,
    arrivals: Rc<Arrivals>,
    /// The machine of each task spawned through tokio.
    owners: RefCell<HashMap<Id, Node>>,
    /// The time up to which the world may advance.
    until: Cell<Time>,
    /// Tokio's time when the world began.
    origin: Instant,
    stage: Cell<Stage>,
    /// Fires before the world's next event.
    alarm: RefCell<Pin<Box<Sleep>>>,
    /// Schedules another call of [`Pace::poll`].
    waker: RefCell<Waker>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Begins,
    /// Tasks are ready, or may be.
    Works,
    /// No task is ready.
    Idles,
    /// Time may advance to this point, the world's next event.
    Waits(Time),
}

impl Runtime {
    pub(crate) fn new(world: &World<Packet>, seed: Seed, arrivals: Rc<Arrivals>) -> Self {
        let left_the_thread = Arc::new(AtomicBool::new(false));
        let left = Arc::clone(&left_the_thread);
        let mut builder = Builder::new_current_thread();
        builder.enable_time().start_paused(true);
        builder.on_thread_start(move || left.store(true, Ordering::Relaxed));
        builder.on_thread_park(|| with_pace(Pace::about_to_wait));
        builder.on_thread_unpark(|| with_pace(Pace::has_waited));
        follow(&mut builder, seed);
        let tokio = builder.build_local(LocalOptions::default()).expect("it needs nothing of the system");
        let (origin, alarm) = {
            let _context = tokio.enter();
            (Instant::now(), Box::pin(tokio::time::sleep(Duration::ZERO)))
        };
        let pace = Pace {
            world: world.clone(),
            arrivals,
            owners: RefCell::default(),
            until: Cell::new(Time::ZERO),
            origin,
            stage: Cell::new(Stage::Begins),
            alarm: RefCell::new(alarm),
            waker: RefCell::new(Waker::noop().clone()),
        };
        Self { tokio, pace: Rc::new(pace), left_the_thread }
    }

    /// Advances to the next event that the caller must dispatch, as [`World::next`] does.
    ///
    /// # Panics
    /// If a program started a thread.
    pub fn next(&self, until: Time) -> Option<Event<Packet>> {
        let world = &self.pace.world;
        loop {
            self.work(until);
            let at = world.next_at().map_or(until, |at| at.min(until));
            // What happens without an event for the caller may wake tasks.
            match world.next(at) {
                None if at < until => {}
                event => return event,
            }
        }
    }

    /// Runs all tasks that are ready, or become ready before the world's next event.
    fn work(&self, until: Time) {
        struct Out;
        impl Drop for Out {
            fn drop(&mut self) {
                PACE.take();
            }
        }
        self.pace.until.set(until);
        PACE.set(Some(Rc::clone(&self.pace)));
        let _out = Out;
        let run = || {
            self.pace.stage.set(Stage::Begins);
            self.tokio.block_on(std::future::poll_fn(|context| self.pace.poll(context)));
        };
        while let Err(unwound) = catch_unwind(AssertUnwindSafe(run)) {
            if !unwound.is::<Orphan>() {
                resume_unwind(unwound);
            }
        }
        assert!(
            !self.left_the_thread.load(Ordering::Relaxed),
            "a program runs something in a thread of its own, by `spawn_blocking` or `tokio::fs`: no seed decides when that ends. \
             Take `seedbed::fs` for files"
        );
    }
}

impl Pace {
    /// Tokio's current time, expressed as world time.
    fn shown(&self) -> Time {
        Time((Instant::now() - self.origin).as_nanos() as u64)
    }

    /// The time up to which the clock may advance.
    fn limit(&self) -> Time {
        let until = self.until.get();
        self.world.next_at().map_or(until, |next| next.min(until))
    }

    fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        match self.stage.get() {
            Stage::Begins => {
                self.waker.borrow_mut().clone_from(context.waker());
                let behind = self.world.now().since(self.shown());
                if !behind.is_zero() {
                    // It moves the clock when it is polled first. Then it only yields, by which timers that are due are looked at.
                    let _ = pin!(tokio::time::advance(behind)).poll(&mut Context::from_waker(Waker::noop()));
                }
            }
            Stage::Works => return Poll::Pending,
            Stage::Waits(_) if self.alarm.borrow_mut().as_mut().poll(context).is_pending() => {
                return Poll::Pending;
            }
            // Others may have woken at the same moment.
            Stage::Waits(_) => {}
            Stage::Idles if !self.arrivals.tasks.borrow().is_empty() => {}
            Stage::Idles => {
                let limit = self.limit();
                // The alarm rings at whole milliseconds of tokio's clock, which then is as much beyond one as now.
                let ahead = limit.since(self.world.now()).as_millis() as u64;
                if ahead == 0 {
                    return Poll::Ready(());
                }
                let whole = (self.shown().0 / 1_000_000 + ahead) * 1_000_000;
                let alarm = &mut *self.alarm.borrow_mut();
                alarm.as_mut().reset(self.origin + Duration::from_nanos(whole));
                self.stage.set(Stage::Waits(limit));
                return alarm.as_mut().poll(context);
            }
        }
        self.stage.set(Stage::Works);
        let arrivals = self.arrivals.tasks.take();
        arrivals.into_iter().for_each(|(begun, task)| begin(&begun, task));
        Poll::Pending
    }

    /// Called when no task is ready. If time must not advance, wakes the runtime so that it does not park.
    fn about_to_wait(&self) {
        let may_wait = match self.stage.get() {
            Stage::Waits(limit) => self.limit() == limit && self.arrivals.tasks.borrow().is_empty(),
            Stage::Begins | Stage::Works | Stage::Idles => false,
        };
        if !may_wait {
            self.stage.set(Stage::Idles);
            self.waker.borrow().wake_by_ref();
        }
    }

    /// Tokio's clock may have moved on.
    fn has_waited(&self) {
        if let Stage::Waits(_) = self.stage.get() {
            let now = self.shown();
            if now > self.world.now() {
                self.world.wait_until(now);
            }
        }
    }
}

/// Installs the hooks that track tasks, and seeds tokio's random generator.
#[cfg(tokio_unstable)]
fn follow(builder: &mut Builder, seed: Seed) {
    use tokio::runtime::{RngSeed, UnhandledPanic};

    builder.rng_seed(RngSeed::from_bytes(&seed.0.to_le_bytes()));
    builder.unhandled_panic(UnhandledPanic::ShutdownRuntime);
    builder.on_task_spawn(|task| {
        with_pace(|pace| {
            if let Some(node) = running() {
                pace.owners.borrow_mut().insert(task.id(), node);
            }
        });
    });
    builder.on_before_task_poll(|task| {
        with_pace(|pace| {
            let owner = pace.owners.borrow().get(&task.id()).cloned();
            if owner.iter().flat_map(|node| &node.0.tokio).any(|tasks| tasks.has_crashed.get()) {
                resume_unwind(Box::new(Orphan));
            }
            look_after(owner);
        });
    });
    builder.on_task_terminate(|task| {
        with_pace(|pace| {
            let gone = pace.owners.borrow_mut().remove(&task.id());
            drop(gone);
        });
    });
}

#[cfg(not(tokio_unstable))]
fn follow(_: &mut Builder, _: Seed) {
    panic!(
        "services written for tokio need its hooks, which it has with a flag of the compiler. Write into `.cargo/config.toml` of \
         your crate:\n\n[build]\nrustflags = [\"--cfg\", \"tokio_unstable\"]\n"
    );
}

impl fmt::Debug for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runtime").field("world", &self.pace.world).finish_non_exhaustive()
    }
}
