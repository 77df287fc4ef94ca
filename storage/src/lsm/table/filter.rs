//! A Bloom filter over a table's keys.
//!
//! With `b` bits per key and `b · ln 2` probes, the false positive rate is about `0.6185^b`: 0.82 % at ten bits. Probe
//! `i` sets bit `(h + i·s) · bits / 2^64`, with the sum taken modulo 2^64. Here `h` is the key's hash, and `s` is `h`
//! rotated by 32 bits with its lowest bit set (Kirsch and Mitzenmacher, 2006). Bit `n` has the value `2^(n mod 8)` in
//! byte `n / 8`. A table without a filter has an empty section.
//!
//! | Filter | Bytes |
//! |---|---|
//! | bitmap | … |
//! | probe count | 1 |
//!
//! The hash starts as the key's length. It absorbs little-endian words of eight bytes, the last one zero-padded: `h =
//! (h xor word) · 0x9e3779b97f4a7c15; h = h xor (h >> 32)`. It ends with MurmurHash3's finaliser.
//!
//! The hashed key includes its family's prefix. The arithmetic wraps at 64 bits, and the finaliser is `fmix64`.

use std::ops::RangeInclusive;

/// The valid probe counts. The maximum suits 43 bits per key, more than any filter needs.
const PROBES: RangeInclusive<u8> = 1..=30;

/// A key's hash for the filter.
pub(in crate::lsm) fn hash(key: &[u8]) -> u64 {
    let mut hash = key.len() as u64;
    let mut take = |word: [u8; 8]| {
        hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        hash ^= hash >> 32;
    };
    let (words, rest) = key.as_chunks::<8>();
    words.iter().for_each(|word| take(*word));
    if !rest.is_empty() {
        let mut word = [0; 8];
        word[..rest.len()].copy_from_slice(rest);
        take(word);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}

fn bits_of(hash: u64, bits: u64, probes: u8) -> impl Iterator<Item = usize> {
    assert!(bits > 0, "a Bloom filter must not be empty");
    let step = hash.rotate_left(32) | 1;
    let probe = move |i| (u128::from(hash.wrapping_add(step.wrapping_mul(i))) * u128::from(bits)) >> 64;
    (0..u64::from(probes)).map(move |i| probe(i) as usize)
}

/// Builds a filter from key hashes. It is empty if `bits_per_key` is 0.
pub(super) fn build(hashes: &[u64], bits_per_key: usize) -> Vec<u8> {
    if bits_per_key == 0 {
        return Vec::new();
    }
    let probes = (bits_per_key as f64 * std::f64::consts::LN_2).round() as u8;
    let probes = probes.clamp(*PROBES.start(), *PROBES.end());
    let mut filter = vec![0u8; (hashes.len() * bits_per_key).div_ceil(8).max(8)];
    let bits = filter.len() as u64 * 8;
    for hash in hashes {
        for bit in bits_of(*hash, bits, probes) {
            filter[bit / 8] |= 1 << (bit % 8);
        }
    }
    filter.push(probes);
    filter
}

/// Whether these bytes can be a filter.
pub(super) fn is_sound(filter: &[u8]) -> bool {
    filter.split_last().is_none_or(|(probes, bits)| !bits.is_empty() && PROBES.contains(probes))
}

/// Whether a key of this hash may be in the set.
pub(super) fn may_contain(filter: &[u8], hash: u64) -> bool {
    let Some((probes, filter)) = filter.split_last() else { return true };
    bits_of(hash, filter.len() as u64 * 8, *probes).all(|bit| filter[bit / 8] & (1 << (bit % 8)) != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn false_positive_rate_matches_the_bloom_formula() {
        let key = |i: u32| hash(format!("user{i:08}").as_bytes());
        let hashes: Vec<_> = (0..10_000).map(key).collect();
        for (bits_per_key, expected) in [(5, 9_050), (8, 2_140), (10, 820), (16, 46)] {
            let filter = build(&hashes, bits_per_key);
            assert!(is_sound(&filter));
            assert!(
                (0..10_000).all(|i| may_contain(&filter, key(i))),
                "a Bloom filter must have no false negatives"
            );
            let wrong = (10_000..110_000).filter(|i| may_contain(&filter, key(*i))).count();
            let near = expected - expected / 3..expected + expected / 3;
            assert!(
                near.contains(&wrong),
                "unexpected false positive count with {bits_per_key} bits per key: {wrong} in 100 000 lookups"
            );
        }
    }

    #[test]
    fn zero_bits_per_key_disables_the_filter() {
        let filter = build(&[1, 2, 3], 0);
        assert!(filter.is_empty() && is_sound(&filter) && may_contain(&filter, 4));
        assert!(!is_sound(&[7]) && !is_sound(&[0xff, 0]) && !is_sound(&[0xff, 31]));
    }
}
