//! What a flush makes durable of a file: all of it, or a range of its pages.

use std::ops::Range;
use std::sync::Arc;

use super::inode::{Inode, OldPageContent, PAGE, SECTOR, UndoRecord};

/// The pages of any whole file.
pub(crate) const ALL_PAGES: Range<usize> = pages_of(&(0..u64::MAX));

/// The metadata that a sync covers. Only [ext4](crate::WorldSettings::ext4) tells them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SyncScope {
    /// The metadata that a read of the data needs: `fdatasync`, `msync` and `O_DSYNC`.
    Data,
    /// All metadata of the file: `fsync` and `O_SYNC`.
    All,
}

/// The changes of a file that one flush covers.
#[derive(Clone, Debug)]
pub(crate) struct Coverage {
    pub(crate) generation: u64,
    pub(crate) pages: Range<usize>,
    /// The size that ext4 records with the covered data.
    pub(crate) size: u64,
}

impl Coverage {
    pub(super) fn includes(&self, record: &UndoRecord) -> bool {
        record.generation <= self.generation && self.pages.contains(&record.page)
    }
}

/// The pages that a range of bytes touches.
pub(crate) const fn pages_of(bytes: &Range<u64>) -> Range<usize> {
    let first = (bytes.start / PAGE as u64) as usize;
    if bytes.start < bytes.end { first..((bytes.end - 1) / PAGE as u64) as usize + 1 } else { first..first }
}

impl Inode {
    /// Ends the current generation. Returns all changes of these pages so far.
    pub(super) fn cover(&mut self, pages: Range<usize>) -> Coverage {
        let size = match &self.log {
            Some(log) if pages != ALL_PAGES => log.size_after_writing(&pages, self.size),
            _ => self.size,
        };
        Coverage { generation: self.mark(), pages, size }
    }

    /// A flush has completed.
    pub(super) fn make_durable(&mut self, coverage: &Coverage) {
        if coverage.pages == ALL_PAGES {
            self.flush_ends(coverage.generation);
        } else {
            self.flush_sizes(coverage);
            self.flush_where(|record| coverage.includes(record));
        }
        if let Some(log) = &mut self.log {
            log.flushed(coverage);
        }
    }

    /// Makes the changes of size durable, up to the last one that the covered pages depend on.
    fn flush_sizes(&mut self, coverage: &Coverage) {
        let after = self.sizes.iter().skip(1).map(|change| change.before).chain([self.size]);
        let changes = Vec::from_iter(self.sizes.iter().cloned().zip(after));
        let last = changes.iter().rposition(|(change, after)| {
            let first_page = change.before.min(*after) as usize / PAGE;
            change.generation <= coverage.generation && first_page < coverage.pages.end
        });
        for (change, after) in &changes[..last.map_or(0, |last| last + 1)] {
            self.sizes.pop_front();
            if *after < change.before {
                self.flush_cut(change.generation, *after);
            }
        }
    }

    /// Makes a cut durable, so that no power loss brings its bytes back. The bytes before it stay unflushed.
    pub(super) fn flush_cut(&mut self, generation: u64, size: u64) {
        let size = size as usize;
        self.flush_where(|record| record.generation <= generation && record.page * PAGE >= size);
        let older = self.undo.iter_mut().take_while(|record| record.generation <= generation);
        for record in older.filter(|record| record.page == size / PAGE) {
            record.before.clear_from(size % PAGE);
        }
    }

    /// Makes the changes of some undo records durable. With each record, all older ones of its page must match.
    pub(super) fn flush_where(&mut self, matches: impl Fn(&UndoRecord) -> bool) {
        for record in self.take_records(matches) {
            self.settle_sector_faults(&record);
        }
    }

    /// Removes records from the undo log, and returns them.
    pub(super) fn take_records(&mut self, matches: impl Fn(&UndoRecord) -> bool) -> Vec<UndoRecord> {
        let (taken, left): (Vec<_>, Vec<_>) = self.undo.drain(..).partition(matches);
        // The remaining records get numbers that no page has held before.
        self.undo_dropped += (taken.len() + left.len()) as u64;
        for (number, record) in (self.undo_dropped + 1..).zip(&left) {
            if let Some(page) = self.pages.get_mut(record.page) {
                page.record = number;
            }
        }
        self.undo = left.into();
        taken
    }
}

impl OldPageContent {
    /// Zeroes the bytes from an offset in the page on.
    fn clear_from(&mut self, offset: usize) {
        match self {
            Self::Page(content) => Arc::make_mut(content)[offset..].fill(0),
            Self::Sectors(list) => {
                for (sector, content) in list {
                    let kept = offset.saturating_sub(usize::from(*sector) * SECTOR);
                    content[kept.min(SECTOR)..].fill(0);
                }
            }
        }
    }
}
