//! Changes of the membership: by joint consensus (§6) or one voter at a time (dissertation §4.1).
//!
//! A membership is a log entry, and takes effect when it is appended, committed or not. A change appends a sequence of
//! memberships, and each must commit before the next is appended:
//!
//! - *Joint*: the first membership needs majorities of both the old and the new voters. The second is the new
//!   membership. Any leader appends the second once the joint membership commits, so a later leader finishes an
//!   interrupted change.
//! - *Single server*: each membership adds or removes one voter, so successive majorities overlap. Only the leader that
//!   started the change continues it. If it steps down, the rest of the change is lost, and the intermediate membership
//!   stays valid.
//!
//! In both modes, a change waits until an entry of the leader's own term is committed. Otherwise two leaders could each
//! change one voter of the same membership (Ongaro on raft-dev, 2015).
//!
//! A removed leader leads without counting itself until its removal commits (dissertation §4.2.2). It then appoints a
//! successor.

use std::collections::BTreeSet;
use std::sync::Arc;

use contract::{Effect, Effects, Membership, NodeId, Payload, Rejection, RequestId};

use super::options::ChangeMode;
use super::progress::FollowerProgress;
use super::witness::full_voters;
use super::{Raft, bugs};

/// A change that an operator asked this leader for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct MembershipChange {
    pub(super) request: RequestId,
    to: Membership,
}

/// Whether a target membership is valid: it is not joint, voters and learners are disjoint, witnesses are voters, and
/// some voter keeps service state.
fn is_valid_target(membership: &Membership) -> bool {
    let Membership { voters, outgoing, learners, witnesses } = membership;
    let serves = voters.difference(witnesses).next().is_some();
    serves && outgoing.is_empty() && learners.is_disjoint(voters) && witnesses.is_subset(voters)
}

/// The membership in which both the voters of `from` and those of `to` must agree.
fn joint(from: &Membership, to: &Membership) -> Membership {
    // A departing witness stays a witness until the joint membership ends.
    let leaving = from.witnesses.difference(&to.voters);
    let witnesses = to.witnesses.iter().chain(leaving).copied().collect();
    Membership { outgoing: from.voters.clone(), witnesses, ..to.clone() }
}

/// The membership that follows a joint one.
fn leave_joint(joint: &Membership) -> Membership {
    let witnesses = joint.witnesses.intersection(&joint.voters).copied().collect();
    Membership { outgoing: BTreeSet::new(), witnesses, ..joint.clone() }
}

/// The next membership on the way from `from` to `to`. It changes at most one voter, and removes `me` last.
pub(super) fn single_server_change(from: &Membership, to: &Membership, me: NodeId) -> Membership {
    let mut next = from.clone();
    let removed = || from.voters.difference(&to.voters).copied();
    // Add voters before removing any, so that the group has as many voters as possible during the change.
    if let Some(added) = to.voters.difference(&from.voters).next() {
        next.voters.insert(*added);
        next.learners.remove(added);
        if to.is_witness(*added) {
            next.witnesses.insert(*added);
        }
    } else if let Some(removed) = removed().find(|node| *node != me).or_else(|| removed().next()) {
        // Remove the leader last. A removed leader steps down, and its successor would not know the remaining changes.
        next.voters.remove(&removed);
        next.witnesses.remove(&removed);
        if to.learners.contains(&removed) {
            next.learners.insert(removed);
        }
    } else {
        // The voters already match. The remaining differences do not affect quorums.
        next = to.clone();
    }
    next
}

impl Raft {
    pub(super) fn reconfigure(&mut self, request: RequestId, to: Membership, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal().or_else(|| self.refusal_of_change(&to)) {
            return fx.push(Effect::Reject { request, reason });
        }
        self.leading_mut().change = Some(MembershipChange { request, to });
        self.advance_change(fx);
    }

    fn refusal_of_change(&self, to: &Membership) -> Option<Rejection> {
        let (leading, membership) = (self.leading(), self.log.membership());
        let busy = leading.change.is_some() || leading.handover.is_some();
        // Wait until an entry of this term commits. Before that, an earlier leader's uncommitted membership change
        // could still take effect.
        let early = self.commit < leading.first && !bugs::changes_before_own_commit(self);
        if !is_valid_target(to) {
            return Some(Rejection::Unsupported);
        }
        // Allow one change at a time: overlapping changes could have disjoint majorities (dissertation §4.1).
        let under_way = self.log.membership_index() > self.commit || membership.is_joint();
        let next = self.next_membership(membership, to);
        let is_safe = self.keeps_state(membership, &next) && self.keeps_enough_copies(membership, to);
        let refused = busy || early || under_way || !is_safe;
        refused.then_some(Rejection::Overloaded)
    }

    fn next_membership(&self, from: &Membership, to: &Membership) -> Membership {
        match self.cluster.options.membership_change {
            ChangeMode::SingleServer => single_server_change(from, to, self.cluster.me),
            // The quorums stay the same, so no joint membership is needed.
            ChangeMode::Joint if from.voters == to.voters => to.clone(),
            ChangeMode::Joint => joint(from, to),
        }
    }

    /// Whether a change preserves the service's state, which a quorum with witnesses does not guarantee. Some voter of
    /// the next membership must have the whole state. No voter may drop its state until a quorum holds the state that
    /// its roles require.
    fn keeps_state(&self, from: &Membership, to: &Membership) -> bool {
        let leading = self.leading();
        let lacking = leading.peers.iter().any(|peer| peer.lacks.is_some());
        // If there are no witnesses and no replica lacks the service state, the change cannot lose that state.
        if from.witnesses.is_empty() && to.witnesses.is_empty() && !lacking && !self.lacks_state() {
            return true;
        }
        let has = |node| self.has_state(from, node);
        let gives_up = full_voters(from).any(|node| !to.votes(node) || to.is_witness(node));
        // At least one non-witness voter of the new membership must hold the service state.
        // Removing or demoting a non-witness voter has a second condition: the witnesses and the nodes that hold the
        // state must together form a quorum of the new membership.
        full_voters(to).any(has) && (!gives_up || to.is_quorum(|node| to.is_witness(node) || has(node)))
    }

    /// Whether the state survives the loss of any minority after a change. Witnesses complete a quorum without it, so a
    /// full voter may leave only if enough others are up to date. One that becomes a witness keeps its copy meanwhile.
    fn keeps_enough_copies(&self, from: &Membership, to: &Membership) -> bool {
        let copies = full_voters(to).filter(|node| self.has_state(from, *node)).count();
        let enough = full_voters(to).count().min(to.voters.len().div_ceil(2));
        to.witnesses.is_empty() || full_voters(from).all(|node| to.votes(node)) || copies >= enough
    }

    /// Whether a node holds the service state. A witness never counts, even if it has state from an earlier role,
    /// because it may discard entries without applying them.
    fn has_state(&self, membership: &Membership, node: NodeId) -> bool {
        let leading = self.leading();
        match leading.slot_of(node) {
            _ if membership.is_witness(node) => false,
            _ if node == self.cluster.me => !self.lacks_state(),
            // A follower has the whole state if it needs no snapshot and holds every committed entry.
            Some(slot) => leading.peers[slot].lacks.is_none() && leading.peers[slot].matched >= self.commit,
            None => false,
        }
    }

    /// Appends the next membership of a change, once the current one is committed.
    pub(super) fn advance_change(&mut self, fx: &mut Effects<Self>) {
        if !self.is_leader() || self.log.membership_index() > self.commit {
            return;
        }
        let membership = self.log.membership();
        let next = if membership.is_joint() {
            // The joint membership is committed, so append the final membership. Any leader does this, even one that
            // did not start the change (§6).
            let next = leave_joint(membership);
            if bugs::keeps_inherited_joint(self) || bugs::never_leaves_joint(self) {
                None
            } else {
                Some(next)
            }
        } else {
            self.continue_requested_change(fx)
        };
        let membership = self.log.membership();
        match next {
            Some(next) if self.keeps_state(membership, &next) => {
                self.append_own(Payload::Membership(next), fx);
            }
            // Too few of the next membership's voters hold the service state yet, so wait. Each heartbeat checks again.
            Some(_) => {}
            // The leader's own removal is committed, so it must step down (dissertation §4.2.2). An elected learner
            // first brings a quorum up to date, or it would block the next election again.
            None if !membership.votes(self.cluster.me) && self.commit >= self.leading().first => {
                self.leave_group(fx)
            }
            None => {}
        }
    }

    /// Returns the next membership of the operator's change, if any. Answers the operator once the target is reached.
    fn continue_requested_change(&mut self, fx: &mut Effects<Self>) -> Option<Membership> {
        let (change, membership) = (self.leading().change.as_ref()?, self.log.membership());
        if change.to != **membership {
            return Some(self.next_membership(membership, &change.to));
        }
        fx.push(Effect::Controlled { request: change.request });
        self.leading_mut().change = None;
        None
    }

    /// Updates the leader's peers after it appends a membership.
    pub(super) fn update_peers(&mut self, before: &Membership) {
        let (me, last) = (self.cluster.me, self.log.last().index);
        let now = Arc::clone(self.log.membership());
        let leading = self.leading_mut();
        // Drop the progress records of removed members and of former witnesses. A former witness gets a fresh record
        // below, because its old match index would wrongly suggest that it has the service state.
        let stays = |peer| now.contains(peer) && (!before.is_witness(peer) || now.is_witness(peer));
        leading.peers.retain(|progress| stays(progress.peer));
        for peer in now.all().filter(|peer| *peer != me) {
            if let Err(slot) = leading.peers.binary_search_by_key(&peer, |progress| progress.peer) {
                // Start replicating to a new member at once: committing this very entry may need its acknowledgement.
                leading.peers.insert(slot, FollowerProgress::new(peer, last));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: &[u16]) -> BTreeSet<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    fn group(voters: &[u16], learners: &[u16], witnesses: &[u16]) -> Membership {
        let (learners, witnesses) = (nodes(learners), nodes(witnesses));
        Membership { voters: nodes(voters), outgoing: BTreeSet::new(), learners, witnesses }
    }

    #[test]
    fn invalid_target_memberships_are_rejected() {
        assert!(is_valid_target(&group(&[1, 2], &[3], &[2])));
        assert!(!is_valid_target(&group(&[], &[3], &[])), "a membership without voters should be invalid");
        assert!(
            !is_valid_target(&group(&[1, 2], &[], &[1, 2])),
            "a membership with only witnesses as voters should be invalid"
        );
        assert!(!is_valid_target(&group(&[1, 2], &[2], &[])), "a voter must not also be a learner");
        assert!(!is_valid_target(&group(&[1, 2], &[], &[3])), "a witness must be a voter");
        assert!(
            !is_valid_target(&joint(&group(&[1], &[], &[]), &group(&[2], &[], &[]))),
            "a joint membership should be invalid as the target of a change"
        );
    }

    #[test]
    fn single_server_changes_add_or_remove_one_voter_at_a_time() {
        let (from, to) = (group(&[1, 2, 3], &[4], &[3]), group(&[2, 4, 5], &[1], &[5]));
        let mut path = vec![from];
        while path[path.len() - 1] != to {
            let last = &path[path.len() - 1];
            let next = single_server_change(last, &to, NodeId(1));
            let changed = last.voters.symmetric_difference(&next.voters).count();
            assert!(
                changed <= 1 && next != *last && is_valid_target(&next),
                "invalid single-server change from {last} to {next}"
            );
            path.push(next);
        }
        let path: Vec<String> = path.iter().map(ToString::to_string).collect();
        let expected = [
            "n1,n2,n3 learners n4 witnesses n3",
            "n1,n2,n3,n4 witnesses n3",
            "n1,n2,n3,n4,n5 witnesses n3,n5",
            "n1,n2,n4,n5 witnesses n5",
            "n2,n4,n5 learners n1 witnesses n5",
        ];
        assert_eq!(path, expected);
    }

    #[test]
    fn leaving_joint_consensus_yields_the_requested_membership() {
        let (from, to) = (group(&[1, 2, 3], &[4], &[3]), group(&[2, 4, 5], &[1], &[5]));
        let both = joint(&from, &to);
        assert_eq!(both.to_string(), "n2,n4,n5 replacing n1,n2,n3 learners n1 witnesses n3,n5");
        assert_eq!(leave_joint(&both), to);
    }
}
