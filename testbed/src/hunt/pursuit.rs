//! Strikes a node while it catches up after an outage.
//!
//! It then cuts its log, takes a snapshot or adopts a term. Those are usual calls on usual files, so no aim tells them apart.

use std::ops::Range;

use contract::{NodeId, Time};
use run::coverage::{NodeStep, NodeTask, Occurrence, Point};

use super::countdown::Countdown;

/// The wait for one step of a node that returns.
#[derive(Clone)]
pub(super) struct Pursuit {
    node: NodeId,
    span: Range<Time>,
    pub(super) countdown: Countdown,
}

impl Pursuit {
    pub(super) fn new(node: NodeId, span: Range<Time>, countdown: Countdown) -> Self {
        Self { node, span, countdown }
    }

    pub(super) fn is_over(&self, now: Time) -> bool {
        now >= self.span.end || self.countdown.has_met()
    }

    /// Whether this is the step to strike.
    pub(super) fn meets(&mut self, point: &Point, occurrence: &Occurrence) -> bool {
        // The steps of a start are the same after any outage, and have their own aims.
        let is_catch_up = matches!(point.step, NodeStep::File(..)) && point.task != NodeTask::Recovery;
        let is_watched = occurrence.node == self.node && self.span.contains(&occurrence.at);
        is_catch_up && is_watched && self.countdown.meets(point)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_new_steps_of_the_node_count_once_it_is_back() {
        let mut pursuit = Pursuit::new(NodeId(1), Time(10)..Time(20), Countdown::new(1));
        let mut meets = |node: u16, nanos, task: &str, file: &str| {
            let point =
                json!({ "service": "", "task": task, "step": { "File": ["write", file] }, "request": "" });
            let occurrence = json!({ "at": Time(nanos), "node": node, "previous": Time::ZERO });
            let point = serde_json::from_value(point).expect("the point should parse");
            pursuit.meets(&point, &serde_json::from_value(occurrence).expect("the occurrence should parse"))
        };
        assert!(!meets(1, 5, "Work", "early"));
        assert!(!meets(1, 11, "Recovery", "start"));
        assert!(!meets(2, 12, "Work", "other"));
        assert!(!meets(1, 13, "Work", "log"));
        assert!(!meets(1, 14, "Work", "log"));
        assert!(meets(1, 15, "Work", "snapshot"));
    }
}
