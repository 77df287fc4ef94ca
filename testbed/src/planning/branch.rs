//! From a run and a branch to a plan: the faults that had struck until then, and new ones after it.

use contract::Time;
use serde::{Deserialize, Serialize};
use sim::rng::Keys;

use super::Choices;
use super::schedule::Faults;
use crate::plan::{Branch, Kind, Plan, PlannedFault, Trigger};
use crate::registry;
use crate::report::Fired;
use crate::scenario::Scenario;
use crate::scenario::fault::{Schedule, SwarmSpec};

/// A fault that has struck, planned so that it strikes in the same way again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Strike {
    pub(crate) at: Time,
    pub(crate) fault: PlannedFault,
}

/// A run's strikes. Fault points of programs are not among them.
pub(crate) fn strikes(fired: &[Fired]) -> Vec<Strike> {
    let strike = |fired: &Fired| {
        let action = fired.action.clone().filter(|action| action.kind != Kind::Chance)?;
        // A time would not do: a node can restart and reach a condition in the same instant.
        let trigger = fired.cause.clone().map_or(Trigger::At(fired.at), Trigger::Nth);
        Some(Strike {
            at: fired.at,
            fault: PlannedFault { id: 0, name: fired.name.clone(), trigger, action },
        })
    };
    fired.iter().filter_map(strike).collect()
}

/// When a fault is due. A fault that waits for a state comes last.
pub(crate) fn due(fault: &PlannedFault) -> Time {
    if let Trigger::At(at) = fault.trigger { at } else { Time::FAR }
}

/// The strikes before a moment.
pub(crate) fn past(strikes: &[Strike], at: Time) -> Vec<Strike> {
    strikes.iter().take_while(|strike| strike.at < at).cloned().collect()
}

/// Replaces the faults of a plan. Its fault points stay.
pub(crate) fn graft(mut plan: Plan, past: Vec<Strike>, branch: Branch, future: Vec<PlannedFault>) -> Plan {
    plan.faults.retain(|fault| fault.action.kind == Kind::Chance);
    plan.faults.extend(past.into_iter().map(|strike| strike.fault).chain([branch.into()]).chain(future));
    plan.faults.sort_by_key(due);
    (0..).zip(&mut plan.faults).for_each(|(id, fault)| fault.id = id);
    plan
}

impl Scenario {
    /// A plan that repeats a run up to a branch, and then draws the world and the faults from the branch's seed.
    /// `fired` comes from the report of that run. Faults in force end when they would have.
    pub fn branch(&self, plan: &Plan, fired: &[Fired], branch: Branch) -> Plan {
        let past = past(&strikes(fired), branch.at);
        let future = self.future(plan, &past, branch, self.swarm.as_ref());
        graft(plan.clone(), past, branch, future)
    }

    /// The faults that a branch's seed draws for the time after it. Together with `past` they keep to their schedules.
    pub(crate) fn future(
        &self,
        plan: &Plan,
        past: &[Strike],
        branch: Branch,
        swarm: Option<&SwarmSpec>,
    ) -> Vec<PlannedFault> {
        let nodes = plan.world.nodes;
        let (choices, versions) = (Choices(Keys::new(branch.seed)), registry::versions(plan));
        let planner = Faults { choices, nodes, zones: &plan.zones, quiet_from: plan.quiet_from, versions };
        let mut specs = self.faults.clone();
        // A shrunk plan may have fewer nodes than its scenario.
        specs.retain(|spec| {
            spec.action.aim.targets().iter().all(|it| it.node().is_none_or(|node| node.0 <= nodes))
        });
        let mut future = planner.plan(&specs, swarm);
        future.retain_mut(|fault| {
            let origin = fault.name.split('#').next();
            let mut earlier = past.iter().filter(|struck| struck.fault.name.split('#').next() == origin);
            let schedule = specs.iter().find(|spec| Some(&*spec.name) == origin).map(|spec| &spec.schedule);
            let is_open = match (&mut fault.trigger, schedule) {
                (Trigger::When { at_most, .. }, _) => {
                    *at_most = at_most.saturating_sub(earlier.count() as u32);
                    true
                }
                (Trigger::At(at), Some(Schedule::Every { interval, .. })) => {
                    earlier.next_back().is_none_or(|last| last.at + interval.min() <= *at)
                }
                (Trigger::At(at), Some(Schedule::At(times))) => {
                    *at = (*at).max(branch.at.min(Time::ZERO + times.max()));
                    earlier.next().is_none() && *at < plan.quiet_from
                }
                _ => true,
            };
            is_open && due(fault) >= branch.at && fault.action.kind != Kind::Chance
        });
        future
    }
}
