//! Snapshots, and scans over them in both directions.
//!
//! A snapshot is a batch number and the header after that batch. It reads current pages, and takes pages changed since
//! from `history`. Both modes work this way, because only memory knows which batch changed a page. The log and the data
//! file record only groups of batches.

use std::rc::Rc;

use contract::{EngineError, Family, Fs, Order, Pair, Range, ReadStore};

use super::BTree;
use super::cell::Cell;
use super::header::StoreHeader;
use super::page::{Page, PageNo};
use super::search::{PageSource, child_for, lower_bound, node, payload};

/// The content of a [`BTree`] at one moment.
pub struct BTreeSnapshot<F: Fs> {
    engine: BTree<F>,
    seq: u64,
    header: Rc<StoreHeader>,
}

impl<F: Fs> Drop for BTreeSnapshot<F> {
    fn drop(&mut self) {
        self.engine.0.state.borrow_mut().history.unpin(self.seq);
    }
}

impl<F: Fs> BTreeSnapshot<F> {
    pub(super) fn new(engine: &BTree<F>) -> Self {
        let state = &mut *engine.0.state.borrow_mut();
        state.history.pin(state.seq);
        Self { engine: engine.clone(), seq: state.seq, header: Rc::clone(&state.header) }
    }

    pub(super) fn header(&self) -> &StoreHeader {
        &self.header
    }

    /// The snapshot's version of a page, if only memory holds it: the page has changed since, or is not yet written.
    pub(super) fn unwritten(&self, no: PageNo) -> Option<Page> {
        let state = self.engine.0.state.borrow();
        let held = || {
            state.pool.state_of(no).is_some_and(|frame_state| frame_state != super::pool::FrameState::Clean)
        };
        match state.history.get(no, self.seq) {
            Some(page) => Some(page.clone()),
            None if held() => state.pool.get(no).cloned(),
            None => None,
        }
    }

    fn earlier(&self, no: PageNo) -> Option<Page> {
        self.engine.0.state.borrow().history.get(no, self.seq).cloned()
    }
}

impl<F: Fs> PageSource for BTreeSnapshot<F> {
    fn cached_page(&self, no: PageNo) -> Option<Page> {
        if no.0 >= self.header.pages() {
            return None;
        }
        self.earlier(no).or_else(|| self.engine.cached(no))
    }

    async fn page(&self, no: PageNo) -> Result<Page, EngineError> {
        if no.0 >= self.header.pages() {
            return Err(self.corrupt(no, "a page behind the end is referred to"));
        }
        if let Some(page) = self.earlier(no) {
            return Ok(page);
        }
        let now = self.engine.load(no).await?;
        // A batch may have changed the page during the read. In that case, use the old version that was saved for this
        // snapshot.
        Ok(self.earlier(no).unwrap_or(now))
    }

    fn corrupt(&self, no: PageNo, what: &'static str) -> EngineError {
        self.engine.corrupt(no, what)
    }
}

impl<F: Fs> ReadStore for BTreeSnapshot<F> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        let root = self.header.root(family);
        if !root.exists() {
            return Ok(None);
        }
        let mut page = node(self, root, family, None).await?;
        while !page.is_leaf() {
            let child = page.cell(child_for(self, &page, key).await?).child;
            page = node(self, child, family, Some(page.level() - 1)).await?;
        }
        let (i, found) = lower_bound(self, &page, key).await?;
        if !found {
            return Ok(None);
        }
        let cell = page.cell(i);
        match cell.pair() {
            Some((_, value)) => Ok(Some(value.to_vec())),
            None => Ok(Some(self.long_pair(cell).await?.1)),
        }
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        if limit == 0 || range.to.is_some_and(|to| to <= range.from) {
            return Ok(0);
        }
        let mut visit = RangeScanState { range, left: limit, pair };
        let mut cursor = TreeCursor { snapshot: self, family: range.family, path: Vec::new() };
        let begin = match range.order {
            Order::Ascending => SeekTarget::Key(range.from),
            Order::Descending => range.to.map_or(SeekTarget::Last, SeekTarget::Key),
        };
        cursor.seek(begin).await?;
        while let Some((leaf, index)) = cursor.current() {
            if !self.visit_leaf(leaf, index, &mut visit).await? {
                break;
            }
            cursor.next_leaf(range.order).await?;
        }
        Ok(limit - visit.left)
    }
}

/// A visit in progress.
struct RangeScanState<'a> {
    range: Range<'a>,
    /// How many more pairs may be visited.
    left: usize,
    pair: &'a mut dyn FnMut(&[u8], &[u8]),
}

impl RangeScanState<'_> {
    /// Visits a pair if it is in range. Returns whether to continue.
    fn offer(&mut self, key: &[u8], value: &[u8]) -> bool {
        let inside = match self.range.order {
            Order::Ascending => self.range.to.is_none_or(|to| key < to),
            Order::Descending => key >= self.range.from,
        };
        if inside {
            (self.pair)(key, value);
            self.left -= 1;
        }
        inside && self.left > 0
    }
}

impl<F: Fs> BTreeSnapshot<F> {
    /// Visits a leaf's pairs from `index` on. Returns whether to continue.
    async fn visit_leaf(
        &self,
        leaf: &Page,
        index: usize,
        visit: &mut RangeScanState<'_>,
    ) -> Result<bool, EngineError> {
        let (ascending, count) = match visit.range.order {
            Order::Ascending => (true, leaf.cells() - index),
            Order::Descending => (false, index),
        };
        let wanted = count.min(visit.left);
        leaf.fetch(if ascending { index..index + wanted } else { index - wanted..index });
        for nth in 0..count {
            let cell = leaf.cell(if ascending { index + nth } else { index - 1 - nth });
            let more = match cell.pair() {
                Some((key, value)) => visit.offer(key, value),
                None => {
                    let (key, value) = self.long_pair(cell).await?;
                    visit.offer(&key, &value)
                }
            };
            if !more {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The pair of a cell that overflows.
    async fn long_pair(&self, cell: Cell<'_>) -> Result<Pair, EngineError> {
        let mut key = payload(self, cell, cell.key_len + cell.value_len).await?;
        let value = key.split_off(cell.key_len);
        Ok((key, value))
    }
}

/// A position in a leaf, with the path from the root. The path is empty at the end of the scan.
struct TreeCursor<'a, F: Fs> {
    snapshot: &'a BTreeSnapshot<F>,
    family: Family,
    path: Vec<(Page, usize)>,
}

/// The target of a descent: before all keys, the first key at or after a given one, or after all keys.
#[derive(Clone, Copy)]
enum SeekTarget<'a> {
    First,
    Key(&'a [u8]),
    Last,
}

impl<F: Fs> TreeCursor<'_, F> {
    /// A leaf, and how many of its cells come before the place.
    fn current(&self) -> Option<(&Page, usize)> {
        self.path.last().map(|(page, i)| (page, *i))
    }

    async fn seek(&mut self, target: SeekTarget<'_>) -> Result<(), EngineError> {
        let root = self.snapshot.header.root(self.family);
        if !root.exists() {
            return Ok(());
        }
        let root = node(self.snapshot, root, self.family, None).await?;
        self.path.reserve_exact(usize::from(root.level()) + 1);
        self.descend(root, target).await
    }

    async fn child(&self, page: &Page, i: usize) -> Result<Page, EngineError> {
        node(self.snapshot, page.cell(i).child, self.family, Some(page.level() - 1)).await
    }

    /// Goes down to a leaf below a page.
    async fn descend(&mut self, mut page: Page, target: SeekTarget<'_>) -> Result<(), EngineError> {
        while !page.is_leaf() {
            let i = match target {
                SeekTarget::First => 0,
                SeekTarget::Key(key) => child_for(self.snapshot, &page, key).await?,
                SeekTarget::Last => page.cells() - 1,
            };
            let child = self.child(&page, i).await?;
            self.path.push((page, i));
            page = child;
        }
        let i = match target {
            SeekTarget::First => 0,
            SeekTarget::Key(key) => lower_bound(self.snapshot, &page, key).await?.0,
            SeekTarget::Last => page.cells(),
        };
        self.path.push((page, i));
        assert!(
            self.path.iter().is_sorted_by(|a, b| a.0.level() > b.0.level()),
            "levels must decrease along the cursor's path"
        );
        Ok(())
    }

    /// Moves to the next leaf in scan order.
    async fn next_leaf(&mut self, order: Order) -> Result<(), EngineError> {
        let leaf = self.path.pop();
        assert!(
            leaf.is_some_and(|(page, _)| page.is_leaf()),
            "next_leaf called on a cursor that is not on a leaf"
        );
        while let Some((page, i)) = self.path.pop() {
            let (next, target) = match order {
                Order::Ascending => (Some(i + 1).filter(|next| *next < page.cells()), SeekTarget::First),
                Order::Descending => (i.checked_sub(1), SeekTarget::Last),
            };
            let Some(next) = next else { continue };
            let child = self.child(&page, next).await?;
            self.path.push((page, next));
            return self.descend(child, target).await;
        }
        Ok(())
    }
}
