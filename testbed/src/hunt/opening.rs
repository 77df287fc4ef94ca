//! The rounds with which a hunt may begin: a run without faults, and then the runs of earlier failures.

use contract::Time;

use super::Hunt;
use super::round::TrialPlan;
use crate::refresh::{CALM_SEED, similar_specs};
use crate::replay::SavedRun;
use crate::scenario::ScenarioError;

const HEAD_START_MAX: Time = Time(2_000_000_000);

/// The purpose of a hunt's round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum HuntStage {
    /// Its only run has no faults.
    Calm,
    /// Its runs are those of earlier failures, and their neighbours.
    Earlier,
    /// Any other round.
    Search,
}

impl Hunt<'_> {
    /// Puts those rounds first. It takes the failures of its own scenario, and never runs their saved commands.
    ///
    /// # Errors
    /// If the protocol refuses the options of the first run.
    ///
    /// # Panics
    /// If the hunt has made a round.
    pub fn open_with(&mut self, failures: &[SavedRun]) -> Result<(), ScenarioError> {
        assert_eq!(self.trials, 0, "an opening must come before all trials");
        let mut calm = self.scenario.spec(CALM_SEED, self.bug)?;
        calm.schedule.clear();
        // They may count on the faults.
        calm.expectations.clear();
        self.stage = HuntStage::Calm;
        self.plans = vec![TrialPlan::Given(Box::new(calm))];
        let own = failures.iter().filter(|saved| saved.spec.scenario == self.scenario.name());
        let specs = own.flat_map(|saved| similar_specs(saved, self.scenario, self.bug));
        self.earlier_plans = specs.map(|spec| TrialPlan::Given(Box::new(spec))).collect();
        Ok(())
    }

    /// Lets an endless load connect before the first fault. Few scripts expect an error then, and no server is to blame.
    pub(super) fn choose_head_start(&mut self) {
        if let [TrialPlan::Given(calm)] = &self.plans[..]
            && self.is_load_endless()
        {
            self.head_start = Time(calm.quiet_from.0 / 8).min(HEAD_START_MAX);
        }
    }

    /// The purpose of the current round.
    pub fn stage(&self) -> HuntStage {
        self.stage
    }
}
