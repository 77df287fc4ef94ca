//! Writes that land in the wrong place.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::disk::faults::DiskFault;
use crate::world::World;

/// Writes miss their target and overwrite another part of the disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MisdirectedWrite {
    /// The node that owns the disk.
    pub node: NodeId,
    /// The share of writes, in parts per million.
    pub ppm: u32,
}

impl MisdirectedWrite {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, ppm: with.ppm() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(self.node, DiskFault { misdirected_ppm: self.ppm, ..DiskFault::default() })
    }
}

impl fmt::Display for MisdirectedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "misdirect {} ppm of writes of {}", self.ppm, self.node)
    }
}
