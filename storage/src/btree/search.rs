//! Key search over a source of pages: a snapshot, or a batch in progress.

use std::cmp::Ordering;

use contract::{EngineError, Family};

use super::cell::{Cell, OVERFLOW_HEADER};
use super::page::{Page, PageKind, PageNo};

/// A source of pages.
pub(super) trait PageSource {
    /// The page, if it is available without waiting. Most are, and then no future is created.
    fn cached_page(&self, _no: PageNo) -> Option<Page> {
        None
    }
    /// Any page.
    async fn page(&self, no: PageNo) -> Result<Page, EngineError>;
    /// An error about a page.
    fn corrupt(&self, no: PageNo, what: &'static str) -> EngineError;
}

/// More levels than any tree has: each but the root has two children at least.
pub(super) const LEVELS_MAX: u8 = 40;

/// Reads a tree page. Checks its family and, except for a root, its level.
pub(super) async fn node<P: PageSource>(
    pages: &P,
    no: PageNo,
    family: Family,
    level: Option<u8>,
) -> Result<Page, EngineError> {
    let page = match pages.cached_page(no) {
        Some(page) => page,
        None => pages.page(no).await?,
    };
    if !page.is_node() || page.family() != family {
        return Err(pages.corrupt(no, "page is not one of this tree"));
    }
    if level.is_some_and(|level| level != page.level()) || page.level() > LEVELS_MAX {
        return Err(pages.corrupt(no, "page is of another level than its place"));
    }
    if page.cells() == 0 {
        return Err(pages.corrupt(no, "page of a tree is empty"));
    }
    Ok(page)
}

/// Reads one page of a chain with `left` bytes remaining. Returns it, its byte count and the next page.
pub(super) async fn read_overflow_page<P: PageSource>(
    pages: &P,
    no: PageNo,
    left: usize,
) -> Result<(Page, usize, PageNo), EngineError> {
    assert!(left > 0, "an overflow chain must end exactly where its payload ends");
    let page = pages.page(no).await?;
    if page.kind() != Some(PageKind::Overflow) {
        return Err(pages.corrupt(no, "page is not an overflow page"));
    }
    let here = left.min(page.size() - OVERFLOW_HEADER);
    let next = PageNo(page.u32(OVERFLOW_HEADER - 4));
    if next.exists() != (here < left) {
        return Err(pages.corrupt(no, "overflow pages end too early or too late"));
    }
    Ok((page, here, next))
}

/// A cell's key and value, concatenated.
pub(super) async fn payload<P: PageSource>(
    pages: &P,
    cell: Cell<'_>,
    want: usize,
) -> Result<Vec<u8>, EngineError> {
    let mut payload = cell.local.to_vec();
    let (mut next, mut left) = (cell.overflow, cell.overflow_bytes());
    while let Some(no) = next.filter(|_| payload.len() < want) {
        let (page, here, after) = read_overflow_page(pages, no, left).await?;
        payload.extend_from_slice(&page.bytes()[OVERFLOW_HEADER..OVERFLOW_HEADER + here]);
        left -= here;
        next = Some(after).filter(|no| no.exists());
    }
    assert!(payload.len() >= want, "the overflow chain is shorter than its cell's payload");
    Ok(payload)
}

/// A cell's key.
pub(super) async fn key_of<P: PageSource>(pages: &P, page: &Page, i: usize) -> Result<Vec<u8>, EngineError> {
    let cell = page.cell(i);
    let mut key = payload(pages, cell, cell.key_len).await?;
    key.truncate(cell.key_len);
    Ok(key)
}

async fn compare<P: PageSource>(
    pages: &P,
    page: &Page,
    i: usize,
    key: &[u8],
) -> Result<Ordering, EngineError> {
    match page.compare(i, key) {
        Some(order) => Ok(order),
        None => Ok(key_of(pages, page, i).await?.as_slice().cmp(key)),
    }
}

/// The first cell from `low` on that is at or after `key`, and whether it matches. Returns `None` if the search needs
/// overflow pages.
#[inline]
fn position_without_io(page: &Page, mut low: usize, key: &[u8]) -> Option<(usize, bool)> {
    let mut high = page.cells();
    while low < high {
        let middle = usize::midpoint(low, high);
        match page.compare(middle, key)? {
            Ordering::Less => low = middle + 1,
            Ordering::Equal => return Some((middle, true)),
            Ordering::Greater => high = middle,
        }
    }
    Some((low, false))
}

async fn position<P: PageSource>(
    pages: &P,
    page: &Page,
    mut low: usize,
    key: &[u8],
) -> Result<(usize, bool), EngineError> {
    if let Some(found) = position_without_io(page, low, key) {
        return Ok(found);
    }
    let mut high = page.cells();
    while low < high {
        let middle = usize::midpoint(low, high);
        match compare(pages, page, middle, key).await? {
            Ordering::Less => low = middle + 1,
            Ordering::Equal => return Ok((middle, true)),
            Ordering::Greater => high = middle,
        }
    }
    Ok((low, false))
}

/// The first cell of a leaf at or after a key, and whether it has the key itself.
pub(super) async fn lower_bound<P: PageSource>(
    pages: &P,
    page: &Page,
    key: &[u8],
) -> Result<(usize, bool), EngineError> {
    assert!(page.is_leaf(), "lower_bound called on a page that is not a leaf");
    position(pages, page, 0, key).await
}

/// The cell of a branch that leads to a key.
pub(super) async fn child_for<P: PageSource>(
    pages: &P,
    page: &Page,
    key: &[u8],
) -> Result<usize, EngineError> {
    assert!(!page.is_leaf(), "child_for called on a leaf");
    // Start at cell 1: cell 0 has no key and covers all smaller keys.
    let (after, found) = position(pages, page, 1, key).await?;
    Ok(if found { after } else { after - 1 })
}

/// The child of a branch that leads to a key; `None` if it is no branch, or overflow pages are needed.
pub(super) fn child_without_io(page: &Page, key: &[u8]) -> Option<PageNo> {
    if !page.is_node() || page.is_leaf() || page.cells() == 0 {
        return None;
    }
    let (after, found) = position_without_io(page, 1, key)?;
    Some(page.cell(if found { after } else { after - 1 }).child)
}

/// Looks a key up in cached pages only. Returns `None` if more pages are needed.
pub(super) fn get_cached<'a>(
    root: PageNo,
    key: &[u8],
    cached: impl Fn(PageNo) -> Option<&'a Page>,
) -> Option<Option<Vec<u8>>> {
    let mut no = root;
    if !no.exists() {
        return Some(None);
    }
    loop {
        let page = cached(no)?;
        if page.cells() == 0 || !page.is_node() {
            // The page is malformed. Fall back to the slow path, which reports the error.
            return None;
        }
        if page.is_leaf() {
            let (i, found) = position_without_io(page, 0, key)?;
            if !found {
                return Some(None);
            }
            return page.cell(i).pair().map(|(_, value)| Some(value.to_vec()));
        }
        no = child_without_io(page, key)?;
    }
}
