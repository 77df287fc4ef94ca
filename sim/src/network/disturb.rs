//! Temporary degradation of links. Several disturbances of one link add up.

use serde::{Deserialize, Serialize};

use crate::config::Bandwidth;

/// Names a disturbance that is in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LinkDisturbanceId(pub(crate) u32);

/// Effects on top of a link's configuration. Shares are in parts per million of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct LinkDisturbance {
    pub(crate) loss_ppm: u32,
    pub(crate) duplicate_ppm: u32,
    pub(crate) corrupt_ppm: u32,
    pub(crate) reorder_ppm: u32,
    /// In nanoseconds.
    pub(crate) reorder_by: u64,
    /// The latency factor, in thousandths; 0: unchanged.
    pub(crate) latency_permille: u32,
    /// Added to latency, in nanoseconds.
    pub(crate) latency_extra: u64,
    /// The lowest limit applies.
    pub(crate) bandwidth: Option<Bandwidth>,
}
