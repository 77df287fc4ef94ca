//! The leader's heartbeats, retransmissions and quorum check.

use contract::{Effect, Effects, Entry, NodeId};

use super::message::Message;
use super::{MultiPaxos, RoleState, Timer};

impl MultiPaxos {
    /// Sends a heartbeat with the commit index.
    pub(super) fn broadcast(&mut self, fx: &mut Effects<Self>) {
        let (ballot, commit, round) = (self.promised, self.commit, self.proposer().reads.round);
        let peers: Vec<NodeId> = self.proposer().peers.keys().collect();
        for peer in peers {
            fx.send(peer, Message::Accept { ballot, entries: Vec::new(), commit, round }, None);
        }
    }

    pub(super) fn on_heartbeat_timer(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &self.role else { return };
        let leads = proposer.leads;
        self.arm_heartbeat_timer(fx);
        // Resend prepares that may have been lost. Even an established leader does this after a membership change, when
        // it needs promises from the new voters.
        if !self.has_phase_one() {
            self.ask_promises(fx);
        }
        if !leads {
            return;
        }
        self.ask_for_lease(fx);
        let (ballot, commit, round) = (self.promised, self.commit, self.proposer().reads.round);
        let peers: Vec<NodeId> = self.proposer().peers.keys().collect();
        for peer in peers {
            let entries = self.unanswered(peer);
            fx.send(peer, Message::Accept { ballot, entries, commit, round }, None);
        }
        // Mark the slots now in flight as old. The next heartbeat resends the old slots that are still unacknowledged.
        self.proposer().open.iter_mut().for_each(|open| open.is_old = true);
    }

    /// The entries proposed at least a heartbeat ago that `voter` has not acknowledged.
    fn unanswered(&self, voter: NodeId) -> Vec<Entry> {
        if !self.config.members.votes(voter) {
            return Vec::new();
        }
        let RoleState::Proposer(proposer) = &self.role else {
            panic!("retransmission attempted on a non-proposer")
        };
        let proposed = self.slots.from(self.commit.next()).zip(&proposer.open);
        let lacking = proposed.filter(|(slot, open)| !slot.chosen && open.lacks(voter));
        lacking.take(self.cluster.options.max_batch).map(|(slot, _)| slot.entry.clone()).collect()
    }

    /// Steps down unless a quorum has answered since the last check. Another replica may lead by now, and followers
    /// that still hear this leader would not look for it.
    pub(super) fn check_quorum(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &self.role else {
            panic!("check_quorum called on a non-proposer")
        };
        let is_active = |node: NodeId| proposer.peers.get(node).is_some_and(|peer| peer.active);
        let heard = self.count_voters(|node| node == self.cluster.me || is_active(node));
        // Step down if fewer voters than a Phase 2 quorum have answered, because the leader can then decide nothing.
        if heard < self.quorums().second {
            return self.follow(None, false, fx);
        }
        self.proposer().peers.values_mut().for_each(|peer| peer.active = false);
        self.expire_transfer(fx);
        self.arm_quorum_timer(fx);
    }

    /// Adds current and joining members as peers. Removed members stay peers until they learn of their removal.
    pub(super) fn add_peers(&mut self) {
        let me = self.cluster.me;
        let Self { role: RoleState::Proposer(proposer), config, .. } = self else {
            panic!("add_peers called on a non-proposer")
        };
        let mut nodes: Vec<NodeId> = config.members.all().collect();
        nodes.extend(proposer.change.iter().flat_map(|change| change.to.all()));
        for node in nodes.into_iter().filter(|node| *node != me) {
            proposer.peers.get_or_default(node);
        }
        proposer.outsiders = proposer.peers.keys().filter(|peer| !config.members.contains(*peer)).collect();
    }

    /// Arms the leader's quorum check for the maximum election timeout, by when its followers would time out.
    pub(super) fn arm_quorum_timer(&self, fx: &mut Effects<Self>) {
        let (_, max) = self.cluster.options.election_timeout;
        fx.push(Effect::SetTimer { timer: Timer::Election, within: max..=max });
    }

    pub(super) fn arm_heartbeat_timer(&self, fx: &mut Effects<Self>) {
        let interval = self.cluster.options.heartbeat_interval;
        fx.push(Effect::SetTimer { timer: Timer::Heartbeat, within: interval..=interval });
    }
}
