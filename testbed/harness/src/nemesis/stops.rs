//! Graceful stops, and the rolling restarts that are made of them.
//!
//! A node that is asked to stop takes its own time. It then reports like a node that has stopped by itself, and its
//! downtime begins.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use contract::NodeId;
use sim::fault::{self, Fault, Parameters};

use super::{FaultTarget, Nemesis, Wake};
use crate::observe;
use crate::spec::plan::{Action, Kind};

#[derive(Default)]
pub(super) struct GracefulStops {
    /// The downtime of each node's latest stop.
    downtimes: BTreeMap<NodeId, Duration>,
    roll: Option<Roll>,
}

/// A rolling restart that is under way.
struct Roll {
    /// The node that must be ready before the next one stops.
    current: NodeId,
    remaining: VecDeque<NodeId>,
    downtime: Duration,
}

impl Nemesis {
    /// Begins a `stop` or a `rolling-restart`. The error says why nothing happens.
    pub(super) fn stop_gracefully(
        &mut self,
        action: &Action,
        mut nodes: Vec<NodeId>,
        system: &mut dyn FaultTarget,
    ) -> Result<String, String> {
        nodes.retain(|node| !system.is_stopping(*node));
        let Some((first, others)) = nodes.split_first() else {
            return Err("nothing: there is no such node now".to_owned());
        };
        let downtime = action.lasts();
        let names = Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(" ");
        if action.kind == Kind::Stop {
            for node in &nodes {
                self.ask_to_stop(*node, downtime, system);
            }
            return Ok(format!("stop {names} gracefully"));
        }
        if self.stops.roll.is_some() {
            return Err("nothing: another rolling restart is under way".to_owned());
        }
        self.ask_to_stop(*first, downtime, system);
        self.stops.roll =
            Some(Roll { current: *first, remaining: others.iter().copied().collect(), downtime });
        Ok(format!("restart {names} in turn"))
    }

    fn ask_to_stop(&mut self, node: NodeId, downtime: Duration, system: &mut dyn FaultTarget) {
        self.stops.downtimes.insert(node, downtime);
        observe::fault(&self.recorder, system.now(), &format!("stop {node} gracefully"));
        system.begin_stop(node);
    }

    /// Takes a node down whose graceful stop has ended.
    pub(super) fn finish_stop(&mut self, node: NodeId, system: &mut dyn FaultTarget) {
        let _ = system.inject(&Fault::Kill(fault::Kill { node }));
        let downtime = self.stops.downtimes[&node].min(self.quiet_from.since(system.now()));
        system.wake_at(system.now() + downtime, Wake::Restart(node));
    }

    /// Stops the next node of a rolling restart, if the last one is back.
    pub(super) fn continue_roll(&mut self, system: &mut dyn FaultTarget) {
        let is_back = |node| system.is_ready(node) || self.limiter.may_stay_down(node);
        let Some(mut roll) = self.stops.roll.take_if(|roll| self.quiet || is_back(roll.current)) else {
            return;
        };
        // A node that another fault has stopped restarts anyway.
        roll.remaining.retain(|node| system.is_up(*node) && !system.is_stopping(*node));
        if let Some(next) = roll.remaining.pop_front().filter(|_| !self.quiet) {
            self.ask_to_stop(next, roll.downtime, system);
            self.stops.roll = Some(Roll { current: next, ..roll });
        }
    }
}
