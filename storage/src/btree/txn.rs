//! A batch in progress: private copies of pages and of the header, which take effect atomically.
//!
//! The batch holds the write lock, so the pages it reads cannot change. Readers see nothing until it commits. An
//! abandoned batch has no effect.

use std::collections::BTreeMap;
use std::rc::Rc;

use contract::{Bug, EngineError, Family, Fs};

use super::cell::OVERFLOW_HEADER;
use super::header::StoreHeader;
use super::page::{Page, PageKind, PageNo};
use super::pool::FrameState;
use super::search::{PageSource, child_for, lower_bound, node, read_overflow_page};
use super::{BTree, BTreeState};

pub(super) struct Txn<'a, F: Fs> {
    pub(super) engine: &'a BTree<F>,
    pub(super) header: Rc<StoreHeader>,
    touched: BTreeMap<PageNo, PageChange>,
}

/// A page that the batch changed.
struct PageChange {
    /// Its content before; `None` if it was free.
    before: Option<Page>,
    /// Its content now; `None` if the batch freed it.
    after: Option<Page>,
}

/// One page on the path from a root to a leaf.
#[derive(Clone, Copy, Debug)]
pub(super) struct PathEntry {
    pub(super) no: PageNo,
    /// The cell that was followed. In a leaf, the first cell at or after the key.
    pub(super) index: usize,
    /// Whether no cell follows it.
    pub(super) last: bool,
}

impl<F: Fs> PageSource for Txn<'_, F> {
    fn cached_page(&self, no: PageNo) -> Option<Page> {
        match self.touched.get(&no) {
            Some(touched) => touched.after.clone(),
            None if self.header.is_used(no) => self.engine.cached(no),
            None => None,
        }
    }

    async fn page(&self, no: PageNo) -> Result<Page, EngineError> {
        if let Some(touched) = self.touched.get(&no) {
            return touched.after.clone().ok_or_else(|| self.corrupt(no, "a page is used twice"));
        }
        if no.0 >= self.header.pages() || !self.header.is_used(no) {
            return Err(self.corrupt(no, "a page that is not in use is referred to"));
        }
        self.engine.load(no).await
    }

    fn corrupt(&self, no: PageNo, what: &'static str) -> EngineError {
        self.engine.corrupt(no, what)
    }
}

impl<'a, F: Fs> Txn<'a, F> {
    /// Begins a batch. The caller holds the right to write.
    pub(super) fn new(engine: &'a BTree<F>) -> Self {
        let header = Rc::clone(&engine.0.state.borrow().header);
        Self { engine, header, touched: BTreeMap::new() }
    }

    pub(super) fn page_bytes(&self) -> usize {
        self.header.page_bytes()
    }

    pub(super) fn header_mut(&mut self) -> &mut StoreHeader {
        Rc::make_mut(&mut self.header)
    }

    /// A page that is about to be changed.
    pub(super) async fn change(&mut self, no: PageNo) -> Result<&mut Page, EngineError> {
        if !self.touched.contains_key(&no) {
            let page = self.page(no).await?;
            let copy = self.engine.0.state.borrow_mut().pool.copy_of(&page);
            self.touched.insert(no, PageChange { before: Some(page), after: Some(copy) });
        }
        let touched =
            self.touched.get_mut(&no).expect("the page must be among the transaction's changed pages");
        Ok(touched.after.as_mut().expect("a freed page must not be changed"))
    }

    /// Replaces a page that was read.
    pub(super) fn set(&mut self, page: Page, before: &Page) {
        assert_eq!(
            page.no(),
            before.no(),
            "a page's new content must have the same page number as its old content"
        );
        let touched = self.touched.entry(page.no());
        touched.or_insert_with(|| PageChange { before: Some(before.clone()), after: None }).after =
            Some(page);
    }

    /// Takes a free page; `fill` makes its content.
    pub(super) fn allocate(&mut self, fill: impl FnOnce(PageNo) -> Page) -> PageNo {
        let no = self.header_mut().allocate();
        let page = fill(no);
        assert_eq!(
            (page.no(), page.group()),
            (no, 0),
            "a new page must have its allocated number and no commit group"
        );
        let touched = PageChange { before: None, after: Some(page) };
        let before = self.touched.insert(no, touched);
        assert!(before.is_none(), "a page must not be reused by the batch that freed it");
        no
    }

    /// Frees a page that was read.
    pub(super) fn free(&mut self, page: &Page) {
        assert!(self.header.is_used(page.no()), "only an allocated page can be freed");
        let touched = self.touched.entry(page.no());
        let touched = touched.or_insert_with(|| PageChange { before: Some(page.clone()), after: None });
        touched.after = None;
    }

    /// Writes a chain of overflow pages.
    pub(super) fn spill(&mut self, family: Family, bytes: &[u8]) -> PageNo {
        assert!(!bytes.is_empty(), "an overflow chain must not be empty");
        let page_bytes = self.page_bytes();
        let mut next = PageNo::NONE;
        // Build the chain backwards, so that each page can store its successor's number.
        for chunk in bytes.chunks(page_bytes - OVERFLOW_HEADER).rev() {
            next = self.allocate(|no| {
                let mut page = Page::new(page_bytes, no, PageKind::Overflow);
                page.set_family(family);
                let content = page.bytes_mut();
                content[OVERFLOW_HEADER - 4..OVERFLOW_HEADER].copy_from_slice(&next.0.to_le_bytes());
                content[OVERFLOW_HEADER..OVERFLOW_HEADER + chunk.len()].copy_from_slice(chunk);
                page
            });
        }
        assert!(next.exists(), "an overflow chain must have a first page");
        next
    }

    /// Frees the overflow pages of a cell.
    pub(super) async fn free_chain(&mut self, page: &Page, i: usize) -> Result<(), EngineError> {
        let cell = page.cell(i);
        let (mut next, mut left) = (cell.overflow.unwrap_or(PageNo::NONE), cell.overflow_bytes());
        while next.exists() {
            let (page, here, after) = read_overflow_page(self, next, left).await?;
            self.free(&page);
            (next, left) = (after, left - here);
        }
        assert_eq!(left, 0, "an overflow chain must end exactly where its payload ends");
        Ok(())
    }

    /// The path to a key, its leaf, and whether the key exists. The family must have a root.
    pub(super) async fn descend(
        &self,
        family: Family,
        key: &[u8],
    ) -> Result<(Vec<PathEntry>, Page, bool), EngineError> {
        let mut page = node(self, self.header.root(family), family, None).await?;
        let mut path = Vec::with_capacity(usize::from(page.level()) + 1);
        while !page.is_leaf() {
            let index = child_for(self, &page, key).await?;
            path.push(PathEntry { no: page.no(), index, last: index + 1 == page.cells() });
            page = node(self, page.cell(index).child, family, Some(page.level() - 1)).await?;
        }
        let (index, found) = lower_bound(self, &page, key).await?;
        assert_eq!(page.level(), 0, "a search path must end at a leaf");
        path.push(PathEntry { no: page.no(), index, last: index == page.cells() });
        Ok((path, page, found))
    }

    /// Whether no page has changed.
    pub(super) fn is_empty(&self) -> bool {
        self.touched.is_empty()
    }

    /// Applies all changes atomically, as one batch.
    pub(super) fn commit(mut self) {
        let state = &mut *self.engine.0.state.borrow_mut();
        assert!(
            state.durable <= state.seq,
            "the durable sequence number must not exceed the last applied one"
        );
        state.seq += 1;
        for (no, touched) in std::mem::take(&mut self.touched) {
            if let Some(before) = &touched.before {
                if !self.engine.0.options.bugs.has(Bug::SnapshotPageLost) {
                    state.history.keep(no, before, state.seq);
                }
                state.remember_original(no, before);
            }
            state.loads.changed(no);
            match touched.after {
                Some(page) => state.put_dirty(no, page),
                None => {
                    self.header_mut().release(no);
                    state.pool.remove(no);
                    state.dirty.remove(&no);
                }
            }
            if let Some(before) = touched.before {
                state.pool.recycle(before);
            }
        }
        state.header = self.header;
    }
}

impl<F: Fs> BTreeState<F> {
    fn put_dirty(&mut self, no: PageNo, page: Page) {
        assert!(
            page.group() <= self.group,
            "the page's commit group number is higher than the store's latest"
        );
        self.pool.insert(no, page, FrameState::Dirty);
        self.dirty.insert(no);
    }

    /// Saves the data file's content of a page for the rollback journal, before a group overwrites it.
    fn remember_original(&mut self, no: PageNo, before: &Page) {
        // Each page carries the number of the commit that wrote it. A newly allocated page carries 0 and has no old
        // content to save.
        if let (Some(originals), true) = (&mut self.originals, before.group() > 0) {
            originals.entry(no).or_insert_with(|| before.clone());
        }
    }
}
