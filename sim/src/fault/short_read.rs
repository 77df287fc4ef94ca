//! Reads that return fewer bytes than are available.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::disk::faults::DiskFault;
use crate::world::World;

/// Reads return a part of what was asked for, and no error.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ShortRead {
    /// The node that owns the disk.
    pub node: NodeId,
    /// The share of reads, in parts per million.
    pub ppm: u32,
}

impl ShortRead {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, ppm: with.ppm() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(self.node, DiskFault { short_read_ppm: self.ppm, ..DiskFault::default() })
    }
}

impl fmt::Display for ShortRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cut {} ppm of reads of {} short", self.ppm, self.node)
    }
}
