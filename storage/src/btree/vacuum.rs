//! Shrinks the data file: moves pages from its end into free pages, then truncates it.
//!
//! A pass visits the leaves of all trees in key order, a few at a time. Any path or overflow page beyond the size that
//! the store needs moves to the lowest free page. Pages need no parent pointers, because the pass descends from the
//! root.

use contract::{EngineError, Family, Fs};

use super::BTree;
use super::header::StoreHeader;
use super::page::{Page, PageNo};
use super::search::{PageSource, read_overflow_page};
use super::txn::{PathEntry, Txn};

/// Fewer free pages than this are kept.
const FREE_MIN: u32 = 16;
/// Leaves that one step visits.
const LEAVES_AT_ONCE: usize = 8;

/// The vacuum work that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum VacuumAction {
    /// The free pages at the end are to be cut off.
    Cut,
    /// Pages are to be moved.
    Move,
}

/// The vacuum step that is due: a cut if an eighth of the pages is free at the end, a move if a quarter is free
/// anywhere.
pub(super) fn due(header: &StoreHeader) -> Option<VacuumAction> {
    if header.free() < FREE_MIN {
        return None;
    }
    if header.free_at_end() >= FREE_MIN.max(header.pages() / 8) {
        return Some(VacuumAction::Cut);
    }
    (header.free() >= FREE_MIN.max(header.pages() / 4)).then_some(VacuumAction::Move)
}

/// Where the pass resumes. It wraps around at the end.
#[derive(Debug, Default)]
pub(super) struct VacuumCursor {
    family: Family,
    from: Vec<u8>,
    /// The store's sequence number after the latest step, if no page has changed since this pass began.
    idle_at: Option<u64>,
}

impl<F: Fs> BTree<F> {
    pub(super) async fn vacuum(
        &self,
        cursor: &mut VacuumCursor,
        what: VacuumAction,
    ) -> Result<(), EngineError> {
        let _writing = self.0.writing.lock().await;
        self.0.poison.check()?;
        let mut txn = Txn::new(self);
        let pages = txn.header.pages();
        match what {
            VacuumAction::Cut => {
                txn.header_mut().cut();
                *cursor = VacuumCursor::default();
            }
            VacuumAction::Move => {
                let has_wrapped = txn.move_some(cursor).await?;
                let seq = self.0.state.borrow().seq;
                let is_idle = cursor.idle_at == Some(seq) && txn.is_empty();
                // The pages in the way belong to no tree, so further passes would spin for ever.
                if is_idle && has_wrapped {
                    let last = PageNo(pages - 1 - txn.header.free_at_end());
                    return Err(self.corrupt(last, "page is neither used nor free"));
                }
                cursor.idle_at = (is_idle || has_wrapped).then_some(seq + 1);
            }
        }
        assert!(txn.header.pages() <= pages, "vacuuming must not grow the store");
        txn.commit();
        self.count(|stats| stats.compactions += 1);
        Ok(())
    }
}

impl<F: Fs> Txn<'_, F> {
    /// Returns whether the pass has ended.
    async fn move_some(&mut self, cursor: &mut VacuumCursor) -> Result<bool, EngineError> {
        let mut leaves = 0;
        while leaves < LEAVES_AT_ONCE {
            let next = if self.header.root(cursor.family).exists() {
                leaves += 1;
                self.move_path(cursor.family, &cursor.from).await?
            } else {
                None
            };
            match next {
                Some(next) => {
                    assert!(cursor.from < next, "the vacuum must advance in key order");
                    cursor.from = next;
                }
                None => {
                    cursor.from = Vec::new();
                    match cursor.family.0.checked_add(1) {
                        Some(family) => cursor.family = Family(family),
                        None => {
                            cursor.family = Family(0);
                            return Ok(true);
                        }
                    }
                }
            }
        }
        Ok(false)
    }

    /// Whether a page lies beyond the size that the store needs, while a page within that size is free.
    fn is_too_far(&self, no: PageNo) -> bool {
        let needed = self.header.pages() - self.header.free();
        no.0 >= needed && self.header.lowest_free().is_some_and(|free| free < no && free.0 < needed)
    }

    /// Moves the pages that lie too far out on the path to a key, including overflow pages. Returns the key at which
    /// the next leaf begins, if any.
    async fn move_path(&mut self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        let (mut path, ..) = self.descend(family, key).await?;
        for at in 0..path.len() {
            let PathEntry { no, .. } = path[at];
            if self.is_too_far(no) {
                let page = self.page(no).await?;
                let moved = self.move_page(&page);
                path[at].no = moved;
                match at.checked_sub(1).map(|above| path[above]) {
                    Some(parent) => self.change(parent.no).await?.set_child(parent.index, moved),
                    None => self.header_mut().set_root(family, moved),
                }
            }
            // The vacuum passes a branch page once for each leaf below it. Move the branch's overflow pages only on the
            // way to its leftmost leaf.
            let branches = &path[at..path.len() - 1];
            if branches.iter().all(|step| step.index == 0) {
                self.move_chains(path[at].no).await?;
            }
        }
        self.next_separator(&path).await
    }

    fn move_page(&mut self, page: &Page) -> PageNo {
        let moved = self.allocate(|no| {
            let mut copy = page.clone();
            copy.renumber(no);
            copy
        });
        assert!(moved < page.no(), "the vacuum must move a page to a lower number");
        self.free(page);
        moved
    }

    async fn move_chains(&mut self, no: PageNo) -> Result<(), EngineError> {
        let page = self.page(no).await?;
        for i in 0..page.cells() {
            let cell = page.cell(i);
            let (mut next, mut left) = (cell.overflow.unwrap_or(PageNo::NONE), cell.overflow_bytes());
            let mut before = None;
            while next.exists() {
                let (overflow, here, after) = read_overflow_page(self, next, left).await?;
                let mut current = next;
                if self.is_too_far(next) {
                    current = self.move_page(&overflow);
                    match before {
                        Some(before) => self.change(before).await?.set_next(current),
                        None => self.change(no).await?.set_overflow(i, current),
                    }
                }
                before = Some(current);
                (next, left) = (after, left - here);
            }
        }
        Ok(())
    }
}
