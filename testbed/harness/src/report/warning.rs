//! The ways in which a run tests less than its scenario suggests.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};
use timeline::{Sentence, sentence};

/// A fact that weakens a pass.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RunWarning {
    /// Clients tried this node, and it never answered.
    SilentNode(NodeId),
    /// The listed fault with this name never fired.
    IdleFault(String),
    /// Writes were to be read back, but their workload has no reads.
    NoReads,
    /// The run has no client, no test, no assertion and no pattern of output.
    NoChecks,
    /// No fault struck during the test's `run`. It may have ended too soon.
    RunWithoutFaults,
    /// A listed fault was to stall threads, but none came to one of its places.
    NoStall,
    /// A program failed only because it saw breakpoints in its code, so the run was repeated without any.
    SeesBreakpoints,
    /// The container with this name has exited with status 0, and is no job.
    ExitedContainer(String),
}

impl RunWarning {
    /// The warning in words.
    pub fn sentence(&self) -> Sentence {
        match self {
            Self::SilentNode(node) => sentence!("{node} never answered a client", node),
            Self::IdleFault(name) => sentence!("the fault `{name}` never fired"),
            Self::ExitedContainer(name) => {
                sentence!("{name} exited with status 0; `exits = false` makes that a finding")
            }
            Self::NoReads => "the workload has no reads, so a lost write cannot show".into(),
            Self::RunWithoutFaults => "no fault struck during the test".into(),
            Self::NoStall => "no thread stalled, because none came to a place for stalls".into(),
            Self::SeesBreakpoints => {
                "a program reads its own code, so this run had no stalls and no coverage".into()
            }
            Self::NoChecks => "only exits were checked; add a [test], a client or assertions".into(),
        }
    }
}

impl fmt::Display for RunWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sentence().fmt(f)
    }
}
