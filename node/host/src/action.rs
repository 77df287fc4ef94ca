//! The actions that a host requests, and the driver that performs them.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Bytes, Effect, Entry, Index, Mark, NodeId, Rejection, Replica, RequestId, Token, View};

/// An action that a host requests. `W` is the driver's data about a caller that waits for an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<R: Replica, W> {
    /// Send a message now.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: R::Message,
    },
    /// Break the stream to a peer, if there is one.
    Disconnect {
        /// The peer.
        peer: NodeId,
    },
    /// Arm (or arm again) a timer to fire within a range of delays.
    SetTimer {
        /// The timer.
        timer: R::Timer,
        /// The shortest and longest delay.
        within: RangeInclusive<Duration>,
    },
    /// Disarm a timer.
    CancelTimer(R::Timer),
    /// Queue a job for the journal.
    Write(Write<R>),
    /// Queue a job for the service.
    Work(Work),
    /// Answer a completed request.
    Answer {
        /// The request.
        request: RequestId,
        /// The waiting caller.
        asked: W,
        /// The answer.
        answer: Answer,
    },
}

/// A job for the journal. Jobs run in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Write<R: Replica> {
    /// Write records, then call [`Host::durable`](crate::Host::durable), or [`Host::failed`](crate::Host::failed).
    Records {
        /// Identifies the write.
        token: Token,
        /// What to write, in order.
        records: Vec<R::Record>,
    },
    /// Drop the oldest segments that hold no entry at or above an index. [`outlived`](crate::outlived) returns how
    /// many.
    Purge {
        /// The first index to keep.
        below: Index,
    },
}

/// A job for the service. Jobs run in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Work {
    /// Apply entries: [`Host::applied`](crate::Host::applied) after each, [`Host::tell_applied`](crate::Host::tell_applied)
    /// after the last.
    Apply(Vec<Entry>),
    /// Answer a read. [`Host::answered`](crate::Host::answered) returns its caller.
    Query(RequestId),
    /// Read a chunk of a snapshot, then call [`Host::chunk_read`](crate::Host::chunk_read).
    ReadChunk {
        /// The peer that needs the chunk. Passed back with the result.
        to: NodeId,
        /// The snapshot to read; `None` takes a new one. If the snapshot is gone, the result is the first chunk of a
        /// newer one.
        snapshot: Option<Mark>,
        /// The byte offset of the chunk.
        offset: u64,
    },
    /// Replace the state by a snapshot, then call [`Host::replaced`](crate::Host::replaced), and once that is durable,
    /// [`Host::durable`](crate::Host::durable) and [`Host::tell_applied`](crate::Host::tell_applied).
    Install {
        /// Identifies the installation.
        token: Token,
        /// The last entry that the snapshot includes.
        snapshot: Mark,
        /// The encoded state, without the prefix that [`Driver::spool`] took.
        state: Bytes,
    },
}

/// The outcome of a request that the service does not answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The replica has the answer, in the service's encoding.
    Reply(Bytes),
    /// An operator's request is complete.
    Done,
    /// The request is refused, or its outcome is unknown.
    Refused(Rejection),
}

/// Performs a host's actions immediately and in order. The implementation for `Vec` collects them instead.
pub trait Driver<R: Replica, W> {
    /// Performs one action.
    fn act(&mut self, action: Action<R, W>);
    /// Offers the staged bytes of an incoming snapshot, which begin at `offset`. The driver takes all of them or none.
    fn spool(&mut self, _snapshot: Mark, _offset: u64, _bytes: &mut Vec<u8>) {}
    /// Called after the replica has handled an event, before its effects are carried out.
    fn stepped(&mut self, _before: &View, _after: &View, _effects: &[Effect<R>]) {}

    /// Follows [`Driver::stepped`] with the replica itself.
    fn inspect(&mut self, _replica: &R, _view: &View, _effects: &[Effect<R>]) {}
}

impl<R: Replica, W> Driver<R, W> for Vec<Action<R, W>> {
    fn act(&mut self, action: Action<R, W>) {
        self.push(action);
    }
}
