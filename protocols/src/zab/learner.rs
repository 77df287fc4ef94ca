//! A leader's state for one learner, which is a follower or an observer.
//!
//! A learner goes through the protocol's phases once per connection. Once the leader has sent it the history, it also
//! sends every proposal (to an observer, every commit), without waiting for an acknowledgement. The stream is ordered,
//! so there is no gap.

use contract::{Epoch, Index, Mark};

use super::message::Summary;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Learner {
    /// Its `acceptedEpoch` when it connected.
    pub(super) accepted: Epoch,
    pub(super) state: LearnerState,
    /// Whether it is an observer, which receives only committed transactions.
    pub(super) observes: bool,
    /// The last index sent to it.
    pub(super) sent: Index,
    /// The last index that it holds durably. This counts once it is synced.
    pub(super) acked: Index,
    /// The latest round of reads that it has echoed.
    pub(super) round: u64,
    /// Ticks since it was last heard.
    pub(super) silent: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum LearnerState {
    /// It connected and reported its `acceptedEpoch`.
    Connected,
    /// It accepted the leader's epoch.
    Promised(EpochPromise),
    /// It needs compacted entries, and is receiving a snapshot.
    Receiving(SnapshotTransfer),
    /// It was sent the history up to this mark, followed by NEWLEADER.
    Synchronising(Mark),
    /// It acknowledged NEWLEADER.
    Synced,
}

/// A learner's answer to the proposed epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct EpochPromise {
    pub(super) summary: Summary,
    /// Whether the epoch was new to the learner. Only then does the promise count.
    pub(super) fresh: bool,
    pub(super) staged: Option<(Mark, u64)>,
}

/// A snapshot being sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SnapshotTransfer {
    /// The snapshot, or `None` until its first part is read.
    pub(super) snapshot: Option<Mark>,
    /// The offset of the part being read.
    pub(super) offset: u64,
    /// The last part was sent.
    pub(super) complete: bool,
}

impl Learner {
    pub(super) fn new(accepted: Epoch, observes: bool) -> Self {
        Self {
            accepted,
            state: LearnerState::Connected,
            observes,
            sent: Index::ZERO,
            acked: Index::ZERO,
            round: 0,
            silent: 0,
        }
    }

    /// Whether it has been sent the whole history, and so receives new transactions.
    pub(super) fn is_forwarded(&self) -> bool {
        matches!(self.state, LearnerState::Synchronising(_) | LearnerState::Synced)
    }

    pub(super) fn is_synced(&self) -> bool {
        matches!(self.state, LearnerState::Synced)
    }

    /// Whether it made a promise that counts.
    pub(super) fn promised(&self) -> bool {
        matches!(self.state, LearnerState::Promised(EpochPromise { fresh: true, .. }))
    }
}
