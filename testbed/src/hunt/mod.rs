//! Hunting: a search for failures that learns from its earlier runs, the *trials*.
//!
//! | A trial | learns from | and then |
//! |---|---|---|
//! | *strikes* (`strike.rs`) | the points of Linux programs (`sites.rs`) | aims one fault at one point |
//! | makes a *tour* (`tour.rs`) | the steps of its own run | aims many faults, as the run goes on |
//! | *branches* (`branch.rs`) | rare states (`corpus.rs`) | draws another seed and a burst of faults from there on |
//! | tries *places* (`places.rs`) | the lock operations of Linux programs | holds a thread there, and kills its node |
//! | is *whole* | nothing | runs a seed, as a sweep does |
//!
//! `budget.rs` decides how many trials each kind gets. `round.rs` plans a trial, `draw.rs` makes its spec, and
//! `execution.rs` runs it.
//!
//! Branches follow Go-Explore (Ecoffet and others, *First return, then explore*, 2021). A run cannot be copied, so a trial
//! returns to a state or a point by repeating the run that led there. Its faults and branches are entries of the spec's
//! schedule, so it replays and shrinks like any other run.
//!
//! A hunt goes in rounds. A trial depends only on the hunt's seed, its own number and the trials of earlier rounds.
//! Cost is counted in events, never in time. So any number of threads or machines comes to the same result.

mod blow;
mod branch;
mod budget;
mod burst;
mod census;
mod corpus;
mod countdown;
mod draw;
mod execution;
mod itinerary;
mod opening;
mod places;
mod pursuit;
mod reading;
mod round;
mod sites;
mod stir;
mod strike;
mod tour;
mod tour_plan;
mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use contract::{Bug, NodeId, Seed, Time};
use run::RunSpec;
pub use run::coverage::Point;
use run::limit::Ask;
use sim::Digest;
use sim::rng::{Keys, Purpose};

use self::budget::{TrialBudget, TrialKind};
use self::corpus::StateCorpus;
use self::execution::with_aimed_faults;
pub use self::opening::HuntStage;
use self::places::LivePlaces;
pub(crate) use self::reading::TrialReading;
use self::round::TrialPlan;
use self::sites::SiteBook;
pub use self::trial::Trial;
use crate::batch::RunLimits;
use crate::report::{Basis, Ending, Properties};
use crate::scenario::{KnownFinding, Scenario, ScenarioError};
use crate::usual::{Shift, UsualTally};

/// The state of a search in one scenario.
pub struct Hunt<'a> {
    scenario: &'a Scenario,
    bug: Option<Bug>,
    keys: Keys,
    corpus: StateCorpus,
    sites: SiteBook,
    places: LivePlaces,
    /// The nodes on which threads or processes have shared memory.
    sharing_nodes: BTreeSet<NodeId>,
    /// The number of trials that were [too short](Trial::is_too_short).
    short_trials: u32,
    trials: u64,
    events: u64,
    budget: TrialBudget,
    /// The trials of the current round.
    plans: Vec<TrialPlan>,
    stage: HuntStage,
    /// The swarm's faults wait until this time.
    head_start: Time,
    /// The trials of earlier failures, until their round begins.
    earlier_plans: Vec<TrialPlan>,
    usual: UsualTally,
    properties: Properties,
    basis: Basis,
    /// The number of trials that passed.
    passed: u64,
    /// The number of trials with each known finding, by its name.
    known_findings: BTreeMap<String, u64>,
    digest: Digest,
}

impl<'a> Hunt<'a> {
    /// Begins a hunt.
    pub fn new(scenario: &'a Scenario, bug: Option<Bug>, seed: Seed) -> Self {
        let mut hunt = Self {
            scenario,
            bug,
            keys: Keys::new(seed),
            corpus: StateCorpus::default(),
            sites: SiteBook::new(Keys::new(seed).key(Purpose::new("sites"), 0)),
            places: LivePlaces::default(),
            sharing_nodes: BTreeSet::new(),
            short_trials: 0,
            trials: 0,
            events: 0,
            budget: TrialBudget::default(),
            plans: Vec::new(),
            stage: HuntStage::Search,
            head_start: Time::ZERO,
            earlier_plans: Vec::new(),
            usual: UsualTally::default(),
            properties: Properties::default(),
            basis: Basis::default(),
            passed: 0,
            known_findings: BTreeMap::new(),
            digest: Digest(0),
        };
        hunt.plan_round();
        hunt
    }

    /// The numbers of the current round's trials.
    pub fn round(&self) -> Range<u64> {
        self.trials..self.trials + self.plans.len() as u64
    }

    /// The run of a trial of the current round. A tour must run to choose its faults, so [`Hunt::spec_of`] is cheaper.
    ///
    /// # Errors
    /// If the protocol refuses the options that its seed draws.
    pub fn spec(&self, number: u64) -> Result<RunSpec, ScenarioError> {
        match self.plan_of(number) {
            TrialPlan::Tour(_) => self.spec_of(number, &self.run(number, &mut || None)?),
            _ => self.draw(number).map(|run| run.spec),
        }
    }

    /// The run that has given a trial of the current round, or one of its sequels.
    ///
    /// # Errors
    /// As [`Hunt::spec`].
    pub fn spec_of(&self, number: u64, trial: &Trial) -> Result<RunSpec, ScenarioError> {
        let mut spec = with_aimed_faults(self.draw(number)?.spec, trial);
        spec.passed_over.clone_from(&trial.passed_over);
        Ok(spec)
    }

    /// Runs a trial of the current round.
    ///
    /// # Errors
    /// As [`Hunt::spec`].
    pub fn run(&self, number: u64, exceeded: &mut Ask<'_>) -> Result<Trial, ScenarioError> {
        Ok(self.run_drawn(self.plan_of(number), &self.draw(number)?, None, exceeded))
    }

    /// The same within the limits of a runner, and from its snapshots.
    ///
    /// # Errors
    /// As [`Hunt::spec`].
    pub fn run_within(&self, number: u64, limits: &RunLimits<'_>) -> Result<Trial, ScenarioError> {
        Ok(self.run_drawn(self.plan_of(number), &self.draw(number)?, limits.snapshots(), &mut limits.watch()))
    }

    /// Ends the round. `trials` are its results in order, or the first of them.
    pub fn learn(&mut self, trials: Vec<Trial>) {
        let of_places = trials.iter().filter(|trial| trial.kind == TrialKind::Places).count();
        self.places.learn(of_places, trials.iter().flat_map(|trial| trial.live_locks.iter().cloned()));
        let planner = self.scenario.swarm.as_ref().zip(trials.iter().find_map(|it| it.points.as_ref()));
        let planner = planner.and_then(|(swarm, (parent, _))| self.planner(swarm, parent.seed).ok());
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
            self.short_trials += u32::from(trial.is_too_short);
            self.sharing_nodes.extend(trial.sharing_nodes);
            if let Some(((parent, points), planner)) = trial.points.zip(planner.as_ref()) {
                self.sites.learn(parent, points, planner);
            }
            self.sites.note_struck(&trial.struck_points);
            self.sites.aims.note_failovers(&trial.failovers);
            trial.origin.into_iter().for_each(|state| self.corpus.tried(state));
            let known = self.corpus.len();
            trial.gains.into_iter().for_each(|(trunk, visits)| self.corpus.add(trunk, &visits));
            self.corpus.count(&trial.rare);
            self.budget.add(trial.kind, trial.events, self.corpus.len() - known);
        }
        self.corpus.weigh();
        self.plan_round();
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

    /// The points of Linux programs that the scenario's faults can strike, and whether one has.
    pub fn points(&self) -> impl Iterator<Item = (&Point, bool)> {
        self.sites.points()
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
    fn plan_of(&self, number: u64) -> &TrialPlan {
        &self.plans[(number.wrapping_sub(self.trials) % self.plans.len() as u64) as usize]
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
