//! Tries an earlier finding under a scenario as it is now. A sweep may miss a rare finding that is still there.

use contract::{Bug, Bugs, Seed};
use run::{RunContext, RunSpec};

use super::nearby::Neighbourhood;
use super::outcome::has_saved_verdict;
use super::search::TURNS;
use super::search_nearby;
use crate::batch::{Runner, Workers};
use crate::replay::SavedRun;
use crate::scenario::Scenario;
use crate::shrink::Effort;

/// A finding is gone only if at least one nearby run in so many has come far enough to show it.
const TELLING_RUNS_DIVISOR: u64 = 4;
/// The seed of the run without faults that opens a test. It has the usual length, and fails alike in each call.
pub(crate) const CALM_SEED: Seed = Seed(0);
/// A failure of that run is usually a mistake in the test, which any run would show. So it gets only this many nearby runs.
const CALM_RETRY_RUNS: u64 = 4;

/// The fate of an earlier finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retry {
    /// Its run still has it, or a nearby run does.
    Continues,
    /// Neither its run nor this many nearby runs have it.
    Gone(u64),
    /// The scenario now lists it as a known finding.
    Accepted,
    /// Too many runs failed sooner in other ways, or had no verdict.
    Undecided,
}

/// Only the commands of `scenario` run, and never those of the replay.
pub fn retry(
    saved: &SavedRun,
    scenario: &Scenario,
    bug: Option<Bug>,
    effort: Effort,
    workers: &dyn Workers,
) -> Retry {
    let known = scenario.known_findings();
    if known.iter().any(|finding| saved.shows(finding)) {
        return Retry::Accepted;
    }
    let was_calm = saved.spec.seed == CALM_SEED && saved.spec.schedule.is_empty();
    let runs = if was_calm { effort.runs.min(CALM_RETRY_RUNS) } else { effort.runs };
    let effort = Effort { runs, ..effort };
    let Some(spec) = present_spec(saved, scenario, bug) else { return Retry::Undecided };
    let saved = SavedRun { spec, scenario: scenario.source().clone(), ..saved.clone() };
    let runner = Runner::new(workers);
    let Ok(now) = runner.limits().run(&saved.spec, RunContext::default()) else { return Retry::Undecided };
    if has_saved_verdict(&saved, known, &saved.spec, &now, runner.limits()) {
        return Retry::Continues;
    }
    let nearby = search_nearby(&saved, &now, effort, workers, &mut |_| true);
    if nearby.found.is_some() {
        Retry::Continues
    } else if (nearby.misses.passed + nearby.misses.late) * TELLING_RUNS_DIVISOR >= nearby.runs {
        Retry::Gone(nearby.runs)
    } else {
        Retry::Undecided
    }
}

/// The saved run and one neighbour at each usual distance, all with the scenario's present commands.
pub(crate) fn similar_specs(saved: &SavedRun, scenario: &Scenario, bug: Option<Bug>) -> Vec<RunSpec> {
    let Some(spec) = present_spec(saved, scenario, bug) else { return Vec::new() };
    let near = Neighbourhood { saved: spec.clone(), scenario: Some(scenario) };
    let neighbours = (0..).zip(TURNS).filter_map(|(number, distance)| near.spec(*distance, number));
    [spec].into_iter().chain(neighbours).collect()
}

/// The saved run with the scenario's present commands. If more than those has changed, it is the saved seed.
fn present_spec(saved: &SavedRun, scenario: &Scenario, bug: Option<Bug>) -> Option<RunSpec> {
    let mut present = scenario.spec(saved.spec.seed, bug).ok()?;
    let with_present_code = |mut spec: RunSpec| {
        spec.system.commands.clone_from(&present.system.commands);
        spec.bugs = Bugs(bug);
        spec
    };
    let earlier = saved.scenario.parse().ok().and_then(|earlier| earlier.spec(saved.spec.seed, None).ok());
    if earlier.map(with_present_code).as_ref() == Some(&present) {
        return Some(with_present_code(saved.spec.clone()));
    }
    present.passed_over.clone_from(&saved.spec.passed_over);
    Some(present)
}
