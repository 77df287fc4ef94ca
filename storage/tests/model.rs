//! What an engine must be: a sorted map per family. Every suite compares with this one.

use std::collections::BTreeMap;

use contract::{Batch, Change, Engine, Family, Order, Pair, Range, ReadStore};

/// The families that the suites use: the first two, and the last.
pub(crate) const FAMILIES: [Family; 3] = [Family(0), Family(1), Family(u8::MAX)];

/// A range that owns its ends.
#[derive(Clone, Debug)]
pub(crate) struct OwnedRange {
    pub(crate) family: Family,
    pub(crate) from: Vec<u8>,
    pub(crate) to: Option<Vec<u8>>,
    pub(crate) order: Order,
}

impl OwnedRange {
    pub(crate) fn range(&self) -> Range<'_> {
        Range { family: self.family, from: &self.from, to: self.to.as_deref(), order: self.order }
    }
}

/// A store as sorted maps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoreModel(BTreeMap<(Family, Vec<u8>), Vec<u8>>);

fn holds(range: &Range<'_>, family: Family, key: &[u8]) -> bool {
    family == range.family && range.from <= key && range.to.is_none_or(|to| key < to)
}

impl StoreModel {
    pub(crate) fn apply(&mut self, batch: &Batch) {
        for change in batch.changes.iter().cloned() {
            match change {
                Change::Put { family, key, value } => {
                    self.0.insert((family, key), value);
                }
                Change::Delete { family, key } => {
                    self.0.remove(&(family, key));
                }
                Change::DeleteRange { family, from, to } => {
                    let range = Range { family, from: &from, to: to.as_deref(), ..Range::all() };
                    self.0.retain(|(family, key), _| !holds(&range, *family, key));
                }
            }
        }
    }

    pub(crate) fn get(&self, family: Family, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(&(family, key.to_vec())).cloned()
    }

    /// The pairs in a range, ascending.
    fn inside(&self, range: Range<'_>) -> impl DoubleEndedIterator<Item = (&Vec<u8>, &Vec<u8>)> {
        let inside = self.0.iter().filter(move |((family, key), _)| holds(&range, *family, key));
        inside.map(|((_, key), value)| (key, value))
    }

    pub(crate) fn scan(&self, range: Range<'_>, limit: usize) -> Vec<Pair> {
        let owned = |(key, value): (&Vec<u8>, &Vec<u8>)| (key.clone(), value.clone());
        match range.order {
            Order::Ascending => self.inside(range).take(limit).map(owned).collect(),
            Order::Descending => self.inside(range).rev().take(limit).map(owned).collect(),
        }
    }

    /// Whether `found` equals an unlimited scan of the range. It copies nothing, since suites call it very often.
    pub(crate) fn scan_equals(&self, range: Range<'_>, found: &[Pair]) -> bool {
        let found = found.iter().map(|(key, value)| (key, value));
        match range.order {
            Order::Ascending => self.inside(range).eq(found),
            Order::Descending => self.inside(range).rev().eq(found),
        }
    }

    /// Scans the whole store in both directions, and describes its first difference from the model.
    pub(crate) async fn difference(&self, store: &impl ReadStore) -> Option<String> {
        for range in FAMILIES.map(|family| Range::all().of(family)) {
            for range in [range, range.descending()] {
                let found = store.scan(range, usize::MAX).await;
                if !found.as_ref().is_ok_and(|found| self.scan_equals(range, found)) {
                    let expected = self.scan(range, usize::MAX);
                    return Some(format!("{range:?}: {found:?}\ninstead of {expected:?}"));
                }
            }
        }
        None
    }
}

/// Steps of maintenance until there is nothing left to do.
pub(crate) async fn settle<E: Engine>(engine: &E) -> u32 {
    let mut steps = 0;
    while engine.maintain().await.expect("maintenance should succeed") {
        steps += 1;
        assert!(steps < 10_000, "maintenance did not finish in 10 000 steps");
    }
    assert!(!engine.needs_maintenance(), "needs_maintenance must be false once maintain returns false");
    steps
}
