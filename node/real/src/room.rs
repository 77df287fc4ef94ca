//! The memory that all clients share. Each connection has [`OWN_BYTES`] for itself, in each direction.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// What a connection may buffer without asking.
pub(crate) const OWN_BYTES: usize = 4 << 10;
/// Larger requests share this much. Further ones wait unread.
const REQUEST_BYTES: usize = 32 << 20;
/// Larger replies share this much. Beyond it, the client that has been slow the longest is dropped.
const REPLY_BYTES: usize = 64 << 20;

pub(crate) struct Room {
    requests: Semaphore,
    /// The size of each reply that waits for its reader, oldest first, and how to evict it.
    replies: RefCell<VecDeque<(usize, Rc<Notify>)>>,
    reply_bytes: Cell<usize>,
}

/// A reply that waits for its reader.
pub(crate) struct Unread<'a> {
    room: &'a Room,
    pub(crate) evicted: Rc<Notify>,
}

impl Room {
    pub(crate) fn new() -> Self {
        Self {
            requests: Semaphore::new(REQUEST_BYTES),
            replies: RefCell::default(),
            reply_bytes: Cell::new(0),
        }
    }

    /// Waits for room. A request asks once, for all that it can need, so requests cannot block each other for ever.
    pub(crate) async fn for_request(&self, bytes: usize) -> SemaphorePermit<'_> {
        assert!(bytes <= REQUEST_BYTES, "one request always fits");
        self.requests.acquire_many(bytes as u32).await.expect("it is never closed")
    }

    pub(crate) fn for_reply(&self, bytes: usize) -> Unread<'_> {
        let (mut replies, evicted) = (self.replies.borrow_mut(), Rc::new(Notify::new()));
        let mut total = self.reply_bytes.get() + bytes;
        while let Some((bytes, oldest)) = replies.pop_front_if(|_| total > REPLY_BYTES) {
            total -= bytes;
            oldest.notify_one();
        }
        replies.push_back((bytes, Rc::clone(&evicted)));
        self.reply_bytes.set(total);
        Unread { room: self, evicted }
    }
}

impl Drop for Unread<'_> {
    fn drop(&mut self) {
        let mut replies = self.room.replies.borrow_mut();
        let place = replies.iter().rposition(|(_, evicted)| Rc::ptr_eq(evicted, &self.evicted));
        if let Some((bytes, _)) = place.and_then(|place| replies.remove(place)) {
            self.room.reply_bytes.update(|total| total - bytes);
        }
    }
}
