//! Broadcast (phase 3). The leader proposes transactions in order. A follower acknowledges them cumulatively once they
//! are durable. Transactions that a quorum has acknowledged commit in order.
//!
//! A follower that is still synchronising receives proposals too, after the history in its stream. Its acknowledgements
//! count once it has acknowledged the history.

use contract::{Effect, Effects, Entry, Index, Mark, Membership, NodeId, Payload};

use super::message::Message;
use super::{Law, LeaderStage, LearnerPhase, NextRole, RoleState, Zab, bugs};
use crate::quorum::{may_be_quorum, quorum_value};

/// The leader's side.
impl Zab {
    /// Proposes a transaction. Like a follower, the leader counts towards the quorum once its own write is durable.
    pub(super) fn broadcast(&mut self, payload: Payload, fx: &mut Effects<Self>) -> Mark {
        assert!(self.serves_as_leader(), "broadcast called before the leader is established");
        let mark = Mark { epoch: self.accepted, index: self.log.last().index.next() };
        assert!(
            self.counter_of(mark) <= self.cluster.options.max_counter,
            "the zxid counter exceeds max-counter"
        );
        let entry = Entry { mark, payload };
        self.store(vec![entry.clone()], fx);
        let is_skipped = bugs::skipped_learners(self);
        for (node, learner) in self.leading_mut().learners.iter_mut() {
            // Send the proposal even to followers that are still synchronising, or their histories would have a gap.
            if learner.is_forwarded() && !learner.observes && !is_skipped(learner) {
                fx.send(node, Message::Propose { entry: entry.clone() }, None);
                learner.sent = mark.index;
            }
        }
        // A small counter may end each epoch before its first periodic invitation, and an absent observer would starve.
        if self.counter_of(mark) == self.cluster.options.max_counter.div_ceil(2) {
            self.invite_absent(fx);
        }
        mark
    }

    /// The counter of a transaction's zxid: its position in the leader's epoch, from 1.
    fn counter_of(&self, mark: Mark) -> u64 {
        mark.index.0 - self.leading().first.0 + 1
    }

    /// Whether the next transaction would need a new epoch.
    pub(super) fn is_counter_exhausted(&self) -> bool {
        let next = Mark { epoch: self.accepted, index: self.log.last().index.next() };
        self.counter_of(next) > self.cluster.options.max_counter
    }

    pub(super) fn on_ack(&mut self, from: NodeId, index: Index, fx: &mut Effects<Self>) {
        let last = self.log.last().index;
        let learner = self.learner_mut(from);
        // A learner cannot acknowledge an entry that this leader has not sent.
        if index > last || !learner.is_forwarded() {
            return self.record_violation(Law::Integrity);
        }
        learner.acked = index.max(learner.acked);
        self.advance(fx);
    }

    /// The last index that a quorum holds, if that is past the commit index. Otherwise it is at most the commit index.
    ///
    /// A pending membership and all later entries need quorums of both the old and the new voters. Earlier entries need
    /// only the old voters.
    fn agreed(&self) -> Index {
        // The acks after a quorum's have nothing left to commit.
        if self.commit == self.log.last().index {
            return self.commit;
        }
        let held = |node: NodeId| {
            // A follower's acks count only after it has durably adopted this leader's history.
            let learner = self.leading().learners.get(node).filter(|learner| learner.is_synced());
            match node == self.cluster.me {
                true => self.log.durable(),
                false => learner.map_or(Index::ZERO, |learner| learner.acked),
            }
        };
        // Most acks leave too few servers past the commit index to move it.
        let ahead =
            1 + self.leading().learners.count(|learner| learner.is_synced() && learner.acked > self.commit);
        let agreed = |group: &Membership| {
            if may_be_quorum(group, ahead) { quorum_value(group, held) } else { self.commit }
        };
        match self.log.pending_membership(self.commit) {
            None => agreed(&self.group),
            Some(pending) => {
                let before = agreed(self.log.membership_at(pending.prev()));
                agreed(&self.group).max(before.min(pending.prev()))
            }
        }
    }

    /// Commits the entries that a quorum holds, in order.
    pub(super) fn advance_commit(&mut self, fx: &mut Effects<Self>) {
        let agreed = self.agreed();
        if agreed > self.commit {
            let membership_committed = self.commit_to(agreed, fx);
            for (node, learner) in self.leading().learners.iter() {
                if learner.is_forwarded() && !learner.observes {
                    fx.send(node, Message::Commit { index: agreed }, None);
                }
            }
            self.inform_observers(fx);
            if membership_committed {
                return self.activate(fx);
            }
        }
        self.continue_change(fx);
    }

    /// Sends newly committed transactions to the observers.
    pub(super) fn inform_observers(&mut self, fx: &mut Effects<Self>) {
        let commit = self.commit;
        let Self { log, role: RoleState::Leading(leading), .. } = self else {
            panic!("inform_observers called on a non-leader")
        };
        for (node, learner) in leading.learners.iter_mut() {
            if learner.is_forwarded() && learner.observes {
                let entries = log.between(learner.sent.min(commit), commit);
                learner.sent = commit.max(learner.sent);
                fx.send(node, Message::Inform { entries, commit }, None);
            }
        }
    }
}

/// The learner's side.
impl Zab {
    pub(super) fn on_propose(&mut self, from: NodeId, entry: Entry, fx: &mut Effects<Self>) {
        let (index, epoch) = (entry.mark.index, entry.mark.epoch);
        let following = self.following_mut();
        // A leader sends proposals only after NEWLEADER, and only in its own epoch. Any other proposal is a violation.
        if following.phase < LearnerPhase::Acknowledged || epoch != following.epoch {
            return self.record_violation(Law::PrimaryOrder);
        }
        let prev = self.history_end();
        // The stream is FIFO, so a gap means that the leader broke primary order.
        if index != prev.index.next() {
            return self.record_violation(Law::PrimaryOrder);
        }
        if let Some(token) = self.append_from_leader(vec![entry], fx) {
            // The leader may commit as soon as it gets this ack, so send it only once the entry is durable.
            fx.send(from, Message::Ack { index }, Some(token));
        }
    }

    /// Commits up to `index`. Delivery waits for UPTODATE.
    pub(super) fn on_commit(&mut self, index: Index, fx: &mut Effects<Self>) {
        if index > self.history_end().index {
            return self.record_violation(Law::Integrity);
        }
        let membership_committed = self.commit_to(index.min(self.log.last().index).max(self.commit), fx);
        // Leave the group only when a newly committed membership excludes this server. A joining server is also a
        // non-member, but must stay until the change that adds it commits.
        if membership_committed && !self.group.contains(self.cluster.me) {
            self.abandon(NextRole::Rest, fx);
        }
    }

    /// Handles committed transactions on an observer.
    pub(super) fn on_inform(&mut self, entries: Vec<Entry>, commit: Index, fx: &mut Effects<Self>) {
        let prev = self.history_end();
        if self.following_mut().phase < LearnerPhase::Acknowledged || !self.extends_history(prev, &entries) {
            return self.record_violation(Law::PrimaryOrder);
        }
        self.append_from_leader(entries, fx);
        self.on_commit(commit, fx);
    }
}

impl Zab {
    /// Whether this server leads, and a quorum has acknowledged that.
    pub(super) fn serves_as_leader(&self) -> bool {
        matches!(&self.role, RoleState::Leading(leading) if leading.stage == LeaderStage::Broadcast)
    }

    /// Whether transactions may be delivered. A learner waits for UPTODATE, when its truncation and adopted history are
    /// durable. So the service never diverges from the journal.
    fn may_deliver(&self) -> bool {
        match &self.role {
            RoleState::Leading(leading) => leading.stage == LeaderStage::Broadcast,
            RoleState::Following(following) => following.phase == LearnerPhase::Broadcast,
            RoleState::Looking(_) | RoleState::Resting => false,
        }
    }

    /// Advances the commit index. Returns whether a pending membership committed.
    pub(super) fn commit_to(&mut self, index: Index, fx: &mut Effects<Self>) -> bool {
        assert!(index >= self.commit, "the commit index must not decrease");
        assert!(index <= self.log.last().index, "cannot commit past the end of the log");
        assert!(!self.is_installing(), "cannot commit while a snapshot is being installed");
        let pending = self.log.pending_membership(self.commit);
        self.commit = index;
        let membership_committed = pending.is_some_and(|pending| pending <= index);
        if membership_committed {
            self.update_membership();
        }
        self.deliver(fx);
        membership_committed
    }

    /// Delivers committed transactions in order. A membership waits until it is durable here, so the membership of the
    /// service's state is always known.
    pub(super) fn deliver(&mut self, fx: &mut Effects<Self>) {
        if !self.may_deliver() {
            return;
        }
        let volatile = self.log.volatile_membership(self.delivered).map(Index::prev);
        let to = volatile.map_or(self.commit, |stop| stop.min(self.commit));
        if to > self.delivered {
            fx.push(Effect::Commit(self.log.between(self.delivered, to)));
            self.delivered = to;
        }
    }
}
