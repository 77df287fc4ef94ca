//! The event queue, which holds all future events of a world.
//!
//! Events are ordered by time, then by a tie-break drawn from the seed, then by the order in which
//! they were put in. An event refers to its payload by a [`SlabTicket`].
//!
//! Sorting is lazy. Most events are a few milliseconds ahead, and wait on a timing wheel (Varghese and Lauck, SOSP'87)
//! in slots of a few microseconds. A slot is sorted when it is due. The few other events wait in a heap. So an event's
//! cost hardly depends on the queue's length.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use contract::Time;

use crate::slab::SlabTicket;

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum QueuedEventKind {
    Message,
    Timer,
    Sleep,
    Disk,
    Control,
    /// A stream's segment.
    Stream,
    /// An endpoint's gate opens; the ticket's slot is the endpoint.
    Gate,
    /// A swizzle's scheduled clog or release.
    Swizzle,
}

impl QueuedEventKind {
    const ALL: [Self; 8] = [
        Self::Message,
        Self::Timer,
        Self::Sleep,
        Self::Disk,
        Self::Control,
        Self::Stream,
        Self::Gate,
        Self::Swizzle,
    ];
}

/// It has two fields, so it moves in registers. A third would make the heap copy it in pieces that stall the processor.
#[derive(Clone, Copy, Debug)]
struct QueueEntry {
    /// From the top: 64 bits of time, the tie-break and the sequence number. A sequence number that wraps only changes the order
    /// of events whose time and tie-break are equal.
    key: u128,
    /// The packed ticket, with the topic in its free bits.
    what: u64,
}

impl QueueEntry {
    #[inline]
    fn time(&self) -> u64 {
        (self.key >> 64) as u64
    }
}

/// Reversed: the earliest entry is the greatest, as the heap wants it.
impl Ord for QueueEntry {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        other.key.cmp(&self.key)
    }
}

impl PartialOrd for QueueEntry {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for QueueEntry {
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key
    }
}

impl Eq for QueueEntry {}

/// The events that lie within the reach of a wheel, by slots of time. Within a slot they have no order yet.
#[derive(Debug)]
struct TimingWheel {
    /// For each slot, modulo their number: which of `buffers` holds its events, plus one; 0: it has none.
    slot_buffers: Box<[u16; TimingWheel::SLOTS]>,
    /// Which slots have events, one bit each, and which words of that are not 0.
    occupied: [u64; TimingWheel::SLOTS / 64],
    words: u64,
    /// Unused buffers are empty. They are reused last in, first out, while still in the CPU cache.
    buffers: Vec<Vec<QueueEntry>>,
    free: Vec<u16>,
}

impl Default for TimingWheel {
    fn default() -> Self {
        let (slot_buffers, occupied) = (Box::new([0; Self::SLOTS]), [0; Self::SLOTS / 64]);
        Self { slot_buffers, occupied, words: 0, buffers: Vec::new(), free: Vec::new() }
    }
}

impl TimingWheel {
    /// A slot is 16 us long. That is below network and disk latencies, so few events land in the slot being drained.
    const SHIFT: u32 = 14;
    /// The slots reach 67 ms ahead. Only long timers, such as election timers, are further away.
    const SLOTS: usize = 4096;

    #[inline]
    fn slot(time: u64) -> u64 {
        time >> Self::SHIFT
    }

    #[inline]
    fn put(&mut self, entry: QueueEntry) {
        let at = Self::slot(entry.time()) as usize % Self::SLOTS;
        if self.slot_buffers[at] == 0 {
            let index = self.free.pop().unwrap_or_else(|| {
                self.buffers.push(Vec::new());
                self.buffers.len() as u16 - 1
            });
            self.slot_buffers[at] = index + 1;
            self.occupied[at / 64] |= 1 << (at % 64);
            self.words |= 1 << (at / 64);
        }
        self.buffers[self.slot_buffers[at] as usize - 1].push(entry);
    }

    /// The first slot after `slot` that has events.
    #[inline]
    fn next(&self, slot: u64) -> Option<u64> {
        let from = (slot as usize + 1) % Self::SLOTS;
        let rest = self.occupied[from / 64] >> (from % 64);
        if rest != 0 {
            return Some(slot + 1 + u64::from(rest.trailing_zeros()));
        }
        // Search the bitmap's words in circular order, starting after the word that contains `from`. That word comes
        // last, because its bits below `from` stand for the slots furthest in the future.
        let words = self.words.rotate_right(from as u32 / 64 + 1);
        if words == 0 {
            return None;
        }
        let word = (from / 64 + 1 + words.trailing_zeros() as usize) % 64;
        let at = word * 64 + self.occupied[word].trailing_zeros() as usize;
        Some(slot + 1 + (at.wrapping_sub(from) % Self::SLOTS) as u64)
    }

    /// When the first event after `slot` is due.
    fn first(&self, slot: u64) -> Option<u64> {
        let index = self.slot_buffers[self.next(slot)? as usize % Self::SLOTS];
        self.buffers[index as usize - 1].iter().map(|entry| entry.time()).min()
    }

    /// Takes the events of a slot that has some, in exchange for an empty buffer.
    #[inline]
    fn take(&mut self, slot: u64, buffer: &mut Vec<QueueEntry>) {
        let at = slot as usize % Self::SLOTS;
        let index = std::mem::take(&mut self.slot_buffers[at]) - 1;
        self.occupied[at / 64] &= !(1 << (at % 64));
        if self.occupied[at / 64] == 0 {
            self.words &= !(1 << (at / 64));
        }
        let events = &mut self.buffers[index as usize];
        // Most slots have one event. Swapping vectors whose lengths have just changed would stall the processor.
        match events[..] {
            [only] => {
                events.clear();
                buffer.push(only);
            }
            _ => std::mem::swap(events, buffer),
        }
        self.free.push(index);
    }
}

#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    /// The current slot. All events on the wheel are later. It never passes the clock.
    slot: u64,
    /// The current slot's events from the wheel, last first.
    present: Vec<QueueEntry>,
    wheel: TimingWheel,
    /// Events added to the current slot later, or beyond the wheel's range.
    rest: BinaryHeap<QueueEntry>,
    sequence: u32,
}

impl EventQueue {
    pub(crate) fn push(&mut self, time: Time, tie: u32, topic: QueuedEventKind, ticket: SlabTicket) {
        self.sequence = self.sequence.wrapping_add(1);
        let order = u64::from(tie) << 32 | u64::from(self.sequence);
        let what = ticket.pack() | topic as u64;
        let entry = QueueEntry { key: u128::from(time.0) << 64 | u128::from(order), what };
        let ahead = TimingWheel::slot(time.0).wrapping_sub(self.slot);
        if (1..TimingWheel::SLOTS as u64).contains(&ahead) {
            self.wheel.put(entry);
        } else {
            self.rest.push(entry);
        }
    }

    /// Takes the first event if it is due by `until`.
    #[inline]
    pub(crate) fn pop(&mut self, until: Time) -> Option<(Time, QueuedEventKind, SlabTicket)> {
        if self.present.is_empty() {
            self.advance_slot(until);
        }
        let entry = match (self.present.last(), self.rest.peek()) {
            (Some(first), rest) if rest.is_none_or(|rest| first.key < rest.key) => {
                if first.time() > until.0 {
                    return None;
                }
                self.present.pop()?
            }
            (_, Some(rest)) if rest.time() <= until.0 => self.rest.pop()?,
            _ => return None,
        };
        let ticket = SlabTicket::unpack(entry.what);
        Some((Time(entry.time()), QueuedEventKind::ALL[(entry.what & 7) as usize], ticket))
    }

    /// When the first event is due.
    pub(crate) fn first(&self) -> Option<Time> {
        let rest = self.rest.peek().map(|entry| entry.time());
        // `present` holds the events of the current time slot, which are earlier than all events on the timing wheel.
        let near = self.present.last().map(|entry| entry.time()).or_else(|| self.wheel.first(self.slot));
        near.into_iter().chain(rest).min().map(Time)
    }

    /// Goes on to the slot of the first event, if that begins by `until`.
    #[inline]
    fn advance_slot(&mut self, until: Time) {
        let next = self.wheel.next(self.slot).unwrap_or(u64::MAX);
        let rest = self.rest.peek().map_or(u64::MAX, |entry| TimingWheel::slot(entry.time()));
        let first = next.min(rest);
        if first <= self.slot || first > TimingWheel::slot(until.0) {
            return;
        }
        self.slot = first;
        if first == next {
            self.wheel.take(first, &mut self.present);
            if self.present.len() > 1 {
                self.present.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.key));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::rng::philox;

    #[test]
    fn events_are_ordered_by_time_then_tie_breaker_then_insertion() {
        let mut queue = EventQueue::default();
        let ticket = |slot| SlabTicket { slot, generation: SlabTicket::GENERATION_MASK - slot };
        for (slot, (time, tie)) in [(5, 0), (3, 9), (3, 1), (3, 1), (4, 7)].into_iter().enumerate() {
            queue.push(Time(time), tie, QueuedEventKind::ALL[slot], ticket(slot as u32));
        }
        let mut popped = Vec::new();
        while let Some((time, topic, found)) = queue.pop(Time(4)) {
            assert_eq!((topic, found), (QueuedEventKind::ALL[found.slot as usize], ticket(found.slot)));
            popped.push((time.0, found.slot));
        }
        assert_eq!(popped, [(3, 2), (3, 3), (3, 1), (4, 4)]);
        assert!(queue.pop(Time::FAR).is_some() && queue.pop(Time::FAR).is_none());
    }

    /// Covers events for now, for the next slots and beyond the wheel's range. Also covers ties, and a clock that stops
    /// between events.
    #[test]
    fn queue_pops_in_the_order_of_a_sorted_set() {
        let (mut queue, mut expected) = (EventQueue::default(), BTreeSet::new());
        let (mut now, mut popped) = (0, 0);
        for round in 0..200_000_u64 {
            let [scale, far, tie, pops] = philox(7, 0, round);
            let ahead = u64::from(far) >> (scale % 33);
            // Round most event times up to whole microseconds, so that many events are due at the same time.
            let at = if far % 4 == 0 { now + ahead } else { (now + ahead).next_multiple_of(1000) };
            let slot = round as u32;
            queue.push(Time(at), tie % 2, QueuedEventKind::Timer, SlabTicket { slot, generation: 0 });
            expected.insert((at, tie % 2, slot));
            assert_eq!(queue.first(), expected.first().map(|first| Time(first.0)));
            for _ in 0..pops % 8 / 3 {
                let until = now + u64::from(pops >> 5);
                let due = expected.first().copied().filter(|first| first.0 <= until);
                let found = queue.pop(Time(until)).map(|(time, _, ticket)| (time.0, ticket.slot));
                assert_eq!(found, due.map(|(time, _, slot)| (time, slot)));
                now = due.map_or(until, |(time, ..)| time);
                popped += u64::from(due.is_some_and(|due| expected.remove(&due)));
            }
        }
        assert!(
            popped > 50_000 && expected.len() > 100,
            "the test should pop many events and leave some: {popped} popped, {} left",
            expected.len()
        );
        while let Some((_, _, slot)) = expected.pop_first() {
            assert_eq!(queue.pop(Time::FAR).map(|(_, _, ticket)| ticket.slot), Some(slot));
        }
        assert!(queue.pop(Time::FAR).is_none());
    }
}
