//! Slows the threads that only poll, with tiny sleeps in a loop. Each sleep costs a stop, and most of them find nothing.
//!
//! Go's monitor is such a thread (`sysmon` in `runtime/proc.go`). It has urgent work only while another thread is blocked in
//! a call: it then lets a third thread run that one's goroutines. So its sleeps keep their length from the start of such a call
//! until it has woken a thread.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Waker;

use crate::changes::Changes;

/// After this many tiny sleeps, with no work between them, a thread counts as polling.
pub(crate) const POLLING_NAPS: u32 = 32;

#[derive(Default)]
pub(crate) struct PollingBrake {
    /// The most nanoseconds that it adds to a sleep.
    pub(crate) slack: Cell<u64>,
    /// The calls that have blocked since the latest hand-over, and still wait.
    blocked_calls: Cell<u32>,
    hand_overs: Cell<u64>,
    blockings: Changes,
}

struct BlockedCall<'a> {
    brake: &'a PollingBrake,
    hand_overs: u64,
}

impl Drop for BlockedCall<'_> {
    fn drop(&mut self) {
        if self.hand_overs == self.brake.hand_overs.get() {
            self.brake.blocked_calls.update(|count| count - 1);
        }
    }
}

impl PollingBrake {
    /// Answers a call. If it waits and `is_work`, it counts as blocked until it ends.
    pub(crate) async fn watch<T>(&self, is_work: bool, call: impl Future<Output = T>) -> T {
        let (mut call, mut blocked) = (pin!(call), None);
        poll_fn(|context| {
            let polled = call.as_mut().poll(context);
            if polled.is_pending() && is_work && blocked.is_none() {
                self.blocked_calls.update(|count| count + 1);
                blocked = Some(BlockedCall { brake: self, hand_overs: self.hand_overs.get() });
                self.blockings.announce();
            }
            polled
        })
        .await
    }

    /// A polling thread has woken another, so the calls that are blocked now need it no more.
    pub(crate) fn hand_over(&self) {
        self.blocked_calls.set(0);
        self.hand_overs.update(|count| count + 1);
    }

    /// Whether a blocked call awaits a hand-over.
    pub(crate) fn is_released(&self) -> bool {
        self.blocked_calls.get() > 0
    }

    /// Wakes a task when the next call blocks.
    pub(crate) fn subscribe(&self, waker: &Waker) {
        self.blockings.subscribe(waker);
    }
}
