//! The commands that a run's nodes execute, and the way in which clients talk to them.
//!
//! Each text here is a template with placeholders. `docs/guides/binaries.md` describes the scenario's keys.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use bundle::Host;
use serde::{Deserialize, Serialize};

use super::{ClientProtocol, OperatorSpec, Probe, ServiceSpec, ShelfSpec, TestSpec, VariableSpec};

/// Unmodified programs as the system under test.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CommandSpec {
    /// The folder of the scenario's file. Guests may read it.
    pub folder: PathBuf,
    /// The machine whose files the commands read: this one, or that of a bundle.
    #[serde(skip)]
    pub host: Host,
    /// Whether the listings near that folder omit Seedbed's own output. See [`CommandSpec::use_live_host`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hides_own_output: bool,
    /// The command that installs a missing program.
    pub install: Option<String>,
    /// The commands of a node that has none of its own.
    pub usual: NodeCommands,
    /// The commands of single nodes, by their numbers.
    pub of_nodes: BTreeMap<u16, NodeCommands>,
    /// If given, the load waits until each of those nodes passes this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<Probe>,
    /// The [state](ServiceSpec::state) of each of those nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The clients.
    pub client: ClientSpec,
    /// The meaning of the nodes' output.
    pub output: OutputPatterns,
    /// The named services. If there are any, their replicas are the nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceSpec>,
    /// The user's own test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<TestSpec>,
    /// The operator's commands, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub operators: BTreeMap<String, OperatorSpec>,
    /// The time within which a guest must send Antithesis's `setup_complete`. The load waits for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setup_within: Option<Duration>,
    /// The system of the shelf whose programs come before the `PATH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shelf: Option<ShelfSpec>,
    /// The placeholders whose values come from the user's environment.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, VariableSpec>,
}

impl CommandSpec {
    /// Makes it read this machine's files, as its folder and its settings demand.
    pub fn use_live_host(&mut self) {
        self.host =
            if self.hides_own_output { Host::hiding_output_near(&self.folder) } else { Host::default() };
    }

    /// The commands of the node with this number.
    pub fn of_node(&self, number: u16) -> &NodeCommands {
        self.of_nodes.get(&number).unwrap_or(&self.usual)
    }

    fn all_nodes(&self) -> impl Iterator<Item = &NodeCommands> {
        let replicas =
            self.services.iter().flat_map(|it| [&it.usual].into_iter().chain(it.of_replicas.values()));
        [&self.usual].into_iter().chain(self.of_nodes.values()).chain(replicas)
    }

    /// Whether the load waits for servers to become ready.
    pub fn awaits_servers(&self) -> bool {
        !self.services.is_empty() || self.ready.is_some()
    }

    /// The probes of the services, or that of the cluster.
    pub fn probes(&self) -> impl Iterator<Item = &Probe> {
        self.services.iter().flat_map(|service| [&service.ready, &service.healthy]).chain(&self.ready)
    }

    /// Whether the test runs commands that the services hold.
    pub fn has_templates(&self) -> bool {
        self.services.iter().any(|service| service.has_templates)
    }

    /// The most versions that any node has.
    pub fn versions(&self) -> usize {
        self.all_nodes().map(|node| node.versions.len()).max().unwrap_or(0).max(self.test.iter().len())
    }

    /// Every command that a run may execute, but for those in the [test's folder](TestSpec::folder).
    pub fn commands(&self) -> impl Iterator<Item = &String> {
        self.all_nodes()
            .flat_map(NodeCommands::commands)
            .chain(self.services.iter().flat_map(ServiceSpec::steps))
            .chain(self.ready.iter().flat_map(|probe| &probe.command))
            .chain(&self.state)
            .chain(self.test.iter().flat_map(TestSpec::commands))
            .chain(self.operators.values().map(|operator| &operator.command))
            .chain(&self.client.command)
    }

    /// Every variable and every file. They can make a harmless command do anything.
    pub fn variables_and_files(&self) -> impl Iterator<Item = (&String, &String)> {
        let of_test = self.test.iter().flat_map(|test| test.environment.iter().chain(&test.files));
        self.all_nodes().flat_map(|node| node.environment.iter().chain(&node.files)).chain(of_test)
    }

    /// The words that some command gets at its first start.
    pub fn first_flags(&self) -> impl Iterator<Item = &String> {
        self.all_nodes().filter_map(|node| node.first_flags.as_ref())
    }
}

/// The processes of one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeCommands {
    /// The main command, in each of its versions.
    pub versions: Vec<String>,
    /// These run in order on an empty disk.
    pub setup: Vec<String>,
    /// These run beside the main command.
    pub beside: Vec<String>,
    /// The variables of all its commands.
    pub environment: BTreeMap<String, String>,
    /// The content of files, by their paths.
    pub files: BTreeMap<String, String>,
    /// The words that follow the main command at its first start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_flags: Option<String>,
}

impl NodeCommands {
    /// Its commands of all kinds.
    pub fn commands(&self) -> impl Iterator<Item = &String> {
        self.setup.iter().chain(&self.versions).chain(&self.beside)
    }
}

/// The clients of commands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClientSpec {
    /// The protocol.
    pub speaks: ClientProtocol,
    /// The nodes' port, or 0.
    pub port: u16,
    /// The process of each client, with [`ClientProtocol::Lines`].
    pub command: Option<String>,
    /// The HTTP request of each operation, by its name. `create` is a `cas` that expects a missing key.
    pub requests: BTreeMap<String, HttpRequest>,
    /// The further headers of every HTTP request.
    pub headers: BTreeMap<String, String>,
    /// Whether HTTP carries keys and values in Base64.
    pub is_base64: bool,
    /// The service that the clients talk to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
}

/// The HTTP request of one operation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HttpRequest {
    /// The method and the path, as in `GET /keys/{key}`.
    pub request: String,
    /// The body.
    pub body: String,
    /// The JSON path of the result in the response, as in `kvs.0.value`. Without it, the body is the result.
    pub result: Option<String>,
}

/// Regular expressions for the lines of a node's output.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OutputPatterns {
    /// The node leads. The first group, if there is one, is the term.
    pub leader: Option<String>,
    /// The node no longer leads.
    pub follower: Option<String>,
    /// The run fails.
    pub fail: Vec<String>,
    /// A situation is reached, by its name.
    pub sometimes: BTreeMap<String, String>,
    /// Whether the states that nodes publish must become equal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub converges: bool,
}
