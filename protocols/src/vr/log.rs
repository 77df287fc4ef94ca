//! The log, which exists only in memory. It starts after a mark that the service's state includes (§5.1).
//!
//! Invariants:
//! - Op-numbers have no gaps; views never fall along the log.
//! - Two logs that hold an entry of the same view and op-number are identical up to it. This holds because a view
//!   starts with one log, and only its primary assigns op-numbers.

use std::collections::VecDeque;

use contract::{Entry, Epoch, Index, Mark, WireSize};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Log {
    start: Mark,
    entries: VecDeque<Entry>,
}

/// A log from some mark on, as replicas send it to each other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Suffix {
    /// The mark before the entries. The log up to it is committed, or held by the receiver.
    pub start: Mark,
    /// The consecutive entries after `start`.
    pub entries: Vec<Entry>,
}

impl Suffix {
    /// The last entry's mark.
    pub fn last(&self) -> Mark {
        self.entries.last().map_or(self.start, |entry| entry.mark)
    }
}

impl WireSize for Suffix {
    fn wire_size(&self) -> usize {
        18 + self.entries.iter().map(WireSize::wire_size).sum::<usize>()
    }
}

impl Log {
    /// An empty log that starts after a mark.
    pub(super) fn starting_after(start: Mark) -> Self {
        Self { start, entries: VecDeque::new() }
    }

    /// The mark before the first entry.
    pub(super) fn start(&self) -> Mark {
        self.start
    }

    pub(super) fn last(&self) -> Mark {
        self.entries.back().map_or(self.start, |entry| entry.mark)
    }

    pub(super) fn last_entry(&self) -> Option<&Entry> {
        self.entries.back()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    fn epoch_at(&self, index: Index) -> Option<Epoch> {
        match index.0.checked_sub(self.start.index.0 + 1) {
            Some(position) => self.entries.get(usize::try_from(position).ok()?).map(|entry| entry.mark.epoch),
            None => (index == self.start.index).then_some(self.start.epoch),
        }
    }

    /// The mark at an index that the log holds.
    pub(super) fn mark_at(&self, index: Index) -> Mark {
        let epoch = self.epoch_at(index).expect("the index should be within the log");
        Mark { epoch, index }
    }

    /// Whether this log is the same as any other that holds `mark`, up to there.
    pub(super) fn holds(&self, mark: Mark) -> bool {
        self.epoch_at(mark.index) == Some(mark.epoch)
    }

    /// Whether another log conflicts with this one at or before `index`.
    pub(super) fn contradicts(&self, other: &Suffix, index: Index) -> bool {
        let marks = std::iter::once(other.start).chain(other.entries.iter().map(|entry| entry.mark));
        let mut known = marks.filter(|mark| mark.index <= index);
        known.any(|mark| self.epoch_at(mark.index).is_some_and(|epoch| epoch != mark.epoch))
    }

    /// The entries after `after` up to `to`.
    pub(super) fn between(&self, after: Index, to: Index) -> Vec<Entry> {
        assert!(
            after >= self.start.index && after <= to && to <= self.last().index,
            "the range is reversed or outside the log"
        );
        let position =
            |index: Index| usize::try_from(index.0 - self.start.index.0).expect("a log offset fits in usize");
        self.entries.range(position(after)..position(to)).cloned().collect()
    }

    /// All entries after `after` that the log still holds.
    pub(super) fn suffix(&self, after: Index) -> Suffix {
        let after = after.clamp(self.start.index, self.last().index);
        Suffix { start: self.mark_at(after), entries: self.between(after, self.last().index) }
    }

    /// Appends an entry.
    pub(super) fn append(&mut self, entry: Entry) {
        assert_eq!(entry.mark.index, self.last().index.next(), "op-numbers must be consecutive");
        assert!(entry.mark.epoch >= self.last().epoch, "views must not decrease along the log");
        self.entries.push_back(entry);
    }

    /// Removes the entries after `last`.
    pub(super) fn truncate(&mut self, last: Index) {
        assert!(last >= self.start.index, "cannot truncate before the start of the log");
        self.entries
            .truncate(usize::try_from(last.0 - self.start.index.0).expect("a log offset fits in usize"));
    }

    /// Drops the entries up to `mark`, which the service's state includes.
    pub(super) fn compact(&mut self, mark: Mark) {
        assert!(self.holds(mark), "the compaction point must be in the log");
        self.entries
            .drain(..usize::try_from(mark.index.0 - self.start.index.0).expect("a log offset fits in usize"));
        self.start = mark;
    }
}
