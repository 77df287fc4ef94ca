//! The state of a machine without processes, from which a machine of another world can go on.

use sim::DiskSnapshot;

use crate::files::{FolderKeys, FolderOrders};
use crate::linux::Linux;

/// The files of an idle machine, on its disk and in its memory.
pub struct MachineSnapshot {
    volumes: Vec<DiskSnapshot>,
    folder_keys: FolderKeys,
    /// A file may name a process that has ended, so no new one gets that id.
    last_id: i32,
}

impl MachineSnapshot {
    /// The size of its files.
    pub fn bytes(&self) -> u64 {
        self.volumes.iter().map(DiskSnapshot::bytes).sum()
    }
}

impl Linux {
    /// `None` if the machine has more state than its own files: a process, an object of System V, or a shared volume.
    pub fn snapshot(&self) -> Option<MachineSnapshot> {
        let kernel = &self.0;
        let has_process = kernel.processes.borrow().values().any(|process| process.exit.get().is_none());
        if has_process || !kernel.ipc.is_empty() {
            return None;
        }
        self.collect_stores();
        let folder_keys = kernel.files.orders.get().map(FolderOrders::seen).unwrap_or_default();
        Some(MachineSnapshot {
            volumes: kernel.files.snapshots()?,
            folder_keys,
            last_id: kernel.last_id.get(),
        })
    }

    /// Goes on from the snapshot of a machine with the same mounts.
    ///
    /// # Panics
    /// If this machine has ever had a file.
    pub fn load(&self, snapshot: &MachineSnapshot) {
        self.0.files.load(&snapshot.volumes);
        if let Some(orders) = self.0.files.orders.get() {
            orders.adopt(&snapshot.folder_keys);
        }
        self.0.last_id.set(snapshot.last_id);
    }
}
