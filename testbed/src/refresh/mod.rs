//! Refreshing: from a replay that no longer reproduces to a nearby run with the same finding.
//!
//! A change to the code under test moves events, so the saved faults miss the moment that they once hit. The bug is
//! usually still there. The search tries runs at several [distances](Distance) in turns. Effort is counted in runs and
//! events, and the first find in order wins. So the result does not depend on the machine's speed or the threads.
//!
//! `nearby.rs` draws the runs, `outcome.rs` compares each with the saved one, and `search.rs` orders them. `retry.rs`
//! asks whether a saved finding is gone.

mod nearby;
mod outcome;
mod retry;
mod search;

use run::{RunContext, RunSpec};

use crate::batch::{Runner, Workers};
use crate::registry::run_spec;
use crate::replay::SavedRun;
use crate::report::Verdict;
use crate::scenario::Scenario;
use crate::shrink::{Effort, shrink_on};

pub use nearby::Distance;
pub use outcome::Misses;
pub(crate) use retry::{CALM_SEED, similar_specs};
pub use retry::{Retry, retry};
pub use search::{NearbyFailure, NearbyRuns, search_nearby};

/// A run is shrunk if it has more than this many times the saved run's events, or more faults.
const GROWTH_MAX: u64 = 4;
/// The share of the effort that shrinking may add.
const SHRINK_DIVISOR: u64 = 10;
/// Shrinking gets at least this many runs, because fewer would leave most of a swarm's faults.
const SHRINK_RUNS_MIN: u64 = 300;

/// The result of a search.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Refresh {
    /// A run with the saved finding and its distance, if one was found.
    pub found: Option<(RunSpec, Distance)>,
    /// How many runs were tried.
    pub runs: u64,
    /// The nearby runs without the saved finding.
    pub misses: Misses,
}

/// Searches for a run with the verdict of `saved`, and shrinks a large one. `proceed` receives the number of runs so
/// far. If it returns `false`, the search ends.
pub fn refresh(
    saved: &SavedRun,
    effort: Effort,
    workers: &dyn Workers,
    proceed: &mut dyn FnMut(u64) -> bool,
) -> Refresh {
    let scenario = saved.scenario.parse().ok();
    let known = scenario.as_ref().map(Scenario::known_findings).unwrap_or_default();
    let runner = Runner::new(workers);
    let now = run_spec(&saved.spec, RunContext::default());
    let is_same = outcome::has_saved_verdict(saved, known, &saved.spec, &now, runner.limits());
    // Almost any run would match a verdict that is no violation.
    if is_same || !matches!(saved.verdict, Verdict::Violation(_)) {
        let found = is_same.then(|| (saved.spec.clone(), Distance::Same));
        return Refresh { found, runs: 1, misses: Misses::default() };
    }
    let nearby = search_nearby(saved, &now, effort, workers, proceed);
    let mut runs = 1 + nearby.runs;
    let found = nearby.found.map(|NearbyFailure { spec, distance, report, .. }| {
        let is_short = report.world.events <= GROWTH_MAX * now.report.world.events;
        // The start of services takes most events of a run, however many faults follow.
        if is_short && spec.schedule.len() <= saved.spec.schedule.len() {
            return (spec, distance);
        }
        let effort = Effort {
            runs: (effort.runs / SHRINK_DIVISOR).max(SHRINK_RUNS_MIN),
            events: effort.events / SHRINK_DIVISOR,
        };
        let shrunk = shrink_on(&runner, &spec, known, effort, |best| proceed(runs + best.runs));
        let shrunk = shrunk.expect("a run that has just failed must fail again");
        runs += shrunk.runs;
        (shrunk.spec, distance)
    });
    Refresh { found, runs, misses: nearby.misses }
}
