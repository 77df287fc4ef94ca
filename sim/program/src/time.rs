//! A machine's monotonic clock and timers. The clock may drift. Like `std::time::Instant`, it ignores clock jumps;
//! [`Node::clock`](crate::Node::clock) shows those.

use std::fmt;
use std::future::Future;
use std::ops::{Add, AddAssign, Sub};
use std::pin::pin;
use std::time::Duration;

use contract::Time;
use futures::future::{Either, select};
pub use sim::Sleep;

use crate::task::with_current;

/// An instant on one machine's clock. The clocks of two machines differ. The default is the clock's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(Time);

impl Instant {
    /// The current time.
    ///
    /// # Panics
    /// Outside of a program of a simulated machine.
    pub fn now() -> Self {
        Self(with_current(|machine| machine.env.steady()))
    }

    /// The time since this instant, or zero if it is in the future.
    pub fn elapsed(&self) -> Duration {
        Self::now().duration_since(*self)
    }

    /// The time since `earlier`, or zero if `earlier` is later.
    pub fn duration_since(&self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.0.saturating_sub(earlier.0.0))
    }

    /// The time since the clock's beginning.
    pub fn since_start(&self) -> Duration {
        Duration::from_nanos(self.0.0)
    }
}

impl From<Instant> for Time {
    fn from(instant: Instant) -> Self {
        instant.0
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.duration_since(earlier)
    }
}

/// Waits for `duration`.
///
/// # Panics
/// Outside of a program of a simulated machine.
#[inline]
pub fn sleep(duration: Duration) -> Sleep {
    with_current(|machine| machine.env.sleep_out(duration))
}

/// Waits until the clock reaches `moment`.
///
/// # Panics
/// Outside of a program of a simulated machine.
pub async fn sleep_until(moment: Instant) {
    let left = moment - Instant::now();
    if !left.is_zero() {
        sleep(left).await;
    }
}

/// The error for an expired timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the time given has elapsed")
    }
}

impl std::error::Error for Elapsed {}

impl From<Elapsed> for std::io::Error {
    fn from(elapsed: Elapsed) -> Self {
        Self::new(std::io::ErrorKind::TimedOut, elapsed)
    }
}

/// Waits at most `duration` for a future.
///
/// # Errors
/// If the timeout expires first. The future is dropped.
pub async fn timeout<T>(duration: Duration, future: impl Future<Output = T>) -> Result<T, Elapsed> {
    match select(pin!(future), pin!(sleep(duration))).await {
        Either::Left((done, _)) => Ok(done),
        Either::Right(_) => Err(Elapsed),
    }
}

/// Waits for a future until the clock reaches `deadline`.
///
/// # Errors
/// If the deadline comes first. The future is dropped.
pub async fn timeout_at<T>(deadline: Instant, future: impl Future<Output = T>) -> Result<T, Elapsed> {
    timeout(deadline - Instant::now(), future).await
}

/// A periodic timer.
#[derive(Debug)]
pub struct Interval {
    next: Instant,
    period: Duration,
}

/// Creates a timer that ticks at once, and then every `period`.
///
/// # Panics
/// If the period is zero, or outside of a program of a simulated machine.
pub fn interval(period: Duration) -> Interval {
    interval_at(Instant::now(), period)
}

/// Creates a timer that ticks at `start`, and then every `period`.
///
/// # Panics
/// If the period is zero.
pub fn interval_at(start: Instant, period: Duration) -> Interval {
    assert!(!period.is_zero(), "an interval's period must be above zero");
    Interval { next: start, period }
}

impl Interval {
    /// Waits for the next tick. Missed ticks fire immediately, in a burst.
    pub async fn tick(&mut self) -> Instant {
        let tick = self.next;
        sleep_until(tick).await;
        self.next = tick + self.period;
        tick
    }
}
