//! A leader's volatile state, which is dropped when it steps down.

use contract::{Index, Membership, NodeId, RequestId};

use super::handover::LeaderTransfer;
use super::lease::Lease;
use super::progress::FollowerProgress;
use super::read::ReadQueue;
use super::reconfigure::MembershipChange;
use crate::quorum::may_be_quorum;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaderState {
    /// The progress of every other member, sorted by node id.
    pub(super) peers: Vec<FollowerProgress>,
    pub(super) reads: ReadQueue,
    pub(super) lease: Lease,
    /// The index of the first entry of the leader's term.
    pub(super) first: Index,
    /// The total size of the uncommitted entries.
    pub(super) uncommitted_bytes: u64,
    /// A change of the membership that an operator asked for.
    pub(super) change: Option<MembershipChange>,
    /// The leadership transfer in progress.
    pub(super) handover: Option<LeaderTransfer>,
    /// The index up to which witnesses were told to trim their logs.
    pub(super) trimmed: Index,
}

impl LeaderState {
    pub(super) fn new(peers: Vec<FollowerProgress>, first: Index, uncommitted_bytes: u64) -> Self {
        Self {
            peers,
            reads: ReadQueue::default(),
            lease: Lease::default(),
            first,
            uncommitted_bytes,
            change: None,
            handover: None,
            trimmed: Index::ZERO,
        }
    }

    /// A node's position in `peers`, or `None` if it is not a peer.
    pub(super) fn slot_of(&self, peer: NodeId) -> Option<usize> {
        self.peers.binary_search_by_key(&peer, |progress| progress.peer).ok()
    }

    /// Another voter's progress.
    pub(super) fn peer(&self, voter: NodeId) -> &FollowerProgress {
        &self.peers[self.slot_of(voter).expect("the leader must track every other voter's progress")]
    }

    /// Whether the leader and the peers that satisfy `counts` are enough for a quorum. Not all of them need be voters.
    pub(super) fn may_have_quorum(
        &self,
        membership: &Membership,
        counts: impl Fn(&FollowerProgress) -> bool,
    ) -> bool {
        may_be_quorum(membership, 1 + self.peers.iter().filter(|peer| counts(peer)).count())
    }

    /// The requests that are still open.
    pub(super) fn into_requests(self) -> impl Iterator<Item = RequestId> {
        let change = self.change.map(|change| change.request);
        let handover = self.handover.and_then(|handover| handover.request);
        handover.into_iter().chain(change).chain(self.reads.into_requests())
    }
}
