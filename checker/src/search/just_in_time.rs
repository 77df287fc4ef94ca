//! Just-in-time linearization: all linearizations at once, return by return.
//!
//! After Lowe ("Testing for linearizability", 2017). Instead of searching depth first, this advances the *set* of all
//! configurations from one front to the next and discards earlier ones. It uses the configurations, transitions and
//! pruning of [`linearizability`](crate::linearizability), so the verdict is the same. Memory depends on the number of
//! simultaneous configurations, not on the length of the history. The set at a front summarises the whole history
//! before it.

use crate::linearizability::{ResumableSearch, Status};
use crate::parts::Part;
use crate::search::visited::{ELEMENTS_PER_STEP, StateStore, VisitedConfigurations};
use crate::search::windows::ConcurrencyWindows;
use crate::spec::{Helpers, Spec};

/// This few states are not worth discarding.
const STATES_MIN: usize = 256;

/// A configuration: the effect of a linearized prefix on the rest of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PrefixConfiguration<S> {
    pub(crate) state: S,
    /// The answered operations at or after the front that are already placed, sorted.
    pub(crate) placed: Vec<u32>,
    /// The placed operations of unknown outcome, one bit each.
    pub(crate) used: Vec<u64>,
    /// Whether it over-approximates several configurations.
    pub(crate) is_merged: bool,
}

/// The sets of configurations of a part, front by front.
pub(crate) struct JustInTimeSearch<'p, 'h, S: Spec> {
    part: &'p Part<'h, S>,
    windows: ConcurrencyWindows,
    is_read: Vec<bool>,
    helpers: Vec<Option<Box<Helpers>>>,
    states: StateStore<S>,
    /// How many states survived the last clean-up.
    states_kept: usize,
    /// The configurations found so far at each front, the first front last.
    layers: Vec<ConfigurationLayer>,
    front: u32,
    width: usize,
    words: Vec<u64>,
    steps: u64,
}

/// The configurations at one front.
struct ConfigurationLayer {
    front: u32,
    visited: VisitedConfigurations,
    /// The words and the set of each configuration, stored contiguously.
    found: Vec<u64>,
    /// How many of them were expanded.
    done: usize,
}

/// A decoded configuration.
struct DecodedConfiguration {
    front: u32,
    state: u32,
    target: Option<u32>,
    placed: Vec<u32>,
    used: Vec<u64>,
    is_merged: bool,
}

impl<'p, 'h, S: Spec> JustInTimeSearch<'p, 'h, S> {
    /// Starts with the object in state `initial`.
    pub(crate) fn from_start(part: &'p Part<'h, S>, initial: &S) -> Self {
        let used = vec![0; (part.operations.len() - part.answered).div_ceil(64)];
        Self::new(
            part,
            [PrefixConfiguration { state: initial.clone(), placed: Vec::new(), used, is_merged: false }],
        )
    }

    /// Starts in all these configurations.
    pub(crate) fn new(
        part: &'p Part<'h, S>,
        starts: impl IntoIterator<Item = PrefixConfiguration<S>>,
    ) -> Self {
        let windows = ConcurrencyWindows::new(part);
        let width = 2 + windows.widest().saturating_sub(1).div_ceil(64);
        let mut layers = Self {
            part,
            windows,
            is_read: part.reads(),
            helpers: vec![None; part.answered],
            states: StateStore::new(),
            states_kept: 0,
            layers: Vec::new(),
            front: 0,
            width,
            words: Vec::with_capacity(width),
            steps: 0,
        };
        for PrefixConfiguration { state, placed, used, is_merged } in starts {
            let state = layers.states.start(state, 0);
            let mut open = DecodedConfiguration { front: 0, state, target: None, placed, used, is_merged };
            open.skip_placed();
            layers.found(open);
        }
        layers
    }

    /// Runs until all configurations at front `to` are known, or for about `steps` steps.
    pub(crate) fn run_to(&mut self, to: usize, steps: u64) -> Status {
        let until = self.steps.saturating_add(steps);
        let length = self.width + self.used_width();
        while let Some(layer) = self.layers.last_mut() {
            let front = layer.front;
            if front as usize >= to {
                return Status::Linearizable;
            }
            self.front = front;
            let Some(words) = layer.found.get(layer.done * length..(layer.done + 1) * length) else {
                // This layer has no configuration left to expand. If it is the only layer, no order exists. Keep the
                // layer in that case, because it records how far the search got.
                if self.layers.len() == 1 {
                    return Status::Refuted;
                }
                self.layers.pop();
                self.forget_states();
                continue;
            };
            if self.steps >= until {
                return Status::Paused;
            }
            layer.done += 1;
            let words = words.to_vec();
            let open = self.decoded(front, &words);
            self.advance(&open);
        }
        unreachable!("the search's stack of layers should never become empty")
    }

    /// Discards the states that no front uses, if there are enough of them.
    fn forget_states(&mut self) {
        if self.states.len() < self.states_kept.max(STATES_MIN) * 4 {
            return;
        }
        let states = std::mem::replace(&mut self.states, StateStore::new());
        let bytes = states.bytes() / states.len() as u64;
        for layer in std::mem::take(&mut self.layers).into_iter().rev() {
            for words in layer.found.chunks(self.width + self.used_width()) {
                let mut open = self.decoded(layer.front, words);
                open.state = self.states.start(states.get(open.state).clone(), bytes);
                self.found(open);
            }
        }
        self.states_kept = self.states.len();
    }

    /// All configurations that place every operation before `front`. Earlier fronts must be expanded already.
    /// Configurations that await a target are skipped, because their variants without the helper are included.
    pub(crate) fn reached(&self, front: usize) -> Vec<PrefixConfiguration<S>> {
        let mut reached = Vec::new();
        for layer in self.layers.iter().rev().filter(|layer| layer.front as usize >= front) {
            for words in layer.found.chunks(self.width + self.used_width()) {
                let DecodedConfiguration { state, target: None, placed, used, is_merged, .. } =
                    self.decoded(layer.front, words)
                else {
                    continue;
                };
                let placed = (front as u32..layer.front).chain(placed).collect();
                reached.push(PrefixConfiguration {
                    state: self.states.get(state).clone(),
                    placed,
                    used,
                    is_merged,
                });
            }
        }
        reached
    }

    fn used_width(&self) -> usize {
        (self.part.operations.len() - self.part.answered).div_ceil(64)
    }

    fn decoded(&self, front: u32, words: &[u64]) -> DecodedConfiguration {
        let mut placed = Vec::new();
        if (front as usize) < self.part.answered {
            for (word, others) in words[2..].iter().zip(self.windows.open(front as usize)[1..].chunks(64)) {
                placed.extend((0..others.len()).filter(|bit| word >> bit & 1 == 1).map(|bit| others[bit]));
            }
        }
        DecodedConfiguration {
            front,
            state: words[0] as u32,
            target: (words[1] as u32).checked_sub(1),
            placed,
            used: words[self.width..].to_vec(),
            is_merged: words[1] >> 32 == 1,
        }
    }

    /// Finds all successors of a configuration.
    fn advance(&mut self, open: &DecodedConfiguration) {
        let front = open.front as usize;
        if let Some(target) = open.target {
            // The search has just placed writes of unknown outcome to explain the answer of `target`. Try `target`
            // next, and then try further writes. If `target` is a read that already matches the state, skip the further
            // writes: they can go after the read.
            if !(self.place(open, target as usize, None) && self.is_read[target as usize]) {
                self.help(open, target);
            }
            return;
        }
        let focus: Vec<u32> = self.windows.focus(front).to_vec();
        self.steps += focus.len() as u64 / ELEMENTS_PER_STEP;
        let is_left = |operation: &&u32| open.placed.binary_search(operation).is_err();
        for operation in focus.iter().filter(is_left) {
            if self.is_read[*operation as usize] && self.place(open, *operation as usize, None) {
                return;
            }
        }
        for operation in focus.iter().filter(is_left) {
            if !self.is_read[*operation as usize] {
                self.place(open, *operation as usize, None);
            }
        }
        if self.windows.optional(front) > 0 {
            for target in focus.iter().filter(is_left) {
                self.help(open, *target);
            }
        }
    }

    /// Places each operation of unknown outcome that may help `target`.
    fn help(&mut self, open: &DecodedConfiguration, target: u32) {
        let part = self.part;
        let invoked = part.answered + self.windows.optional(open.front as usize);
        let windows = &self.windows;
        let is_used = |optional: usize| open.used[optional / 64] >> (optional % 64) & 1 == 1;
        let is_possible = |helper: &usize| {
            let optional = helper - part.answered;
            *helper < invoked && !is_used(optional) && windows.previous_equal(optional).is_none_or(is_used)
        };
        self.steps += (part.operations.len() - part.answered) as u64 / ELEMENTS_PER_STEP;
        let helpers =
            self.helpers[target as usize].get_or_insert_with(|| Box::new(S::helpers(part, target as usize)));
        let each = helpers.each.iter().copied().filter(is_possible);
        // The unanswered writes in `alike` are interchangeable in the history so far, so trying one is enough. If the
        // history continues, a later read may tell them apart, so try them all.
        let enough = if part.has_continuation() { usize::MAX } else { 1 };
        let alike = helpers.alike.iter().copied().filter(is_possible).take(enough);
        for helper in each.chain(alike).collect::<Vec<_>>() {
            self.place(open, helper, Some(target));
        }
    }

    /// Tries to place the operation, and returns whether it fits.
    fn place(&mut self, open: &DecodedConfiguration, operation: usize, target: Option<u32>) -> bool {
        self.steps += 1;
        let after = self.states.after(open.state, operation as u32, &self.part.operations[operation]);
        self.steps += self.states.extra_steps();
        let Some(state) = after else { return false };
        if let Some(target) = target
            && (state == open.state
                || !self.states.get(state).is_helped(self.part, operation, target as usize))
        {
            return false;
        }
        let (placed, used) = (open.placed.clone(), open.used.clone());
        let mut next = DecodedConfiguration {
            front: open.front,
            state,
            target,
            placed,
            used,
            is_merged: open.is_merged,
        };
        match operation.checked_sub(self.part.answered) {
            Some(optional) => next.used[optional / 64] |= 1 << (optional % 64),
            None if operation == open.front as usize => {
                next.front += 1;
                next.skip_placed();
            }
            None => {
                let at = next.placed.partition_point(|placed| (*placed as usize) < operation);
                next.placed.insert(at, operation as u32);
            }
        }
        self.found(next);
        true
    }

    fn found(&mut self, open: DecodedConfiguration) {
        let DecodedConfiguration { front, state, target, placed, used, is_merged } = open;
        self.words.clear();
        let target = target.map_or(0, |target| u64::from(target) + 1);
        self.words.extend([u64::from(state), u64::from(is_merged) << 32 | target]);
        if (front as usize) < self.part.answered {
            for others in self.windows.open(front as usize)[1..].chunks(64) {
                let is_placed = |operation: &u32| placed.binary_search(operation).is_ok();
                let bits = others.iter().enumerate().filter(|(_, operation)| is_placed(operation));
                self.words.push(bits.fold(0, |word, (bit, _)| word | 1 << bit));
            }
        }
        self.words.resize(self.width, 0);
        let index = self.layers.partition_point(|layer| layer.front > front);
        if self.layers.get(index).is_none_or(|layer| layer.front != front) {
            let visited = VisitedConfigurations::new(self.width, used.len());
            self.layers.insert(index, ConfigurationLayer { front, visited, found: Vec::new(), done: 0 });
        }
        let layer = &mut self.layers[index];
        let visit = layer.visited.visit(&self.words, &used);
        self.steps += visit.steps();
        if visit.is_new {
            layer.found.extend_from_slice(&self.words);
            layer.found.extend_from_slice(&used);
        }
    }
}

impl DecodedConfiguration {
    /// Moves the front to the first unplaced operation.
    fn skip_placed(&mut self) {
        let skipped = self.placed.iter().zip(self.front..).take_while(|(placed, front)| **placed == *front);
        let skipped = skipped.count();
        self.front += skipped as u32;
        self.placed.drain(..skipped);
    }
}

impl<S: Spec> ResumableSearch for JustInTimeSearch<'_, '_, S> {
    fn run(&mut self, steps: u64) -> Status {
        self.run_to(self.part.answered, steps)
    }

    fn steps(&self) -> u64 {
        self.steps
    }

    fn bytes(&self) -> u64 {
        let words: usize = self.layers.iter().map(|layer| layer.found.len()).sum();
        self.states.bytes() + 16 * words as u64
    }

    fn front(&self) -> usize {
        self.front as usize
    }

    /// Orders are not kept.
    fn longest(&self) -> Vec<u32> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::{JustInTimeSearch, STATES_MIN};
    use crate::division::split;
    use crate::generate::{self, Flaw, Mix, Values, Workload};
    use crate::linearizability::{ResumableSearch, Search, Status};
    use crate::models::kv::Kv;

    /// The histories are long enough that old states are discarded many times.
    #[test]
    fn just_in_time_search_agrees_with_depth_first_search() {
        let mut refuted = 0;
        for seed in 0..30 {
            let workload = Workload {
                clients: 5,
                operations: 1_500,
                keys: 4,
                mix: Mix { get: 40, put: 25, append: 10, delete: 5, cas: 15, scan: 5, decide: 0 },
                values: Values::Unique { bytes_min: 1 },
                unknown_per_mille: seed as u32 % 3,
                flaw: if seed % 2 == 0 { Flaw::None } else { Flaw::StaleRead { from: 1_200 } },
            };
            let history = generate::kv(&workload, seed);
            for part in &split(&history, &Kv::default()).expect("the history should be well formed") {
                let (mut search, mut jit) =
                    (Search::new(part, &Kv::default()), JustInTimeSearch::from_start(part, &Kv::default()));
                let expected = ResumableSearch::run(&mut search, 3_000_000);
                while jit.run(100) == Status::Paused && jit.steps() < 3_000_000 {
                    let count = jit.states.len();
                    assert!(
                        count < STATES_MIN * 4 + 100,
                        "unused states are not discarded: {count} are kept"
                    );
                    let average = jit.states.bytes() / count as u64;
                    assert!(
                        count < STATES_MIN || (100..300).contains(&average),
                        "implausible memory estimate: {average} bytes per state"
                    );
                }
                assert!(
                    jit.steps() >= jit.front() as u64,
                    "each linearized operation should cost at least one search step"
                );
                assert!(
                    jit.bytes() > jit.states.bytes(),
                    "the memory estimate should include configurations"
                );
                let found = jit.run(1);
                assert!(
                    found == expected || expected == Status::Paused || found == Status::Paused,
                    "seed {seed}: the two searches disagree"
                );
                if found == Status::Refuted && expected == Status::Refuted {
                    assert_eq!(
                        jit.front(),
                        search.front(),
                        "seed {seed}: both searches should blame the same operation"
                    );
                    refuted += 1;
                }
                assert!(jit.layers.len() < 100, "the search should discard the layers that it has finished");
            }
        }
        assert!(refuted > 5, "too few test histories were non-linearizable: {refuted}");
    }
}
