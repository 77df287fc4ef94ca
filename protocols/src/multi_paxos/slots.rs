//! The in-memory slots of the log. They start after a mark that the service's durable state includes. Each holds the
//! value that this replica last accepted, or knows to be decided.
//!
//! Invariants:
//! - A slot's ballot never decreases, except when the decided value replaces another.
//! - A value known to be decided is never replaced. Its ballot is at or above one that decided it, so a proposer may
//!   treat it as accepted.

use std::collections::VecDeque;

use contract::{Entry, Index, Mark};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Slot {
    /// The value, under the ballot in which it was accepted, or is known to be decided.
    pub(super) entry: Entry,
    /// Known to be decided.
    pub(super) chosen: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SlotLog {
    start: Mark,
    slots: VecDeque<Option<Slot>>,
}

impl SlotLog {
    pub(super) fn after(start: Mark) -> Self {
        Self { start, slots: VecDeque::new() }
    }

    /// The mark before the first slot.
    pub(super) fn start(&self) -> Mark {
        self.start
    }

    /// The mark of the last occupied slot, or the log's start if there is none.
    pub(super) fn last(&self) -> Mark {
        self.slots
            .back()
            .map_or(self.start, |slot| slot.as_ref().expect("the last slot must hold a value").entry.mark)
    }

    fn offset(&self, index: Index) -> Option<usize> {
        index.0.checked_sub(self.start.index.0 + 1).map(|offset| offset as usize)
    }

    /// A slot's content. `None` at or before the log's start.
    pub(super) fn get(&self, index: Index) -> Option<&Slot> {
        self.slots.get(self.offset(index)?)?.as_ref()
    }

    pub(super) fn is_chosen(&self, index: Index) -> bool {
        index <= self.start.index || self.get(index).is_some_and(|slot| slot.chosen)
    }

    fn put(&mut self, slot: Slot) {
        let offset = self.offset(slot.entry.mark.index).expect("cannot write to a compacted slot");
        if self.slots.len() <= offset {
            self.slots.resize(offset + 1, None);
        }
        self.slots[offset] = Some(slot);
    }

    /// Accepts a value in the ballot that it carries.
    pub(super) fn accept(&mut self, entry: Entry) {
        let mut chosen = false;
        if let Some(held) = self.get(entry.mark.index) {
            assert!(!held.chosen || held.entry.payload == entry.payload, "a decided value must not change");
            assert!(held.entry.mark.epoch <= entry.mark.epoch, "a slot's accepted ballot must not decrease");
            chosen = held.chosen;
        }
        self.put(Slot { entry, chosen });
    }

    /// Marks a slot's value as decided.
    pub(super) fn choose(&mut self, index: Index) {
        let offset = self.offset(index).expect("cannot decide a compacted slot");
        self.slots[offset].as_mut().expect("cannot decide an empty slot").chosen = true;
    }

    /// Learns a decided value, and returns whether it must be written. A value accepted in that ballot or a higher one
    /// is the same value, and needs no write (Paxos Made Simple, §2.2, P2).
    pub(super) fn learn(&mut self, entry: Entry) -> bool {
        let held = self.get(entry.mark.index);
        if held.is_some_and(|held| held.entry.mark.epoch >= entry.mark.epoch || held.chosen) {
            assert_eq!(
                held.map(|held| &held.entry.payload),
                Some(&entry.payload),
                "a decided value must not change"
            );
            self.choose(entry.mark.index);
            return false;
        }
        self.put(Slot { entry, chosen: true });
        true
    }

    /// The occupied slots from `from` on, in order.
    pub(super) fn from(&self, from: Index) -> impl Iterator<Item = &Slot> {
        let offset = self.offset(from).unwrap_or(0).min(self.slots.len());
        self.slots.range(offset..).flatten()
    }

    /// The entries after `after` up to `to`. All must be present.
    pub(super) fn between(&self, after: Index, to: Index) -> Vec<Entry> {
        assert!(
            after >= self.start.index && after <= to,
            "the slot range is reversed or starts in compacted slots"
        );
        let entries: Vec<Entry> =
            self.from(after.next()).map(|slot| slot.entry.clone()).take((to.0 - after.0) as usize).collect();
        assert_eq!(entries.len() as u64, to.0 - after.0, "a decided slot is missing from the range");
        assert!(
            entries.last().is_none_or(|last| last.mark.index == to),
            "the range of decided slots has a gap"
        );
        entries
    }

    /// Drops the slots up to `mark`, which the service has durably applied.
    pub(super) fn start_after(&mut self, mark: Mark) {
        assert!(mark.index > self.start.index, "the log's start must move forward");
        let dropped = ((mark.index.0 - self.start.index.0) as usize).min(self.slots.len());
        self.slots.drain(..dropped);
        while self.slots.back().is_some_and(Option::is_none) {
            self.slots.pop_back();
        }
        self.start = mark;
    }
}

#[cfg(test)]
mod tests {
    use contract::{Epoch, Payload};

    use super::*;

    fn entry(index: u64, epoch: u64, value: &str) -> Entry {
        let command = contract::Command { proposed_at: contract::Time::ZERO, data: value.into() };
        Entry { mark: Mark { epoch: Epoch(epoch), index: Index(index) }, payload: Payload::Command(command) }
    }

    #[test]
    fn slots_can_be_filled_out_of_order() {
        let mut slots = SlotLog::after(Mark::ZERO);
        slots.accept(entry(3, 1, "c"));
        slots.accept(entry(1, 1, "a"));
        assert_eq!(slots.last(), Mark { epoch: Epoch(1), index: Index(3) });
        assert_eq!(slots.from(Index(2)).count(), 1, "slot 2 should still be empty");
        slots.accept(entry(2, 2, "b"));
        assert_eq!(slots.between(Index(1), Index(3)).len(), 2);
    }

    #[test]
    fn compaction_keeps_slots_after_the_snapshot() {
        let mut slots = SlotLog::after(Mark::ZERO);
        slots.accept(entry(2, 1, "b"));
        slots.accept(entry(5, 1, "e"));
        let mark = |index| Mark { epoch: Epoch(1), index: Index(index) };
        slots.start_after(mark(3));
        assert!(slots.is_chosen(Index(2)) && slots.get(Index(2)).is_none());
        assert_eq!(slots.get(Index(5)).map(|slot| slot.entry.mark), Some(mark(5)));
        slots.start_after(mark(9));
        assert_eq!(slots.last(), mark(9));
        slots.accept(entry(10, 1, "j"));
        assert_eq!(slots.last(), mark(10));
    }

    #[test]
    fn decided_value_replaces_a_value_accepted_in_a_lower_ballot() {
        let mut slots = SlotLog::after(Mark::ZERO);
        slots.accept(entry(1, 2, "x"));
        assert!(slots.learn(entry(1, 3, "a")), "learning a different value should need a write");
        assert!(slots.is_chosen(Index(1)));
        slots.accept(entry(2, 3, "b"));
        assert!(
            !slots.learn(entry(2, 2, "b")),
            "learning a value already accepted in a higher ballot should need no journal write"
        );
        assert_eq!(slots.get(Index(2)).map(|slot| slot.entry.mark.epoch), Some(Epoch(3)));
        slots.accept(entry(3, 1, "c"));
        assert!(
            slots.learn(entry(3, 2, "c")),
            "learning a value accepted in a lower ballot should need a journal write"
        );
    }

    #[test]
    #[should_panic(expected = "a decided value must not change")]
    fn learning_a_conflicting_decision_panics() {
        let mut slots = SlotLog::after(Mark::ZERO);
        slots.learn(entry(1, 1, "a"));
        slots.learn(entry(1, 2, "b"));
    }
}
