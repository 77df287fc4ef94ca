//! The effects that a replica requests, and the buffer that collects them. [`crate::replica`] lists the caller's
//! duties.

use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::bytes::Bytes;
use crate::env::Rejection;
use crate::ids::{Index, Mark, NodeId, RequestId, Token};
use crate::replica::{Entry, Replica, Role, SnapshotChunk};

/// An action that a replica requests. Effects are carried out in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect<R: Replica> {
    /// Send a message, once `after` is durable.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: R::Message,
        /// Which write must be durable first.
        after: Option<Token>,
    },
    /// Break the stream to a peer, if there is one. Messages in flight in either direction, or waiting for a write, may
    /// be lost. Only the peer is notified. The next message opens a new stream.
    Disconnect {
        /// The peer.
        peer: NodeId,
    },
    /// Write records to the journal, then report `token` as durable.
    Persist {
        /// Identifies the write.
        token: Token,
        /// What to write, in order.
        records: Vec<R::Record>,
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
    /// These entries are committed: apply them, in order.
    Commit(Vec<Entry>),
    /// A proposal is in the log at `mark`. It is answered when that entry is applied, and lost if another entry is
    /// applied at its index.
    Proposed {
        /// The request that proposed it.
        request: RequestId,
        /// Its position in the log.
        mark: Mark,
    },
    /// A request is answered by the protocol itself, once `after` is durable.
    Reply {
        /// The request.
        request: RequestId,
        /// The service's encoding of the answer ([`crate::Service::encode_answer`]).
        answer: Bytes,
        /// Which write must be durable first.
        after: Option<Token>,
    },
    /// An operator's request is complete. A change that becomes a log entry uses [`Effect::Proposed`] instead, and
    /// completes when the entry is applied.
    Controlled {
        /// Which request.
        request: RequestId,
    },
    /// A read may be served from the service's state once that includes `index`.
    ReadAt {
        /// Which read.
        request: RequestId,
        /// The index that must be applied first.
        index: Index,
    },
    /// A request is refused.
    Reject {
        /// The request.
        request: RequestId,
        /// The reason.
        reason: Rejection,
    },
    /// Read a chunk of a snapshot of the service's state for `to`. [`Replica::on_chunk`] receives it.
    ReadChunk {
        /// The peer that needs the chunk. Passed back with the result.
        to: NodeId,
        /// The snapshot to read; `None` takes a new one. If the snapshot is gone, the result is the first chunk of a
        /// newer one.
        snapshot: Option<Mark>,
        /// The byte offset of the chunk.
        offset: u64,
    },
    /// Buffer a chunk of an incoming snapshot.
    Stage(SnapshotChunk),
    /// Replace the service's state by the staged snapshot, then report `token` as durable. Entries
    /// committed before this effect are applied before it.
    Install {
        /// Identifies the installation.
        token: Token,
        /// The snapshot. All its chunks must be staged.
        snapshot: Mark,
    },
    /// The journal may drop entries below `below`. State that must survive has to be persisted again before this
    /// effect.
    Purge {
        /// The first index to keep.
        below: Index,
    },
}

impl<R: Replica> Effect<R> {
    /// The first message that a replica sends after a write in one event, without waiting for it, and its receiver.
    /// Leaders are exempt: they may send entries while writing them (Raft, dissertation §10.2.1).
    pub fn hurried(step: &[Self], role: Role) -> Option<(NodeId, &R::Message)> {
        if role == Role::Leader {
            return None;
        }
        step.iter().skip_while(|effect| !matches!(effect, Self::Persist { .. })).find_map(|effect| {
            match effect {
                Self::Send { to, message, after: None } => Some((*to, message)),
                _ => None,
            }
        })
    }

    /// Converts the effect for a replica of another type.
    #[inline(always)]
    pub fn translate<O: Replica>(
        self,
        message: impl FnOnce(R::Message) -> O::Message,
        record: impl Fn(R::Record) -> O::Record,
        timer: impl FnOnce(R::Timer) -> O::Timer,
    ) -> Effect<O> {
        match self {
            Self::Send { to, message: sent, after } => Effect::Send { to, message: message(sent), after },
            Self::Disconnect { peer } => Effect::Disconnect { peer },
            Self::Persist { token, records } => {
                Effect::Persist { token, records: records.into_iter().map(record).collect() }
            }
            Self::SetTimer { timer: set, within } => Effect::SetTimer { timer: timer(set), within },
            Self::CancelTimer(cancelled) => Effect::CancelTimer(timer(cancelled)),
            Self::Commit(entries) => Effect::Commit(entries),
            Self::Proposed { request, mark } => Effect::Proposed { request, mark },
            Self::Reply { request, answer, after } => Effect::Reply { request, answer, after },
            Self::Controlled { request } => Effect::Controlled { request },
            Self::ReadAt { request, index } => Effect::ReadAt { request, index },
            Self::Reject { request, reason } => Effect::Reject { request, reason },
            Self::ReadChunk { to, snapshot, offset } => Effect::ReadChunk { to, snapshot, offset },
            Self::Stage(chunk) => Effect::Stage(chunk),
            Self::Install { token, snapshot } => Effect::Install { token, snapshot },
            Self::Purge { below } => Effect::Purge { below },
        }
    }
}

/// Collects a replica's effects and issues its tokens.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Effects<R: Replica> {
    list: Vec<Effect<R>>,
    last_token: Token,
}

impl<R: Replica> Default for Effects<R> {
    fn default() -> Self {
        Self { list: Vec::new(), last_token: Token(0) }
    }
}

impl<R: Replica> Effects<R> {
    /// Adds an effect.
    #[inline]
    pub fn push(&mut self, effect: Effect<R>) {
        self.list.push(effect);
    }

    /// Sends a message, once `after` is durable.
    #[inline]
    pub fn send(&mut self, to: NodeId, message: R::Message, after: Option<Token>) {
        self.push(Effect::Send { to, message, after });
    }

    /// Breaks the stream to a peer.
    pub fn disconnect(&mut self, peer: NodeId) {
        self.push(Effect::Disconnect { peer });
    }

    /// Writes records to the journal and returns the write's token.
    pub fn persist(&mut self, records: Vec<R::Record>) -> Token {
        let token = self.token();
        self.push(Effect::Persist { token, records });
        token
    }

    /// Returns a token greater than all pending ones. An explorer restarts the count from the pending tokens, so that
    /// completed writes do not distinguish states. A replica must forget a token once it is durable.
    pub fn token(&mut self) -> Token {
        self.last_token.0 += 1;
        self.last_token
    }

    /// An empty buffer whose tokens start after `last`.
    pub fn after(last: Token) -> Self {
        Self { list: Vec::new(), last_token: last }
    }

    /// Runs `act` for a replica of another type and appends its effects, converted by `translate`. `theirs` is empty
    /// before and after. Both buffers share one token sequence.
    pub fn take_over<O: Replica, T>(
        &mut self,
        theirs: &mut Effects<O>,
        act: impl FnOnce(&mut Effects<O>) -> T,
        translate: impl Fn(Effect<O>) -> Effect<R>,
    ) -> T {
        assert!(theirs.list.is_empty(), "the inner replica's effect buffer must be empty");
        theirs.last_token = self.last_token;
        let done = act(theirs);
        self.last_token = theirs.last_token;
        if !theirs.list.is_empty() {
            self.list.extend(theirs.list.drain(..).map(translate));
        }
        done
    }

    /// The effects added since the last [`Effects::clear`].
    pub fn list(&self) -> &[Effect<R>] {
        &self.list
    }

    /// Removes and returns the effects in order. Keeps the token counter.
    pub fn drain(&mut self) -> std::vec::Drain<'_, Effect<R>> {
        self.list.drain(..)
    }

    /// Discards the effects. Keeps the token counter.
    pub fn clear(&mut self) {
        self.list.clear();
    }
}
