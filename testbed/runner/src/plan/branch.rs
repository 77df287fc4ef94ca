//! Branches: the same run up to a moment, then another seed.
//!
//! A plan lists its branches among its faults. So a replay stores them, and shrinking drops those that are not needed.

use contract::{Seed, Time};

use super::{Action, Draw, Kind, Measure, Plan, PlannedFault, Settings, Targets, Trigger};

/// A branch is named after its seed.
const PREFIX: &str = "branch#";

/// The moment from which a run draws from another seed.
///
/// Faults with [`Trigger::When`] wait for the last branch. Earlier strikes belong to the shared past, and are
/// planned one by one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Branch {
    /// When.
    pub at: Time,
    /// The seed of the world, the nemesis and the clients' arrivals from then on.
    pub seed: Seed,
    /// The share of each workload's rate that arrives until the next branch or the quiet tail: above 0, at most 1.
    pub pace: f64,
}

impl From<Branch> for PlannedFault {
    fn from(Branch { at, seed, pace }: Branch) -> Self {
        let action = Action {
            kind: Kind::Branch,
            aim: Targets::Nodes(Vec::new()),
            measures: [(Measure::Share, Draw::Fixed(pace))].into(),
            settings: Settings::new(),
            lasts: None,
        };
        Self { id: 0, name: format!("{PREFIX}{seed}"), trigger: Trigger::At(at), action }
    }
}

impl PlannedFault {
    /// The branch that this is. `None` for a fault, or for a malformed branch.
    pub fn branch(&self) -> Option<Branch> {
        let (Kind::Branch, Trigger::At(at)) = (self.action.kind, &self.trigger) else { return None };
        let Draw::Fixed(pace @ 1e-6..=1.0) = *self.action.measures.get(&Measure::Share)? else { return None };
        Some(Branch { at: *at, seed: Seed(self.name.strip_prefix(PREFIX)?.parse().ok()?), pace })
    }
}

impl Plan {
    /// The branches, in order of time.
    pub fn branches(&self) -> impl DoubleEndedIterator<Item = Branch> {
        self.faults.iter().filter_map(PlannedFault::branch)
    }
}
