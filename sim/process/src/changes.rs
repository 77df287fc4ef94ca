//! Wakes the tasks that wait for a change, such as one on their machine.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

/// Any change wakes all waiting tasks, and each tests its condition again. That needs no stop of a guest, so it is cheap.
#[derive(Clone, Default)]
pub struct Changes(Rc<RefCell<Vec<Waker>>>);

impl Changes {
    /// Wakes all waiting tasks.
    pub fn announce(&self) {
        for waker in self.0.take() {
            waker.wake();
        }
    }

    pub(crate) fn subscribe(&self, waker: &Waker) {
        let mut wakers = self.0.borrow_mut();
        if !wakers.iter().any(|known| known.will_wake(waker)) {
            wakers.push(waker.clone());
        }
    }

    /// Waits until `condition` gives a value.
    pub async fn until<T>(&self, mut condition: impl FnMut() -> Option<T>) -> T {
        poll_fn(|context| {
            let value = condition();
            if value.is_none() {
                self.subscribe(context.waker());
            }
            value.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}
