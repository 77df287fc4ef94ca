//! Journal records, and recovery from them at startup.

use std::collections::BTreeMap;
use std::fmt;

use contract::{Entry, Epoch, Index, JournalRecord, Mark, Membership};
use serde::{Deserialize, Serialize};

use super::config::Config;
use super::slots::SlotLog;

/// A record of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The acceptor rejects all lower ballots.
    Promise {
        /// The ballot.
        ballot: Epoch,
    },
    /// An entry was accepted in the ballot and the slot of its mark.
    Accepted(Entry),
    /// An entry was learnt to be decided.
    Chosen(Entry),
    /// Every slot up to this one is decided. Its latest record holds the decision.
    Decided {
        /// The last decided slot.
        upto: Index,
    },
    /// A snapshot is about to be installed. At startup, it was installed if the service's state includes `mark`.
    Snapshot {
        /// The snapshot's last entry.
        mark: Mark,
        /// The membership as of the snapshot.
        config: Config,
    },
    /// The log starts after `mark`. The service's durable state includes all slots up to it.
    Compacted {
        /// The last compacted slot.
        mark: Mark,
        /// The membership as of that slot.
        config: Config,
    },
}

impl JournalRecord for Record {
    fn entry(&self) -> Option<&Entry> {
        match self {
            Self::Accepted(entry) | Self::Chosen(entry) => Some(entry),
            Self::Promise { .. } | Self::Decided { .. } | Self::Snapshot { .. } | Self::Compacted { .. } => {
                None
            }
        }
    }

    fn log_start(&self) -> Option<Mark> {
        match self {
            Self::Compacted { mark, .. } => Some(*mark),
            Self::Promise { .. }
            | Self::Accepted(_)
            | Self::Chosen(_)
            | Self::Decided { .. }
            | Self::Snapshot { .. } => None,
        }
    }

    fn is_hard_state(&self) -> bool {
        matches!(self, Self::Promise { .. })
    }

    fn promised(&self) -> Option<Epoch> {
        match self {
            Self::Promise { ballot } => Some(*ballot),
            _ => None,
        }
    }

    fn accepted(&self) -> Option<Mark> {
        match self {
            Self::Accepted(entry) => Some(entry.mark),
            _ => None,
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Promise { ballot } => write!(f, "promise {ballot}"),
            Self::Accepted(entry) => write!(f, "accepted {}", entry.mark),
            Self::Chosen(entry) => write!(f, "chosen {}", entry.mark),
            Self::Decided { upto } => write!(f, "decided up to {upto}"),
            Self::Snapshot { mark, config } => write!(f, "snapshot {mark} of {config}"),
            Self::Compacted { mark, config } => write!(f, "compacted {mark} of {config}"),
        }
    }
}

/// The state recovered from the journal and the service's durable state.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RecoveredState {
    pub(super) promised: Epoch,
    pub(super) slots: SlotLog,
    /// The commit index.
    pub(super) commit: Index,
    /// The membership as of the log's start.
    pub(super) base: Config,
    /// The membership as of `commit`.
    pub(super) config: Config,
    /// The log's start differs from the journal's, and must be written again.
    pub(super) start_moved: bool,
}

/// Replays a journal whose oldest segments may be purged, and reconciles it with the service's state.
pub(super) fn fold(records: Vec<Record>, applied: Mark, founders: &Membership) -> RecoveredState {
    let mut promised = Epoch::ZERO;
    let mut decided = Index::ZERO;
    let (mut start, mut base) = (Mark::ZERO, Config::founding(founders.clone()));
    let mut held = BTreeMap::new();
    for record in records {
        match record {
            Record::Promise { ballot } => {
                assert!(
                    ballot >= promised,
                    "the journal's promised ballot decreases from {promised} to {ballot}"
                );
                promised = ballot;
            }
            Record::Accepted(entry) => {
                // Accepting in a ballot implies promising it.
                promised = entry.mark.epoch.max(promised);
                held.insert(entry.mark.index, entry);
            }
            Record::Chosen(entry) => {
                // Treat a decided entry's ballot as promised. A quorum has accepted that ballot, so no lower ballot can
                // succeed.
                promised = entry.mark.epoch.max(promised);
                held.insert(entry.mark.index, entry);
            }
            Record::Decided { upto } => decided = upto.max(decided),
            // The service's applied index is below this snapshot, so the installation never finished. Ignore the
            // record.
            Record::Snapshot { mark, .. } if mark.index > applied.index => {}
            Record::Snapshot { mark, config } | Record::Compacted { mark, config } => {
                assert!(
                    mark.index <= applied.index,
                    "the service lost compacted slots: the log starts after {mark}, but the service is at {applied}"
                );
                if mark.index >= start.index {
                    (start, base) = (mark, config);
                }
            }
        }
    }
    // Finds the end of the gapless run of decided slots after `from`.
    let decided_after = |from: Index| {
        let known = held.range(from.next()..=decided.max(from.next()));
        let known =
            known.zip(from.0 + 1..).take_while(|((slot, _), offset)| slot.0 == *offset && **slot <= decided);
        Index(from.0 + known.count() as u64)
    };
    let apply_memberships = |config: &mut Config, after: Index, upto: Index| {
        let slots = held.range(after.next()..).take_while(|(slot, _)| **slot <= upto);
        slots.for_each(|(_, entry)| config.apply(entry));
    };
    let mut commit = decided_after(start.index);
    let start_moved = applied.index > commit;
    if start_moved {
        // The service applied slots that the journal has not recorded as decided. The journal may hold stale values for
        // those slots, so start the log after the last applied slot. No membership change is lost, because each change
        // is journaled before it is applied.
        apply_memberships(&mut base, start.index, decided.min(applied.index));
        (start, commit) = (applied, decided_after(applied.index));
    }
    promised = start.epoch.max(promised);
    let mut config = base.clone();
    apply_memberships(&mut config, start.index, commit);
    let mut slots = SlotLog::after(start);
    for (index, entry) in held.split_off(&start.index.next()) {
        slots.accept(entry);
        if index <= commit {
            slots.choose(index);
        }
    }
    RecoveredState { promised, slots, commit, base, config, start_moved }
}

#[cfg(test)]
mod tests {
    use contract::{NodeId, Payload};

    use super::*;

    fn mark(index: u64, epoch: u64) -> Mark {
        Mark { epoch: Epoch(epoch), index: Index(index) }
    }

    fn accepted(index: u64, epoch: u64) -> Record {
        Record::Accepted(Entry { mark: mark(index, epoch), payload: Payload::Noop })
    }

    fn members(nodes: &[u16]) -> Membership {
        Membership::of(nodes.iter().copied().map(NodeId))
    }

    fn config(since: u64, nodes: &[u16]) -> Config {
        Config { since: Index(since), members: members(nodes) }
    }

    fn recover(records: &[Record], applied: Mark) -> RecoveredState {
        fold(records.to_vec(), applied, &members(&[1, 2, 3]))
    }

    #[test]
    fn recovery_raises_the_promised_ballot_to_the_highest_accepted_ballot() {
        let journal = [Record::Promise { ballot: Epoch(3) }, accepted(1, 5)];
        assert_eq!(recover(&journal, Mark::ZERO).promised, Epoch(5));
        let journal = [accepted(1, 5), Record::Promise { ballot: Epoch(8) }];
        assert_eq!(recover(&journal, Mark::ZERO).promised, Epoch(8));
    }

    #[test]
    fn recovery_does_not_commit_accepted_but_undecided_slots() {
        let journal = [accepted(1, 2), accepted(2, 2), Record::Decided { upto: Index(1) }, accepted(4, 2)];
        let found = recover(&journal, Mark::ZERO);
        assert_eq!((found.commit, found.slots.last(), found.start_moved), (Index(1), mark(4, 2), false));
        assert!(found.slots.is_chosen(Index(1)) && !found.slots.is_chosen(Index(2)));
    }

    #[test]
    fn recovery_advances_log_start_when_the_service_is_ahead_of_the_journal() {
        let journal = [accepted(1, 2), accepted(2, 2), Record::Decided { upto: Index(1) }, accepted(4, 2)];
        let found = recover(&journal, mark(2, 3));
        assert_eq!((found.commit, found.slots.start(), found.start_moved), (Index(2), mark(2, 3), true));
        assert_eq!(found.slots.last(), mark(4, 2), "slots accepted after the applied slot should survive");
    }

    #[test]
    fn recovery_ignores_a_snapshot_whose_installation_did_not_finish() {
        let snapshot = Record::Snapshot { mark: mark(9, 3), config: config(7, &[1, 4]) };
        let journal = [accepted(1, 2), Record::Decided { upto: Index(1) }, accepted(12, 3), snapshot];
        let before = recover(&journal, mark(1, 2));
        assert_eq!((before.commit, before.config), (Index(1), config(0, &[1, 2, 3])));
        let after = recover(&journal, mark(9, 3));
        assert_eq!((after.commit, after.config, after.start_moved), (Index(9), config(7, &[1, 4]), false));
        assert_eq!(after.slots.last(), mark(12, 3));
    }

    #[test]
    fn recovery_handles_a_purged_journal_prefix() {
        let compacted = |index| Record::Compacted { mark: mark(index, 2), config: config(0, &[1, 2, 3]) };
        let change = Entry { mark: mark(8, 2), payload: Payload::Membership(members(&[4])) };
        let journal =
            [accepted(7, 2), compacted(6), Record::Accepted(change), Record::Decided { upto: Index(8) }];
        let found = recover(&journal, mark(7, 2));
        assert_eq!((found.slots.start(), found.commit), (mark(6, 2), Index(8)));
        assert_eq!((found.base, found.config), (config(0, &[1, 2, 3]), config(8, &[4])));
    }

    #[test]
    #[should_panic(expected = "the service lost compacted slots")]
    fn recovery_panics_if_applied_state_is_older_than_the_compacted_log() {
        recover(&[Record::Compacted { mark: mark(5, 1), config: config(0, &[1]) }], mark(4, 1));
    }
}
