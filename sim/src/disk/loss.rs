//! The effect of a power loss on a file.
//!
//! First a prefix of the unsynced size changes survives, because metadata is journalled in order. A lost truncation
//! (*cut*) also loses later writes to the truncated sectors. A surviving one rules out their earlier contents. Then
//! each *unit* with un-flushed content is independently *dropped* (durable content), *kept* (one of its later
//! contents), *torn* (a prefix of a later content, then the durable one) or *garbage*.
//!
//! On [ext4](super::ext4), the journal decides the size and the cuts.
//!
//! A unit is the device's atomic write size: a sector, or an aligned block of several. A sector can be torn only if the
//! device promises less than that.
//!
//! [`PowerLossDecider`] makes the decisions. A [crash](crate::World::crash) draws them from the seed, and [crash
//! states](crate::CrashStates) enumerate them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use super::inode::{Inode, PAGE, Page, PageContent, SECTOR, SECTORS, SizeChange, UndoRecord, sectors, zeros};
use crate::config::Persistence;
use crate::rng::{philox, up_to, wide};
use crate::stats::CrashReport;

/// What became of an un-flushed sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It has a content that was written since the last flush.
    Kept,
    /// It has its durable content.
    Dropped,
    /// It begins with bytes of a newer content and ends with those of its durable one.
    Torn,
    /// It holds bytes that were never written.
    Garbage,
}

/// The rules for the un-flushed parts of a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CrashSemantics {
    pub(crate) persistence: Persistence,
    /// The atomic write size, in bytes.
    pub(crate) torn_unit: usize,
    /// The share of dropped sectors that become garbage, in parts per million.
    pub(crate) garbage_ppm: u32,
    /// Whether a size also waits for the bytes that were appended within the last durable sector.
    pub(crate) orders_last_sector: bool,
}

impl CrashSemantics {
    /// How many sectors share a fate.
    fn sectors_of_unit(self) -> usize {
        // Btrfs is copy-on-write, so it replaces a whole page atomically.
        let whole_pages = self.persistence == Persistence::Btrfs;
        if whole_pages { SECTORS } else { (self.torn_unit / SECTOR).max(1) }
    }

    /// The granularity of tears within a sector, in bytes, if sectors can tear.
    pub(crate) fn tears_sectors_at(self) -> Option<usize> {
        let can_tear = self.torn_unit < SECTOR && self.persistence != Persistence::Btrfs;
        can_tear.then_some(self.torn_unit)
    }
}

/// A unit whose content after a power loss is undecided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnflushedWrite {
    /// Its first sector in the file.
    pub(crate) first: u64,
    /// How many contents beside its durable one it may have, oldest first.
    pub(crate) contents: u64,
    /// Whether its durable content is all zeros.
    pub(crate) fresh: bool,
}

/// The decision for one unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriteSurvival {
    pub(crate) fate: Fate,
    /// Which of its contents, from 1, if it is kept or torn.
    pub(crate) content: u64,
    /// Where it is torn, or what the garbage is drawn from.
    pub(crate) bits: u64,
}

/// Decides which parts of a file survive a power loss.
pub(crate) trait PowerLossDecider {
    /// How many of the `changes` unsynced size changes survive.
    fn sizes(&mut self, changes: u64) -> u64;
    /// What becomes of a unit.
    fn unit(&mut self, open: UnflushedWrite) -> WriteSurvival;
    /// Whether a sector that is dropped is garbage, with a share in parts per million.
    fn is_garbage(&mut self, sector: u64, share: u32) -> bool;
}

/// Draws the decisions from the seed.
pub(crate) struct RandomLossDecider<D> {
    draw: D,
    odds: SurvivalOdds,
    sizes: [u32; 3],
}

impl<D: Fn(Option<u64>) -> [u32; 4]> RandomLossDecider<D> {
    /// `draw` gives 128 random bits per sector, and `None` stands for the file as a whole.
    pub(crate) fn new(draw: D) -> Self {
        let [keep, tear, high, low] = draw(None);
        Self { draw, odds: SurvivalOdds::new(keep, tear), sizes: [tear, high, low] }
    }
}

impl<D: Fn(Option<u64>) -> [u32; 4]> PowerLossDecider for RandomLossDecider<D> {
    fn sizes(&mut self, changes: u64) -> u64 {
        let [tear, high, low] = self.sizes;
        if tear.is_multiple_of(2) { 0 } else { up_to(changes, wide(high, low)) }
    }

    fn unit(&mut self, open: UnflushedWrite) -> WriteSurvival {
        let bits = (self.draw)(Some(open.first));
        let fate = self.odds.fate(bits[0], bits[3]);
        let content = 1 + up_to(open.contents - 1, wide(bits[1], bits[2]));
        let bits = if fate == Fate::Torn { bits[2].into() } else { wide(bits[0], bits[1]) };
        WriteSurvival { fate, content, bits }
    }

    fn is_garbage(&mut self, sector: u64, share: u32) -> bool {
        u64::from((self.draw)(Some(sector | 1 << 39))[0]) * 1_000_000 < u64::from(share) << 32
    }
}

impl Inode {
    /// Applies a power loss. Calls `on_effect` with the fate of each un-flushed sector.
    pub(crate) fn power_loss(
        &mut self,
        semantics: CrashSemantics,
        decider: &mut impl PowerLossDecider,
        mut on_effect: impl FnMut(u64, Fate),
    ) -> CrashReport {
        let survive = decider.sizes(self.size_changes());
        let SurvivingMetadata { size, durable_size, cuts, new_blocks } = match self.log.take() {
            Some(log) => log.recover(self, survive as usize),
            None => self.surviving_metadata(survive),
        };
        let cuts = Truncations(cuts);
        self.pages.resize_with((size.max(self.size) as usize).div_ceil(PAGE), Default::default);

        let mut by_page: BTreeMap<usize, Vec<UndoRecord>> = BTreeMap::new();
        for record in std::mem::take(&mut self.undo) {
            by_page.entry(record.page).or_default().push(record);
        }
        let forgotten = self.sector_faults_at_power_loss(&mut by_page);
        let rules = SurvivalRules { semantics, size, durable_size, forgotten, new_blocks };
        let mut report = CrashReport::default();
        for (number, records) in &by_page {
            // The page is missing if it was appended and later truncated away. There is nothing to restore, so skip it.
            let Some(page) = self.pages.get_mut(*number) else { continue };
            let newest = page.content.clone();
            let after = page.content.get_or_insert_with(zeros);
            let unit_len = rules.sectors_of_unit(*number);
            for at in (0..SECTORS).step_by(unit_len) {
                let sectors = at..at + unit_len;
                let unit = AtomicSectorGroup::new(*number, sectors, records, &newest, &cuts);
                unit.settle(&rules, decider, after, |sector, fate| {
                    report.count(fate);
                    on_effect(sector, fate);
                });
            }
        }
        self.settle(size);
        report
    }

    /// The metadata if the first `survive` size changes survive.
    fn surviving_metadata(&self, survive: u64) -> SurvivingMetadata {
        let after = self.sizes.iter().skip(1).map(|change| change.before).chain([self.size]);
        let cut = |(number, (change, to)): (u64, (&SizeChange, u64))| {
            let (generation, survives) = (change.generation, number < survive);
            (to < change.before).then_some(Truncation { generation, to, survives })
        };
        SurvivingMetadata {
            size: self.sizes.get(survive as usize).map_or(self.size, |change| change.before),
            durable_size: self.sizes.front().map_or(self.size, |change| change.before),
            cuts: (0..).zip(self.sizes.iter().zip(after)).filter_map(cut).collect(),
            new_blocks: BTreeMap::new(),
        }
    }

    /// Makes the current content durable and uncached.
    fn settle(&mut self, size: u64) {
        self.size = size;
        self.sizes.clear();
        self.size_changed = false;
        self.pages.truncate((size as usize).div_ceil(PAGE));
        let beyond = size as usize % PAGE;
        if let (true, Some(Page { content: Some(content), .. })) = (beyond != 0, self.pages.last_mut()) {
            Arc::make_mut(content)[beyond..].fill(0);
        }
        for page in &mut self.pages {
            page.record = 0;
            page.cold = page.content.is_some();
        }
    }
}

/// The metadata of a file after a power loss.
pub(crate) struct SurvivingMetadata {
    pub(super) size: u64,
    /// A file system that writes data first keeps the data from here to `size`.
    pub(super) durable_size: u64,
    pub(super) cuts: Vec<Truncation>,
    /// The pages that only a commit makes visible, and whether one may have done so. Each appears whole or not at all.
    pub(super) new_blocks: BTreeMap<usize, bool>,
}

/// The rules for all units of one file at one power loss.
struct SurvivalRules {
    semantics: CrashSemantics,
    size: u64,
    durable_size: u64,
    /// Sectors that the device acknowledged and never wrote.
    forgotten: BTreeSet<u64>,
    /// See [`SurvivingMetadata::new_blocks`].
    new_blocks: BTreeMap<usize, bool>,
}

impl SurvivalRules {
    fn sectors_of_unit(&self, page: usize) -> usize {
        if self.new_blocks.contains_key(&page) { SECTORS } else { self.semantics.sectors_of_unit() }
    }

    /// What a sector's fate must be, if the rules leave no choice.
    fn forced(&self, sector: u64) -> Option<Fate> {
        let start = sector * SECTOR as u64;
        let data_first =
            !matches!(self.semantics.persistence, Persistence::Journalled | Persistence::PosixWeak);
        let is_hole = self.new_blocks.get(&(sector as usize / SECTORS)) == Some(&false);
        if start >= self.size || is_hole || self.forgotten.contains(&sector) {
            return Some(Fate::Dropped);
        }
        let has_grown = self.size > self.durable_size && start + SECTOR as u64 > self.durable_size;
        let is_exposed = start >= self.durable_size || self.semantics.orders_last_sector && has_grown;
        (data_first && is_exposed).then_some(Fate::Kept)
    }

    /// How likely a dropped sector is garbage, in parts per million.
    fn garbage_ppm(&self, sector: u64) -> u32 {
        let start = sector * SECTOR as u64;
        let weak = self.semantics.persistence == Persistence::PosixWeak && start >= self.durable_size;
        match start < self.size && !self.new_blocks.contains_key(&(sector as usize / SECTORS)) {
            true if weak => self.semantics.garbage_ppm.max(500_000),
            true => self.semantics.garbage_ppm,
            false => 0,
        }
    }
}

/// Sectors of a page that share a fate.
struct AtomicSectorGroup<'a> {
    /// The number of the page's first sector.
    base: u64,
    /// Relative to the page.
    sectors: Range<usize>,
    /// The records that concern it.
    records: Vec<&'a UndoRecord>,
    /// Per sector.
    versions: Vec<SectorVersions<'a>>,
}

impl<'a> AtomicSectorGroup<'a> {
    fn new(
        page: usize,
        sectors: Range<usize>,
        records: &'a [UndoRecord],
        newest: &'a Option<PageContent>,
        cuts: &Truncations,
    ) -> Self {
        let base = (page * SECTORS) as u64;
        let mask = sectors.clone().fold(0_u8, |mask, sector| mask | 1 << sector);
        let records: Vec<&UndoRecord> = records.iter().filter(|record| record.sectors & mask != 0).collect();
        let versions =
            |sector| SectorVersions::new(&records, newest, sector, cuts.around(base + sector as u64));
        let versions = if records.is_empty() { Vec::new() } else { sectors.clone().map(versions).collect() };
        Self { base, sectors, records, versions }
    }

    /// The possible contents, each as the number of `records` applied.
    fn contents(&self) -> Range<usize> {
        match &*self.versions {
            [only] => only.base..only.newest,
            _ => 0..self.records.len(),
        }
    }

    /// How many versions of a sector came with the unit's first `applied` records.
    fn version(&self, sector: usize, applied: usize) -> usize {
        self.records[..applied].iter().filter(|record| record.sectors & 1 << sector != 0).count()
    }

    /// Decides the unit's surviving content.
    fn settle(
        &self,
        rules: &SurvivalRules,
        decider: &mut impl PowerLossDecider,
        after: &mut PageContent,
        mut on_effect: impl FnMut(u64, Fate),
    ) {
        let open = |versions: &SectorVersions<'_>| versions.newest > versions.base;
        if !self.versions.iter().any(open) {
            for (sector, versions) in self.sectors.clone().zip(&self.versions) {
                versions.put(versions.base, after, sector);
            }
            return;
        }
        let contents = self.contents();
        let is_open = |(sector, versions): (usize, &SectorVersions<'_>)| {
            open(versions) && rules.forced(self.base + sector as u64).is_none()
        };
        // Ask `decider` only if some sector has more than one possible outcome. `CrashStates` tries every answer, so a
        // needless question would make it list the same disk image twice.
        let outcome = match self.sectors.clone().zip(&self.versions).any(is_open) {
            true => decider.unit(UnflushedWrite {
                first: self.base + self.sectors.start as u64,
                contents: contents.len() as u64,
                fresh: self.versions.iter().all(|versions| versions.is_zero(versions.base)),
            }),
            false => WriteSurvival { fate: Fate::Dropped, content: 1, bits: 0 },
        };
        for (sector, versions) in self.sectors.clone().zip(&self.versions) {
            let absolute = self.base + sector as u64;
            if !open(versions) {
                versions.put(versions.base, after, sector);
                continue;
            }
            let forced = rules.forced(absolute);
            let mut fate = match forced.unwrap_or(outcome.fate) {
                Fate::Torn if rules.semantics.tears_sectors_at().is_none() => Fate::Dropped,
                fate => fate,
            };
            let share = if fate == Fate::Dropped { rules.garbage_ppm(absolute) } else { 0 };
            if share > 0 && decider.is_garbage(absolute, share) {
                fate = Fate::Garbage;
            }
            let chosen = match forced {
                Some(_) => versions.newest,
                None => {
                    let applied = contents.start + outcome.content as usize;
                    self.version(sector, applied).clamp(versions.base, versions.newest)
                }
            };
            match fate {
                Fate::Dropped => versions.put(versions.base, after, sector),
                Fate::Kept => versions.put(chosen, after, sector),
                Fate::Torn => {
                    let unit = rules
                        .semantics
                        .tears_sectors_at()
                        .expect("a sector is torn only if the device can tear sectors");
                    let torn_at = unit * (1 + outcome.bits as usize % (SECTOR / unit - 1));
                    versions.put(versions.base, after, sector);
                    let target = &mut Arc::make_mut(after)[sector * SECTOR..][..torn_at];
                    versions.copy(chosen, target);
                }
                Fate::Garbage => {
                    let (mut durable, mut written) = ([0; SECTOR], [0; SECTOR]);
                    versions.copy(versions.base, &mut durable);
                    versions.copy(versions.newest, &mut written);
                    let target = &mut Arc::make_mut(after)[sector * SECTOR..(sector + 1) * SECTOR];
                    for (at, part) in (0..).zip(target.as_chunks_mut::<4>().0) {
                        *part = philox(outcome.bits, absolute, at)[0].to_le_bytes();
                    }
                    // Garbage may replace only the bytes that an unflushed write changed. Restore the sector's other
                    // bytes.
                    for (byte, (old, new)) in target.iter_mut().zip(durable.iter().zip(&written)) {
                        if old == new {
                            *byte = *old;
                        }
                    }
                }
            }
            on_effect(absolute, fate);
        }
    }
}

/// The odds for one file's sectors at a power loss. They are drawn for each file and crash, for variety: a quarter keep
/// nothing, an eighth keep everything, and half tear nothing.
struct SurvivalOdds {
    /// The chance that a unit is kept, out of 2^32.
    keep: u64,
    /// The chance that a unit not kept is torn, out of 2^32.
    tear: u64,
}

impl SurvivalOdds {
    fn new(keep: u32, tear: u32) -> Self {
        // Turns 32 random bits into a probability, where 2^32 means certain. The result is 0 with chance `none`/8, 2^32
        // with chance `all`/8, and uniformly distributed otherwise.
        let spread = |bits: u32, none: u64, all: u64| {
            (u64::from(bits).saturating_sub(none << 29) * 8 / (8 - none - all)).min(1 << 32)
        };
        Self { keep: spread(keep, 2, 1), tear: spread(tear, 4, 0) }
    }

    fn fate(&self, keep: u32, tear: u32) -> Fate {
        if u64::from(keep) < self.keep {
            Fate::Kept
        } else if u64::from(tear) < self.tear {
            Fate::Torn
        } else {
            Fate::Dropped
        }
    }
}

/// The unsynced cuts of a file, and whether they survive.
struct Truncations(Vec<Truncation>);

pub(super) struct Truncation {
    pub(super) generation: u64,
    pub(super) to: u64,
    pub(super) survives: bool,
}

impl Truncations {
    /// The last surviving and the first lost cut that removed a sector, as generations.
    fn around(&self, sector: u64) -> (Option<u64>, Option<u64>) {
        let mut took = self.0.iter().filter(|cut| cut.to < (sector + 1) * SECTOR as u64);
        let survivor = took.clone().rfind(|cut| cut.survives).map(|cut| cut.generation);
        (survivor, took.find(|cut| !cut.survives).map(|cut| cut.generation))
    }
}

/// What one sector contained, from its durable content to its newest. `None`: zeros.
struct SectorVersions<'a> {
    list: Vec<Option<&'a [u8; SECTOR]>>,
    /// The version that a dropped sector has.
    base: usize,
    /// The latest version that can be there.
    newest: usize,
}

impl<'a> SectorVersions<'a> {
    fn new(
        records: &[&'a UndoRecord],
        now: &'a Option<PageContent>,
        sector: usize,
        (survivor, lost): (Option<u64>, Option<u64>),
    ) -> Self {
        let changes = || records.iter().copied().filter(|record| record.sectors & 1 << sector != 0);
        // Counts the changes to the sector before `generation`. Each change adds one version, so the count is the index
        // of the version that the sector held when `generation` began.
        let since = |generation| changes().take_while(|record| record.generation < generation).count();
        let base = survivor.map_or(0, |cut| since(cut + 1));
        let newest = lost.map_or(changes().count(), since);
        assert!(base <= newest, "a surviving truncation must precede every lost truncation");
        let now = now.as_ref().map(|content| &sectors(content)[sector]);
        let list = changes().map(|record| record.before(sector)).chain([now]).collect();
        Self { list, base, newest }
    }

    fn is_zero(&self, version: usize) -> bool {
        self.list[version].is_none_or(|content| content.iter().all(|byte| *byte == 0))
    }

    /// Copies the first bytes of a version.
    fn copy(&self, version: usize, target: &mut [u8]) {
        match self.list[version] {
            Some(content) => target.copy_from_slice(&content[..target.len()]),
            None => target.fill(0),
        }
    }

    /// Writes a version into a page. The page holds the current content, so that version needs no copy.
    fn put(&self, version: usize, after: &mut PageContent, sector: usize) {
        if version + 1 < self.list.len() {
            self.copy(version, &mut Arc::make_mut(after)[sector * SECTOR..(sector + 1) * SECTOR]);
        }
    }
}
