//! The files of volumes that guests have mapped.
//!
//! On Linux, a store through a shared mapping dirties a page as a write does. The page may then reach the disk at any
//! time. Here a store stops no guest, so stores are collected from the file's mirror whenever they could matter:
//!
//! - before a read or a sync of their page,
//! - before the node [goes down](crate::Linux::collect_stores),
//! - once a second, so that the disk's timed write-back sees them.
//!
//! The real memory map says where a file is mapped. So `munmap`, `fork` and `exec` need no bookkeeping.
//!
//! *Not modelled:* the SIGBUS of a store into a hole on a full disk, and that Btrfs undoes the stores of a failed sync.

mod traps;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::{Rc, Weak};
use std::time::Duration;

use sim::SyncScope;

pub(crate) use self::traps::StoreTraps;
use crate::files::{Entry, Mirror, StoredFile, WHOLE_FILE};
use crate::kernel::Kernel;
use crate::trace::Region;

const COLLECTION_PERIOD: Duration = Duration::from_secs(1);
/// Each mirror takes a descriptor of the supervisor, so unused ones are released after this many new ones.
const RELEASE_BATCH: usize = 64;

pub(crate) struct MappedFile {
    pub(crate) entry: Rc<Entry>,
    pub(crate) file: StoredFile,
    pub(crate) mirror: Rc<Mirror>,
    /// Whether it was shared through a descriptor that may write. Linux treats other mappings as private, so `msync`
    /// skips them (`do_mmap` in `mm/mmap.c`).
    pub(crate) is_shared: bool,
}

impl MappedFile {
    pub(crate) fn new(entry: &Rc<Entry>, file: &StoredFile, is_shared: bool) -> nix::Result<Self> {
        Ok(Self { entry: Rc::clone(entry), file: file.clone(), mirror: file.ensure_mirror()?, is_shared })
    }
}

#[derive(Default)]
pub(crate) struct Mappings {
    /// In the order of their first mapping. The host's inodes would give an order that differs between runs.
    files: RefCell<Vec<Rc<MappedFile>>>,
    is_collecting: Cell<bool>,
    /// How many files were left by the latest release.
    kept: Cell<usize>,
    /// Counts the syncs after which a mapped file had stuck pages.
    stuck_syncs: Cell<u64>,
}

impl Mappings {
    pub(crate) fn is_empty(&self) -> bool {
        self.files.borrow().is_empty()
    }

    /// The file that a region shares with its volume.
    pub(crate) fn shared_by(&self, region: &Region) -> Option<Rc<MappedFile>> {
        self.mirrored_by(region).filter(|mapped| region.is_shared() && mapped.is_shared)
    }

    /// The file whose mirror a region shows.
    pub(crate) fn mirrored_by(&self, region: &Region) -> Option<Rc<MappedFile>> {
        let files = self.files.borrow();
        files.iter().find(|mapped| region.is_of_supervisor() && mapped.mirror.inode == region.inode).cloned()
    }

    pub(crate) fn collect_stores(&self) {
        for mapped in self.files.borrow().iter().filter(|mapped| mapped.file.is_on_disk()) {
            mapped.file.collect_stores(WHOLE_FILE);
        }
    }

    /// Makes all processes set their [traps](StoreTraps), if the sync may have left pages for them.
    pub(crate) fn after_sync(&self) {
        if self.files.borrow().iter().any(|mapped| !mapped.file.stuck_pages().is_empty()) {
            self.stuck_syncs.update(|count| count + 1);
        }
    }

    fn insert(&self, mapped: MappedFile) {
        let mut files = self.files.borrow_mut();
        match files.iter_mut().find(|known| known.mirror.inode == mapped.mirror.inode) {
            // Each opening learns of a failed sync once, so `msync` should use the latest.
            Some(known) if mapped.is_shared => *known = Rc::new(mapped),
            Some(_) => {}
            None => files.push(Rc::new(mapped)),
        }
    }
}

impl Kernel {
    /// Registers a file that a guest is about to map or run.
    pub(crate) fn add_mapping(self: &Rc<Self>, mapped: MappedFile) {
        self.mappings.insert(mapped);
        if !self.mappings.is_collecting.replace(true) {
            drop(program::spawn(collect_periodically(Rc::downgrade(self))));
        }
    }

    /// Releases the unused mirrors if there are many new ones. No mirror may be on its way into a guest.
    pub(crate) fn limit_mirrors(&self) {
        if self.mappings.files.borrow().len() >= self.mappings.kept.get() + RELEASE_BATCH {
            self.release_unmapped();
        }
    }

    pub(crate) async fn sync_range(
        &self,
        file: &StoredFile,
        bytes: Range<u64>,
        scope: SyncScope,
    ) -> nix::Result<()> {
        let synced = file.sync(bytes, scope).await;
        self.mappings.after_sync();
        synced
    }

    /// Brings the space of a full disk up to date. A removed file frees its own once it is unmapped.
    pub(crate) fn settle_space(&self) {
        if !self.mappings.is_empty() && self.files.disk.space_left().is_some() {
            self.release_unmapped();
        }
    }

    fn release_unmapped(&self) {
        let threads = self.threads.borrow();
        let first_threads = threads.values().filter(|thread| thread.id == thread.process.id);
        let regions = first_threads.flat_map(|thread| thread.tracee.regions());
        let in_use = BTreeSet::from_iter(regions.filter(Region::is_of_supervisor).map(|region| region.inode));
        let mut files = self.mappings.files.borrow_mut();
        files.retain(|mapped| in_use.contains(&mapped.mirror.inode) || !mapped.file.release_mirror());
        self.mappings.kept.set(files.len());
    }
}

/// Runs until no file is mapped.
async fn collect_periodically(kernel: Weak<Kernel>) {
    loop {
        program::time::sleep(COLLECTION_PERIOD).await;
        let Some(kernel) = kernel.upgrade() else { return };
        kernel.release_unmapped();
        kernel.mappings.collect_stores();
        if kernel.mappings.is_empty() {
            return kernel.mappings.is_collecting.set(false);
        }
    }
}
