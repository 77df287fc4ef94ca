//! A change that a node lost when it went down, and the sync that it lacked.

use contract::kv::Op;
use contract::{NodeId, Time};
use serde::{Deserialize, Serialize};
use timeline::{Sentence, sentence};

use super::{DataLoss, LossCause};

/// A change that a node lost when it went down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LostWrite {
    /// The node.
    pub node: NodeId,
    /// When it went down.
    pub at: Time,
    /// The change.
    pub undone: Undone,
    /// The client's operation whose value the change held, if any.
    pub operation: Option<Op>,
    /// When a node acknowledged that operation.
    pub acknowledged: Option<Time>,
    /// When the node then read that part of the file, or looked for that name.
    #[serde(default)]
    pub read_at: Option<Time>,
    /// Whether the node lost power in the reboot that follows its exit on a disk error, and not in a fault of its own.
    #[serde(default)]
    pub is_of_reboot: bool,
}

/// The kinds of lost changes. Paths are those that the node sees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Undone {
    /// A write to a file.
    Write {
        /// The file.
        path: String,
        /// The offset, in bytes.
        offset: u64,
        /// The length.
        bytes: usize,
        /// When the node wrote.
        at: Time,
        /// The first sync after that.
        sync: SyncState,
    },
    /// The creation of a file.
    Creation {
        /// The file.
        path: String,
        /// Whether a sync of the file would have kept its name too, as on ext4.
        file_sync_suffices: bool,
    },
    /// The replacement of the file with this path by a new one.
    Replacement(String),
    /// A rename.
    Rename {
        /// The name that came back.
        from: String,
        /// The name that vanished.
        to: String,
    },
    /// The removal of the name with this path.
    Removal(String),
    /// A value that the node held only in memory.
    Unwritten {
        /// Whether the node lost power. Otherwise it was killed.
        lost_power: bool,
    },
}

/// The first sync after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SyncState {
    /// None has followed.
    None,
    /// Only syncs of other ranges have followed, the latest at this time.
    Missed(Time),
    /// It began at this time, and has not finished.
    Began(Time),
    /// It failed at this time. Linux then marks the pages clean, so no later sync writes them.
    Failed(Time),
}

impl SyncState {
    /// Why a write in this state is not durable.
    pub fn cause(self) -> LossCause {
        match self {
            Self::None | Self::Missed(_) => LossCause::NoSync,
            Self::Began(_) => LossCause::UnfinishedSync,
            Self::Failed(_) => LossCause::FailedSync,
        }
    }

    fn when_power_failed(self, loss: Sentence) -> Sentence {
        match self {
            Self::None => sentence!("no fsync of that file followed before {loss}", loss),
            Self::Missed(at) => sentence!("the sync at {at} covered another range, and {loss}", at, loss),
            Self::Began(at) => {
                sentence!("the fsync of that file began at {at}, but had not finished when {loss}", at, loss)
            }
            Self::Failed(at) => sentence!("the fsync of that file failed at {at}, and {loss}", at, loss),
        }
    }
}

impl LostWrite {
    /// A loss that concerns no client's operation.
    pub fn new(node: NodeId, at: Time, undone: Undone) -> Self {
        Self { node, at, undone, operation: None, acknowledged: None, read_at: None, is_of_reboot: false }
    }

    /// The loss as a subject of a violation.
    pub fn data_loss(&self) -> DataLoss {
        let (cause, path, offset) = match &self.undone {
            Undone::Write { path, offset, sync, .. } => (sync.cause(), Some(path), Some(*offset)),
            Undone::Creation { path, .. } | Undone::Replacement(path) => {
                (LossCause::UnsyncedCreation, Some(path), None)
            }
            Undone::Rename { from: path, .. } | Undone::Removal(path) => {
                (LossCause::UnsyncedRemoval, Some(path), None)
            }
            Undone::Unwritten { .. } => (LossCause::NoWrite, None, None),
        };
        let is_acknowledged = self.acknowledged.is_some();
        DataLoss { node: self.node, at: self.at, cause, path: path.cloned(), offset, is_acknowledged }
    }

    /// The whole loss in one sentence, for a [clue](timeline::Clue).
    pub fn sentence(&self) -> Sentence {
        sentence!("{heading} {steps}", heading = self.heading(), steps = Sentence::join(self.steps(), "; "))
    }

    pub(super) fn heading(&self) -> Sentence {
        match (&self.operation, self.acknowledged, self.read_at) {
            (Some(op), Some(at), _) => sentence!("{op} was acknowledged at {at}, and then lost:", op, at),
            // A node may lose a value that it has not acknowledged, so the read says more.
            (.., Some(at)) => {
                sentence!("at {at}, {node} read what a power loss had undone:", at, node = self.node)
            }
            (Some(op), None, None) => sentence!("the value of {op} was lost:", op),
            (None, _, None) => "a power loss undid this:".into(),
        }
    }

    /// What the node did, and why that did not last.
    pub(super) fn steps(&self) -> [Sentence; 2] {
        let Self { node, at, .. } = *self;
        let occasion = if self.is_of_reboot { ", in the reboot after its exit on a disk error" } else { "" };
        let loss = sentence!("{node} lost power at {at}{occasion}", node, at);
        let undone = |result: &str, change: &str, synced: &str| {
            sentence!("{result} after {loss}: {change} needs an fsync of {synced}", loss = loss.clone())
        };
        match &self.undone {
            Undone::Write { path, offset, bytes, at: written, sync } => [
                sentence!(
                    "{node} wrote {bytes} {unit} to {path} at offset {offset}, at {written}",
                    unit = if *bytes == 1 { "byte" } else { "bytes" },
                    node,
                    written
                ),
                sync.when_power_failed(loss),
            ],
            Undone::Creation { path, file_sync_suffices } => {
                let synced = if *file_sync_suffices { "its file or its folder" } else { "its folder" };
                [
                    sentence!("{node} had created {path}", node),
                    undone("that name was gone", "a new name", synced),
                ]
            }
            Undone::Replacement(path) => [
                sentence!("{node} had replaced {path} with a new file", node),
                undone("the old file was back", "a replacement", "its folder"),
            ],
            Undone::Rename { from, to } => [
                sentence!("{node} had renamed {from} to {to}", node),
                undone("the old name was back", "a rename", "its folder"),
            ],
            Undone::Removal(path) => [
                sentence!("{node} had removed or renamed {path}", node),
                undone("that name was back", "a removal", "its folder"),
            ],
            Undone::Unwritten { lost_power } => {
                let how = if *lost_power { "lost power" } else { "was killed" };
                [
                    sentence!("{node} had written that value to no file when it {how} at {at}", node, at),
                    "so both the write and its fsync were missing".into(),
                ]
            }
        }
    }
}
