//! The memory that all clients share. Each connection has [`OWN_BYTES`] for itself, in each direction.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// The bytes that a connection may buffer without reserving shared memory.
pub(crate) const OWN_BYTES: usize = 4 << 10;
/// Larger requests share this much. Further ones wait unread.
const REQUEST_BYTES: usize = 32 << 20;
/// Larger replies share this much. Beyond it, the client that has been slow the longest is dropped.
const REPLY_BYTES: usize = 64 << 20;

pub(crate) struct ClientMemoryLimiter {
    requests: Semaphore,
    /// The size of each reply that waits for its reader, oldest first, and how to evict it.
    replies: RefCell<VecDeque<(usize, Rc<Notify>)>>,
    reply_bytes: Cell<usize>,
}

/// A reply that waits for its reader.
pub(crate) struct PendingReply<'a> {
    memory: &'a ClientMemoryLimiter,
    pub(crate) evicted: Rc<Notify>,
}

impl ClientMemoryLimiter {
    pub(crate) fn new() -> Self {
        Self {
            requests: Semaphore::new(REQUEST_BYTES),
            replies: RefCell::default(),
            reply_bytes: Cell::new(0),
        }
    }

    /// Reserves memory. A request reserves its largest possible size at once, so requests cannot deadlock.
    pub(crate) async fn for_request(&self, bytes: usize) -> SemaphorePermit<'_> {
        assert!(bytes <= REQUEST_BYTES, "a single request must fit in the shared request memory");
        self.requests.acquire_many(bytes as u32).await.expect("the request semaphore is never closed")
    }

    /// Counts a reply as pending, and evicts the oldest replies while the total is over the limit.
    pub(crate) fn for_reply(&self, bytes: usize) -> PendingReply<'_> {
        let (mut replies, evicted) = (self.replies.borrow_mut(), Rc::new(Notify::new()));
        let mut total = self.reply_bytes.get() + bytes;
        while let Some((bytes, oldest)) = replies.pop_front_if(|_| total > REPLY_BYTES) {
            total -= bytes;
            oldest.notify_one();
        }
        replies.push_back((bytes, Rc::clone(&evicted)));
        self.reply_bytes.set(total);
        PendingReply { memory: self, evicted }
    }
}

impl Drop for PendingReply<'_> {
    fn drop(&mut self) {
        let mut replies = self.memory.replies.borrow_mut();
        let index = replies.iter().rposition(|(_, evicted)| Rc::ptr_eq(evicted, &self.evicted));
        if let Some((bytes, _)) = index.and_then(|index| replies.remove(index)) {
            self.memory.reply_bytes.update(|total| total - bytes);
        }
    }
}
