//! The states and configurations that a search has visited.
//!
//! Both use a custom hash table, because their order must be deterministic and their entries are small and uniform. A
//! state is stored once and identified by a number. A configuration is a few words.

use std::hash::Hasher;

use crate::parts::Operation;
use crate::spec::Spec;

/// Maps hashes to the numbers of items stored elsewhere (open addressing, linear probing, at most half full).
pub(crate) struct Table {
    slots: Vec<u32>,
    used: usize,
}

const EMPTY: u32 = u32::MAX;

impl Table {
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
        assert!(number != EMPTY, "the hash table ran out of 32-bit numbers");
        if self.used * 2 >= self.slots.len() {
            let slots = vec![EMPTY; self.slots.len() * 4];
            for number in std::mem::replace(&mut self.slots, slots) {
                if number != EMPTY {
                    self.place(hash_of(number), number);
                }
            }
        }
        self.place(hash, number);
        self.used += 1;
    }

    fn place(&mut self, hash: u64, number: u32) {
        let mask = self.slots.len() - 1;
        let mut at = hash as usize & mask;
        while self.slots[at] != EMPTY {
            at = (at + 1) & mask;
        }
        self.slots[at] = number;
    }
}

/// The visited states of an object, each stored once (hash-consing), and the transitions between them.
pub(crate) struct States<S> {
    table: Table,
    states: Vec<S>,
    hashes: Vec<u64>,
    bytes: u64,
    /// Elements examined but not yet counted as steps.
    looked_at: u64,
    /// Cached transitions, unless states are plain ([`Spec::is_plain`]). Other states are expensive to build, and a
    /// search tries the same operation in the same state many times.
    steps: Option<Steps>,
}

impl<S: Spec> States<S> {
    pub(crate) fn new() -> Self {
        Self {
            table: Table::new(),
            states: Vec::new(),
            hashes: Vec::new(),
            bytes: 0,
            looked_at: 0,
            steps: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.states.len()
    }

    /// The approximate memory use, in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        let steps = self.steps.as_ref().map_or(0, |steps| steps.known.len());
        self.bytes + STEP_BYTES * steps as u64
    }

    pub(crate) fn get(&self, number: u32) -> &S {
        &self.states[number as usize]
    }

    /// Stores an initial state of size `bytes` and returns its number.
    pub(crate) fn start(&mut self, state: S, bytes: u64) -> u32 {
        if !state.is_plain() {
            self.steps.get_or_insert_with(|| Steps { table: Table::new(), known: Vec::new() });
        }
        self.number(state, |_| bytes)
    }

    /// The state after the operation at index `at` of its part, if the object can give its answer.
    pub(crate) fn after(
        &mut self,
        from: u32,
        at: u32,
        operation: &Operation<'_, S::Op, S::Ret>,
    ) -> Option<u32> {
        let Operation { op, ret, .. } = *operation;
        if S::is_read(op, ret) {
            self.looked_at += self.get(from).effort(op, ret) as u64;
            return self.get(from).step(op, ret).map(|_| from);
        }
        let step = u64::from(from) << 32 | u64::from(at);
        if let Some(known) = self.steps.as_ref().and_then(|steps| steps.find(step)) {
            return known;
        }
        self.looked_at += self.get(from).effort(op, ret) as u64;
        let after = self.get(from).step(op, ret).map(|after| self.number_after(after, from));
        if let Some(steps) = &mut self.steps {
            steps.add(step, after);
        }
        after
    }

    /// The cost of the latest steps, beyond one each.
    pub(crate) fn extra_steps(&mut self) -> u64 {
        let steps = self.looked_at / ELEMENTS_PER_STEP;
        self.looked_at %= ELEMENTS_PER_STEP;
        steps
    }

    fn number_after(&mut self, state: S, from: u32) -> u32 {
        self.number(state, |this| {
            let (before, after) = (this.get(from), &this.states[this.states.len() - 1]);
            after.bytes_beyond(before) as u64
        })
    }

    fn number(&mut self, state: S, bytes: impl FnOnce(&Self) -> u64) -> u32 {
        let mut hasher = Words::default();
        state.hash(&mut hasher);
        let hash = hasher.finish();
        let is_it = |n: u32| self.hashes[n as usize] == hash && self.states[n as usize] == state;
        if let Some(number) = self.table.find(hash, is_it) {
            return number;
        }
        let number = self.states.len() as u32;
        self.table.add(hash, number, |n| self.hashes[n as usize]);
        self.states.push(state);
        self.hashes.push(hash);
        self.bytes += bytes(self);
        number
    }
}

/// Examining this many small items takes as long as applying one operation to one state.
pub(crate) const ELEMENTS_PER_STEP: u64 = 16;

/// Cached transitions: the next state, if any, for a state and an operation.
struct Steps {
    table: Table,
    known: Vec<(u64, u32)>,
}

/// About how many bytes one remembered step takes.
const STEP_BYTES: u64 = 32;

impl Steps {
    fn find(&self, step: u64) -> Option<Option<u32>> {
        let found = self.table.find(hash_words(&[step]), |n| self.known[n as usize].0 == step)?;
        let (_, after) = self.known[found as usize];
        Some((after != EMPTY).then_some(after))
    }

    fn add(&mut self, step: u64, after: Option<u32>) {
        let number = self.known.len() as u32;
        self.table.add(hash_words(&[step]), number, |n| hash_words(&[self.known[n as usize].0]));
        self.known.push((step, after.unwrap_or(EMPTY)));
    }
}

/// The configurations that a search has visited.
///
/// A configuration has a fixed number of words (the placed answered operations and the state) and a set of used
/// optional operations. With equal words, a subset dominates its supersets. A set is therefore kept only if it is not a
/// superset of an earlier one.
pub(crate) struct Configurations {
    table: Table,
    width: usize,
    words: Vec<u64>,
    set_width: usize,
    newest: Vec<u32>,
    sets: Vec<u64>,
    older: Vec<u32>,
}

/// The result of visiting a configuration.
pub(crate) struct Visit {
    /// Whether no earlier configuration dominates it.
    pub(crate) is_new: bool,
    /// The number of set words compared.
    compared: u64,
}

impl Visit {
    /// The cost of the comparison, in steps.
    pub(crate) fn steps(&self) -> u64 {
        self.compared / ELEMENTS_PER_STEP
    }
}

impl Configurations {
    pub(crate) fn new(width: usize, set_width: usize) -> Self {
        Self {
            table: Table::new(),
            width,
            words: Vec::new(),
            set_width,
            newest: Vec::new(),
            sets: Vec::new(),
            older: Vec::new(),
        }
    }

    pub(crate) fn width(&self) -> usize {
        self.width
    }

    /// Whether a configuration with these words was visited.
    pub(crate) fn contains(&self, words: &[u64]) -> bool {
        self.number(hash_words(words), words).is_some()
    }

    fn number(&self, hash: u64, words: &[u64]) -> Option<u32> {
        self.table.find(hash, |n| &self.words[n as usize * self.width..][..self.width] == words)
    }

    /// Remembers a configuration.
    pub(crate) fn visit(&mut self, words: &[u64], set: &[u64]) -> Visit {
        let hash = hash_words(words);
        let width = self.width;
        let Some(number) = self.number(hash, words) else {
            let number = self.newest.len() as u32;
            self.table.add(hash, number, |n| hash_words(&self.words[n as usize * width..][..width]));
            self.words.extend_from_slice(words);
            self.newest.push(EMPTY);
            self.keep(number, set);
            return Visit { is_new: true, compared: 0 };
        };
        let mut compared = 0;
        let mut next = self.newest[number as usize];
        while next != EMPTY {
            compared += self.set_width as u64;
            let known = &self.sets[next as usize * self.set_width..][..self.set_width];
            if known.iter().zip(set).all(|(known, new)| known & !new == 0) {
                return Visit { is_new: false, compared };
            }
            next = self.older[next as usize];
        }
        self.keep(number, set);
        Visit { is_new: true, compared }
    }

    fn keep(&mut self, number: u32, set: &[u64]) {
        let place = self.older.len() as u32;
        assert!(place != EMPTY, "the configuration store ran out of 32-bit indices");
        self.sets.extend_from_slice(set);
        self.older.push(self.newest[number as usize]);
        self.newest[number as usize] = place;
    }
}

fn hash_words(words: &[u64]) -> u64 {
    let mut hasher = Words::default();
    for word in words {
        hasher.write_u64(*word);
    }
    hasher.finish()
}

/// A fast multiply-and-fold hash of words, as in FxHash and wyhash. It need not resist attacks.
#[derive(Default)]
pub(crate) struct Words(u64);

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

impl Hasher for Words {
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

    use super::{Configurations, STEP_BYTES, States, Steps, Table, Words, hash_words};
    use crate::models::kv::Kv;

    #[test]
    fn table_stays_at_most_half_full() {
        let mut table = Table::new();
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
            let places = hashes.len() as u64;
            let used: BTreeSet<u64> =
                hashes.iter().map(|hash| (hash >> shift) % 4096 * places / 4096).collect();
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
            let mut hasher = Words::default();
            hasher.write(bytes);
            hasher.finish()
        };
        let of_number = |number: usize| {
            let mut hasher = Words::default();
            hasher.write_usize(number);
            hasher.finish()
        };
        assert_spread(&(0..2_000).map(of_number).collect::<Vec<u64>>());
        assert_spread(&(0..2_000).map(|number| of_number(number << 40)).collect::<Vec<u64>>());
        assert_spread(
            &(0..2_000).map(|number| hash_words(&[number % 40, number / 40])).collect::<Vec<u64>>(),
        );
        // Byte strings of each length that differ in one byte.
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

    #[test]
    fn memory_estimate_counts_states_and_transitions() {
        let mut states = States::new();
        let put = |value: &str| contract::kv::Op::Put { key: "k".into(), value: value.into() };
        let (a, b) = (put("a"), put("b"));
        let first = states.start(Kv::default(), 100);
        assert_eq!((states.len(), states.bytes()), (1, 100));
        let history = {
            let mut history = contract::History::<_, contract::kv::Ret>::default();
            history.invoke(contract::Time(1), contract::ClientId(1), a);
            history.invoke(contract::Time(1), contract::ClientId(2), b);
            history
        };
        let operations = crate::parts::operations(&history).expect("the history should be well formed");
        let second = states.after(first, 0, &operations[0]).expect("a put is valid in every state");
        let beyond = states.bytes() - 100 - STEP_BYTES;
        assert_eq!(beyond, 64 + 16 + 1, "a new state costs its header, one value slot and one byte");
        assert_eq!(
            states.after(first, 0, &operations[0]),
            Some(second),
            "a repeated transition should reach the same state"
        );
        assert_eq!(
            (states.len(), states.bytes()),
            (2, 100 + beyond + STEP_BYTES),
            "a cached transition should add no memory"
        );
        states.after(second, 1, &operations[1]).expect("a put is valid in every state");
        assert_eq!((states.len(), states.bytes()), (3, 100 + 2 * beyond + 2 * STEP_BYTES));
    }

    #[test]
    fn transition_cache_returns_stored_results() {
        let mut steps = Steps { table: Table::new(), known: Vec::new() };
        assert_eq!(steps.find(7), None);
        steps.add(7, Some(3));
        steps.add(1 << 32 | 7, None);
        assert_eq!(
            (steps.find(7), steps.find(1 << 32 | 7), steps.find(8)),
            (Some(Some(3)), Some(None), None)
        );
    }

    #[test]
    fn configuration_using_a_superset_is_dominated() {
        let mut visited = Configurations::new(2, 1);
        let mut visit = |words: [u64; 2], set: u64| {
            let visit = visited.visit(&words, &[set]);
            (visit.is_new, visit.compared)
        };
        assert_eq!(visit([1, 2], 0b110), (true, 0));
        assert_eq!(visit([1, 2], 0b111), (false, 1));
        assert_eq!(visit([1, 2], 0b011), (true, 1));
        assert_eq!(visit([1, 2], 0b111), (false, 1), "the newest set should be compared first");
        assert_eq!(visit([1, 2], 0b110), (false, 2));
        assert_eq!(visit([2, 2], 0b111), (true, 0));
        assert!(visited.contains(&[1, 2]) && visited.contains(&[2, 2]) && !visited.contains(&[2, 1]));
    }
}
