//! Reads pages from files while other tasks change them.
//!
//! A page is read from the log that holds its latest content, or else from the data file. During the read the page may
//! be changed, written and evicted, or its log may be removed. The load then discards its result and restarts.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use contract::{Batch, Change, EngineError, File, Fs};
use futures::future::join_all;

use super::BTree;
use super::page::{Page, PageNo};
use super::pool::FrameState;
use super::search::{LEVELS_MAX, child_without_io};
use super::wal::corrupt as wal_corrupt;
use crate::read::read_at;

/// The data file grows in steps of this many pages, or of an eighth of it.
const EXTENT_PAGES: u64 = 16;
/// Bytes of neighbouring pages that are written with one request.
const RUN_BYTES: usize = 256 << 10;

/// Loads in flight: the page, and whether it has changed since the load began.
#[derive(Default)]
pub(super) struct PendingPageLoads {
    next: u64,
    in_flight: BTreeMap<u64, (PageNo, bool)>,
}

impl PendingPageLoads {
    fn begin(&mut self, no: PageNo) -> u64 {
        self.next += 1;
        self.in_flight.insert(self.next, (no, false));
        self.next
    }

    /// Marks a page's loads as stale, because its content changes or moves.
    pub(super) fn changed(&mut self, no: PageNo) {
        self.in_flight.values_mut().filter(|(page, _)| *page == no).for_each(|(_, stale)| *stale = true);
    }

    /// Marks all loads as stale, because a file is about to be removed.
    pub(super) fn all_changed(&mut self) {
        self.in_flight.values_mut().for_each(|(_, stale)| *stale = true);
    }
}

struct PageLoadGuard<'a, F: Fs> {
    engine: &'a BTree<F>,
    ticket: u64,
}

impl<F: Fs> PageLoadGuard<'_, F> {
    fn is_stale(&self) -> bool {
        self.engine.0.state.borrow().loads.in_flight[&self.ticket].1
    }
}

impl<F: Fs> Drop for PageLoadGuard<'_, F> {
    fn drop(&mut self) {
        self.engine.0.state.borrow_mut().loads.in_flight.remove(&self.ticket);
    }
}

/// The file that holds all pages, except those still only in a log.
pub(super) struct DataFile<F: Fs> {
    pub(super) path: Rc<str>,
    pub(super) file: F::File,
    /// A lower bound on the file's size.
    reserved: Cell<u64>,
}

pub(super) fn data_path(dir: &str) -> String {
    format!("{dir}/data")
}

impl<F: Fs> DataFile<F> {
    pub(super) fn new(path: String, file: F::File, len: u64) -> Self {
        Self { path: path.into(), file, reserved: Cell::new(len) }
    }

    pub(super) fn corrupt(&self, no: PageNo, page_bytes: usize, what: &'static str) -> EngineError {
        EngineError::Corrupt {
            file: Rc::clone(&self.path),
            offset: u64::from(no.0) * page_bytes as u64,
            what,
        }
    }

    /// Writes pages, in ascending order, neighbours together; returns how many bytes.
    pub(super) async fn write(&self, pages: &[Page]) -> Result<u64, EngineError> {
        assert!(
            pages.is_sorted_by(|a, b| a.no() < b.no()),
            "pages must be written in strictly ascending order"
        );
        let Some(last) = pages.last() else { return Ok(0) };
        let page_bytes = last.size() as u64;
        let end = (u64::from(last.no().0) + 1) * page_bytes;
        if end > self.reserved.get() {
            let extent = EXTENT_PAGES.max(end / page_bytes / 8) * page_bytes;
            let reserved = end.next_multiple_of(extent);
            // Grow the file without preallocating it. Preallocation writes zeros, so it would write every page twice.
            self.file.set_len(reserved).await?;
            self.reserved.set(reserved);
        }
        let follows = |a: &Page, b: &Page| a.no().0 + 1 == b.no().0;
        assert!(end <= self.reserved.get(), "pages must be written inside the reserved space");
        let runs = pages.chunk_by(follows).flat_map(|run| run.chunks(RUN_BYTES / page_bytes as usize));
        // Issue the writes concurrently: a device may serve several requests at once.
        let writes = runs.map(|run| async {
            let mut buffer = Vec::with_capacity(run.len() * page_bytes as usize);
            run.iter().for_each(|page| buffer.extend_from_slice(page.bytes()));
            self.file.write_at(u64::from(run[0].no().0) * page_bytes, buffer).await.0
        });
        join_all(writes).await.into_iter().collect::<Result<(), _>>()?;
        Ok(pages.len() as u64 * page_bytes)
    }

    /// Flushes twice, for use before removing a log that holds the same pages. Some file systems report a failed flush
    /// only on the next one (ext4 with journalled data; Rebello et al., ATC'20).
    pub(super) async fn sync_twice(&self) -> Result<(), EngineError> {
        self.file.sync_data().await?;
        self.file.sync_data().await?;
        Ok(())
    }

    /// Truncates the space after `pages` pages, if there is much of it. Recovery must not need any of that space.
    pub(super) async fn trim(&self, pages: u32, page_bytes: usize) -> Result<(), EngineError> {
        let (needed, extent) = (u64::from(pages), EXTENT_PAGES.max(u64::from(pages) / 8));
        let kept = needed.next_multiple_of(extent) * page_bytes as u64;
        if self.reserved.get() > kept + extent * page_bytes as u64 {
            self.file.set_len(kept).await?;
            self.reserved.set(kept);
        }
        Ok(())
    }
}

impl<F: Fs> BTree<F> {
    /// Prefetches the paths to a batch's keys, if the store is larger than the pool. Batches are applied under a lock,
    /// so without this all writers together would read one page at a time.
    ///
    /// # Errors
    /// If the file system fails a read. Damage is reported later, by the read that needs the page: the tree may change
    /// during the prefetch, which can make a sound page look wrong.
    pub(super) async fn prefetch_paths(&self, batch: &Batch) -> Result<(), EngineError> {
        let fits = {
            let state = self.0.state.borrow();
            state.header.pages() as usize <= state.pool.capacity()
        };
        if fits {
            return Ok(());
        }
        for change in &batch.changes {
            if let Change::Put { family, key, .. } | Change::Delete { family, key } = change {
                let mut no = self.0.state.borrow().header.root(*family);
                for _ in 0..LEVELS_MAX {
                    let is_there = no.exists() && no.0 < self.0.state.borrow().header.pages();
                    if !is_there {
                        break;
                    }
                    let page = match self.load(no).await {
                        Err(EngineError::Corrupt { .. }) => break,
                        page => page?,
                    };
                    let Some(child) = child_without_io(&page, key) else { break };
                    no = child;
                }
            }
        }
        Ok(())
    }

    /// The page as it is now, if it is in memory.
    pub(super) fn cached(&self, no: PageNo) -> Option<Page> {
        let page = self.0.state.borrow().pool.get(no)?.clone();
        self.count(|stats| stats.cache_hits += 1);
        Some(page)
    }

    /// The page as it is now.
    pub(super) async fn load(&self, no: PageNo) -> Result<Page, EngineError> {
        if let Some(page) = self.cached(no) {
            return Ok(page);
        }
        self.count(|stats| stats.cache_misses += 1);
        let page = self.read(no).await?;
        let state = &mut *self.0.state.borrow_mut();
        if state.pool.get(no).is_none() {
            state.pool.insert(no, page.clone(), FrameState::Clean);
        }
        Ok(page)
    }

    /// Reads the current page from its file, or from the pool if it has unwritten changes.
    pub(super) async fn read(&self, no: PageNo) -> Result<Page, EngineError> {
        loop {
            let (load, file, offset, page_bytes) = {
                let state = &mut *self.0.state.borrow_mut();
                if state.pool.state_of(no).is_some_and(|frame_state| frame_state != FrameState::Clean) {
                    return Ok(state
                        .pool
                        .get(no)
                        .expect("the page was just found in the buffer pool")
                        .clone());
                }
                let load = PageLoadGuard { engine: self, ticket: state.loads.begin(no) };
                let page_bytes = state.header.page_bytes();
                let (file, offset) = state
                    .wals
                    .file_of(no)
                    .unwrap_or_else(|| (self.0.data.file.clone(), u64::from(no.0) * page_bytes as u64));
                (load, file, offset, page_bytes)
            };
            let read = read_at(&file, offset, page_bytes).await;
            // If the page was changed or moved while it was being read, discard the result, even an error, and retry.
            if load.is_stale() {
                continue;
            }
            self.count(|stats| stats.bytes_read_from_files += page_bytes as u64);
            let bytes = read?;
            if bytes.len() < page_bytes {
                return Err(self.corrupt(no, "file ends within the page"));
            }
            let page =
                Page::check_with(&bytes, no, self.0.options.bugs).map_err(|what| self.corrupt(no, what))?;
            if page.group() > self.0.state.borrow().group {
                return Err(self.corrupt(no, "the page belongs to a write that never committed"));
            }
            if self.0.state.borrow().pool.is_outdated(&page) {
                return Err(self.corrupt(no, "page is older than its last write"));
            }
            return Ok(page);
        }
    }

    /// A corruption error with the file and offset that the page is read from.
    pub(super) fn corrupt(&self, no: PageNo, what: &'static str) -> EngineError {
        let state = self.0.state.borrow();
        match state.wals.location_of(no) {
            Some((number, offset)) => wal_corrupt(&self.0.dir, number, offset, what),
            None => self.0.data.corrupt(no, state.header.page_bytes(), what),
        }
    }
}
