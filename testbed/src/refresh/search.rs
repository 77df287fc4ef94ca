//! The order in which nearby runs are tried, and the effort that they take.

use run::{RunResult, RunSpec};

use super::nearby::Distance::{Kinds, Operations, Repeated, Scenario, Timing, Unshrunk, World};
use super::nearby::{Distance, Neighbourhood};
use super::outcome::{Misses, NearbyRun, Outcome};
use crate::batch::{Runner, Workers};
use crate::replay::SavedRun;
use crate::report::{Ending, Report};
use crate::shrink::Effort;

/// The number of runs that start together.
const BATCH: usize = 16;
/// The events that each distance gets in the first round.
const FIRST_ROUND_EVENTS: u64 = 200_000;
/// The distances of a round, nearest first.
const ROUND: [Distance; 7] = [World, Timing, Operations, Repeated, Unshrunk, Kinds, Scenario];
/// The distances of successive runs of commands.
pub(super) const TURNS: &[Distance] =
    &[Repeated, Timing, Kinds, Unshrunk, Repeated, Operations, Kinds, Scenario];
/// The same, if the saved faults name addresses in a program. A new build moves those, so most turns draw new ones.
const TURNS_WITH_PLACES: &[Distance] = &[Timing, Kinds, Unshrunk, Scenario, Kinds, Unshrunk, Kinds, Scenario];

/// A nearby run that has the saved finding.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NearbyFailure {
    /// The description of the run.
    pub spec: RunSpec,
    /// How it differs from the saved run.
    pub distance: Distance,
    /// How it ended.
    pub ending: Ending,
    /// Its result.
    pub report: Report,
}

/// The result of [`search_nearby`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct NearbyRuns {
    /// The first run with the saved finding.
    pub found: Option<NearbyFailure>,
    /// How many runs were tried, with that one.
    pub runs: u64,
    /// The other runs.
    pub misses: Misses,
    /// Whether the saved scenario still gives runs. If not, only variations of the saved spec were tried.
    pub has_scenario: bool,
}

/// Tries runs near `saved` until one has its verdict. `now` is the present result of the saved spec. `proceed` receives
/// the number of runs so far. If it returns `false`, the search ends.
///
/// A greater effort tries the same runs first.
pub fn search_nearby(
    saved: &SavedRun,
    now: &RunResult,
    effort: Effort,
    workers: &dyn Workers,
    proceed: &mut dyn FnMut(u64) -> bool,
) -> NearbyRuns {
    let scenario = saved.scenario.parse().ok();
    let mut near = Neighbourhood { saved: saved.spec.clone(), scenario: scenario.as_ref() };
    // Finding a loop again would take seconds in each run.
    if let Some(guests) = &now.guests {
        near.saved.busy_loops.clone_from(&guests.busy_loops);
    }
    let result =
        NearbyRuns { has_scenario: near.drawn_anew(saved.spec.seed).is_some(), ..NearbyRuns::default() };
    let runner = Runner::new(workers);
    let mut search = NearbySearch { saved, near, effort, runner, proceed, result, drawn: 0, events: 0 };
    if now.guests.is_some() {
        search.take_turns();
    } else {
        search.make_rounds();
    }
    search.result
}

struct NearbySearch<'a> {
    saved: &'a SavedRun,
    near: Neighbourhood<'a>,
    effort: Effort,
    runner: Runner<'a>,
    proceed: &'a mut dyn FnMut(u64) -> bool,
    result: NearbyRuns,
    /// The number of the last draw. Some draws give no run.
    drawn: u64,
    events: u64,
}

impl NearbySearch<'_> {
    /// A run of commands is slow however few its events are. So each distance must come within the first few runs.
    fn take_turns(&mut self) {
        let spec = &self.saved.spec;
        let has_places = spec.faults().any(|fault| spec.stall_places(fault).is_some());
        let mut turns = if has_places { TURNS_WITH_PLACES } else { TURNS }.iter().copied().cycle();
        while self.goes_on() {
            let batch = self.draw(&mut turns);
            assert!(!batch.is_empty(), "each batch has a turn that needs only the saved spec");
            self.try_all(batch);
        }
    }

    /// Hundreds of shrunk runs cost as much as one of their scenario. So each distance gets equally many events, and
    /// twice as many in the next round.
    fn make_rounds(&mut self) {
        let mut round_events = FIRST_ROUND_EVENTS;
        loop {
            for distance in ROUND {
                let until = self.events + round_events;
                while self.events < until {
                    if !self.goes_on() {
                        return;
                    }
                    let batch = self.draw(std::iter::repeat(distance));
                    if batch.is_empty() {
                        break;
                    }
                    self.try_all(batch);
                }
            }
            round_events *= 2;
        }
    }

    fn goes_on(&mut self) -> bool {
        let has_effort = self.result.runs < self.effort.runs && self.events < self.effort.events;
        self.result.found.is_none() && has_effort && (self.proceed)(self.result.runs)
    }

    fn draw(&mut self, distances: impl Iterator<Item = Distance>) -> Vec<(RunSpec, Distance)> {
        let runs_left = usize::try_from(self.effort.runs - self.result.runs).unwrap_or(BATCH);
        let draw = |distance| {
            self.drawn += 1;
            Some((self.near.spec(distance, self.drawn)?, distance))
        };
        distances.take(BATCH).filter_map(draw).take(runs_left).collect()
    }

    fn try_all(&mut self, batch: Vec<(RunSpec, Distance)>) {
        let saved = self.saved;
        let known = self.near.scenario.map(|scenario| scenario.known_findings()).unwrap_or_default();
        let runs = self.runner.collect(
            batch.iter(),
            |(spec, _), limits| NearbyRun::of(saved, known, spec, limits),
            |run| matches!(run.outcome, Outcome::Found(_)),
        );
        for ((spec, distance), NearbyRun { outcome, events }) in batch.into_iter().zip(runs) {
            self.result.runs += 1;
            self.events += events;
            match outcome {
                Outcome::Missed(miss) => self.result.misses.add(miss),
                Outcome::Found(found) => {
                    self.result.found =
                        Some(NearbyFailure { spec, distance, ending: found.ending, report: found.report });
                }
            }
        }
    }
}
