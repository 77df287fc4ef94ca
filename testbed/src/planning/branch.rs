//! From a run and a branch to a new run: the faults that had struck until then, and new ones after it.

use contract::Time;
use serde::{Deserialize, Serialize};
use sim::rng::Keys;

use super::RandomStreams;
use super::schedule::FaultPlanner;
use crate::plan::{Branch, Kind, PlannedFault, Trigger, origin};
use crate::report::Fired;
use crate::scenario::Scenario;
use crate::scenario::fault::{FaultTiming, SwarmSpec};
use crate::spec::{RunSpec, ScheduleEntry};

/// A fault or a branch that has fired, scheduled so that it fires in the same way again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FiredScheduleEntry {
    pub(crate) at: Time,
    pub(crate) entry: ScheduleEntry,
}

/// Turns the entries of a report that had an effect into schedule entries. `branches` are those of the report's run,
/// and `trigger` chooses each fault's trigger.
pub(crate) fn reschedule(
    fired: &[Fired],
    mut branches: impl Iterator<Item = Branch>,
    trigger: impl Fn(&Fired) -> Trigger,
) -> Vec<FiredScheduleEntry> {
    let strike = |fired: &Fired| {
        let action = fired.action.clone()?;
        let entry = match action.kind {
            // `fired` and `branches` list the branch points in the same order, so take the next branch.
            Kind::Branch => branches.next()?.into(),
            _ => PlannedFault { id: 0, name: fired.name.clone(), trigger: trigger(fired), action }.into(),
        };
        Some(FiredScheduleEntry { at: fired.at, entry })
    };
    fired.iter().filter_map(strike).collect()
}

/// The trigger that repeats a fault exactly. A time would not do for a fault with a cause: a node can restart and reach
/// a condition in the same instant.
pub(crate) fn exact_trigger(fired: &Fired) -> Trigger {
    fired.cause.clone().map_or(Trigger::At(fired.at), Trigger::Nth)
}

/// A run's strikes. Fault points of programs are not among them.
pub(crate) fn strikes(fired: &[Fired], branches: impl Iterator<Item = Branch>) -> Vec<FiredScheduleEntry> {
    let mut strikes = reschedule(fired, branches, exact_trigger);
    strikes.retain(|strike| !is_fault_point(&strike.entry));
    strikes
}

fn is_fault_point(entry: &ScheduleEntry) -> bool {
    entry.fault().is_some_and(|fault| fault.action.kind == Kind::Chance)
}

/// When a fault is due. A fault that waits for a state comes last.
pub(crate) fn due(fault: &PlannedFault) -> Time {
    if let Trigger::At(at) = fault.trigger { at } else { Time::FAR }
}

/// The strikes before a moment.
pub(crate) fn past(strikes: &[FiredScheduleEntry], at: Time) -> Vec<FiredScheduleEntry> {
    strikes.iter().take_while(|strike| strike.at < at).cloned().collect()
}

/// Replaces the schedule of a spec. Its fault points stay.
pub(crate) fn graft(
    mut spec: RunSpec,
    past: Vec<FiredScheduleEntry>,
    branch: Branch,
    future: Vec<ScheduleEntry>,
) -> RunSpec {
    // An older replay lacks the setting. Its own branches must stay as they were.
    let is_first = past.iter().all(|strike| strike.entry.branch().is_none());
    spec.settings.redraws_at_branches |= is_first && spec.system.commands.is_some();
    spec.schedule.retain(is_fault_point);
    spec.schedule.extend(past.into_iter().map(|strike| strike.entry));
    spec.schedule.push(branch.into());
    spec.schedule.extend(future);
    spec.renumber_schedule();
    spec
}

impl Scenario {
    /// A spec that repeats a run up to a branch, and then draws the world and the faults from the branch's seed.
    /// `fired` comes from that run, [in the time of its spec](run::RunResult::fired_in_spec_time).
    /// Faults in force end when they would have.
    pub fn branch_spec(&self, spec: &RunSpec, fired: &[Fired], branch: Branch) -> RunSpec {
        self.branch_after(spec, &strikes(fired, spec.branches()), branch)
    }

    pub(crate) fn branch_after(
        &self,
        spec: &RunSpec,
        strikes: &[FiredScheduleEntry],
        branch: Branch,
    ) -> RunSpec {
        let past = past(strikes, branch.at);
        let future = self.future(spec, &past, branch, self.swarm.as_ref());
        graft(spec.clone(), past, branch, future)
    }

    /// The faults that a branch's seed draws for the time after it. Together with `past` they keep to their schedules.
    pub(crate) fn future(
        &self,
        spec: &RunSpec,
        past: &[FiredScheduleEntry],
        branch: Branch,
        swarm: Option<&SwarmSpec>,
    ) -> Vec<ScheduleEntry> {
        let nodes = spec.world.nodes;
        let planner = FaultPlanner::new(spec, RandomStreams(Keys::new(branch.seed)));
        let mut rules = self.faults.clone();
        // Shrinking may have removed nodes from the cluster. Drop the fault rules that target a removed node.
        rules.retain(|rule| {
            rule.action.aim.targets().iter().all(|it| it.node().is_none_or(|node| node.0 <= nodes))
        });
        let mut future = planner.plan(&rules, swarm);
        future.retain_mut(|entry| {
            let fault = entry.fault_mut().expect("the planner plans no branch");
            let name = origin(&fault.name);
            let is_of_origin = |fault: &PlannedFault| origin(&fault.name) == name;
            let mut earlier = past.iter().filter(|strike| strike.entry.fault().is_some_and(is_of_origin));
            let schedule = rules.iter().find(|rule| rule.name == name).map(|rule| &rule.schedule);
            let is_open = match (&mut fault.trigger, schedule) {
                (Trigger::When { at_most, .. }, _) => {
                    *at_most = at_most.saturating_sub(earlier.count() as u32);
                    true
                }
                (Trigger::At(at), Some(FaultTiming::Every { interval, .. })) => {
                    earlier.next_back().is_none_or(|last| last.at + interval.min() <= *at)
                }
                (Trigger::At(at), Some(FaultTiming::At(times))) => {
                    *at = (*at).max(branch.at.min(Time::ZERO + times.max()));
                    earlier.next().is_none() && *at < spec.quiet_from
                }
                _ => true,
            };
            is_open && due(fault) >= branch.at && fault.action.kind != Kind::Chance
        });
        future
    }
}
