//! Discovery (phase 1). The leader picks an epoch above every epoch that a quorum has accepted, and the quorum promises
//! to follow no lower one. Each server promises an epoch only once, so no two leaders get a quorum for the same epoch.
//!
//! The leader's history must be at least as recent as that of every server that promises. Otherwise it could lack
//! committed transactions, so it gives up. The election checks this too, but its information may be stale.

use std::collections::BTreeSet;

use contract::{Effect, Effects, Epoch, NodeId, Token};

use super::learner::{EpochPromise, Learner, LearnerState};
use super::message::{Message, Vote};
use super::read::ReadQueue;
use super::record::Record;
use super::{
    FollowerState, Law, LeaderStage, LeaderState, LearnerPhase, NextRole, RoleState, Timer, Zab, bugs,
};

/// The leader's side.
impl Zab {
    /// Starts to lead after an election or a handover, and waits for learners.
    pub(super) fn lead(&mut self, vote: Vote, fx: &mut Effects<Self>) {
        tracing::info!(target: "zab", "is elected, and begins discovery");
        assert!(self.group.votes(self.cluster.me), "a non-voter cannot lead");
        assert!(!self.is_installing(), "cannot lead while a snapshot is being installed");
        let early = std::mem::take(&mut self.early);
        let group = &self.group;
        let learners = early.into_iter().map(|(node, epoch)| (node, Learner::new(epoch, !group.votes(node))));
        self.role = RoleState::Leading(LeaderState {
            vote,
            stage: LeaderStage::Connecting,
            learners: learners.collect(),
            own: None,
            first: self.log.last().index.next(),
            reads: ReadQueue::default(),
            change: None,
            successors: BTreeSet::new(),
            uninvited: 0,
        });
        self.incoming = None;
        self.arm_tick(fx);
        self.arm_init_limit(fx);
        self.advance(fx);
    }

    /// Handles a connecting learner.
    pub(super) fn on_cepoch(&mut self, from: NodeId, accepted: Epoch, fx: &mut Effects<Self>) {
        let is_stale = bugs::is_stale_epoch(self, self.accepted < accepted);
        match &mut self.role {
            RoleState::Leading(leading) => {
                leading.learners.insert(from, Learner::new(accepted, !self.group.votes(from)));
                // The learner has reconnected. It rejected its pending reads when the old connection closed, so the
                // leader drops them too.
                leading.reads.forget(from);
                // The learner has promised a later epoch to a leader that found no quorum. It could never follow this
                // epoch, so the leader makes way for a later one.
                if is_stale && leading.stage > LeaderStage::Connecting {
                    return self.abandon(NextRole::Look, fx);
                }
                // The epoch is already chosen. Send it to the late learner once the leader's own epoch record is
                // durable.
                if leading.stage > LeaderStage::Connecting {
                    let (epoch, own) = (self.accepted, leading.own);
                    return fx.send(from, Message::NewEpoch { epoch }, own);
                }
                self.advance(fx);
            }
            // The sender has already elected this server, but this server has not finished its own election.
            // Remember the sender's epoch in case this server becomes leader.
            RoleState::Looking(_) => drop(self.early.insert(from, accepted)),
            // This server follows the sender, but the sender is trying to follow this server. Neither is leading, so
            // drop the CEPOCH message and return to the election.
            RoleState::Following(following) if following.leader == from => self.abandon(NextRole::Look, fx),
            // This server does not lead. Closing the connection sends the learner back to the election.
            RoleState::Following(_) | RoleState::Resting => fx.disconnect(from),
        }
    }

    /// Once a quorum has connected, proposes an epoch above theirs. The leader's own promise is durable first.
    pub(super) fn propose_epoch(&mut self, fx: &mut Effects<Self>) {
        if !self.has_quorum(|_| true) {
            return;
        }
        // Choose an epoch above every accepted epoch in this quorum. Any two quorums intersect, so it is also above the
        // epoch of every earlier established leader.
        let known = self.leading().learners.values().map(|learner| learner.accepted);
        let highest = known.fold(self.accepted, Epoch::max);
        self.accepted = highest.next();
        let token = self.save_epochs(fx);
        let epoch = self.accepted;
        let leading = self.leading_mut();
        leading.stage = LeaderStage::Electing;
        leading.own = Some(token);
        for node in leading.learners.keys() {
            fx.send(node, Message::NewEpoch { epoch }, Some(token));
        }
        self.arm_init_limit(fx);
    }

    /// A learner accepted the epoch.
    pub(super) fn on_ack_epoch(&mut self, from: NodeId, promise: EpochPromise, fx: &mut Effects<Self>) {
        let votes = self.group.votes(from);
        let own = self.summary();
        let leading = self.leading_mut();
        let learner = leading.learners.get_mut(from).expect("the sender must be a connected learner");
        // Ignore an ACKEPOCH that does not answer a NEWEPOCH on this connection.
        if learner.state != LearnerState::Connected || leading.stage == LeaderStage::Connecting {
            return;
        }
        learner.state = LearnerState::Promised(promise);
        // Discovery has already finished with a quorum of other servers, so synchronise this late learner at once.
        if leading.stage > LeaderStage::Electing {
            return self.synchronise(from, fx);
        }
        // A voter with a more recent history may hold committed entries that this leader lacks, so stop leading.
        if votes && promise.fresh && self.is_ahead(promise.summary, own) {
            return self.abandon(NextRole::Pause, fx);
        }
        self.advance(fx);
    }

    /// Once a quorum has promised, makes the leader's history the epoch's initial history.
    pub(super) fn begin_synchronisation(&mut self, fx: &mut Effects<Self>) {
        if !self.has_quorum(Learner::promised) {
            return;
        }
        assert!(self.current < self.accepted, "synchronisation began twice in one epoch");
        assert!(
            self.log.last().epoch < self.accepted,
            "the log holds an entry of an epoch that has not begun"
        );
        self.current = self.accepted;
        let token = self.save_epochs(fx);
        let first = self.log.last().index.next();
        let leading = self.leading_mut();
        leading.stage = LeaderStage::Synchronisation;
        leading.own = Some(token);
        leading.first = first;
        let promised =
            leading.learners.iter().filter(|(_, learner)| matches!(learner.state, LearnerState::Promised(_)));
        for node in promised.map(|(node, _)| node).collect::<Vec<_>>() {
            self.synchronise(node, fx);
        }
        self.arm_init_limit(fx);
    }
}

/// The learner's side.
impl Zab {
    pub(super) fn follow(&mut self, vote: Vote, fx: &mut Effects<Self>) {
        let leader = vote.leader;
        assert!(leader != self.cluster.me, "a server cannot follow itself");
        assert!(!self.is_installing(), "cannot start following while a snapshot is being installed");
        // Disconnect the learners that expected this server to lead, so that they return to the election.
        for (peer, _) in std::mem::take(&mut self.early) {
            if peer != leader {
                fx.disconnect(peer);
            }
        }
        self.role = RoleState::Following(FollowerState {
            leader,
            vote,
            phase: LearnerPhase::Discovery,
            epoch: Epoch::ZERO,
            syncs: Default::default(),
            last_sync: 0,
            unlogged: Default::default(),
        });
        fx.send(leader, Message::CEpoch { accepted: self.accepted }, None);
        self.arm_init_limit(fx);
    }

    /// Handles the leader's proposed epoch. An epoch below `acceptedEpoch` is always refused. Accepting the same epoch
    /// again is not a promise, because the first may have gone to another leader that found no quorum.
    pub(super) fn on_new_epoch(&mut self, from: NodeId, epoch: Epoch, fx: &mut Effects<Self>) {
        // By accepting `acceptedEpoch`, this server promised never to follow a leader with a lower epoch.
        let is_stale = epoch < self.accepted;
        if bugs::is_stale_epoch(self, is_stale) {
            return self.abandon(NextRole::Pause, fx);
        }
        let following = self.following_mut();
        if following.phase != LearnerPhase::Discovery {
            return self.record_violation(Law::EpochUniqueness);
        }
        (following.phase, following.epoch) = (LearnerPhase::Synchronisation, epoch);
        let fresh = epoch != self.accepted;
        // A new promise must be durable before ACKEPOCH leaves, or a restart could break it.
        let after = fresh.then(|| {
            self.accepted = epoch;
            self.save_epochs(fx)
        });
        let summary = self.summary();
        let staged = self.resumable(epoch);
        fx.send(from, Message::AckEpoch { summary, fresh, staged }, after);
    }
}

impl Zab {
    pub(super) fn save_epochs(&self, fx: &mut Effects<Self>) -> Token {
        assert!(self.accepted >= self.current, "currentEpoch is above acceptedEpoch");
        fx.persist(vec![Record::Epochs { accepted: self.accepted, current: self.current }])
    }

    pub(super) fn arm_init_limit(&self, fx: &mut Effects<Self>) {
        let options = &self.cluster.options;
        let limit = options.tick_time * options.init_limit;
        fx.push(Effect::SetTimer { timer: Timer::Limit, within: limit..=limit });
    }
}

#[cfg(test)]
mod tests {
    use contract::{Cluster, Mark, Recovered, Replica};

    use super::*;

    #[test]
    fn follower_restarts_the_election_when_it_and_its_leader_follow_each_other() {
        let mut fx = Effects::default();
        let durable = Recovered { records: Vec::new(), applied: Mark::ZERO };
        let mut zab = Zab::start(&Cluster::new(NodeId(3), 3, Default::default()), durable, &mut fx);
        zab.abandon(NextRole::Follow(NodeId(1)), &mut fx);
        zab.on_message(NodeId(1), Message::CEpoch { accepted: Epoch(1) }, &mut fx);
        assert!(matches!(zab.role, RoleState::Looking(_)), "the server should return to the election");
        assert!(zab.early.is_empty(), "a CEPOCH from a closed connection should be dropped");
    }
}
