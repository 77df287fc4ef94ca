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

const PAIRS_PER_REQUEST: usize = 64;
const PAGE_PAIRS: usize = 1024;
/// No further page is read once the pages hold this much.
const BYTES_MAX: usize = 64 << 20;
/// The memory of a bound of a span, beyond its bytes.
const OVERHEAD_BYTES: usize = 96;

/// A page in few allocations, because random reads of many pages are bound by cache misses.
struct FetchedPage {
    span: Span,
    /// Each key, and then its value.
    bytes: Vec<u8>,
    slots: Vec<Slot>,
    /// The length of the prefix that all keys share.
    shared: usize,
    /// The heads of the first and the last key.
    heads: (u64, u64),
}

/// The place of one pair.
struct Slot {
    /// The eight bytes of the key after the shared prefix.
    head: u64,
    start: u32,
    key_length: u16,
    is_read: bool,
}

fn head(key: &[u8], shared: usize) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| key.get(shared + at).copied().unwrap_or(0)))
}

impl FetchedPage {
    fn new((span, pairs): Page) -> Self {
        let ends = pairs.first().zip(pairs.last());
        let shared = ends.map_or(0, |(a, b)| a.0.iter().zip(b.0.iter()).take_while(|(a, b)| a == b).count());
        let heads = ends.map_or((0, 0), |(a, b)| (head(&a.0, shared), head(&b.0, shared)));
        let mut bytes = Vec::with_capacity(pairs.iter().map(|(key, value)| key.len() + value.len()).sum());
        let mut place = |(key, value): &(Bytes, Bytes)| {
            let start = u32::try_from(bytes.len()).expect("a page of the largest pairs is below 4 GiB");
            let key_length = u16::try_from(key.len()).expect("a key has at most 4 KiB");
            bytes.extend_from_slice(key);
            bytes.extend_from_slice(value);
            Slot { head: head(key, shared), start, key_length, is_read: false }
        };
        let slots = pairs.iter().map(&mut place).collect();
        Self { span, bytes, slots, shared, heads }
    }

    fn key(&self, slot: &Slot) -> &[u8] {
        &self.bytes[slot.start as usize..][..slot.key_length.into()]
    }

    fn value(&self, at: usize) -> Bytes {
        let end = self.slots.get(at + 1).map_or(self.bytes.len(), |next| next.start as usize);
        self.bytes[self.slots[at].start as usize + usize::from(self.slots[at].key_length)..end].into()
    }

    fn read(&mut self, key: &[u8]) -> Option<Bytes> {
        let (sought, (first, last)) = (head(key, self.shared), self.heads);
        let compare = |slot: &Slot| slot.head.cmp(&sought).then_with(|| self.key(slot).cmp(key));
        // Serial numbers are evenly spaced, so interpolation finds one at once.
        let share = sought.saturating_sub(first) as f64 / (last - first) as f64;
        let guess = (share * (self.slots.len() as f64 - 1.0) + 0.5) as usize;
        let is_right = self.slots.get(guess).is_some_and(|slot| compare(slot).is_eq());
        let at = if is_right { guess } else { self.slots.binary_search_by(compare).ok()? };
        self.slots[at].is_read = true;
        Some(self.value(at))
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
        self.bytes +=
            2 * (OVERHEAD_BYTES + page.span.start.len()) + page.bytes.len() + size_of_val(&page.slots[..]);
        self.credit = self.credit.saturating_sub(page.slots.len() + PAIRS_PER_REQUEST);
        self.pages.insert(page.span.start.clone(), page);
    }

    /// Adds the pairs that the transaction has read to its other reads.
    pub(crate) fn add_reads_to(self, reads: &mut BTreeMap<Bytes, Option<Bytes>>) {
        for page in self.pages.values() {
            let read = page.slots.iter().enumerate().filter(|(_, slot)| slot.is_read);
            reads.extend(read.map(|(at, slot)| (page.key(slot).into(), Some(page.value(at)))));
        }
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
