//! The one disk behind the files of all nodes. Each node's device still draws the latencies.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::Time;

use crate::disk::device::{Access, CompletionTime};
use crate::kernel::KernelState;
use crate::latency::nanos;

#[derive(Debug, Default)]
pub(super) struct SharedDisk {
    /// The bytes written since the last flush, by node and file.
    unflushed: BTreeMap<(u32, u64), u64>,
    /// When it has taken all bytes that were flushed.
    free: u64,
    /// The start and the latency of the last data flush that found no other in flight.
    leading: (u64, u64),
}

impl SharedDisk {
    /// Data flushes that overlap are slow together, so a quorum does not hide a slow disk. A flush that joins another
    /// ends no sooner than that one, and takes no longer.
    fn latency(&mut self, now: u64, drawn: u64) -> u64 {
        let (began, took) = self.leading;
        if now - began >= took {
            self.leading = (now, drawn);
            return drawn;
        }
        drawn.clamp(took - (now - began), took)
    }
}

fn by_size(per_kib: Duration, bytes: u64) -> u64 {
    nanos(per_kib).saturating_mul(bytes) / 1024
}

/// All of these require a machine.
impl KernelState {
    /// A node has put bytes into the page cache.
    #[cold]
    pub(crate) fn wrote(&mut self, (node, file): (u32, u64), bytes: u64) {
        *self.shared().disk.unflushed.entry((node, file)).or_default() += bytes;
        self.spend(node, |costs| by_size(costs.per_file_kib, bytes));
    }

    /// A node has removed a file of this size. On ext4 that takes about a quarter of the CPU time of writing it.
    #[cold]
    pub(crate) fn removed(&mut self, (node, file): (u32, u64), bytes: u64) {
        self.shared().disk.unflushed.remove(&(node, file));
        self.spend(node, |costs| by_size(costs.per_file_kib, bytes) / 4);
    }

    /// Accounts for a disk request, and returns when it is due. A flush also waits until the disk has taken its file's
    /// bytes, after those of earlier flushes.
    #[cold]
    pub(crate) fn share_disk(
        &mut self,
        file: (u32, u64),
        access: Access,
        bytes: usize,
        due: CompletionTime,
    ) -> CompletionTime {
        match (access, due) {
            (Access::Write, _) => self.wrote(file, bytes as u64),
            (Access::Flush | Access::FlushMetadata, CompletionTime::At(done, tie)) => {
                let (now, shared) = (self.now.0, self.shared());
                let (disk, drawn) = (&mut shared.disk, done.0 - now);
                let transfer =
                    by_size(shared.costs.per_flushed_kib, disk.unflushed.remove(&file).unwrap_or(0));
                disk.free = disk.free.max(now).saturating_add(transfer);
                let latency = if access == Access::Flush { disk.latency(now, drawn) } else { drawn };
                return CompletionTime::At(Time(disk.free.saturating_add(latency)), tie);
            }
            _ => {}
        }
        due
    }
}
