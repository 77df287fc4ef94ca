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
//! `budget.rs` decides how many trials each kind gets.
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
mod places;
mod round;
mod sites;
mod strike;
mod tally;
mod tour;
mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use contract::{Bug, NodeId, Seed, Time};
use rand::Rng;
pub use run::coverage::Point;
use run::coverage::{Coverage, Interest};
use run::limit::{Ask, Unfinished};
use run::{RunContext, RunResult, RunSpec};
use sim::Digest;
use sim::rng::{Keys, Purpose};

use self::blow::BlowPlanner;
use self::branch::HEALING;
use self::budget::{TrialBudget, TrialKind};
use self::corpus::{ParentRun, StateCorpus};
use self::places::LivePlaces;
use self::round::TrialPlan;
use self::sites::SiteBook;
use self::strike::StruckMoment;
use self::tour::{Tour, TourLog};
pub use self::trial::Trial;
use crate::plan::{AwaitedCall, Kind, Target, is_of_swarm};
use crate::planning::branch::{FiredScheduleEntry, strikes};
use crate::planning::fit::least_time;
use crate::registry::run_spec_within;
use crate::report::{Basis, BasisFact, Ending, Properties, Verdict};
use crate::scenario::fault::{SwarmFit, SwarmSpec};
use crate::scenario::{KnownFinding, Scenario, ScenarioError};
use crate::spec::ScheduleEntry;
use crate::usual::{self, Shift, UsualTally};

/// A few trials may be too short by chance. If more are, and a quarter of all, the system needs its whole load.
const SHORT_TRIALS_MAX: u32 = 3;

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
    usual: UsualTally,
    properties: Properties,
    basis: Basis,
    /// The number of trials that passed.
    passed: u64,
    /// The number of trials with each known finding, by its name.
    known_findings: BTreeMap<String, u64>,
    digest: Digest,
}

/// The run of a trial, and how it was drawn.
#[derive(Clone)]
struct TrialRun {
    spec: RunSpec,
    /// The known state at which it branches.
    origin: Option<u64>,
    /// See [`ParentRun::tactics`].
    tactics: Vec<u32>,
    strike: Option<StruckMoment>,
    tour: Option<Tour>,
}

impl From<RunSpec> for TrialRun {
    fn from(spec: RunSpec) -> Self {
        Self { spec, origin: None, tactics: Vec::new(), strike: None, tour: None }
    }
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
            TrialPlan::Tour => self.spec_of(number, &self.run(number, &mut || None)?),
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
        Ok(self.run_drawn(self.plan_of(number), &self.draw(number)?, exceeded))
    }

    fn run_drawn(&self, plan: &TrialPlan, drawn: &TrialRun, exceeded: &mut Ask<'_>) -> Trial {
        let spec = &drawn.spec;
        let mut trial = Trial::new(plan.kind(), drawn.origin, spec.passed_over.clone());
        if let Err(unfinished) = self.fill(&mut trial, plan, drawn, exceeded) {
            trial.verdict = Verdict::Inconclusive { what: unfinished.to_string() };
            trial.ending = Some(Ending::Limit(unfinished));
            trial.events = spec.events;
        }
        let beyond = trial.ending.as_ref().and_then(|ending| ending.violation()?.spec_beyond(spec));
        let sequel = beyond.map(|spec| self.run_drawn(plan, &TrialRun { spec, ..drawn.clone() }, exceeded));
        Trial { met_bug: self.bug.is_some_and(Bug::was_consulted), sequel: sequel.map(Box::new), ..trial }
    }

    fn fill(
        &self,
        trial: &mut Trial,
        plan: &TrialPlan,
        drawn: &TrialRun,
        exceeded: &mut Ask<'_>,
    ) -> Result<(), Unfinished> {
        let spec = &drawn.spec;
        let coverage = Coverage::new(drawn.interest());
        let log = TourLog::default();
        if let Some(tour) = drawn.tour.clone() {
            let log = log.clone();
            coverage.set_guide(Box::new(move || tour.clone().guide(log.clone())));
        }
        let mut context = RunContext::default();
        context.coverage = coverage.clone();
        let mut run = run_spec_within(spec, context, exceeded)?;
        trial.aimed_faults = coverage.take_aimed();
        for strike in log.0.borrow().iter().filter(|it| run.strikes().any(|fault| fault.name == it.name)) {
            trial.struck_points.push((strike.point.clone(), strike.blow.kind()));
        }
        match &run.ending {
            Ending::Passed => self.add_lessons(trial, drawn, &run, &coverage),
            Ending::Violation(_) if drawn.tour.is_some() => run = repeat_tour(spec, trial, &log, exceeded)?,
            // A run that collects coverage may stop early, and a replay never does.
            Ending::Violation(_) if !spec.has_overtime() => {
                run = run_spec_within(spec, RunContext::default(), exceeded)?
            }
            _ => {}
        }
        if let (TrialPlan::Strike(strike), Some(moment)) = (plan, &drawn.strike) {
            let has_struck = run.strikes().any(|fault| fault.name == moment.name);
            trial.is_too_short = moment.is_cut && matches!(run.ending, Ending::Undecided(_));
            trial.struck_points.extend(
                (has_struck && !trial.is_too_short).then(|| (strike.point.clone(), strike.blow.kind())),
            );
        }
        let known = KnownFinding::of_run(self.scenario.known_findings(), &run);
        trial.known_finding = known.map(|finding| finding.name.clone());
        let guests = run.guests.unwrap_or_default();
        trial.properties = guests.properties;
        trial.live_locks = guests.live_locks;
        trial.sharing_nodes = guests.sharing_nodes;
        trial.basis = run.basis;
        trial.ending = Some(run.ending);
        trial.verdict = run.report.verdict;
        trial.digest = run.report.digest;
        trial.events = run.report.world.events;
        Ok(())
    }

    /// Adds the states and the points of a run that has passed.
    fn add_lessons(&self, trial: &mut Trial, drawn: &TrialRun, run: &RunResult, coverage: &Coverage) {
        let TrialRun { spec, tactics, .. } = drawn;
        // A later trial could not repeat this one, because its scenario lacks the places.
        if trial.kind == TrialKind::Places {
            return;
        }
        if trial.kind == TrialKind::Whole {
            trial.usual = usual::judge(self.scenario.usual(), &run.measurements);
        }
        let parent = || {
            let mut strikes = strikes(&run.fired_in_spec_time(), spec.branches());
            strikes.iter_mut().for_each(|strike| keep_aim(strike, spec));
            ParentRun { seed: spec.seed, strikes, tactics: tactics.clone() }
        };
        let mut visits = coverage.take();
        trial.rare =
            visits.iter().map(|visit| visit.state).filter(|state| self.corpus.is_rare(*state)).collect();
        visits.retain(|visit| self.corpus.gains(visit));
        trial.gains = (!visits.is_empty()).then(|| (parent(), visits));
        let points = coverage.take_points();
        // A strike repeats only faults, so it could not follow a branch.
        if !points.is_empty() && spec.branches().next().is_none() {
            trial.points = Some((parent(), points));
        }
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
            trial.struck_points.iter().for_each(|(point, kind)| self.sites.note_struck(point, *kind));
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

    fn planner(&self, swarm: &SwarmSpec, seed: Seed) -> Result<BlowPlanner, ScenarioError> {
        Ok(BlowPlanner::new(swarm, self.scenario.spec(seed, self.bug)?))
    }

    fn draw(&self, number: u64) -> Result<TrialRun, ScenarioError> {
        let rng = &mut self.keys.stream(Purpose::new("hunt"), number);
        let seed = Seed(rng.random::<u32>().into());
        let swarm = || self.scenario.swarm.as_ref().expect("only a swarm allows strikes and places");
        let mut run: TrialRun = match self.plan_of(number) {
            // The strikes cover the calm runs of Linux programs. A storm costs less, and has more chances.
            TrialPlan::Whole if self.scenario.swarm.as_ref().is_some_and(|it| it.fit != SwarmFit::None) => {
                let other = self.scenario.spec(Seed(rng.random::<u32>().into()), self.bug)?;
                let spacing = |spec: &RunSpec| spec.until.0 / (spec.schedule.len() as u64 + 1);
                std::cmp::min_by_key(self.scenario.spec(seed, self.bug)?, other, spacing).into()
            }
            TrialPlan::Whole => self.scenario.spec(seed, self.bug)?.into(),
            TrialPlan::Branch { is_long } => self.draw_branch(
                &ParentRun { seed, strikes: Vec::new(), tactics: Vec::new() },
                *is_long,
                rng,
            )?,
            TrialPlan::Places(turn) => {
                let may_stall = |node: &NodeId| self.may_stall(*node);
                self.places.trial(self.scenario.spec(seed, self.bug)?, *turn, may_stall, rng).into()
            }
            TrialPlan::Survey => self.planner(swarm(), short_seed(swarm(), seed, rng))?.spec.into(),
            TrialPlan::Tour => {
                let planner = self.planner(swarm(), short_seed(swarm(), seed, rng))?;
                let spec = planner.spec.clone();
                TrialRun {
                    tour: Some(Tour::new(planner, self.sites.tally.itinerary(rng), rng.clone())),
                    ..spec.into()
                }
            }
            TrialPlan::Strike(strike) => {
                let planner = self.planner(swarm(), strike.parent.seed)?;
                let (spec, moment) = planner.strike(strike, self.may_cut_load(), rng);
                // Its parent's stalls must stay as they were.
                return Ok(TrialRun { strike: Some(moment), ..spec.into() });
            }
        };
        run.spec.schedule.retain(|entry| {
            let stall = entry.fault().filter(|it| it.action.kind == Kind::ThreadStall && is_of_swarm(it));
            let may_stall =
                |target: &Target| target.node().map_or(self.may_stall_any(), |node| self.may_stall(node));
            stall.is_none_or(|stall| stall.action.aim.targets().iter().any(may_stall))
        });
        Ok(run)
    }

    /// Stalls are expensive, and can show a race only where memory is shared. A scenario that lists them knows better.
    fn may_stall(&self, node: NodeId) -> bool {
        self.lists_kinds() || self.sharing_nodes.contains(&node)
    }

    fn may_stall_any(&self) -> bool {
        self.lists_kinds() || !self.sharing_nodes.is_empty()
    }

    fn lists_kinds(&self) -> bool {
        self.scenario.swarm.as_ref().is_some_and(|swarm| !swarm.has_default_kinds)
    }

    /// Whether a strike's load may end soon after its faults.
    fn may_cut_load(&self) -> bool {
        // The final check may count on the end of a command that has always ended by itself.
        let test = self.scenario.commands().and_then(|commands| commands.test.as_ref());
        let awaits_test = test.is_some_and(|test| !test.run.is_empty() && !test.repeats);
        let mut facts = self.basis.facts();
        let is_endless =
            facts.any(|(fact, runs)| matches!(fact, BasisFact::Stopped(_)) && runs == self.basis.runs());
        let is_slow = self.short_trials > SHORT_TRIALS_MAX && u64::from(self.short_trials) * 4 > self.trials;
        (is_endless || !awaits_test) && !is_slow
    }
}

impl TrialRun {
    fn interest(&self) -> Interest {
        let RunSpec { quiet_from, .. } = self.spec;
        match (self.spec.branches().next_back(), &self.strike) {
            (Some(branch), _) => Interest { within: branch.at..quiet_from, enough: quiet_from + HEALING },
            (None, Some(strike)) => Interest { within: Time(strike.at.0 + 1)..quiet_from, enough: Time::FAR },
            (None, None) => Interest { within: Time::ZERO..quiet_from, enough: Time::FAR },
        }
    }
}

/// A seed whose run has the usual length. A long run would make each of its strikes expensive.
fn short_seed(swarm: &SwarmSpec, mut seed: Seed, rng: &mut impl Rng) -> Seed {
    while !least_time(swarm, seed).is_zero() {
        seed = Seed(rng.random::<u32>().into());
    }
    seed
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

fn with_aimed_faults(mut spec: RunSpec, trial: &Trial) -> RunSpec {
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
