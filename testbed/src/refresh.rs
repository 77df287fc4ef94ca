//! Refreshing: from a replay that no longer reproduces to a nearby run with the same finding.
//!
//! A change to the code under test moves events, so the saved faults miss the moment that they once hit. The bug is
//! usually still there. The search tries runs at several [distances](Distance) in turns, and doubles the effort in each
//! round. Effort is counted in events, so the result does not depend on the machine or the threads.

use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

use contract::{Bugs, Seed, Time};
use rand::Rng;
use run::{RunContext, RunResult, RunSpec, panics};
use serde::Serialize;
use sim::rng::{Keys, Purpose};

use crate::registry::run_spec;
use crate::replay::SavedRun;
use crate::report::{FindingKind, Verdict};
use crate::scenario::{KnownFinding, Scenario};
use crate::shrink::{Effort, Workers, shrink_spec_apart};

/// The events that each distance gets in the first round.
const FIRST_ROUND_EVENTS: u64 = 200_000;
/// The number of runs that start together.
const BATCH: usize = 16;
/// A run is shrunk if it has more than this many times the saved run's events.
const GROWTH_MAX: u64 = 4;
/// The share of the effort that shrinking may add.
const SHRINK_DIVISOR: u64 = 10;

/// How much of the saved run a new run changes. Each distance includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Distance {
    /// Nothing: only the events of the run differ.
    Same,
    /// The seed of latencies, timers and power losses.
    World,
    /// The times of faults. The operations that shrinking had removed are back, and the run may last longer.
    Timing,
    /// The clients' operations.
    Operations,
    /// Everything: it is another seed of the saved scenario.
    Scenario,
}

impl fmt::Display for Distance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Same => "the same faults, operations and seed",
            Self::World => "the same faults and operations, with other latencies",
            Self::Timing => "the same faults at nearby times",
            Self::Operations => "the same faults with other operations",
            Self::Scenario => "another seed of the same scenario",
        })
    }
}

/// The result of a search.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Refresh {
    /// A run with the saved finding and its distance, if one was found.
    pub found: Option<(RunSpec, Distance)>,
    /// How many runs were tried.
    pub runs: u64,
}

/// Searches for a run with the verdict of `saved`. `proceed` receives the number of runs so far. If it returns
/// `false`, the search ends.
pub fn refresh(
    saved: &SavedRun,
    effort: Effort,
    workers: &dyn Workers,
    proceed: &mut dyn FnMut(u64) -> bool,
) -> Refresh {
    let scenario = saved.scenario.parse().ok();
    let known = scenario.as_ref().map(Scenario::known_findings).unwrap_or_default();
    let now = run(&saved.spec);
    let is_same = has_saved_verdict(saved, known, &saved.spec, &now);
    // Almost any run would match a verdict that is no violation.
    if is_same || !matches!(saved.verdict, Verdict::Violation(_)) {
        return Refresh { found: is_same.then(|| (saved.spec.clone(), Distance::Same)), runs: 1 };
    }
    let mut search = NearbySearch { saved, scenario: scenario.as_ref(), known, workers, runs: 1, events: 0 };
    let found = search.find(effort, proceed).map(|(spec, distance, events)| {
        if events <= GROWTH_MAX * now.report.world.events {
            return (spec, distance);
        }
        let effort = Effort { runs: effort.runs / SHRINK_DIVISOR, events: effort.events / SHRINK_DIVISOR };
        let shrunk =
            shrink_spec_apart(&spec, known, effort, workers, |progress| proceed(search.runs + progress.runs));
        let shrunk = shrunk.expect("a run that has just failed must fail again");
        search.runs += shrunk.runs;
        (shrunk.spec, distance)
    });
    Refresh { found, runs: search.runs }
}

struct NearbySearch<'a> {
    saved: &'a SavedRun,
    /// `None` if this version cannot parse the saved text.
    scenario: Option<&'a Scenario>,
    known: &'a [KnownFinding],
    workers: &'a dyn Workers,
    runs: u64,
    events: u64,
}

impl NearbySearch<'_> {
    /// Returns the first run with the saved verdict, its distance and its events.
    fn find(
        &mut self,
        effort: Effort,
        proceed: &mut dyn FnMut(u64) -> bool,
    ) -> Option<(RunSpec, Distance, u64)> {
        let mut round_events = FIRST_ROUND_EVENTS;
        loop {
            for distance in [Distance::World, Distance::Timing, Distance::Operations, Distance::Scenario] {
                let until = self.events + round_events;
                while self.events < until {
                    if self.runs >= effort.runs || self.events >= effort.events || !proceed(self.runs) {
                        return None;
                    }
                    let numbers = self.runs..self.runs + BATCH as u64;
                    let specs: Vec<RunSpec> =
                        numbers.filter_map(|number| self.spec(distance, number)).collect();
                    if specs.is_empty() {
                        break;
                    }
                    if let Some((spec, events)) = self.try_all(specs) {
                        return Some((spec, distance, events));
                    }
                }
            }
            round_events *= 2;
        }
    }

    fn try_all(&mut self, specs: Vec<RunSpec>) -> Option<(RunSpec, u64)> {
        let (saved, outcomes) = (self.saved, [const { OnceLock::new() }; BATCH]);
        let known = self.known;
        self.workers.until(specs.len(), &|index| {
            let result = run(&specs[index]);
            let matches = has_saved_verdict(saved, known, &specs[index], &result);
            outcomes[index].get_or_init(|| (matches, result.report.world.events)).0
        });
        for (spec, outcome) in specs.into_iter().zip(outcomes) {
            let (matches, events) =
                outcome.into_inner().expect("workers must finish every job up to a success");
            (self.runs, self.events) = (self.runs + 1, self.events + events);
            if matches {
                return Some((spec, events));
            }
        }
        None
    }

    /// The run with this number at a distance.
    fn spec(&self, distance: Distance, number: u64) -> Option<RunSpec> {
        let mut spec = self.saved.spec.clone();
        let rng = &mut Keys::new(spec.seed).stream(Purpose::new("refresh"), number);
        let seed = Seed(rng.random::<u32>().into());
        if distance == Distance::Scenario {
            let mut drawn = self.scenario?.spec(seed, spec.bugs.0).ok()?;
            // The scenario takes its folder from the working folder, which may be any.
            if let (Some(commands), Some(folder)) = (&mut drawn.system.commands, self.saved.folder()) {
                commands.folder = folder.to_owned();
            }
            return Some(drawn);
        }
        spec.world.seed = seed;
        if distance == Distance::World {
            return Some(spec);
        }
        if distance == Distance::Operations {
            spec.seed = seed;
        }
        spec.only = None;
        // A shrunk run ends at its failure. A run with a quiet tail or expectations is judged by its own times.
        if spec.quiet_from == spec.until && spec.expectations.is_empty() {
            spec.until = spec.until + Duration::from_millis(rng.random_range(0..2_000));
            spec.quiet_from = spec.until;
        }
        // From 1 ms to a quarter of a second, with each doubling equally likely.
        let (reach, last) = (1_000_000_i64 << rng.random_range(0..=8), spec.quiet_from.0.saturating_sub(1));
        for time in spec.schedule.iter_mut().filter_map(|entry| entry.time_mut()) {
            *time = Time(time.0.saturating_add_signed(rng.random_range(-reach..=reach)).min(last));
        }
        spec.sort_schedule();
        Some(spec)
    }
}

fn run(spec: &RunSpec) -> RunResult {
    run_spec(spec, RunContext::default())
}

/// Whether a run has the saved verdict for the saved reason. With a planted bug, it must pass without that bug.
fn has_saved_verdict(saved: &SavedRun, known: &[KnownFinding], spec: &RunSpec, result: &RunResult) -> bool {
    // A known finding may have the signature of another one.
    if KnownFinding::of_run(known, result) != known.iter().find(|finding| saved.shows(finding)) {
        return false;
    }
    let report = &result.report;
    // An assertion that has moved to another file is still the same one.
    let is_same_assertion =
        assertion(&saved.verdict).is_some_and(|it| Some(it) == assertion(&report.verdict));
    let needs_its_bug = || {
        let mut healthy = spec.clone();
        healthy.bugs = Bugs::NONE;
        !matches!(run(&healthy).report.verdict, Verdict::Violation(_))
    };
    (saved.fails_alike(report) || is_same_assertion) && (spec.bugs == Bugs::NONE || needs_its_bug())
}

/// The failed assertion of a verdict, in the words of the code under test.
fn assertion(verdict: &Verdict) -> Option<&str> {
    match verdict {
        Verdict::Violation(finding) if finding.kind() == FindingKind::Assertion => {
            panics::message_of(&finding.signature)
        }
        _ => None,
    }
}
