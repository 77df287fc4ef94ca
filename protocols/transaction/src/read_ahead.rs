//! Pages of the snapshot, for a transaction that reads many single keys.
//!
//! A request costs as much as about [`PAIRS_PER_REQUEST`] pairs of a page. Each read earns that much credit, and a page
//! spends it. So pages that nobody needs at most double the time.

use std::collections::BTreeMap;
use std::ops::Bound;

use contract::{Bytes, Order};
use protocols::percolator::Span;

use crate::error::Error;
use crate::scan::{Cursor, Page};
use crate::transaction::{Transaction, check_key};

const PAIRS_PER_REQUEST: usize = 16;
const PAGE_PAIRS: usize = 1024;
/// No further page is read once the pages hold this much.
const BYTES_MAX: usize = 64 << 20;
/// The memory of a pair or a span, beyond its bytes.
const OVERHEAD_BYTES: usize = 96;

struct FetchedPage {
    span: Span,
    pairs: Vec<(Bytes, Bytes)>,
    /// The length of the prefix that all keys share.
    shared: usize,
    /// The next eight bytes of each key. A search of these misses far fewer caches than one of the keys.
    heads: Vec<u64>,
    is_read: Vec<bool>,
}

fn head(key: &[u8], shared: usize) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| key.get(shared + at).copied().unwrap_or(0)))
}

impl FetchedPage {
    fn new((span, pairs): Page) -> Self {
        let ends = pairs.first().zip(pairs.last());
        let shared = ends.map_or(0, |(a, b)| a.0.iter().zip(b.0.iter()).take_while(|(a, b)| a == b).count());
        let heads = pairs.iter().map(|(key, _)| head(key, shared)).collect();
        Self { span, shared, heads, is_read: vec![false; pairs.len()], pairs }
    }

    fn read(&mut self, key: &Bytes) -> Option<Bytes> {
        let sought = head(key, self.shared);
        let start = self.heads.partition_point(|head| *head < sought);
        let end = self.heads.partition_point(|head| *head <= sought);
        let at = start + self.pairs[start..end].binary_search_by(|(other, _)| other.cmp(key)).ok()?;
        self.is_read[at] = true;
        Some(self.pairs[at].1.clone())
    }
}

#[derive(Default)]
pub(crate) struct ReadAhead {
    /// Disjoint pages, by their start.
    pages: BTreeMap<Bytes, FetchedPage>,
    credit: usize,
    bytes: usize,
}

impl ReadAhead {
    /// The stored value, if a page covers the key.
    fn read(&mut self, key: &Bytes) -> Option<Option<Bytes>> {
        let (_, page) = self.pages.range_mut::<Bytes, _>(..=key).next_back()?;
        page.span.contains(key).then(|| page.read(key))
    }

    fn add(&mut self, page: FetchedPage) {
        let pairs = page.pairs.iter().map(|(key, value)| OVERHEAD_BYTES + key.len() + value.len());
        self.bytes += 2 * (OVERHEAD_BYTES + page.span.start.len()) + pairs.sum::<usize>();
        self.credit = self.credit.saturating_sub(page.pairs.len() + PAIRS_PER_REQUEST);
        self.pages.insert(page.span.start.clone(), page);
    }

    /// Adds the pairs that the transaction has read to its other reads.
    pub(crate) fn add_reads_to(self, reads: &mut BTreeMap<Bytes, Option<Bytes>>) {
        let pairs = self.pages.into_values().flat_map(|page| page.pairs.into_iter().zip(page.is_read));
        reads.extend(pairs.filter(|(_, is_read)| *is_read).map(|((key, value), _)| (key, Some(value))));
    }
}

impl Transaction {
    /// Reads a key like [`Transaction::get`], and conflicts only on that key. After many such calls, a request also
    /// fetches the next keys below `end`. Such a request waits for their locks too.
    pub async fn get_and_read_ahead(
        &mut self,
        key: &Bytes,
        end: impl FnOnce() -> Bytes,
    ) -> Result<Option<Bytes>, Error> {
        check_key(key)?;
        if let Some(value) = self.writes.get(key) {
            return Ok(value.clone());
        }
        let ahead = &mut self.read_ahead;
        ahead.credit += PAIRS_PER_REQUEST;
        let mut found = ahead.read(key);
        if found.is_none() && ahead.credit >= PAGE_PAIRS && ahead.bytes < BYTES_MAX {
            let next_page = ahead.pages.range::<Bytes, _>((Bound::Excluded(key), Bound::Unbounded)).next();
            let end = next_page.into_iter().fold(end(), |end, (start, _)| end.min(start.clone()));
            let rest = (*key < end).then(|| Span { start: key.clone(), end: Some(end) });
            let noted = self.database.options.mode.shards_choose();
            let mut cursor = Cursor { rest, order: Order::Ascending, at: self.snapshot, noted };
            let page = self.database.next_page(&mut cursor, PAGE_PAIRS, None, self.until).await?;
            page.into_iter().for_each(|page| ahead.add(FetchedPage::new(page)));
            found = ahead.read(key);
        }
        let Some(value) = found else { return self.get(key).await };
        // The commit must check that an absent key stays absent.
        self.reads.extend(value.is_none().then(|| (key.clone(), None)));
        Ok(value)
    }
}
