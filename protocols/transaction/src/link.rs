//! The way to a store's groups: a task sends a request and awaits the answer.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, ClientId, GroupId, Response, TimerId};
use protocols::percolator::{StoreOp, StoreRet};

use crate::environment::{LocalBoxFuture, Transport};
use crate::promise::Promise;
use crate::session::{FinishedRequest, Session};

/// How often a request returns to an overloaded leader. A tour of the other servers can outlast a transaction's locks.
/// The number is limited, because a leader that is cut off stays overloaded.
const OVERLOAD_RETRIES: u8 = 8;

/// Reaches the groups of a store.
pub trait Link {
    /// Returns a group's answer, or `None` if none arrives in time. The request may still take effect, even twice.
    fn ask(&self, group: GroupId, op: StoreOp, timeout: Duration) -> LocalBoxFuture<'_, Option<StoreRet>>;
}

/// A link to the servers of a cluster. Its owner passes it the transport's responses and timers.
pub struct ClusterLink {
    session: RefCell<Session<StoreOp>>,
    /// By the number of the request.
    waiting: RefCell<BTreeMap<u64, Rc<Promise<Option<StoreRet>>>>>,
}

impl ClusterLink {
    /// Creates a client's link. It tries another server when one is silent for a time within `retry_after`.
    pub fn new(
        me: ClientId,
        transport: Rc<dyn Transport<StoreOp>>,
        retry_after: RangeInclusive<Duration>,
    ) -> Rc<Self> {
        // Retries are always safe: the transaction's timestamps make each request idempotent.
        let session = Session::new(me, transport, retry_after, true).with_overload_retries(OVERLOAD_RETRIES);
        Rc::new(Self { session: session.into(), waiting: RefCell::default() })
    }

    /// An answer arrived.
    pub fn on_response(&self, from: Address, response: Response<StoreRet>) {
        let ended = self.session.borrow_mut().on_response(from, response);
        self.ended(ended);
    }

    /// A timer fired.
    pub fn on_timer(&self, timer: TimerId) {
        let ended = self.session.borrow_mut().on_timer(timer);
        self.ended(ended);
    }

    fn ended(&self, ended: Option<FinishedRequest<StoreOp, StoreRet>>) {
        let Some(FinishedRequest { seq, answer, .. }) = ended else { return };
        let promise = self.waiting.borrow_mut().remove(&seq);
        promise.expect("every request in flight has a promise").fulfil(answer);
    }
}

impl Link for ClusterLink {
    fn ask(&self, group: GroupId, op: StoreOp, timeout: Duration) -> LocalBoxFuture<'_, Option<StoreRet>> {
        let seq = self.session.borrow_mut().ask(group, op, timeout);
        let promise = Promise::new();
        self.waiting.borrow_mut().insert(seq, Rc::clone(&promise));
        Box::pin(async move { promise.value().await })
    }
}
