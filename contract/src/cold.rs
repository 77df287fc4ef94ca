//! Other names for the standard sorts and for `collect`, which version 0.3.0 has released.

use std::cmp::Ordering;

/// The stable sorts of a slice.
pub trait ColdSort<T> {
    /// Like `sort_by`.
    #[deprecated(note = "use `sort_by`")]
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Like `sort_by_key`.
    #[deprecated(note = "use `sort_by_key`")]
    #[expect(deprecated, reason = "it wraps the required method")]
    fn cold_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.cold_sort_by(|one, other| key(one).cmp(&key(other)));
    }

    /// Like `sort`.
    #[deprecated(note = "use `sort`")]
    #[expect(deprecated, reason = "it wraps the required method")]
    fn cold_sort(&mut self)
    where
        T: Ord,
    {
        self.cold_sort_by(T::cmp);
    }
}

impl<T> ColdSort<T> for [T] {
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        self.sort_by(compare);
    }
}

/// Collects into a map or a set without a sort.
pub trait ColdCollect: Iterator + Sized {
    /// Like `collect`, by inserting each item.
    #[deprecated(note = "use `collect`")]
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
    #[expect(deprecated, reason = "the wrappers must keep working")]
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
