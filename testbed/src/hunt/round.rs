//! Chooses the trials of a hunt's next round.

use std::ops::Range;

use run::RunSpec;
use sim::rng::Purpose;

use super::budget::{Shares, TrialKind};
use super::itinerary::Itinerary;
use super::strike::Strike;
use super::{Hunt, HuntStage, places};
use crate::report::PropertyKind;

/// Rounds start small, so that the search learns early. They grow, so that many workers have work.
const ROUND: Range<u64> = 16..8192;

/// The weights by which Linux programs divide their events. A kind that cannot help gets none.
const WHOLE: f64 = 2.0;
const STRIKES: f64 = 1.5;
const TOURS: f64 = 6.0;
const LONG_BRANCHES: f64 = 1.0;
const SHORT_BRANCHES: f64 = 2.0;
const PLACES: f64 = 1.5;

/// What is known of a trial before its own draws.
pub(super) enum TrialPlan {
    Whole,
    Branch {
        is_long: bool,
    },
    /// It has this turn among the trials of places in its round.
    Places(usize),
    /// A run without the swarm's faults, which shows the usual points.
    Survey,
    Strike(Strike),
    Tour(Itinerary),
    /// A run of the opening.
    Given(Box<RunSpec>),
}

impl TrialPlan {
    pub(super) fn kind(&self) -> TrialKind {
        match self {
            Self::Whole | Self::Given(_) => TrialKind::Whole,
            Self::Branch { is_long: true } => TrialKind::Long,
            Self::Branch { is_long: false } => TrialKind::Short,
            Self::Places(_) => TrialKind::Places,
            Self::Survey | Self::Strike(_) => TrialKind::Strike,
            Self::Tour(_) => TrialKind::Tour,
        }
    }
}

impl Hunt<'_> {
    pub(super) fn plan_round(&mut self) {
        if self.stage == HuntStage::Calm {
            self.choose_head_start();
        }
        if !self.earlier_plans.is_empty() {
            self.stage = HuntStage::Earlier;
            self.plans = std::mem::take(&mut self.earlier_plans);
            return;
        }
        let is_first = self.trials == 0 || self.stage != HuntStage::Search;
        self.stage = HuntStage::Search;
        if self.scenario.commands().is_some() {
            // Nothing can be aimed before a run has shown the points.
            if is_first && self.scenario.swarm.is_some() {
                let tour = || TrialPlan::Tour(Itinerary::default());
                self.plans = vec![TrialPlan::Whole, tour(), tour(), TrialPlan::Survey];
                return;
            }
            if matches!(self.plans[..], [.., TrialPlan::Survey]) {
                self.budget.restart(self.events / self.trials);
            }
            self.budget.fixed_shares = Some(self.shares_of_commands());
        }
        let mut kinds = self.budget.next_round((self.trials / 8).clamp(ROUND.start, ROUND.end));
        // Only whole runs can prove or refute a shift. The budget repays the other kinds afterwards.
        if self.usual.is_suspicious(self.scenario.usual()) {
            kinds.fill(TrialKind::Whole);
        }
        let mut strikes =
            self.sites.deal(kinds.iter().filter(|kind| **kind == TrialKind::Strike).count()).into_iter();
        let rng = &mut self.keys.stream(Purpose::new("itineraries"), self.trials);
        let mut tour = || TrialPlan::Tour(self.sites.aims.deal(rng));
        let mut turns = 0..;
        let plan = |kind| match kind {
            TrialKind::Whole => TrialPlan::Whole,
            TrialKind::Long | TrialKind::Short => TrialPlan::Branch { is_long: kind == TrialKind::Long },
            TrialKind::Places => TrialPlan::Places(turns.next().unwrap_or_default()),
            TrialKind::Strike => strikes.next().map_or_else(&mut tour, TrialPlan::Strike),
            TrialKind::Tour => tour(),
        };
        self.plans = kinds.into_iter().map(plan).collect();
    }

    fn shares_of_commands(&self) -> Shares {
        let swarm = self.scenario.swarm.as_ref();
        let has_places = swarm.is_some_and(places::are_allowed) && self.may_stall_any();
        // Seedbed sees little of a program's state. So branches beat whole runs only with the program's own goals.
        let is_goal = |kind| matches!(kind, PropertyKind::Sometimes | PropertyKind::Reachable);
        let has_goals = self.properties.by_status().iter().any(|(_, property)| is_goal(property.kind));
        let weight = |is_useful, weight| if is_useful { weight } else { 0.0 };
        TrialKind::ALL.map(|kind| match kind {
            TrialKind::Whole => WHOLE,
            TrialKind::Long => weight(has_goals, LONG_BRANCHES),
            TrialKind::Short => weight(has_goals, SHORT_BRANCHES),
            TrialKind::Strike => weight(self.sites.has_work(), STRIKES),
            TrialKind::Tour => weight(!self.sites.is_empty(), TOURS),
            TrialKind::Places => weight(has_places, PLACES),
        })
    }
}
