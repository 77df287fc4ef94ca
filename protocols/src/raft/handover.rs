//! Leadership transfer (dissertation §3.10). An operator may name the successor. A leader without service state picks
//! any voter that has it. A removed leader picks an up-to-date voter.
//!
//! The leader brings the successor up to date and tells it to stand at once. Loyalty does not apply to this election.
//! Meanwhile the leader refuses proposals, so that the successor can catch up. If the transfer has not succeeded after
//! an election timeout, the leader resumes.

use contract::{Effect, Effects, NodeId, Rejection, RequestId};

use super::message::Message;
use super::progress::FollowerProgress;
use super::{Raft, RoleState, Timer, bugs};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaderTransfer {
    pub(super) to: NodeId,
    /// The operator's request, if any.
    pub(super) request: Option<RequestId>,
    /// Whether the successor was told to stand.
    pub(super) appointed: bool,
}

impl Raft {
    /// Starts a leadership transfer at an operator's request.
    pub(super) fn transfer(&mut self, request: RequestId, to: NodeId, fx: &mut Effects<Self>) {
        let reason = self.refusal().or_else(|| {
            let busy = self.leading().handover.is_some();
            let unfit = !self.may_lead(to);
            unfit.then_some(Rejection::Unsupported).or(busy.then_some(Rejection::Overloaded))
        });
        if let Some(reason) = reason {
            return fx.push(Effect::Reject { request, reason });
        }
        // This replica already leads, so the transfer is complete.
        if to == self.cluster.me {
            return fx.push(Effect::Controlled { request });
        }
        self.leading_mut().handover = Some(LeaderTransfer { to, request: Some(request), appointed: false });
        // Proposals pause during the transfer, so give up after one election timeout (dissertation §3.10).
        let (_, max) = self.cluster.options.election_timeout;
        fx.push(Effect::SetTimer { timer: Timer::Handover, within: max..=max });
        self.hand_over_to(to, fx);
    }

    /// Whether a member can serve clients as their leader.
    fn may_lead(&self, node: NodeId) -> bool {
        let membership = self.log.membership();
        membership.votes(node) && !membership.is_witness(node)
    }

    /// After an acknowledgement, appoints `peer` if it is the successor and is up to date.
    pub(super) fn hand_over_to(&mut self, peer: NodeId, fx: &mut Effects<Self>) {
        let RoleState::Leader(leading) = &self.role else { return };
        let chosen = leading.handover.as_ref().is_some_and(|handover| handover.to == peer);
        // Hand over if this peer is the requested successor. A leader without service state, such as a witness, needs
        // no request: it hands over to the first non-witness voter that catches up.
        if !(chosen || self.keeps_no_state() && self.may_lead(peer)) {
            return;
        }
        let Some(slot) = leading.slot_of(peer) else { return };
        // A successor with a shorter log could lose the election (§5.4.1).
        if self.is_caught_up(&leading.peers[slot]) {
            self.appoint(peer, fx);
        }
    }

    fn is_caught_up(&self, peer: &FollowerProgress) -> bool {
        peer.matched == self.log.last().index && peer.lacks.is_none()
    }

    fn appoint(&mut self, successor: NodeId, fx: &mut Effects<Self>) {
        let term = self.term;
        if let Some(handover) = &mut self.leading_mut().handover {
            handover.appointed |= handover.to == successor;
        }
        // Followers will vote for the successor even during this leader's lease, so give the lease up.
        if !bugs::keeps_lease_in_transfer(self) {
            self.leading_mut().lease.give_up(fx);
        }
        if !bugs::withholds_timeout_now(self) {
            fx.send(successor, Message::TimeoutNow { term }, None);
        }
    }

    /// Abandons a transfer whose successor did not take over in time.
    pub(super) fn on_handover_timer(&mut self, fx: &mut Effects<Self>) {
        if bugs::never_aborts_transfer(self) {
            return;
        }
        let RoleState::Leader(leading) = &mut self.role else { return };
        if let Some(LeaderTransfer { request: Some(request), .. }) = leading.handover.take() {
            // The outcome is unknown: a delayed `TimeoutNow` may still start the election.
            fx.push(Effect::Reject { request, reason: Rejection::Lost });
        }
    }

    /// Appoints an up-to-date voter and steps down, once the leader's removal is committed.
    pub(super) fn leave_group(&mut self, fx: &mut Effects<Self>) {
        let caught_up = self.leading().peers.iter().filter(|peer| self.is_caught_up(peer));
        // If no voter is up to date, the group elects a leader after the usual timeout.
        if let Some(successor) = caught_up.map(|peer| peer.peer).find(|peer| self.may_lead(*peer)) {
            self.appoint(successor, fx);
        }
        self.step_down(None, fx);
    }

    /// Starts an election at once, because the leader has appointed this replica.
    pub(super) fn on_timeout_now(&mut self, fx: &mut Effects<Self>) {
        let free = !self.is_leader() && !self.is_installing();
        // `TimeoutNow` may have been delayed. Since it was sent, this replica may have been removed, or started to
        // install a snapshot.
        if free && self.may_campaign() {
            // Skip the pre-vote: followers that recently heard from the leader would ignore the request.
            self.campaign(true, fx);
        }
    }
}
