//! Selects the few register operations that can matter to a violation, however long the history is.
//!
//! These are the operations near the failing one, plus the possible writers of each content they observed. Without the
//! writers, those contents would seem never written. Among many equal writers the earliest invoked suffice, because
//! minimisation lets optional writers take effect at any time after their invocation.

use crate::collections::sorting;
use crate::parts::Interval;
use crate::register::reads_from::{InternedOp, RegisterHistory};

/// How many operations are near: those concurrent with the failing one, and the last before it.
pub(crate) const NEAR_MAX: usize = 128;
/// How many equal operations are included: more than the kept operations can use.
const SAME_MAX: usize = 512;
/// The limit on the number of selected operations.
const ALL_MAX: usize = 4_096;

/// The operations near a failing one, and the writes that they observed.
pub(crate) struct OperationsNearFailure {
    /// Indices into the part, sorted.
    pub(crate) indices: Vec<u32>,
    /// Whether it includes every possible writer of the content that the failing operation observed.
    pub(crate) has_all_sources: bool,
}

impl OperationsNearFailure {
    /// The operations relevant to the failure of the answered operation `failing`. `None` if there are too many.
    pub(crate) fn around(
        intervals: &[Interval],
        register: &RegisterHistory<'_>,
        failing: usize,
    ) -> Option<Self> {
        let operations = &register.operations;
        let mut open = nearest(intervals, failing);
        let refused =
            open.iter().filter(|index| matches!(operations[**index as usize], InternedOp::Refused(_)));
        match refused.count() {
            0 => {}
            refused => open.extend(changes(intervals, operations, refused)),
        }
        let mut is_in = vec![false; operations.len()];
        let mut is_asked = vec![false; register.contents()];
        let mut this = Self { indices: Vec::new(), has_all_sources: true };
        while let Some(index) = open.pop() {
            if std::mem::replace(&mut is_in[index as usize], true) {
                continue;
            }
            this.indices.push(index);
            if let Some(seen) = operations[index as usize].observed()
                && !std::mem::replace(&mut is_asked[seen as usize], true)
            {
                let makers = register.makers(seen, SAME_MAX, |at| intervals[at].call);
                let is_sought = operations[failing].observed() == Some(seen);
                this.has_all_sources &= !is_sought || makers.len() < SAME_MAX;
                open.extend(makers);
            }
            if this.indices.len() + open.len() > ALL_MAX {
                return None;
            }
        }
        this.indices.sort_unstable();
        Some(this)
    }
}

/// An operation's distance from a centre operation: whether it is unrelated, the gap from its return to the centre's
/// invocation, and the gap from its invocation to the centre's return. The first gap is zero for concurrent operations.
/// One that never returned is concurrent with all later ones.
pub(super) type OperationDistance = (bool, u32, u32);

pub(super) fn distance(center: Interval, other: Interval, is_apart: bool) -> OperationDistance {
    (is_apart, center.call.saturating_sub(other.end), center.end.abs_diff(other.call))
}

/// The indices of at most `most` operations, the nearest first.
pub(super) fn closest(mut near: Vec<(OperationDistance, u32)>, most: usize) -> Vec<u32> {
    if near.len() > most {
        near.select_nth_unstable(most);
        near.truncate(most);
    }
    near.sort();
    near.into_iter().map(|(_, index)| index).collect()
}

/// An operation, and the nearest of those that were invoked before it returned.
fn nearest(intervals: &[Interval], center: usize) -> Vec<u32> {
    let all = (0..).zip(intervals).filter(|(_, other)| other.call < intervals[center].end);
    let with_distance = |(index, other): (u32, &Interval)| {
        (distance(intervals[center], *other, index as usize != center), index)
    };
    closest(all.map(with_distance).collect(), NEAR_MAX)
}

/// The earliest invoked writes and swaps. There are enough that, for any content, `count` of them write a different
/// one.
fn changes(intervals: &[Interval], operations: &[InternedOp], count: usize) -> Vec<u32> {
    let mut changes = Vec::new();
    let mut first = None;
    let (mut same, mut others) = (0, 0);
    for index in sorting::sorted(&intervals.iter().map(|interval| interval.call).collect::<Vec<u32>>()) {
        match operations[index as usize] {
            InternedOp::Write(made) => {
                let counted = if *first.get_or_insert(made) == made { &mut same } else { &mut others };
                *counted += 1;
            }
            // A compare-and-swap may fail and write nothing, so it is included but not counted as a write.
            InternedOp::Swap { .. } => {}
            InternedOp::Read(_) | InternedOp::Refused(_) | InternedOp::Append(_) => continue,
        }
        changes.push(index);
        if same >= count && others >= count {
            break;
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::{ALL_MAX, NEAR_MAX, OperationsNearFailure, SAME_MAX};
    use crate::parts::Interval;
    use crate::register::reads_from::RegisterHistory;
    use crate::spec::{Content, RegisterOp};

    fn write(value: usize) -> RegisterOp<'static> {
        RegisterOp::Write(Content::Number(value as i64))
    }

    fn read(value: usize) -> RegisterOp<'static> {
        RegisterOp::Read(Content::Number(value as i64))
    }

    /// The neighbourhood of the last of these operations, which run one after the other.
    fn around(operations: impl IntoIterator<Item = RegisterOp<'static>>) -> Option<(Vec<u32>, bool)> {
        let mut register = RegisterHistory::new(Content::Nothing);
        operations.into_iter().for_each(|op| register.add(op));
        let count = register.operations.len();
        let interval = |at: usize| Interval { call: 2 * at as u32, end: 2 * at as u32 + 1 };
        let intervals: Vec<Interval> = (0..count).map(interval).collect();
        let neighbourhood = OperationsNearFailure::around(&intervals, &register, count - 1)?;
        Some((neighbourhood.indices, neighbourhood.has_all_sources))
    }

    /// The indices in `first`, then the last `NEAR_MAX` of `count` indices.
    fn and_near(first: impl IntoIterator<Item = u32>, count: usize) -> Vec<u32> {
        first.into_iter().chain((count - NEAR_MAX) as u32..count as u32).collect()
    }

    #[test]
    fn explanation_includes_recent_operations_and_the_writes_they_read() {
        let history = [write(7)].into_iter().chain((100..398).map(write)).chain([read(7)]);
        assert_eq!(around(history), Some((and_near([0], 300), true)));
        // This history also reads the value 9, which has more than `SAME_MAX` writes. Only the earliest `SAME_MAX` of
        // those writes are selected.
        let others = std::iter::repeat_n(write(9), 2 * SAME_MAX);
        let history =
            [write(7)].into_iter().chain(others).chain((100..298).map(write)).chain([read(9), read(7)]);
        let count = 1 + 2 * SAME_MAX + 200;
        assert_eq!(around(history), Some((and_near(0..=SAME_MAX as u32, count), true)));
    }

    #[test]
    fn explanation_includes_only_the_earliest_writes_of_a_repeated_value() {
        for same in [SAME_MAX, SAME_MAX + 100] {
            let history = std::iter::repeat_n(write(7), same).chain((100..298).map(write)).chain([read(7)]);
            let expected = and_near(0..SAME_MAX as u32, same + 199);
            assert_eq!(
                around(history),
                Some((expected, false)),
                "`has_all_sources` should be false when writes of the value were left out"
            );
        }
    }

    #[test]
    fn selecting_operations_near_a_failure_gives_up_if_there_are_too_many() {
        // The history ends with `NEAR_MAX` reads of distinct values. Each value is written `makers` times.
        let history = |makers: usize| {
            let writes = (0..NEAR_MAX).flat_map(move |value| std::iter::repeat_n(write(value), makers));
            writes.chain((0..NEAR_MAX).map(read))
        };
        let makers = ALL_MAX / NEAR_MAX;
        assert_eq!(
            around(history(makers - 1))
                .expect("a neighbourhood of at most ALL_MAX operations should be built")
                .0
                .len(),
            makers * NEAR_MAX
        );
        assert_eq!(around(history(makers)), None);
    }

    /// The two writes differ, so at least one differs from the value that the refused swap expected.
    #[test]
    fn explanation_of_a_refused_cas_includes_writes_of_two_different_values() {
        let swap = RegisterOp::Swap { old: Content::Number(1), new: Content::Number(4) };
        let first = [write(1), read(1), swap, write(1), write(2), write(3)];
        let refused = RegisterOp::Refused { old: Content::Number(99) };
        let history = first.into_iter().chain((100..393).map(write)).chain([refused]);
        assert_eq!(around(history), Some((and_near([0, 2, 3, 4], 300), true)));
    }
}
