//! Named services, and their operator's commands. `docs/reference/services.md` describes the scenario's keys.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{ContainerSpec, NodeCommands};
use crate::spec::FaultDetails;
use crate::spec::plan::Kind;

/// Nodes that have one name, and start together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServiceSpec {
    /// Its replicas are `NAME-1`, `NAME-2` and so on.
    pub name: String,
    /// The number of its nodes.
    pub replicas: u16,
    /// The commands of a replica that has none of its own.
    pub usual: NodeCommands,
    /// The commands of single replicas, by their numbers.
    pub of_replicas: BTreeMap<u16, NodeCommands>,
    /// The services that are healthy before this one first starts.
    pub after: Vec<String>,
    /// When a replica is ready.
    pub ready: Probe,
    /// These run in order on the first replica, when all replicas are ready for the first time.
    pub once: Vec<String>,
    /// When a ready replica is healthy. It is tested only after [`once`](Self::once).
    pub healthy: Probe,
    /// A command that prints a replica's own data. At the end of a run, all replicas must come to print the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The time that a replica has to become healthy.
    pub ready_within: Duration,
    /// The meaning of an exit of the main process.
    pub on_exit: ExitPolicy,
    /// The signal of a graceful stop.
    pub stop_signal: SignalName,
    /// The time from that signal to the kill.
    pub stop_timeout: Duration,
    /// Whether no fault targets its replicas.
    pub is_spared: bool,
    /// Whether a minority of its replicas may lose their data.
    pub is_replicated: bool,
    /// The part of its replicas that no fault targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spared_part: Option<SparedPart>,
    /// Its image. Without one, it sees the host's files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<ContainerSpec>,
    /// The host name of its replicas, in place of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// Further names that resolve to its replicas. Each is a template.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The address of its only replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<Ipv4Addr>,
    /// The services that have started before this one first starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after_start: Vec<String>,
    /// These run in order after each start of a replica.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub post_start: Vec<HookSpec>,
    /// Whether the test runs the commands in its [`TEMPLATES`](Self::TEMPLATES).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_templates: bool,
    /// Whether the user trusts it. Faults then only restart it, pause it or strike its network.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dependency: bool,
    /// The TCP ports of each machine's loopback that lead to its first replica.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local_ports: Vec<u16>,
    /// The name of its user, if it has no image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

/// The faults that leave a node alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SparedPart {
    /// Those of its processes, its disk and its clock.
    Machine,
    /// Those of its network.
    Network,
}

impl SparedPart {
    /// Whether faults of this kind are among them.
    pub fn covers(self, kind: Kind) -> bool {
        kind != Kind::Operator && kind.is_of_network() == (self == Self::Network)
    }
}

/// A command that runs beside the main process, and must succeed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HookSpec {
    /// The command.
    pub command: String,
    /// Its user, in place of the container's.
    pub user: Option<String>,
}

impl ServiceSpec {
    /// The usual time for a replica to become healthy.
    pub const READY_WITHIN: Duration = Duration::from_secs(60);
    /// The usual time for a graceful stop. It is that of `docker stop`.
    pub const STOP_TIMEOUT: Duration = Duration::from_secs(10);
    /// The folder of an image that holds folders of test commands (Antithesis's manual, "Test commands").
    pub const TEMPLATES: &str = "/opt/antithesis/test/v1";

    /// The commands of the replica with this number.
    pub fn of_replica(&self, number: u16) -> &NodeCommands {
        self.of_replicas.get(&number).unwrap_or(&self.usual)
    }

    /// Whether a fault of this kind leaves its replicas alone.
    pub fn is_spared_from(&self, kind: Kind, details: &FaultDetails) -> bool {
        use Kind::{Crash, Kill, Pause, RollingRestart, Stop, Upgrade};

        // An operator's command breaks nothing, so it runs on a spared service too.
        if details.is_of_operator(kind) {
            return false;
        }
        // The services' own faults strike replies and look-ups.
        let is_of_network = kind.is_of_network() || kind == Kind::Operator;
        let part = if is_of_network { SparedPart::Network } else { SparedPart::Machine };
        let is_outage =
            is_of_network || matches!(kind, Crash | Kill | Pause | RollingRestart | Stop | Upgrade);
        self.is_spared || self.spared_part == Some(part) || self.is_dependency && !is_outage
    }

    /// Whether it is ready only after its exit.
    pub fn is_job(&self) -> bool {
        self.ready.has_exited || self.healthy.has_exited
    }

    /// Whether it is a container with a health check. As in Docker, an exit ends its health.
    pub fn must_stay_up(&self) -> bool {
        self.container.is_some()
            && !self.is_job()
            && (self.ready.command.is_some() || self.ready.port.is_some())
    }

    /// Its commands beside those of its replicas.
    pub fn steps(&self) -> impl Iterator<Item = &String> {
        let hooks = self.post_start.iter().map(|hook| &hook.command);
        let probes = self.ready.command.iter().chain(&self.healthy.command);
        self.once.iter().chain(hooks).chain(probes).chain(&self.state)
    }

    /// The patterns of its probes.
    pub fn awaited_lines(&self) -> impl Iterator<Item = &String> {
        self.ready.output.iter().chain(&self.healthy.output)
    }
}

/// Conditions on a replica. All must hold.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Probe {
    /// It accepts a connection on this port.
    pub port: Option<u16>,
    /// An HTTP request for this path on that port succeeds.
    pub path: Option<String>,
    /// It has printed a line that matches this pattern, since its process started.
    pub output: Option<String>,
    /// This command succeeds on its machine.
    pub command: Option<String>,
    /// Its main process has exited with status 0.
    pub has_exited: bool,
    /// The time for one connection or command, if it is not the usual one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Duration>,
}

/// The meaning of a process's exit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ExitPolicy {
    /// Any exit stops the node.
    #[default]
    Never,
    /// The process may exit with status 0. Any other exit stops the node.
    MaySucceed,
    /// The process may exit with status 0. It starts again after any other exit.
    RestartOnFailure,
    /// The process starts again after any exit.
    RestartAlways,
}

/// A signal that asks a process to end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[non_exhaustive]
pub enum SignalName {
    /// `SIGTERM`.
    #[default]
    Term,
    /// `SIGINT`.
    Int,
    /// `SIGQUIT`.
    Quit,
}

impl SignalName {
    /// Every signal with its name.
    pub const ALL: [(&'static str, Self); 3] =
        [("TERM", Self::Term), ("INT", Self::Int), ("QUIT", Self::Quit)];
}

/// A command that the fault `operator` runs on a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OperatorSpec {
    /// The command.
    pub command: String,
    /// The time after which it is killed.
    pub timeout: Duration,
}
