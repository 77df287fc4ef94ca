//! A queue between the host and one of its tasks, on one thread.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Poll, Waker};

/// Any number of senders, one receiver.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    items: RefCell<VecDeque<T>>,
    receiver: RefCell<Option<Waker>>,
    is_closed: Cell<bool>,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self {
            items: RefCell::new(VecDeque::new()),
            receiver: RefCell::new(None),
            is_closed: Cell::new(false),
        }
    }
}

impl<T> Queue<T> {
    /// Adds an item and wakes the receiver.
    #[inline(always)]
    pub(crate) fn push(&self, item: T) {
        self.items.borrow_mut().push_back(item);
        self.wake();
    }

    fn wake(&self) {
        if let Some(receiver) = self.receiver.borrow_mut().take() {
            receiver.wake();
        }
    }

    /// Makes [`Queue::pop`] return `None` from now on.
    pub(crate) fn close(&self) {
        self.is_closed.set(true);
        self.wake();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// The next item, once there is one.
    pub(crate) async fn pop(&self) -> Option<T> {
        poll_fn(|context| match self.try_pop() {
            _ if self.is_closed() => Poll::Ready(None),
            Some(item) => Poll::Ready(Some(item)),
            None => {
                *self.receiver.borrow_mut() = Some(context.waker().clone());
                Poll::Pending
            }
        })
        .await
    }

    pub(crate) fn len(&self) -> usize {
        self.items.borrow().len()
    }

    /// Whether an item after the first `skipped` matches.
    pub(crate) fn any_after(&self, skipped: usize, matches: impl Fn(&T) -> bool) -> bool {
        self.items.borrow().iter().skip(skipped).any(matches)
    }

    /// The next item, if there is one now.
    pub(crate) fn try_pop(&self) -> Option<T> {
        self.items.borrow_mut().pop_front()
    }
}
