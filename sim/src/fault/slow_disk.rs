//! A slow device.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::disk::faults::DiskFault;
use crate::world::World;

/// Disk requests take longer. Requests in flight slow down when the fault begins, and return to normal speed when it
/// ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlowDisk {
    /// The node that owns the disk.
    pub node: NodeId,
    /// The slowdown factor, in thousandths.
    pub permille: u32,
}

impl SlowDisk {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, permille: with.permille() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(self.node, DiskFault { slow_permille: self.permille, ..DiskFault::default() })
    }
}

impl fmt::Display for SlowDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slow {}'s disk {} permille", self.node, self.permille)
    }
}
