//! The places of nodes: their zones, their disks and the faults that name them.

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::RunSpec;

/// One of the scenario's nodes. A run may give it another number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Place {
    /// The node's number in the scenario.
    pub listed_as: NodeId,
    /// The name of its zone, if zones have names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

impl Place {
    /// Creates one from its fields.
    pub fn new(listed_as: NodeId, zone: Option<String>) -> Self {
        Self { listed_as, zone }
    }
}

impl RunSpec {
    /// The place of one of the run's nodes.
    pub fn place_of(&self, node: NodeId) -> Place {
        self.places.get(node.slot()).cloned().unwrap_or(Place::new(node, None))
    }
}
