//! The thresholds of snapshots. They shrink with the chunk, so that a short simulation crosses them all.

use crate::setup::HostOptions;

/// The threshold for large snapshots, with chunks of 64 KiB and more.
const LARGE_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy)]
pub(crate) struct SnapshotSizes {
    pub(crate) chunk_bytes: usize,
    /// A snapshot of this size is streamed: neither its sender nor its receiver holds it in memory.
    pub(crate) large_bytes: usize,
}

impl SnapshotSizes {
    pub(crate) fn of(options: &HostOptions) -> Self {
        let chunk_bytes = options.chunk_bytes;
        Self { chunk_bytes, large_bytes: chunk_bytes.saturating_mul(16).min(LARGE_BYTES_MAX) }
    }

    /// How far the log may grow behind a large snapshot. A transfer that takes longer starts again.
    pub(super) fn held_bytes_max(self) -> usize {
        64 * self.large_bytes
    }

    /// While more bytes than this wait for the spool, the replica's messages wait too. That slows the sender down.
    pub(super) fn backlog_bytes_max(self) -> usize {
        8 * self.large_bytes
    }

    /// The pairs that one read of the engine visits.
    pub(super) fn page_pairs(self) -> usize {
        (self.large_bytes >> 12).max(16)
    }

    /// The pairs that an installation writes in one batch.
    pub(super) fn batch_pairs(self) -> usize {
        2 * self.page_pairs()
    }
}
