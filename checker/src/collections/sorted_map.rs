//! A sorted vector as a map, for a small number of entries.

/// A vector of pairs sorted by key. A tree is faster for many entries, but each instantiation takes ten times as long
/// to compile.
#[derive(Debug)]
pub(crate) struct Few<K, V>(Vec<(K, V)>);

impl<K, V> Default for Few<K, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord, V: Default> Few<K, V> {
    /// The value of a key. Inserts the default if the key is missing.
    pub(crate) fn of(&mut self, key: K) -> &mut V {
        let place = self.0.partition_point(|(known, _)| *known < key);
        if self.0.get(place).is_none_or(|(known, _)| *known != key) {
            self.0.insert(place, (key, V::default()));
        }
        &mut self.0[place].1
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(K, V)> {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::Few;

    #[test]
    fn each_key_keeps_its_own_value() {
        let mut few = Few::<u32, Vec<u32>>::default();
        for number in [7, 3, 9, 3, 7, 7] {
            let own = few.of(number);
            own.push(number);
        }
        assert_eq!([3, 7, 9, 8].map(|key| few.of(key).clone()), [vec![3; 2], vec![7; 3], vec![9], vec![]]);
    }
}
