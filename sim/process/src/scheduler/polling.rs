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

#[derive(Default)]
pub(super) struct PollingBrake {
    /// The most nanoseconds that it adds to a sleep.
    pub(super) slack: Cell<u64>,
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
        // A later hand-over has taken this call out of the count already.
        if self.hand_overs == self.brake.hand_overs.get() {
            let count = self.brake.blocked_calls.get();
            assert!(count > 0, "a blocked call counts until it ends or a hand-over comes");
            self.brake.blocked_calls.set(count - 1);
        }
    }
}

impl PollingBrake {
    /// Answers a call. If it waits and `is_work`, it counts as blocked until it ends.
    pub(super) async fn watch<T>(&self, is_work: bool, call: impl Future<Output = T>) -> T {
        let mut call = pin!(call);
        let mut blocked = None;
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
    pub(super) fn hand_over(&self) {
        self.blocked_calls.set(0);
        self.hand_overs.update(|count| count + 1);
    }

    /// Whether a blocked call awaits a hand-over.
    pub(super) fn is_released(&self) -> bool {
        self.blocked_calls.get() > 0
    }

    /// Wakes a task when the next call blocks.
    pub(super) fn subscribe(&self, waker: &Waker) {
        self.blockings.subscribe(waker);
    }
}
