//! A disk that is full.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::{Measure, Parameters};
use crate::disk::faults::DiskFault;
use crate::world::World;

/// Files can grow only by the remaining space. Space freed during the fault counts only with
/// [sparse files](crate::WorldSettings::sparse_files).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NoSpace {
    /// The node that owns the disk.
    pub node: NodeId,
    /// How many bytes files may still grow by.
    pub left_bytes: u64,
}

impl NoSpace {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, left_bytes: with.whole(Measure::Left) }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(self.node, DiskFault { space_left: Some(self.left_bytes), ..DiskFault::default() })
    }
}

impl fmt::Display for NoSpace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "leave {} bytes of space on {}", self.left_bytes, self.node)
    }
}
