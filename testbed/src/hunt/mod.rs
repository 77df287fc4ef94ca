//! Hunting: a search for failures that branches where runs reach rare states.
//!
//! ```text
//! Corpus → a rare state, and the cheapest run to it → Branch + burst of faults → RunSpec → Trial → Corpus
//! ```
//!
//! This follows Go-Explore (Ecoffet and others, *First return, then explore*, 2021). A run cannot be copied, so a trial
//! returns to a state by repeating the run that led there. Many trials are therefore short, and have few operations.
//! `budget.rs` decides how many.
//!
//! Most branches start at near misses ([`run::coverage`]). A branch reseeds the world and adds faults. It is an entry of
//! the spec's schedule, so the run replays and shrinks like any other.
//!
//! Some trials of commands are no branches. They hold threads at one place after another (`places.rs`).
//!
//! A hunt goes in rounds. A trial depends only on the hunt's seed, its own number and the trials of earlier rounds.
//! Cost is counted in events, never in time. So any number of threads or machines comes to the same result.

mod budget;
mod burst;
mod corpus;
mod places;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use contract::{Bug, Seed, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::coverage::{Coverage, Interest, Visit};
use run::limit::{Ask, Unfinished};
use run::{RunContext, RunResult, RunSpec};
use serde::{Deserialize, Serialize};
use sim::Digest;
use sim::code::CodePlace;
use sim::rng::{Keys, Purpose};

use self::budget::{TrialBudget, TrialLength};
use self::burst::{FaultBurstPlanner, spread};
use self::corpus::{ParentRun, StateCorpus};
use self::places::LivePlaces;
use crate::plan::{Branch, Draw, nano};
use crate::planning::branch::{due, graft, past, strikes};
use crate::registry::run_spec_within;
use crate::report::{Basis, Ending, Properties, Verdict};
use crate::scenario::{KnownFinding, Scenario, ScenarioError};
use crate::usual::{self, Shift, UsualTally};

/// Rounds start small, so that the search learns early. They grow, so that many workers have work.
const ROUND: Range<u64> = 16..8192;
/// How many operations arrive in a branch before its faults end, unless the scenario has fewer.
const OPERATIONS: [f64; 10] = [6.0, 6.0, 8.0, 8.0, 12.0, 12.0, 20.0, 20.0, 50.0, 200.0];
/// How long a healed cluster runs at least. Damage often shows only when nodes meet again.
const HEALING: Duration = Duration::from_millis(100);
/// The share of branches that start afresh, with new tactics in a new world.
const AFRESH: f64 = 0.15;
const AFRESH_IF_LONG: f64 = 0.6;
/// The share of the others that take their tactics to a new world.
const ELSEWHERE: f64 = 0.15;
/// The share of short branches that have one long partition in place of a burst.
const SIEGES: f64 = 0.05;
/// The share of long branches in which a node restarts on a troubled disk, in place of a burst.
const RELAPSES: f64 = 0.3;
/// The share of the other long branches in which nodes also go down as their engines flush.
const INTERRUPTED_FLUSHES: f64 = 0.5;

/// The state of a search in one scenario.
pub struct Hunt<'a> {
    scenario: &'a Scenario,
    bug: Option<Bug>,
    keys: Keys,
    corpus: StateCorpus,
    places: LivePlaces,
    trials: u64,
    events: u64,
    budget: TrialBudget,
    /// The length of each trial of the current round.
    lengths: Vec<TrialLength>,
    usual: UsualTally,
    properties: Properties,
    basis: Basis,
    /// The number of trials that passed.
    passed: u64,
    /// The number of trials with each known finding, by its name.
    known_findings: BTreeMap<String, u64>,
    digest: Digest,
}

/// The result of one run of a hunt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trial {
    /// The run's verdict. A run that reached a limit of the machine is inconclusive.
    pub verdict: Verdict,
    /// The name of the scenario's known finding that the violation fits.
    pub known_finding: Option<String>,
    /// The run's digest.
    pub digest: Digest,
    /// Whether this run, or an earlier one of its process, reached the planted bug.
    pub met_bug: bool,
    /// `None` in the JSON of versions up to 0.4.0.
    #[serde(default)]
    ending: Option<Ending>,
    events: u64,
    length: TrialLength,
    /// The known state at which it branched.
    origin: Option<u64>,
    /// Which usual claims hold, if it is a whole run that passed.
    usual: Vec<bool>,
    properties: Properties,
    /// The rare states that it reached.
    rare: Vec<u64>,
    /// The lock operations that its threads reached.
    #[serde(default)]
    live_locks: BTreeSet<CodePlace>,
    /// The states that it reached first or more cheaply, and how.
    gains: Option<(ParentRun, Vec<Visit>)>,
    /// The facts on which its pass rests.
    #[serde(default)]
    basis: Basis,
    /// See [`RunSpec::passed_over`].
    #[serde(default)]
    passed_over: BTreeSet<String>,
    /// The run that goes beyond its failed assertion.
    #[serde(default)]
    sequel: Option<Box<Self>>,
}

impl Trial {
    /// How the run ended. Its [`verdict`](Self::verdict) derives from this.
    pub fn ending(&self) -> Ending {
        self.ending.clone().unwrap_or_else(|| self.verdict.clone().into())
    }

    /// This trial, and the runs that go beyond each of its failed assertions.
    pub fn with_sequels(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |trial| trial.sequel.as_deref())
    }

    /// The failed assertions that this run goes beyond. [`Hunt::spec`] gives a run without any.
    pub fn passed_over(&self) -> &BTreeSet<String> {
        &self.passed_over
    }
}

impl<'a> Hunt<'a> {
    /// Begins a hunt.
    pub fn new(scenario: &'a Scenario, bug: Option<Bug>, seed: Seed) -> Self {
        let (corpus, mut budget, usual) =
            (StateCorpus::default(), TrialBudget::default(), UsualTally::default());
        let (keys, lengths) = (Keys::new(seed), budget.next_round(ROUND.start));
        Self {
            scenario,
            bug,
            keys,
            corpus,
            places: LivePlaces::default(),
            trials: 0,
            events: 0,
            budget,
            lengths,
            usual,
            properties: Properties::default(),
            basis: Basis::default(),
            passed: 0,
            known_findings: BTreeMap::new(),
            digest: Digest(0),
        }
    }

    /// The numbers of the current round's trials.
    pub fn round(&self) -> Range<u64> {
        self.trials..self.trials + self.lengths.len() as u64
    }

    /// The run of a trial of the current round.
    ///
    /// # Errors
    /// If the protocol refuses the options that its seed draws.
    pub fn spec(&self, number: u64) -> Result<RunSpec, ScenarioError> {
        self.draw(number).map(|(spec, ..)| spec)
    }

    /// Runs a trial of the current round.
    ///
    /// # Errors
    /// As [`Hunt::spec`].
    pub fn run(&self, number: u64, exceeded: &mut Ask<'_>) -> Result<Trial, ScenarioError> {
        let (spec, origin, tactics) = self.draw(number)?;
        Ok(self.run_spec(number, &spec, (origin, tactics), exceeded))
    }

    fn run_spec(
        &self,
        number: u64,
        spec: &RunSpec,
        (origin, tactics): (Option<u64>, Vec<u32>),
        exceeded: &mut Ask<'_>,
    ) -> Trial {
        let mut trial = Trial {
            verdict: Verdict::Ok,
            known_finding: None,
            digest: Digest(0),
            met_bug: false,
            ending: None,
            events: 0,
            length: self.length_of(number),
            origin,
            usual: Vec::new(),
            properties: Properties::default(),
            rare: Vec::new(),
            live_locks: BTreeSet::new(),
            gains: None,
            basis: Basis::default(),
            passed_over: spec.passed_over.clone(),
            sequel: None,
        };
        if let Err(unfinished) = self.fill(&mut trial, number, spec, tactics.clone(), exceeded) {
            trial.verdict = Verdict::Inconclusive { what: unfinished.to_string() };
            trial.ending = Some(Ending::Limit(unfinished));
            trial.events = spec.events;
        }
        let beyond = trial.ending.as_ref().and_then(|ending| ending.violation()?.spec_beyond(spec));
        trial.sequel = beyond.map(|spec| Box::new(self.run_spec(number, &spec, (origin, tactics), exceeded)));
        Trial { met_bug: self.bug.is_some_and(Bug::was_consulted), ..trial }
    }

    fn fill(
        &self,
        trial: &mut Trial,
        number: u64,
        spec: &RunSpec,
        tactics: Vec<u32>,
        exceeded: &mut Ask<'_>,
    ) -> Result<(), Unfinished> {
        let interest = match spec.branches().next_back() {
            Some(branch) => {
                Interest { within: branch.at..spec.quiet_from, enough: spec.quiet_from + HEALING }
            }
            None => Interest { within: Time::ZERO..spec.quiet_from, enough: Time::FAR },
        };
        let coverage = Coverage::new(interest);
        let mut context = RunContext::default();
        context.coverage = coverage.clone();
        let run = run_spec_within(spec, context, exceeded)?;
        let fired = run.fired_in_spec_time();
        let RunResult { mut ending, mut report, measurements, guests, basis, .. } = run;
        trial.basis = basis;
        let guests = guests.unwrap_or_default();
        trial.properties = guests.properties;
        trial.live_locks = guests.live_locks;
        let mut visits = coverage.take();
        // A branch could not repeat a trial of places, because its scenario lacks those. Nor is that a usual run.
        if ending == Ending::Passed && !self.tries_places(number) {
            if trial.length == TrialLength::Whole {
                trial.usual = usual::judge(self.scenario.usual(), &measurements);
            }
            trial.rare =
                visits.iter().map(|visit| visit.state).filter(|state| self.corpus.is_rare(*state)).collect();
            visits.retain(|visit| self.corpus.gains(visit));
            trial.gains = (!visits.is_empty()).then(|| {
                (ParentRun { seed: spec.seed, strikes: strikes(&fired, spec.branches()), tactics }, visits)
            });
        } else if ending.violation().is_some() {
            // This run collected coverage, so it may have stopped early. A replay never collects coverage. Run again
            // without coverage to get the verdict that a replay will give.
            let run = run_spec_within(spec, RunContext::default(), exceeded)?;
            let known = KnownFinding::of_run(self.scenario.known_findings(), &run);
            trial.known_finding = known.map(|finding| finding.name.clone());
            ending = run.ending;
            report = run.report;
        }
        trial.ending = Some(ending);
        trial.verdict = report.verdict;
        trial.digest = report.digest;
        trial.events = report.world.events;
        Ok(())
    }

    /// Ends the round. `trials` are its results in order, or the first of them.
    pub fn learn(&mut self, trials: Vec<Trial>) {
        self.places
            .learn(trials.len() as u64, trials.iter().flat_map(|trial| trial.live_locks.iter().cloned()));
        for trial in trials {
            self.trials += 1;
            self.events += trial.events;
            self.digest.0 = self.digest.0.wrapping_add(trial.digest.0);
            self.usual.add(&trial.usual);
            // The last run has evaluated all that the earlier ones have.
            let last = trial.with_sequels().last().unwrap_or(&trial);
            self.properties.add(&last.properties);
            self.basis.add(&last.basis);
            self.passed += u64::from(last.ending() == Ending::Passed);
            if let Some(name) = trial.known_finding {
                *self.known_findings.entry(name).or_default() += 1;
            }
            trial.origin.into_iter().for_each(|state| self.corpus.tried(state));
            let known = self.corpus.len();
            trial.gains.into_iter().for_each(|(trunk, visits)| self.corpus.add(trunk, &visits));
            self.corpus.count(&trial.rare);
            self.budget.add(trial.length, trial.events, self.corpus.len() - known);
        }
        self.corpus.weigh();
        self.lengths = self.budget.next_round((self.trials / 8).clamp(ROUND.start, ROUND.end));
        // Only whole runs can prove or refute a shift. The budget repays the branches afterwards.
        if self.usual.is_suspicious(self.scenario.usual()) {
            self.lengths.fill(TrialLength::Whole);
        }
    }

    /// The scenario's [usual claims](Scenario::usual) that have held in clearly fewer of the whole runs.
    pub fn shifts(&self) -> impl Iterator<Item = Shift> {
        self.usual.shifts(self.scenario.usual())
    }

    /// The scenario's known findings, each with the number of its trials.
    pub fn known_findings(&self) -> impl Iterator<Item = (&KnownFinding, u64)> {
        let all = self.scenario.known_findings().iter();
        all.map(|finding| (finding, self.known_findings.get(&finding.name).copied().unwrap_or(0)))
    }

    /// Whether some trials have a known finding, and none passed.
    pub fn has_only_known_findings(&self) -> bool {
        self.passed == 0 && !self.known_findings.is_empty()
    }

    /// The results of the assertions and the test's commands, over all trials.
    pub fn properties(&self) -> &Properties {
        &self.properties
    }

    /// The facts on which the passing trials rest.
    pub fn basis(&self) -> &Basis {
        &self.basis
    }

    /// The scenario.
    pub fn scenario(&self) -> &'a Scenario {
        self.scenario
    }

    /// How many abstract states were reached.
    pub fn states(&self) -> usize {
        self.corpus.len()
    }

    /// The events of all trials.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// The sum of all trials' digests.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// A number outside the current round wraps around.
    fn length_of(&self, number: u64) -> TrialLength {
        self.lengths[(number.wrapping_sub(self.trials) % self.lengths.len() as u64) as usize]
    }

    fn tries_places(&self, number: u64) -> bool {
        let position = number.saturating_sub(self.trials);
        self.scenario.swarm.as_ref().is_some_and(|swarm| places::is_due(swarm, position))
    }

    fn draw(&self, number: u64) -> Result<(RunSpec, Option<u64>, Vec<u32>), ScenarioError> {
        let rng = &mut self.keys.stream(Purpose::new("hunt"), number);
        let fresh =
            ParentRun { seed: Seed(rng.random::<u32>().into()), strikes: Vec::new(), tactics: Vec::new() };
        if self.tries_places(number) {
            let spec = self.scenario.spec(fresh.seed, self.bug)?;
            return Ok((self.places.trial(spec, number.saturating_sub(self.trials), rng), None, Vec::new()));
        }
        let length = self.length_of(number);
        if length == TrialLength::Whole {
            return Ok((self.scenario.spec(fresh.seed, self.bug)?, None, Vec::new()));
        }
        // The corpus favours cheap runs, and so small clusters and few writes. A long branch needs other worlds too.
        let afresh = if length == TrialLength::Long { AFRESH_IF_LONG } else { AFRESH };
        let picked = self.corpus.pick(rng).filter(|_| !rng.random_bool(afresh));
        let tactics = burst::tactics(picked.map_or(&[], |(trunk, _)| &trunk.tactics), rng);
        let (trunk, visit) = match picked {
            Some((trunk, visit)) if !rng.random_bool(ELSEWHERE) => (trunk, Some(visit)),
            // Start from a new seed, which draws a new cluster configuration. The new run still uses the fault patterns
            // in `tactics`.
            _ => (&fresh, None),
        };
        let spec = self.branch((trunk, visit), length == TrialLength::Long, &tactics, rng)?;
        Ok((spec, visit.map(|visit| visit.state), tactics))
    }

    fn branch(
        &self,
        (trunk, visit): (&ParentRun, Option<&Visit>),
        is_long: bool,
        tactics: &[u32],
        rng: &mut ChaCha8Rng,
    ) -> Result<RunSpec, ScenarioError> {
        let mut spec = self.scenario.spec(trunk.seed, self.bug)?;
        // `visit.at` is when the parent run reached the chosen state. Randomly add 1 ns, so that the branch point falls
        // either before or after any fault that fires at that instant.
        let at = visit.map_or(Time::ZERO, |visit| Time(visit.at.0 + rng.random_range(0..2)));
        let (whole, tail) = (spec.quiet_from.since(Time::ZERO), spec.until.since(spec.quiet_from));
        let swarm = self.scenario.swarm.as_ref();
        let siege = swarm.filter(|_| !is_long && rng.random_bool(SIEGES));
        let is_relapse = swarm.is_some() && is_long && rng.random_bool(RELAPSES);
        // Choose how long to inject faults. A run from a new seed needs a long time to reach a rare state. A run that
        // branches at a rare state is already there, so a short time is enough.
        let length = match (siege, visit) {
            (Some(swarm), _) => swarm.lasts.max(),
            (None, _) if is_long => spread(whole / 4, whole, rng),
            (None, Some(_)) => spread(whole / 16, whole / 3, rng),
            (None, None) => spread(whole / 8, whole, rng),
        };
        spec.quiet_from = spec.quiet_from.min(at + length);
        spec.until = spec.until.min(spec.quiet_from + tail.max(3 * HEALING));
        // The scenario's expectations assume a full-length run. This run is shorter, so do not check them.
        spec.expectations.clear();
        let mut past = past(&trunk.strikes, at);
        let mut branch = Branch { at, seed: Seed(rng.random::<u32>().into()), pace: 1.0 };
        let mut future = self.scenario.future(&spec, &past, branch, None);
        if let Some(swarm) = swarm {
            let burst =
                FaultBurstPlanner { swarm, spec: &spec, at, node: visit.and_then(|visit| visit.node) };
            let mut faults = match siege {
                Some(_) => burst.siege(&mut past, rng),
                None if is_relapse => burst.relapse(&mut past, rng),
                None => burst.draw(tactics, &mut past, rng),
            };
            if is_long && !is_relapse && rng.random_bool(INTERRUPTED_FLUSHES) {
                faults.extend(burst.interrupted_flushes(rng));
            }
            future.extend(faults.into_iter().map(Into::into));
        }
        // A lower rate of requests makes a short branch cheap.
        if !is_long {
            let rate: f64 = spec.workloads.iter().map(|workload| workload.rate).sum();
            let operations = OPERATIONS.choose(rng).expect("OPERATIONS is not empty");
            branch.pace =
                nano((operations / (rate * spec.quiet_from.since(at).as_secs_f64())).clamp(1e-6, 1.0));
        }
        // No fault may be active after `quiet_from`. The fault injector ends its own faults at that time. It does not
        // end the faults that a user's program injects by calling `chance`, so cap their durations here.
        let quiet_from = spec.quiet_from;
        for point in spec.faults_mut() {
            let left = quiet_from.since(due(point));
            point.action.lasts = point.action.lasts.as_ref().map(|lasts| Draw::Fixed(lasts.max().min(left)));
        }
        Ok(graft(spec, past, branch, future))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::{assert_crosses_a_pipe, failing_scenario};

    #[test]
    fn trial_crosses_a_pipe_and_older_json_keeps_its_violation() {
        let scenario = failing_scenario();
        let trial = Hunt::new(&scenario, None, Seed(0)).run(0, &mut || None).expect("each seed is valid");
        assert_crosses_a_pipe(&trial);
        let mut older = serde_json::json!(trial);
        older.as_object_mut().and_then(|fields| fields.remove("ending")).expect("a trial has an ending");
        let older: Trial = serde_json::from_value(older).expect("a trial of 0.4.0 should parse");
        assert_eq!(older.ending().violation().map(|it| it.signature.as_str()), Some("expect/silent"));
    }
}
