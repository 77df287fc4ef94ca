//! A group's committed memberships, and the replicas on which each open entry is durable.

use std::collections::VecDeque;

use contract::{Index, LogShape, Membership, NodeId, Replica, View};

use super::ledger::{EntryId, Ledger};
use crate::watch::monitor::Breach;

pub(super) struct CommitHistory {
    /// The highest commit index that any replica has had.
    commit: Index,
    /// Each committed membership with its index, from the founders on.
    memberships: Vec<(Index, Membership)>,
    /// The entries after `commit` that have ever been durable on a replica. An acknowledgement may outlive its entry.
    /// They are sorted. New ones arrive near the back, and committed ones leave at the front.
    holders: VecDeque<(EntryId, NodeId)>,
}

/// Describes a commit without a quorum.
pub fn no_quorum(node: NodeId, mark: contract::Mark, holders: impl Iterator<Item = NodeId>) -> Breach {
    let nodes = Vec::from_iter(holders);
    let names = Vec::from_iter(nodes.iter().map(NodeId::to_string));
    let holders = if names.is_empty() { "no node".to_owned() } else { names.join(", ") };
    let message = format!("{node} committed {mark}, which is durable on {holders} and so on no quorum");
    Breach::new(nodes.into_iter().chain([node]), message)
}

impl CommitHistory {
    pub(super) fn new(founders: Membership) -> Self {
        Self { commit: Index::ZERO, memberships: vec![(Index::ZERO, founders)], holders: VecDeque::new() }
    }

    pub(super) fn add_holder(&mut self, entry: EntryId, node: NodeId) {
        if entry.0 > self.commit
            && let Err(position) = self.holders.binary_search(&(entry, node))
        {
            self.holders.insert(position, (entry, node));
        }
    }

    fn membership_at(&self, index: Index) -> &Membership {
        let known = self.memberships.iter().rfind(|(from, _)| *from <= index);
        &known.expect("the founders are known from index 0 on").1
    }

    /// Checks the entries that a replica is the first to commit.
    pub(super) fn advance<R: Replica>(
        &mut self,
        node: NodeId,
        ledger: &Ledger<R>,
        commit: Index,
    ) -> Result<(), Breach> {
        if commit <= self.commit {
            return Ok(());
        }
        let first = std::mem::replace(&mut self.commit, commit).next();
        let committed = ledger.memberships.range(first..=commit);
        self.memberships.extend(committed.map(|(index, membership)| (*index, membership.clone())));
        // In a chain, the holders of an entry hold all earlier ones.
        let first = if ledger.shape == LogShape::Chain { commit } else { first };
        let checked =
            (first.0..=commit.0).try_for_each(|index| self.check_quorum(node, ledger, Index(index)));
        while self.holders.pop_front_if(|((index, _), _)| *index <= commit).is_some() {}
        checked
    }

    fn check_quorum<R: Replica>(&self, node: NodeId, ledger: &Ledger<R>, index: Index) -> Result<(), Breach> {
        let Some(entry) = ledger.get(index) else { return Ok(()) };
        // A leader of Raft counts by the latest membership in its log, and one of ZAB by the one before the entry.
        let mut later = ledger.memberships.range(index..).map(|(_, membership)| membership);
        let holds = |voter| self.holders.binary_search(&(entry.id, voter)).is_ok();
        if self.membership_at(index.prev()).is_quorum(holds)
            || ledger.shape == LogShape::Chain && later.any(|it| it.is_quorum(holds))
        {
            return Ok(());
        }
        let holders = self.holders.iter().filter(|(id, _)| *id == entry.id).map(|(_, holder)| *holder);
        Err(no_quorum(node, entry.mark, holders))
    }

    /// In a chain, a membership is in force once it is in the log. In a slot it must be committed.
    pub(super) fn check_voters<R: Replica>(
        &self,
        node: NodeId,
        ledger: &Ledger<R>,
        view: &View,
        in_force: &Membership,
    ) -> Result<(), Breach> {
        let open = ledger.memberships.last_key_value();
        let open = open.filter(|(index, _)| **index > view.commit && ledger.shape == LogShape::Chain);
        let of_log = open.map_or_else(|| self.membership_at(view.commit), |(_, membership)| membership);
        if in_force.voters == of_log.voters {
            return Ok(());
        }
        let message = format!(
            "{node} has the members {in_force} in force, but its log up to {} says {of_log}",
            view.last
        );
        Err(Breach::new(in_force.all().chain(of_log.all()).chain([node]), message))
    }
}
