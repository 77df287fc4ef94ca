//! Branches: the same run up to a moment, then another seed.

use std::ops::RangeInclusive;

use contract::{Seed, Time};
use serde::{Deserialize, Serialize};

use super::{Action, Draw, Kind, Measure, Settings, Targets};

/// The moment from which a run draws from another seed.
///
/// Faults with [`Trigger::When`](super::Trigger::When) wait for the last branch. Earlier strikes belong to the shared
/// past, and are planned one by one.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Branch {
    /// The moment.
    pub at: Time,
    /// The seed of the world, the nemesis and the clients' arrivals from then on.
    pub seed: Seed,
    /// The share of each workload's rate that arrives until the next branch or the quiet tail. It lies in
    /// [`Branch::PACES`].
    pub pace: f64,
}

impl Branch {
    /// The valid values of [`Branch::pace`].
    pub const PACES: RangeInclusive<f64> = 1e-6..=1.0;

    /// The branch's name in traces and reports. It feeds the digest.
    pub(crate) fn label(&self) -> String {
        format!("branch#{}", self.seed)
    }

    /// The action that a report lists for the branch.
    pub(crate) fn action(&self) -> Action {
        Action {
            kind: Kind::Branch,
            aim: Targets::Nodes(Vec::new()),
            measures: [(Measure::Share, Draw::Fixed(self.pace))].into(),
            settings: Settings::new(),
            lasts: None,
        }
    }
}
