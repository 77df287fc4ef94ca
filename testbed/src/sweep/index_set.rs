//! A set of indexes, stored as ranges. Run records arrive nearly in order, so a set of millions has few ranges.

use std::collections::BTreeMap;
use std::ops::Range;

/// A subset of `0..u64::MAX`.
#[derive(Clone, Debug, Default)]
pub(super) struct IndexSet {
    /// The end of each range, by its start. No two ranges overlap or touch.
    ends: BTreeMap<u64, u64>,
}

impl IndexSet {
    pub(super) fn contains(&self, index: u64) -> bool {
        self.ends.range(..=index).next_back().is_some_and(|(_, end)| index < *end)
    }

    pub(super) fn insert(&mut self, Range { mut start, mut end }: Range<u64>) {
        assert!(start < end, "cannot insert the empty range {start}..{end}");
        // Absorb each range that overlaps or touches the new one, from the highest down.
        while let Some((&other_start, &other_end)) = self.ends.range(..=end).next_back()
            && other_end >= start
        {
            self.ends.remove(&other_start);
            (start, end) = (start.min(other_start), end.max(other_end));
        }
        self.ends.insert(start, end);
    }

    /// The ranges in the set, ascending.
    pub(super) fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        self.ends.iter().map(|(start, end)| *start..*end)
    }

    /// The ranges outside the set, ascending.
    pub(super) fn gaps(&self) -> impl Iterator<Item = Range<u64>> {
        let starts = [0].into_iter().chain(self.ends.values().copied());
        let ends = self.ends.keys().copied().chain([u64::MAX]);
        starts.zip(ends).map(|(start, end)| start..end).filter(|gap| !gap.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_set_agrees_with_a_bitmap_after_inserting_any_three_ranges() {
        let ranges = Vec::from_iter((0..6).flat_map(|start| (start + 1..=6).map(move |end| start..end)));
        for number in 0..ranges.len().pow(3) {
            let inserted = [0, 1, 2].map(|digit| &ranges[number / ranges.len().pow(digit) % ranges.len()]);
            let mut set = IndexSet::default();
            inserted.iter().for_each(|range| set.insert((*range).clone()));
            for index in 0..8 {
                let expected = inserted.iter().any(|range| range.contains(&index));
                assert_eq!(set.contains(index), expected, "{inserted:?}");
                assert_eq!(set.ranges().any(|range| range.contains(&index)), expected, "{inserted:?}");
                assert_eq!(set.gaps().any(|gap| gap.contains(&index)), !expected, "{inserted:?}");
            }
            let is_apart = set.ranges().zip(set.ranges().skip(1)).all(|(one, next)| one.end < next.start);
            assert!(is_apart, "adjacent ranges were not merged: {set:?}");
        }
    }
}
