//! A queue without a limit, from any task of a machine to one other.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Poll, Waker};

#[derive(Default)]
pub(super) struct Queue<T> {
    items: RefCell<VecDeque<T>>,
    reader: Cell<Option<Waker>>,
}

impl<T> Queue<T> {
    pub(super) fn push(&self, item: T) {
        self.items.borrow_mut().push_back(item);
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    pub(super) async fn pop(&self) -> T {
        poll_fn(|context| {
            self.reader.set(Some(context.waker().clone()));
            self.items.borrow_mut().pop_front().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}
