//! The active faults of a disk.
//!
//! Draws are keyed by node, kind of fault and a counter per kind. So one kind never shifts another's draws, and a
//! healthy disk draws nothing.

use serde::{Deserialize, Serialize};

use crate::rng::philox;

/// Identifies an active disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DiskFaultId(u64);

/// How a file system handles a write that fails during a sync (Rebello and others, ATC'20). All mark the pages clean,
/// so no later sync writes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SyncFailure {
    /// ext4 in ordered mode, and XFS: this sync fails, once per open file; the new content stays in the
    /// cache.
    Ext4Ordered,
    /// ext4 with journalled data: this sync returns as if nothing had happened, the next one fails.
    Ext4Data,
    /// Btrfs: this sync fails, and the old content is back.
    Btrfs,
}

/// The effects of a disk fault. Shares are in parts per million.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskFault {
    pub(crate) read_error_ppm: u32,
    pub(crate) write_error_ppm: u32,
    pub(crate) short_read_ppm: u32,
    pub(crate) lost_write_ppm: u32,
    pub(crate) misdirected_ppm: u32,
    pub(crate) garbage_ppm: u32,
    pub(crate) lying_flush: bool,
    pub(crate) stalled: bool,
    pub(crate) space_left: Option<u64>,
    /// 0: normal speed.
    pub(crate) slow_permille: u32,
    pub(crate) sync_error: Option<(u32, SyncFailure)>,
}

impl DiskFault {
    fn add(&mut self, other: &Self) {
        self.read_error_ppm += other.read_error_ppm;
        self.write_error_ppm += other.write_error_ppm;
        self.short_read_ppm += other.short_read_ppm;
        self.lost_write_ppm += other.lost_write_ppm;
        self.misdirected_ppm += other.misdirected_ppm;
        self.garbage_ppm += other.garbage_ppm;
        self.lying_flush |= other.lying_flush;
        self.stalled |= other.stalled;
        self.space_left = self.space_left.into_iter().chain(other.space_left).min();
        self.slow_permille = self.slow_permille.max(other.slow_permille);
        self.sync_error = self.sync_error.or(other.sync_error);
    }
}

/// The decision that a draw is for. The discriminants select the draws, so their order affects digests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultDecisionKind {
    ReadError,
    WriteError,
    ShortRead,
    LostWrite,
    Misdirected,
    SyncError,
    /// The position of damaged sectors.
    Damage,
    /// The file that is lost.
    LostFile,
}

/// The active faults of one disk.
#[derive(Debug)]
pub(crate) struct DiskFaults {
    pub(super) key: u64,
    draw_counts: [u64; 8],
    in_force: Vec<(DiskFaultId, DiskFault)>,
    begun: u64,
    sum: Option<Box<DiskFault>>,
}

impl DiskFaults {
    pub(crate) fn new(key: u64) -> Self {
        Self { key, draw_counts: [0; 8], in_force: Vec::new(), begun: 0, sum: None }
    }

    /// The combined effects of the active faults, if there are any.
    #[inline]
    pub(crate) fn sum(&self) -> Option<&DiskFault> {
        self.sum.as_deref()
    }

    pub(crate) fn begin(&mut self, disk_fault: DiskFault) -> DiskFaultId {
        self.begun += 1;
        let id = DiskFaultId(self.begun);
        self.in_force.push((id, disk_fault));
        self.combine();
        id
    }

    pub(crate) fn end(&mut self, id: DiskFaultId) {
        self.in_force.retain(|(other, _)| *other != id);
        self.combine();
    }

    fn combine(&mut self) {
        self.sum = None;
        for (_, disk_fault) in &self.in_force {
            self.sum.get_or_insert_default().add(disk_fault);
        }
    }

    pub(crate) fn draw(&mut self, kind: FaultDecisionKind) -> [u32; 4] {
        let position = &mut self.draw_counts[kind as usize];
        *position += 1;
        philox(self.key, kind as u64, *position)
    }

    /// Draws whether the fault strikes. If so, returns three more random words.
    pub(crate) fn happens(&mut self, kind: FaultDecisionKind, ppm: u32) -> Option<[u32; 3]> {
        if ppm == 0 {
            return None;
        }
        let [word, a, b, c] = self.draw(kind);
        (u64::from(word) * 1_000_000 < u64::from(ppm) << 32).then_some([a, b, c])
    }

    /// Changes the free space of each fault that limits it.
    pub(crate) fn change_space(&mut self, change: impl Fn(u64) -> u64) {
        for (_, disk_fault) in &mut self.in_force {
            disk_fault.space_left = disk_fault.space_left.map(&change);
        }
        self.combine();
    }

    /// Reserves space for file growth, until any fault begins or ends. Returns whether it fits.
    pub(crate) fn take_space(&mut self, bytes: u64) -> bool {
        let Some(left) = self.sum.as_mut().and_then(|sum| sum.space_left.as_mut()) else { return true };
        let fits = bytes <= *left;
        if fits {
            *left -= bytes;
        }
        fits
    }
}
