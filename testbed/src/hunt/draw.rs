//! Draws the run of a trial from its plan and its number.

use contract::{NodeId, Seed, Time};
use rand::Rng;
use run::RunSpec;
use run::coverage::Interest;
use run::spec::ServiceSpec;
use sim::rng::Purpose;

use super::Hunt;
use super::blow::BlowPlanner;
use super::branch::HEALING;
use super::corpus::ParentRun;
use super::round::TrialPlan;
use super::strike::StruckMoment;
use super::tour_plan::{StreamPosition, TourPlan};
use crate::plan::{Kind, Target, is_of_swarm};
use crate::planning::fit::least_time;
use crate::report::BasisFact;
use crate::scenario::ScenarioError;
use crate::scenario::fault::{SwarmFit, SwarmSpec};

/// A few trials may be too short by chance. If more are, and a quarter of all, the system needs its whole load.
const SHORT_TRIALS_MAX: u32 = 3;

/// The run of a trial, and how it was drawn.
#[derive(Clone)]
pub(super) struct TrialRun {
    pub(super) spec: RunSpec,
    /// The known state at which it branches.
    pub(super) origin: Option<u64>,
    /// See [`ParentRun::tactics`].
    pub(super) tactics: Vec<u32>,
    pub(super) strike: Option<StruckMoment>,
    pub(super) tour: Option<TourPlan>,
}

impl From<RunSpec> for TrialRun {
    fn from(spec: RunSpec) -> Self {
        Self { spec, origin: None, tactics: Vec::new(), strike: None, tour: None }
    }
}

impl TrialRun {
    pub(super) fn interest(&self, from: Time) -> Interest {
        let RunSpec { quiet_from, .. } = self.spec;
        match (self.spec.branches().next_back(), &self.strike) {
            (Some(branch), _) => Interest { within: branch.at..quiet_from, enough: quiet_from + HEALING },
            (None, Some(strike)) => Interest { within: Time(strike.at.0 + 1)..quiet_from, enough: Time::FAR },
            (None, None) => Interest { within: from..quiet_from, enough: Time::FAR },
        }
    }
}

impl Hunt<'_> {
    pub(super) fn planner(&self, swarm: &SwarmSpec, seed: Seed) -> Result<BlowPlanner, ScenarioError> {
        Ok(BlowPlanner::new(swarm, self.scenario.spec(seed, self.bug)?, self.stateless_nodes()))
    }

    /// The nodes of an application that have written no file so far. Only a scenario with a dependency has any.
    fn stateless_nodes(&self) -> Vec<NodeId> {
        let Some(commands) = self.scenario.commands() else { return Vec::new() };
        if !commands.services.iter().any(|service| service.is_dependency) {
            return Vec::new();
        }
        let is_stateless =
            |service: &&ServiceSpec| !service.is_dependency && !self.sites.has_files_of(&service.name);
        let stateless = commands.services.iter().filter(is_stateless);
        stateless.flat_map(|service| commands.nodes_of(&service.name)).flatten().collect()
    }

    pub(super) fn draw(&self, number: u64) -> Result<TrialRun, ScenarioError> {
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
                self.places.trial(self.scenario.spec(seed, self.bug)?, swarm(), *turn, may_stall, rng).into()
            }
            TrialPlan::Given(spec) => return Ok(RunSpec::clone(spec).into()),
            TrialPlan::Survey => self.planner(swarm(), short_seed(swarm(), seed, rng))?.spec.into(),
            TrialPlan::Tour(itinerary) => {
                let spec = self.scenario.spec(short_seed(swarm(), seed, rng), self.bug)?;
                let plan = TourPlan {
                    swarm: swarm().clone(),
                    spec,
                    stateless: self.stateless_nodes(),
                    itinerary: itinerary.clone(),
                    from: self.head_start,
                    draws: StreamPosition::of(rng),
                };
                let spec = plan.tour().spec().clone();
                TrialRun { tour: Some(plan), ..spec.into() }
            }
            TrialPlan::Strike(strike) => {
                let planner = self.planner(swarm(), strike.parent.seed)?;
                let (spec, moment) = planner.strike(strike, self.may_cut_load(), rng);
                // Its parent's stalls must stay as they were.
                return Ok(TrialRun { strike: Some(moment), ..spec.into() });
            }
        };
        run.spec.schedule.retain(|entry| {
            let is_early = entry.time().is_some_and(|at| at < self.head_start);
            !(is_early && entry.fault().is_some_and(|it| is_of_swarm(it) && it.action.kind != Kind::Chance))
        });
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

    pub(super) fn may_stall_any(&self) -> bool {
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
        let is_slow = self.short_trials > SHORT_TRIALS_MAX && u64::from(self.short_trials) * 4 > self.trials;
        (self.is_load_endless() || !awaits_test) && !is_slow
    }

    /// Whether the test's load was still going at the end of each passing run.
    pub(super) fn is_load_endless(&self) -> bool {
        self.basis
            .facts()
            .any(|(fact, runs)| matches!(fact, BasisFact::Stopped(_)) && runs == self.basis.runs())
    }
}

/// A seed whose run has the usual length. A long run would make each of its strikes expensive.
fn short_seed(swarm: &SwarmSpec, mut seed: Seed, rng: &mut impl Rng) -> Seed {
    while !least_time(swarm, seed).is_zero() {
        seed = Seed(rng.random::<u32>().into());
    }
    seed
}
