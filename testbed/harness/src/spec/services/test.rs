//! The user's own test. `docs/guides/own-tests.md` describes the scenario's keys.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::ContainerSpec;

/// Commands that test the services, from a machine of their own.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TestSpec {
    /// That machine. It is the last node.
    pub node: NodeId,
    /// These run in order, before the load.
    pub first: Vec<String>,
    /// These run at the same time, during the load.
    pub run: Vec<String>,
    /// These run in order, when the services have recovered.
    pub finally: Vec<String>,
    /// Its success shows progress to the check of [redundancy](crate::spec::RecoverySpec::redundancy).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// A folder of commands with Antithesis's names, relative to the scenario's.
    pub folder: Option<String>,
    /// How many processes of each `run`, or how many drivers of the folder, run at once.
    pub copies: u16,
    /// Whether a `run` starts again when it has ended.
    pub repeats: bool,
    /// The mean pause before a command starts again.
    pub pause: Duration,
    /// The longest that a command may run outside the load.
    pub timeout: Duration,
    /// The name of the model that judges the history which the commands print.
    pub history: Option<String>,
    /// The variables of all its commands.
    pub environment: BTreeMap<String, String>,
    /// The content of files, by their paths.
    pub files: BTreeMap<String, String>,
    /// Whether faults strike only the machine's network.
    pub is_spared: bool,
    /// The image of its machine. Without one, it sees the host's files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container: Option<ContainerSpec>,
    /// The name of its user, if it has no image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The only template of the services that runs. Without it, each run draws one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// Whether a `run` may get time to end even if something else checks the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_run: bool,
    /// Whether a `run` that a fault has interrupted runs again to its end, even after the load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resumes_run: bool,
    /// The folder of the host in which its commands start, from the scenario's. Without it, they start in an empty one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub working_folder: Option<String>,
    /// Whether a `run` fails if it takes longer than [`timeout`](Self::timeout).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub limits_run: bool,
}

impl TestSpec {
    /// The name of its machine.
    pub const NAME: &'static str = "test";

    /// Whether its machine runs nothing, because all commands are those of the services' templates.
    pub(crate) fn is_idle(&self) -> bool {
        self.commands().next().is_none() && self.folder.is_none()
    }

    /// Its commands, without those of its folder.
    pub fn commands(&self) -> impl Iterator<Item = &String> {
        self.first.iter().chain(&self.run).chain(&self.finally).chain(&self.progress)
    }
}
