//! The state that the adapter keeps for a small protocol.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use contract::{Index, Log, Mark, Membership, NodeId, RequestId, Token};

use super::confirm::ReadConfirmations;
use super::snapshot::{IncomingSnapshot, OutgoingTransfers};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AdapterState<S> {
    pub(super) me: NodeId,
    pub(super) founders: Membership,
    /// How many durably applied entries the log retains.
    pub(super) keeps: RangeInclusive<u64>,
    pub(super) log: Log,
    /// The state that the protocol last saved. It is rewritten before each purge.
    pub(super) state: Option<S>,
    /// The last write, while it is in flight.
    pub(super) writing: Option<Token>,
    /// Commits that wait for a write to be durable, in order.
    pub(super) committed: VecDeque<(Token, Index)>,
    /// The highest commit index that the protocol has reported since it started.
    pub(super) reported_commit: Index,
    /// The highest index passed to the service, or covered by a snapshot being installed.
    pub(super) delivered: Index,
    /// The last entry that the service has applied durably.
    pub(super) durable: Mark,
    /// Reads that go through the log.
    pub(super) readers: BTreeMap<Index, (Mark, RequestId)>,
    /// Reads that wait for a quorum.
    pub(super) confirmations: ReadConfirmations,
    pub(super) incoming: Option<IncomingSnapshot>,
    pub(super) outgoing: OutgoingTransfers,
    /// A journal write failed, so the protocol must make no more promises.
    pub(super) failed: bool,
}
