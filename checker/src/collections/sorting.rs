//! Sorting and searching.
//!
//! The bucket sort and the galloping search are for nearly sorted data. Operations come in return order, so their
//! invocations are sorted too, except among concurrent operations.

/// The indices of `keys`, stably sorted by key.
///
/// This is a bucket sort. It takes linear time unless many keys are close together.
pub(crate) fn sorted(keys: &[u32]) -> Vec<u32> {
    let count = keys.len();
    let (mut low, mut high) = (u32::MAX, 0);
    for key in keys {
        (low, high) = (low.min(*key), high.max(*key));
    }
    let span = u64::from(high.saturating_sub(low)) + 1;
    let slot = |key: &u32| (u64::from(key - low) * count as u64 / span) as u32;
    let slots: Vec<u32> = keys.iter().map(slot).collect();
    let mut starts = vec![0_u32; count + 1];
    for slot in &slots {
        starts[*slot as usize + 1] += 1;
    }
    for slot in 0..count {
        starts[slot + 1] += starts[slot];
    }
    let mut sorted = vec![0; count];
    for (index, slot) in (0..).zip(slots) {
        let next = &mut starts[slot as usize];
        sorted[*next as usize] = index;
        *next += 1;
    }
    // The loop above moved each entry of `starts` to the end of its bucket.
    let mut from = 0;
    for end in &starts[..count] {
        let end = *end as usize;
        if end > from + 1 {
            sorted[from..end].sort_by_key(|index| keys[*index as usize]);
        }
        from = end;
    }
    sorted
}

/// Sorts items by key, unless they are sorted already.
pub(crate) fn sort_by<T: Copy>(items: &mut Vec<T>, key: impl Fn(&T) -> u32) {
    let keys: Vec<u32> = items.iter().map(key).collect();
    if !keys.is_sorted() {
        *items = sorted(&keys).into_iter().map(|index| items[index as usize]).collect();
    }
}

/// Reorders items by a permutation of their indices.
pub(crate) fn permuted<T>(items: Vec<T>, order: &[u32]) -> Vec<T> {
    let mut items: Vec<Option<T>> = items.into_iter().map(Some).collect();
    order
        .iter()
        .map(|index| items[*index as usize].take().expect("a permutation must not contain an index twice"))
        .collect()
}

/// The partition point of `is_low`, which must be at or before `near`. This is a galloping search: its time is
/// logarithmic in the distance from `near`.
pub(crate) fn partition_point_near<T>(items: &[T], near: usize, is_low: impl Fn(&T) -> bool) -> usize {
    let (mut high, mut step) = (near, 1);
    while high > 0 {
        let at = high.saturating_sub(step);
        if is_low(&items[at]) {
            return at + items[at..high].partition_point(is_low);
        }
        (high, step) = (at, step * 2);
    }
    0
}

#[cfg(test)]
mod tests {
    use super::{partition_point_near, sorted};
    use crate::generate::Draw;

    #[test]
    fn bucket_sort_matches_stable_sort() {
        let mut draw = Draw(1);
        for round in 0..300_u32 {
            let spread = [3, 40, u32::MAX][round as usize % 3];
            let keys: Vec<u32> = (0..round).map(|_| draw.below(spread)).collect();
            let mut expected: Vec<u32> = (0..round).collect();
            expected.sort_by_key(|number| keys[*number as usize]);
            assert_eq!(sorted(&keys), expected);
        }
    }

    #[test]
    fn galloping_search_finds_the_partition_point() {
        for count in 0..40 {
            let items: Vec<usize> = (0..40).collect();
            for near in count..=40 {
                assert_eq!(
                    partition_point_near(&items, near, |item| *item < count),
                    count,
                    "a search that starts at index {near} should find the partition point"
                );
            }
        }
    }
}
