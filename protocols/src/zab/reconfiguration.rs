//! Membership and leader changes (Shraer, Reed, Malkhi and Junqueira, *Dynamic Reconfiguration of Primary/Backup
//! Clusters*, ATC 2012).
//!
//! A membership is a transaction. The leader first invites the new members and synchronises them as observers. It
//! proposes the membership once a quorum of the new voters is synced. That transaction and later ones commit when
//! quorums of the old *and* the new voters hold them. A server with a pending membership needs both quorums in
//! elections too, so all usable quorums intersect. A second change waits for the first.
//!
//! A leader that is not among the new voters hands over once the change commits. A handover skips the election. The
//! successor holds the leader's whole history, starts to lead and invites all members. Discovery then ensures safety,
//! as after any election.

use std::collections::BTreeSet;

use contract::{Control, Effect, Effects, Epoch, Membership, NodeId, Payload, Rejection, RequestId};

use super::message::{Message, Vote};
use super::{Law, LeaderStage, Learner, LearnerPhase, NextRole, RoleState, Zab};

/// A pending membership change or handover.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PendingGroupChange {
    /// The operator's request, or `None` if a removed leader started the handover itself.
    pub(super) request: Option<RequestId>,
    pub(super) kind: GroupChangeKind,
    /// Ticks since the change was requested.
    ticks: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum GroupChangeKind {
    /// To propose a membership, once its voters keep up.
    Reconfigure(Membership),
    /// To hand over, once the successor is up to date.
    HandOver { to: NodeId, asked: bool },
}

impl Zab {
    pub(super) fn on_control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        let reject = |reason, fx: &mut Effects<Self>| fx.push(Effect::Reject { request, reason });
        match control {
            _ if self.failed => reject(Rejection::Stopped, fx),
            Control::Campaign if !self.group.votes(self.cluster.me) => reject(Rejection::Unsupported, fx),
            Control::Campaign => {
                if !matches!(self.role, RoleState::Leading(_)) && !self.is_installing() {
                    self.abandon(NextRole::Look, fx);
                }
                fx.push(Effect::Controlled { request });
            }
            Control::Compact => {
                if !self.is_installing() {
                    self.compact(0, fx);
                }
                fx.push(Effect::Controlled { request });
            }
            Control::Transfer { .. } | Control::Reconfigure { .. } if !self.serves_as_leader() => {
                reject(Rejection::NotLeader { leader: self.serving_leader() }, fx);
            }
            Control::Transfer { to } if to == self.cluster.me => fx.push(Effect::Controlled { request }),
            // Allow one change at a time: a joint quorum covers only two memberships.
            Control::Transfer { .. } | Control::Reconfigure { .. } if self.is_changing() => {
                reject(Rejection::Overloaded, fx);
            }
            Control::Transfer { to } => {
                let synced = self.leading().learners.get(to).is_some_and(Learner::is_synced);
                if !synced || !self.group.votes(to) {
                    return reject(Rejection::Unsupported, fx);
                }
                self.change(Some(request), GroupChangeKind::HandOver { to, asked: false }, fx);
            }
            Control::Reconfigure { to } => {
                if to.voters.is_empty() || to.is_joint() || !to.witnesses.is_empty() {
                    return reject(Rejection::Unsupported, fx);
                }
                self.change(Some(request), GroupChangeKind::Reconfigure(to), fx);
                // `change` makes this leader step down if the zxid counter is exhausted, so check that it still leads.
                if self.serves_as_leader() {
                    self.invite_absent(fx);
                }
            }
        }
    }

    /// Whether a change is in flight, or proposed and not committed.
    fn is_changing(&self) -> bool {
        self.leading().change.is_some() || self.log.pending_membership(self.commit).is_some()
    }

    /// Whether the leader is about to go, so that it takes no more proposals.
    pub(super) fn is_leaving(&self) -> bool {
        let change = self.leading().change.as_ref();
        let hands_over = change.is_some_and(|change| matches!(change.kind, GroupChangeKind::HandOver { .. }));
        hands_over || !self.group.voters.contains(&self.cluster.me)
    }

    fn change(&mut self, request: Option<RequestId>, kind: GroupChangeKind, fx: &mut Effects<Self>) {
        self.leading_mut().change = Some(PendingGroupChange { request, kind, ticks: 0 });
        self.continue_change(fx);
    }

    /// Continues a pending change if its condition is met.
    pub(super) fn continue_change(&mut self, fx: &mut Effects<Self>) {
        let (me, last, epoch) = (self.cluster.me, self.log.last().index, self.accepted);
        let exhausted = self.is_counter_exhausted();
        let leading = self.leading_mut();
        let Some(change) = &mut leading.change else { return };
        match &mut change.kind {
            GroupChangeKind::Reconfigure(to) => {
                let learners = &leading.learners;
                let synced = |node| learners.get(node).is_some_and(Learner::is_synced);
                // Wait until a quorum of the new voters is synced, or the change would stall all commits.
                if to.is_quorum(|node| node == me || synced(node)) {
                    // The membership entry needs a zxid. If this epoch has none left, step down to force a new epoch.
                    if exhausted {
                        return self.abandon(NextRole::Look, fx);
                    }
                    let (request, to) = (change.request, to.clone());
                    leading.change = None;
                    self.propose_membership(request, to, fx);
                }
            }
            GroupChangeKind::HandOver { to, asked } => {
                let to = *to;
                // Hand over only once the successor holds the whole history. Otherwise the successor would find a voter
                // with a more recent history during discovery, and stop leading.
                let holds_all = leading.learners.get(to).is_some_and(|l| l.is_synced() && l.acked >= last);
                if holds_all && !*asked {
                    *asked = true;
                    leading.successors.insert(to);
                    fx.send(to, Message::HandOver { epoch }, None);
                }
            }
        }
    }

    fn propose_membership(&mut self, request: Option<RequestId>, to: Membership, fx: &mut Effects<Self>) {
        // Observers receive only committed entries. Before promoting one to voter, send it the uncommitted entries that
        // it has missed.
        let last = self.log.last().index;
        let Self { log, role: RoleState::Leading(leading), .. } = self else {
            panic!("propose_membership called on a non-leader")
        };
        for (node, learner) in leading.learners.iter_mut() {
            if to.votes(node) && learner.observes {
                learner.observes = false;
                if learner.is_forwarded() {
                    for entry in log.between(learner.sent, last) {
                        fx.send(node, Message::Propose { entry }, None);
                    }
                    learner.sent = last;
                }
            }
        }
        let mark = self.broadcast(Payload::Membership(to), fx);
        if let Some(request) = request {
            fx.push(Effect::Proposed { request, mark });
        }
        self.advance(fx);
    }

    /// Activates a committed membership, and drops the learners outside it.
    pub(super) fn activate(&mut self, fx: &mut Effects<Self>) {
        let group = &self.group;
        assert!(!group.is_joint(), "a committed membership must not be joint");
        let me = self.cluster.me;
        let RoleState::Leading(leading) = &mut self.role else { panic!("activate called on a non-leader") };
        leading.learners.retain(|node, _| group.contains(node));
        for (node, learner) in leading.learners.iter_mut() {
            learner.observes = !group.votes(node);
        }
        if group.votes(me) {
            // Recheck pending reads: they may be waiting only for voters that were just removed.
            return self.finish_reads(fx);
        }
        // This leader is not a voter in the new membership. Hand over to the voter with the longest history.
        let synced = leading.learners.iter().filter(|(_, learner)| learner.is_synced() && !learner.observes);
        match synced.max_by_key(|(node, learner)| (learner.acked, *node)).map(|(node, _)| node) {
            Some(to) => self.change(None, GroupChangeKind::HandOver { to, asked: false }, fx),
            None => self.abandon(NextRole::Look, fx),
        }
    }

    /// Counts one tick of a pending change, and abandons the change after `init-limit` ticks.
    pub(super) fn tick_change(&mut self, fx: &mut Effects<Self>) {
        let limit = self.cluster.options.init_limit;
        let Some(change) = &mut self.leading_mut().change else { return };
        change.ticks += 1;
        if change.ticks <= limit {
            return;
        }
        match self.leading_mut().change.take().and_then(|change| change.request) {
            Some(request) => fx.push(Effect::Reject { request, reason: Rejection::Unsupported }),
            None => self.abandon(NextRole::Look, fx),
        }
    }

    /// Invites current and joining members that are not connected. A member with an outdated membership might never
    /// find the leader.
    pub(super) fn invite_absent(&mut self, fx: &mut Effects<Self>) {
        let (me, epoch) = (self.cluster.me, self.accepted);
        self.leading_mut().uninvited = 0;
        let leading = self.leading();
        let planned = match leading.change.as_ref().map(|change| &change.kind) {
            Some(GroupChangeKind::Reconfigure(to)) => Some(to),
            _ => None,
        };
        let mut absent: BTreeSet<NodeId> = self.group.all().collect();
        absent.extend(planned.into_iter().flat_map(Membership::all));
        absent.retain(|node| *node != me && !leading.learners.contains_key(*node));
        for node in absent {
            fx.send(node, Message::Invite { epoch: Some(epoch) }, None);
        }
    }

    /// Handles an invitation from a current or prospective leader.
    pub(super) fn on_invite(&mut self, from: NodeId, epoch: Option<Epoch>, fx: &mut Effects<Self>) {
        if self.is_installing() {
            return;
        }
        let is_of_this_epoch = epoch == Some(self.accepted);
        match &mut self.role {
            // Accept the invitation whatever its epoch. If that epoch is too old, discovery rejects the leader later.
            RoleState::Resting | RoleState::Looking(_) => {
                self.abandon(NextRole::Follow(from), fx);
            }
            // Switch to following the sender in two cases:
            // - The current leader has not answered yet.
            // - The invitation carries the current epoch, so the current leader has handed over to the sender.
            RoleState::Following(following)
                if following.leader != from
                    && (following.phase == LearnerPhase::Discovery || is_of_this_epoch) =>
            {
                self.abandon(NextRole::Follow(from), fx);
            }
            // This server is a prospective leader that has not finished discovery. It may even have voted for the
            // sender, so it stops leading and follows the sender.
            RoleState::Leading(leading) if leading.stage < LeaderStage::Synchronisation => {
                self.abandon(NextRole::Follow(from), fx);
            }
            RoleState::Leading(leading) if leading.stage > LeaderStage::Electing && is_of_this_epoch => {
                // An invitation that carries this leader's own epoch must come from a server that this leader asked to
                // take over.
                if !leading.successors.contains(&from) {
                    return self.record_violation(Law::EpochUniqueness);
                }
                if let Some(PendingGroupChange { request: Some(request), kind, .. }) = leading.change.take() {
                    fx.push(match kind {
                        GroupChangeKind::HandOver { to, .. } if to == from => Effect::Controlled { request },
                        _ => Effect::Reject { request, reason: Rejection::NotLeader { leader: Some(from) } },
                    });
                }
                let member = self.group.contains(self.cluster.me);
                self.abandon(if member { NextRole::Follow(from) } else { NextRole::Rest }, fx);
            }
            _ => {}
        }
    }

    /// The leader hands over to this server.
    pub(super) fn on_hand_over(&mut self, epoch: Epoch, fx: &mut Effects<Self>) {
        let following = self.following_mut();
        if following.phase != LearnerPhase::Broadcast || following.epoch != epoch {
            return self.record_violation(Law::PrimaryOrder);
        }
        let leader = following.leader;
        if self.group.votes(self.cluster.me) {
            self.abandon(NextRole::Lead, fx);
            // Invite the old leader even if it has left the group, because the invitation tells it that the handover
            // succeeded.
            let members = self.group.all().filter(|node| *node != leader && *node != self.cluster.me);
            for node in members.chain([leader]) {
                fx.send(node, Message::Invite { epoch: Some(epoch) }, None);
            }
        }
    }

    /// The vote by which a server follows or leads without an election.
    pub(super) fn vote_for(&self, leader: NodeId) -> Vote {
        Vote { summary: self.summary(), leader }
    }
}

#[cfg(test)]
mod tests {
    use contract::{Cluster, Mark, Recovered, Replica};

    use super::*;

    /// The server agreed to another candidate's vote before its own epoch started. That candidate's invitation is late.
    #[test]
    fn synchronising_leader_ignores_an_invite_message_that_has_no_epoch() {
        let mut fx = Effects::default();
        let durable = Recovered { records: Vec::new(), applied: Mark::ZERO };
        let mut zab = Zab::start(&Cluster::new(NodeId(2), 3, Default::default()), durable, &mut fx);
        zab.abandon(NextRole::Lead, &mut fx);
        zab.leading_mut().stage = LeaderStage::Synchronisation;
        zab.on_message(NodeId(3), Message::Invite { epoch: None }, &mut fx);
        assert!(matches!(zab.role, RoleState::Leading(_)), "the server should still lead");
        assert_eq!(
            zab.broken_law(),
            None,
            "an invitation without an epoch should not be reported as a violation"
        );
        zab.on_message(NodeId(3), Message::Invite { epoch: Some(zab.accepted) }, &mut fx);
        assert_eq!(zab.broken_law(), Some(Law::EpochUniqueness));
    }

    /// The successor's invitation is delayed, and arrives after the leader has abandoned the handover.
    #[test]
    fn leader_follows_its_successor_even_after_the_handover_timed_out() {
        let mut fx = Effects::default();
        let durable = Recovered { records: Vec::new(), applied: Mark::ZERO };
        let mut zab = Zab::start(&Cluster::new(NodeId(2), 3, Default::default()), durable, &mut fx);
        zab.abandon(NextRole::Lead, &mut fx);
        zab.leading_mut().stage = LeaderStage::Broadcast;
        zab.leading_mut().successors.insert(NodeId(1));
        zab.on_message(NodeId(1), Message::Invite { epoch: Some(zab.accepted) }, &mut fx);
        assert_eq!(zab.broken_law(), None);
        assert!(matches!(&zab.role, RoleState::Following(following) if following.leader == NodeId(1)));
    }
}
