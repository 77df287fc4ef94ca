//! The things that a violation is about, as data.

use std::collections::BTreeSet;

use contract::{NodeId, OpId, Time};
use serde::{Deserialize, Serialize};

/// The things that a [`Violation`](super::Violation) is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Subjects {
    /// The nodes that it accuses.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub nodes: BTreeSet<NodeId>,
    /// The operations that show it, if the history of an object does.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub operations: BTreeSet<OpId>,
    /// The last lines of the commands that it concerns, in the programs' own words.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// The places in the stack of a command's fatal error, in the program's own words.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
    /// The words of that error that were also in the commands' latest messages. They may be names.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub message_words: BTreeSet<String>,
    /// The situations of `cluster.output.sometimes` that the run has reached.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub situations: BTreeSet<String>,
    /// The losses on commands' disks that may have caused it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<DataLoss>,
    /// The keys on which the transactions of an anomaly meet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contested: Option<ContestedKeys>,
}

/// The keys that one transaction of an anomaly writes and another uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ContestedKeys {
    /// Whether they name lists. Otherwise they name registers.
    pub are_lists: bool,
    /// Their numbers in the history.
    pub numbers: BTreeSet<u64>,
    /// The last return of those transactions.
    pub until: Time,
}

impl Subjects {
    /// Whether it names nothing.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Data that a node lost when it went down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DataLoss {
    /// The node.
    pub node: NodeId,
    /// When it went down.
    pub at: Time,
    /// Why the data was not durable.
    pub cause: LossCause,
    /// The file's path on the node, unless the data was in no file.
    pub path: Option<String>,
    /// The offset in the file, if a write was lost.
    pub offset: Option<u64>,
    /// Whether the data held a value whose write a node had acknowledged.
    pub is_acknowledged: bool,
}

impl DataLoss {
    /// A loss so far as it is known when its node goes down. An acknowledgement may still be on its way.
    pub fn new(node: NodeId, at: Time, cause: LossCause, path: Option<String>) -> Self {
        Self { node, at, cause, path, offset: None, is_acknowledged: false }
    }
}

/// Why data was not durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum LossCause {
    /// It was written to no file.
    NoWrite,
    /// No sync followed its write.
    NoSync,
    /// Its sync had not finished.
    UnfinishedSync,
    /// Its sync had failed.
    FailedSync,
    /// Its file's folder was not synced, so the file vanished.
    UnsyncedCreation,
    /// The folder of a removed file was not synced, so the file came back.
    UnsyncedRemoval,
}
