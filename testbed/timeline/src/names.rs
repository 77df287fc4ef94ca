//! The names by which people know the nodes.

use contract::{Address, NodeId};
use serde::{Deserialize, Serialize};

/// The name of each node, such as `api-1`. By default nodes are `n1`, `n2` and so on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeNames(Vec<String>);

impl NodeNames {
    /// Takes the names from the first node on.
    pub fn new(names: Vec<String>) -> Self {
        Self(names)
    }

    /// The names from the first node on. It is empty by default.
    pub fn all(&self) -> &[String] {
        &self.0
    }

    /// The name of a node or a client.
    pub fn of(&self, machine: impl Into<Address>) -> String {
        match machine.into() {
            Address::Node(node) => self.given(node.0).map_or_else(|| node.to_string(), str::to_owned),
            client @ Address::Client(_) => client.to_string(),
        }
    }

    /// The node with a given name.
    pub fn find(&self, name: &str) -> Option<NodeId> {
        (1..).map(NodeId).zip(&self.0).find(|(_, known)| *known == name).map(|(node, _)| node)
    }

    /// Whether a node has a name other than its number.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.of(node) != node.to_string()
    }

    pub(crate) fn given(&self, number: u16) -> Option<&str> {
        self.0.get(usize::from(number).checked_sub(1)?).map(String::as_str)
    }
}
