//! One file on ext4: which of its sizes and new blocks depend on which entries of the journal.
//!
//! An overwrite depends on none, so it needs only the [`Inode`]'s undo log. Each change here has a generation of its own.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use contract::Time;

use crate::disk::flush::{ALL_PAGES, Coverage, SyncScope, pages_of};
use crate::disk::inode::{Inode, PAGE};
use crate::disk::loss::{SurvivingMetadata, Truncation};
use crate::disk::tree::DirectoryTree;

/// The longest step of the clock for `mtime`, with `CONFIG_HZ=100`.
const TICK: Duration = Duration::from_millis(10);

/// The metadata of a file that is not durable yet. Each list is in the order of time.
#[derive(Clone, Debug, Default)]
pub(crate) struct MetadataLog {
    /// The size that every power loss leaves, unless it keeps an entry or an append.
    durable_size: u64,
    /// The generation of the latest committed [`Effect::Resize`].
    resized_in: u64,
    /// The position up to which `entries` have been applied.
    committed: u64,
    entries: VecDeque<Entry>,
    appends: VecDeque<Append>,
    fills: VecDeque<Fill>,
    /// The pages that certainly have no block yet (`delalloc`), each with the generation of its fill.
    delayed: BTreeMap<usize, u64>,
    /// An early write-back has given blocks to the fills up to this generation.
    allocated_through: u64,
    /// A commit may have followed the appends up to this generation.
    exposed_through: u64,
    /// The position that `fdatasync` commits (`i_datasync_tid`).
    data_position: u64,
    /// The position of the latest other change of the inode, which only `fsync` commits (`i_sync_tid`).
    inode_position: u64,
    modified: Time,
    /// `EXT4_STATE_DA_ALLOC_CLOSE`: the file was truncated to nothing, and not closed since.
    was_emptied: bool,
}

/// An effect that a file has exactly if the journal survives up to a position.
#[derive(Clone, Debug)]
struct Entry {
    position: u64,
    generation: u64,
    /// The file's size at that time.
    size: u64,
    effect: Effect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// The file has the size, and no older data beyond it.
    Resize,
    /// The file has at least the size.
    Growth,
    /// The file has at least the size, and all its data up to the generation.
    Content,
}

/// The part of a growing write that lies in one page. Write-back moves the size on the disk page by page.
#[derive(Clone, Debug)]
struct Append {
    /// The end of the journal at that time. The size can survive only with all of that.
    position: u64,
    generation: u64,
    size: u64,
    /// Whether the page may have a block. The size then does not wait for the data (`ext4_da_do_write_end`).
    has_block: bool,
}

/// The first write to a hole or to a reserved block. The page reads as zeros until a commit follows its write-back.
#[derive(Clone, Debug)]
struct Fill {
    /// As in [`Append`].
    position: u64,
    generation: u64,
    page: usize,
}

/// The page of the last byte before an offset.
fn last_page(end: u64) -> usize {
    (end as usize - 1) / PAGE
}

impl MetadataLog {
    pub(super) fn created(&mut self, position: u64, now: Time) {
        self.data_position = position;
        self.modified = now;
    }

    /// The file has gained or lost a name, which changes its `ctime`.
    pub(crate) fn relinked(&mut self, position: u64) {
        self.inode_position = position;
    }

    /// These pages have blocks now.
    pub(crate) fn reserved(&mut self, pages: &Range<usize>) {
        self.delayed.retain(|page, _| !pages.contains(page));
    }

    /// Returns whether closing the file begins its write-back (`ext4_release_file`).
    pub(crate) fn close(&mut self) -> bool {
        std::mem::take(&mut self.was_emptied)
    }

    pub(super) fn has_delayed_pages(&self) -> bool {
        !self.delayed.is_empty()
    }

    pub(super) fn expose_appends(&mut self, generation: u64) {
        self.exposed_through = self.exposed_through.max(generation);
    }

    /// Whether the journal may have this size already.
    fn may_have_size(&self, size: u64) -> bool {
        let apply = |before: u64, entry: &Entry| match entry.effect {
            Effect::Resize => entry.size,
            Effect::Growth | Effect::Content => before.max(entry.size),
        };
        self.entries.iter().fold(self.durable_size, apply) == size
            || self.appends.iter().any(|append| append.has_block && append.size == size)
    }

    /// Whether a resize has removed the byte at an offset since a generation.
    fn is_cut_off(&self, generation: u64, offset: u64) -> bool {
        self.resizes().any(|cut| cut.generation > generation && cut.size <= offset)
    }

    fn live_fills(&self) -> impl Iterator<Item = &Fill> {
        self.fills.iter().filter(|fill| !self.is_cut_off(fill.generation, (fill.page * PAGE) as u64))
    }

    fn live_appends(&self) -> impl Iterator<Item = &Append> {
        self.appends.iter().filter(|append| !self.is_cut_off(append.generation, append.size - 1))
    }

    fn resizes(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.effect == Effect::Resize)
    }

    pub(super) fn add_entry(
        &mut self,
        position: u64,
        &Coverage { generation, size, .. }: &Coverage,
        effect: Effect,
    ) {
        self.entries.push_back(Entry { position, generation, size, effect });
    }

    pub(super) fn begin_early_write_back(&mut self, coverage: &Coverage, position: u64) {
        self.delayed.clear();
        self.allocated_through = coverage.generation;
        self.data_position = position;
        self.add_entry(position, coverage, Effect::Content);
    }

    /// With `dioread_nolock`, a commit does not wait for the data of new blocks (`ext4_map_blocks`). It has the size
    /// all the same (`mpage_map_and_submit_extent`).
    pub(super) fn overtake_early_write_back(&mut self, generation: u64) {
        if let Some(entry) = self.entries.iter_mut().rfind(|entry| entry.generation == generation) {
            entry.effect = Effect::Growth;
        }
    }

    /// The data is on the device, so the next commit has it even if an earlier one did not.
    pub(super) fn end_early_write_back(&mut self, coverage: &Coverage, tree: &mut DirectoryTree) {
        self.add_entry(tree.add_entry(), coverage, Effect::Content);
    }

    /// Returns the position that a sync commits (`ext4_fsync_journal`).
    pub(crate) fn begin_sync(&mut self, pages: Range<usize>, scope: SyncScope, position: u64) -> u64 {
        // The allocation of blocks joins the running transaction.
        if self.delayed.range(pages.clone()).next().is_some() {
            self.data_position = position;
        }
        // Other new blocks and sizes entered the journal no sooner than their write.
        let fills = self.live_fills().map(|fill| (fill.page, fill.position));
        let appends = self.live_appends().map(|append| (last_page(append.size), append.position));
        let covered = fills.chain(appends).filter(|(page, _)| pages.contains(page));
        self.data_position = covered.map(|(_, position)| position).fold(self.data_position, u64::max);
        // Linux writes whole folios, so pages outside the range may get blocks too.
        self.delayed.clear();
        match scope {
            SyncScope::Data => self.data_position,
            SyncScope::All => self.data_position.max(self.inode_position),
        }
    }

    /// The least size on the disk once these pages of a file of this size are written.
    ///
    /// Only appends and new blocks move it (`ext4_da_do_write_end`). So a write to an old block can be synced, and still
    /// lie beyond the size on the disk.
    pub(crate) fn size_after_writing(&self, pages: &Range<usize>, size: u64) -> u64 {
        let fills = self.live_fills().filter(|fill| fill.generation > self.allocated_through);
        let ends = fills.map(|it| ((it.page + 1) * PAGE) as u64).chain(self.live_appends().map(|it| it.size));
        ends.filter(|end| pages.contains(&last_page(*end))).max().map_or(0, |end| end.min(size))
    }

    /// Notes that the covered pages and size are durable.
    pub(crate) fn flushed(&mut self, coverage: &Coverage) {
        self.grow(coverage.generation, coverage.size);
        self.forget_fills(coverage.generation, &coverage.pages);
        // A folio that reaches beyond the range moves the size past pages that were not written.
        for append in self.appends.iter_mut().take_while(|append| append.generation <= coverage.generation) {
            append.has_block = true;
        }
    }

    fn grow(&mut self, generation: u64, size: u64) {
        // A later truncation may have been committed while the pages were on their way.
        if generation >= self.resized_in {
            self.durable_size = self.durable_size.max(size);
        }
        self.forget_appends(generation, size);
    }

    fn forget_appends(&mut self, generation: u64, size: u64) {
        while self.appends.front().is_some_and(|it| it.generation <= generation && it.size <= size) {
            self.appends.pop_front();
        }
    }

    fn forget_fills(&mut self, generation: u64, pages: &Range<usize>) {
        let old = self.fills.partition_point(|fill| fill.generation <= generation);
        for fill in Vec::from_iter(self.fills.drain(..old).rev()) {
            if !pages.contains(&fill.page) {
                self.fills.push_front(fill);
            } else if self.delayed.get(&fill.page) == Some(&fill.generation) {
                self.delayed.remove(&fill.page);
            }
        }
    }

    /// How many appends may survive if the uncommitted entries are lost.
    pub(crate) fn possible_appends(&self) -> usize {
        self.appends.partition_point(|append| append.position <= self.committed)
    }

    /// Loses the uncommitted entries, and all appends but the first `survive`.
    pub(crate) fn recover(&self, file: &mut Inode, survive: usize) -> SurvivingMetadata {
        let appends = self.appends.range(..survive);
        let size = appends.clone().map(|append| append.size).fold(self.durable_size, u64::max);
        let ordered = appends.filter(|append| !append.has_block || append.generation > self.exposed_through);
        let written = BTreeMap::from_iter(ordered.map(|it| (last_page(it.size), it.generation)));
        file.flush_where(|record| written.get(&record.page).is_some_and(|last| record.generation <= *last));

        // A truncation zeroes the rest of its last block in place (`ext4_block_truncate_page`), like an overwrite.
        let lost = |entry: &Entry| Truncation {
            generation: entry.generation,
            to: entry.size.next_multiple_of(PAGE as u64),
            survives: false,
        };
        let cuts = Vec::from_iter(self.resizes().map(lost));
        let mut new_blocks = BTreeMap::new();
        for Fill { position, generation, page } in &self.fills {
            // A lost cut brings the page's older block back.
            if !cuts.iter().any(|cut| cut.generation < *generation && cut.to <= (page * PAGE) as u64) {
                new_blocks.insert(*page, *position <= self.committed);
            }
        }
        SurvivingMetadata { size, durable_size: size, cuts, new_blocks }
    }
}

impl Inode {
    /// The file's log. The first change on ext4 begins it, and a power loss ends it.
    pub(in crate::disk) fn log(&mut self) -> &mut MetadataLog {
        let durable_size = self.size;
        self.log.get_or_insert_with(|| Box::new(MetadataLog { durable_size, ..MetadataLog::default() }))
    }

    /// Writes while the journal ends at `position`.
    pub(in crate::disk) fn write_logged(&mut self, offset: u64, data: &[u8], position: u64, now: Time) {
        let generation = self.mark() + 1;
        let end = offset + data.len() as u64;
        for page in pages_of(&(offset..end)) {
            let size = end.min(((page + 1) * PAGE) as u64);
            let grows = size > self.size;
            let fills = !self.has_content(page);
            let is_reserved = self.is_reserved(page);
            let log = self.log();
            if fills {
                log.fills.push_back(Fill { position, generation, page });
            }
            if fills && !is_reserved {
                log.delayed.insert(page, generation);
            }
            if grows {
                let has_block = !log.delayed.contains_key(&page);
                log.appends.push_back(Append { position, generation, size, has_block });
            }
        }
        let log = self.log();
        // An overwrite changes the inode only if `mtime` moves (`file_update_time`).
        if now >= log.modified + TICK {
            log.inode_position = position;
        }
        log.modified = now;
        self.write(offset, data);
    }

    /// Sets the size, with the journal's entry that ends at `position`.
    pub(super) fn resize_logged(&mut self, size: u64, position: u64, now: Time) {
        // The log must begin with the old size.
        self.log();
        let generation = self.cut(size);
        let log = self.log();
        // `ext4_do_update_inode` compares the size with the one on the disk.
        if !log.may_have_size(size) {
            log.data_position = position;
        }
        log.entries.push_back(Entry { position, generation, size, effect: Effect::Resize });
        log.delayed.retain(|page, _| ((page * PAGE) as u64) < size);
        log.inode_position = position;
        log.modified = now;
        log.was_emptied |= size == 0;
    }

    /// The position of the latest resize up to a generation, or 0 if all have been applied.
    pub(in crate::disk) fn resize_position(&self, generation: u64) -> u64 {
        let mut resizes = self.log.iter().flat_map(|log| log.resizes());
        resizes.rfind(|entry| entry.generation <= generation).map_or(0, |entry| entry.position)
    }

    /// Applies the entries that the journal has committed.
    pub(in crate::disk) fn apply_commits(&mut self, committed: u64) {
        let Some(log) = &mut self.log else { return };
        log.committed = committed;
        while let Some(entry) = self.log().entries.pop_front_if(|entry| entry.position <= committed) {
            let Entry { generation, size, .. } = entry;
            match entry.effect {
                Effect::Resize => {
                    let log = self.log();
                    log.durable_size = size;
                    log.resized_in = generation;
                    log.forget_appends(generation, u64::MAX);
                    log.forget_fills(generation, &((size as usize).div_ceil(PAGE)..ALL_PAGES.end));
                    self.flush_cut(generation, size);
                }
                Effect::Growth => self.log().grow(generation, size),
                Effect::Content => self.make_durable(&Coverage { generation, pages: ALL_PAGES, size }),
            }
        }
    }
}
