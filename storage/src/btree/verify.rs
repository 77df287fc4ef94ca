//! Verifies a store: each page alone, and the structure they form.

use contract::{EngineError, Family, Fs};

use super::BTree;
use super::page::{Page, PageNo};
use super::search::{PageSource, key_of, node, read_overflow_page};
use super::snapshot::BTreeSnapshot;

/// A snapshot whose pages are read from their files even where memory has them.
struct UncachedPageSource<'a, F: Fs> {
    engine: &'a BTree<F>,
    snapshot: &'a BTreeSnapshot<F>,
}

impl<F: Fs> PageSource for UncachedPageSource<'_, F> {
    async fn page(&self, no: PageNo) -> Result<Page, EngineError> {
        if no.0 >= self.snapshot.header().pages() {
            return Err(self.corrupt(no, "a page behind the end is referred to"));
        }
        if let Some(page) = self.snapshot.unwritten(no) {
            return Ok(page);
        }
        let now = self.engine.read(no).await?;
        Ok(self.snapshot.unwritten(no).unwrap_or(now))
    }

    fn corrupt(&self, no: PageNo, what: &'static str) -> EngineError {
        self.engine.corrupt(no, what)
    }
}

/// The pages that the check has reached from a root.
struct ReachablePages(Vec<bool>);

/// A subtree that is still to be checked, with the bounds of its keys.
struct Subtree {
    no: PageNo,
    /// `None` for a root, whose level is unknown until it is read.
    level: Option<u8>,
    /// No key is before this one.
    from: Vec<u8>,
    /// All keys are before this one.
    to: Option<Vec<u8>>,
}

impl<F: Fs> UncachedPageSource<'_, F> {
    fn mark_reached(&self, seen: &mut ReachablePages, no: PageNo) -> Result<(), EngineError> {
        let header = self.snapshot.header();
        if no.0 >= header.pages() || header.is_fixed(no) {
            return Err(self.corrupt(no, "page cannot be one of a tree"));
        }
        if !header.is_used(no) {
            return Err(self.corrupt(no, "page in use is free in the map"));
        }
        if std::mem::replace(&mut seen.0[no.index()], true) {
            return Err(self.corrupt(no, "page is used twice"));
        }
        Ok(())
    }

    async fn check_tree(
        &self,
        family: Family,
        root: PageNo,
        seen: &mut ReachablePages,
    ) -> Result<(), EngineError> {
        let mut subtrees = vec![Subtree { no: root, level: None, from: Vec::new(), to: None }];
        while let Some(subtree) = subtrees.pop() {
            self.mark_reached(seen, subtree.no)?;
            let page = node(self, subtree.no, family, subtree.level).await?;
            if page.is_leaf() {
                self.check_leaf(&page, &subtree, seen).await?;
            } else {
                subtrees.extend(self.check_branch(&page, subtree, seen).await?);
            }
        }
        Ok(())
    }

    async fn check_leaf(
        &self,
        page: &Page,
        subtree: &Subtree,
        seen: &mut ReachablePages,
    ) -> Result<(), EngineError> {
        let mut before: Option<Vec<u8>> = None;
        for i in 0..page.cells() {
            self.check_chain(page, i, seen).await?;
            let key = key_of(self, page, i).await?;
            if before.is_some_and(|before| before >= key) {
                return Err(self.corrupt(subtree.no, "keys are out of order"));
            }
            if key < subtree.from || subtree.to.as_ref().is_some_and(|to| key >= *to) {
                return Err(self.corrupt(subtree.no, "a key is in another's page"));
            }
            before = Some(key);
        }
        Ok(())
    }

    async fn check_branch(
        &self,
        page: &Page,
        subtree: Subtree,
        seen: &mut ReachablePages,
    ) -> Result<Vec<Subtree>, EngineError> {
        if page.cells() < 2 {
            return Err(self.corrupt(subtree.no, "a branch has fewer than two children"));
        }
        let level = Some(page.level() - 1);
        let mut children: Vec<Subtree> = Vec::with_capacity(page.cells());
        let mut from = subtree.from;
        for i in 0..page.cells() {
            self.check_chain(page, i, seen).await?;
            if i > 0 {
                let key = key_of(self, page, i).await?;
                if key <= from || subtree.to.as_ref().is_some_and(|to| key >= *to) {
                    return Err(self.corrupt(subtree.no, "keys of a branch are out of order"));
                }
                children.last_mut().expect("every branch cell but the first has a preceding child").to =
                    Some(key.clone());
                from = key;
            } else if page.cell(i).key_len > 0 {
                return Err(self.corrupt(subtree.no, "the first cell of a branch has a key"));
            }
            children.push(Subtree {
                no: page.cell(i).child,
                level,
                from: from.clone(),
                to: subtree.to.clone(),
            });
        }
        Ok(children)
    }

    async fn check_chain(&self, page: &Page, i: usize, seen: &mut ReachablePages) -> Result<(), EngineError> {
        let cell = page.cell(i);
        let (mut next, mut left) = (cell.overflow.unwrap_or(PageNo::NONE), cell.overflow_bytes());
        if next.exists() != (left > 0) {
            return Err(self.corrupt(page.no(), "a cell that overflows has no pages"));
        }
        while next.exists() {
            self.mark_reached(seen, next)?;
            let (_, here, successor) = read_overflow_page(self, next, left).await?;
            (next, left) = (successor, left - here);
        }
        Ok(())
    }
}

pub(super) async fn verify<F: Fs>(engine: &BTree<F>, snapshot: &BTreeSnapshot<F>) -> Result<(), EngineError> {
    let uncached = UncachedPageSource { engine, snapshot };
    let header = snapshot.header();
    {
        // Block commits during this check, because they overwrite the meta, root-table and bitmap pages in place.
        let _committing = engine.committing().await;
        let grouped = engine.0.state.borrow().grouped.clone();
        for no in (0..grouped.pages()).map(PageNo).filter(|no| grouped.is_fixed(*no)) {
            engine.read(no).await?;
        }
        let logs: Vec<_> = engine.0.state.borrow().wals.logs.iter().cloned().collect();
        for log in logs {
            let read = log.verify(&engine.0.dir).await?;
            engine.count(|stats| stats.bytes_read_from_files += read);
        }
    }
    let mut seen = ReachablePages(vec![false; header.pages() as usize]);
    for family in (0..=u8::MAX).map(Family) {
        let root = header.root(family);
        if root.exists() {
            uncached.check_tree(family, root, &mut seen).await?;
        }
    }
    for no in (0..header.pages()).map(PageNo) {
        if header.is_used(no) && !header.is_fixed(no) && !seen.0[no.index()] {
            return Err(uncached.corrupt(no, "page is neither used nor free"));
        }
    }
    Ok(())
}
