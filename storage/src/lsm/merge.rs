//! Merges sorted sources. For equal keys, the newest source wins. Entries covered by a newer source's range tombstone
//! are skipped.

use std::cmp::Ordering;

use contract::{EngineError, Fs, Order};

use super::ranges::RangeSet;
use super::source::MergeSource;
use crate::key::compare;

/// A merging cursor over the sources, tombstones included.
pub(super) struct MergeCursor<F: Fs> {
    /// Newest first.
    sources: Vec<MergeSource<F>>,
    /// The sources with range tombstones.
    with_ranges: Vec<usize>,
    order: Order,
    /// The sources that are not exhausted, ordered by current key. For equal keys, the newest comes first.
    queue: Vec<usize>,
    /// Whether the first source is known to be the only one at its key.
    is_lead_alone: bool,
}

impl<F: Fs> MergeCursor<F> {
    /// Begins at the first key at or after `bound` or, descending, at the last one before it.
    /// `sources` are newest first, and all read in this order.
    pub(super) async fn new(
        mut sources: Vec<MergeSource<F>>,
        bound: &[u8],
        order: Order,
    ) -> Result<Self, EngineError> {
        for source in &mut sources {
            source.seek(bound).await?;
        }
        let with_ranges = (0..sources.len()).filter(|source| sources[*source].has_ranges()).collect();
        let queue = Vec::with_capacity(sources.len());
        let mut merge = Self { sources, with_ranges, order, queue, is_lead_alone: false };
        merge.rebuild_queue();
        merge.skip_hidden().await?;
        Ok(merge)
    }

    /// The range tombstones of all sources.
    pub(super) fn ranges(&self) -> RangeSet {
        let mut ranges = RangeSet::default();
        self.sources.iter().for_each(|source| source.collect_ranges(&mut ranges));
        ranges
    }

    fn rebuild_queue(&mut self) {
        self.queue.clear();
        self.is_lead_alone = false;
        (0..self.sources.len()).for_each(|source| self.enqueue(source));
    }

    /// Inserts a source into `queue`, unless it is exhausted.
    fn enqueue(&mut self, source: usize) {
        let Some(key) = self.sources[source].key() else { return };
        let comes_before =
            |other: &usize| self.compare(self.key_of(*other), key).then(other.cmp(&source)).is_lt();
        let index = self.queue.partition_point(comes_before);
        self.queue.insert(index, source);
    }

    fn compare(&self, one: &[u8], other: &[u8]) -> Ordering {
        match self.order {
            Order::Ascending => compare(one, other),
            Order::Descending => compare(other, one),
        }
    }

    /// Skips entries hidden by range tombstones.
    async fn skip_hidden(&mut self) -> Result<(), EngineError> {
        while let Some((newer, bound)) = self.hidden() {
            for source in &mut self.sources[newer + 1..] {
                let Some(key) = source.key() else { continue };
                let hidden = match self.order {
                    Order::Ascending => key < bound.as_slice(),
                    Order::Descending => key >= bound.as_slice(),
                };
                if hidden {
                    source.seek(&bound).await?;
                }
            }
            self.rebuild_queue();
        }
        Ok(())
    }

    /// The source and far bound of the range tombstone that hides the next entry, if any.
    fn hidden(&self) -> Option<(usize, Vec<u8>)> {
        let lead = *self.queue.first()?;
        let key = self.key_of(lead);
        let newer = self.with_ranges.iter().copied().take_while(|source| *source < lead);
        let covering = newer.filter_map(|source| Some((source, self.sources[source].covering(key)?)));
        let bound = |(from, to): (&[u8], &[u8])| match self.order {
            Order::Ascending => to.to_vec(),
            Order::Descending => from.to_vec(),
        };
        covering.map(|(source, range)| (source, bound(range))).next()
    }

    /// The current entry. A value of `None` is a tombstone.
    pub(super) fn current(&self) -> Option<(&[u8], Option<&[u8]>)> {
        self.sources[*self.queue.first()?].current()
    }

    /// Goes to the next key.
    pub(super) async fn advance(&mut self) -> Result<(), EngineError> {
        let lead = *self.queue.first().expect("advance called on an exhausted merge");
        // Skip older entries for the same key. Their sources are next in the queue.
        while let Some(&older) = self.queue.get(1).filter(|_| !self.is_lead_alone) {
            if self.key_of(lead) != self.key_of(older) {
                break;
            }
            assert!(lead < older, "for equal keys, the newest source must come first");
            self.queue.remove(1);
            if !self.sources[older].advance()? {
                self.sources[older].next_block().await?;
            }
            self.enqueue(older);
        }
        if !self.sources[lead].advance()? {
            self.sources[lead].next_block().await?;
        }
        // The same source usually comes first again. One comparison shows that, and that no other has its key.
        self.is_lead_alone = self.sources[lead].key().is_some_and(|key| {
            self.queue.get(1).is_none_or(|second| self.compare(key, self.key_of(*second)).is_lt())
        });
        if !self.is_lead_alone {
            self.queue.remove(0);
            self.enqueue(lead);
        }
        if self.with_ranges.is_empty() { Ok(()) } else { self.skip_hidden().await }
    }

    fn key_of(&self, source: usize) -> &[u8] {
        self.sources[source].key().expect("a queued source must have a current entry")
    }
}
