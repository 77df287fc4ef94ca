//! A device that acknowledges flushes, and does not flush.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::disk::faults::DiskFault;
use crate::world::World;

/// Syncs take their time, return without an error, and make nothing durable.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LyingFlush {
    /// The node that owns the disk.
    pub node: NodeId,
}

impl LyingFlush {
    pub(super) fn planned(node: NodeId, _: &dyn Parameters) -> Self {
        Self { node }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(self.node, DiskFault { lying_flush: true, ..DiskFault::default() })
    }
}

impl fmt::Display for LyingFlush {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "flushes of {} lie", self.node)
    }
}
