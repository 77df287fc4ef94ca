//! Counts requests to servers that a partition cuts off from a majority.
//!
//! If reads and writes need a quorum, such servers answer none (MIT 6.5840: no progress in a minority). They may still
//! answer a request that arrived before the partition.

use std::collections::{BTreeMap, BTreeSet};

use contract::{ClientId, Membership, NodeId};
use harness::measure::MinorityCounts;

/// Tracks which servers are cut off, and the requests to them.
#[derive(Debug, Default)]
pub(crate) struct RequestsToMinority {
    cut_off: BTreeSet<NodeId>,
    /// By server and client: the number of the latest request since the server was cut off.
    asked: BTreeMap<(NodeId, ClientId), u64>,
    pub(crate) counts: MinorityCounts,
}

impl RequestsToMinority {
    /// Recomputes which servers reach a quorum in both directions, after links were cut or healed.
    pub(crate) fn update_links(
        &mut self,
        nodes: u16,
        members: &Membership,
        reaches: impl Fn(NodeId, NodeId) -> bool,
    ) {
        let talks = |one, other| one == other || (reaches(one, other) && reaches(other, one));
        let is_cut_off = |node: &NodeId| !members.is_quorum(|member| talks(*node, member));
        self.cut_off = (1..=nodes).map(NodeId).filter(is_cut_off).collect();
        self.asked.retain(|(server, _), _| self.cut_off.contains(server));
    }

    /// A request reaches a server.
    pub(crate) fn asked(&mut self, server: NodeId, client: ClientId, seq: u64) {
        if self.cut_off.contains(&server) {
            self.counts.asked += 1;
            self.asked.insert((server, client), seq);
        }
    }

    /// A client has a result from a server.
    pub(crate) fn answered(&mut self, server: NodeId, client: ClientId, seq: u64) {
        if self.asked.get(&(server, client)) == Some(&seq) {
            self.counts.answered += 1;
            self.asked.remove(&(server, client));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_requests_to_the_minority_during_a_partition_are_counted() {
        let members = Membership { voters: (1..=3).map(NodeId).collect(), ..Membership::default() };
        let (n1, n2, client) = (NodeId(1), NodeId(2), ClientId(1));
        let mut minority = RequestsToMinority::default();
        minority.asked(n1, client, 1);
        minority.update_links(3, &members, |from, to| from != n1 && to != n1);
        minority.answered(n1, client, 1);
        assert_eq!(
            minority.counts,
            MinorityCounts::default(),
            "a request sent before the partition began should not be counted"
        );
        minority.asked(n1, client, 2);
        minority.asked(n2, client, 2);
        minority.answered(n2, client, 2);
        assert_eq!(
            (minority.counts.asked, minority.counts.answered),
            (1, 0),
            "requests to n2 should not be counted: n2 is on the majority side of the partition"
        );
        minority.answered(n1, client, 2);
        assert_eq!((minority.counts.asked, minority.counts.answered), (1, 1));
        minority.asked(n1, client, 3);
        minority.update_links(3, &members, |_, _| true);
        minority.answered(n1, client, 3);
        assert_eq!(
            (minority.counts.asked, minority.counts.answered),
            (2, 1),
            "an answer sent after the partition healed should not be counted"
        );
    }

    #[test]
    fn server_that_can_receive_but_not_send_counts_as_partitioned() {
        let members = Membership { voters: (1..=3).map(NodeId).collect(), ..Membership::default() };
        let mut minority = RequestsToMinority::default();
        minority.update_links(3, &members, |from, _| from != NodeId(1));
        minority.asked(NodeId(1), ClientId(1), 1);
        minority.asked(NodeId(2), ClientId(1), 1);
        assert_eq!(minority.counts.asked, 1);
    }
}
