//! Which operations can be placed while a given one is the front of a search.

use std::hash::{Hash, Hasher};

use crate::collections::hash_table::{IndexTable, WordHasher};
use crate::collections::sorting;
use crate::parts::{Interval, NEVER, Operation, Part};
use crate::spec::Spec;

/// Per front, the operations around it.
pub(crate) struct ConcurrencyWindows {
    /// The answered operations that were open at each front's return, itself first, in the order of
    /// their returns.
    open: FlatLists,
    /// The open operations that share keys with the front, directly or through others, in the same order. `None` if
    /// there is only one key, so that all do.
    focus: Option<FlatLists>,
    /// How many operations of unknown outcome were invoked before the front returned.
    optional: Vec<u32>,
    /// Per operation of unknown outcome, the index of the previous equal one.
    previous_equal: Vec<Option<u32>>,
    widest: usize,
}

/// Lists stored contiguously.
struct FlatLists {
    items: Vec<u32>,
    starts: Vec<u32>,
}

impl FlatLists {
    fn new() -> Self {
        Self { items: Vec::new(), starts: vec![0] }
    }

    /// Ends the list that `items` were added to.
    fn end(&mut self) {
        self.starts.push(
            u32::try_from(self.items.len())
                .expect("the flattened lists should hold fewer than 2^32 items in total"),
        );
    }

    fn get(&self, list: usize) -> &[u32] {
        &self.items[self.starts[list] as usize..self.starts[list + 1] as usize]
    }
}

impl ConcurrencyWindows {
    pub(crate) fn new<S: Spec>(part: &Part<'_, S>) -> Self {
        let range = |o: &Operation<'_, S::Op, S::Ret>| {
            let indices = S::keys(o.op).indices(&part.keys);
            (indices.start as u32, indices.end as u32)
        };
        let ranges = (part.keys.len() != 1).then(|| part.operations.iter().map(range).collect());
        Self::of(&part.intervals(), part.answered, ranges, equal_predecessors(part))
    }

    /// `ranges` are the keys that each operation touches, if there are several.
    fn of(
        intervals: &[Interval],
        answered: usize,
        ranges: Option<Vec<(u32, u32)>>,
        previous_equal: Vec<Option<u32>>,
    ) -> Self {
        let (known, unknown) = intervals.split_at(answered);
        let by_call = sorting::sorted(&known.iter().map(|o| o.call).collect::<Vec<u32>>());
        let mut calls = by_call.into_iter().peekable();
        let mut windows = Self {
            open: FlatLists::new(),
            focus: ranges.is_some().then(FlatLists::new),
            optional: Vec::with_capacity(known.len()),
            previous_equal,
            widest: 0,
        };
        // An operation of unknown outcome is concurrent with everything after its invocation. Collect those that touch
        // several keys, because they make operations on these keys depend on each other.
        let is_tie = |(_, (from, to)): &(usize, (u32, u32))| to - from > 1;
        let unknown_ranges = ranges.iter().flat_map(|ranges| ranges[answered..].iter().copied());
        let ties: Vec<(usize, (u32, u32))> = unknown_ranges.enumerate().filter(is_tie).collect();
        let mut now_open: Vec<u32> = Vec::new();
        for (front, operation) in known.iter().enumerate() {
            while let Some(called) = calls.next_if(|o| known[*o as usize].call < operation.end) {
                now_open.insert(now_open.partition_point(|o| *o < called), called);
            }
            assert!(
                now_open[0] as usize == front,
                "the operation that returns next must be first in the list of open operations"
            );
            let optional = unknown.partition_point(|o| o.call < operation.end);
            if let (Some(focus), Some(ranges)) = (&mut windows.focus, &ranges) {
                let ties = &ties[..ties.partition_point(|(index, _)| *index < optional)];
                let open_ranges = now_open.iter().map(|o| ranges[*o as usize]);
                let (low, high) =
                    reach(ranges[front], open_ranges.chain(ties.iter().map(|(_, range)| *range)));
                let is_in_focus = |o: &&u32| {
                    let (from, to) = ranges[**o as usize];
                    **o as usize == front || (from < high && low < to)
                };
                focus.items.extend(now_open.iter().filter(is_in_focus));
                focus.end();
            }
            windows.open.items.extend_from_slice(&now_open);
            windows.open.end();
            windows.optional.push(optional as u32);
            windows.widest = windows.widest.max(now_open.len());
            now_open.remove(0);
        }
        windows
    }

    pub(crate) fn open(&self, front: usize) -> &[u32] {
        self.open.get(front)
    }

    pub(crate) fn focus(&self, front: usize) -> &[u32] {
        self.focus.as_ref().unwrap_or(&self.open).get(front)
    }

    pub(crate) fn optional(&self, front: usize) -> usize {
        self.optional[front] as usize
    }

    /// The operation of unknown outcome to use before this one. An operation can replace an equal one invoked later, so
    /// equal ones are used in invocation order.
    pub(crate) fn previous_equal(&self, optional: usize) -> Option<usize> {
        self.previous_equal[optional].map(|previous_equal| previous_equal as usize)
    }

    /// The length of the longest list of open operations.
    pub(crate) fn widest(&self) -> usize {
        self.widest
    }
}

/// Per operation of unknown outcome, the previous equal one. Indices start at the first such operation.
pub(crate) fn equal_predecessors<S: Spec>(part: &Part<'_, S>) -> Vec<Option<u32>> {
    let unknown = &part.operations[part.answered..];
    let hash = |operation: &Operation<'_, S::Op, S::Ret>| {
        let mut hasher = WordHasher::default();
        operation.op.hash(&mut hasher);
        hasher.finish()
    };
    let hashes: Vec<u64> = unknown.iter().map(hash).collect();
    // Group identical operations. `kinds` finds an operation's group, and `last` holds each group's latest member.
    let mut kinds = IndexTable::new();
    let mut last: Vec<u32> = Vec::new();
    let mut equal_predecessors = Vec::with_capacity(unknown.len());
    for (index, operation) in unknown.iter().enumerate() {
        let is_it = |kind: u32| unknown[last[kind as usize] as usize].op == operation.op;
        let kind = kinds.find(hashes[index], is_it);
        equal_predecessors.push(kind.map(|kind| std::mem::replace(&mut last[kind as usize], index as u32)));
        if kind.is_none() {
            kinds.add(hashes[index], last.len() as u32, |kind| hashes[last[kind as usize] as usize]);
            last.push(index as u32);
        }
    }
    equal_predecessors
}

/// Counts the pairs of concurrent answered operations, including each with itself. Stops once the count exceeds `max`.
/// The answered operations must come first, in return order.
pub(crate) fn pairs(intervals: &[Interval], max: u64) -> u64 {
    let answered = &intervals[..intervals.partition_point(|interval| interval.end != NEVER)];
    let mut pairs = 0;
    for (at, interval) in answered.iter().enumerate() {
        // `answered` is sorted by return, so the earlier operations that overlap this one come directly before it. The
        // backward scan can stop at the first operation that does not overlap.
        let earlier = answered[..at].iter().rev().take_while(|earlier| earlier.end > interval.call);
        pairs += 1 + earlier.count() as u64;
        if pairs > max {
            break;
        }
    }
    pairs
}

/// The smallest range of keys that holds `range` and every one of `others` that meets it.
fn reach(range: (u32, u32), others: impl Iterator<Item = (u32, u32)> + Clone) -> (u32, u32) {
    let (mut low, mut high) = range;
    loop {
        let before = (low, high);
        for (from, to) in others.clone() {
            if from < high && low < to {
                (low, high) = (low.min(from), high.max(to));
            }
        }
        if (low, high) == before {
            return before;
        }
    }
}

#[cfg(test)]
mod tests {
    use contract::kv::{Op, Ret};
    use contract::{ClientId, History, Time};

    use super::{ConcurrencyWindows, equal_predecessors, pairs, reach};
    use crate::generate::Draw;
    use crate::models::kv::Kv;
    use crate::parts::{Interval, NEVER, Part, operations};

    #[test]
    fn count_of_concurrent_operation_pairs_matches_brute_force() {
        let mut draw = Draw(3);
        for answered in 0..40 {
            // Generate intervals in return order. Calls get even times and returns get odd times, so they never tie.
            let interval = |at: u32| Interval { call: 2 * draw.below(50 * at + 1), end: 100 * at + 1 };
            let mut intervals: Vec<Interval> = (0..answered).map(interval).collect();
            let is_pair = |a: &Interval, b: &Interval| a.call < b.end && b.call < a.end;
            let count = |(at, b): (usize, &Interval)| {
                1 + intervals[..at].iter().filter(|a| is_pair(a, b)).count() as u64
            };
            let expected: u64 = intervals.iter().enumerate().map(count).sum();
            intervals.push(Interval { call: 1, end: NEVER });
            assert_eq!(pairs(&intervals, u64::MAX), expected);
            assert_eq!(pairs(&intervals, expected), expected);
            assert!(expected == 0 || pairs(&intervals, expected - 1) > expected - 1);
        }
    }

    #[test]
    fn key_range_grows_to_cover_transitively_overlapping_ranges() {
        assert_eq!(reach((3, 5), [(4, 7), (7, 9), (6, 8), (0, 3), (12, 13)].into_iter()), (3, 9));
        assert_eq!(reach((3, 5), [(2, 4), (0, 1), (1, 3), (5, 6)].into_iter()), (1, 5));
        assert_eq!(
            reach((3, 5), [(0, 3), (5, 8)].into_iter()),
            (3, 5),
            "adjacent ranges should not be merged"
        );
    }

    #[test]
    fn unanswered_write_links_to_the_previous_identical_write() {
        let mut history = History::<Op, Ret>::default();
        for (client, value) in (1..).zip(["a", "b", "a", "a", "b", "c"]) {
            history.invoke(Time(1), ClientId(client), Op::Put { key: "k".into(), value: value.into() });
        }
        let part = Part::<Kv>::new(
            vec!["k".into()],
            operations(&history).expect("the history should be well formed"),
            0,
        );
        let expected = [None, None, Some(0), Some(2), Some(1), None];
        assert_eq!(equal_predecessors(&part), expected);
        let windows = ConcurrencyWindows::new(&part);
        assert_eq!(
            [0, 1, 2, 3, 4, 5].map(|index| windows.previous_equal(index)),
            expected.map(|previous_equal| previous_equal.map(|at| at as usize))
        );
    }
}
