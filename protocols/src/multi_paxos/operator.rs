//! Operator requests: elections, leadership transfers, membership changes and compaction.
//!
//! **A membership change** is an ordinary value that acts as a *stop sign*. The leader proposes nothing after it until
//! it is decided, and the new membership governs all later slots. In the alternative, a membership takes effect α slots
//! later (Paxos Made Simple, §3). That never stalls the window, but two memberships share one window, a leader needs
//! Phase 1 with both, and the change waits for α more slots to fill. Changes are rare, and a stop sign costs one round
//! trip.
//!
//! The hazards and their remedies:
//!
//! - *The new members are unavailable*, so nothing more could be decided. The leader first adds them as peers. It
//!   proposes the change once a Phase 1 quorum of them lags by at most a window.
//! - *The old members leave with data that only they hold.* A voter counts in Phase 1 only once it knows the current
//!   membership. It then durably holds all earlier decisions.
//! - *A removed member misses its removal.* It remains a peer until it learns of it. After a leader change, the refusal
//!   of its probe gives it the commit index.
//! - *The leader is removed.* It commits the change, informs all peers, asks the most up-to-date voter to stand, and
//!   steps down.
//! - *Only the removed members know of the change.* Each notifies the voters as often as it would have probed, until a
//!   Phase 1 quorum confirms.

use std::collections::BTreeSet;

use contract::{Control, Effect, Effects, Epoch, Index, Membership, NodeId, Payload, Rejection, RequestId};

use super::message::Message;
use super::proposer::Proposer;
use super::{MultiPaxos, RoleState, Timer};

/// A change of the membership that an operator asked for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct MembershipChange {
    /// The request, until the new voters have caught up and the change is queued.
    pub(super) request: Option<RequestId>,
    pub(super) to: Membership,
}

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaderTransfer {
    pub(super) request: RequestId,
    pub(super) to: NodeId,
    /// The transfer began before the last quorum check.
    is_old: bool,
}

impl MultiPaxos {
    pub(super) fn on_control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        let leader_only = matches!(control, Control::Transfer { .. } | Control::Reconfigure { .. });
        if leader_only && !self.leads() {
            let reason = Rejection::NotLeader { leader: self.leader() };
            return fx.push(Effect::Reject { request, reason });
        }
        let done = match control {
            Control::Campaign => self.campaign_on_request(fx),
            Control::Compact => {
                self.compact(0, fx);
                true
            }
            Control::Transfer { to } => return self.transfer(request, to, fx),
            Control::Reconfigure { to } => return self.reconfigure(request, to, fx),
        };
        let reason = Rejection::Unsupported;
        fx.push(if done { Effect::Controlled { request } } else { Effect::Reject { request, reason } });
    }

    fn campaign_on_request(&mut self, fx: &mut Effects<Self>) -> bool {
        // A campaign starts by promising a new ballot. A follower must not do that while its leader may still hold a
        // lease.
        let protects_lease = self.cluster.options.lease_reads && self.trusts();
        if !self.votes() || self.incoming.is_some() || protects_lease {
            return false;
        }
        if !self.leads() {
            self.campaign(false, fx);
        }
        true
    }

    fn transfer(&mut self, request: RequestId, to: NodeId, fx: &mut Effects<Self>) {
        if to == self.cluster.me {
            return fx.push(Effect::Controlled { request });
        }
        if !self.config.members.votes(to) || self.proposer().transfer.is_some() {
            return fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
        }
        self.proposer().transfer = Some(LeaderTransfer { request, to, is_old: false });
        self.appoint(to, fx);
    }

    fn appoint(&mut self, to: NodeId, fx: &mut Effects<Self>) {
        let ballot = self.promised;
        // The `Stand` message tells the successor to campaign, and followers support that campaign even during this
        // leader's lease. The message may be delayed indefinitely, so stop using leases for the rest of this ballot.
        let lease = &mut self.proposer().lease;
        lease.drop_lease();
        lease.given_up = true;
        fx.send(to, Message::Stand { ballot }, None);
    }

    /// Gives up a transfer that has taken a full election timeout.
    pub(super) fn expire_transfer(&mut self, fx: &mut Effects<Self>) {
        match &mut self.proposer().transfer {
            Some(LeaderTransfer { request, is_old: true, .. }) => {
                let request = *request;
                self.proposer().transfer = None;
                fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
            }
            Some(transfer) => transfer.is_old = true,
            None => {}
        }
    }

    /// Campaigns at once, because the leader of `ballot` has chosen this replica as its successor.
    pub(super) fn on_stand(&mut self, ballot: Epoch, fx: &mut Effects<Self>) {
        let is_free = !matches!(self.role, RoleState::Proposer(_)) && self.incoming.is_none();
        if ballot >= self.promised && is_free && self.votes() {
            self.seen = ballot.max(self.seen);
            self.campaign(true, fx);
        }
    }

    fn reconfigure(&mut self, request: RequestId, to: Membership, fx: &mut Effects<Self>) {
        if to == self.config.members {
            return fx.push(Effect::Controlled { request });
        }
        let is_valid = to.witnesses.is_empty()
            && to.outgoing.is_empty()
            && to.voters.is_disjoint(&to.learners)
            && !to.voters.is_empty()
            && self.cluster.options.quorums(to.voters.len()).is_ok();
        if !is_valid || self.is_changing() {
            return fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
        }
        let change = MembershipChange { request: Some(request), to };
        // This request replaces any earlier membership request that is still waiting for its new voters to catch up.
        // Reject the earlier request.
        if let Some(request) = self.proposer().change.replace(change).and_then(|given_up| given_up.request) {
            fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
        }
        self.add_peers();
        self.broadcast(fx);
        self.consider_change();
        self.proceed(fx);
    }

    /// Whether a change of the membership is proposed, or about to be.
    fn is_changing(&mut self) -> bool {
        let is_change = |payload: &Payload| matches!(payload, Payload::Membership(_));
        let open = self.slots.from(self.commit.next()).any(|slot| is_change(&slot.entry.payload));
        let proposer = self.proposer();
        open || proposer.adopted.values().any(|entry| is_change(&entry.payload))
            || proposer.queue.iter().any(|(_, payload)| is_change(payload))
    }

    /// Queues the requested membership once a Phase 1 quorum of its voters has caught up.
    pub(super) fn consider_change(&mut self) {
        let (me, commit, window) = (self.cluster.me, self.commit, self.cluster.options.window);
        let RoleState::Proposer(proposer) = &mut self.role else { return };
        let Some(change) = &mut proposer.change else { return };
        let is_near = |node: &NodeId| {
            let near = proposer.peers.get(*node).filter(|peer| peer.active);
            *node == me || near.is_some_and(|peer| peer.commit.0 + window >= commit.0)
        };
        let ready = change.to.voters.iter().filter(|node| is_near(node)).count();
        let quorums = self.cluster.options.quorums(change.to.voters.len());
        if ready >= quorums.expect("reconfigure must have validated the quorum sizes").first
            && let Some(request) = change.request.take()
        {
            proposer.queue.push_back((request, Payload::Membership(change.to.clone())));
        }
    }

    /// Updates this replica's role after a new membership takes effect.
    pub(super) fn enter_membership(&mut self, fx: &mut Effects<Self>) {
        self.retire();
        let votes = self.votes();
        let (is_proposer, leads) = (matches!(self.role, RoleState::Proposer(_)), self.leads());
        if is_proposer {
            self.proposer().change = None;
            self.add_peers();
        }
        if is_proposer && votes {
            // Drop the lease. It was granted by a quorum of the old voters, which might not intersect a quorum of the
            // new voters.
            self.proposer().lease.drop_lease();
            if leads {
                self.broadcast(fx);
            }
            if !self.has_phase_one() {
                self.ask_promises(fx);
            }
        } else if is_proposer {
            if leads {
                self.hand_over(fx);
            }
            self.follow(None, false, fx);
        } else if !self.trusts() {
            self.follow(None, false, fx);
        }
    }

    /// Appoints a successor for a leader that is no longer a voter.
    fn hand_over(&mut self, fx: &mut Effects<Self>) {
        self.broadcast(fx);
        let peers = &self.proposer().peers.clone();
        let voters = self.other_voters().filter_map(|voter| Some((peers.get(voter)?.commit, voter)));
        if let Some((_, to)) = voters.max_by_key(|(commit, voter)| (*commit, std::cmp::Reverse(*voter))) {
            self.appoint(to, fx);
        }
    }

    /// Starts to retire if this replica has no vote: it must make sure that the voters know the new membership.
    pub(super) fn retire(&mut self) {
        let must_announce = !self.votes() && self.config.since > Index::ZERO;
        self.retiring = must_announce.then(BTreeSet::new);
    }

    /// Sends the commit index to uninformed voters, so that they catch up.
    pub(super) fn announce(&mut self, fx: &mut Effects<Self>) {
        let Some(informed) = &self.retiring else { return };
        let (ballot, commit) = (self.promised, self.commit);
        for voter in self.other_voters().filter(|voter| !informed.contains(voter)) {
            fx.send(voter, Message::Probe { ballot, commit }, None);
        }
    }

    /// Notes a replica's commit index. Retirement ends once a Phase 1 quorum knows the membership.
    pub(super) fn note_informed(&mut self, node: NodeId, commit: Index, fx: &mut Effects<Self>) {
        let first = self.quorums().first;
        let Some(informed) = &mut self.retiring else { return };
        if commit >= self.config.since && self.config.members.votes(node) {
            informed.insert(node);
        }
        if informed.len() >= first {
            self.retiring = None;
            fx.push(Effect::CancelTimer(Timer::Election));
        }
    }

    /// Drops removed peers once they know of their removal.
    pub(super) fn drop_informed_peers(&mut self) {
        let Self { role: RoleState::Proposer(proposer), config, .. } = self else { return };
        let Proposer { peers, outsiders, change, .. } = &mut **proposer;
        outsiders.retain(|node| {
            let joins = change.as_ref().is_some_and(|change| change.to.contains(*node));
            let peer = peers.get(*node).expect("an outsider must be a peer");
            let stays = joins || peer.commit < config.since;
            if !stays {
                peers.remove(*node);
            }
            stays
        });
    }
}
