//! A sorted vector as a map, for a small number of entries.

/// A vector of pairs sorted by key. A tree is faster for many entries, but each instantiation takes ten times as long
/// to compile.
#[derive(Debug)]
pub(crate) struct SortedMap<K, V>(Vec<(K, V)>);

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord, V: Default> SortedMap<K, V> {
    /// The value of a key. Inserts the default if the key is missing.
    pub(crate) fn get_or_default(&mut self, key: K) -> &mut V {
        let index = self.0.partition_point(|(known, _)| *known < key);
        if self.0.get(index).is_none_or(|(known, _)| *known != key) {
            self.0.insert(index, (key, V::default()));
        }
        &mut self.0[index].1
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(K, V)> {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::SortedMap;

    #[test]
    fn sorted_map_stores_a_separate_value_for_each_key() {
        let mut map = SortedMap::<u32, Vec<u32>>::default();
        for number in [7, 3, 9, 3, 7, 7] {
            let own = map.get_or_default(number);
            own.push(number);
        }
        assert_eq!(
            [3, 7, 9, 8].map(|key| map.get_or_default(key).clone()),
            [vec![3; 2], vec![7; 3], vec![9], vec![]]
        );
    }
}
