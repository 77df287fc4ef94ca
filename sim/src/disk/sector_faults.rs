//! Lasting damage to a file: unreadable sectors, and sectors whose cached content will not reach the device. Only files
//! that a fault has hit carry this state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::faults::SyncFailure;
use super::flush::Coverage;
use super::inode::{Inode, OldPageContent, PAGE, SECTOR, SECTORS, UndoRecord, zeros};

#[derive(Clone, Debug, Default)]
pub(crate) struct SectorFaults {
    /// Sectors that a failed sync left marked clean, with their content on the device; `None`: zeros.
    stuck: BTreeMap<u64, Option<[u8; SECTOR]>>,
    /// Sectors whose latest write the device has acknowledged and forgotten.
    pub(crate) lost: BTreeSet<u64>,
    /// Sectors that cannot be read.
    bad: BTreeSet<u64>,
    /// The number of sync failures, and whether the latest was reported.
    failures: u64,
    is_reported: bool,
}

/// The sectors that a part of a file touches.
fn sectors(offset: u64, len: usize) -> std::ops::Range<u64> {
    let size = SECTOR as u64;
    offset / size..(offset + len as u64).div_ceil(size)
}

impl Inode {
    /// Clears the faults of overwritten sectors: a device remaps a bad sector on write.
    pub(super) fn heal(&mut self, offset: u64, len: usize) {
        if let Some(faults) = &mut self.sector_faults {
            for sector in sectors(offset, len) {
                faults.bad.remove(&sector);
                faults.lost.remove(&sector);
            }
        }
    }

    /// The write that just completed never reaches the device.
    pub(crate) fn forget(&mut self, offset: u64, len: usize) {
        self.sector_faults.get_or_insert_default().lost.extend(sectors(offset, len));
    }

    /// Whether a part of the file cannot be read from the device.
    pub(crate) fn is_bad(&self, offset: u64, len: usize) -> bool {
        self.sector_faults
            .as_ref()
            .is_some_and(|faults| faults.bad.range(sectors(offset, len)).next().is_some())
    }

    /// The next read of this part goes to the device again.
    pub(crate) fn evict(&mut self, offset: u64, len: usize) {
        for page in self.page_range(offset, len) {
            self.pages[page].cold = true;
        }
    }

    /// The number of sync failures already reported. A new handle does not see these.
    pub(crate) fn reported_failures(&self) -> u64 {
        self.sector_faults
            .as_ref()
            .map_or(0, |faults| faults.failures - u64::from(faults.failures > 0 && !faults.is_reported))
    }

    /// Whether there are more failures than a handle knows of. Marks them as reported.
    pub(crate) fn report_failure(&mut self, known: &mut u64) -> bool {
        let Some(faults) = self.sector_faults.as_mut().filter(|faults| faults.failures > *known) else {
            return false;
        };
        *known = faults.failures;
        faults.is_reported = true;
        true
    }

    /// Reverts the lost writes in an undo record that a completed flush has dropped.
    pub(super) fn settle_sector_faults(&mut self, flushed: &UndoRecord) {
        for bit in 0..SECTORS {
            let sector = (flushed.page * SECTORS + bit) as u64;
            let Some(faults) = &mut self.sector_faults else { return };
            let has_changed = flushed.sectors & 1 << bit != 0;
            // ext4 writes whole blocks.
            if has_changed || self.log.is_some() {
                faults.stuck.remove(&sector);
            }
            if has_changed && faults.lost.remove(&sector) {
                self.put_back(sector, flushed.before(bit));
            }
        }
    }

    /// Restores a sector to its content on the device, and evicts its page.
    fn put_back(&mut self, sector: u64, content: Option<&[u8; SECTOR]>) {
        let (page, at) = (sector as usize / SECTORS, sector as usize % SECTORS * SECTOR);
        let Some(page) = self.pages.get_mut(page) else { return };
        page.cold = true;
        let target = &mut Arc::make_mut(page.content.get_or_insert_with(zeros))[at..at + SECTOR];
        match content {
            Some(content) => target.copy_from_slice(content),
            None => target.fill(0),
        }
    }

    /// Fails a flush. Its sectors become clean without becoming durable.
    pub(crate) fn flush_fails(&mut self, coverage: &Coverage, manner: SyncFailure) {
        for record in self.take_records(|record| coverage.includes(record)) {
            for bit in (0..SECTORS).filter(|bit| record.sectors & 1 << bit != 0) {
                let sector = (record.page * SECTORS + bit) as u64;
                let before = record.before(bit);
                let reverts = manner == SyncFailure::Btrfs && !self.is_dirty(sector);
                if reverts {
                    self.put_back(sector, before);
                } else {
                    let stuck = &mut self.sector_faults.get_or_insert_default().stuck;
                    stuck.entry(sector).or_insert_with(|| before.copied());
                }
            }
        }
        let faults = self.sector_faults.get_or_insert_default();
        faults.failures += 1;
        faults.is_reported = false;
    }

    /// Whether a sector has content that no flush has covered.
    pub(crate) fn is_dirty(&self, sector: u64) -> bool {
        let (page, bit) = (sector as usize / SECTORS, sector as usize % SECTORS);
        self.undo.iter().any(|record| record.page == page && record.sectors & 1 << bit != 0)
    }

    /// The pages with a sector that is wrongly marked clean.
    pub(crate) fn stuck_pages(&self) -> Vec<u64> {
        let stuck = self.sector_faults.iter().flat_map(|faults| faults.stuck.keys());
        let clean = stuck.filter(|sector| !self.is_dirty(**sector));
        let mut pages = Vec::from_iter(clean.map(|sector| sector / SECTORS as u64));
        pages.dedup();
        pages
    }

    /// Pages with content, which faults may hit.
    pub(crate) fn written_pages(&self) -> impl Iterator<Item = usize> {
        self.pages.iter().enumerate().filter(|(_, page)| page.content.is_some()).map(|(number, _)| number)
    }

    /// Changes a flushed sector on the device. Returns whether it succeeded.
    pub(crate) fn damage(&mut self, sector: u64, change: impl FnOnce(&mut [u8])) -> bool {
        let (page, at) = (sector as usize / SECTORS, sector as usize % SECTORS * SECTOR);
        if sector * SECTOR as u64 >= self.size() || self.is_dirty(sector) {
            return false;
        }
        let Some(page) = self.pages.get_mut(page) else { return false };
        let Some(content) = &mut page.content else { return false };
        change(&mut Arc::make_mut(content)[at..at + SECTOR]);
        page.cold = true;
        true
    }

    /// Makes a flushed sector unreadable. Returns whether it succeeded.
    pub(crate) fn lose_sector(&mut self, sector: u64) -> bool {
        let hit = self.damage(sector, |_| ());
        if hit {
            self.sector_faults.get_or_insert_default().bad.insert(sector);
        }
        hit
    }

    /// Adds undo records for sectors wrongly marked clean, so that a power loss treats them as dirty. Returns the
    /// sectors of lost writes.
    pub(super) fn sector_faults_at_power_loss(
        &mut self,
        by_page: &mut BTreeMap<usize, Vec<UndoRecord>>,
    ) -> BTreeSet<u64> {
        let Some(faults) = &mut self.sector_faults else { return BTreeSet::new() };
        for (sector, before) in std::mem::take(&mut faults.stuck) {
            let (page, bit) = (sector as usize / SECTORS, sector as usize % SECTORS);
            let before =
                OldPageContent::Sectors(before.into_iter().map(|content| (bit as u8, content)).collect());
            by_page
                .entry(page)
                .or_default()
                .insert(0, UndoRecord { generation: 0, page, sectors: 1 << bit, before });
        }
        std::mem::take(&mut faults.lost)
    }
}

const _: () = assert!(PAGE == SECTORS * SECTOR, "a page must be a whole number of sectors");
