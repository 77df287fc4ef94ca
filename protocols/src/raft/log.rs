//! The in-memory log. It starts after a mark that the service's durable state includes (§7). It tracks its durable
//! prefix, because only durable entries may be acknowledged (§5, Fig. 2). It also tracks the membership, which is that
//! of its last membership entry, committed or not (§6).
//!
//! Invariants:
//! - Indices have no gaps, and terms never decrease along the log.
//! - There is always a membership. The one at the log's start comes from before the log or from a snapshot.
//! - An index is durable once the write of *its current entry* is. A write covers only the entries that have not been
//!   replaced since.

use std::collections::VecDeque;
use std::sync::Arc;

use contract::{Bugs, Entry, Epoch, Index, Mark, Membership, NodeId, Payload, Token, WireSize};

use super::bugs;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Log {
    start: Mark,
    entries: VecDeque<Entry>,
    /// The mark of the last entry, or `start`. Each event asks for it several times.
    last: Mark,
    durable: Index,
    /// Writes in flight, oldest first, each with the last index that it makes durable.
    writes: VecDeque<(Token, Index)>,
    /// Each membership and the index at which it takes effect. The first is that of the log's start.
    memberships: Vec<(Index, Arc<Membership>)>,
    /// Whether the next write changes the memberships. `membership_write` is the latest such write in flight.
    membership_changed: bool,
    membership_write: Option<Token>,
}

impl Log {
    /// A log recovered from the journal, and so fully durable. `membership` is that of its start.
    pub(super) fn recovered(start: Mark, membership: Arc<Membership>, entries: Vec<Entry>) -> Self {
        let durable = Index(start.index.0 + entries.len() as u64);
        let mut memberships = vec![(start.index, membership)];
        let mut before = start;
        for entry in &entries {
            assert_eq!(entry.mark.index, before.index.next(), "log indices must be consecutive");
            assert!(entry.mark.epoch >= before.epoch, "terms must not decrease along the log");
            note_membership(&mut memberships, entry);
            before = entry.mark;
        }
        Self {
            start,
            entries: entries.into(),
            last: before,
            durable,
            writes: VecDeque::new(),
            memberships,
            membership_changed: false,
            membership_write: None,
        }
    }

    /// The mark before the first entry.
    pub(super) fn start(&self) -> Mark {
        self.start
    }

    pub(super) fn last(&self) -> Mark {
        self.last
    }

    /// The last durable index.
    pub(super) fn durable(&self) -> Index {
        self.durable
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    /// The latest membership, committed or not.
    pub(super) fn membership(&self) -> &Arc<Membership> {
        &self.memberships.last().expect("the log must always have a membership").1
    }

    /// The index at which the current membership took effect.
    pub(super) fn membership_index(&self) -> Index {
        self.memberships.last().expect("the log must always have a membership").0
    }

    /// The membership as of an index at or after the log's start.
    pub(super) fn membership_at(&self, index: Index) -> &Arc<Membership> {
        let held = self.memberships.iter().rfind(|(from, _)| *from <= index);
        &held.expect("membership requested for a compacted log index").1
    }

    /// The last index up to `commit` that the service may apply. The service may run ahead of the journal, but not
    /// while a membership write is in flight: a crash must not lose that membership.
    pub(super) fn apply_limit(&self, commit: Index) -> Index {
        if self.membership_write.is_some() { commit.min(self.durable) } else { commit }
    }

    /// Whether a node votes by the membership as of an index, or by any later one.
    pub(super) fn votes_since(&self, index: Index, node: NodeId) -> bool {
        let later = self.memberships.iter().rposition(|(from, _)| *from <= index).unwrap_or(0);
        self.memberships[later..].iter().any(|(_, membership)| membership.votes(node))
    }

    fn offset(&self, index: Index) -> Option<usize> {
        index.0.checked_sub(self.start.index.0 + 1).map(|offset| offset as usize)
    }

    /// The epoch at an index, or `None` before the start or after the last entry.
    pub(super) fn epoch_at(&self, index: Index) -> Option<Epoch> {
        match self.offset(index) {
            Some(offset) => self.entries.get(offset).map(|entry| entry.mark.epoch),
            // The log remembers the term of the last compacted entry, for the next append's consistency check (§7).
            None => (index == self.start.index).then_some(self.start.epoch),
        }
    }

    /// The mark at an index that the log holds.
    pub(super) fn mark_at(&self, index: Index) -> Mark {
        let epoch = self.epoch_at(index).expect("term requested for an index outside the log");
        Mark { epoch, index }
    }

    /// Whether this log agrees with another up to `mark` (the Log Matching Property, §5.3).
    pub(super) fn holds(&self, mark: Mark) -> bool {
        self.epoch_at(mark.index) == Some(mark.epoch)
    }

    /// The last mark at or before `mark` where a log that ends in `mark` may match this one. Epochs never decrease, so
    /// later entries cannot match. `None` if that is before the log's start.
    pub(super) fn match_point(&self, mark: Mark) -> Option<Mark> {
        if mark.index < self.start.index || mark.epoch < self.start.epoch {
            return None;
        }
        let held = self.entries.len().min((mark.index.0 - self.start.index.0) as usize);
        // Terms never decrease along the log, so a binary search finds the last entry whose term is at most
        // `mark.epoch`.
        let (mut low, mut high) = (0, held);
        while low < high {
            let middle = (low + high) / 2;
            if self.entries[middle].mark.epoch <= mark.epoch {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        let agreed = low.checked_sub(1).map_or(self.start, |offset| self.entries[offset].mark);
        assert!(
            agreed.index <= mark.index && agreed.epoch <= mark.epoch,
            "the match point must not have a higher index or term than the other log's entry"
        );
        Some(agreed)
    }

    /// Up to `most` entries starting at `from`, and their size. Only a single entry may exceed `most_bytes`.
    pub(super) fn batch(&self, from: Index, most: usize, most_bytes: u64) -> (Vec<Entry>, u64) {
        let offset = self.offset(from).expect("cannot send compacted entries");
        assert!(offset <= self.entries.len(), "the batch starts past the end of the log");
        let (mut count, mut bytes) = (0, 0);
        for entry in self.entries.range(offset..).take(most) {
            let more = entry.wire_size() as u64;
            // Always take the first entry. Otherwise an oversized entry would block replication.
            if count > 0 && bytes + more > most_bytes {
                break;
            }
            (count, bytes) = (count + 1, bytes + more);
        }
        (self.entries.range(offset..offset + count).cloned().collect(), bytes)
    }

    /// The entries after `after` up to `to`.
    pub(super) fn between(&self, after: Index, to: Index) -> Vec<Entry> {
        self.range(after, to).cloned().collect()
    }

    /// The wire size of the entries after `after` up to `to`.
    pub(super) fn bytes_between(&self, after: Index, to: Index) -> u64 {
        self.range(after, to).map(|entry| entry.wire_size() as u64).sum()
    }

    fn range(&self, after: Index, to: Index) -> impl Iterator<Item = &Entry> {
        assert!(
            after >= self.start.index && to <= self.last().index,
            "the requested range is outside the log"
        );
        let offset = |index: Index| (index.0 - self.start.index.0) as usize;
        self.entries.range(offset(after)..offset(to))
    }

    /// Appends an entry. `token` identifies its write.
    pub(super) fn append(&mut self, entry: Entry, token: Token) {
        assert_eq!(entry.mark.index, self.last().index.next(), "log indices must be consecutive");
        assert!(entry.mark.epoch >= self.last().epoch, "terms must not decrease along the log");
        match self.writes.back_mut() {
            // Consecutive entries can share one journal write. Extend that write's range to include this entry.
            Some((last, covers)) if *last == token => *covers = entry.mark.index,
            back => {
                assert!(back.is_none_or(|(last, _)| *last < token), "write tokens must increase");
                self.writes.push_back((token, entry.mark.index));
            }
        }
        // Remember this write if it changes the membership on disk. It does so by adding a membership entry, or by
        // overwriting a truncated one.
        self.membership_changed |= note_membership(&mut self.memberships, &entry);
        if std::mem::take(&mut self.membership_changed) {
            self.membership_write = Some(token);
        }
        self.last = entry.mark;
        self.entries.push_back(entry);
    }

    /// Removes the entries after `last`.
    pub(super) fn truncate(&mut self, last: Index, bugs: Bugs) {
        assert!(last >= self.start.index, "cannot truncate compacted entries");
        assert!(last < self.last().index, "a truncation must remove at least one entry");
        self.entries.truncate((last.0 - self.start.index.0) as usize);
        self.last = self.entries.back().map_or(self.start, |entry| entry.mark);
        self.durable = bugs::durable_after_truncation(bugs, self.durable.min(last), self.durable);
        // Truncating a membership entry restores the previous membership (dissertation §4.1).
        self.membership_changed |= self.membership_index() > last;
        self.memberships.retain(|(from, _)| *from <= last || bugs::keeps_truncated_membership(bugs));
        // Writes in flight may still contain the truncated entries. Shorten their ranges, so that their completion does
        // not mark new entries at those indices as durable.
        for (_, covers) in &mut self.writes {
            *covers = last.min(*covers);
        }
    }

    /// Marks the writes up to `token` as durable. Returns whether the durable prefix grew.
    pub(super) fn on_durable(&mut self, token: Token) -> bool {
        let before = self.durable;
        // Writes become durable in order, so `token` covers every earlier write.
        while let Some((first, covers)) = self.writes.front().copied()
            && first <= token
        {
            self.durable = self.durable.max(covers);
            self.writes.pop_front();
        }
        self.membership_write = self.membership_write.filter(|membership_write| *membership_write > token);
        assert!(self.durable <= self.last().index, "the durable index is past the end of the log");
        self.durable > before
    }

    /// The write that makes the log durable up to `index`, or `None` if it already is.
    pub(super) fn write_of(&self, index: Index) -> Option<Token> {
        if index <= self.durable {
            return None;
        }
        let write = self.writes.iter().find(|(_, covers)| *covers >= index);
        Some(write.expect("a non-durable entry must have a write in flight").0)
    }

    /// Drops the entries up to `mark`, which the service has durably applied or does not need.
    pub(super) fn compact(&mut self, mark: Mark) {
        assert!(mark.index > self.start.index, "a compaction must remove at least one entry");
        assert!(self.holds(mark), "the compaction point must be in the log");
        self.entries.drain(..(mark.index.0 - self.start.index.0) as usize);
        // Keep the membership that applies at `mark`, even though compaction drops the entry that introduced it.
        let outdated = self.memberships.iter().rposition(|(from, _)| *from <= mark.index);
        self.memberships.drain(..outdated.expect("a membership must be known at the log's start index"));
        self.memberships[0].0 = mark.index;
        self.start = mark;
        // The compacted entries are in the service's durable state, so count them as durable even if their journal
        // writes are still in flight.
        self.durable = self.durable.max(mark.index);
    }

    /// Empties the log after installing a snapshot with this mark and membership.
    pub(super) fn reset(&mut self, mark: Mark, membership: Arc<Membership>) {
        assert!(mark.index > self.start.index, "a snapshot must move the log's start forward");
        self.entries.clear();
        // Writes in flight hold discarded entries, so they must not advance the durable index.
        self.writes.clear();
        (self.membership_changed, self.membership_write) = (false, None);
        self.memberships = vec![(mark.index, membership)];
        (self.start, self.last) = (mark, mark);
        self.durable = mark.index;
    }
}

/// Records the entry's membership, and returns whether it has one.
fn note_membership(memberships: &mut Vec<(Index, Arc<Membership>)>, entry: &Entry) -> bool {
    let Payload::Membership(membership) = &entry.payload else { return false };
    memberships.push((entry.mark.index, Arc::new(membership.clone())));
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(nodes: u16) -> Membership {
        Membership::of((1..=nodes).map(NodeId))
    }

    fn entry(index: u64, epoch: u64) -> Entry {
        Entry { mark: Mark { epoch: Epoch(epoch), index: Index(index) }, payload: Payload::Noop }
    }

    fn log(epochs: &[u64]) -> Log {
        let entries = epochs.iter().zip(1..).map(|(epoch, index)| entry(index, *epoch)).collect();
        Log::recovered(Mark::ZERO, Arc::new(of(3)), entries)
    }

    #[test]
    fn replacement_entry_is_not_durable_until_its_own_write_completes() {
        let mut log = log(&[1, 1]);
        log.append(entry(3, 1), Token(1));
        log.append(entry(4, 1), Token(2));
        log.truncate(Index(2), Bugs::NONE);
        log.append(entry(3, 2), Token(3));
        assert!(
            !log.on_durable(Token(2)),
            "writes of truncated entries should not advance the durable index"
        );
        assert_eq!(log.write_of(Index(3)), Some(Token(3)));
        assert!(log.on_durable(Token(3)));
        assert_eq!(log.durable(), Index(3));
    }

    #[test]
    fn match_point_skips_terms_that_the_other_log_lacks() {
        let log = log(&[1, 1, 3, 3, 5]);
        let match_point = |index, epoch| log.match_point(Mark { epoch: Epoch(epoch), index: Index(index) });
        assert_eq!(
            match_point(9, 5),
            Some(log.mark_at(Index(5))),
            "the match point should not pass this log's last entry"
        );
        assert_eq!(match_point(5, 4), Some(log.mark_at(Index(4))));
        assert_eq!(
            match_point(4, 2),
            Some(log.mark_at(Index(2))),
            "the match point should skip all of term 3"
        );
        assert_eq!(match_point(1, 1), Some(log.mark_at(Index(1))));
        assert_eq!(match_point(0, 0), Some(Mark::ZERO));
    }

    #[test]
    fn match_point_is_none_when_the_matching_entry_was_compacted() {
        let mut log = log(&[1, 2, 2]);
        log.compact(log.mark_at(Index(2)));
        assert_eq!(log.match_point(Mark { epoch: Epoch(2), index: Index(1) }), None);
        assert_eq!(log.match_point(Mark { epoch: Epoch(1), index: Index(9) }), None);
        assert_eq!(log.match_point(log.mark_at(Index(2))), Some(log.start()));
    }

    #[test]
    fn log_tracks_current_membership_across_appends_truncation_and_compaction() {
        let mut log = log(&[1]);
        assert_eq!(log.apply_limit(Index(1)), Index(1));
        for (index, nodes) in [(2, 4), (3, 5)] {
            log.append(Entry { payload: Payload::Membership(of(nodes)), ..entry(index, 1) }, Token(index));
        }
        log.append(entry(4, 1), Token(4));
        assert_eq!((**log.membership() == of(5), log.membership_index()), (true, Index(3)));
        log.on_durable(Token(2));
        assert_eq!(
            log.apply_limit(Index(4)),
            Index(2),
            "membership entry 3 should not be applied before it is durable"
        );
        log.on_durable(Token(4));
        assert_eq!(log.apply_limit(Index(4)), Index(4));
        log.truncate(Index(2), Bugs::NONE);
        assert_eq!((**log.membership() == of(4), log.membership_index()), (true, Index(2)));
        assert_eq!(**log.membership_at(Index(1)), of(3));
        log.append(entry(3, 2), Token(5));
        assert_eq!(
            log.apply_limit(Index(3)),
            Index(2),
            "the new entry 3 replaces a membership, so it should not be applied until durable"
        );
        log.append(entry(4, 2), Token(6));
        log.on_durable(Token(5));
        assert_eq!(log.apply_limit(Index(4)), Index(4));
        log.compact(log.mark_at(Index(3)));
        assert_eq!((**log.membership() == of(4), log.membership_index()), (true, Index(3)));
        log.reset(Mark { epoch: Epoch(3), index: Index(9) }, Arc::new(of(6)));
        assert_eq!((**log.membership() == of(6), log.membership_index()), (true, Index(9)));
    }

    #[test]
    fn append_batch_respects_size_limits_but_holds_at_least_one_entry() {
        let log = log(&[1, 1, 1]);
        let (one, all) = (entry(1, 1).wire_size() as u64, 3 * entry(1, 1).wire_size() as u64);
        let sizes = |most, bytes| {
            let (entries, sum) = log.batch(Index(1), most, bytes);
            (entries.len(), sum)
        };
        assert_eq!(sizes(9, u64::MAX), (3, all));
        assert_eq!(sizes(2, u64::MAX), (2, 2 * one));
        assert_eq!(sizes(9, all - 1), (2, 2 * one));
        assert_eq!(sizes(9, 1), (1, one), "an oversized entry should form its own batch");
    }
}
