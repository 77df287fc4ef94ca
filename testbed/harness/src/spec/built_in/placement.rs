//! The settings of a store whose replicas a scheduler places.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How the scheduler places replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlacementSpec {
    /// The interval of each server's heartbeats.
    pub heartbeat: Duration,
    /// The silence after which a server's replicas are replaced.
    pub down_after: Duration,
    /// A region splits above this size.
    pub region_bytes: u64,
}

impl PlacementSpec {
    /// The shortest interval of heartbeats.
    pub const HEARTBEAT_MIN: Duration = Duration::from_millis(1);

    /// Placement with these settings.
    pub fn new(heartbeat: Duration, down_after: Duration, region_bytes: u64) -> Self {
        Self { heartbeat, down_after, region_bytes }
    }

    /// [`PlacementSpec::down_after`] in heartbeats.
    pub fn missed_heartbeats(&self) -> u64 {
        self.down_after.as_nanos().div_ceil(self.heartbeat.as_nanos()).max(2) as u64
    }
}
