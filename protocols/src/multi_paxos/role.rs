//! A replica's role, its leader, and how long it trusts that leader.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{Effect, Effects, NodeId, Rejection};

use super::proposer::Proposer;
use super::{MultiPaxos, Timer};

/// A replica's role, with that role's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum RoleState {
    Follower {
        /// The leader of the promised ballot, if known.
        leader: Option<NodeId>,
        /// Whether it still trusts that leader, or a candidate that it promised.
        trusts: bool,
    },
    /// Polls the voters before it takes a ballot.
    Prober { supporters: BTreeSet<NodeId> },
    /// Runs Phase 1 or leads, in its own ballot.
    Proposer(Box<Proposer>),
}

impl MultiPaxos {
    pub(super) fn leads(&self) -> bool {
        matches!(&self.role, RoleState::Proposer(proposer) if proposer.leads)
    }

    pub(super) fn trusts(&self) -> bool {
        matches!(self.role, RoleState::Follower { trusts: true, .. })
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        match &self.role {
            RoleState::Follower { leader, .. } => *leader,
            RoleState::Proposer(proposer) if proposer.leads => Some(self.cluster.me),
            RoleState::Prober { .. } | RoleState::Proposer(_) => None,
        }
    }

    /// The reason to refuse a proposal, if any.
    pub(super) fn refusal(&self) -> Option<Rejection> {
        match &self.role {
            _ if self.failed => Some(Rejection::Stopped),
            RoleState::Proposer(proposer) if proposer.leads => {
                let waiting = proposer.open.len() + proposer.queue.len();
                (waiting >= self.cluster.options.max_uncommitted).then_some(Rejection::Overloaded)
            }
            _ => Some(Rejection::NotLeader { leader: self.leader() }),
        }
    }

    /// Becomes a follower, with or without a leader. `trusts` starts the trust timer.
    pub(super) fn follow(&mut self, leader: Option<NodeId>, trusts: bool, fx: &mut Effects<Self>) {
        let trusted = self.trusts();
        let before = std::mem::replace(&mut self.role, RoleState::Follower { leader, trusts });
        if let RoleState::Proposer(proposer) = before {
            self.close(*proposer, Rejection::NotLeader { leader }, fx);
        }
        if trusts {
            self.arm_trust_timer(fx);
            // The trust timer measures how long a follower assumes that its leader is alive. The election timer stays
            // off for that time, and `on_trust_timer` restarts it.
            if !trusted {
                fx.push(Effect::CancelTimer(Timer::Election));
            }
            return;
        }
        if trusted {
            fx.push(Effect::CancelTimer(Timer::Trust));
        }
        // A voter needs the election timer to campaign. A recently removed voter needs it to resend its announcement of
        // the new membership.
        if self.votes() || self.retiring.is_some() {
            self.arm_election_timer(fx);
        } else {
            fx.push(Effect::CancelTimer(Timer::Election));
        }
    }

    /// Ends a leadership or candidacy, and answers its pending requests.
    pub(super) fn close(&mut self, proposer: Proposer, reason: Rejection, fx: &mut Effects<Self>) {
        fx.push(Effect::CancelTimer(Timer::Heartbeat));
        if let Some(transfer) = proposer.transfer {
            let request = transfer.request;
            // The transfer succeeded if this replica has promised the successor's ballot.
            let took_over = self.promised.owner() == Some(transfer.to);
            fx.push(if took_over {
                Effect::Controlled { request }
            } else {
                Effect::Reject { request, reason }
            });
        }
        let queued = proposer.queue.into_iter().map(|(request, _)| request);
        let change = proposer.change.and_then(|change| change.request);
        for request in queued.chain(proposer.reads.into_requests()).chain(change) {
            fx.push(Effect::Reject { request, reason });
        }
    }

    pub(super) fn arm_trust_timer(&self, fx: &mut Effects<Self>) {
        let (min, _) = self.cluster.options.election_timeout;
        fx.push(Effect::SetTimer { timer: Timer::Trust, within: min..=min });
    }

    /// The leader has been silent for the minimum election timeout. A random delay keeps the followers from all probing
    /// at once.
    pub(super) fn on_trust_timer(&mut self, fx: &mut Effects<Self>) {
        self.role = RoleState::Follower { leader: None, trusts: false };
        if self.votes() || self.retiring.is_some() {
            let (min, max) = self.cluster.options.election_timeout;
            fx.push(Effect::SetTimer { timer: Timer::Election, within: Duration::ZERO..=max - min });
        }
    }
}
