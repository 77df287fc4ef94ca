//! Deciding slots, and catching up on missed decisions.
//!
//! A slot's value is decided once a Phase 2 quorum has accepted it in one ballot. The leader counts acceptances, and
//! its messages carry the commit index. A replica that accepted a slot *in that leader's ballot* then knows the
//! decision, because a ballot proposes one value per slot. Any other replica asks for it: first the replica that
//! reported the decision, then the members in turn. If the slot was compacted, it requests a snapshot.
//!
//! A decided membership reaches the service only once the journal records it as decided. So the service never gets
//! ahead of the journal's memberships.

use contract::{Effect, Effects, Entry, Index, NodeId, Payload, Token};

use super::message::Message;
use super::record::Record;
use super::{Law, MultiPaxos, RoleState, Timer, bugs};

/// A decided membership that is being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct PendingMembership {
    pub(super) token: Token,
    index: Index,
}

/// A catch-up request in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct CatchUpRequest {
    peer: NodeId,
    /// The highest commit index that a peer reported.
    goal: Index,
}

impl MultiPaxos {
    /// Commits decided slots in order, up to the first gap.
    pub(super) fn advance(&mut self, fx: &mut Effects<Self>) {
        // Commit nothing while a decided membership change is being journaled, or while a snapshot is being installed.
        if self.pending_membership.is_some() || self.is_installing() {
            return;
        }
        let mut upto = self.commit;
        while self.is_decided(upto.next()) {
            upto = upto.next();
            self.slots.choose(upto);
            let slot = self.slots.get(upto).expect("a decided slot must hold a value");
            if matches!(slot.entry.payload, Payload::Membership(_)) {
                // This slot holds a membership change. Commit the earlier slots now, and commit this slot only after
                // its decision is durable.
                if upto.prev() > self.commit {
                    self.commit_to(upto.prev(), fx);
                }
                self.recorded = upto;
                let token = self.write(vec![Record::Decided { upto }], fx);
                self.pending_membership = Some(PendingMembership { token, index: upto });
                return;
            }
        }
        if upto > self.commit {
            self.commit_to(upto, fx);
        }
    }

    fn is_decided(&mut self, index: Index) -> bool {
        let committed = index <= self.leader_commit && !matches!(self.role, RoleState::Proposer(_));
        // The leader's commit index decides a slot only if the slot was accepted in the leader's ballot. A value from
        // an older ballot may differ from the decided one.
        let slot = self.slots.get(index);
        let decided =
            slot.is_some_and(|slot| slot.chosen || committed && slot.entry.mark.epoch == self.promised);
        decided || bugs::fills_hole_with_noop(self, index, committed)
    }

    /// Hands slots to the service, in order.
    fn commit_to(&mut self, index: Index, fx: &mut Effects<Self>) {
        assert!(index > self.commit, "the commit index must increase");
        assert!(!self.is_installing(), "cannot commit while installing a snapshot");
        let entries = self.slots.between(self.commit, index);
        assert_eq!(
            entries.first().map(|entry| entry.mark.index),
            Some(self.commit.next()),
            "the next committed slot must directly follow the commit index"
        );
        entries.iter().for_each(|entry| self.config.apply(entry));
        fx.push(Effect::Commit(entries));
        if let RoleState::Proposer(proposer) = &mut self.role {
            proposer.on_committed(self.commit, index);
        }
        self.commit = index;
        self.drop_outdated_snapshot(fx);
        if self.catch_up.is_some_and(|catch_up| catch_up.goal <= index) {
            self.catch_up = None;
            fx.push(Effect::CancelTimer(Timer::Ask));
        }
    }

    /// The membership is durable, and takes effect from the next slot.
    pub(super) fn on_membership_durable(&mut self, fx: &mut Effects<Self>) {
        let PendingMembership { index, .. } = self
            .pending_membership
            .take()
            .expect("on_membership_durable called without a pending membership");
        if self.is_installing() {
            // The snapshot that is being installed already covers this membership.
            return;
        }
        assert_eq!(index, self.commit.next(), "the commit index moved while a membership was being written");
        self.commit_to(index, fx);
        assert_eq!(self.config.since, index, "a membership must take effect as soon as its slot commits");
        if let Some(proposer) = self.promised.owner().filter(|owner| *owner != self.cluster.me) {
            // Send the new commit index to the proposer at once. The proposer counts a voter's promise only after that
            // voter has committed the current membership.
            let ack =
                Message::Accepted { ballot: self.promised, slots: Vec::new(), commit: self.commit, round: 0 };
            fx.send(proposer, ack, None);
        }
        self.enter_membership(fx);
        self.advance(fx);
        self.continue_catch_up(fx);
        self.proceed(fx);
    }

    /// Starts to catch up if a peer's commit index is ahead.
    pub(super) fn catch_up_to(&mut self, peer: NodeId, commit: Index, fx: &mut Effects<Self>) {
        if commit <= self.commit || matches!(self.role, RoleState::Proposer(_)) || self.incoming.is_some() {
            return;
        }
        match &mut self.catch_up {
            Some(catch_up) => catch_up.goal = commit.max(catch_up.goal),
            // Commits pause while a membership change is being journaled. This replica may then already hold the slots
            // that it seems to lack, so do not start a catch-up.
            None if self.pending_membership.is_some() => {}
            None => self.ask(peer, commit, fx),
        }
    }

    fn ask(&mut self, peer: NodeId, goal: Index, fx: &mut Effects<Self>) {
        assert!(goal > self.commit, "the catch-up target must be past the commit index");
        self.catch_up = Some(CatchUpRequest { peer, goal });
        fx.send(peer, Message::Learn { from: self.commit.next() }, None);
        self.arm_ask_timer(fx);
    }

    /// Requests the slots that are still missing, if a catch-up is in progress.
    fn continue_catch_up(&mut self, fx: &mut Effects<Self>) {
        if let Some(CatchUpRequest { peer, goal }) = self.catch_up {
            self.ask(peer, goal, fx);
        }
    }

    pub(super) fn arm_ask_timer(&self, fx: &mut Effects<Self>) {
        let interval = self.cluster.options.heartbeat_interval;
        fx.push(Effect::SetTimer { timer: Timer::Ask, within: interval..=interval * 2 });
    }

    /// Asks the next member after a request times out.
    pub(super) fn on_ask_timer(&mut self, fx: &mut Effects<Self>) {
        if self.incoming.is_some() {
            return self.pull_again(fx);
        }
        let Some(CatchUpRequest { peer, goal }) = self.catch_up else { return };
        let peer = self.next_member(peer);
        self.ask(peer, goal, fx);
    }

    /// The member after `peer`, in round-robin order. The proposer counts as one, because every member that a lagging
    /// replica knows may have left since.
    fn next_member(&self, peer: NodeId) -> NodeId {
        let members = || self.config.members.all().chain(self.promised.owner());
        let others = || members().filter(|member| *member != self.cluster.me);
        others().filter(|member| *member > peer).min().or_else(|| others().min()).unwrap_or(peer)
    }

    /// Sends the decided entries from slot `first` on.
    pub(super) fn on_learn(&mut self, from: NodeId, first: Index, fx: &mut Effects<Self>) {
        if first > self.commit {
            return;
        }
        let (start, commit) = (self.slots.start().index, self.commit);
        // If the first requested slot was compacted, send no entries. The receiver then sees from `start` that it needs
        // a snapshot.
        let entries = if first > start {
            // A leader decides up to a window of slots per round trip. A replica that got fewer would never catch up.
            let count = self.cluster.options.window.max(self.cluster.options.max_batch as u64);
            let upto = commit.min(Index(first.prev().0.saturating_add(count)));
            self.slots.between(first.prev(), upto)
        } else {
            Vec::new()
        };
        fx.send(from, Message::Decided { entries, start, commit }, None);
    }

    pub(super) fn on_decided(
        &mut self,
        from: NodeId,
        entries: Vec<Entry>,
        (start, commit): (Index, Index),
        fx: &mut Effects<Self>,
    ) {
        // A proposer ignores this catch-up reply, because it gets the decided entries through Phase 1.
        // A replica that is receiving a snapshot ignores the reply too, because the snapshot may cover the entries.
        if matches!(self.role, RoleState::Proposer(_)) || self.incoming.is_some() {
            return;
        }
        let before = self.commit;
        self.learn(entries, fx);
        self.advance(fx);
        if start > self.commit && self.pending_membership.is_none() {
            // The peer has compacted the slots that this replica needs next.
            self.begin_pull(from, fx);
        } else if self.commit > before && self.pending_membership.is_none() {
            self.continue_catch_up(fx);
        }
        self.catch_up_to(from, commit, fx);
    }

    /// Learns consecutive decided entries. Keeps known decisions, and stops at a gap.
    pub(super) fn learn(&mut self, entries: Vec<Entry>, fx: &mut Effects<Self>) {
        let mut records = Vec::new();
        for entry in entries {
            let index = entry.mark.index;
            if index <= self.slots.start().index {
                continue;
            }
            match self.slots.get(index) {
                Some(held)
                    if (held.chosen || held.entry.mark.epoch >= entry.mark.epoch)
                        && held.entry.payload != entry.payload =>
                {
                    self.report_violation(Law::Agreement);
                    break;
                }
                _ if index > self.commit.next() && !self.slots.is_chosen(index.prev()) => break,
                _ => {}
            }
            if self.slots.learn(entry.clone()) {
                self.promise_decided_ballot(entry.mark.epoch);
                records.push(Record::Chosen(entry));
            }
        }
        if !records.is_empty() {
            self.write(records, fx);
        }
    }
}
