//! How a database's transactions behave.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

use contract::Bugs;

/// The settings of a [`Database`](crate::Database).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// How transactions commit. If one client of a store lets the groups choose timestamps, all must.
    pub mode: CommitMode,
    /// The isolation level.
    pub isolation: Isolation,
    /// How long the locks of a silent client block others. After a client has lost its locks, its next ones last for
    /// their transaction's age, up to ten times as long.
    pub lock_ttl: Duration,
    /// The most pairs that one request of a scan returns. It also bounds the memory of garbage collection.
    pub scan_page: NonZeroU32,
    /// The most keys that one request writes. Layers above divide their long jobs into batches of this size too.
    pub batch_keys: NonZeroUsize,
    /// The most bytes of keys and values that one transaction writes.
    pub write_bytes_max: usize,
    /// Bugs planted in the client.
    pub bugs: Bugs,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            mode: CommitMode::Optimistic,
            isolation: Isolation::Serializable,
            lock_ttl: Duration::from_secs(3),
            scan_page: const { NonZeroU32::new(1024).expect("a page is not empty") },
            batch_keys: const { NonZeroUsize::new(1024).expect("a batch is not empty") },
            write_bytes_max: 128 << 20,
            bugs: Bugs::NONE,
        }
    }
}

/// How transactions commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CommitMode {
    /// Two phases; conflicts are seen in the first.
    Optimistic,
    /// [`Database::begin_locking`](crate::Database::begin_locking) locks keys before they are read.
    Pessimistic,
    /// Committed once all keys are locked. The groups choose the timestamp. A transaction takes two phases if it has
    /// over 256 keys, or spans to validate.
    AsyncCommit,
    /// Like async commit, but in one step if one region holds all keys.
    OnePhase,
}

impl CommitMode {
    /// Whether the data groups choose commit timestamps. They must then note the timestamps of reads.
    pub(crate) fn shards_choose(self) -> bool {
        matches!(self, Self::AsyncCommit | Self::OnePhase)
    }
}

/// The isolation level of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Isolation {
    /// Each reads one snapshot, and no update is lost.
    Snapshot,
    /// A transaction's reads and scans are still valid when it commits, as in a serial execution.
    Serializable,
}
