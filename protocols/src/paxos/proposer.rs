//! Proposers, which choose ballots and the values to propose in them (§2.2).

use std::collections::BTreeMap;

use contract::{Bytes, Effect, Effects, NodeId, RequestId};

use super::message::Message;
use super::{Ballot, Paxos, Proposal, Timer, bugs};
use crate::quorum::may_be_quorum;

/// A node's attempt to decide a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposer {
    /// The first client's value. It is proposed if no acceptor reports another.
    value: Bytes,
    /// The requests that wait for the decision.
    pub(super) requests: Vec<RequestId>,
    ballot: Ballot,
    phase: ProposerPhase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ProposerPhase {
    /// Collects promises, each with the acceptor's last accepted proposal.
    Prepare(BTreeMap<NodeId, Option<Proposal>>),
    /// Requests acceptances. The learner counts them.
    Accept(Proposal),
    /// An acceptor has promised this ballot. The proposer waits, then retries above it.
    Refused(Ballot),
}

impl Paxos {
    /// Proposes a client's value for a key with no known decision.
    pub(super) fn propose_for(
        &mut self,
        request: RequestId,
        key: Bytes,
        value: Bytes,
        fx: &mut Effects<Self>,
    ) {
        if let Some(proposer) = self.proposers.get_mut(&key) {
            // A proposal for this key is already running. Its decision answers this request too.
            return proposer.requests.push(request);
        }
        // All keys share one retry timer, which runs while any proposal is open.
        if self.proposers.is_empty() {
            self.arm_timer(fx);
        }
        let (requests, ballot) = (vec![request], Ballot::default());
        let phase = ProposerPhase::Refused(ballot);
        self.proposers.insert(key.clone(), Proposer { value, requests, ballot, phase });
        self.prepare(&key, fx);
    }

    /// Phase 1a, with a ballot above every ballot that this node has seen for the key.
    fn prepare(&mut self, key: &Bytes, fx: &mut Effects<Self>) {
        tracing::debug!(target: "paxos", %key, "begins phase 1");
        // This node's own acceptor durably promises each ballot before the node uses it. So a ballot above that promise
        // has never been used by this node, even before a restart.
        let promised = self.acceptors.get(key).map(|acceptor| acceptor.promised).unwrap_or_default();
        let promised = bugs::ballot_to_exceed(self.cluster.bugs, promised);
        let proposer = self.proposers.get_mut(key).expect("prepare called for a key without a proposer");
        let ProposerPhase::Refused(by) = proposer.phase else {
            panic!("a new ballot was started before the previous one was refused")
        };
        let round = promised.round.max(by.round) + 1;
        let ballot = Ballot { round, node: self.cluster.me };
        assert!(ballot > proposer.ballot && ballot > promised, "a new ballot must exceed all earlier ones");
        (proposer.ballot, proposer.phase) = (ballot, ProposerPhase::Prepare(BTreeMap::new()));
        let own = self.promise(key, ballot, None, fx);
        assert!(
            own.is_ok() || bugs::ignores_own_refusal(self.cluster.bugs),
            "the local acceptor refused this node's new ballot"
        );
        self.ask(key, fx);
    }

    /// Sends this phase's request once the local acceptor's promise is durable. Otherwise a restart could reuse the
    /// ballot for another value.
    fn ask(&self, key: &Bytes, fx: &mut Effects<Self>) {
        let Proposer { ballot, phase, .. } = &self.proposers[key];
        let (key, ballot) = (key.clone(), *ballot);
        let message = match phase {
            ProposerPhase::Prepare(_) => Message::Prepare { key, ballot },
            ProposerPhase::Accept(proposal) => Message::Accept { key, proposal: proposal.clone() },
            ProposerPhase::Refused(_) => return,
        };
        self.broadcast(&message, self.journal.writing(), fx);
    }

    /// Phase 2a, once a quorum has promised.
    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        key: Bytes,
        ballot: Ballot,
        accepted: Option<Proposal>,
        fx: &mut Effects<Self>,
    ) {
        let Some(proposer) = self.proposers.get_mut(&key).filter(|proposer| proposer.ballot == ballot) else {
            return;
        };
        let ProposerPhase::Prepare(promises) = &mut proposer.phase else { return };
        promises.insert(from, accepted);
        let founders = &self.cluster.founders;
        if !may_be_quorum(founders, promises.len())
            || !founders.is_quorum(|node| promises.contains_key(&node))
        {
            return;
        }
        // Adopt the reported proposal with the highest ballot. If an earlier ballot decided a value, that proposal
        // carries it (P2c).
        let reported = promises.values().flatten();
        let highest = reported.clone().max_by_key(|proposal| proposal.ballot);
        let adopted = bugs::adopted_proposal(self.cluster.bugs, highest, reported);
        // If no acceptor reports a proposal, no lower ballot can have decided, so the client's value is safe.
        let value = adopted.map_or(&proposer.value, |proposal| &proposal.value).clone();
        proposer.phase = ProposerPhase::Accept(Proposal { ballot, value });
        self.ask(&key, fx);
    }

    /// A higher ballot was promised. The proposer retries when the timer fires.
    pub(super) fn on_refused(&mut self, key: &Bytes, ballot: Ballot, promised: Ballot) {
        let Some(proposer) = self.proposers.get_mut(key).filter(|proposer| proposer.ballot == ballot) else {
            return;
        };
        let known = if let ProposerPhase::Refused(known) = proposer.phase { known } else { promised };
        proposer.phase = ProposerPhase::Refused(known.max(promised));
    }

    pub(super) fn retry(&mut self, fx: &mut Effects<Self>) {
        let open: Vec<Bytes> = self.proposers.keys().cloned().collect();
        for key in &open {
            match self.proposers[key].phase {
                ProposerPhase::Refused(_) => self.prepare(key, fx),
                // No acceptor has refused, so resend in the same ballot in case messages were lost.
                ProposerPhase::Prepare(_) | ProposerPhase::Accept(_) => self.ask(key, fx),
            }
        }
        if !open.is_empty() {
            self.arm_timer(fx);
        }
    }

    fn arm_timer(&self, fx: &mut Effects<Self>) {
        let (min, max) = self.cluster.options.retry_after;
        fx.push(Effect::SetTimer { timer: Timer::Retry, within: min..=max });
    }
}
