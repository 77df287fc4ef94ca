//! A clock that goes at a wrong rate.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::parameters::{Measure, Parameters};
use super::{Injected, NodeProperty};
use crate::world::World;

/// A node's clock runs at another rate. So do the timers armed from now on.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClockDrift {
    /// The node.
    pub node: NodeId,
    /// How much faster than simulated time, in parts per million; below 0: slower.
    pub ppm: i32,
}

impl ClockDrift {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, ppm: with.measure(Measure::Drift).round() as i32 }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let drift = NodeProperty::Drift(i64::from(self.ppm) * 1000);
        world.kernel().state.borrow_mut().begin_setting(self.node, drift)
    }
}

impl fmt::Display for ClockDrift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "let {}'s clock drift by {} ppm", self.node, self.ppm)
    }
}
