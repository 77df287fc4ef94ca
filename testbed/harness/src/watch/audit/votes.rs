//! Votes, judged when they are given and when they are counted.

use std::collections::BTreeMap;

use contract::{
    Acknowledgement, Effect, Epoch, LogShape, Mark, Membership, NodeId, Replica, Role, Token, View,
};

use crate::watch::monitor::Breach;

struct Vote {
    candidate: NodeId,
    /// The write for which its message waits. A crash before that takes the vote back.
    awaited: Option<Token>,
}

pub(super) struct VoteAudit {
    shape: LogShape,
    /// By epoch and voter. It stays empty for a protocol that declares no votes.
    votes: BTreeMap<(Epoch, NodeId), Vote>,
    /// The latest end of each candidate's log, by epoch and candidate.
    candidacies: BTreeMap<(Epoch, NodeId), Mark>,
    /// Each node's latest durable write, and the epoch that it leads.
    nodes: Vec<(Token, Option<Epoch>)>,
}

impl VoteAudit {
    pub(super) fn new(shape: LogShape, nodes: usize) -> Self {
        Self {
            shape,
            votes: BTreeMap::new(),
            candidacies: BTreeMap::new(),
            nodes: vec![(Token(0), None); nodes],
        }
    }

    pub(super) fn started(&mut self, node: NodeId) {
        let (durable, _) = std::mem::replace(&mut self.nodes[node.slot()], (Token(0), None));
        self.votes
            .retain(|(_, voter), vote| *voter != node || vote.awaited.take().is_none_or(|it| it <= durable));
    }

    pub(super) fn durable(&mut self, node: NodeId, token: Token) {
        let (durable, _) = &mut self.nodes[node.slot()];
        *durable = token.max(*durable);
    }

    pub(super) fn stepped<R: Replica>(
        &mut self,
        node: NodeId,
        replica: &R,
        view: &View,
        effects: &[Effect<R>],
    ) -> Result<(), Breach> {
        if view.role == Role::Candidate {
            self.candidacies.insert((view.epoch, node), view.last);
        }
        for effect in effects {
            if let Effect::Send { to, message, after } = effect
                && let Some(Acknowledgement::Vote(epoch)) = R::acknowledgement(message)
            {
                self.give(node, view, epoch, Vote { candidate: *to, awaited: *after })?;
            }
        }
        let leads = (view.role == Role::Leader).then_some(view.epoch);
        let led = std::mem::replace(&mut self.nodes[node.slot()].1, leads);
        // A replica that votes alone needs no message, so no vote of the run may have been seen yet.
        if leads.is_none()
            || leads == led
            || self.votes.is_empty()
            || self.elects(view.epoch, node, replica.membership())
        {
            return Ok(());
        }
        let epoch = view.epoch;
        let members = replica.membership();
        let voters = Membership::of(members.all().filter(|voter| self.is_for(epoch, *voter, node)));
        Err(Breach::new(
            [node],
            format!("{node} leads {epoch} with the votes of only {voters}, of the members {members}"),
        ))
    }

    fn give(&mut self, voter: NodeId, view: &View, epoch: Epoch, vote: Vote) -> Result<(), Breach> {
        let candidate = vote.candidate;
        let first = self.votes.entry((epoch, voter)).or_insert(vote).candidate;
        if first != candidate {
            let message = format!("{voter} voted for {candidate} in {epoch}, after it had voted for {first}");
            return Err(Breach::new([voter], message));
        }
        // A vote may be repeated after the winner has sent entries of its own epoch.
        let is_election = self.shape == LogShape::Chain && view.last.epoch < epoch;
        let is_behind = |last: &&Mark| (last.epoch, last.index) < (view.last.epoch, view.last.index);
        match self.candidacies.get(&(epoch, candidate)).filter(|last| is_election && is_behind(last)) {
            Some(last) => {
                let own = view.last;
                let message = format!(
                    "{voter} voted for {candidate} in {epoch}, whose log ends at {last}, before its own at {own}"
                );
                Err(Breach::new([voter, candidate], message))
            }
            None => Ok(()),
        }
    }

    fn is_for(&self, epoch: Epoch, voter: NodeId, candidate: NodeId) -> bool {
        self.votes.get(&(epoch, voter)).map_or(voter == candidate, |vote| vote.candidate == candidate)
    }

    fn elects(&self, epoch: Epoch, candidate: NodeId, members: &Membership) -> bool {
        members.is_quorum(|voter| self.is_for(epoch, voter, candidate))
    }

    /// Finds a candidate that has won a later epoch, by the votes of these members.
    pub(super) fn successor(&self, epoch: Epoch, members: &Membership) -> Option<(Epoch, NodeId)> {
        let later = self.votes.range((Epoch(epoch.0 + 1), NodeId(0))..);
        let mut candidates = later.map(|((epoch, _), vote)| (*epoch, vote.candidate));
        candidates.find(|(epoch, candidate)| self.elects(*epoch, *candidate, members))
    }
}
