//! Faults that a tour repeats at its own pace, whatever its aims.
//!
//! They lead to the steps of recoveries, elections and catch-ups, which the tour can then strike. A tour keeps to one
//! kind. Many bugs of clusters need several quick changes of the leader, and no restart in between.
//!
//! A stir that is due waits a little for a step of its node, so that it tests that step too.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::coverage::{NodeTask, Occurrence, Point};

use super::blow::BlowPlanner;
use crate::plan::{Action, Kind, Target};

#[derive(Clone, Copy)]
pub(super) enum Stir {
    /// The leader is away for a while, by a fault of this kind.
    Failover(Kind),
    /// The same for any node.
    Outage(Kind),
    /// All nodes lose power for a moment.
    Restart,
}

impl Stir {
    pub(super) fn draw(rng: &mut ChaCha8Rng) -> Self {
        use Kind::{Crash, Partition};
        use Stir::{Failover, Outage, Restart};

        let weights = [
            (Failover(Partition), 4),
            (Failover(Crash), 2),
            (Outage(Partition), 1),
            (Outage(Crash), 2),
            (Restart, 1),
        ];
        weights.choose_weighted(rng, |(_, weight)| *weight).expect("the weights are positive").0
    }

    /// The node that it would take away. `None` if it restarts them all.
    pub(super) fn absentee(
        self,
        planner: &BlowPlanner,
        node: NodeId,
        leaders: &LeaderWatch,
    ) -> Option<NodeId> {
        match self {
            _ if !planner.has_peers(node) => None,
            Self::Failover(_) => Some(leaders.leader.unwrap_or_else(|| leaders.busiest(planner, node))),
            Self::Outage(_) => Some(node),
            Self::Restart => None,
        }
    }

    /// `None` if the swarm allows no such fault on the node.
    pub(super) fn action(
        self,
        planner: &BlowPlanner,
        node: NodeId,
        leaders: &LeaderWatch,
        lasts: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Option<Action> {
        match self {
            Self::Failover(kind) if planner.has_peers(node) => {
                planner.failover(leaders.busiest(planner, node), kind, lasts, rng)
            }
            Self::Outage(kind) if planner.has_peers(node) => {
                planner.outage(node, Target::Node(node), kind, lasts, rng)
            }
            _ => planner.probe(node, Kind::Crash, rng),
        }
    }
}

/// Follows the leader through the steps of a run.
#[derive(Clone, Default)]
pub(super) struct LeaderWatch {
    /// The leader that the nodes' output names.
    leader: Option<NodeId>,
    /// The start and the end of the latest failover, until it has a new leader.
    vacancy: Option<(Time, Time)>,
    /// The number of each node's messages to other nodes since that end.
    messages: BTreeMap<NodeId, u64>,
    counts_from: Time,
}

impl LeaderWatch {
    /// Returns the time that the cluster took to replace its leader, if this step is the first of the new one.
    pub(super) fn observe(&mut self, point: &Point, occurrence: &Occurrence) -> Option<Duration> {
        let Occurrence { at, node, receiver, .. } = *occurrence;
        if receiver.is_some() && at >= self.counts_from {
            *self.messages.entry(node).or_default() += 1;
        }
        if point.task != NodeTask::Leading || self.leader.replace(node) == Some(node) {
            return None;
        }
        let (start, end) = self.vacancy.take()?;
        (start < at && at < end).then(|| at.since(start))
    }

    pub(super) fn note_failover(&mut self, start: Time, end: Time) {
        self.vacancy = Some((start, end));
        self.messages.clear();
        self.counts_from = end;
    }

    /// The likeliest leader among a node and its peers, if the output names none. A leader talks to all the others.
    fn busiest(&self, planner: &BlowPlanner, node: NodeId) -> NodeId {
        let count = |peer: &NodeId| (self.messages.get(peer), *peer == node);
        planner.peers(node).into_iter().max_by_key(count).unwrap_or(node)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn lead(watch: &mut LeaderWatch, node: u16, nanos: u64) -> Option<Duration> {
        let point = json!({ "service": "", "task": "Leading", "step": "DiskRead", "request": "" });
        let occurrence = json!({ "at": Time(nanos), "node": node, "previous": Time::ZERO });
        let point = serde_json::from_value(point).expect("the point should parse");
        watch.observe(&point, &serde_json::from_value(occurrence).expect("the occurrence should parse"))
    }

    #[test]
    fn failover_lasts_until_another_node_leads_within_the_outage() {
        let watch = &mut LeaderWatch::default();
        assert_eq!(lead(watch, 1, 5), None);
        watch.note_failover(Time(10), Time(50));
        assert_eq!(lead(watch, 1, 20), None);
        assert_eq!(lead(watch, 2, 40), Some(Duration::from_nanos(30)));
        watch.note_failover(Time(60), Time(70));
        assert_eq!(lead(watch, 3, 90), None);
    }
}
