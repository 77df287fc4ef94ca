//! The stops and starts of nodes, as far as the read-back needs them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{NodeId, Time};

/// The waits before each attempt to read through a restarted node. It needs an unknown time to recover, and may never
/// serve reads.
const VISIT_DELAYS: [Duration; 4] =
    [Duration::from_millis(50), Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(3)];

/// An attempt to read through a restarted node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Visit {
    pub(crate) node: NodeId,
    due: Time,
    attempt: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Restarts {
    stops: u64,
    starts: u64,
    down: BTreeSet<NodeId>,
    visits: BTreeMap<NodeId, Visit>,
}

impl Restarts {
    /// Rises whenever data may have been lost. A stop counts too, because another node may take over.
    pub(crate) fn epoch(&self) -> u64 {
        self.stops + self.starts
    }

    /// Learns the number of stops so far, and the nodes that are down now.
    pub(crate) fn observe(&mut self, now: Time, stops: u64, down: BTreeSet<NodeId>) {
        for node in &self.down - &down {
            self.starts += 1;
            self.plan_visit(now, node, 0);
        }
        self.visits.retain(|node, _| !down.contains(node));
        self.stops = stops;
        self.down = down;
    }

    /// A visit to one of these nodes that is due.
    pub(crate) fn take_visit(&mut self, now: Time, nodes: &[NodeId]) -> Option<Visit> {
        let node = self.visits.values().find(|visit| visit.due <= now && nodes.contains(&visit.node))?.node;
        self.visits.remove(&node)
    }

    pub(crate) fn retry_visit(&mut self, now: Time, failed: Visit) {
        self.plan_visit(now, failed.node, failed.attempt + 1);
    }

    fn plan_visit(&mut self, now: Time, node: NodeId, attempt: usize) {
        if let Some(delay) = VISIT_DELAYS.get(attempt) {
            self.visits.insert(node, Visit { node, due: now + *delay, attempt });
        }
    }
}
