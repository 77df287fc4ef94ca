//! The settings that keep a run from passing without having tested anything. Each is off by default.

use serde::{Deserialize, Serialize};

/// When clients read the keys that they have written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct ReadBackSpec {
    /// After a node has stopped or started, before a key is written again.
    pub after_restarts: bool,
    /// After the load, through every node.
    pub at_end: bool,
}

/// The things that must have happened in a run that passes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct VacuitySpec {
    /// Whether a run is inconclusive if all its writes fail.
    pub needs_write: bool,
    /// Whether a run is inconclusive if clients try a node and it never answers.
    pub all_nodes_serve: bool,
    /// The names of the faults that the scenario lists. One that never fires gets a warning.
    pub listed_faults: Vec<String>,
}
