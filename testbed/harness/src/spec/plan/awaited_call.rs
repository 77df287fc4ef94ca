//! The system calls for which a timed fault can wait.

use serde::{Deserialize, Serialize};
use sim::fault::FileCall;

use super::Kind;

/// The call of a command before which a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AwaitedCall {
    /// The next call of this kind.
    Next(FileCall),
    /// A random call that the fault can affect. A step that the node takes rarely is as likely as a frequent one.
    Rare,
    /// The call that the fault can affect after so many others. It may lie in the middle of a burst.
    After(u32),
}

impl AwaitedCall {
    /// All that a scenario can name.
    pub fn all() -> impl Iterator<Item = Self> {
        FileCall::ALL.iter().copied().map(Self::Next).chain([Self::Rare])
    }

    /// Its name in scenarios.
    pub fn name(self) -> &'static str {
        match self {
            Self::Next(call) => call.name(),
            Self::Rare => "rare",
            Self::After(_) => "later",
        }
    }

    /// Whether a fault of this kind may strike before the call.
    pub fn admits(self, kind: Kind, call: FileCall) -> bool {
        match (self, kind) {
            (Self::Next(awaited), _) => awaited == call,
            (_, Kind::SyncError) => matches!(call, FileCall::Sync | FileCall::SyncFolder),
            (_, Kind::IoError) => call == FileCall::Write,
            (_, Kind::NoSpace) => matches!(call, FileCall::Write | FileCall::Resize),
            _ => true,
        }
    }
}
