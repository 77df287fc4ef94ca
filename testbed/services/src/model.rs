//! Services and their processes, as data. Each text is a [template](super::template).

use std::collections::BTreeMap;

use contract::NodeId;

use harness::spec::{CommandSpec, ExitPolicy, NodeCommands, OutputPatterns, ServiceSpec, TestSpec};

/// Nodes that run the same processes.
pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) replicas: Replicas,
    /// They start in this order.
    pub(crate) processes: Vec<Process>,
    /// The variables of all its processes.
    pub(crate) environment: BTreeMap<String, String>,
    /// The content of files, by their paths.
    pub(crate) files: BTreeMap<String, String>,
    /// When its nodes are ready, and how they stop.
    pub(crate) rules: ServiceSpec,
    /// Whether the scenario has a table `[service.NAME]` for it.
    pub(crate) is_named: bool,
    /// Whether its processes write to a terminal. With a pipe, their lines may wait in a buffer.
    pub(crate) has_terminal: bool,
    /// Whether its health is watched from each boot on. Otherwise that happens only after a graceful stop.
    pub(crate) is_probed: bool,
}

/// The nodes of a service. Shrinking changes the number of nodes, so one service takes all that are left.
pub(crate) enum Replicas {
    Only(Vec<NodeId>),
    /// All that no earlier service has.
    Rest,
}

pub(crate) struct Process {
    /// The program with its arguments, in each of its versions.
    pub(crate) versions: Vec<String>,
    /// The words that follow them at the node's first start.
    first_flags: Option<String>,
    /// It replaces the container's.
    pub(crate) user: Option<String>,
    pub(crate) stage: Stage,
    pub(crate) on_exit: ExitPolicy,
    /// Whether the clients' protocol may take its standard input and output.
    pub(crate) is_main: bool,
}

/// The part of a boot in which a process starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Only on an empty disk, which is synced afterwards. Each process ends before the next starts.
    SetUp,
    /// At each boot, after the set-up.
    Serving,
    /// At each boot, after those. Each process ends before the next starts.
    PostStart,
}

impl Service {
    /// Translates the tables of a scenario. A node with keys of its own is a service of its own, and so is the test's.
    pub(crate) fn all_of(commands: &CommandSpec) -> Vec<Self> {
        let mut services = Vec::from_iter(commands.test.as_ref().map(Self::of_test));
        for (rules, nodes) in commands.placed_services() {
            for (number, node) in (1..).zip(nodes) {
                let own = rules.of_replica(number);
                services.push(Self::new(rules.name.clone(), Replicas::Only(vec![node]), own, rules.clone()));
            }
        }
        if commands.services.is_empty() && commands.fixed_nodes() != Some(1) {
            for (number, own) in &commands.of_nodes {
                let node = NodeId(*number);
                services.push(Self::of_cluster(node.to_string(), Replicas::Only(vec![node]), own, commands));
            }
            services.push(Self::of_cluster("cluster".to_owned(), Replicas::Rest, &commands.usual, commands));
        }
        services
    }

    /// The table `[cluster]` is a service with these differences.
    fn of_cluster(name: String, replicas: Replicas, own: &NodeCommands, commands: &CommandSpec) -> Self {
        let mut rules = ServiceSpec::default();
        rules.ready_within = ServiceSpec::READY_WITHIN;
        rules.stop_timeout = ServiceSpec::STOP_TIMEOUT;
        rules.ready = commands.ready.clone().unwrap_or_default();
        rules.state.clone_from(&commands.state);
        let has_test = commands.test.is_some();
        Self {
            is_named: false,
            // A terminal changes the output of some programs. So a cluster gets one only if its lines have a meaning.
            has_terminal: has_test || has_patterns(&commands.output) || rules.ready.output.is_some(),
            is_probed: has_test || commands.ready.is_some(),
            ..Self::new(name, replicas, own, rules)
        }
    }

    fn new(name: String, replicas: Replicas, commands: &NodeCommands, rules: ServiceSpec) -> Self {
        let NodeCommands { versions, setup, beside, environment, files, first_flags, .. } = commands.clone();
        let mut processes = Vec::from_iter(setup.into_iter().map(Process::set_up));
        processes.push(Process {
            is_main: true,
            first_flags,
            on_exit: rules.on_exit,
            ..Process::server(versions)
        });
        processes.extend(beside.into_iter().map(|command| Process::server(vec![command])));
        processes.extend(rules.post_start.iter().map(|hook| Process {
            user: hook.user.clone(),
            stage: Stage::PostStart,
            ..Process::set_up(hook.command.clone())
        }));
        Self {
            name,
            replicas,
            processes,
            environment,
            files,
            rules,
            is_named: true,
            has_terminal: true,
            is_probed: true,
        }
    }

    pub(crate) fn has_set_up(&self) -> bool {
        self.processes.iter().any(|process| process.stage == Stage::SetUp)
    }

    /// The test starts its processes itself.
    fn of_test(test: &TestSpec) -> Self {
        let mut rules = ServiceSpec::default();
        rules.user.clone_from(&test.user);
        Self {
            name: TestSpec::NAME.to_owned(),
            replicas: Replicas::Only(vec![test.node]),
            processes: Vec::new(),
            environment: test.environment.clone(),
            files: test.files.clone(),
            rules,
            is_named: false,
            has_terminal: true,
            is_probed: false,
        }
    }
}

/// Whether a line of output may affect the run.
pub(crate) fn has_patterns(
    OutputPatterns { leader, follower, fail, sometimes, .. }: &OutputPatterns,
) -> bool {
    leader.is_some() || follower.is_some() || !fail.is_empty() || !sometimes.is_empty()
}

impl Replicas {
    pub(crate) fn contains(&self, node: NodeId) -> bool {
        match self {
            Self::Only(nodes) => nodes.contains(&node),
            Self::Rest => true,
        }
    }
}

impl Process {
    fn set_up(command: String) -> Self {
        Self { stage: Stage::SetUp, on_exit: ExitPolicy::MaySucceed, ..Self::server(vec![command]) }
    }

    fn server(versions: Vec<String>) -> Self {
        Self {
            versions,
            first_flags: None,
            user: None,
            stage: Stage::Serving,
            on_exit: ExitPolicy::Never,
            is_main: false,
        }
    }

    /// A process with fewer versions than others stays at its last.
    pub(crate) fn command(&self, version: usize, is_first_start: bool) -> String {
        let command = &self.versions[version.min(self.versions.len() - 1)];
        match &self.first_flags {
            Some(flags) if is_first_start => format!("{command} {flags}"),
            _ => command.clone(),
        }
    }
}
