//! What a client needs of its world. Both traits are used as `dyn`, so the client is compiled once.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Bytes, GroupId, NodeId, Request, Time, TimerId};
pub use futures::future::LocalBoxFuture;
use protocols::percolator::Timestamp;

/// The clock and the tasks of a [`Database`](crate::Database).
pub trait Environment {
    /// The client's own clock.
    fn now(&self) -> Time;
    /// Waits.
    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'static, ()>;
    /// Starts a task on this thread. It must not run before this call returns.
    fn spawn(&self, task: LocalBoxFuture<'static, ()>);
    /// Draws the length of a pause, in milliseconds.
    fn draw_pause_ms(&self, within: RangeInclusive<u64>) -> u64;
    /// Receives an event, to count or to log it.
    fn observe(&self, _event: Event) {}
}

/// The network and the timers of a [`Session`](crate::Session) that sends requests of type `Q`. No method may call
/// back into the session.
pub trait Transport<Q> {
    /// The servers to try for a group, in ascending order. The list may change, and is never empty.
    fn servers(&self, group: GroupId) -> Vec<NodeId>;
    /// Sends a request, which may be lost. The owner passes the response to the session.
    fn send(&self, server: NodeId, group: GroupId, request: Request<Q>);
    /// Arms a timer, or replaces it. The owner passes it to the session when it fires. Timer 0 is never used.
    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>);
    /// Disarms a timer.
    fn cancel_timer(&self, timer: TimerId);
    /// Whether a request is a read that belongs at another server than the group's writes.
    fn is_read_at_follower(&self, _op: &Q) -> bool {
        false
    }
    /// A request is about to be sent for the first time.
    fn request_started(&self, _group: GroupId, _op: &Q) {}
    /// A request was answered or timed out.
    fn request_ended(&self, _group: GroupId, _op: &Q) {}
}

/// Something that happened to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// Another transaction had committed a write that this one did not see.
    Conflict,
    /// Another transaction's lock was in the way.
    LockMet,
    /// The client resolves this many locks of an ended transaction.
    LocksResolved(u64),
    /// The client resolves all locks of an ended transaction in one region.
    RegionResolved,
    /// A group lacked the region that the cached map named.
    Misdirected,
    /// The client finished a region's move.
    RegionMoved,
    /// The client finished a region's split.
    RegionSplit,
    /// A primary key holds no trace of the transaction that locked it. The store has lost data, unless the transaction is
    /// older than the safepoint.
    PrimaryForgotten {
        /// The key.
        primary: Bytes,
        /// The transaction's start timestamp.
        start: Timestamp,
    },
}
