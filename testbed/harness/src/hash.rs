//! A quick 64-bit hash that is the same on every machine, for comparing values without storing them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Odd, with well-spread bits: the golden ratio's. Every bit of a word reaches every bit of the hash.
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

#[inline]
pub(crate) fn mix(hash: u64, word: u64) -> u64 {
    let product = u128::from(hash ^ word) * u128::from(SPREAD);
    (product >> 64) as u64 ^ product as u64
}

/// Mixes bytes into a hash.
#[inline]
pub fn mix_bytes(hash: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    let hash =
        words.iter().fold(mix(hash, bytes.len() as u64), |hash, word| mix(hash, u64::from_le_bytes(*word)));
    let rest = match bytes.last_chunk() {
        // One load replaces a loop whose length the processor cannot predict.
        Some(last) => u64::from_be_bytes(*last) & !(u64::MAX << (8 * rest.len())),
        None => rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    mix(hash, rest)
}

#[inline]
pub(crate) fn of<const N: usize>(words: [u64; N]) -> u64 {
    words.into_iter().fold(SPREAD, mix)
}

/// A map from the keys of a store. It compares only their hashes, and is in the order of those.
#[derive(Default)]
pub(crate) struct KeyMap<V>(BTreeMap<u64, (Vec<u8>, V)>);

impl<V> KeyMap<V> {
    /// Returns the key's former value.
    #[inline]
    pub(crate) fn insert(&mut self, key: &[u8], value: V) -> Option<V> {
        match self.0.entry(mix_bytes(SPREAD, key)) {
            Entry::Occupied(entry) => Some(std::mem::replace(&mut entry.into_mut().1, value)),
            Entry::Vacant(entry) => {
                entry.insert((key.to_vec(), value));
                None
            }
        }
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<V> {
        self.0.remove(&mix_bytes(SPREAD, key)).map(|(_, value)| value)
    }

    /// Takes the keys from `from` on that are below `to`.
    pub(crate) fn remove_range(
        &mut self,
        from: &[u8],
        to: Option<&[u8]>,
    ) -> impl Iterator<Item = (Vec<u8>, V)> {
        let is_within = move |key: &[u8]| key >= from && to.is_none_or(|to| key < to);
        self.0.extract_if(.., move |_, (key, _)| is_within(key)).map(|(_, pair)| pair)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(Vec<u8>, V)> {
        self.0.values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_map_tells_similar_keys_apart_and_removes_a_range() {
        let keys = Vec::from_iter(
            (0..20).flat_map(|len| (0..3).map(move |last| [vec![0; len], vec![last]].concat())),
        );
        let mut map = KeyMap::default();
        assert!(keys.iter().all(|key| map.insert(key, 1).is_none()));
        assert_eq!(map.insert(&[1], 2), Some(1));
        assert_eq!(Vec::from_iter(map.remove_range(&[1], Some(&[2]))), [(vec![1], 2)]);
        assert_eq!((map.remove(&[2]), map.iter().count()), (Some(1), keys.len() - 2));
    }
}
