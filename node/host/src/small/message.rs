//! The messages and timers of an adapted protocol.

use std::fmt::{self, Display};

use contract::{Epoch, Mark, SnapshotChunk, WireSize};

/// A protocol message, or one of the adapter's messages for snapshots and read confirmation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message<M> {
    /// The protocol's own message.
    Said {
        /// The message.
        message: M,
        /// Its wire size in bytes.
        size: usize,
    },
    /// A chunk of a snapshot.
    Part {
        /// The sender's epoch.
        epoch: Epoch,
        /// The chunk.
        chunk: SnapshotChunk,
    },
    /// Acknowledges all chunks before `offset`.
    Lacks {
        /// The snapshot.
        snapshot: Mark,
        /// The first missing byte.
        offset: u64,
    },
    /// The sender has everything that the snapshot includes.
    Has {
        /// The snapshot.
        snapshot: Mark,
    },
    /// A leader asks whether the receiver is still in its epoch.
    Confirm {
        /// The leader's epoch.
        epoch: Epoch,
        /// The number of reads that the leader has received.
        round: u64,
    },
    /// The sender is still in the leader's epoch.
    Confirmed {
        /// The epoch from the request.
        epoch: Epoch,
        /// The round from the request.
        round: u64,
    },
}

impl<M: Display> Display for Message<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Said { message, .. } => message.fmt(f),
            Self::Part { epoch, chunk: SnapshotChunk { snapshot, offset, data, .. } } => {
                write!(f, "snapshot {epoch} {snapshot} from {offset} +{}", data.len())
            }
            Self::Lacks { snapshot, offset } => write!(f, "snapshot {snapshot} lacks from {offset}"),
            Self::Has { snapshot } => write!(f, "snapshot {snapshot} has arrived"),
            Self::Confirm { epoch, round } => write!(f, "confirm {epoch} read {round}"),
            Self::Confirmed { epoch, round } => write!(f, "confirmed {epoch} read {round}"),
        }
    }
}

impl<M> WireSize for Message<M> {
    fn wire_size(&self) -> usize {
        match self {
            Self::Said { size, .. } => 1 + size,
            Self::Part { chunk, .. } => 9 + chunk.wire_size(),
            Self::Lacks { .. } => 25,
            Self::Has { .. } | Self::Confirm { .. } | Self::Confirmed { .. } => 17,
        }
    }
}

/// A timer of the protocol or of the adapter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer<T> {
    /// The protocol's own timer.
    Own(T),
    /// The timer for resending snapshot chunks.
    Snapshots,
}
