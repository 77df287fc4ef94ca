//! A server's components, options, errors and counters.

use std::iter::Sum;
use std::ops::AddAssign;
use std::rc::Rc;

use contract::{Cluster, Engine, FsError, Observer, Replica};
use storage::journal::{JournalError, JournalOptions, JournalStats};

/// A host's options.
#[derive(Clone, Debug)]
pub struct HostOptions {
    /// The journal.
    pub journal: JournalOptions,
    /// The number of applied entries between engine flushes. A flush allows the log to be trimmed.
    pub flush_every: u64,
    /// The size of a snapshot chunk, in bytes.
    pub chunk_bytes: usize,
    /// How many clients' requests may wait at once.
    pub waiting_requests: usize,
}

/// The components of a host.
pub struct Setup<R: Replica, E: Engine, V> {
    /// The group, this node's id, and the protocol's options.
    pub cluster: Cluster<R::Options>,
    /// Clock, network, timers and tasks.
    pub env: V,
    /// The disk.
    pub fs: E::Fs,
    /// The engine's tuning.
    pub engine: E::Options,
    /// The host's own tuning.
    pub options: HostOptions,
    /// The observer of the run.
    pub observer: Rc<dyn Observer<R>>,
}

/// The error that stopped a host. It stays stopped until it is restarted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The journal could not be read or written.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The engine could not be read or written.
    #[error(transparent)]
    Engine(#[from] contract::EngineError),
    /// The file system failed.
    #[error(transparent)]
    Fs(#[from] FsError),
    /// A journal record or the applied mark does not decode.
    #[error("{what} does not decode")]
    Undecodable {
        /// The item that failed to decode.
        what: &'static str,
    },
}

impl HostError {
    /// Whether the data read differs from the data written. Otherwise the file system refused a read or write.
    pub fn is_corruption(&self) -> bool {
        match self {
            Self::Journal(error) => error.is_corruption(),
            Self::Engine(error) => matches!(error, contract::EngineError::Corrupt { .. }),
            Self::Fs(_) => false,
            Self::Undecodable { .. } => true,
        }
    }
}

/// A server's counters since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HostStats {
    /// The journal.
    pub journal: JournalStats,
    /// The engine, over all generations since the start.
    pub engine: contract::EngineStats,
    /// Snapshots that replaced the service's state.
    pub snapshots_installed: u64,
}

impl AddAssign for HostStats {
    fn add_assign(&mut self, other: Self) {
        let Self { journal, engine, snapshots_installed } = other;
        self.journal += journal;
        self.engine += engine;
        self.snapshots_installed += snapshots_installed;
    }
}

impl Sum for HostStats {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |mut sum, stats| {
            sum += stats;
            sum
        })
    }
}
