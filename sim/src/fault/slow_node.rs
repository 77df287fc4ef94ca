//! A node whose links are all slow.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::config::Links;
use crate::network::disturb::LinkDisturbance;
use crate::world::World;

/// All messages to and from a node take longer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlowNode {
    /// The node.
    pub node: NodeId,
    /// The latency factor, in thousandths.
    pub permille: u32,
}

impl SlowNode {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, permille: with.permille() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let latency_permille = self.permille;
        world.disturb(
            &Links::at(self.node),
            LinkDisturbance { latency_permille, ..LinkDisturbance::default() },
        )
    }
}

impl fmt::Display for SlowNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slow {} permille at {}", self.permille, self.node)
    }
}
