//! The order in which a client tries the nodes.

use contract::{ClientId, NodeId};

use crate::spec::RunSpec;

/// The nodes that clients talk to.
pub struct NodeRing(Vec<NodeId>);

impl NodeRing {
    /// The nodes that the clients of a run talk to.
    pub fn of(spec: &RunSpec) -> Self {
        Self(spec.served_nodes())
    }

    /// All of them, in order.
    pub fn all(&self) -> &[NodeId] {
        &self.0
    }

    /// The node that a client tries first.
    pub fn first_of(&self, client: ClientId) -> NodeId {
        self.0[client.slot() % self.0.len()]
    }

    /// The node to try after this one.
    pub fn after(&self, node: NodeId) -> NodeId {
        self.0.iter().copied().find(|next| *next > node).unwrap_or(self.0[0])
    }

    pub(super) fn starting_with_that_of(mut self, client: ClientId) -> Vec<NodeId> {
        let first = client.slot() % self.0.len();
        self.0.rotate_left(first);
        self.0
    }
}
