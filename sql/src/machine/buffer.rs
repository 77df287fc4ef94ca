//! Saved rows, to be read in the order of their keys or looked up by key. One buffer is only ever used in one way.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;

use crate::value::Value;

/// An encoded key. Most keys fit into the head, so they need no allocation and their comparison misses no cache.
///
/// No encoded value is a prefix of another. So the zeros that fill the head make no two keys equal.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Key {
    head: [u64; 2],
    tail: Option<Box<[u8]>>,
}

impl Key {
    fn new(bytes: &[u8]) -> Self {
        let mut head = [0; 16];
        head.iter_mut().zip(bytes).for_each(|(copy, byte)| *copy = *byte);
        let (number, tail) =
            (u128::from_be_bytes(head), bytes.get(head.len()..).filter(|tail| !tail.is_empty()));
        Self { head: [(number >> 64) as u64, number as u64], tail: tail.map(Box::from) }
    }

    fn bucket(&self, buckets: usize) -> usize {
        BuildHasherDefault::<DefaultHasher>::new().hash_one(self) as usize % buckets
    }
}

#[derive(Default)]
pub(super) struct Buffer {
    /// The values of all rows, in the order of saving.
    values: Vec<Value>,
    width: usize,
    /// Each key with the number of its row. The first selection orders them: by key, or else by bucket.
    keys: Vec<(Key, usize)>,
    /// For lookups: where each bucket begins in `keys`, and where the last ends.
    bucket_starts: Vec<u32>,
    is_ordered: bool,
    selected: Range<usize>,
    /// Other keys in the selected bucket are skipped.
    sought: Option<Key>,
}

impl Buffer {
    pub(super) fn save<'a>(&mut self, key: &[u8], row: impl ExactSizeIterator<Item = &'a Value>) {
        self.width = row.len();
        self.keys.push((Key::new(key), self.keys.len()));
        self.values.extend(row.cloned());
    }

    /// Selects all rows, in the order of their keys. Equal keys stay in the order of saving.
    pub(super) fn select_all(&mut self) {
        if !std::mem::replace(&mut self.is_ordered, true) {
            self.keys.sort_unstable();
        }
        (self.selected, self.sought) = (0..self.keys.len(), None);
    }

    /// Selects the rows with a key, in the order of saving. `None` selects no row.
    pub(super) fn select(&mut self, key: Option<&[u8]>) {
        if !std::mem::replace(&mut self.is_ordered, true) {
            self.fill_buckets();
        }
        self.sought = key.map(Key::new);
        self.selected = self.sought.as_ref().map_or(0..0, |sought| {
            let bucket = sought.bucket(self.bucket_starts.len() - 1);
            self.bucket_starts[bucket] as usize..self.bucket_starts[bucket + 1] as usize
        });
    }

    fn fill_buckets(&mut self) {
        let buckets = self.keys.len() / 2 + 1;
        self.bucket_starts = vec![0; buckets + 1];
        // A counting sort: each start is first the bucket's end, and moves down with each key that is placed.
        let of_rows = Vec::from_iter(self.keys.iter().map(|(key, _)| key.bucket(buckets)));
        of_rows.iter().for_each(|bucket| self.bucket_starts[*bucket] += 1);
        (0..buckets).for_each(|bucket| self.bucket_starts[bucket + 1] += self.bucket_starts[bucket]);
        let mut placed = Vec::from_iter(self.keys.iter().map(|_| Default::default()));
        for (key, bucket) in self.keys.drain(..).zip(of_rows).rev() {
            self.bucket_starts[bucket] -= 1;
            placed[self.bucket_starts[bucket] as usize] = key;
        }
        self.keys = placed;
    }

    /// The next selected row.
    pub(super) fn next(&mut self) -> Option<&[Value]> {
        let is_sought = |at: &usize| self.sought.as_ref().is_none_or(|sought| self.keys[*at].0 == *sought);
        let row = self.keys[self.selected.find(is_sought)?].1;
        Some(&self.values[row * self.width..][..self.width])
    }
}
