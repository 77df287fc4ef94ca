//! Journal records, and recovery of the log from them at startup.

use std::fmt;
use std::sync::Arc;

use contract::{Entry, Epoch, Index, JournalRecord, Mark, Membership, NodeId, Payload};
use serde::{Deserialize, Serialize};

use super::log::Log;

/// A record of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The hard state of Fig. 2.
    State {
        /// `currentTerm`.
        term: Epoch,
        /// `votedFor`.
        vote: Option<NodeId>,
    },
    /// An entry. It replaces any earlier entries at its index and after it.
    Entry(Entry),
    /// The log now starts after `mark`. Later entries are kept.
    Compacted(Start),
    /// A snapshot replaced the whole log, which is now empty and starts after `mark`.
    Reset(Start),
    /// A snapshot is about to be installed. This record supplies its membership if the installation completes but the
    /// following [`Record::Reset`] is lost.
    Installing {
        /// The snapshot's last entry.
        mark: Mark,
        /// The membership as of `mark`.
        membership: Membership,
    },
}

/// Where a log begins.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Start {
    /// The last compacted entry.
    pub mark: Mark,
    /// The membership as of `mark`.
    pub membership: Membership,
    /// Whether the service's durable state reaches `mark`. A witness's does not.
    pub served: bool,
}

impl JournalRecord for Record {
    fn entry(&self) -> Option<&Entry> {
        match self {
            Self::Entry(entry) => Some(entry),
            Self::State { .. } | Self::Compacted(_) | Self::Reset(_) | Self::Installing { .. } => None,
        }
    }

    fn log_start(&self) -> Option<Mark> {
        match self {
            Self::Compacted(start) | Self::Reset(start) => Some(start.mark),
            Self::State { .. } | Self::Entry(_) | Self::Installing { .. } => None,
        }
    }

    fn is_hard_state(&self) -> bool {
        matches!(self, Self::State { .. })
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::State { term, vote: Some(vote) } => write!(f, "state {term} vote={vote}"),
            Self::State { term, vote: None } => write!(f, "state {term}"),
            Self::Entry(entry) => write!(f, "entry {}", entry.mark),
            Self::Compacted(start) => write!(f, "compacted {start}"),
            Self::Reset(start) => write!(f, "reset {start}"),
            Self::Installing { mark, membership } => write!(f, "installing {mark} of {membership}"),
        }
    }
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let served = if self.served { "" } else { ", in no service" };
        write!(f, "{} of {}{served}", self.mark, self.membership)
    }
}

/// The state recovered from the journal and the service's durable state.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RecoveredState {
    pub(super) term: Epoch,
    pub(super) vote: Option<NodeId>,
    pub(super) log: Log,
    /// The service is ahead of the log or diverges from it. A snapshot was installed, but its [`Record::Reset`] was
    /// lost and must be written again.
    pub(super) was_reset: bool,
}

/// The state built from the journal records replayed so far.
struct JournalReplay {
    term: Epoch,
    vote: Option<NodeId>,
    /// The index before the first entry.
    start: Index,
    /// The epoch at `start`. After a purge it is unknown until a record supplies it.
    start_epoch: Option<Epoch>,
    /// The membership as of `start`. It is the founders' until a record changes it.
    membership: Membership,
    /// Whether the service's durable state includes every entry up to `start`.
    served: bool,
    entries: Vec<Entry>,
    /// The snapshot of the latest [`Record::Installing`].
    installing: Option<(Mark, Membership)>,
}

/// Replays a journal whose oldest segments may be purged, and reconciles it with the service's state.
pub(super) fn fold(records: Vec<Record>, applied: Mark, founders: &Membership) -> RecoveredState {
    let mut fold = JournalReplay {
        term: Epoch::ZERO,
        vote: None,
        start: Index::ZERO,
        start_epoch: Some(Epoch::ZERO),
        membership: founders.clone(),
        served: true,
        entries: Vec::new(),
        installing: None,
    };
    for record in records {
        fold.replay(record);
    }
    fold.reconcile(applied)
}

impl JournalReplay {
    fn last(&self) -> Index {
        Index(self.start.0 + self.entries.len() as u64)
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::State { term, vote } => {
                assert!(term >= self.term, "the journal's term decreases from {} to {term}", self.term);
                (self.term, self.vote) = (term, vote);
            }
            Record::Entry(entry) => self.replace_from(entry),
            // This compaction record starts the log before entries that have since been purged. Skip it: a later record
            // gives the log's real start.
            Record::Compacted(Start { mark, .. }) if mark.index < self.start => {
                assert!(self.start_epoch.is_none(), "the journal moves the log's start backwards");
            }
            Record::Compacted(start) => {
                let dropped = (start.mark.index.0 - self.start.0) as usize;
                if let Some(entry) = dropped.checked_sub(1).and_then(|last| self.entries.get(last)) {
                    assert_eq!(
                        entry.mark, start.mark,
                        "the compaction record does not match the entry at its index"
                    );
                }
                self.entries.drain(..dropped.min(self.entries.len()));
                self.start_after(start);
            }
            Record::Reset(start) => {
                self.entries.clear();
                self.start_after(start);
            }
            // Remember the snapshot's membership. Recovery uses it only if the service's state shows that the snapshot
            // was fully installed.
            Record::Installing { mark, membership } => self.installing = Some((mark, membership)),
        }
    }

    fn start_after(&mut self, Start { mark, membership, served }: Start) {
        (self.start, self.start_epoch) = (mark.index, Some(mark.epoch));
        (self.membership, self.served) = (membership, served);
    }

    fn replace_from(&mut self, entry: Entry) {
        let index = entry.mark.index;
        assert!(index > Index::ZERO, "log indices must start at 1");
        // After a purge, the journal can begin in the middle of the log. Restart the log at this entry if its
        // predecessors were purged, or if it overwrites every entry replayed so far.
        let follows_purged = self.entries.is_empty() && index > self.start.next();
        if follows_purged || (index <= self.start && self.start_epoch.is_none()) {
            self.entries.clear();
            self.start = index.prev();
            self.start_epoch = (index.prev() == Index::ZERO).then_some(Epoch::ZERO);
        }
        assert!(index > self.start, "the journal overwrites compacted entry {index}");
        assert!(
            index <= self.last().next(),
            "gap in the journal: entry {index} follows entry {}",
            self.last()
        );
        // The journal has no truncation record: an entry implicitly deletes the old entries from its index on.
        self.entries.truncate((index.0 - self.start.0 - 1) as usize);
        self.entries.push(entry);
    }

    fn reconcile(mut self, applied: Mark) -> RecoveredState {
        // Index 0 is the default log start, so it does not prove that the journal recorded a start. A disk that drops
        // acknowledged writes may have lost that record.
        let start_was_recorded = self.start > Index::ZERO && self.start_epoch.is_some();
        // A purge may have removed the record that gives the term at the log's start index. If the service's last
        // applied entry has that index, use that entry's term.
        let follows = self.entries.first().is_none_or(|first| first.mark.epoch >= applied.epoch);
        if self.start_epoch.is_none() && applied.index == self.start && follows {
            self.start_epoch = Some(applied.epoch);
        }
        // Find the term that the log has at the service's applied index.
        let held = match applied.index.0.checked_sub(self.start.0) {
            Some(0) => self.start_epoch,
            Some(offset) => self.entries.get(offset as usize - 1).map(|entry| entry.mark.epoch),
            // A witness drops entries without applying them, so its applied index may be below the log's start.
            None if !self.served => Some(applied.epoch),
            None => panic!(
                "the service lost compacted entries: the log starts after {}, but the service is at {applied}",
                self.start
            ),
        };
        // The service has applied only committed entries. If the log lacks the last applied entry or conflicts with it,
        // the log is stale and must be reset.
        let was_reset = held != Some(applied.epoch);
        // Start the log at the service's last applied entry if the log is stale, or if the term at its start is still
        // unknown.
        if was_reset || self.start_epoch.is_none() {
            self.begin_at(applied, was_reset);
        }
        let start = Mark {
            epoch: self.start_epoch.expect("recovery must have found the term at the log's start"),
            index: self.start,
        };
        let log = Log::recovered(start, Arc::new(self.membership), self.entries);
        // The record of the log's start is written together with the current term and vote. If that record was
        // recovered, the term was recovered too.
        let term_was_recorded = start_was_recorded && !was_reset;
        assert!(
            !term_was_recorded || self.term >= log.last().epoch,
            "the journal holds an entry from a term after its saved term"
        );
        // If the log ends in a term above the saved term, the record of the newer term was lost. A vote is sent only
        // after that record is durable, so this replica has not voted in the newer term. Adopt that term with no vote.
        if log.last().epoch > self.term {
            (self.term, self.vote) = (log.last().epoch, None);
        }
        RecoveredState { term: self.term, vote: self.vote, log, was_reset }
    }

    /// Starts the log at the service's applied mark. Later entries are dropped if `was_reset` is set.
    fn begin_at(&mut self, applied: Mark, was_reset: bool) {
        let covered = (applied.index.0 - self.start.0) as usize;
        let dropped: Vec<Entry> = self.entries.drain(..covered.min(self.entries.len())).collect();
        if was_reset {
            self.entries.clear();
        }
        let from_entries = dropped.into_iter().rev().find_map(|entry| match entry.payload {
            Payload::Membership(membership) => Some(membership),
            Payload::Noop | Payload::Command(_) => None,
        });
        let installed = self.installing.take().filter(|(mark, _)| *mark == applied);
        let installed = installed.map(|(_, membership)| membership);
        // Use the first of these that exists: the installed snapshot's membership, the last membership among the
        // dropped entries, or the membership at the old log start.
        let membership = installed.or(from_entries).unwrap_or_else(|| self.membership.clone());
        self.start_after(Start { mark: applied, membership, served: true });
    }
}

#[cfg(test)]
mod tests {
    use contract::Payload;

    use super::*;

    fn mark(index: u64, epoch: u64) -> Mark {
        Mark { epoch: Epoch(epoch), index: Index(index) }
    }

    fn of(nodes: u16) -> Membership {
        Membership::of((1..=nodes).map(NodeId))
    }

    fn compacted(index: u64, epoch: u64) -> Record {
        Record::Compacted(Start { mark: mark(index, epoch), membership: of(3), served: true })
    }

    fn state(term: u64) -> Record {
        Record::State { term: Epoch(term), vote: Some(NodeId::new(1)) }
    }

    fn entry(index: u64, epoch: u64) -> Record {
        Record::Entry(Entry { mark: mark(index, epoch), payload: Payload::Noop })
    }

    /// Where the log begins, the epochs of its entries, term, and whether it was reset.
    fn recover(records: &[Record], applied: Mark) -> (Mark, Vec<u64>, u64, bool) {
        let RecoveredState { term, log, was_reset, .. } = fold(records.to_vec(), applied, &of(3));
        (log.start(), log.entries().map(|entry| entry.mark.epoch.0).collect(), term.0, was_reset)
    }

    #[test]
    fn replaying_an_entry_discards_existing_entries_from_its_index_on() {
        let journal = [state(1), entry(1, 1), entry(2, 1), entry(3, 1), state(2), entry(2, 2)];
        assert_eq!(recover(&journal, Mark::ZERO), (Mark::ZERO, vec![1, 2], 2, false));
        assert_eq!(recover(&journal, mark(2, 2)), (Mark::ZERO, vec![1, 2], 2, false));
    }

    #[test]
    fn recovery_handles_a_purged_journal_prefix() {
        // Entries 1 to 4 were purged. Entry 5 was overwritten before the compaction.
        let journal =
            [entry(5, 1), entry(6, 1), entry(5, 2), entry(6, 2), entry(7, 2), state(2), compacted(6, 2)];
        assert_eq!(recover(&journal, mark(7, 2)), (mark(6, 2), vec![2], 2, false));
        // The journal's first remaining record is entry 9. A new leader then overwrote the log from index 5.
        let journal = [entry(9, 1), entry(5, 2), entry(6, 2), state(2), compacted(5, 2)];
        assert_eq!(recover(&journal, mark(5, 2)), (mark(5, 2), vec![2], 2, false));
    }

    #[test]
    fn recovery_ignores_a_superseded_compaction_record() {
        let (old, new) = (compacted(3, 1), compacted(8, 1));
        let compaction_first =
            [state(1), old.clone(), entry(7, 1), entry(8, 1), entry(9, 1), state(1), new.clone()];
        assert_eq!(recover(&compaction_first, mark(8, 1)), (mark(8, 1), vec![1], 1, false));
        let before = [entry(7, 1), state(1), old, entry(8, 1), entry(9, 1), state(1), new];
        assert_eq!(recover(&before, mark(9, 1)), (mark(8, 1), vec![1], 1, false));
    }

    #[test]
    fn recovery_resets_a_log_that_lacks_the_applied_entry() {
        let journal = [state(1), entry(1, 1), entry(2, 1), entry(3, 1)];
        assert_eq!(
            recover(&journal, mark(9, 1)),
            (mark(9, 1), vec![], 1, true),
            "the log should reset if the service is past its end"
        );
        assert_eq!(
            recover(&journal, mark(9, 3)),
            (mark(9, 3), vec![], 3, true),
            "recovery should adopt the service's later term"
        );
        assert_eq!(
            recover(&journal, mark(2, 2)),
            (mark(2, 2), vec![], 2, true),
            "the log should reset if it conflicts with the service"
        );
        assert_eq!(
            fold(journal.to_vec(), mark(2, 2), &of(3)).vote,
            None,
            "an adopted term should have no vote"
        );
    }

    #[test]
    fn recovery_starts_log_at_last_applied_entry_if_start_is_unknown() {
        let journal = [entry(5, 2), entry(6, 2), entry(7, 2)];
        assert_eq!(recover(&journal, mark(6, 2)), (mark(6, 2), vec![2], 2, false));
        assert_eq!(recover(&journal, mark(4, 1)), (mark(4, 1), vec![2, 2, 2], 2, false));
        assert_eq!(
            recover(&journal, mark(4, 3)),
            (mark(4, 3), vec![], 3, true),
            "the log should reset if its terms are older than the service's"
        );
    }

    #[test]
    #[should_panic(expected = "the service lost compacted entries")]
    fn recovery_panics_if_applied_state_is_older_than_the_compacted_log() {
        let start = Start { mark: mark(5, 1), membership: of(3), served: true };
        recover(&[state(1), Record::Reset(start)], mark(4, 1));
    }

    #[test]
    fn witness_recovers_without_service_state() {
        let start = Start { mark: mark(5, 1), membership: of(3), served: false };
        let journal = [state(1), Record::Reset(start), entry(6, 1)];
        assert_eq!(recover(&journal, Mark::ZERO), (mark(5, 1), vec![1], 1, false));
        assert_eq!(
            recover(&journal, mark(6, 1)),
            (mark(5, 1), vec![1], 1, false),
            "recovery should keep the log when the service has reached one of its entries"
        );
    }

    #[test]
    fn recovery_uses_latest_membership() {
        let membership = |records: &[Record], applied| {
            let log = fold(records.to_vec(), applied, &of(3)).log;
            (log.membership_index().0, log.membership().voters.len())
        };
        let changed = Record::Entry(Entry { mark: mark(2, 1), payload: Payload::Membership(of(5)) });
        let start = |nodes| Start { mark: mark(2, 1), membership: of(nodes), served: true };
        assert_eq!(membership(&[state(1), entry(1, 1)], Mark::ZERO), (0, 3));
        let journal = [state(1), entry(1, 1), changed, entry(3, 1)];
        assert_eq!(membership(&journal, Mark::ZERO), (2, 5));
        assert_eq!(
            membership(&[&journal[..], &[entry(2, 1)]].concat(), Mark::ZERO),
            (0, 3),
            "an overwritten membership should not count"
        );
        let journal = [&journal[..], &[Record::Compacted(start(5))]].concat();
        assert_eq!(membership(&journal, mark(2, 1)), (2, 5));
        assert_eq!(membership(&[state(1), Record::Reset(start(4)), entry(3, 1)], mark(2, 1)), (2, 4));
        let installing = Record::Installing { mark: mark(9, 1), membership: of(7) };
        let journal = [&journal[..], &[installing]].concat();
        assert_eq!(
            membership(&journal, mark(2, 1)),
            (2, 5),
            "an unfinished installation should not change the membership"
        );
        assert_eq!(
            membership(&journal, mark(9, 1)),
            (9, 7),
            "a finished installation should set the membership even if its reset record was lost"
        );
    }
}
