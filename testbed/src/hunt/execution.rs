//! Carries out the run of a trial, and collects what the hunt can learn from it.

use contract::Bug;
use run::commands::Snapshots;
use run::coverage::{Occurrences, Point, Visit};
use run::limit::{Ask, Unfinished};
use run::{RunContext, RunResult, RunSpec};

use super::budget::TrialKind;
use super::corpus::ParentRun;
use super::draw::TrialRun;
use super::reading::{RunFacts, TrialFacts, TrialReading};
use super::round::TrialPlan;
use super::tour::TourLog;
use super::{Hunt, Trial};
use crate::batch::{DIFFERS_FROM_SNAPSHOT, Reading};
use crate::plan::{AwaitedCall, is_of_swarm};
use crate::planning::branch::{FiredScheduleEntry, strikes};
use crate::registry::run_spec_within;
use crate::report::{Ending, Properties, Verdict};
use crate::shrink::lacks_work;
use crate::spec::ScheduleEntry;

impl Hunt<'_> {
    pub(super) fn run_drawn(
        &self,
        plan: &TrialPlan,
        drawn: &TrialRun,
        snapshots: Option<&Snapshots>,
        exceeded: &mut Ask<'_>,
    ) -> Trial {
        let spec = &drawn.spec;
        let mut trial = Trial::new(plan.kind(), drawn.origin, spec.passed_over.clone());
        let shared = snapshots.filter(|snapshots| snapshots.serve_many(spec, exceeded));
        if let Err(unfinished) = self.fill(&mut trial, plan, drawn, shared, exceeded) {
            trial.verdict = Verdict::Inconclusive { what: unfinished.to_string() };
            trial.ending = Some(Ending::Limit(unfinished));
            trial.events = spec.events;
        }
        let beyond = trial.ending.as_ref().and_then(|ending| ending.violation()?.spec_beyond(spec));
        let sequel =
            beyond.map(|spec| self.run_drawn(plan, &TrialRun { spec, ..drawn.clone() }, snapshots, exceeded));
        Trial { met_bug: self.bug.is_some_and(Bug::was_consulted), sequel: sequel.map(Box::new), ..trial }
    }

    fn reading_of(&self, plan: &TrialPlan, drawn: &TrialRun) -> TrialReading {
        let is_whole = matches!(plan, TrialPlan::Whole);
        TrialReading {
            interest: drawn.interest(self.head_start),
            tour: drawn.tour.clone(),
            known: self.scenario.known_findings().to_vec(),
            claims: if is_whole { self.scenario.usual().to_vec() } else { Vec::new() },
        }
    }

    fn fill(
        &self,
        trial: &mut Trial,
        plan: &TrialPlan,
        drawn: &TrialRun,
        snapshots: Option<&Snapshots>,
        exceeded: &mut Ask<'_>,
    ) -> Result<(), Unfinished> {
        let spec = &drawn.spec;
        let reading = self.reading_of(plan, drawn);
        let TrialFacts { mut run, log, aimed_faults, visits, points } =
            reading.perform(spec, snapshots, exceeded)?;
        trial.failovers.clone_from(&log.failovers);
        trial.aimed_faults = aimed_faults;
        for strike in log.strikes.iter().filter(|it| run.strikes.contains(&it.name)) {
            trial.struck_points.push((strike.point.clone(), strike.blow));
        }
        match &run.ending {
            // No seed of the scenario gives such a run, so a later trial could not repeat it.
            Ending::Passed if matches!(plan, TrialPlan::Given(_)) => {}
            Ending::Passed => self.add_lessons(trial, drawn, &run, visits, points),
            Ending::Violation(_) if drawn.tour.is_some() => {
                run = reading.facts_of(repeat_tour(spec, trial, &log, exceeded)?);
            }
            // A run that collects coverage may stop early, and a replay never does.
            Ending::Violation(_) if !spec.has_overtime() => {
                run = reading.facts_of(run_spec_within(spec, RunContext::default(), exceeded)?);
            }
            // A finding must not rest on a snapshot.
            Ending::Violation(_) => {
                if let Some(snapshots) = snapshots {
                    run = reading.facts_of(repeat_from_start(spec, &run, snapshots, exceeded)?);
                }
            }
            _ => {}
        }
        if let (TrialPlan::Strike(strike), Some(moment)) = (plan, &drawn.strike) {
            let has_struck = run.strikes.contains(&moment.name);
            let ending_of =
                |spec: &RunSpec| Some(run_spec_within(spec, RunContext::default(), exceeded).ok()?.ending);
            if moment.is_cut && run.ending.violation().is_some_and(|it| lacks_work(spec, it, ending_of)) {
                run.ending = Ending::Undecided("the test needs a longer load".to_owned());
                run.known_finding = None;
                // Its failed property says nothing either.
                run.properties = Properties::default();
                run.live_locks.clear();
                run.sharing_nodes.clear();
            }
            trial.is_too_short = moment.is_cut && matches!(run.ending, Ending::Undecided(_));
            trial
                .struck_points
                .extend((has_struck && !trial.is_too_short).then(|| (strike.point.clone(), strike.blow)));
        }
        trial.known_finding = run.known_finding;
        trial.properties = run.properties;
        trial.live_locks = run.live_locks;
        trial.sharing_nodes = run.sharing_nodes;
        trial.basis = run.basis;
        trial.verdict = run.ending.clone().into();
        trial.ending = Some(run.ending);
        trial.digest = run.digest;
        trial.events = run.events;
        Ok(())
    }

    /// Adds the states and the points of a run that has passed.
    fn add_lessons(
        &self,
        trial: &mut Trial,
        drawn: &TrialRun,
        run: &RunFacts,
        mut visits: Vec<Visit>,
        points: Vec<(Point, Occurrences)>,
    ) {
        let TrialRun { spec, tactics, .. } = drawn;
        // A later trial could not repeat this one, because its scenario lacks the places.
        if trial.kind == TrialKind::Places {
            return;
        }
        trial.usual.clone_from(&run.usual);
        let parent = || {
            let mut strikes = strikes(&run.fired, spec.branches());
            strikes.iter_mut().for_each(|strike| keep_aim(strike, spec));
            ParentRun { seed: spec.seed, strikes, tactics: tactics.clone() }
        };
        trial.rare =
            visits.iter().map(|visit| visit.state).filter(|state| self.corpus.is_rare(*state)).collect();
        visits.retain(|visit| self.corpus.gains(visit));
        trial.gains = (!visits.is_empty()).then(|| (parent(), visits));
        // A strike repeats only faults, so it could not follow a branch.
        if !points.is_empty() && spec.branches().next().is_none() {
            trial.points = Some((parent(), points));
        }
    }
}

/// Repeats the run of a branch. If it goes differently, no further run uses a snapshot.
fn repeat_from_start(
    spec: &RunSpec,
    of_branch: &RunFacts,
    snapshots: &Snapshots,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let mut context = RunContext::default();
    context.earlier_digest = Some(of_branch.digest);
    let run = run_spec_within(spec, context, exceeded)?;
    if run.report.digest != of_branch.digest {
        snapshots.abandon(DIFFERS_FROM_SNAPSHOT);
    }
    Ok(run)
}

/// Repeats a failed tour as its replay will. Its faults wait for their calls, if it still fails then.
fn repeat_tour(
    spec: &RunSpec,
    trial: &mut Trial,
    log: &TourLog,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let timed = std::mem::take(&mut trial.aimed_faults);
    trial.aimed_faults =
        timed.iter().map(|entry| log.awaiting_its_call(entry).unwrap_or_else(|| entry.clone())).collect();
    let run = run_spec_within(&with_aimed_faults(spec.clone(), trial), RunContext::default(), exceeded)?;
    if run.ending.violation().is_some() {
        return Ok(run);
    }
    // Two threads may have made such a call in the same instant.
    trial.aimed_faults = timed;
    run_spec_within(&with_aimed_faults(spec.clone(), trial), RunContext::default(), exceeded)
}

pub(super) fn with_aimed_faults(mut spec: RunSpec, trial: &Trial) -> RunSpec {
    if !trial.aimed_faults.is_empty() {
        spec.schedule.extend_from_slice(&trial.aimed_faults);
        spec.sort_schedule();
    }
    spec
}

/// Lets a fault that was aimed at the next call wait for it again. It then still meets that call after shrinking.
fn keep_aim(strike: &mut FiredScheduleEntry, spec: &RunSpec) {
    let name = strike.entry.fault().filter(|fault| is_of_swarm(fault)).map(|fault| &fault.name);
    let is_aimed = |entry: &&ScheduleEntry| matches!(entry, ScheduleEntry::BeforeCall { call: AwaitedCall::Next(_), fault } if Some(&fault.name) == name);
    if let Some(aimed) = spec.schedule.iter().find(is_aimed) {
        strike.entry = aimed.clone();
    }
}
