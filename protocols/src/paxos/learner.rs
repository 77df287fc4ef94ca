//! Learners: a value that a quorum has accepted in one ballot is decided (§2.3).

use contract::{Bytes, Effects, NodeId};

use super::{Law, Paxos, Proposal, answer};
use crate::node_map::NodeMap;

/// The acceptances that a node has seen for a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Learner {
    /// Each acceptor's latest reported proposal.
    Open(NodeMap<Proposal>),
    /// The decided value, and the ballot in which this node saw it decided.
    Decided(Proposal),
}

impl Learner {
    pub(super) fn decided(&self) -> Option<&Bytes> {
        match self {
            Self::Open(_) => None,
            Self::Decided(proposal) => Some(&proposal.value),
        }
    }
}

impl Paxos {
    pub(super) fn on_accepted(
        &mut self,
        from: NodeId,
        key: Bytes,
        proposal: Proposal,
        fx: &mut Effects<Self>,
    ) {
        let learner = self.learners.entry(key.clone()).or_insert_with(|| Learner::Open(NodeMap::new()));
        let acceptances = match learner {
            Learner::Open(acceptances) => acceptances,
            Learner::Decided(decided) => {
                // The key is decided. A proposal from an earlier ballot can carry a different value, but one from the
                // deciding ballot or later must carry the decided value (P2b).
                if proposal.ballot >= decided.ballot && proposal.value != decided.value {
                    self.report_violation(Law::Agreement);
                }
                return;
            }
        };
        // One earlier acceptance in this ballot stands for all: any that differs from the others was already reported.
        let earlier = acceptances.values().find(|last| last.ballot == proposal.ballot);
        let differs = earlier.is_some_and(|earlier| earlier.value != proposal.value);
        // Messages may be reordered, so keep only the highest-ballot acceptance from each acceptor.
        if acceptances.get(from).is_none_or(|last| last.ballot < proposal.ballot) {
            acceptances.insert(from, proposal.clone());
        }
        // A value is decided only if a quorum accepts it in the same ballot. If the acceptances are spread over several
        // ballots, a later ballot can still choose another value.
        if acceptances.has_quorum(&self.cluster.founders, |last| last.ballot == proposal.ballot) {
            *learner = Learner::Decided(proposal.clone());
            let proposer = self.proposers.remove(&key);
            for request in proposer.into_iter().flat_map(|proposer| proposer.requests) {
                answer(request, proposal.value.clone(), fx);
            }
        }
        if differs {
            self.report_violation(Law::OneValuePerBallot);
        }
    }
}
