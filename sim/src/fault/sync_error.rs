//! Syncs that fail, in the manner of a file system.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::{Parameters, Setting, Word};
use crate::disk::faults::{DiskFault, SyncFailure};
use crate::world::World;

/// Some syncs fail. The pages are always marked clean, so the next sync does not retry them (Rebello and others,
/// ATC'20).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SyncError {
    /// The node that owns the disk.
    pub node: NodeId,
    /// The share of syncs of files, in parts per million.
    pub ppm: u32,
    /// How the file system handles the failure.
    pub manner: SyncFailure,
}

impl SyncError {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        let manner = match with.setting(Setting::Manner) {
            Word::Ext4Data => SyncFailure::Ext4Data,
            Word::Btrfs => SyncFailure::Btrfs,
            _ => SyncFailure::Ext4Ordered,
        };
        Self { node, ppm: with.ppm(), manner }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disk_fault(
            self.node,
            DiskFault { sync_error: Some((self.ppm, self.manner)), ..DiskFault::default() },
        )
    }
}

impl fmt::Display for SyncError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fail {} ppm of syncs of {} as {:?}", self.ppm, self.node, self.manner)
    }
}
