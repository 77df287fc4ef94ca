//! The newest writes, sorted, in memory.
//!
//! Each key holds its newest version, plus the older ones that an open view may still read. A view at sequence number
//! `s` reads the newest version at or below `s`, and pins `s` while it is open. Without a view, an overwritten version
//! is dropped at once.
//!
//! A range deletion removes the keys in the range and leaves a range tombstone for older sources (see `ranges`). So a
//! memtable's keys take precedence over its range tombstones.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;

use contract::Order;

use super::ranges::RangeSet;
use crate::batch::{Mutation, Mutations};
use crate::ordered::OrderedMap;

#[derive(Debug)]
struct KeyVersion {
    seq: u64,
    value: Option<Vec<u8>>,
}

#[derive(Debug)]
struct VersionChain {
    newest: KeyVersion,
    /// Ascending; all below `newest`.
    older: Vec<KeyVersion>,
}

impl VersionChain {
    fn at(&self, seq: u64) -> Option<&KeyVersion> {
        if self.newest.seq <= seq {
            return Some(&self.newest);
        }
        self.older.iter().rfind(|version| version.seq <= seq)
    }

    fn replace(&mut self, newer: KeyVersion, pinned: Option<u64>) {
        assert!(self.newest.seq <= newer.seq, "writes must arrive in sequence order");
        assert!(
            self.older.last().is_none_or(|last| last.seq < self.newest.seq),
            "a key's versions must be sorted by sequence number"
        );
        let old = std::mem::replace(&mut self.newest, newer);
        match pinned {
            None => self.older.clear(),
            // Keep the overwritten version only if an open snapshot can still read it.
            Some(pinned) if pinned >= old.seq => self.older.push(old),
            Some(_) => {}
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Memtable {
    entries: RefCell<OrderedMap<VersionChain>>,
    /// Copied when it changes while a view shares it.
    ranges: RefCell<Rc<RangeSet>>,
    /// Sequence numbers of open views, with how many of each.
    pins: RefCell<BTreeMap<u64, usize>>,
    last_seq: Cell<u64>,
}

impl Memtable {
    /// The last batch in it; 0 if there is none.
    pub(super) fn last_seq(&self) -> u64 {
        self.last_seq.get()
    }

    /// Whether no batch was applied to it.
    pub(super) fn is_empty(&self) -> bool {
        self.last_seq() == 0
    }

    /// Applies batch number `seq`.
    pub(super) fn apply(&self, seq: u64, batch: Mutations) {
        assert!(seq > self.last_seq.replace(seq), "batches must arrive in sequence order");
        let pinned = self.pins.borrow().last_key_value().map(|(pin, _)| *pin);
        assert!(
            pinned.is_none_or(|pin| pin < seq),
            "every open view must be older than the batch being applied"
        );
        let mut entries = self.entries.borrow_mut();
        for mutation in batch {
            match mutation {
                Mutation::Key((key, value)) => {
                    let first = VersionChain { newest: KeyVersion { seq, value }, older: Vec::new() };
                    entries.upsert(key, first, |versions, first| versions.replace(first.newest, pinned));
                }
                Mutation::Range((from, to)) => {
                    remove_range(&mut entries, &from, &to, seq, pinned);
                    Rc::make_mut(&mut self.ranges.borrow_mut()).insert(&from, &to);
                }
            }
        }
    }

    /// A key's newest value. `Some(None)` means deleted.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<Vec<u8>>> {
        if let Some(versions) = self.entries.borrow().get(key) {
            return Some(versions.newest.value.clone());
        }
        self.ranges.borrow().covering(key).map(|_| None)
    }

    /// All keys in order with their newest values.
    pub(super) fn for_each(&self, mut visit: impl FnMut(&[u8], Option<&[u8]>)) {
        for (key, versions) in self.entries.borrow().iter() {
            visit(key, versions.newest.value.as_deref());
        }
    }

    /// The ranges that were deleted.
    pub(super) fn ranges(&self) -> Rc<RangeSet> {
        Rc::clone(&self.ranges.borrow())
    }
}

/// Removes the keys in `from..to`. Versions that a view reads are kept under a tombstone.
fn remove_range(
    entries: &mut OrderedMap<VersionChain>,
    from: &[u8],
    to: &[u8],
    seq: u64,
    pinned: Option<u64>,
) {
    if pinned.is_some() {
        for versions in entries.values_between(from, to) {
            versions.replace(KeyVersion { seq, value: None }, pinned);
        }
        return;
    }
    assert!(from < to, "a deleted range must not be empty");
    let doomed = entries.range(Bound::Included(from), Bound::Excluded(to));
    let doomed: Vec<_> = doomed.map(|(key, _)| key.to_vec()).collect();
    for key in doomed {
        entries.remove(&key);
    }
}

/// A memtable as of a sequence number. It keeps the versions it reads alive.
#[derive(Debug)]
pub(super) struct MemtableView {
    table: Rc<Memtable>,
    seq: u64,
    ranges: Rc<RangeSet>,
}

impl Drop for MemtableView {
    fn drop(&mut self) {
        let mut pins = self.table.pins.borrow_mut();
        let count = pins.get_mut(&self.seq).expect("a dropped view's sequence number must be pinned");
        *count -= 1;
        if *count == 0 {
            pins.remove(&self.seq);
        }
    }
}

impl MemtableView {
    pub(super) fn new(table: &Rc<Memtable>, seq: u64) -> Self {
        assert!(seq >= table.last_seq(), "a new view must include the memtable's latest batch");
        *table.pins.borrow_mut().entry(seq).or_default() += 1;
        Self { table: Rc::clone(table), seq, ranges: table.ranges() }
    }

    /// A key's value in this view. `Some(None)` means deleted.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<Vec<u8>>> {
        let entries = self.table.entries.borrow();
        if let Some(version) = entries.get(key).and_then(|versions| versions.at(self.seq)) {
            return Some(version.value.clone());
        }
        self.ranges.covering(key).map(|_| None)
    }

    /// Visits up to `limit` pairs from a bound on or, descending, before it.
    pub(super) fn visit(
        &self,
        bound: Bound<&[u8]>,
        order: Order,
        limit: usize,
        mut visit: impl FnMut(&[u8], Option<&[u8]>),
    ) {
        let entries = self.table.entries.borrow();
        let mut range = match (order, bound) {
            (Order::Ascending, _) => entries.range(bound, Bound::Unbounded),
            (Order::Descending, Bound::Included(to) | Bound::Excluded(to)) => {
                entries.range(Bound::Unbounded, Bound::Excluded(to))
            }
            (Order::Descending, Bound::Unbounded) => {
                unreachable!("a descending read always has an upper bound")
            }
        };
        let in_order =
            std::iter::from_fn(|| if order == Order::Ascending { range.next() } else { range.next_back() });
        let visible = in_order.filter_map(|(key, versions)| Some((key, versions.at(self.seq)?)));
        visible.take(limit).for_each(|(key, version)| visit(key, version.value.as_deref()));
    }

    pub(super) fn ranges(&self) -> &RangeSet {
        &self.ranges
    }

    /// The last batch that it shows.
    pub(super) fn seq(&self) -> u64 {
        self.seq
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(table: &Memtable, seq: u64, value: &str) {
        table.apply(seq, vec![Mutation::Key((b"k".to_vec(), Some(value.as_bytes().to_vec())))]);
    }

    #[test]
    fn overwritten_value_is_kept_while_a_snapshot_can_read_it() {
        let table = Rc::new(Memtable::default());
        let older = || table.entries.borrow().get(b"k").map_or(0, |versions| versions.older.len());
        put(&table, 1, "one");
        let first = MemtableView::new(&table, 1);
        put(&table, 2, "two");
        put(&table, 3, "three");
        let third = MemtableView::new(&table, 3);
        put(&table, 4, "four");
        assert_eq!(first.get(b"k"), Some(Some(b"one".to_vec())));
        assert_eq!(third.get(b"k"), Some(Some(b"three".to_vec())));
        assert_eq!(table.get(b"k"), Some(Some(b"four".to_vec())));
        assert_eq!(older(), 2, "the key's second version must be dropped, since no open view can read it");
        drop((first, third));
        put(&table, 5, "five");
        assert_eq!(older(), 0);
    }

    #[test]
    fn range_deletion_hides_only_earlier_writes() {
        let table = Rc::new(Memtable::default());
        put(&table, 1, "one");
        let before = MemtableView::new(&table, 1);
        table.apply(2, vec![Mutation::Range((b"a".to_vec(), b"z".to_vec()))]);
        let after = MemtableView::new(&table, 2);
        put(&table, 3, "three");
        assert_eq!(before.get(b"k"), Some(Some(b"one".to_vec())));
        assert_eq!(before.get(b"b"), None, "an older view must not see the range deletion");
        assert_eq!((after.get(b"k"), after.get(b"b")), (Some(None), Some(None)));
        assert_eq!(table.get(b"k"), Some(Some(b"three".to_vec())));
        drop((before, after));
        table.apply(4, vec![Mutation::Range((b"a".to_vec(), b"z".to_vec()))]);
        assert!(
            table.entries.borrow().iter().next().is_none(),
            "a range deletion must remove its keys when no view is open"
        );
    }
}
