//! A quick 64-bit hash that is the same on every machine, for comparing values without storing them.

use std::hash::{BuildHasherDefault, Hasher};

/// Odd, with well-spread bits: the golden ratio's. Every bit of a word reaches every bit of the hash.
const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

#[inline]
pub(crate) fn mix(hash: u64, word: u64) -> u64 {
    let product = u128::from(hash ^ word) * u128::from(SPREAD);
    (product >> 64) as u64 ^ product as u64
}

#[inline]
pub(crate) fn mix_bytes(hash: u64, bytes: &[u8]) -> u64 {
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

/// A map from the keys of a store. Its order must not reach a run or a finding.
#[expect(clippy::disallowed_types, reason = "the hasher has no random key")]
pub(crate) type KeyMap<V> = std::collections::HashMap<Vec<u8>, V, BuildHasherDefault<KeyHasher>>;

#[derive(Default)]
pub(crate) struct KeyHasher(u64);

impl Hasher for KeyHasher {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0 = mix_bytes(self.0, bytes);
    }

    /// This is a key's length, which `mix_bytes` covers already.
    #[inline]
    fn write_usize(&mut self, _length: usize) {}

    #[inline]
    fn finish(&self) -> u64 {
        self.0
    }
}
