//! Journal records, and recovery of the history from them at startup.

use std::fmt;

use contract::{Entry, Epoch, Index, JournalRecord, Mark, Membership, Payload};
use serde::{Deserialize, Serialize};

use super::log::Log;

/// A record of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The two promises of a server (ZooKeeper's files `acceptedEpoch` and `currentEpoch`).
    Epochs {
        /// The last proposed epoch that it accepted.
        accepted: Epoch,
        /// The last epoch whose leader's history it took over.
        current: Epoch,
    },
    /// A transaction. It replaces whatever the history held from its index on.
    Entry(Entry),
    /// The history was truncated here to match the leader's.
    Truncated {
        /// The last transaction that stays.
        last: Mark,
    },
    /// A snapshot is about to be installed. At startup, it was installed if the service's state includes `mark`. This
    /// record may then be the only source of its membership.
    Installing {
        /// The snapshot's last entry.
        mark: Mark,
        /// The membership as of `mark`.
        membership: Membership,
    },
    /// The history now starts after `mark`, which the service's durable state includes. Later entries are kept.
    Compacted {
        /// The last compacted entry.
        mark: Mark,
        /// The membership as of `mark`.
        membership: Membership,
    },
    /// A snapshot replaced the whole history, which is now empty and starts after `mark`.
    Reset {
        /// The snapshot's last entry.
        mark: Mark,
        /// The membership as of `mark`.
        membership: Membership,
    },
}

impl JournalRecord for Record {
    fn entry(&self) -> Option<&Entry> {
        match self {
            Self::Entry(entry) => Some(entry),
            _ => None,
        }
    }

    fn log_start(&self) -> Option<Mark> {
        match self {
            Self::Compacted { mark, .. } | Self::Reset { mark, .. } => Some(*mark),
            _ => None,
        }
    }

    fn is_hard_state(&self) -> bool {
        matches!(self, Self::Epochs { .. })
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Epochs { accepted, current } => write!(f, "epochs accepted={accepted} current={current}"),
            Self::Entry(entry) => write!(f, "entry {}", entry.mark),
            Self::Truncated { last } => write!(f, "truncated {last}"),
            Self::Installing { mark, .. } => write!(f, "installing {mark}"),
            Self::Compacted { mark, .. } => write!(f, "compacted {mark}"),
            Self::Reset { mark, .. } => write!(f, "reset {mark}"),
        }
    }
}

/// The state recovered from the journal and the service's durable state.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RecoveredState {
    pub(super) accepted: Epoch,
    pub(super) current: Epoch,
    pub(super) log: Log,
    /// The service is ahead of the history or diverges from it: the records of applied transactions or of an installed
    /// snapshot were lost. The history's start must be written again.
    pub(super) was_reset: bool,
}

/// The state built from the journal records read so far.
#[derive(Default)]
struct JournalReplay {
    accepted: Epoch,
    current: Epoch,
    /// The index before the first entry.
    start: Index,
    /// The epoch at `start`. After a purge it is unknown until a record supplies it.
    start_epoch: Option<Epoch>,
    /// The membership as of `start`. It may be unknown for the same reason.
    membership: Option<Membership>,
    entries: Vec<Entry>,
    installing: Option<(Mark, Membership)>,
}

/// Replays a journal whose oldest segments may be purged, and reconciles it with the service's state.
pub(super) fn fold(records: Vec<Record>, applied: Mark, founders: &Membership) -> RecoveredState {
    let mut fold = JournalReplay {
        start_epoch: Some(Epoch::ZERO),
        membership: Some(founders.clone()),
        ..JournalReplay::default()
    };
    for record in records {
        fold.replay(record);
    }
    fold.settle(applied, founders)
}

impl JournalReplay {
    fn last(&self) -> Index {
        Index(self.start.0 + self.entries.len() as u64)
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Epochs { accepted, current } => {
                assert!(
                    accepted >= self.accepted && current >= self.current,
                    "a journal record lowers acceptedEpoch or currentEpoch"
                );
                (self.accepted, self.current) = (accepted, current);
            }
            Record::Entry(entry) => self.replace_from(entry),
            Record::Truncated { last } => self.truncate(last),
            Record::Installing { mark, membership } => self.installing = Some((mark, membership)),
            // This compaction record starts the log before entries that have since been purged. Skip it: a later record
            // gives the log's real start and membership.
            Record::Compacted { mark, .. } if mark.index < self.start => {
                assert!(self.membership.is_none(), "a compaction record is before the log's known start");
            }
            Record::Compacted { mark, membership } => {
                let left = (mark.index.0 - self.start.0) as usize;
                if let Some(entry) = left.checked_sub(1).and_then(|last| self.entries.get(last)) {
                    assert_eq!(entry.mark, mark, "a compaction record does not match the entry at its index");
                }
                self.entries.drain(..left.min(self.entries.len()));
                self.start_after(mark, membership);
            }
            Record::Reset { mark, membership } => {
                self.entries.clear();
                self.installing = None;
                self.start_after(mark, membership);
            }
        }
    }

    fn start_after(&mut self, mark: Mark, membership: Membership) {
        (self.start, self.start_epoch, self.membership) = (mark.index, Some(mark.epoch), Some(membership));
    }

    fn replace_from(&mut self, entry: Entry) {
        let index = entry.mark.index;
        assert!(index > Index::ZERO, "log indices start at 1");
        // After a purge, the journal can begin in the middle of the log. Restart the log at this entry if its
        // predecessors were purged, or if it overwrites every entry replayed so far.
        let follows_purged = self.entries.is_empty() && index > self.start.next();
        if follows_purged || (index <= self.start && self.start_epoch.is_none()) {
            self.entries.clear();
            self.start = index.prev();
            self.start_epoch = (index.prev() == Index::ZERO).then_some(Epoch::ZERO);
            self.membership = self.membership.take().filter(|_| self.start_epoch.is_some());
        }
        assert!(index > self.start, "entry {index} would replace a compacted entry");
        assert!(index <= self.last().next(), "gap in the log: entry {index} follows {}", self.last());
        self.entries.truncate((index.0 - self.start.0 - 1) as usize);
        self.entries.push(entry);
    }

    fn truncate(&mut self, last: Mark) {
        // The truncation may cut the log back to an entry that was later purged from the journal. In that case, start
        // the log at that entry.
        let purged = self.entries.is_empty() && last.index > self.start;
        if purged || (last.index < self.start && self.start_epoch.is_none()) {
            self.entries.clear();
            (self.start, self.start_epoch, self.membership) = (last.index, Some(last.epoch), None);
        }
        assert!(last.index >= self.start, "truncation to {last} is before the start of the log");
        assert!(last.index <= self.last(), "a truncation record is past the end of the log");
        self.entries.truncate((last.index.0 - self.start.0) as usize);
    }

    fn settle(mut self, applied: Mark, founders: &Membership) -> RecoveredState {
        let start_is_known = self.start_epoch.is_some();
        // A purge may have removed the record that gives the epoch at the log's start index. If the service's last
        // applied entry has that index, use that entry's epoch.
        let follows = self.entries.first().is_none_or(|first| first.mark.epoch >= applied.epoch);
        if self.start_epoch.is_none() && applied.index == self.start && follows {
            self.start_epoch = Some(applied.epoch);
        }
        let held = match applied.index.0.checked_sub(self.start.0) {
            Some(0) => self.start_epoch,
            Some(position) => self.entries.get(position as usize - 1).map(|entry| entry.mark.epoch),
            None => panic!("the log starts at {}, after the service's applied mark {applied}", self.start),
        };
        // The service has applied only committed entries. If the log lacks the last applied entry, the log is stale and
        // is reset to start at that entry.
        let was_reset = held != Some(applied.epoch);
        if was_reset || self.start_epoch.is_none() {
            let membership = self.membership_at(applied).or(self.membership.take());
            let covered = (applied.index.0 - self.start.0) as usize;
            match was_reset {
                true => self.entries.clear(),
                false => drop(self.entries.drain(..covered)),
            }
            self.start_after(applied, membership.unwrap_or_else(|| founders.clone()));
        }
        let start = Mark {
            epoch: self.start_epoch.expect("recovery must have found the epoch at the log's start"),
            index: self.start,
        };
        let membership = self.membership.unwrap_or_else(|| founders.clone());
        let log = Log::recovered(start, membership, self.entries);
        assert!(self.accepted >= self.current, "currentEpoch is above acceptedEpoch");
        // `acceptedEpoch` is written before the record of the log's start. If the start was recovered, `acceptedEpoch`
        // was too, and no entry can have a higher epoch.
        let epochs_are_complete = start_is_known && !was_reset;
        let newest = log.last().epoch;
        assert!(
            !epochs_are_complete || self.accepted >= newest,
            "the recovered log's last epoch is above acceptedEpoch"
        );
        RecoveredState { accepted: self.accepted.max(newest), current: self.current, log, was_reset }
    }

    /// The membership as of the applied mark, from the installed snapshot or the last membership entry up to it. A
    /// membership is never applied before it is durable.
    fn membership_at(&self, applied: Mark) -> Option<Membership> {
        let installed = self.installing.as_ref().filter(|(mark, _)| *mark == applied);
        let logged = || {
            let entries = self.entries.iter().rev().filter(|entry| entry.mark.index <= applied.index);
            entries.into_iter().find_map(|entry| match &entry.payload {
                Payload::Membership(membership) => Some(membership),
                Payload::Noop | Payload::Command(_) => None,
            })
        };
        installed.map(|(_, membership)| membership).or_else(logged).cloned()
    }
}

#[cfg(test)]
mod tests {
    use contract::NodeId;

    use super::*;

    fn mark(index: u64, epoch: u64) -> Mark {
        Mark { epoch: Epoch(epoch), index: Index(index) }
    }

    fn nodes(numbers: &[u16]) -> Membership {
        Membership::of(numbers.iter().copied().map(NodeId::new))
    }

    fn founders() -> Membership {
        nodes(&[1, 2, 3])
    }

    fn epochs(accepted: u64, current: u64) -> Record {
        Record::Epochs { accepted: Epoch(accepted), current: Epoch(current) }
    }

    fn entry(index: u64, epoch: u64) -> Record {
        Record::Entry(Entry { mark: mark(index, epoch), payload: Payload::Noop })
    }

    fn compacted(index: u64, epoch: u64) -> Record {
        Record::Compacted { mark: mark(index, epoch), membership: founders() }
    }

    fn truncated(index: u64, epoch: u64) -> Record {
        Record::Truncated { last: mark(index, epoch) }
    }

    /// Where the log begins, the epochs of its entries, `acceptedEpoch`, and whether it was reset.
    fn folded(records: &[Record], applied: Mark) -> (Mark, Vec<u64>, u64, bool) {
        let RecoveredState { accepted, log, was_reset, .. } = fold(records.to_vec(), applied, &founders());
        (log.start(), log.entries().map(|entry| entry.mark.epoch.0).collect(), accepted.0, was_reset)
    }

    #[test]
    fn truncation_record_drops_later_entries() {
        let journal = [epochs(1, 1), entry(1, 1), entry(2, 1), entry(3, 1), epochs(2, 1), truncated(1, 1)];
        assert_eq!(folded(&journal, Mark::ZERO), (Mark::ZERO, vec![1], 2, false));
        let journal = [&journal[..], &[entry(2, 2)]].concat();
        assert_eq!(folded(&journal, mark(2, 2)), (Mark::ZERO, vec![1, 2], 2, false));
        let all_gone = [epochs(2, 1), entry(1, 1), truncated(0, 0)];
        assert_eq!(folded(&all_gone, Mark::ZERO), (Mark::ZERO, vec![], 2, false));
    }

    #[test]
    fn recovery_handles_purged_journal_prefix() {
        // The segments with entries up to 4 are purged. Entry 5 was truncated before the compaction.
        let journal = [
            entry(5, 1),
            truncated(4, 1),
            entry(5, 2),
            entry(6, 2),
            entry(7, 2),
            epochs(2, 2),
            compacted(6, 2),
        ];
        assert_eq!(folded(&journal, mark(7, 2)), (mark(6, 2), vec![2], 2, false));
        // The surviving records start with a truncation to a purged entry.
        let journal = [truncated(4, 1), entry(5, 2), epochs(2, 2), compacted(5, 2)];
        assert_eq!(folded(&journal, mark(5, 2)), (mark(5, 2), vec![], 2, false));
        // The log was compacted once below the truncation point, and once above it.
        let journal =
            [truncated(4, 1), entry(5, 2), epochs(2, 2), compacted(2, 1), entry(6, 2), compacted(5, 2)];
        assert_eq!(folded(&journal, mark(6, 2)), (mark(5, 2), vec![2], 2, false));
        // The journal's first remaining entry, 9, is removed by the truncation record that follows it.
        let journal = [entry(9, 1), truncated(4, 1), entry(5, 2), epochs(2, 2), compacted(5, 2)];
        assert_eq!(folded(&journal, mark(5, 2)), (mark(5, 2), vec![], 2, false));
    }

    #[test]
    fn recovery_ignores_a_superseded_compaction_record() {
        let after = [epochs(1, 1), compacted(3, 1), entry(7, 1), entry(8, 1), entry(9, 1), compacted(8, 1)];
        assert_eq!(folded(&after, mark(8, 1)), (mark(8, 1), vec![1], 1, false));
        let before = [entry(7, 1), epochs(1, 1), compacted(3, 1), entry(8, 1), entry(9, 1), compacted(8, 1)];
        assert_eq!(folded(&before, mark(9, 1)), (mark(8, 1), vec![1], 1, false));
    }

    #[test]
    fn recovery_resets_a_log_that_lacks_the_last_applied_entry() {
        let journal = [epochs(1, 1), entry(1, 1), entry(2, 1), entry(3, 1)];
        assert_eq!(
            folded(&journal, mark(9, 1)),
            (mark(9, 1), vec![], 1, true),
            "the log should reset if the service has applied past its end"
        );
        assert_eq!(
            folded(&journal, mark(9, 3)),
            (mark(9, 3), vec![], 3, true),
            "recovery should reset the log and adopt the service's later epoch"
        );
        assert_eq!(
            folded(&journal, mark(2, 2)),
            (mark(2, 2), vec![], 2, true),
            "the log should reset if it conflicts with the last applied entry"
        );
    }

    #[test]
    fn recovery_restores_membership_after_its_log_entry_is_gone() {
        let group = |records: &[Record], applied: Mark| {
            fold(records.to_vec(), applied, &founders()).log.group(applied.index)
        };
        let four = nodes(&[1, 2, 3, 4]);
        let change = Entry { mark: mark(2, 1), payload: Payload::Membership(four.clone()) };
        let journal = [epochs(1, 1), entry(1, 1), Record::Entry(change), entry(3, 1)];
        assert_eq!(group(&journal, mark(3, 1)), four);
        assert_eq!(group(&journal, mark(9, 1)), four, "the membership should survive a log reset");
        let installing = Record::Installing { mark: mark(9, 1), membership: nodes(&[4]) };
        let journal = [&journal[..], &[installing]].concat();
        assert_eq!(
            group(&journal, mark(3, 1)),
            four,
            "an unfinished snapshot installation should not change the membership"
        );
        assert_eq!(
            group(&journal, mark(9, 1)),
            nodes(&[4]),
            "a finished snapshot installation should set the membership"
        );
        let purged =
            [entry(7, 1), epochs(1, 1), Record::Compacted { mark: mark(8, 1), membership: four.clone() }];
        assert_eq!(
            group(&purged, mark(8, 1)),
            four,
            "a purged membership should be recovered from the compaction record"
        );
    }

    #[test]
    #[should_panic(expected = "after the service's applied mark")]
    fn recovery_panics_if_log_starts_after_the_last_applied_entry() {
        folded(&[epochs(1, 1), Record::Reset { mark: mark(5, 1), membership: founders() }], mark(4, 1));
    }
}
