//! The index: a sorted in-memory map from each key to its value's location.

use std::ops::Bound;
use std::rc::Rc;

use contract::{EngineError, Fs, Order, Range};

use super::segment::{OffsetAndChecksum, Segment};
use crate::batch::{self, Mutation, Mutations};
use crate::ordered::OrderedMap;
use crate::read::read_at;

/// The approximate overhead of an entry in a segment.
const ENTRY_BYTES: u64 = 8;
/// Values at most this far apart are read with one request.
const GAP_BYTES: u64 = 4 << 10;

/// A value's location. It keeps the segment's file alive.
pub(super) struct ValueLocation<F: Fs> {
    segment: Rc<Segment<F>>,
    at: u64,
    len: u32,
    /// CRC32C of the value.
    checksum: u32,
}

impl<F: Fs> Clone for ValueLocation<F> {
    fn clone(&self) -> Self {
        Self { segment: Rc::clone(&self.segment), ..*self }
    }
}

impl<F: Fs> ValueLocation<F> {
    pub(super) fn new(segment: &Rc<Segment<F>>, (at, checksum): OffsetAndChecksum, len: usize) -> Self {
        let len = u32::try_from(len).expect("a value must be smaller than 4 GiB");
        assert!(at + u64::from(len) <= segment.bytes(), "a value must lie inside its segment");
        Self { segment: Rc::clone(segment), at, len, checksum }
    }

    pub(super) fn segment(&self) -> &Rc<Segment<F>> {
        &self.segment
    }

    pub(super) fn at(&self) -> u64 {
        self.at
    }

    pub(super) fn len(&self) -> usize {
        self.len as usize
    }

    pub(super) fn checksum(&self) -> u32 {
        self.checksum
    }

    /// The value, if no file holds it yet.
    pub(super) fn unwritten(&self) -> Option<Vec<u8>> {
        self.segment.log().unwritten(self.at, self.len())
    }

    fn end(&self) -> u64 {
        self.at + u64::from(self.len)
    }

    pub(super) fn is_in_file(&self) -> bool {
        self.segment.log().is_written(self.end())
    }

    /// Reads the value out of the file of a store in `dir`.
    pub(super) async fn read(&self, dir: &str) -> Result<Vec<u8>, EngineError> {
        let file = self
            .segment
            .log()
            .file_up_to(self.end())
            .expect("the value must be written before it is read from its file");
        let value = read_at(&file, self.at, self.len()).await?;
        self.check(dir, &value)?;
        assert_eq!(value.len(), self.len(), "a verified value must have its indexed length");
        Ok(value)
    }

    fn check(&self, dir: &str, value: &[u8]) -> Result<(), EngineError> {
        if value.len() == self.len() && crc32c::crc32c(value) == self.checksum {
            return Ok(());
        }
        let what = "value checksum does not match";
        Err(EngineError::Corrupt { file: self.segment.path(dir), offset: self.at, what })
    }
}

/// Reads the values at `locations`, in that order. All must be in files. Nearby values share one request.
pub(super) async fn read_together<F: Fs>(
    locations: &[&ValueLocation<F>],
    dir: &str,
) -> Result<Vec<Vec<u8>>, EngineError> {
    assert!(
        locations.iter().all(|location| location.is_in_file()),
        "all values must be written before a bulk read"
    );
    let mut values = vec![Vec::new(); locations.len()];
    let mut order: Vec<usize> = (0..locations.len()).collect();
    order.sort_by_key(|i| {
        (locations[*i].segment.kind() as u8, locations[*i].segment.number(), locations[*i].at)
    });
    let close = |a: &usize, b: &usize| {
        let (a, b) = (locations[*a], locations[*b]);
        Rc::ptr_eq(&a.segment, &b.segment) && b.at <= a.end() + GAP_BYTES
    };
    for run in order.chunk_by(close) {
        let (first, last) = (locations[run[0]], locations[run[run.len() - 1]]);
        assert!(first.at <= last.at, "values that are read together must be sorted by offset");
        let file = first
            .segment
            .log()
            .file_up_to(last.end())
            .expect("all values must be written before a bulk read");
        let bytes = read_at(&file, first.at, (last.end() - first.at) as usize).await?;
        for &i in run {
            let start = (locations[i].at - first.at) as usize;
            let value = bytes.get(start..start + locations[i].len()).unwrap_or_default();
            locations[i].check(dir, value)?;
            values[i] = value.to_vec();
        }
    }
    Ok(values)
}

pub(super) struct KeyIndex<F: Fs>(OrderedMap<ValueLocation<F>>);

impl<F: Fs> Clone for KeyIndex<F> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<F: Fs> Default for KeyIndex<F> {
    fn default() -> Self {
        Self(OrderedMap::default())
    }
}

impl<F: Fs> KeyIndex<F> {
    /// An entry's contribution to its segment's live bytes.
    pub(super) fn weight(key: &[u8], len: usize) -> u64 {
        (key.len() + len) as u64 + ENTRY_BYTES
    }

    /// Applies a batch that was written into a segment, its values at `locations`.
    pub(super) fn apply(
        &mut self,
        segment: &Rc<Segment<F>>,
        batch: Mutations,
        locations: Vec<OffsetAndChecksum>,
    ) {
        let mut locations = locations.into_iter();
        for mutation in batch {
            match mutation {
                Mutation::Key((key, Some(value))) => {
                    let written = locations.next().expect("every value in the batch must have an offset");
                    self.put(key, ValueLocation::new(segment, written, value.len()));
                }
                Mutation::Key((key, None)) => self.remove(&key),
                Mutation::Range((from, to)) => {
                    let inside = self.0.range(Bound::Included(&from), Bound::Excluded(&to));
                    let keys: Vec<_> = inside.map(|(key, _)| key.to_vec()).collect();
                    keys.iter().for_each(|key| self.remove(key));
                }
            }
        }
        assert!(locations.next().is_none(), "the batch has more offsets than values");
    }

    /// Points a key to a new location.
    pub(super) fn put(&mut self, key: Vec<u8>, location: ValueLocation<F>) {
        let weight = Self::weight(&key, location.len());
        location.segment.add_live(weight);
        let len = key.len() as u64;
        if let Some(old) = self.0.insert(key, location) {
            old.segment.remove_live(len + old.len() as u64 + ENTRY_BYTES);
        }
    }

    fn remove(&mut self, key: &[u8]) {
        if let Some(old) = self.0.remove(key) {
            old.segment.remove_live(Self::weight(key, old.len()));
        }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<ValueLocation<F>> {
        self.0.get(key).cloned()
    }

    /// The first `limit` locations of a range, in its order. The keys have no family prefix.
    pub(super) fn scan(&self, range: Range<'_>, limit: usize) -> Vec<(Vec<u8>, ValueLocation<F>)> {
        let (from, to) = batch::inner_range(range.family, range.from, range.to);
        if from >= to {
            return Vec::new();
        }
        let entries = self.0.range(Bound::Included(&from), Bound::Excluded(&to));
        let pair = |(key, location): (&[u8], &ValueLocation<F>)| {
            (batch::outer(range.family, key).to_vec(), location.clone())
        };
        match range.order {
            Order::Ascending => entries.take(limit).map(pair).collect(),
            Order::Descending => entries.rev().take(limit).map(pair).collect(),
        }
    }

    /// Entries after a key, in order.
    pub(super) fn after<'a>(
        &'a self,
        key: Option<&'a [u8]>,
    ) -> impl Iterator<Item = (&'a [u8], &'a ValueLocation<F>)> {
        self.0.range(key.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
    }

    /// The locations of all values.
    pub(super) fn all(&self) -> Vec<ValueLocation<F>> {
        self.0.iter().map(|(_, location)| location.clone()).collect()
    }
}
