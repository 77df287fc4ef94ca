//! A server's timers on the machine's monotonic clock.

use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::TimerId;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

#[derive(Default)]
pub(crate) struct Timers {
    deadlines: RefCell<Vec<Option<Instant>>>,
    /// No deadline is earlier. Most timers are postponed long before they fire, and postponing does not update this.
    earliest: Cell<Option<Instant>>,
    moved_up: Notify,
}

impl Timers {
    pub(crate) fn set(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        let (least, most) = within.into_inner();
        let deadline = Instant::now() + least + (most - least).mul_f64(fastrand::f64());
        self.replace(timer, Some(deadline));
        if self.earliest.get().is_none_or(|earliest| deadline < earliest) {
            self.earliest.set(Some(deadline));
            self.moved_up.notify_one();
        }
    }

    pub(crate) fn cancel(&self, timer: TimerId) {
        self.replace(timer, None);
    }

    fn replace(&self, timer: TimerId, deadline: Option<Instant>) {
        let (deadlines, index) = (&mut *self.deadlines.borrow_mut(), timer.0 as usize);
        deadlines.resize(deadlines.len().max(index + 1), None);
        deadlines[index] = deadline;
    }

    /// Disarms and returns the earliest timer that is due at `now`.
    pub(crate) fn take_due(&self, now: Instant) -> Option<TimerId> {
        self.earliest.get().filter(|earliest| *earliest <= now)?;
        let deadlines = &mut *self.deadlines.borrow_mut();
        let first = deadlines.iter().zip(0..).filter_map(|(deadline, id)| Some(((*deadline)?, id))).min();
        self.earliest.set(first.map(|(deadline, _)| deadline));
        let (_, id) = first.filter(|(deadline, _)| *deadline <= now)?;
        deadlines[id as usize] = None;
        Some(TimerId(id))
    }

    /// Returns when a timer may be due.
    pub(crate) async fn wait(&self) {
        match self.earliest.get() {
            Some(earliest) => drop(timeout_at(earliest, self.moved_up.notified()).await),
            None => self.moved_up.notified().await,
        }
    }
}
