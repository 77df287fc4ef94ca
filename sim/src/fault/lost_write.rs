//! Writes that the device acknowledges and forgets.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::disk::faults::DiskFault;
use crate::world::World;

/// Writes are lost. The old content reappears once a flush evicts them from the cache.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LostWrite {
    /// The node that owns the disk.
    pub node: NodeId,
    /// The share of writes, in parts per million.
    pub ppm: u32,
}

impl LostWrite {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, ppm: with.ppm() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(self.node, DiskFault { lost_write_ppm: self.ppm, ..DiskFault::default() })
    }
}

impl fmt::Display for LostWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lose {} ppm of writes of {}", self.ppm, self.node)
    }
}
