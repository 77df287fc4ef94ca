//! The faults that stall the threads of commands: `thread-stall` and `stall-kill`.

use std::time::Duration;

use contract::NodeId;
use sim::code::StallRule;
use sim::fault::{self, Fault, Parameters};
use sim::rng::Purpose;

use super::{FaultTarget, Nemesis, Wake};
use crate::hash::mix_bytes;
use crate::observe;
use crate::spec::StallPlaces;
use crate::spec::plan::{Action, Kind, Measure};

/// A `stall-kill` looks for live places during this part of its time. It holds a thread during the rest.
const SURVEY_DIVISOR: u32 = 3;

/// A fault whose rule is in force.
pub(super) struct ActiveStalls {
    nodes: Vec<NodeId>,
    /// The time for which its nodes are down after its end. `None` if it kills no node.
    downtime: Option<Duration>,
}

impl Nemesis {
    /// Begins the fault with this name. The error says why nothing happens.
    pub(super) fn begin_stalls(
        &mut self,
        name: &str,
        action: &Action,
        nodes: Vec<NodeId>,
        system: &mut dyn FaultTarget,
    ) -> Result<String, String> {
        if nodes.is_empty() {
            return Err("nothing: there is no such node now".to_owned());
        }
        let rule = rule_of(action, self.exposure.details(name).and_then(|details| details.places.clone()));
        for node in &nodes {
            // Shrinking changes the ids and the times of faults, but must keep their draws.
            let key = self.keys.key(Purpose::new("stalls"), mix_bytes(node.0.into(), name.as_bytes()));
            system.begin_stalls(*node, self.begun, &rule, key);
        }
        let downtime = (action.kind == Kind::StallKill).then(|| action.lasts());
        let until = system.now() + if downtime.is_some() { longest(action) } else { action.lasts() };
        let text = describe(&rule, &Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(" "));
        observe::fault(&self.recorder, system.now(), &text);
        self.stalls.insert(self.begun, ActiveStalls { nodes, downtime });
        system.wake_at(until, Wake::End(self.begun));
        self.begun += 1;
        Ok(match downtime {
            Some(downtime) => format!("{text}; kill it at {until}; until {}", until + downtime),
            None => format!("{text}; until {until}"),
        })
    }

    /// Ends the fault with this number, if it is one that stalls threads.
    pub(super) fn end_stalls(&mut self, number: u32, system: &mut dyn FaultTarget) {
        let Some(ActiveStalls { nodes, downtime }) = self.stalls.remove(&number) else { return };
        for node in nodes {
            // The quiet tail releases a held thread, and spares its node.
            if let Some(downtime) = downtime.filter(|_| !self.quiet && system.is_up(node)) {
                let _ = system.inject(&Fault::Kill(fault::Kill { node }));
                system.wake_at(self.quiet_from.min(system.now() + downtime), Wake::Restart(node));
            }
            system.end_stalls(node, number);
        }
    }
}

fn longest(action: &Action) -> Duration {
    Duration::from_secs_f64(action.measure(Measure::By))
}

fn rule_of(action: &Action, places: Option<StallPlaces>) -> StallRule {
    match places {
        Some(StallPlaces::Held(place)) => StallRule::Hold(place),
        Some(StallPlaces::Among(places)) => StallRule::Listed { places, longest: longest(action) },
        None if action.kind == Kind::StallKill => StallRule::HoldLive(longest(action) / SURVEY_DIVISOR),
        None => StallRule::Drawn { blocks: action.measure(Measure::Share), longest: longest(action) },
    }
}

fn describe(rule: &StallRule, nodes: &str) -> String {
    let stall = |longest: &Duration| format!("stall threads of {nodes} for up to {longest:.1?}");
    match rule {
        StallRule::Drawn { longest, .. } => stall(longest),
        StallRule::Listed { places, longest } => match &places[..] {
            [place] => format!("{} at {place}", stall(longest)),
            _ => format!("{} at {} places", stall(longest), places.len()),
        },
        StallRule::Hold(place) => format!("hold a thread of {nodes} at {place}"),
        _ => format!("hold a thread of {nodes} at a lock operation"),
    }
}
