//! A replicated log in memory, and its recovery from the journal.

use crate::ids::{Epoch, Index, Mark};
use crate::replica::{Entry, JournalRecord, Recovered};

/// A chain of entries after a start mark. The service's state includes all entries up to that mark.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Log {
    start: Mark,
    entries: Vec<Entry>,
}

impl Log {
    /// An empty log that begins after `start`.
    pub fn behind(start: Mark) -> Self {
        Self { start, entries: Vec::new() }
    }

    /// The mark just before the first entry.
    pub fn start(&self) -> Mark {
        self.start
    }

    /// The mark of the last entry, or the start mark if the log is empty.
    pub fn last(&self) -> Mark {
        self.entries.last().map_or(self.start, |entry| entry.mark)
    }

    /// The mark at an index, or `None` before the start or after the end.
    pub fn mark_at(&self, index: Index) -> Option<Mark> {
        match index.0.checked_sub(self.start.index.0)? {
            0 => Some(self.start),
            offset => self.entries.get(usize::try_from(offset).ok()? - 1).map(|entry| entry.mark),
        }
    }

    /// Whether the log contains `mark`, and so matches the whole prefix up to it.
    pub fn holds(&self, mark: Mark) -> bool {
        self.mark_at(mark.index) == Some(mark)
    }

    /// The entries after an index, in order.
    ///
    /// # Panics
    /// If some of them were compacted: see [`Log::mark_at`].
    pub fn entries_behind(&self, index: Index) -> &[Entry] {
        let dropped =
            index.0.checked_sub(self.start.index.0).expect("the requested entries must not be compacted");
        self.entries
            .get(usize::try_from(dropped).expect("a log offset fits in a usize")..)
            .unwrap_or_default()
    }

    /// Adds an entry, replacing all entries at its index and beyond.
    ///
    /// # Panics
    /// If the entry would leave a gap, or its index was compacted.
    pub fn put(&mut self, entry: Entry) {
        let index = entry.mark.index;
        assert!(index > self.start.index, "cannot replace the compacted entry {}", entry.mark);
        assert!(index <= self.last().index.next(), "gap in the log: entry {index} follows {}", self.last());
        self.entries.truncate((index.0 - self.start.index.0 - 1) as usize);
        self.entries.push(entry);
    }

    /// Makes the log begin after `mark`. Keeps later entries if the log contains `mark`, and drops all entries
    /// otherwise.
    pub fn begin_behind(&mut self, mark: Mark) {
        match self.holds(mark) {
            true => drop(self.entries.drain(..(mark.index.0 - self.start.index.0) as usize)),
            false => self.entries.clear(),
        }
        self.start = mark;
    }
}

/// The log recovered from a journal and the service's durable state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveredLog {
    /// The log.
    pub log: Log,
    /// A snapshot was installed but its record was lost, so the journal lacks the log's start. Write the start again,
    /// with [`JournalRecord::clears_log`], before any other record.
    pub was_reset: bool,
}

impl<Rec: JournalRecord> Recovered<Rec> {
    /// Rebuilds a [chain](crate::LogShape::Chain) log from the journal, whose oldest records may be purged.
    ///
    /// An entry replaces all entries at its index and beyond. [`JournalRecord::log_start`] drops the entries up to its
    /// mark, and with [`JournalRecord::clears_log`] the rest too. If the service is ahead of the log or diverges from
    /// it, the log begins after [`Recovered::applied`].
    ///
    /// # Panics
    /// If an entry is missing from both the log and the service, which means that durable data was lost.
    pub fn log(&self) -> RecoveredLog {
        let mut builder = LogBuilder { start: Index::ZERO, epoch: Some(Epoch::ZERO), entries: Vec::new() };
        for record in &self.records {
            if let Some(mark) = record.log_start() {
                builder.begin_behind(mark, record.clears_log());
            }
            if let Some(entry) = record.entry() {
                builder.put(entry);
            }
        }
        builder.finish(self.applied)
    }
}

/// The log built from the records read so far.
struct LogBuilder {
    /// The index just before the first entry.
    start: Index,
    /// The epoch at `start`. After a purge it is unknown until a record supplies it.
    epoch: Option<Epoch>,
    entries: Vec<Entry>,
}

impl LogBuilder {
    fn last(&self) -> Index {
        Index(self.start.0 + self.entries.len() as u64)
    }

    fn begin_behind(&mut self, mark: Mark, clears: bool) {
        match mark.index.0.checked_sub(self.start.0) {
            _ if clears => self.entries.clear(),
            Some(dropped) => drop(self.entries.drain(..self.entries.len().min(dropped as usize))),
            // This record would move the log's start backwards, to entries that were already purged. Ignore it.
            None => return,
        }
        (self.start, self.epoch) = (mark.index, Some(mark.epoch));
    }

    fn put(&mut self, entry: &Entry) {
        let before = entry.mark.index.prev();
        // A purge deletes the journal's oldest records, so this entry may not connect to the entries read so far.
        // Restart the log at this entry in two cases:
        // - The log is empty, and the entry's predecessors were purged.
        // - The entry precedes the log's start, and that start was only inferred from the first surviving entry.
        let follows_purged = self.entries.is_empty() && before > self.start;
        if follows_purged || (before < self.start && self.epoch.is_none()) {
            self.entries.clear();
            (self.start, self.epoch) = (before, (before == Index::ZERO).then_some(Epoch::ZERO));
        }
        assert!(before >= self.start, "cannot replace the compacted entry {}", entry.mark);
        assert!(before <= self.last(), "gap in the log: entry {} follows {}", entry.mark, self.last());
        self.entries.truncate((before.0 - self.start.0) as usize);
        self.entries.push(entry.clone());
    }

    fn finish(mut self, applied: Mark) -> RecoveredLog {
        let covered = applied.index.0.checked_sub(self.start.0);
        let covered = covered.unwrap_or_else(|| {
            panic!(
                "committed entries are lost: the log starts after {}, but the last applied entry is {applied}",
                self.start
            )
        }) as usize;
        let applied_epoch_in_log = match covered {
            // The last applied entry is at the log's start index, whose epoch may be unknown after a purge.
            // Assume that the epochs match, unless the log's first entry has a lower epoch than the applied entry.
            0 => self.epoch.or_else(|| {
                let follows = self.entries.first().is_none_or(|first| first.mark.epoch >= applied.epoch);
                follows.then_some(applied.epoch)
            }),
            offset => self.entries.get(offset - 1).map(|entry| entry.mark.epoch),
        };
        // If the log lacks the applied entry, the node installed a snapshot and crashed before it journaled the new log
        // start. The old entries are then discarded.
        let was_reset = applied_epoch_in_log != Some(applied.epoch);
        let start = match self.epoch {
            Some(epoch) if !was_reset => Mark { epoch, index: self.start },
            _ => {
                self.entries.drain(..if was_reset { self.entries.len() } else { covered });
                applied
            }
        };
        RecoveredLog { log: Log { start, entries: self.entries }, was_reset }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::Payload;

    fn mark(index: u64, epoch: u64) -> Mark {
        Mark { epoch: Epoch(epoch), index: Index(index) }
    }

    fn entry(index: u64, epoch: u64) -> Entry {
        Entry { mark: mark(index, epoch), payload: Payload::Noop }
    }

    enum TestJournalRecord {
        Entry(Entry),
        Start(Mark),
        Cleared(Mark),
    }

    impl JournalRecord for TestJournalRecord {
        fn entry(&self) -> Option<&Entry> {
            if let Self::Entry(entry) = self { Some(entry) } else { None }
        }
        fn log_start(&self) -> Option<Mark> {
            if let Self::Start(mark) | Self::Cleared(mark) = self { Some(*mark) } else { None }
        }
        fn clears_log(&self) -> bool {
            matches!(self, Self::Cleared(_))
        }
    }

    /// Where the log begins, the epochs of its entries, and whether it was reset.
    fn recovered(records: Vec<TestJournalRecord>, applied: Mark) -> (Mark, Vec<u64>, bool) {
        let RecoveredLog { log, was_reset } = Recovered { records, applied }.log();
        let epochs = log.entries_behind(log.start().index).iter().map(|entry| entry.mark.epoch.0);
        (log.start(), epochs.collect(), was_reset)
    }

    fn entries(entries: &[(u64, u64)]) -> Vec<TestJournalRecord> {
        entries.iter().map(|(index, epoch)| TestJournalRecord::Entry(entry(*index, *epoch))).collect()
    }

    fn with(
        mut records: Vec<TestJournalRecord>,
        more: impl IntoIterator<Item = TestJournalRecord>,
    ) -> Vec<TestJournalRecord> {
        records.extend(more);
        records
    }

    #[test]
    fn recovery_replaces_the_log_suffix_when_an_index_is_rewritten() {
        let journal = entries(&[(1, 1), (2, 1), (3, 1), (2, 2)]);
        assert_eq!(recovered(journal, mark(1, 1)), (Mark::ZERO, vec![1, 2], false));
    }

    #[test]
    fn recovery_drops_entries_before_the_recorded_log_start() {
        let journal = with(entries(&[(1, 1), (2, 1), (3, 1)]), [TestJournalRecord::Start(mark(2, 1))]);
        assert_eq!(recovered(journal, mark(2, 1)), (mark(2, 1), vec![1], false));
    }

    #[test]
    fn recovery_drops_all_entries_when_a_record_clears_the_log() {
        let journal = || entries(&[(9, 1), (10, 1)]);
        let kept = with(journal(), [TestJournalRecord::Start(mark(8, 1))]);
        assert_eq!(recovered(kept, mark(8, 1)), (mark(8, 1), vec![1, 1], false));
        let cleared = with(journal(), [TestJournalRecord::Cleared(mark(8, 3))]);
        assert_eq!(recovered(cleared, mark(8, 3)), (mark(8, 3), vec![], false));
    }

    #[test]
    fn recovery_handles_a_purged_journal_prefix() {
        // The journal's beginning was purged, and its first remaining record is entry 7. A new leader then overwrote
        // the log from index 5.
        let journal =
            with(entries(&[(7, 1), (5, 2), (6, 2), (7, 2)]), [TestJournalRecord::Start(mark(6, 2))]);
        assert_eq!(recovered(journal, mark(7, 2)), (mark(6, 2), vec![2], false));
        // The record that starts the log after index 3 is ignored, because entries 4 to 6 are already purged.
        let records = [
            TestJournalRecord::Start(mark(3, 1)),
            TestJournalRecord::Entry(entry(8, 1)),
            TestJournalRecord::Start(mark(7, 1)),
        ];
        assert_eq!(recovered(with(entries(&[(7, 1)]), records), mark(8, 1)), (mark(7, 1), vec![1], false));
        // If no record says where the log starts, it starts after the last applied entry.
        assert_eq!(recovered(entries(&[(5, 1), (6, 1)]), mark(5, 1)), (mark(5, 1), vec![1], false));
        assert_eq!(recovered(entries(&[(5, 1), (6, 1)]), mark(4, 1)), (mark(4, 1), vec![1, 1], false));
    }

    #[test]
    fn recovery_resets_a_log_that_lacks_the_last_applied_entry() {
        let journal = || entries(&[(1, 1), (2, 1), (3, 1)]);
        assert_eq!(
            recovered(journal(), mark(9, 1)),
            (mark(9, 1), vec![], true),
            "the log should be reset if the last applied entry is past its end"
        );
        assert_eq!(
            recovered(journal(), mark(2, 2)),
            (mark(2, 2), vec![], true),
            "the log should be reset if it conflicts with the last applied entry"
        );
    }

    #[test]
    #[should_panic(expected = "committed entries are lost")]
    fn recovery_panics_if_the_log_starts_after_the_last_applied_entry() {
        recovered(vec![TestJournalRecord::Start(mark(5, 1))], mark(4, 1));
    }

    #[test]
    fn compaction_drops_the_whole_log_if_the_snapshot_conflicts_with_it() {
        let mut log = Log::default();
        (1..=4).for_each(|index| log.put(entry(index, 1)));
        log.put(entry(3, 2));
        assert_eq!((log.last(), log.mark_at(Index(4))), (mark(3, 2), None));
        log.begin_behind(mark(2, 1));
        assert_eq!((log.start(), log.last(), log.mark_at(Index(1))), (mark(2, 1), mark(3, 2), None));
        assert!(log.holds(mark(2, 1)) && !log.holds(mark(3, 1)));
        log.begin_behind(mark(3, 1));
        assert_eq!(
            (log.start(), log.last()),
            (mark(3, 1), mark(3, 1)),
            "compacting up to an entry that conflicts with the log should drop all entries"
        );
    }
}
