//! The clocks of a machine, and waits for them. Times are nanoseconds.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use program::Node;
use program::time::{Instant, Sleep, sleep};

use crate::kernel::Kernel;
use crate::thread::Thread;

/// The monotonic clock at the start of a run. Some programs take zero for "never".
const UPTIME_NANOS: u64 = 1_000_000_000_000;
/// The unit of times(2) and of `/proc`: `USER_HZ` is 100.
pub(crate) const TICK_NANOS: u64 = 10_000_000;

/// The end of a wait.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deadline {
    Monotonic(u64),
    /// A jump of the wall clock moves it.
    Wall(u64),
}

/// Polls for a deadline.
#[derive(Default)]
pub(crate) struct Countdown(Option<(u64, Sleep)>);

impl Countdown {
    /// Whether the deadline has passed. If not, the task is woken when it does. A jump of the clock needs another poll.
    pub(crate) fn is_over(&mut self, kernel: &Kernel, deadline: Deadline, context: &mut Context<'_>) -> bool {
        let due = match deadline {
            Deadline::Monotonic(time) => time,
            Deadline::Wall(time) => kernel.now() + time.saturating_sub(kernel.wall()),
        };
        self.0.take_if(|(known, _)| *known != due);
        while kernel.now() < due {
            let (_, sleep) = self.0.get_or_insert_with(|| (due, kernel.sleep_until(due)));
            if Pin::new(sleep).poll(context).is_pending() {
                return false;
            }
            // A sleep ends too early if the clock has slowed meanwhile. The rest then needs a new one.
            self.0 = None;
        }
        true
    }
}

impl Kernel {
    /// The monotonic clock of guests.
    pub(crate) fn now(&self) -> u64 {
        self.latest_reading.get().max(machine_time())
    }

    /// The wall clock of guests. It is as far ahead of the machine's as the monotonic one.
    pub(crate) fn wall(&self) -> u64 {
        start_nanos(&self.node) + self.node.clock().0 + (self.now() - machine_time())
    }

    /// Runs a guest's code with the shared clocks set, and takes over the time that its reads have used.
    pub(crate) fn with_clocks<T>(&self, thread: &Thread, run: impl FnOnce() -> T) -> T {
        let began = self.now();
        self.page.set_clocks(began, self.wall(), thread.read_nanos.get());
        let stop = run();
        self.latest_reading.set(self.page.monotonic());
        thread.read_nanos.set(self.page.step());
        thread.charge(self.page.monotonic().saturating_sub(began));
        stop
    }

    /// Sleeps until a time of [`Kernel::now`].
    pub(crate) fn sleep_until(&self, deadline: u64) -> Sleep {
        sleep(Duration::from_nanos(deadline.saturating_sub(machine_time())))
    }

    /// Waits until `ready` gives a value. Returns `None` at the deadline. It is for tasks that are no guest threads.
    pub(crate) async fn wait_until<T>(
        &self,
        deadline: Option<Deadline>,
        mut ready: impl FnMut(&Waker) -> Option<T>,
    ) -> Option<T> {
        let mut countdown = Countdown::default();
        poll_fn(|context| {
            let value = ready(context.waker());
            if value.is_some() || deadline.is_some_and(|end| countdown.is_over(self, end, context)) {
                return Poll::Ready(value);
            }
            Poll::Pending
        })
        .await
    }
}

/// The wall clock at the start of a run. It is also the time of each file that has none of its own.
pub(crate) fn start_nanos(node: &Node) -> u64 {
    node.start_date().as_nanos() as u64
}

fn machine_time() -> u64 {
    UPTIME_NANOS + Instant::now().since_start().as_nanos() as u64
}
