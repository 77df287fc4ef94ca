//! A device that does not answer.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::disk::faults::DiskFault;
use crate::world::World;

/// Disk requests, including those in flight, complete only after the fault ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DiskStall {
    /// The node that owns the disk.
    pub node: NodeId,
}

impl DiskStall {
    pub(super) fn planned(node: NodeId, _: &dyn Parameters) -> Self {
        Self { node }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(self.node, DiskFault { stalled: true, ..DiskFault::default() })
    }
}

impl fmt::Display for DiskStall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stall {}'s disk", self.node)
    }
}
