//! A deterministic hash table of small numbers, and its hash function.

use std::hash::Hasher;

/// Maps hashes to the numbers of items stored elsewhere (open addressing, linear probing, at most half full).
pub(crate) struct IndexTable {
    slots: Vec<u32>,
    used: usize,
}

/// The number that marks an empty slot. No entry may have it.
pub(crate) const EMPTY: u32 = u32::MAX;

impl IndexTable {
    pub(crate) fn new() -> Self {
        Self { slots: vec![EMPTY; 64], used: 0 }
    }

    /// The number under `hash` for which `is_it` holds.
    pub(crate) fn find(&self, hash: u64, mut is_it: impl FnMut(u32) -> bool) -> Option<u32> {
        let mask = self.slots.len() - 1;
        let mut at = hash as usize & mask;
        while self.slots[at] != EMPTY {
            if is_it(self.slots[at]) {
                return Some(self.slots[at]);
            }
            at = (at + 1) & mask;
        }
        None
    }

    /// Adds a number that is not in the table. `hash_of` returns the hash of an existing entry.
    pub(crate) fn add(&mut self, hash: u64, number: u32, hash_of: impl Fn(u32) -> u64) {
        assert!(number != EMPTY, "the hash table has too many entries for 32-bit indices");
        if self.used * 2 >= self.slots.len() {
            let slots = vec![EMPTY; self.slots.len() * 4];
            for number in std::mem::replace(&mut self.slots, slots) {
                if number != EMPTY {
                    self.insert(hash_of(number), number);
                }
            }
        }
        self.insert(hash, number);
        self.used += 1;
    }

    fn insert(&mut self, hash: u64, number: u32) {
        let mask = self.slots.len() - 1;
        let mut at = hash as usize & mask;
        while self.slots[at] != EMPTY {
            at = (at + 1) & mask;
        }
        self.slots[at] = number;
    }
}

pub(crate) fn hash_words(words: &[u64]) -> u64 {
    let mut hasher = WordHasher::default();
    for word in words {
        hasher.write_u64(*word);
    }
    hasher.finish()
}

/// A fast multiply-and-fold hash of words, as in FxHash and wyhash. It need not resist attacks.
#[derive(Default)]
pub(crate) struct WordHasher(u64);

/// Packs fewer than eight bytes and their count into a unique number. Copying them into a word would stall store
/// forwarding for a few dozen cycles.
fn short(bytes: &[u8]) -> u64 {
    let four = |at: usize| {
        u32::from_le_bytes(bytes[at..at + 4].try_into().expect("a slice of four bytes converts to an array"))
    };
    let word = match bytes.len() {
        length @ 4.. => u64::from(four(0)) | u64::from(four(length - 4)) >> (8 * (8 - length)) << 32,
        0 => 0,
        length => {
            let (first, middle, last) = (bytes[0], bytes[length / 2], bytes[length - 1]);
            u64::from(first) | u64::from(middle) << 8 | u64::from(last) << 16
        }
    };
    word ^ (bytes.len() as u64) << 56
}

impl Hasher for WordHasher {
    fn finish(&self) -> u64 {
        let wide = u128::from(self.0 ^ 0x9e37_79b9_7f4a_7c15) * 0xd6e8_feb8_6659_fd93;
        (wide >> 64) as u64 ^ wide as u64
    }

    fn write(&mut self, bytes: &[u8]) {
        let mut words = bytes.chunks_exact(8);
        for word in words.by_ref() {
            self.write_u64(u64::from_le_bytes(word.try_into().expect("chunks_exact(8) yields eight bytes")));
        }
        self.write_u64(short(words.remainder()));
    }

    fn write_u64(&mut self, word: u64) {
        let wide = u128::from(self.0.rotate_left(5) ^ word ^ 0x517c_c1b7_2722_0a95) * 0x9e37_79b9_7f4a_7c15;
        self.0 = (wide >> 64) as u64 ^ wide as u64;
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::hash::Hasher;

    use super::{IndexTable, WordHasher, hash_words};

    #[test]
    fn hash_table_stays_at_most_half_full() {
        let mut table = IndexTable::new();
        for number in 0..10_000 {
            let hash = |number: u32| hash_words(&[u64::from(number)]);
            table.add(hash(number), number, hash);
            assert!(
                table.used * 2 <= table.slots.len(),
                "the table is over half full: {} of {} slots",
                table.used,
                table.slots.len()
            );
            assert_eq!(table.find(hash(number), |other| other == number), Some(number));
        }
        assert!(table.slots.len() < 100_000, "the table grew too much: {} slots", table.slots.len());
    }

    /// Asserts that the hashes are distinct, and that their highest and lowest bits are each well spread.
    fn assert_spread(hashes: &[u64]) {
        let all: BTreeSet<u64> = hashes.iter().copied().collect();
        assert_eq!(all.len(), hashes.len(), "two inputs have the same hash");
        for shift in [0, 52] {
            // With as many buckets as hashes, a random hash leaves about one bucket in three empty.
            let indices = hashes.len() as u64;
            let used: BTreeSet<u64> =
                hashes.iter().map(|hash| (hash >> shift) % 4096 * indices / 4096).collect();
            assert!(
                used.len() * 2 > hashes.len(),
                "only {} of {} buckets are used",
                used.len(),
                hashes.len()
            );
        }
    }

    #[test]
    fn similar_inputs_get_well_spread_hashes() {
        let of_bytes = |bytes: &[u8]| {
            let mut hasher = WordHasher::default();
            hasher.write(bytes);
            hasher.finish()
        };
        let of_number = |number: usize| {
            let mut hasher = WordHasher::default();
            hasher.write_usize(number);
            hasher.finish()
        };
        assert_spread(&(0..2_000).map(of_number).collect::<Vec<u64>>());
        assert_spread(&(0..2_000).map(|number| of_number(number << 40)).collect::<Vec<u64>>());
        assert_spread(
            &(0..2_000).map(|number| hash_words(&[number % 40, number / 40])).collect::<Vec<u64>>(),
        );
        // For each length, hash a string of zeros and variants of it that differ in one byte.
        let mut texts = Vec::new();
        for length in 0..20 {
            texts.push(vec![0; length]);
            for at in 0..length {
                for byte in [1, 2, 128, 255] {
                    let mut text = vec![0; length];
                    text[at] = byte;
                    texts.push(text);
                }
            }
        }
        assert_spread(&texts.iter().map(|text| of_bytes(text)).collect::<Vec<u64>>());
    }
}
