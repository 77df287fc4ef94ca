//! A quick 64-bit hash that is the same on every machine, for comparing values without storing them.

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
    mix(hash, rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)))
}

#[inline]
pub(crate) fn of<const N: usize>(words: [u64; N]) -> u64 {
    words.into_iter().fold(SPREAD, mix)
}
