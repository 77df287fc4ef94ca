//! Sorting and collecting that compile to little code, for paths that rarely run. This is no stable interface.
//!
//! The standard sorts compile to 5 to 10 kB for each type and comparator. So does each `collect` into a `BTreeMap` or a
//! `BTreeSet`, because it sorts first.

use std::cmp::Ordering;

/// Stable sorts that share one compiled sort of indices, at the price of an indirect call for each comparison.
pub trait ColdSort<T> {
    /// Like `sort_by`.
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Like `sort_by_key`.
    fn cold_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.cold_sort_by(|one, other| key(one).cmp(&key(other)));
    }

    /// Like `sort`.
    fn cold_sort(&mut self)
    where
        T: Ord,
    {
        self.cold_sort_by(T::cmp);
    }
}

impl<T> ColdSort<T> for [T] {
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let order = sorted_indices(self.len(), &|one, other| compare(&self[one], &self[other]));
        permute(order, &mut |one, other| self.swap(one, other));
    }
}

/// The indices below `count`, stably sorted. The list is empty if they are sorted already.
fn sorted_indices(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..count).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }
    let mut order = Vec::from_iter(0..count);
    order.sort_by(|one, other| compare(*one, *other));
    order
}

/// Moves the item at `order[index]` to `index`, one cycle of the permutation after another.
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut at = start;
        loop {
            // A finished place points to itself, so its cycle is not followed again.
            let source = std::mem::replace(&mut order[at], at);
            if source == start {
                break;
            }
            swap(at, source);
            at = source;
        }
    }
}

/// Collects into a map or a set without a sort.
pub trait ColdCollect: Iterator + Sized {
    /// Like `collect`, by inserting each item.
    fn cold_collect<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> ColdCollect for I {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cold_sort_matches_the_standard_stable_sort() {
        for count in 0..=6 {
            // Each list of so many keys below 4.
            for keys in 0..1 << (2 * count) {
                let mut items = Vec::from_iter((0..count).map(|index| (keys >> (2 * index) & 3, index)));
                let mut expected = items.clone();
                expected.sort_by_key(|(key, _)| *key);
                items.cold_sort_by_key(|(key, _)| *key);
                assert_eq!(items, expected);
            }
        }
    }
}
