//! An epoch's members, and the primary of each view (§4, §7).
//!
//! One number encodes the paper's pair of epoch and view, in the same order. Each epoch starts at the next multiple of
//! 65 536.

use std::fmt;
use std::sync::Arc;

use contract::{Epoch, Index, Membership, NodeId};
use serde::{Deserialize, Serialize};

/// Views in one epoch. (At ten view changes a second, two hours' worth.)
pub(super) const VIEWS_PER_EPOCH: u64 = 1 << 16;

/// The group of an epoch.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Group {
    /// The epoch's first view.
    pub first: Epoch,
    /// The op-number of the reconfiguration, which ended the previous epoch.
    pub since: Index,
    /// The members. All are voters.
    pub members: Membership,
}

/// The number of the epoch that a view is in.
pub(super) fn epoch_of(view: Epoch) -> u64 {
    view.0 / VIEWS_PER_EPOCH
}

impl Group {
    /// The group of the founders.
    pub(super) fn founding(founders: &Membership) -> Self {
        Self {
            first: Epoch::ZERO,
            since: Index::ZERO,
            members: Membership::of(founders.voters.iter().copied()),
        }
    }

    /// The group of the next epoch.
    pub(super) fn followed_by(&self, members: Membership, since: Index) -> Self {
        assert!(since > self.since, "a new epoch must start at a later op-number");
        Self { first: Epoch(self.first.0 + VIEWS_PER_EPOCH), since, members }
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.members.voters.contains(&node)
    }

    /// The members except `me`, in order.
    pub(super) fn others(&self, me: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        self.members.voters.iter().copied().filter(move |member| *member != me)
    }

    pub(super) fn rotation(&self) -> Rotation {
        Rotation { first: self.first, members: self.members.voters.iter().copied().collect() }
    }

    /// f + 1 of 2f + 1.
    pub(super) fn quorum(&self) -> usize {
        self.members.voters.len() / 2 + 1
    }

    /// The answers that a recovering replica needs in order to intersect every quorum that it was in: f + 1 of 2f + 1.
    pub(super) fn answers(&self) -> usize {
        self.members.voters.len() - self.quorum() + 1
    }
}

/// The order in which a group's members are primary. Every message needs the primary, and a set has no index.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Rotation {
    /// The epoch's first view.
    first: Epoch,
    members: Arc<[NodeId]>,
}

impl Rotation {
    /// The primary of a view. Members take turns.
    pub(super) fn primary(&self, view: Epoch) -> NodeId {
        assert_eq!(epoch_of(view), epoch_of(self.first), "the view is outside the group's epoch");
        let turn = (view.0 - self.first.0) % self.members.len() as u64;
        self.members[turn as usize]
    }

    /// The first view after `view` in which `node` is primary.
    pub(super) fn next_view_of(&self, node: NodeId, view: Epoch) -> Epoch {
        assert!(self.members.contains(&node), "a non-member is never primary");
        let mut next = view.next();
        while self.primary(next) != node {
            next = next.next();
        }
        next
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} from view {} behind {}", self.members, self.first.0, self.since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(nodes: u16) -> Group {
        Group::founding(&Membership::of((1..=nodes).map(NodeId)))
    }

    #[test]
    fn recovery_waits_for_enough_replies_to_intersect_every_quorum() {
        for nodes in 1..=9 {
            let group = group(nodes);
            let (others, quorum) = (usize::from(nodes) - 1, group.quorum());
            assert!(group.answers() + (quorum - 1) > others, "{nodes} nodes");
            assert!(2 * quorum > usize::from(nodes));
        }
    }

    #[test]
    fn primary_rotates_among_members_in_every_epoch() {
        let first = group(3);
        assert_eq!([0, 1, 2, 3].map(|view| first.rotation().primary(Epoch(view)).0), [1, 2, 3, 1]);
        assert_eq!(first.rotation().next_view_of(NodeId(1), Epoch(0)), Epoch(3));
        let second = first.followed_by(Membership::of([2, 5].map(NodeId)), Index(9));
        assert_eq!(second.first, Epoch(VIEWS_PER_EPOCH));
        assert_eq!(second.rotation().primary(Epoch(VIEWS_PER_EPOCH + 1)), NodeId(5));
        assert_eq!((epoch_of(second.first), epoch_of(Epoch(VIEWS_PER_EPOCH - 1))), (1, 0));
    }
}
