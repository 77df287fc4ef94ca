//! Services and their processes, as data. Each text is a [template](super::template).

use std::collections::BTreeMap;

use contract::NodeId;

use crate::spec::{CommandSpec, NodeCommands};

/// Nodes that run the same processes.
pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) replicas: Replicas,
    /// Each starts when the one before it is ready.
    pub(crate) processes: Vec<Process>,
    /// The variables of all its processes.
    pub(crate) environment: BTreeMap<String, String>,
    /// The content of files, by their paths.
    pub(crate) files: BTreeMap<String, String>,
}

/// The nodes of a service. Shrinking changes the number of nodes, so one service takes all that are left.
pub(crate) enum Replicas {
    Only(Vec<NodeId>),
    AllBut(Vec<NodeId>),
}

pub(crate) struct Process {
    /// The program with its arguments, in each of its versions.
    pub(crate) versions: Vec<String>,
    pub(crate) stage: Stage,
    pub(crate) readiness: Readiness,
    pub(crate) exit: ExpectedExit,
    /// Whether the clients' protocol may take its standard input and output.
    pub(crate) is_main: bool,
}

/// The part of a boot in which a process starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Only on an empty disk, which is synced afterwards.
    SetUp,
    /// At each boot, after the set-up.
    Serving,
}

/// The event after which the next process may start.
#[derive(Clone, Copy)]
pub(crate) enum Readiness {
    Start,
    Exit,
}

/// Any other exit of a process stops its node.
#[derive(Clone, Copy)]
pub(crate) enum ExpectedExit {
    Never,
    Success,
}

impl Service {
    /// Translates the keys of `[cluster]`. A node with keys of its own is a service of its own.
    pub(crate) fn all_of(commands: &CommandSpec) -> Vec<Self> {
        let special = commands.of_nodes.keys().copied().map(NodeId).collect();
        let mut services = vec![Self::new("cluster".to_owned(), Replicas::AllBut(special), &commands.usual)];
        for (number, own) in &commands.of_nodes {
            let node = NodeId(*number);
            services.push(Self::new(node.to_string(), Replicas::Only(vec![node]), own));
        }
        services
    }

    fn new(name: String, replicas: Replicas, commands: &NodeCommands) -> Self {
        let NodeCommands { versions, setup, beside, environment, files } = commands.clone();
        let mut processes = Vec::from_iter(setup.into_iter().map(Process::set_up));
        processes.push(Process { is_main: true, ..Process::server(versions) });
        processes.extend(beside.into_iter().map(|command| Process::server(vec![command])));
        Self { name, replicas, processes, environment, files }
    }
}

impl Replicas {
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        match self {
            Self::Only(nodes) => nodes.contains(&node),
            Self::AllBut(nodes) => !nodes.contains(&node),
        }
    }
}

impl Process {
    fn set_up(command: String) -> Self {
        Self {
            versions: vec![command],
            stage: Stage::SetUp,
            readiness: Readiness::Exit,
            exit: ExpectedExit::Success,
            is_main: false,
        }
    }

    fn server(versions: Vec<String>) -> Self {
        Self {
            versions,
            stage: Stage::Serving,
            readiness: Readiness::Start,
            exit: ExpectedExit::Never,
            is_main: false,
        }
    }

    /// A process with fewer versions than others stays at its last.
    pub(crate) fn command(&self, version: usize) -> &str {
        &self.versions[version.min(self.versions.len() - 1)]
    }
}
