//! Synchronisation (phase 2): learners adopt the leader's history.
//!
//! A learner has reported the end of its history. The leader finds where the histories diverge without probing (see the
//! `zab` module). It has the learner truncate there (TRUNC). It sends the missing transactions (DIFF), or a snapshot if
//! they were compacted (SNAP), and then NEWLEADER. The learner writes the history, *then* `currentEpoch`, and *then*
//! acknowledges. The journal keeps the order, so the acknowledgement waits only for the last write.
//!
//! Once a quorum has acknowledged, the epoch is established and the leader's whole history is committed.

use contract::{Effect, Effects, Entry, Epoch, Index, Mark, NodeId, Payload, Token};

use super::learner::{Learner, LearnerState};
use super::message::Message;
use super::record::Record;
use super::{Law, LeaderStage, LearnerPhase, NextRole, RoleState, Timer, Zab, bugs};

/// The leader's side.
impl Zab {
    /// Synchronises a learner with the leader's history. It then receives every proposal too.
    pub(super) fn synchronise(&mut self, node: NodeId, fx: &mut Effects<Self>) {
        let LearnerState::Promised(promise) = self.learner_mut(node).state else {
            panic!("cannot synchronise a learner before its ACKEPOCH");
        };
        let theirs = promise.summary.last;
        let Some(agreed) = self.log.agreement(theirs) else {
            // The last entry that both logs share has been compacted, so a DIFF is impossible. Send a snapshot instead.
            return self.begin_snapshot(node, promise.staged, fx);
        };
        // The learner's entries after `agreed` are not in the leader's history, so they never committed.
        if agreed != theirs {
            fx.send(node, Message::Trunc { to: agreed }, None);
        }
        self.send_history(node, agreed, fx);
    }

    /// Sends the transactions after `after`, then NEWLEADER. Of this epoch's transactions, an observer gets only the
    /// committed ones.
    pub(super) fn send_history(&mut self, node: NodeId, after: Mark, fx: &mut Effects<Self>) {
        tracing::debug!(target: "zab", to = %node, %after, "sends its history");
        let observes = self.learner_mut(node).observes;
        // NEWLEADER raises an observer's `currentEpoch` too, and by its own log it may be a voter. Without the epoch's
        // initial history, it could then win an election against servers that hold committed transactions.
        let initial = self.leading().first.prev();
        let end = if observes { self.commit.max(after.index).max(initial) } else { self.log.last().index };
        let last = self.log.mark_at(end);
        let limit = self.cluster.options.max_diff_entries as u64;
        let mut prev = after;
        loop {
            let to = self.log.mark_at(Index(end.0.min(prev.index.0 + limit)));
            let entries = self.log.between(prev.index, to.index);
            fx.send(node, Message::Diff { prev, entries }, None);
            prev = to;
            if prev == last {
                break;
            }
        }
        fx.send(node, Message::NewLeader { epoch: self.accepted, last }, None);
        let learner = self.learner_mut(node);
        (learner.state, learner.sent) = (LearnerState::Synchronising(last), end);
    }

    /// A learner durably holds the history that it was sent.
    pub(super) fn on_ack_leader(&mut self, from: NodeId, epoch: Epoch, last: Mark, fx: &mut Effects<Self>) {
        let (accepted, commit) = (self.accepted, self.commit);
        let leading = self.leading_mut();
        let learner = leading.learners.get_mut(from).expect("the sender must be a connected learner");
        if epoch != accepted || learner.state != LearnerState::Synchronising(last) {
            return self.record_violation(Law::Integrity);
        }
        learner.state = LearnerState::Synced;
        learner.acked = last.index.max(learner.acked);
        // The epoch is already established, so a late learner need not wait for a quorum.
        if leading.stage == LeaderStage::Broadcast {
            fx.send(from, Message::UpToDate { commit: commit.min(learner.sent) }, None);
        }
        self.advance(fx);
    }

    /// Commits the whole history and starts to serve, once a quorum holds the history.
    pub(super) fn establish(&mut self, fx: &mut Effects<Self>) {
        if !self.has_quorum(Learner::is_synced) {
            return;
        }
        assert_eq!(
            self.log.last().index.next(),
            self.leading().first,
            "an entry was proposed before the epoch was established"
        );
        self.leading_mut().stage = LeaderStage::Broadcast;
        fx.push(Effect::CancelTimer(Timer::Limit));
        let membership_committed = self.commit_to(self.log.last().index, fx);
        self.inform_observers(fx);
        let commit = self.commit;
        for (node, learner) in self.leading().learners.iter().filter(|(_, learner)| learner.is_synced()) {
            fx.send(node, Message::UpToDate { commit: commit.min(learner.sent) }, None);
        }
        if membership_committed {
            self.activate(fx);
        }
    }
}

/// The learner's side.
impl Zab {
    /// Truncates the history after `to`. This removes no delivered transaction, because every later leader holds all
    /// committed ones.
    pub(super) fn on_trunc(&mut self, to: Mark, fx: &mut Effects<Self>) {
        tracing::debug!(target: "zab", %to, "is told to truncate its log");
        if to.index < self.commit || !self.log.holds(to) {
            return self.record_violation(Law::Agreement);
        }
        if self.following_mut().phase != LearnerPhase::Synchronisation || to == self.log.last() {
            return self.record_violation(Law::PrimaryOrder);
        }
        bugs::write_epoch_before_history(self, fx);
        assert!(to.index >= self.delivered, "cannot truncate a delivered entry");
        self.log.truncate(to.index);
        self.update_membership();
        fx.persist(vec![Record::Truncated { last: to }]);
    }

    pub(super) fn on_diff(&mut self, prev: Mark, entries: Vec<Entry>, fx: &mut Effects<Self>) {
        if self.following_mut().phase != LearnerPhase::Synchronisation
            || !self.extends_history(prev, &entries)
        {
            return self.record_violation(Law::PrimaryOrder);
        }
        bugs::write_epoch_before_history(self, fx);
        self.append_from_leader(entries, fx);
    }

    /// The leader's whole history has arrived. Writes `currentEpoch` and acknowledges.
    pub(super) fn on_new_leader(&mut self, from: NodeId, epoch: Epoch, last: Mark, fx: &mut Effects<Self>) {
        let following = self.following_mut();
        if epoch != following.epoch || following.phase != LearnerPhase::Synchronisation {
            return self.record_violation(Law::EpochUniqueness);
        }
        following.phase = LearnerPhase::Acknowledged;
        if last != self.history_end() {
            return self.record_violation(Law::PrimaryOrder);
        }
        self.incoming = None;
        // Write `currentEpoch` only after the leader's history. Elections prefer the highest `currentEpoch`, so a crash
        // must not leave the new epoch without its history.
        self.current = epoch.max(self.current);
        let token = self.save_epochs(fx);
        // The leader may commit its history as soon as it gets this ack. So send the ack only once both the history and
        // `currentEpoch` are durable.
        let after = bugs::ack_leader_after(self, Some(token));
        fx.send(from, Message::AckLeader { epoch, last }, after);
    }

    /// A quorum holds the leader's history, so committed transactions may be delivered.
    pub(super) fn on_up_to_date(&mut self, from: NodeId, commit: Index, fx: &mut Effects<Self>) {
        let following = self.following_mut();
        if following.phase != LearnerPhase::Acknowledged {
            return self.record_violation(Law::PrimaryOrder);
        }
        following.phase = LearnerPhase::Broadcast;
        bugs::log_deferred_diff(self, from, fx);
        self.arm_sync_limit(fx);
        self.on_commit(commit, fx);
    }

    /// Whether the entries are consecutive and extend the history received so far.
    pub(super) fn extends_history(&self, prev: Mark, entries: &[Entry]) -> bool {
        let accepted = self.accepted;
        let mut before = prev;
        prev == self.history_end()
            && entries.iter().all(|entry| {
                let follows = entry.mark.index == before.index.next() && entry.mark.epoch >= before.epoch;
                before = entry.mark;
                follows && entry.mark.epoch <= accepted
            })
    }

    /// The last transaction received.
    pub(super) fn history_end(&self) -> Mark {
        bugs::history_end(self, self.log.last())
    }

    /// Writes the leader's entries. Returns the write's token, or `None` if there was nothing to write.
    pub(super) fn append_from_leader(
        &mut self,
        entries: Vec<Entry>,
        fx: &mut Effects<Self>,
    ) -> Option<Token> {
        let entries = bugs::entries_to_log(self, entries);
        (!entries.is_empty()).then(|| self.store(entries, fx))
    }
}

impl Zab {
    /// Writes transactions, and adds them to the history.
    pub(super) fn store(&mut self, entries: Vec<Entry>, fx: &mut Effects<Self>) -> Token {
        assert!(!entries.is_empty(), "store called without entries");
        let token = fx.persist(entries.iter().cloned().map(Record::Entry).collect());
        let has_membership = entries.iter().any(|entry| matches!(entry.payload, Payload::Membership(_)));
        for entry in entries {
            self.log.append(entry, token);
        }
        // Other transactions leave the membership as it is, and recomputing it copies every member.
        if has_membership {
            self.update_membership();
        }
        token
    }

    fn arm_sync_limit(&self, fx: &mut Effects<Self>) {
        let options = &self.cluster.options;
        let limit = options.tick_time * options.sync_limit;
        fx.push(Effect::SetTimer { timer: Timer::Limit, within: limit..=limit });
    }

    /// Resets the timeout after a message from the leader.
    pub(super) fn arm_limit(&mut self, fx: &mut Effects<Self>) {
        match self.following_mut().phase {
            LearnerPhase::Broadcast => self.arm_sync_limit(fx),
            LearnerPhase::Discovery | LearnerPhase::Synchronisation | LearnerPhase::Acknowledged => {
                self.arm_init_limit(fx)
            }
        }
    }

    /// A recovery took too long, or the leader is silent.
    pub(super) fn on_limit_timer(&mut self, fx: &mut Effects<Self>) {
        match &self.role {
            RoleState::Following(following) if following.phase == LearnerPhase::Broadcast => {
                self.abandon(NextRole::Look, fx);
            }
            RoleState::Following(_) => self.abandon(NextRole::Pause, fx),
            RoleState::Leading(leading) if leading.stage < LeaderStage::Broadcast => {
                self.abandon(NextRole::Pause, fx);
            }
            _ => {}
        }
    }
}
