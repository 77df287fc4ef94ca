//! The term at each index of a node's log, reconstructed from its journal records.

use contract::{Entry, Epoch, Index, JournalRecord, Mark};

/// The terms of one node's log. The first belongs to the mark just before the log. After recovery it is unknown until a
/// record supplies it.
#[derive(Clone)]
pub(super) struct LogTerms {
    start: Index,
    epochs: Vec<Option<Epoch>>,
}

/// Why an entry cannot be written at its index.
#[derive(Debug)]
pub(super) enum LogAppendError {
    BelowStart,
    AfterGap,
}

impl LogTerms {
    /// The log of a disk that was never written.
    pub(super) fn empty() -> Self {
        Self::starting_after(Index::ZERO, Some(Epoch::ZERO))
    }

    fn starting_after(start: Index, epoch: Option<Epoch>) -> Self {
        Self { start, epochs: vec![epoch] }
    }

    /// Returns the log to replay a recovered journal into. Older segments may be gone, so the log begins with the first
    /// remaining entry.
    pub(super) fn before(records: &[impl JournalRecord]) -> Self {
        let first = records.iter().find_map(JournalRecord::entry).map_or(Index(1), |entry| entry.mark.index);
        let epoch = (first == Index(1)).then_some(Epoch::ZERO);
        Self::starting_after(first.prev(), epoch)
    }

    pub(super) fn start(&self) -> Index {
        self.start
    }

    #[inline]
    fn offset(&self, index: Index) -> Option<usize> {
        usize::try_from(index.0.checked_sub(self.start.0)?).ok()
    }

    pub(super) fn start_after(&mut self, mark: Mark) {
        // During journal replay, an old log-start record may point below the current start of the log. Ignore it.
        if mark.index < self.start {
            return;
        }
        let held = |offset: &usize| {
            self.epochs.get(*offset).is_some_and(|held| held.is_none_or(|e| e == mark.epoch))
        };
        match self.offset(mark.index).filter(held) {
            Some(offset) => {
                self.epochs.drain(..offset);
                self.epochs[0] = Some(mark.epoch);
                self.start = mark.index;
            }
            None => *self = Self::starting_after(mark.index, Some(mark.epoch)),
        }
    }

    /// Writes an entry, replacing those from its index on. Returns the term of the previous entry, if known.
    #[inline(always)]
    pub(super) fn write(&mut self, entry: &Entry) -> Result<Option<Epoch>, LogAppendError> {
        // Journal replay first assumes that the log starts at the first entry in the journal. A later record may write
        // an entry at a lower index. The log then starts at that index instead.
        if entry.mark.index <= self.start && self.epochs[0].is_none() {
            *self = Self::starting_after(entry.mark.index.prev(), None);
        }
        let offset =
            self.offset(entry.mark.index).filter(|offset| *offset > 0).ok_or(LogAppendError::BelowStart)?;
        let before = self.epochs.get(offset - 1).copied().ok_or(LogAppendError::AfterGap)?;
        self.epochs.truncate(offset);
        self.epochs.push(Some(entry.mark.epoch));
        Ok(before)
    }

    /// Whether the log may hold an entry, and thus all earlier ones. A compacted entry, or one of unknown term, counts
    /// as a match.
    pub(super) fn may_hold(&self, mark: Mark) -> bool {
        match self.offset(mark.index) {
            None => true,
            Some(offset) => self.epochs.get(offset).is_some_and(|held| held.is_none_or(|e| e == mark.epoch)),
        }
    }
}
