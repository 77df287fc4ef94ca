//! A node on which computing takes longer.

use std::fmt;
use std::time::Duration;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::parameters::Parameters;
use super::{Injected, NodeProperty};
use crate::latency::nanos;
use crate::world::World;

/// Each message, sent or received, keeps a node busy for longer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlowCpu {
    /// The node.
    pub node: NodeId,
    /// The factor on the configured CPU cost, in thousandths.
    pub permille: u32,
    /// The extra cost per message.
    pub per_message: Duration,
}

impl SlowCpu {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, permille: with.permille(), per_message: with.by() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let slow = Some((self.permille.into(), nanos(self.per_message)));
        world.kernel().state.borrow_mut().begin_setting(self.node, NodeProperty::Computing(slow))
    }
}

impl fmt::Display for SlowCpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slow {}'s computing {} permille and {:?}", self.node, self.permille, self.per_message)
    }
}
