//! Leadership transfer (dissertation §3.10). An operator may name the successor. A leader without service state picks
//! any voter that has it. A removed leader picks an up-to-date voter.
//!
//! The leader brings the successor up to date and tells it to stand at once. Loyalty does not apply to this election.
//! Meanwhile the leader refuses proposals, so that the successor can catch up. If the transfer has not succeeded after
//! an election timeout, the leader resumes.

use contract::{Effect, Effects, NodeId, Rejection, RequestId};

use super::message::Message;
use super::progress::Progress;
use super::{Raft, Standing, Timer, bugs};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Handover {
    pub(super) to: NodeId,
    /// The operator's request, if any.
    pub(super) request: Option<RequestId>,
    /// Whether the successor was told to stand.
    pub(super) appointed: bool,
}

impl Raft {
    /// An operator asks for a handover.
    pub(super) fn transfer(&mut self, request: RequestId, to: NodeId, fx: &mut Effects<Self>) {
        let reason = self.refusal().or_else(|| {
            let busy = self.leading().handover.is_some();
            let unfit = !self.may_lead(to);
            unfit.then_some(Rejection::Unsupported).or(busy.then_some(Rejection::Overloaded))
        });
        if let Some(reason) = reason {
            return fx.push(Effect::Reject { request, reason });
        }
        if to == self.cluster.me {
            return fx.push(Effect::Controlled { request });
        }
        self.leading_mut().handover = Some(Handover { to, request: Some(request), appointed: false });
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
        let Standing::Leader(leading) = &self.standing else { return };
        let chosen = leading.handover.as_ref().is_some_and(|handover| handover.to == peer);
        if !(chosen || self.keeps_no_state() && self.may_lead(peer)) {
            return;
        }
        let Some(slot) = leading.slot_of(peer) else { return };
        if self.has_all(&leading.peers[slot]) {
            self.appoint(peer, fx);
        }
    }

    fn has_all(&self, peer: &Progress) -> bool {
        peer.matched == self.log.last().index && peer.lacks.is_none()
    }

    fn appoint(&mut self, heir: NodeId, fx: &mut Effects<Self>) {
        let term = self.term;
        let leading = self.leading_mut();
        if let Some(handover) = &mut leading.handover {
            handover.appointed |= handover.to == heir;
        }
        // From now on followers may elect it, loyal or not.
        leading.lease.give_up(fx);
        if !bugs::withholds_timeout_now(self) {
            fx.send(heir, Message::TimeoutNow { term }, None);
        }
    }

    /// The successor did not take over in time.
    pub(super) fn on_handover_timer(&mut self, fx: &mut Effects<Self>) {
        let Standing::Leader(leading) = &mut self.standing else { return };
        if let Some(Handover { request: Some(request), .. }) = leading.handover.take() {
            fx.push(Effect::Reject { request, reason: Rejection::Lost });
        }
    }

    /// Appoints an up-to-date voter and steps down, once the leader's removal is committed.
    pub(super) fn abdicate(&mut self, fx: &mut Effects<Self>) {
        let heirs = self.leading().peers.iter().filter(|peer| self.has_all(peer));
        if let Some(heir) = heirs.map(|peer| peer.peer).find(|peer| self.may_lead(*peer)) {
            self.appoint(heir, fx);
        }
        self.step_down(None, fx);
    }

    /// The leader appoints this replica.
    pub(super) fn on_timeout_now(&mut self, fx: &mut Effects<Self>) {
        let free = !self.is_leader() && !self.is_installing();
        if free && self.may_stand() {
            self.campaign(true, fx);
        }
    }
}
