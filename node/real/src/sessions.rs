//! The sessions in which a node asks the leader on its clients' behalf.
//!
//! A session has one request at a time, so a retry takes effect once. Each node owns a fixed range of session ids. If
//! all are busy, clients wait: this is the back-pressure. A request's number begins with the node's start count, so it
//! is higher than any before a restart.
//!
//! A restore from a backup sets that count back, and a repeated number would get an old request's cached answer. So the
//! rest of the number starts at random. It equals the cluster's last one with a chance of 2^-43. If it is lower, the
//! cluster rejects it, and the session skips ahead.

use std::cell::{Cell, RefCell};

use contract::{ClientId, NodeId, Rejection, Request, Response};
use protocols::multi::{Multi, Outcome};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// The sessions of each node.
pub(crate) const SESSIONS: u16 = 1024;
/// The low bits of a request's number count within one start.
const COUNT_BITS: u32 = 44;

/// A random first number for a start. Half of the start's numbers always remain above it.
fn first_number(starts: u64) -> u64 {
    assert!(
        starts > 0 && starts.leading_zeros() >= COUNT_BITS,
        "the number of times this node has started must be from 1 to 2^20 - 1, but is {starts}"
    );
    (starts << COUNT_BITS) + fastrand::u64(..1 << (COUNT_BITS - 1))
}

/// The node that owns a session.
pub(crate) fn owner(client: ClientId) -> NodeId {
    NodeId::new(client.0 / SESSIONS + 1)
}

/// The id under which one start of a node sends the requests of transactions.
pub(crate) fn client_of_start(node: NodeId, starts: u64) -> ClientId {
    ClientId((node.0 - 1) * SESSIONS + (starts % u64::from(SESSIONS)) as u16)
}

pub(crate) struct SessionPool {
    first: u16,
    slots: Vec<SessionSlot>,
    /// The most recently used is last, so that the store holds few sessions.
    free: RefCell<Vec<u16>>,
    permits: Semaphore,
}

struct SessionSlot {
    /// The number of the request in flight, or else of the next.
    seq: Cell<u64>,
    answer: RefCell<Option<Result<Outcome, Rejection>>>,
    answered: Notify,
}

/// A session with one request. Once it is dropped, late answers are ignored.
pub(crate) struct Session<'a> {
    pool: &'a SessionPool,
    index: u16,
    _permit: SemaphorePermit<'a>,
}

impl SessionPool {
    pub(crate) fn new(me: NodeId, starts: u64) -> Self {
        let slot = |_| SessionSlot {
            seq: Cell::new(first_number(starts)),
            answer: RefCell::default(),
            answered: Notify::new(),
        };
        Self {
            first: (me.0 - 1) * SESSIONS,
            slots: (0..SESSIONS).map(slot).collect(),
            free: RefCell::new((0..SESSIONS).rev().collect()),
            permits: Semaphore::new(SESSIONS.into()),
        }
    }

    /// Waits for a free session, first come first served.
    pub(crate) async fn take(&self) -> Session<'_> {
        let permit = self.permits.acquire().await.expect("the session semaphore is never closed");
        let index = self.free.borrow_mut().pop().expect("a semaphore permit guarantees a free session");
        Session { pool: self, index, _permit: permit }
    }

    /// Delivers an answer, unless it comes too late.
    pub(crate) fn answer(&self, client: ClientId, response: Response<Outcome>) {
        let slot = self.slots.get(usize::from(client.0.wrapping_sub(self.first)));
        let Some(slot) = slot.filter(|slot| slot.seq.get() == response.seq) else { return };
        let mut answer = slot.answer.borrow_mut();
        // A retried request can get several responses. Once one has succeeded, ignore the later ones.
        if !matches!(*answer, Some(Ok(_))) {
            *answer = Some(response.result);
            slot.answered.notify_one();
        }
    }
}

impl Session<'_> {
    fn slot(&self) -> &SessionSlot {
        &self.pool.slots[usize::from(self.index)]
    }

    pub(crate) fn request(&self, op: Multi) -> Request<Multi> {
        Request { client: ClientId(self.pool.first + self.index), seq: self.slot().seq.get(), op }
    }

    /// Gives the request a number of the next start.
    pub(crate) fn skip_ahead(&self) {
        self.slot().seq.update(|seq| first_number((seq >> COUNT_BITS) + 1));
        self.slot().answer.take();
    }

    pub(crate) async fn answer(&self) -> Result<Outcome, Rejection> {
        loop {
            if let Some(answer) = self.slot().answer.take() {
                return answer;
            }
            self.slot().answered.notified().await;
        }
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        self.slot().seq.update(|seq| seq + 1);
        self.slot().answer.take();
        self.pool.free.borrow_mut().push(self.index);
    }
}
