//! Graceful stops, and the rolling restarts that are made of them.
//!
//! A node that is asked to stop takes its own time. It then reports like a node that has stopped by itself, and its
//! downtime begins.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use contract::NodeId;
use sim::fault::Parameters;
use timeline::{Sentence, sentence};

use super::Wake;
use super::context::{Effect, FaultContext, NO_SUCH_FAULT, NO_SUCH_NODE};
use super::fault_limit::FaultLimiter;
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

impl GracefulStops {
    /// Begins a `stop` or a `rolling-restart`.
    pub(super) fn begin(&mut self, action: &Action, context: &FaultContext<'_>) -> Effect {
        if context.system.capabilities().stops.is_none() {
            return Err(NO_SUCH_FAULT.into());
        }
        let mut nodes = action.nodes();
        nodes.retain(|node| !context.is_stopping(*node));
        let (first, others) = nodes.split_first().ok_or(NO_SUCH_NODE)?;
        let downtime = action.lasts();
        let names = Sentence::join(&nodes, " ");
        if action.kind == Kind::Stop {
            for node in &nodes {
                self.ask_to_stop(*node, downtime, context);
            }
            return Ok(sentence!("stop {names} gracefully", names));
        }
        if self.roll.is_some() {
            return Err("nothing: another rolling restart is under way".into());
        }
        self.ask_to_stop(*first, downtime, context);
        self.roll = Some(Roll { current: *first, remaining: others.iter().copied().collect(), downtime });
        Ok(sentence!("restart {names} in turn", names))
    }

    fn ask_to_stop(&mut self, node: NodeId, downtime: Duration, context: &FaultContext<'_>) {
        self.downtimes.insert(node, downtime);
        context.show(&sentence!("stop {node} gracefully", node));
        context.system.capabilities().stops.expect("a system must keep its capabilities").begin_stop(node);
    }

    /// Takes a node down whose graceful stop has ended.
    pub(super) fn finish(&self, node: NodeId, context: &mut FaultContext<'_>) {
        let downtime =
            self.downtimes.get(&node).expect("a node stops gracefully only if the nemesis asked it to");
        context.kill(node);
        let downtime = context.tail.from.since(context.now()).min(*downtime);
        context.wake_at(context.now() + downtime, Wake::Restart(node));
    }

    /// Stops the next node of a rolling restart, if the last one is back.
    pub(super) fn continue_roll(&mut self, limiter: &FaultLimiter, context: &FaultContext<'_>) {
        if context.tail.has_begun {
            // No node stops once the faults have ended.
            self.roll = None;
        }
        let is_ready = |node| context.system.capabilities().stops.is_some_and(|stops| stops.is_ready(node));
        let is_back = |node| context.is_up(node) && is_ready(node) || limiter.may_stay_down(node);
        let Some(mut roll) = self.roll.take_if(|roll| is_back(roll.current)) else { return };
        // A node that another fault has stopped restarts anyway.
        roll.remaining.retain(|node| context.is_up(*node) && !context.is_stopping(*node));
        if let Some(next) = roll.remaining.pop_front() {
            self.ask_to_stop(next, roll.downtime, context);
            self.roll = Some(Roll { current: next, ..roll });
        }
    }
}
