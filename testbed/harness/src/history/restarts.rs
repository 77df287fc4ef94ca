//! The stops and starts of nodes and the changes of their leader, as far as the read-back needs them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{NodeId, Time};

/// The waits before each attempt to read through a restarted node. It needs an unknown time to recover, and may never
/// serve reads.
const VISIT_DELAYS: [Duration; 4] =
    [Duration::from_millis(50), Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(3)];

/// The visit of a restarted node reads this many of the keys that its client has written last.
const RESTART_KEYS: usize = 8;
/// That of a new leader looks further back. The node may have been damaged several failovers ago.
pub(crate) const FAILOVER_KEYS: usize = 20;

/// An attempt to read through a node that has restarted, or has begun to lead.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Visit {
    pub(crate) node: NodeId,
    /// The number of keys to read.
    pub(crate) keys: usize,
    due: Time,
    attempt: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Restarts {
    stops: u64,
    starts: u64,
    failovers: u64,
    leader: Option<NodeId>,
    down: BTreeSet<NodeId>,
    visits: BTreeMap<NodeId, Visit>,
}

impl Restarts {
    /// Rises whenever data may have been lost. A stop counts too, because another node may take over.
    pub(crate) fn epoch(&self) -> u64 {
        self.stops + self.starts + self.failovers
    }

    /// Learns the number of stops so far, and the nodes that are down now.
    pub(crate) fn observe(&mut self, now: Time, stops: u64, down: BTreeSet<NodeId>) {
        for node in &self.down - &down {
            self.starts += 1;
            self.plan_visit(now, node, RESTART_KEYS, 0);
        }
        self.visits.retain(|node, _| !down.contains(node));
        self.stops = stops;
        self.down = down;
    }

    pub(crate) fn observe_leader(&mut self, now: Time, leader: NodeId) {
        if self.leader.replace(leader).is_some_and(|earlier| earlier != leader) {
            self.failovers += 1;
            self.plan_visit(now, leader, FAILOVER_KEYS, 0);
        }
    }

    /// A visit to one of these nodes that is due.
    pub(crate) fn take_visit(&mut self, now: Time, nodes: &[NodeId]) -> Option<Visit> {
        let node = self.visits.values().find(|visit| visit.due <= now && nodes.contains(&visit.node))?.node;
        self.visits.remove(&node)
    }

    pub(crate) fn retry_visit(&mut self, now: Time, failed: Visit) {
        self.plan_visit(now, failed.node, failed.keys, failed.attempt + 1);
    }

    fn plan_visit(&mut self, now: Time, node: NodeId, keys: usize, attempt: usize) {
        if let Some(delay) = VISIT_DELAYS.get(attempt) {
            self.visits.insert(node, Visit { node, keys, due: now + *delay, attempt });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_the_leader_brings_a_visit() {
        let nodes = [NodeId(1), NodeId(2)];
        let later = Time::ZERO + Duration::from_secs(1);
        let mut restarts = Restarts::default();
        restarts.observe_leader(Time::ZERO, nodes[0]);
        restarts.observe_leader(Time::ZERO, nodes[0]);
        assert!(restarts.take_visit(later, &nodes).is_none());
        restarts.observe_leader(Time::ZERO, nodes[1]);
        assert_eq!(restarts.take_visit(later, &nodes).map(|visit| visit.node), Some(nodes[1]));
        assert_eq!(restarts.epoch(), 1);
    }
}
