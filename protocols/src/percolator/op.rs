//! Requests to data groups and the scheduler, and their answers.

use std::collections::BTreeSet;

pub use contract::region::{Region, Span};
use contract::{Bytes, Epoch, GroupId, NodeId, WireSize};
use serde::{Deserialize, Serialize};

use crate::mvcc::Timestamp;

/// A request to the scheduler or to a data group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Op {
    /// A request to the scheduler.
    Scheduler(SchedulerOp),
    /// A request to a data group that is expected to hold a region of this version.
    Shard {
        /// The version of the region that holds the operation's keys, as far as the client knows. It is ignored if an
        /// operation names a version itself ([`ShardOp::Freeze`], [`ShardOp::Install`], [`ShardOp::Release`]) or
        /// concerns the whole data group ([`ShardOp::Collect`], [`ShardOp::Sizes`]).
        version: u64,
        /// The operation.
        op: ShardOp,
    },
}

/// A request to the scheduler, which is the timestamp oracle and keeps the region map.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SchedulerOp {
    /// Issues consecutive timestamps above all earlier ones. Answer: [`Ret::Timestamp`], the first of them.
    Timestamps {
        /// How many.
        count: u32,
    },
    /// The map. Answer: [`Ret::Regions`].
    Regions,
    /// Splits the region that contains `at`, and gives the part from `at` on to a group. If the region starts at `at`,
    /// all of it moves. Does nothing if the group already has the region, or if the region is moving. Also does nothing
    /// while another region is leaving its group, because the remainder gets its new version only with
    /// [`ShardOp::Freeze`]. Answer: [`Ret::Regions`], the resulting map.
    Split {
        /// The first key of the part.
        at: Bytes,
        /// The receiving group.
        to: GroupId,
    },
    /// Reports that a region's data has moved. Answer: [`Ret::Done`].
    Moved {
        /// Where the region begins.
        start: Bytes,
        /// Its version.
        version: u64,
    },
    /// Reports a group's regions, as [`ShardOp::Sizes`] returns them. The scheduler keeps the sizes of regions whose
    /// span, version and group match its map. Answer: [`Ret::Stale`], the other regions.
    Heartbeat {
        /// The group. An empty group may report too, and can then be given regions.
        group: GroupId,
        /// Its regions.
        regions: Vec<Held>,
    },
    /// Moves a region from the fullest group to the emptiest, as [`SchedulerOp::Split`] does, if that narrows the gap.
    /// Groups are weighed by reported sizes, or by region count if no size is known. Does nothing while only some sizes
    /// are known, or while either group takes part in a move. Answer: [`Ret::Regions`], the resulting map.
    Balance {
        /// How far the two may be apart, in pairs or in regions, before anything moves.
        tolerance: u64,
    },
    /// The largest region by reported size that is not moving, if it has more than `above` pairs. Answer:
    /// [`Ret::Largest`].
    Largest {
        /// How many pairs a region may have.
        above: u64,
    },
    /// A server's periodic liveness report. A server counts as down if it stays silent while the others report more
    /// than once each. Answer: [`Ret::Done`].
    Alive {
        /// The server.
        server: NodeId,
    },
    /// Reports that a server leads a group in an epoch. A report from an outdated epoch is ignored. Answer:
    /// [`Ret::HandOver`] if the server leads at least two more groups than a live candidate, otherwise [`Ret::Done`].
    Leads {
        /// The group.
        group: GroupId,
        /// Its epoch.
        epoch: Epoch,
        /// The leader.
        server: NodeId,
        /// The servers that could lead the group.
        candidates: BTreeSet<NodeId>,
    },
}

/// A region that a group holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Held {
    /// Its keys.
    pub span: Span,
    /// Its version.
    pub version: u64,
    /// Its number of pairs in the store, counting versions, locks and records. A move transfers all of them.
    pub pairs: u64,
}

/// A reported region that does not match the map.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Stale {
    /// The reported region.
    pub reported: Held,
    /// The map's region for its first key.
    pub known: Region,
}

/// What a transaction does to a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Mutation {
    /// The key.
    pub key: Bytes,
    /// The change.
    pub kind: MutationKind,
}

/// The three things that a transaction can do to a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum MutationKind {
    /// Sets it.
    Put(Bytes),
    /// Removes it.
    Delete,
    /// Leaves it unchanged, and excludes other writers.
    Lock,
}

/// The arguments of a prewrite.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Prewrite {
    /// The mutations for this data group.
    pub mutations: Vec<Mutation>,
    /// The primary key, whose lock decides the outcome.
    pub primary: Bytes,
    /// The transaction's start timestamp.
    pub start: Timestamp,
    /// The locks' time to live, in microseconds.
    pub ttl: u64,
    /// For a pessimistic transaction, the last timestamp at which it locked keys. Keys that it has locked are not
    /// checked for conflicts again.
    pub for_update: Option<Timestamp>,
    /// For an async commit's primary, the transaction's other keys. The transaction is committed once all of them are
    /// prewritten.
    pub secondaries: Option<Vec<Bytes>>,
    /// Whether the commit timestamp is chosen by the data groups ([`Ret::Prewritten`]): async commit and
    /// one-phase commit.
    pub shards_choose: bool,
    /// These are all keys of the transaction: it commits at once.
    pub one_phase: bool,
}

/// A request to a data group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ShardOp {
    /// The value of a key as of a timestamp. Answer: [`Ret::Value`] or [`Ret::Locked`].
    Get {
        /// The key.
        key: Bytes,
        /// The read timestamp.
        at: Timestamp,
        /// Whether the data group notes the timestamp, so that it chooses later commit timestamps. A noted read goes
        /// through the log.
        noted: bool,
    },
    /// Pairs of a span as of a timestamp, in key order. Answer: [`Ret::Pairs`] or [`Ret::Locked`].
    Scan {
        /// The keys.
        span: Span,
        /// The read timestamp.
        at: Timestamp,
        /// The maximum number of pairs.
        limit: u32,
        /// As for [`ShardOp::Get`].
        noted: bool,
    },
    /// The first phase. Answer: [`Ret::Prewritten`], [`Ret::Locked`] (by another transaction), [`Ret::Conflict`], or
    /// [`Ret::RolledBack`] or [`Ret::Committed`] if this transaction has already ended.
    Prewrite(Prewrite),
    /// The second phase. Answer: [`Ret::Done`], also if it had happened before; [`Ret::RolledBack`];
    /// [`Ret::NotFound`] if there is no trace of the transaction, [`Ret::TooLow`] if the lock asks for a
    /// later timestamp, [`Ret::Committed`] if it had committed at another one.
    Commit {
        /// The keys.
        keys: Vec<Bytes>,
        /// The transaction's start timestamp.
        start: Timestamp,
        /// When it commits.
        commit: Timestamp,
    },
    /// Rolls a transaction back, and blocks its late prewrites. Answer: [`Ret::Done`] or [`Ret::Committed`].
    Rollback {
        /// The keys.
        keys: Vec<Bytes>,
        /// The transaction's start timestamp.
        start: Timestamp,
    },
    /// Returns a transaction's status. Rolls it back if its primary lock has expired or there is no trace of it.
    /// Answer: [`Ret::Committed`], [`Ret::RolledBack`], or [`Ret::Locked`] while it is alive or its other keys must
    /// decide (async commit).
    CheckStatus {
        /// The primary key.
        primary: Bytes,
        /// The transaction's start timestamp.
        start: Timestamp,
    },
    /// Checks whether an async commit's secondary keys are prewritten, and rolls back those that are not. Answer:
    /// [`Ret::Prewritten`] if all are, [`Ret::Committed`], or [`Ret::RolledBack`].
    CheckSecondaries {
        /// The keys.
        keys: Vec<Bytes>,
        /// The transaction's start timestamp.
        start: Timestamp,
    },
    /// Commits or rolls back the locks of a decided transaction. Keys that it has not locked are unchanged. Answer:
    /// [`Ret::Done`], or [`Ret::TooLow`] as for [`ShardOp::Commit`].
    Resolve {
        /// The keys.
        keys: Vec<Bytes>,
        /// The transaction's start timestamp.
        start: Timestamp,
        /// When it committed; `None`: it was rolled back.
        commit: Option<Timestamp>,
    },
    /// Extends the life of the lock on a primary key. Answer: [`Ret::Done`] or [`Ret::NotFound`].
    Heartbeat {
        /// The primary key.
        primary: Bytes,
        /// The transaction's start timestamp.
        start: Timestamp,
        /// The new time to live, in microseconds. It never shortens the lock's life.
        ttl: u64,
    },
    /// Locks keys before they are written (pessimistic transactions). Answer: [`Ret::Values`], what the
    /// keys hold as of `for_update`; [`Ret::Locked`], [`Ret::Conflict`] (a commit after `for_update`),
    /// [`Ret::RolledBack`] or [`Ret::Committed`].
    Acquire {
        /// The keys.
        keys: Vec<Bytes>,
        /// The primary key, whose lock decides the outcome.
        primary: Bytes,
        /// The transaction's start timestamp.
        start: Timestamp,
        /// The timestamp at which it locks.
        for_update: Timestamp,
        /// The locks' time to live, in microseconds.
        ttl: u64,
    },
    /// Releases locks from [`ShardOp::Acquire`] that no [`ShardOp::Prewrite`] has replaced. Answer: [`Ret::Done`].
    Abandon {
        /// The keys.
        keys: Vec<Bytes>,
        /// The transaction's start timestamp.
        start: Timestamp,
        /// Locks taken as of a later timestamp stay.
        for_update: Timestamp,
    },
    /// Removes a bounded number of versions that no reader at or above the safepoint can see. The next request
    /// continues from there, and wraps around at the end. Older locks must first be resolved on every data group. (A
    /// scan at [`Timestamp::MAX`] finds the locks of writes; other locks do not affect other data groups.) Answer:
    /// [`Ret::Done`] or [`Ret::Locked`].
    Collect {
        /// The safepoint. Older transactions no longer read, and their prewrites get [`Ret::RolledBack`].
        safepoint: Timestamp,
    },
    /// Stops serving a span that moves to another data group. Its data is kept until [`ShardOp::Release`]. The rest of
    /// its region gets the same new version. Answer: [`Ret::Content`], even if it was already frozen, or
    /// [`Ret::NotHere`] once it is released.
    Freeze {
        /// The keys.
        span: Span,
        /// The new version, above the old one.
        version: u64,
    },
    /// Takes over a region. Nothing happens if this version, or a later one, was taken over before. Answer:
    /// [`Ret::Done`].
    Install {
        /// The keys.
        span: Span,
        /// Its version.
        version: u64,
        /// The content from the previous group.
        content: Content,
    },
    /// Removes a frozen span that another data group has installed. Answer: [`Ret::Done`].
    Release {
        /// The keys.
        span: Span,
        /// The version with which it was frozen.
        version: u64,
    },
    /// Finds the key that splits a span's pairs most evenly. Answer: [`Ret::Middle`].
    Middle {
        /// The keys.
        span: Span,
    },
    /// Lists the regions that the data group serves, in key order. It needs no log entry. Answer: [`Ret::Held`].
    Sizes,
}

/// A data group's whole state for a span.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Content {
    /// The raw pairs of each family.
    pub families: Vec<(u8, Vec<(Bytes, Bytes)>)>,
    /// The highest timestamp of a noted read.
    pub noted: Timestamp,
    /// The data group's clock, in microseconds.
    pub clock: u64,
    /// Transactions that began before it are over.
    pub safepoint: Timestamp,
}

/// A lock as reported to other transactions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LockInfo {
    /// The key that is locked.
    pub key: Bytes,
    /// The primary key, whose lock decides the outcome.
    pub primary: Bytes,
    /// The transaction's start timestamp.
    pub start: Timestamp,
    /// Whether its time to live has passed.
    pub expired: bool,
    /// The transaction's other keys, if this is an async commit's primary.
    pub secondaries: Option<Vec<Bytes>>,
    /// It commits no earlier than this.
    pub min_commit: Timestamp,
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Ret {
    /// The request succeeded.
    Done,
    /// The value; `None`: there is none.
    Value(Option<Bytes>),
    /// The values of several keys, in the order of the request.
    Values(Vec<Option<Bytes>>),
    /// Keys and values.
    Pairs(Vec<(Bytes, Bytes)>),
    /// Another transaction's lock is in the way.
    Locked(LockInfo),
    /// Another transaction has committed a write that this one did not see.
    Conflict {
        /// The conflicting key.
        key: Bytes,
        /// When that transaction began.
        start: Timestamp,
        /// When it committed.
        commit: Timestamp,
    },
    /// This data group has completed the first phase.
    Prewritten {
        /// The commit timestamp of a one-phase commit. Otherwise the minimum commit timestamp if the data groups choose
        /// it, or zero.
        min_commit: Timestamp,
    },
    /// The transaction has committed.
    Committed {
        /// The commit timestamp.
        commit: Timestamp,
    },
    /// The transaction has been rolled back.
    RolledBack,
    /// The key holds no trace of the transaction.
    NotFound,
    /// The lock asks for a later commit timestamp.
    TooLow {
        /// The minimum commit timestamp.
        min_commit: Timestamp,
    },
    /// A timestamp.
    Timestamp(Timestamp),
    /// The region map.
    Regions(Vec<Region>),
    /// This data group does not hold all that the request named, or not as a region of that version.
    NotHere,
    /// A frozen span's content.
    Content(Content),
    /// A data group's regions.
    Held(Vec<Held>),
    /// The first key of a span's second half, or `None` if the span holds at most one key.
    Middle(Option<Bytes>),
    /// The reported regions that do not match the map. They were ignored.
    Stale(Vec<Stale>),
    /// The largest region, if it is too large, and the group that holds least.
    Largest(Option<(Region, GroupId)>),
    /// Asks a group's leader to hand over, to balance the leaders.
    HandOver {
        /// The group.
        group: GroupId,
        /// The new leader.
        to: NodeId,
    },
}

impl Op {
    /// Whether the request changes nothing, and so needs no log entry.
    pub fn is_read(&self) -> bool {
        match self {
            Self::Scheduler(op) => op.is_read(),
            Self::Shard { op, .. } => op.is_read(),
        }
    }
}

impl SchedulerOp {
    pub(super) fn is_read(&self) -> bool {
        matches!(self, Self::Regions | Self::Largest { .. })
    }
}

impl ShardOp {
    pub(super) fn is_read(&self) -> bool {
        matches!(
            self,
            Self::Get { noted: false, .. }
                | Self::Scan { noted: false, .. }
                | Self::Middle { .. }
                | Self::Sizes
        )
    }
}

impl WireSize for Op {
    fn wire_size(&self) -> usize {
        encoded_size(self)
    }
}

impl WireSize for Ret {
    fn wire_size(&self) -> usize {
        encoded_size(self)
    }
}

/// The size in the compact encoding, which the log uses too.
pub(super) fn encoded_size(of: &impl Serialize) -> usize {
    postcard::experimental::serialized_size(of).expect("computing an encoded size cannot fail")
}
