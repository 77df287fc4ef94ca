//! The order of keys. Most are short, or differ in their first words, so a call of `memcmp` costs more than the comparison.

use std::cmp::Ordering;

/// The same as `one.cmp(other)`.
#[inline]
pub(crate) fn compare(mut one: &[u8], mut other: &[u8]) -> Ordering {
    while let (Some((word, rest)), Some((other_word, other_rest))) =
        (one.split_first_chunk(), other.split_first_chunk())
    {
        if word != other_word {
            return u64::from_be_bytes(*word).cmp(&u64::from_be_bytes(*other_word));
        }
        (one, other) = (rest, other_rest);
    }
    one.iter().cmp(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_compare_as_byte_strings() {
        let key =
            |len: usize, high: usize| Vec::from_iter((0..len).map(|at| if at == high { 200 } else { 0 }));
        let keys = Vec::from_iter((0..20).flat_map(|len| (0..=len).map(move |high| key(len, high))));
        for one in &keys {
            keys.iter()
                .for_each(|other| assert_eq!(compare(one, other), one.cmp(other), "{one:?} and {other:?}"));
        }
    }
}
