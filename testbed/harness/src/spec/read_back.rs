//! The reads that look for lost writes. Each is off by default.

use serde::{Deserialize, Serialize};

/// When clients read the keys that they have written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ReadBackSpec {
    /// After a node has stopped or started, before a key is written again.
    pub after_restarts: bool,
    /// After a new leader has taken over, through that node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub after_failovers: bool,
    /// After the load, through every node.
    pub at_end: bool,
    /// Whether those reads wait while another client may still get the run's first acknowledgement.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_writes: bool,
}
