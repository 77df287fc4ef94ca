//! Slows the threads that only poll, with tiny sleeps in a loop. Each sleep costs a stop, and most of them find nothing.
//!
//! Go's monitor is such a thread (`sysmon` in `runtime/proc.go`). It has urgent work only while another thread is blocked in
//! a call: it then lets a third thread run that one's goroutines. So all sleeps keep their length during such a call.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Waker;

use crate::changes::Changes;

#[derive(Default)]
pub(crate) struct PollingBrake {
    /// The most nanoseconds that it adds to a sleep.
    pub(crate) slack: Cell<u64>,
    blocked_calls: Cell<u32>,
    blockings: Changes,
}

struct BlockedCall<'a>(&'a PollingBrake);

impl Drop for BlockedCall<'_> {
    fn drop(&mut self) {
        self.0.blocked_calls.update(|count| count - 1);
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
                blocked = Some(BlockedCall(self));
                self.blockings.announce();
            }
            polled
        })
        .await
    }

    /// Whether a thread is blocked in a call.
    pub(crate) fn is_released(&self) -> bool {
        self.blocked_calls.get() > 0
    }

    /// Wakes a task when the next call blocks.
    pub(crate) fn subscribe(&self, waker: &Waker) {
        self.blockings.subscribe(waker);
    }
}
