//! A node's disk: a device that takes time, a tree of names, and files.
//!
//! This state outlives a crash of the node. See [`inode`] and [`tree`] for the effects of a power loss.

mod arm;
pub(crate) mod attributes;
mod changes;
pub(crate) mod device;
mod ext4;
pub(crate) mod faults;
pub(crate) mod flush;
pub(crate) mod inode;
mod locks;
pub(crate) mod loss;
pub(crate) mod page_cache;
pub(crate) mod requests;
mod sector_faults;
pub(crate) mod snapshot;
pub(crate) mod space;
pub(crate) mod tree;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::Range;
use std::rc::Rc;
use std::task::Waker;

use contract::Time;

use self::device::Device;
use self::ext4::Ext4;
use self::faults::{DiskFaults, FaultDecisionKind, SyncFailure};
use self::flush::Coverage;
use self::inode::Inode;
use self::locks::DirectoryLocks;
use self::loss::{CrashSemantics, Fate, RandomLossDecider};
use self::page_cache::LimitedCache;
use self::space::OpenFiles;
use self::tree::{DirectoryTree, SharedInode};
use crate::config::{DiskConfig, Persistence, WorldSettings};
use crate::crash_states::{CrashStates, Image};
use crate::digest::bytes_hash;
use crate::rng::{Keys, Purpose, philox, up_to, wide};
use crate::slab::SlabTicket;
use crate::stats::CrashReport;

#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) device: Device,
    pub(crate) tree: DirectoryTree,
    pub(crate) locks: DirectoryLocks,
    /// Operations that changed something, since the world's start.
    pub(crate) operations: u64,
    /// Stop the world before this operation.
    pub(crate) break_at: Option<u64>,
    files: u64,
    crashes: u64,
    power_loss_key: u64,
    place_key: u64,
    /// See [`WorldSettings::extent_bytes`].
    extent_bytes: NonZeroU64,
    pub(crate) persistence: Persistence,
    torn_unit: usize,
    /// See [`WorldSettings::linux`].
    pub(crate) is_linux: bool,
    /// See [`WorldSettings::sync_covers_name`].
    sync_covers_name: bool,
    /// See [`WorldSettings::ext4`].
    ext4: Option<Box<Ext4>>,
    /// See [`WorldSettings::sparse_files`].
    has_sparse_files: bool,
    open_files: OpenFiles,
    /// `None` if the page cache has no limit.
    pub(crate) cache: Option<Box<LimitedCache>>,
    /// The reads that the page cache has served alone.
    pub(crate) cache_hits: u64,
    /// Reads bypass the page cache.
    pub(crate) reads_directly: bool,
    /// A power loss first makes everything durable.
    pub(crate) has_battery: bool,
    pub(crate) faults: DiskFaults,
    /// Requests that were done while the device was stalled.
    pub(crate) stalled: Vec<SlabTicket>,
    /// The result of the latest [`Disk::lose_file`].
    pub(crate) lost_file: Option<Rc<str>>,
    /// The only paths that a fault may now damage or remove. `None` allows all.
    pub(crate) damage_targets: Option<Vec<Rc<str>>>,
}

impl Disk {
    pub(crate) fn new(config: &DiskConfig, keys: &Keys, node: u64) -> Self {
        Self {
            device: Device::new(config, keys.key(Purpose::DISK, node), keys.key(Purpose::SPELL, node)),
            tree: DirectoryTree::default(),
            locks: DirectoryLocks::default(),
            operations: 0,
            break_at: None,
            files: 0,
            crashes: 0,
            power_loss_key: keys.key(Purpose::POWER_LOSS, node),
            place_key: keys.key(Purpose::PLACE, node),
            extent_bytes: NonZeroU64::MAX,
            persistence: config.persistence,
            torn_unit: config.torn_unit.into(),
            is_linux: false,
            sync_covers_name: false,
            ext4: None,
            has_sparse_files: false,
            open_files: OpenFiles::default(),
            cache: None,
            cache_hits: 0,
            reads_directly: false,
            has_battery: false,
            faults: DiskFaults::new(keys.key(Purpose::TROUBLE, node)),
            stalled: Vec::new(),
            lost_file: None,
            damage_targets: None,
        }
    }

    pub(crate) fn configure(&mut self, settings: &WorldSettings) {
        self.is_linux = settings.linux;
        self.sync_covers_name = settings.sync_covers_name;
        self.ext4 = settings.is_ext4(self.persistence).then(Box::default);
        self.has_sparse_files = settings.sparse_files;
        self.extent_bytes = settings.extent_bytes.unwrap_or(NonZeroU64::MAX);
        self.cache = settings.page_cache.map(|limit| Box::new(LimitedCache::new(limit)));
    }

    pub(crate) fn reseed(&mut self, keys: &Keys, node: u64) {
        self.device.key = keys.key(Purpose::DISK, node);
        self.power_loss_key = keys.key(Purpose::POWER_LOSS, node);
        self.faults.key = keys.key(Purpose::TROUBLE, node);
    }

    /// A file without a name, whose content is durable.
    pub(crate) fn new_file(&mut self, content: &[u8]) -> SharedInode {
        self.files += 1;
        let mut file = Inode::new(self.files);
        if !content.is_empty() {
            file.write(0, content);
            let generation = file.flush_begins();
            file.flush_ends(generation);
        }
        if let Some(capacity) = self.device.capacity() {
            file.position = self.place(self.files, 0, capacity);
        }
        Rc::new(RefCell::new(file))
    }

    /// Where on the device a part of a file begins.
    pub(crate) fn position(&self, file: &SharedInode, offset: u64) -> u64 {
        let file = file.borrow();
        // Only a hard disk has a capacity and real positions. Other devices use the position just to detect sequential
        // writes, so any range that is unique to the file will do.
        let Some(capacity) = self.device.capacity() else { return file.id << 40 | offset };
        let start = match offset / self.extent_bytes {
            0 => file.position,
            extent => self.place(file.id, extent, capacity),
        };
        (start + offset % self.extent_bytes) % capacity
    }

    /// Draws the start of a file's extent on a hard disk.
    fn place(&self, file: u64, extent: u64, capacity: u64) -> u64 {
        let draw = philox(self.place_key, extent, file);
        up_to(capacity / 4096 - 1, wide(draw[0], draw[1])) * 4096
    }

    /// The images that a power loss now may leave. `in_flight` holds the incomplete requests, in issue order.
    pub(crate) fn crash_states(&self, in_flight: &[&DiskRequest]) -> CrashStates {
        CrashStates::new(&self.frozen(in_flight), self.semantics(), self.files)
    }

    /// The crash state that `power_loss` draws. With `None`, the whole disk including the page cache.
    pub(crate) fn image(&self, in_flight: &[&DiskRequest], power_loss: Option<u64>) -> Image {
        let mut tree = self.frozen(in_flight);
        if let Some(number) = power_loss {
            let draw = philox(self.power_loss_key, u64::MAX, number);
            let draws = PowerLossRng { key: wide(draw[0], draw[1]), slot: 0 };
            let _ = draws.power_loss(&mut tree, self.semantics(), |_| ());
        }
        Image { tree, files: self.files }
    }

    /// A copy of all files, with the writes in flight applied.
    fn frozen(&self, in_flight: &[&DiskRequest]) -> DirectoryTree {
        let mut frozen = BTreeMap::new();
        let tree = self.tree.with_files(|file| {
            let copy = Rc::new(RefCell::new(file.borrow().clone()));
            frozen.insert(file.borrow().id, Rc::clone(&copy));
            copy
        });
        for (file, offset, data) in in_flight.iter().filter_map(|request| request.unfinished_write()) {
            // Skip writes to unlinked files, because those files do not survive a power loss.
            if let Some(file) = frozen.get(&file.borrow().id) {
                self.write_in_flight(&mut file.borrow_mut(), offset, data);
            }
        }
        tree
    }

    /// Replaces the disk's content with an image.
    ///
    /// # Panics
    /// If it is not fresh.
    pub(crate) fn put(&mut self, image: Image) {
        assert!(self.files == 0 && self.operations == 0, "an image can be installed only on an unused disk");
        self.tree = image.tree;
        self.files = image.files;
        // Only ext4 keeps these logs up to date.
        if self.ext4.is_none() {
            for file in self.tree.files() {
                file.borrow_mut().log = None;
            }
        }
    }

    /// Empties the disk. Draw positions are kept, so that no draw repeats.
    pub(crate) fn wipe(&mut self) {
        self.tree = DirectoryTree::default();
        self.stop_timers();
    }

    fn stop_timers(&mut self) {
        if let Some(ext4) = &mut self.ext4 {
            **ext4 = Ext4::default();
        }
    }

    /// Removes a random file or folder from a disk without power. Returns its path.
    pub(crate) fn lose_file(&mut self) -> Option<Rc<str>> {
        let mut paths = self.tree.below("");
        paths.retain(|path| self.may_damage(path));
        let draw = self.faults.draw(FaultDecisionKind::LostFile);
        let last = paths.len().checked_sub(1);
        self.lost_file =
            last.map(|last| Rc::clone(&paths[up_to(last as u64, wide(draw[0], draw[1])) as usize]));
        self.tree.lose(self.lost_file.as_ref()?);
        self.lost_file.clone()
    }

    /// Whether the device answers nothing.
    #[inline]
    pub(crate) fn is_stalled(&self) -> bool {
        self.faults.sum().is_some_and(|disk_fault| disk_fault.stalled)
    }

    /// The slowdown from faults, in thousandths.
    pub(crate) fn slow_permille(&self) -> u64 {
        self.faults.sum().map_or(1000, |disk_fault| match disk_fault.slow_permille {
            0 => 1000,
            permille => permille.into(),
        })
    }

    /// Draws the fate of a write.
    pub(crate) fn write_fate(&mut self, bytes: usize) -> WriteFate {
        let Some(disk_fault) = self.faults.sum() else { return WriteFate::Done };
        let (error, lost, misdirected) =
            (disk_fault.write_error_ppm, disk_fault.lost_write_ppm, disk_fault.misdirected_ppm);
        if self.faults.happens(FaultDecisionKind::WriteError, error).is_some() {
            return WriteFate::Fails;
        }
        if self.faults.happens(FaultDecisionKind::LostWrite, lost).is_some() {
            return WriteFate::Lost(None);
        }
        match self.faults.happens(FaultDecisionKind::Misdirected, misdirected) {
            Some([high, low, _]) if bytes > 0 => WriteFate::Lost(self.random_sector(wide(high, low))),
            _ => WriteFate::Done,
        }
    }

    /// Draws the fate of a flush.
    pub(crate) fn flush_fate(&mut self) -> FlushFate {
        let Some(disk_fault) = self.faults.sum() else { return FlushFate::Done };
        if disk_fault.lying_flush {
            return FlushFate::Lies;
        }
        let Some((ppm, manner)) = disk_fault.sync_error else { return FlushFate::Done };
        self.faults
            .happens(FaultDecisionKind::SyncError, ppm)
            .map_or(FlushFate::Done, |_| FlushFate::Fails(manner))
    }

    fn may_damage(&self, path: &Rc<str>) -> bool {
        self.damage_targets.as_ref().is_none_or(|targets| targets.contains(path))
    }

    /// A random sector of a written page, if any file has one.
    fn random_sector(&self, bits: u64) -> Option<(SharedInode, u64)> {
        let files =
            || self.tree.named_files().filter(|(path, _)| self.may_damage(path)).map(|(_, file)| file);
        let pages: u64 = files().map(|file| file.borrow().written_pages().count() as u64).sum();
        let sector = up_to((pages * 8).checked_sub(1)?, bits);
        let mut page = sector / 8;
        for file in files() {
            let count = file.borrow().written_pages().count() as u64;
            if page < count {
                let number = file.borrow().written_pages().nth(page as usize)?;
                return Some((Rc::clone(file), number as u64 * 8 + sector % 8));
            }
            page -= count;
        }
        None
    }

    /// Damages clusters of flushed sectors: makes them unreadable, or flips bits. Returns how many.
    pub(crate) fn damage(&mut self, clusters: u32, sectors: u32, unreadable: bool) -> u64 {
        let mut hit = 0;
        for _ in 0..clusters {
            let draw = self.faults.draw(FaultDecisionKind::Damage);
            let Some((file, first)) = self.random_sector(wide(draw[0], draw[1])) else { continue };
            let mut file = file.borrow_mut();
            let id = file.id;
            for sector in first..first + 1 + u64::from(draw[2] % sectors.max(1)) {
                let damaged = match unreadable {
                    true => file.lose_sector(sector),
                    false => file.damage(sector, |content| rot(id, sector, content)),
                };
                hit += u64::from(damaged);
            }
        }
        hit
    }

    /// The rules for what is not flushed.
    pub(crate) fn semantics(&self) -> CrashSemantics {
        let garbage_ppm = self.faults.sum().map_or(0, |disk_fault| disk_fault.garbage_ppm);
        CrashSemantics {
            persistence: self.persistence,
            torn_unit: self.torn_unit,
            garbage_ppm,
            orders_last_sector: self.is_linux,
        }
    }

    /// Applies a power loss: draws the surviving names and contents, and reports them to `on_effect`. `in_flight`
    /// holds the incomplete requests, in issue order.
    pub(crate) fn power_loss(
        &mut self,
        in_flight: &[DiskRequest],
        on_effect: impl FnMut(PowerLossEffect),
    ) -> CrashReport {
        self.crashes += 1;
        self.device.power_loss();
        self.cache.iter_mut().for_each(|cache| cache.power_loss());
        for request in in_flight {
            if let Some((file, offset, data)) = request.unfinished_write() {
                self.write_in_flight(&mut file.borrow_mut(), offset, data);
            }
        }
        self.stalled.clear();
        self.stop_timers();
        if self.has_battery {
            self.flush_all();
        }
        let draws = PowerLossRng { key: self.power_loss_key, slot: self.crashes << 40 };
        let semantics = self.semantics();
        draws.power_loss(&mut self.tree, semantics, on_effect)
    }

    fn flush_all(&mut self) {
        self.tree.sync_ends(self.tree.position());
        for file in self.tree.files() {
            let mut file = file.borrow_mut();
            let coverage = file.cover(flush::ALL_PAGES);
            file.make_durable(&coverage);
        }
    }
}

/// The random draws of one power loss. A draw's slot has the crash number in its upper 24 bits, and below it the file
/// id (0 for the name tree). Its ordinal is the sector number plus one.
#[derive(Clone, Copy)]
struct PowerLossRng {
    key: u64,
    slot: u64,
}

impl PowerLossRng {
    fn power_loss(
        self,
        tree: &mut DirectoryTree,
        semantics: CrashSemantics,
        mut on_effect: impl FnMut(PowerLossEffect),
    ) -> CrashReport {
        let Self { key, slot } = self;
        let draw = philox(key, slot, 0);
        let changes = tree.unsynced();
        let undone = if semantics.persistence == Persistence::PosixWeak {
            tree.power_loss_in_any_order(|number| philox(key, slot, 1 + number)[2].is_multiple_of(2))
        } else {
            let survive = up_to(changes, wide(draw[0], draw[1]));
            tree.power_loss(survive)
        };
        let mut report = CrashReport { directory_changes_lost: undone, ..CrashReport::default() };
        for file in tree.files() {
            let mut file = file.borrow_mut();
            let id = file.id;
            let draw = |sector: Option<u64>| philox(key, slot | id, sector.map_or(0, |sector| sector + 1));
            report.add(&file.power_loss(semantics, &mut RandomLossDecider::new(draw), |sector, fate| {
                on_effect(PowerLossEffect::Sector { file: id, sector, fate })
            }));
            on_effect(PowerLossEffect::Size { file: id, size: file.size() });
        }
        report
    }
}

/// A sector's fate or a file's size after a power loss.
pub(crate) enum PowerLossEffect {
    Sector { file: u64, sector: u64, fate: Fate },
    Size { file: u64, size: u64 },
}

/// A request that a device works on, or whose issuer has not yet seen that it is done.
#[derive(Debug)]
pub(crate) struct DiskRequest {
    /// The node that owns the disk.
    pub(crate) node: u32,
    /// In the order of issue over all disks.
    pub(crate) number: u64,
    pub(crate) work: DiskOperation,
    /// The completion time, if known. An event for any other time is stale.
    pub(crate) due: Time,
    pub(crate) done: bool,
    /// Whether its future was dropped, or its process was killed.
    pub(crate) abandoned: bool,
    pub(crate) waker: Option<Waker>,
}

impl DiskRequest {
    /// Whether it is a write or a flush that will end with an error.
    pub(crate) fn fails(&self) -> bool {
        matches!(
            self.work,
            DiskOperation::Write { fate: WriteFate::Fails, .. }
                | DiskOperation::Flush { fate: FlushFate::Fails(_), .. }
                | DiskOperation::SyncDir { fate: FlushFate::Fails(_), .. }
        )
    }

    /// File, offset and bytes of a write that may reach the disk in parts if the power fails now.
    fn unfinished_write(&self) -> Option<(&SharedInode, u64, &[u8])> {
        match &self.work {
            DiskOperation::Write { file, offset, data, fate: WriteFate::Done } if !self.done => {
                Some((file, *offset, data))
            }
            _ => None,
        }
    }
}

/// What takes effect when a request completes.
#[derive(Debug)]
pub(crate) enum DiskOperation {
    Read { file: SharedInode, offset: u64, len: usize },
    Write { file: SharedInode, offset: u64, data: Vec<u8>, fate: WriteFate },
    WriteBack { file: SharedInode, pages: Range<usize> },
    Flush { file: SharedInode, coverage: Coverage, commits: u64, fate: FlushFate },
    SyncDir { covered: u64, fate: FlushFate },
}

/// What becomes of a write.
#[derive(Debug)]
pub(crate) enum WriteFate {
    Done,
    /// It fails, and nothing was written.
    Fails,
    /// The device forgets it, or writes it to this sector of a file.
    Lost(Option<(SharedInode, u64)>),
}

/// What becomes of a flush.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FlushFate {
    Done,
    Lies,
    Fails(SyncFailure),
}

/// Flips one bit in every 64 bytes, chosen by position and content.
fn rot(file: u64, sector: u64, content: &mut [u8]) {
    let key = bytes_hash(content);
    for at in 0..content.len() / 64 {
        let draw = philox(key, file, sector << 8 | at as u64);
        content[at * 64 + draw[0] as usize % 64] ^= 1 << (draw[1] % 8);
    }
}
