//! The system under test, and the layout of its nodes.

use std::fmt;

use contract::{Membership, NodeId};
use serde::{Deserialize, Serialize};
use timeline::NodeNames;

use super::plan::Kind;
use super::{ClientProtocol, CommandSpec, FaultDetails, RunSpec, ServiceKind, is_default};

/// The protocol or the program that the nodes run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SystemSpec {
    /// The registered name of the protocol, or of the program's first version.
    pub name: String,
    /// The registered names of the program's later versions, in order of upgrade.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub later_versions: Vec<String>,
    /// The system's own options.
    pub options: serde_json::Value,
    /// The commands, if the nodes run unmodified programs. The options are then placeholders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commands: Option<Box<CommandSpec>>,
    /// The service that a protocol replicates, unless the run has transactions.
    #[serde(default, skip_serializing_if = "is_default")]
    pub service: ServiceKind,
}

/// All that the harness asks of a system's own part of the spec. By default, all nodes are alike.
pub(crate) trait Layout {
    /// The names of the nodes.
    fn names(&self) -> NodeNames {
        NodeNames::default()
    }

    /// The system's name for people, given its registered versions.
    fn title(&self, versions: &[&str]) -> String {
        versions.join(", ")
    }

    /// Whether the load waits for a start-up.
    fn has_start_up(&self) -> bool {
        false
    }

    /// Whether the replicas' states are compared after the load.
    fn compares_states(&self) -> bool {
        false
    }

    /// The wire protocol of the clients. `None` if the system brings clients of its own.
    fn wire_protocol(&self) -> Option<ClientProtocol> {
        None
    }

    /// The nodes that clients talk to, of `all` nodes.
    fn served_nodes(&self, all: u16) -> Vec<NodeId> {
        (1..=all).map(NodeId).collect()
    }

    /// The groups of nodes that hold the same data. `None` if the founders are the only group.
    fn replica_groups(&self, _all: u16) -> Option<Vec<Membership>> {
        None
    }

    /// Whether a fault of this kind leaves a node alone.
    fn spares(&self, _node: NodeId, _kind: Kind, _details: &FaultDetails) -> bool {
        false
    }
}

/// The layout of built-in clusters and of Rust programs.
struct EqualNodes;

impl Layout for EqualNodes {}

impl SystemSpec {
    /// A system with one version.
    pub fn new(name: impl Into<String>, options: serde_json::Value) -> Self {
        Self {
            name: name.into(),
            later_versions: Vec::new(),
            options,
            commands: None,
            service: ServiceKind::Kv,
        }
    }

    /// The names of all versions, the first one first.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        [&self.name].into_iter().chain(&self.later_versions).map(String::as_str)
    }

    /// The only place where the harness's questions meet a system's own part.
    pub(crate) fn layout(&self) -> &dyn Layout {
        self.commands.as_deref().map_or(&EqualNodes, |commands| commands)
    }
}

impl fmt::Display for SystemSpec {
    /// Lists the names of all versions or of all services, or names the program of a command.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.layout().title(&Vec::from_iter(self.names())))
    }
}

impl RunSpec {
    /// The names of the nodes.
    pub fn node_names(&self) -> NodeNames {
        self.system.layout().names()
    }

    /// Whether the load waits for services to become ready, for a test's first commands, or for the preload.
    pub fn has_start_up(&self) -> bool {
        self.system.layout().has_start_up() || self.starts_loaded()
    }

    pub(crate) fn speaks(&self, protocol: ClientProtocol) -> bool {
        self.system.layout().wire_protocol() == Some(protocol)
    }

    /// The nodes that clients talk to, in order.
    pub fn served_nodes(&self) -> Vec<NodeId> {
        self.system.layout().served_nodes(self.world.nodes)
    }

    /// The groups of nodes that hold the same data. Each must keep a quorum of its disks.
    pub(crate) fn replica_groups(&self) -> Vec<Membership> {
        self.system.layout().replica_groups(self.world.nodes).unwrap_or_else(|| vec![self.founders()])
    }
}
