//! A server's in-memory history. It starts after a mark that the service's durable state includes. It tracks its
//! durable prefix, because only durable entries may be acknowledged. It also tracks the membership as of each entry.
//!
//! Invariants:
//! - Indices have no gaps; epochs never fall along the history.
//! - An index is durable once the write of *its current entry* is. A write covers only the entries that have not been
//!   truncated since.
//! - Only the last membership can be uncommitted, because a leader proposes one at a time.

use std::collections::VecDeque;

use contract::{Entry, Epoch, Index, Mark, Membership, Payload, Token};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Log {
    start: Mark,
    entries: VecDeque<Entry>,
    durable: Index,
    /// Writes in flight, oldest first, each with the last index that it makes durable.
    writes: VecDeque<(Token, Index)>,
    /// Each membership and the index at which it takes effect, oldest first. The first is that of the start.
    memberships: Vec<(Index, Membership)>,
}

impl Log {
    /// A log recovered from the journal, and so fully durable.
    pub(super) fn recovered(start: Mark, membership: Membership, entries: Vec<Entry>) -> Self {
        let durable = Index(start.index.0 + entries.len() as u64);
        let memberships = vec![(start.index, membership)];
        let mut log = Self { start, entries: VecDeque::new(), durable, writes: VecDeque::new(), memberships };
        for entry in entries {
            log.add(entry);
        }
        log
    }

    /// The mark before the first entry.
    pub(super) fn start(&self) -> Mark {
        self.start
    }

    pub(super) fn last(&self) -> Mark {
        self.entries.back().map_or(self.start, |entry| entry.mark)
    }

    /// The last durable index.
    pub(super) fn durable(&self) -> Index {
        self.durable
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    fn position(&self, index: Index) -> Option<usize> {
        index.0.checked_sub(self.start.index.0 + 1).map(|position| position as usize)
    }

    /// The epoch at an index, or `None` before the start or after the last entry.
    fn epoch_at(&self, index: Index) -> Option<Epoch> {
        match self.position(index) {
            Some(position) => self.entries.get(position).map(|entry| entry.mark.epoch),
            None => (index == self.start.index).then_some(self.start.epoch),
        }
    }

    /// The mark at an index that the log holds.
    pub(super) fn mark_at(&self, index: Index) -> Mark {
        let epoch = self.epoch_at(index).expect("the index should be within the log");
        Mark { epoch, index }
    }

    /// Whether the log holds the transaction of a mark, and with it all before.
    pub(super) fn holds(&self, mark: Mark) -> bool {
        self.epoch_at(mark.index) == Some(mark.epoch)
    }

    /// The last entry shared with a history that ends in `last`, or `None` if that is before the start. It is the last
    /// entry whose epoch and index are both no higher; the `zab` module's documentation explains why.
    pub(super) fn agreement(&self, last: Mark) -> Option<Mark> {
        if last.index < self.start.index || last.epoch < self.start.epoch {
            return None;
        }
        let below = self.entries.partition_point(|entry| entry.mark.epoch <= last.epoch);
        let agreed = below.min((last.index.0 - self.start.index.0) as usize);
        Some(agreed.checked_sub(1).map_or(self.start, |position| self.entries[position].mark))
    }

    /// The entries after `after` up to `to`.
    pub(super) fn between(&self, after: Index, to: Index) -> Vec<Entry> {
        assert!(after >= self.start.index, "index {after} is before the start of the log");
        assert!(after <= to && to <= self.last().index, "the range is reversed or ends past the log");
        let position = |index: Index| (index.0 - self.start.index.0) as usize;
        self.entries.range(position(after)..position(to)).cloned().collect()
    }

    fn add(&mut self, entry: Entry) {
        assert_eq!(entry.mark.index, self.last().index.next(), "log indices must be consecutive");
        assert!(entry.mark.epoch >= self.last().epoch, "epochs must not decrease along the log");
        if let Payload::Membership(membership) = &entry.payload {
            self.memberships.push((entry.mark.index, membership.clone()));
        }
        self.entries.push_back(entry);
    }

    /// Appends an entry. `token` identifies its write.
    pub(super) fn append(&mut self, entry: Entry, token: Token) {
        let index = entry.mark.index;
        self.add(entry);
        match self.writes.back_mut() {
            Some((last, covers)) if *last == token => *covers = index,
            back => {
                assert!(back.is_none_or(|(last, _)| *last < token), "write tokens must increase");
                self.writes.push_back((token, index));
            }
        }
    }

    /// Removes the entries after `last`.
    pub(super) fn truncate(&mut self, last: Index) {
        assert!(last >= self.start.index, "cannot truncate before the start of the log");
        assert!(last < self.last().index, "a truncation must remove at least one entry");
        self.entries.truncate((last.0 - self.start.index.0) as usize);
        self.durable = self.durable.min(last);
        // Writes in flight may still contain the truncated entries. Shorten their ranges, so that their completion does
        // not mark new entries at those indices as durable.
        for (_, covers) in &mut self.writes {
            *covers = last.min(*covers);
        }
        self.memberships.retain(|(index, _)| *index <= last);
    }

    /// A write became durable, and so did every one before it.
    pub(super) fn on_durable(&mut self, token: Token) {
        while let Some((first, covers)) = self.writes.front().copied()
            && first <= token
        {
            self.durable = self.durable.max(covers);
            self.writes.pop_front();
        }
        assert!(self.durable <= self.last().index, "the durable index is past the end of the log");
    }

    /// Drops the entries up to `mark`, which the service durably includes.
    pub(super) fn compact(&mut self, mark: Mark) {
        assert!(mark.index > self.start.index, "a compaction must remove at least one entry");
        assert!(self.holds(mark), "the compaction point must be in the log");
        let membership = self.membership_at(mark.index).clone();
        self.entries.drain(..(mark.index.0 - self.start.index.0) as usize);
        self.memberships.retain(|(index, _)| *index > mark.index);
        self.memberships.insert(0, (mark.index, membership));
        self.start = mark;
        self.durable = self.durable.max(mark.index);
    }

    /// Empties the log after installing a snapshot up to `mark`.
    pub(super) fn reset(&mut self, mark: Mark, membership: Membership) {
        assert!(mark.index > self.start.index, "a snapshot must be past the start of the log");
        self.entries.clear();
        self.writes.clear();
        self.memberships = vec![(mark.index, membership)];
        self.start = mark;
        self.durable = mark.index;
    }

    /// The membership as of an index at or after the log's start.
    pub(super) fn membership_at(&self, index: Index) -> &Membership {
        let known = self.memberships.iter().rfind(|(from, _)| *from <= index);
        &known.expect("a membership must be known at the log's start index").1
    }

    /// The entry with a membership that is not known to be committed, if there is one.
    pub(super) fn pending_membership(&self, commit: Index) -> Option<Index> {
        self.memberships.last().map(|(from, _)| *from).filter(|from| *from > commit)
    }

    /// The first membership entry after `after` that is not durable.
    pub(super) fn volatile_membership(&self, after: Index) -> Option<Index> {
        let held = self.durable.max(after);
        self.memberships.iter().map(|(from, _)| *from).find(|from| *from > held)
    }

    /// The effective membership for a commit index. While a change is pending, the previous voters must agree too.
    pub(super) fn group(&self, commit: Index) -> Membership {
        let Some(pending) = self.pending_membership(commit) else {
            return self.membership_at(commit).clone();
        };
        let (old, new) = (self.membership_at(pending.prev()), self.membership_at(pending));
        let mut learners = &old.learners | &new.learners;
        learners.retain(|node| !old.votes(*node) && !new.votes(*node));
        Membership { outgoing: old.voters.clone(), learners, ..new.clone() }
    }
}

#[cfg(test)]
mod tests {
    use contract::NodeId;

    use super::*;

    fn entry(index: u64, epoch: u64) -> Entry {
        Entry { mark: Mark { epoch: Epoch(epoch), index: Index(index) }, payload: Payload::Noop }
    }

    fn nodes(numbers: &[u16]) -> Membership {
        Membership::of(numbers.iter().copied().map(NodeId::new))
    }

    fn log(epochs: &[u64]) -> Log {
        let entries = epochs.iter().zip(1..).map(|(epoch, index)| entry(index, *epoch)).collect();
        Log::recovered(Mark::ZERO, nodes(&[1, 2, 3]), entries)
    }

    #[test]
    fn replacement_entry_is_not_durable_until_its_own_write_completes() {
        let mut log = log(&[1, 1]);
        log.append(entry(3, 1), Token(1));
        log.append(entry(4, 1), Token(2));
        log.truncate(Index(2));
        log.append(entry(3, 2), Token(3));
        log.on_durable(Token(2));
        assert_eq!(
            log.durable(),
            Index(2),
            "writes of truncated entries must not make their replacements durable"
        );
        log.on_durable(Token(3));
        assert_eq!(log.durable(), Index(3));
    }

    #[test]
    fn two_logs_match_up_to_the_end_of_their_last_common_epoch() {
        let log = log(&[1, 1, 3, 3, 5]);
        let agreement = |index, epoch| log.agreement(Mark { epoch: Epoch(epoch), index: Index(index) });
        let at = |index| Some(log.mark_at(Index(index)));
        assert_eq!(agreement(5, 5), at(5), "identical histories should agree up to their last entry");
        assert_eq!(
            agreement(9, 5),
            at(5),
            "a longer history in the same epoch should agree up to this log's last entry"
        );
        assert_eq!(
            agreement(4, 4),
            at(4),
            "a history ending in epoch 4, which this log lacks, should agree through epoch 3"
        );
        assert_eq!(
            agreement(4, 2),
            at(2),
            "a history ending in epoch 2, which this log lacks, should agree through epoch 1"
        );
        assert_eq!(agreement(1, 1), at(1), "a prefix of this log should agree up to the prefix's last entry");
        assert_eq!(agreement(0, 0), Some(Mark::ZERO));
    }

    #[test]
    fn no_common_entry_is_found_when_the_shared_prefix_was_compacted() {
        let mut log = log(&[1, 2, 2]);
        log.compact(log.mark_at(Index(2)));
        assert_eq!(log.agreement(Mark { epoch: Epoch(2), index: Index(1) }), None);
        assert_eq!(log.agreement(Mark { epoch: Epoch(1), index: Index(9) }), None);
        assert_eq!(log.agreement(log.mark_at(Index(2))), Some(log.start()));
    }

    #[test]
    fn joint_membership_ends_when_the_change_commits_or_is_truncated() {
        let mut log = log(&[1]);
        let change = Entry { payload: Payload::Membership(nodes(&[2, 3, 4])), ..entry(2, 1) };
        log.append(change, Token(1));
        let both = Membership { outgoing: nodes(&[1, 2, 3]).voters, ..nodes(&[2, 3, 4]) };
        assert_eq!(log.group(Index(1)), both);
        assert_eq!(log.group(Index(2)), nodes(&[2, 3, 4]));
        assert_eq!(log.volatile_membership(Index(1)), Some(Index(2)));
        log.on_durable(Token(1));
        assert_eq!(log.volatile_membership(Index(1)), None);
        let mut compacted = log.clone();
        compacted.compact(log.mark_at(Index(2)));
        assert_eq!(
            compacted.group(Index(2)),
            nodes(&[2, 3, 4]),
            "the membership should survive compaction of its entry"
        );
        log.truncate(Index(1));
        assert_eq!(log.group(Index(1)), nodes(&[1, 2, 3]));
    }
}
