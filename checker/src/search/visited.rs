//! The states and configurations that a search has visited.
//!
//! Both use a custom hash table, because their order must be deterministic and their entries are small and uniform. A
//! state is stored once and identified by a number. A configuration is a few words.

use std::hash::Hasher;

use crate::collections::hash_table::{EMPTY, IndexTable, WordHasher, hash_words};
use crate::parts::Operation;
use crate::spec::Spec;

/// The visited states of an object, each stored once (hash-consing), and the transitions between them.
pub(crate) struct StateStore<S> {
    table: IndexTable,
    states: Vec<S>,
    hashes: Vec<u64>,
    bytes: u64,
    /// Elements examined but not yet counted as steps.
    examined: u64,
    /// Cached transitions, unless states are plain ([`Spec::is_plain`]). Other states are expensive to build, and a
    /// search tries the same operation in the same state many times.
    steps: Option<TransitionCache>,
}

impl<S: Spec> StateStore<S> {
    pub(crate) fn new() -> Self {
        Self {
            table: IndexTable::new(),
            states: Vec::new(),
            hashes: Vec::new(),
            bytes: 0,
            examined: 0,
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
            self.steps.get_or_insert_with(|| TransitionCache { table: IndexTable::new(), known: Vec::new() });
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
            self.examined += self.get(from).effort(op, ret) as u64;
            return self.get(from).step(op, ret).map(|_| from);
        }
        let step = u64::from(from) << 32 | u64::from(at);
        if let Some(known) = self.steps.as_ref().and_then(|steps| steps.find(step)) {
            return known;
        }
        self.examined += self.get(from).effort(op, ret) as u64;
        let after = self.get(from).step(op, ret).map(|after| self.number_after(after, from));
        if let Some(steps) = &mut self.steps {
            steps.add(step, after);
        }
        after
    }

    /// The cost of the latest steps, beyond one each.
    pub(crate) fn extra_steps(&mut self) -> u64 {
        let steps = self.examined / ELEMENTS_PER_STEP;
        self.examined %= ELEMENTS_PER_STEP;
        steps
    }

    fn number_after(&mut self, state: S, from: u32) -> u32 {
        self.number(state, |this| {
            let (before, after) = (this.get(from), &this.states[this.states.len() - 1]);
            after.bytes_beyond(before) as u64
        })
    }

    fn number(&mut self, state: S, bytes: impl FnOnce(&Self) -> u64) -> u32 {
        let mut hasher = WordHasher::default();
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
struct TransitionCache {
    table: IndexTable,
    known: Vec<(u64, u32)>,
}

/// About how many bytes one remembered step takes.
const STEP_BYTES: u64 = 32;

impl TransitionCache {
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
pub(crate) struct VisitedConfigurations {
    table: IndexTable,
    width: usize,
    words: Vec<u64>,
    set_width: usize,
    newest: Vec<u32>,
    sets: Vec<u64>,
    older: Vec<u32>,
}

/// The result of visiting a configuration.
pub(crate) struct VisitResult {
    /// Whether no earlier configuration dominates it.
    pub(crate) is_new: bool,
    /// The number of set words compared.
    compared: u64,
}

impl VisitResult {
    /// The cost of the comparison, in steps.
    pub(crate) fn steps(&self) -> u64 {
        self.compared / ELEMENTS_PER_STEP
    }
}

impl VisitedConfigurations {
    pub(crate) fn new(width: usize, set_width: usize) -> Self {
        Self {
            table: IndexTable::new(),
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
    pub(crate) fn visit(&mut self, words: &[u64], set: &[u64]) -> VisitResult {
        let hash = hash_words(words);
        let width = self.width;
        let Some(number) = self.number(hash, words) else {
            let number = self.newest.len() as u32;
            self.table.add(hash, number, |n| hash_words(&self.words[n as usize * width..][..width]));
            self.words.extend_from_slice(words);
            self.newest.push(EMPTY);
            self.keep(number, set);
            return VisitResult { is_new: true, compared: 0 };
        };
        let mut compared = 0;
        let mut next = self.newest[number as usize];
        while next != EMPTY {
            compared += self.set_width as u64;
            let known = &self.sets[next as usize * self.set_width..][..self.set_width];
            if known.iter().zip(set).all(|(known, new)| known & !new == 0) {
                return VisitResult { is_new: false, compared };
            }
            next = self.older[next as usize];
        }
        self.keep(number, set);
        VisitResult { is_new: true, compared }
    }

    fn keep(&mut self, number: u32, set: &[u64]) {
        let index = self.older.len() as u32;
        assert!(index != EMPTY, "the configuration store ran out of 32-bit indices");
        self.sets.extend_from_slice(set);
        self.older.push(self.newest[number as usize]);
        self.newest[number as usize] = index;
    }
}

#[cfg(test)]
mod tests {
    use super::{IndexTable, STEP_BYTES, StateStore, TransitionCache, VisitedConfigurations};
    use crate::models::kv::Kv;

    #[test]
    fn memory_estimate_counts_states_and_transitions() {
        let mut states = StateStore::new();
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
        assert_eq!(
            beyond,
            64 + 16 + 1,
            "a new state should add the size of its header, one map slot and a one-byte value"
        );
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
        let mut steps = TransitionCache { table: IndexTable::new(), known: Vec::new() };
        assert_eq!(steps.find(7), None);
        steps.add(7, Some(3));
        steps.add(1 << 32 | 7, None);
        assert_eq!(
            (steps.find(7), steps.find(1 << 32 | 7), steps.find(8)),
            (Some(Some(3)), Some(None), None)
        );
    }

    #[test]
    fn configuration_is_skipped_if_already_reached_with_a_subset_of_its_operations() {
        let mut visited = VisitedConfigurations::new(2, 1);
        let mut visit = |words: [u64; 2], set: u64| {
            let visit = visited.visit(&words, &[set]);
            (visit.is_new, visit.compared)
        };
        assert_eq!(visit([1, 2], 0b110), (true, 0));
        assert_eq!(visit([1, 2], 0b111), (false, 1));
        assert_eq!(visit([1, 2], 0b011), (true, 1));
        assert_eq!(
            visit([1, 2], 0b111),
            (false, 1),
            "the lookup should match the most recently stored set in one comparison"
        );
        assert_eq!(visit([1, 2], 0b110), (false, 2));
        assert_eq!(visit([2, 2], 0b111), (true, 0));
        assert!(visited.contains(&[1, 2]) && visited.contains(&[2, 2]) && !visited.contains(&[2, 1]));
    }
}
