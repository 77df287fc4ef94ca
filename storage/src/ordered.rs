//! A sorted map like `BTreeMap<Vec<u8>, V>` that stores each key's first bytes inline. If those bytes differ, a
//! comparison touches no other memory. Without them, a search would follow one pointer per key compared.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

/// A key with an inline prefix. Prefixes sort like their keys, and the full keys break ties.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeyWithInlinePrefix<'a> {
    /// The first 16 bytes, filled with zeros.
    head: [u64; 2],
    key: Cow<'a, [u8]>,
}

impl Ord for KeyWithInlinePrefix<'_> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.head.cmp(&other.head).then_with(|| match (self.key.get(16..), other.key.get(16..)) {
            (Some(rest), Some(other_rest)) => crate::key::compare(rest, other_rest),
            // One key lies wholly in its prefix, so the other begins with it.
            _ => self.key.len().cmp(&other.key.len()),
        })
    }
}

impl PartialOrd for KeyWithInlinePrefix<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<'a> KeyWithInlinePrefix<'a> {
    #[inline]
    fn new(key: Cow<'a, [u8]>) -> Self {
        Self { head: [first_word(&key), first_word(key.get(8..).unwrap_or_default())], key }
    }

    fn bound(key: Bound<&'a [u8]>) -> Bound<Self> {
        key.map(|key| Self::new(key.into()))
    }
}

/// The first eight bytes, filled with zeros, as a big-endian number.
#[inline]
fn first_word(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(word) => u64::from_be_bytes(*word),
        None => bytes.iter().rev().fold(0, |word, byte| word >> 8 | u64::from(*byte) << 56),
    }
}

/// The map.
#[derive(Clone, Debug)]
pub(crate) struct OrderedMap<V>(BTreeMap<KeyWithInlinePrefix<'static>, V>);

impl<V> Default for OrderedMap<V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<V> OrderedMap<V> {
    pub(crate) fn get<'a>(&'a self, key: &'a [u8]) -> Option<&'a V> {
        self.0.get(&KeyWithInlinePrefix::new(key.into()))
    }

    /// Changes the value of a key, or puts one in.
    pub(crate) fn upsert(&mut self, key: Vec<u8>, value: V, change: impl FnOnce(&mut V, V)) {
        match self.0.entry(KeyWithInlinePrefix::new(key.into())) {
            Entry::Occupied(mut occupied) => change(occupied.get_mut(), value),
            Entry::Vacant(vacant) => {
                vacant.insert(value);
            }
        }
    }

    /// Inserts a value and returns the previous one.
    pub(crate) fn insert(&mut self, key: Vec<u8>, value: V) -> Option<V> {
        self.0.insert(KeyWithInlinePrefix::new(key.into()), value)
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<V> {
        self.0.remove(&KeyWithInlinePrefix::new(key.to_vec().into()))
    }

    /// All entries, in order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&[u8], &V)> {
        self.0.iter().map(|(key, value)| (&*key.key, value))
    }

    /// The entries between two bounds, in order.
    pub(crate) fn range<'a>(
        &'a self,
        from: Bound<&'a [u8]>,
        to: Bound<&'a [u8]>,
    ) -> impl DoubleEndedIterator<Item = (&'a [u8], &'a V)> {
        let entries = self.0.range((KeyWithInlinePrefix::bound(from), KeyWithInlinePrefix::bound(to)));
        entries.map(|(key, value)| (&*key.key, value))
    }

    /// The values of the keys in `from..to`.
    pub(crate) fn values_between(&mut self, from: &[u8], to: &[u8]) -> impl Iterator<Item = &mut V> {
        let owned = |key: &[u8]| KeyWithInlinePrefix::new(key.to_vec().into());
        self.0.range_mut(owned(from)..owned(to)).map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The keys have many lengths and consist of the bytes 0 and 1. Zeros matter, because they also pad the prefix.
    #[test]
    fn keys_are_ordered_as_byte_strings() {
        let keys: Vec<Vec<u8>> = (0..3_000_u32)
            .map(|i| {
                let bits = i.wrapping_mul(0x9e37_79b1);
                (0..bits % 19).map(|at| if at < 14 { 0 } else { (bits >> at & 1) as u8 }).collect()
            })
            .collect();
        let (mut map, mut model) = (OrderedMap::default(), BTreeMap::new());
        for (key, number) in keys.iter().zip(0..) {
            assert_eq!(map.insert(key.clone(), number), model.insert(key.clone(), number));
        }
        assert!(map.iter().eq(model.iter().map(|(key, value)| (key.as_slice(), value))));
        for key in &keys {
            assert_eq!(map.get(key), model.get(key));
            let next = map.range(Bound::Excluded(key), Bound::Unbounded).next();
            let expected = model.range::<[u8], _>((Bound::Excluded(&key[..]), Bound::Unbounded)).next();
            assert_eq!(next, expected.map(|(key, value)| (key.as_slice(), value)));
        }
        for key in keys.iter().step_by(2) {
            assert_eq!(map.remove(key), model.remove(key));
        }
        assert!(map.iter().eq(model.iter().map(|(key, value)| (key.as_slice(), value))));
    }
}
