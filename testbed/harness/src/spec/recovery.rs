//! The demands on a healed cluster, beyond a number of answers.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Further demands of [`Checks::liveness`](crate::spec::plan::Checks::liveness), and the rules by which services
/// recover. Each is off by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct RecoverySpec {
    /// The time after the faults within which each kind of operation must succeed again.
    pub within: Option<Duration>,
    /// Whether each live member must reach the entries from before the faults ended.
    pub catch_up: bool,
    /// The most bytes that a node's files may have at the end.
    pub space: Option<u64>,
    /// The least length of the quiet tail, if the run is to end as soon as it meets all demands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_after: Option<Duration>,
    /// Whether [`ends_after`](Self::ends_after) also ends a load that final reads follow.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ends_load: bool,
    /// Whether the load outlasts its time until a write is acknowledged.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_write: bool,
    /// Whether each service must stay up for some time after the faults.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stays_up: bool,
    /// Whether the system may ask for a quiet period during the load.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub grants_quiet: bool,
    /// Whether each replica pauses in turn after the faults, while the others must make progress.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub redundancy: bool,
}
