//! Searches for a linearization: an order of the operations that the object accepts and that respects real time.
//!
//! After Wing & Gong ("Testing and verifying concurrent objects", 1993) and Lowe ("Testing for linearizability", 2017).
//! The search places one operation after another, depth first. It never revisits a configuration, which is the set of
//! placed operations and the state.
//!
//! Answered operations are numbered in return order. The *front* is the first unplaced one. The next operation placed
//! must have been invoked before the front returned. The answered candidates are those open at that moment, at most one
//! per client. A configuration is thus the front, one bit for each *other* operation open at its return, the set of
//! used operations of unknown outcome, and the state's number. Its size depends on the number of clients, not on the
//! length of the history.
//!
//! Four rules prune the search. If any linearization exists, they keep one with as few operations of unknown outcome as
//! possible, each as late as possible:
//!
//! - *Focus.* Only operations that share keys with the front, directly or through other open operations, are tried. The
//!   rest can just as well follow the front (a persistent set, Godefroid).
//! - *Reads first.* A read whose answer fits the state is placed without trying alternatives, because no position is
//!   better.
//! - *Helpers.* An operation of unknown outcome is placed only to enable an answered one, the *target*. Only further
//!   helpers may come between them ([`Spec::helpers`]). A helper must change the state to one that can lead to the
//!   target ([`Spec::is_helped`]). Among equal helpers, the first invoked is used.
//! - *Dominance.* A configuration is skipped if a visited one differs only in using fewer operations of unknown
//!   outcome.
//!
//! The front that the search never passes does not depend on the path taken. It is the first return that no order
//! explains, given the later answers of the operations open at that time.

use crate::parts::{Operation, Part};
use crate::search::visited::{ELEMENTS_PER_STEP, StateStore, VisitedConfigurations};
use crate::search::windows::ConcurrencyWindows;
use crate::spec::{Helpers, RegisterOp, Spec};

/// How far a search has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// There is an order.
    Linearizable,
    /// There is none.
    Refuted,
    /// Undecided so far. [`Search::run`] resumes the search.
    Paused,
}

/// A resumable algorithm that looks for a linearization of one part.
pub(crate) trait ResumableSearch {
    /// Runs for about `steps` steps.
    fn run(&mut self, steps: u64) -> Status;
    /// The steps taken so far.
    fn steps(&self) -> u64;
    /// The approximate memory use, in bytes.
    fn bytes(&self) -> u64;
    /// The first answered operation that could not be placed so far together with all before it.
    fn front(&self) -> usize;
    /// An order that contains all operations before the front.
    fn longest(&self) -> Vec<u32>;
}

impl<S: Spec> ResumableSearch for Search<'_, '_, S> {
    fn run(&mut self, steps: u64) -> Status {
        self.run(steps)
    }

    fn steps(&self) -> u64 {
        self.steps
    }

    fn bytes(&self) -> u64 {
        self.states.bytes()
    }

    fn front(&self) -> usize {
        self.front()
    }

    fn longest(&self) -> Vec<u32> {
        self.longest_indices()
    }
}

/// A resumable search for a linearization of one part.
pub struct Search<'p, 'h, S: Spec> {
    part: &'p Part<'h, S>,
    windows: ConcurrencyWindows,
    /// Per answered operation, whether it never changes the state.
    is_read: Vec<bool>,
    /// Per answered operation, its helpers, computed on demand.
    helpers: Vec<Option<Box<Helpers>>>,
    states: StateStore<S>,
    visited: VisitedConfigurations,
    /// Per operation, whether it is placed.
    placed: Vec<bool>,
    /// The placed operations of unknown outcome, one bit each.
    used: Vec<u64>,
    /// The configurations in which a target was helped. Set only if operations of unknown outcome may repeat.
    with_repeats: Option<VisitedConfigurations>,
    path: Vec<PlacedOperation>,
    at: SearchPosition,
    longest: LongestPath,
    words: Vec<u64>,
    steps: u64,
}

/// The position of a search, apart from the placed operations.
#[derive(Clone, Copy)]
struct SearchPosition {
    front: u32,
    state: u32,
    /// The operation that the helpers placed last must help.
    target: Option<u32>,
    next: NextCandidate,
}

/// What is tried next in a configuration.
#[derive(Clone, Copy)]
enum NextCandidate {
    /// The reads in focus, from this index on.
    Read(u32),
    /// The other operations in focus, from this index on.
    Write(u32),
    /// The helpers of the operation at this index in the focus, from this helper on.
    Helper(u32, u32),
    /// The target of the helpers just placed.
    Target,
    /// Another helper of the same target, from this helper on.
    More(u32),
    /// Nothing is left to try.
    Nothing,
}

/// An operation on the current path, with the configuration before it.
#[derive(Clone, Copy)]
struct PlacedOperation {
    operation: u32,
    before: SearchPosition,
}

impl<'p, 'h, S: Spec> Search<'p, 'h, S> {
    /// A search that starts with the object in state `initial`.
    pub fn new(part: &'p Part<'h, S>, initial: &S) -> Self {
        let windows = ConcurrencyWindows::new(part);
        let optional = part.operations.len() - part.answered;
        // `width` is the number of 64-bit words in an encoded configuration. One word holds the first unplaced
        // operation and the state. Another holds `target`, if any outcome is unknown. The rest hold one bit per
        // operation that is concurrent with the first unplaced one.
        let width = 1 + windows.widest().saturating_sub(1).div_ceil(64) + usize::from(optional > 0);
        let mut states = StateStore::new();
        let state = states.start(initial.clone(), 0);
        Self {
            part,
            windows,
            is_read: part.reads(),
            helpers: vec![None; part.answered],
            states,
            visited: VisitedConfigurations::new(width, optional.div_ceil(64)),
            placed: vec![false; part.operations.len()],
            used: vec![0; optional.div_ceil(64)],
            with_repeats: None,
            path: Vec::with_capacity(part.operations.len()),
            at: SearchPosition { front: 0, state, target: None, next: NextCandidate::Read(0) },
            longest: LongestPath::default(),
            words: Vec::with_capacity(width),
            steps: 0,
        }
    }

    /// A search in which operations of unknown outcome may repeat. It is short, because it need not track which were
    /// used. If it finds no order, none exists.
    pub(crate) fn with_repeats(part: &'p Part<'h, S>, initial: &S) -> Self {
        let search = Self::new(part, initial);
        Self { with_repeats: Some(VisitedConfigurations::new(search.visited.width(), 0)), ..search }
    }

    /// Runs for about `steps` steps.
    pub fn run(&mut self, steps: u64) -> Status {
        let until = self.steps.saturating_add(steps);
        while (self.at.front as usize) < self.part.answered {
            if self.steps >= until {
                return Status::Paused;
            }
            match self.candidate() {
                Some((operation, target)) => self.place(operation, target),
                None if self.path.is_empty() => return Status::Refuted,
                None => self.undo(),
            }
        }
        Status::Linearizable
    }

    /// The steps taken so far. A step applies one operation to one state, or examines sixteen elements, helpers or
    /// configurations.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// The index of the first operation, in return order, that has not been placed together with all earlier ones.
    /// Equals the number of answered operations if all were placed.
    pub fn front(&self) -> usize {
        self.longest.front.max(self.at.front) as usize
    }

    /// An order that contains all operations that returned before [`Search::front`], as indices into the part.
    pub fn longest(&self) -> Vec<usize> {
        self.longest_indices().into_iter().map(|index| index as usize).collect()
    }

    fn longest_indices(&self) -> Vec<u32> {
        if self.at.front >= self.longest.front {
            return self.path.iter().map(|placement| placement.operation).collect();
        }
        self.longest.order.clone()
    }

    /// The next operation to try, and the target if it is a helper.
    fn candidate(&mut self) -> Option<(usize, Option<u32>)> {
        let front = self.at.front as usize;
        loop {
            let focus = self.windows.focus(front);
            match self.at.next {
                NextCandidate::Read(at) => {
                    let Some(&operation) = focus.get(at as usize) else {
                        self.at.next = NextCandidate::Write(0);
                        continue;
                    };
                    self.at.next = NextCandidate::Read(at + 1);
                    if self.is_read[operation as usize] && !self.placed[operation as usize] {
                        return Some((operation as usize, None));
                    }
                }
                NextCandidate::Write(at) => {
                    let Some(&operation) = focus.get(at as usize) else {
                        let no_helpers = self.windows.optional(front) == 0;
                        self.at.next =
                            if no_helpers { NextCandidate::Nothing } else { NextCandidate::Helper(0, 0) };
                        continue;
                    };
                    self.at.next = NextCandidate::Write(at + 1);
                    if !self.is_read[operation as usize] && !self.placed[operation as usize] {
                        return Some((operation as usize, None));
                    }
                }
                NextCandidate::Helper(at, from) => {
                    let target = *focus.get(at as usize)?;
                    let helper = match self.placed[target as usize] || self.is_helped(target) {
                        true => None,
                        false => self.helper(target, from),
                    };
                    if let Some((helper, next)) = helper {
                        self.at.next = NextCandidate::Helper(at, next);
                        return Some((helper, Some(target)));
                    }
                    self.at.next = NextCandidate::Helper(at + 1, 0);
                }
                NextCandidate::Target => {
                    self.at.next = NextCandidate::More(0);
                    return Some((
                        self.at
                            .target
                            .expect("an unanswered operation was placed with no answered operation to enable")
                            as usize,
                        None,
                    ));
                }
                NextCandidate::More(from) => {
                    let target = self
                        .at
                        .target
                        .expect("an unanswered operation was placed with no answered operation to enable");
                    if self.is_helped(target) {
                        return None;
                    }
                    let (helper, next) = self.helper(target, from)?;
                    self.at.next = NextCandidate::More(next);
                    return Some((helper, Some(target)));
                }
                NextCandidate::Nothing => return None,
            }
        }
    }

    /// The first placeable helper of `target`, starting at number `from`, and the next number. The `alike` helpers
    /// share one number.
    fn helper(&mut self, target: u32, from: u32) -> Option<(usize, u32)> {
        let invoked = self.part.answered + self.windows.optional(self.at.front as usize);
        let (part, windows, placed) = (self.part, &self.windows, &self.placed);
        // Identical operations of unknown outcome are interchangeable. Place them only in invocation order, so that the
        // search does not try their permutations.
        let is_possible = |helper: usize| {
            let is_next = |previous_equal: usize| placed[part.answered + previous_equal];
            helper < invoked
                && !placed[helper]
                && windows.previous_equal(helper - part.answered).is_none_or(is_next)
        };
        let helpers = &mut self.helpers[target as usize];
        if helpers.is_none() {
            self.steps += (part.operations.len() - part.answered) as u64 / ELEMENTS_PER_STEP;
        }
        let Helpers { each, alike } =
            &**helpers.get_or_insert_with(|| Box::new(S::helpers(part, target as usize)));
        let rest = each.get(from as usize..).unwrap_or_default();
        let found = rest.iter().position(|helper| is_possible(*helper));
        self.steps += found.unwrap_or(rest.len()) as u64 / ELEMENTS_PER_STEP;
        if let Some(at) = found {
            return Some((rest[at], from + at as u32 + 1));
        }
        if from as usize > each.len() {
            return None;
        }
        let found = alike.iter().position(|helper| is_possible(*helper));
        self.steps += found.unwrap_or(alike.len()) as u64 / ELEMENTS_PER_STEP;
        Some((alike[found?], each.len() as u32 + 1))
    }

    /// Whether helpers already led to this target from the same front and placed operations, so that other helpers
    /// would end in the same state.
    fn is_helped(&mut self, target: u32) -> bool {
        self.describe(u64::from(self.at.front), Some(target));
        self.with_repeats.as_ref().is_some_and(|helped| helped.contains(&self.words))
    }

    /// Notes that helpers led to their target, if the target alone determines the resulting state.
    fn note_helped(&mut self, target: u32) {
        let Operation { op, ret, .. } = self.part.operations[target as usize];
        let determines =
            matches!(S::register_op(op, ret), Some(RegisterOp::Read(_) | RegisterOp::Swap { .. }));
        if determines && self.part.keys.len() == 1 {
            self.describe(u64::from(self.at.front), Some(target));
            if let Some(helped) = &mut self.with_repeats {
                helped.visit(&self.words, &[]);
            }
        }
    }

    fn place(&mut self, operation: usize, target: Option<u32>) {
        self.steps += 1;
        let after = self.states.after(self.at.state, operation as u32, &self.part.operations[operation]);
        self.steps += self.states.extra_steps();
        let Some(after) = after else { return };
        // An operation of unknown outcome is placed only to make the operation `target` valid. Skip it if it leaves the
        // state unchanged, or if its new state cannot lead to the answer of `target`.
        if let Some(target) = target
            && (after == self.at.state
                || !self.states.get(after).is_helped(self.part, operation, target as usize))
        {
            return;
        }
        // A read changes nothing, so placing it as soon as it matches the state is always safe. Backtracking therefore
        // skips the alternatives to this read.
        if target.is_none() && self.is_read[operation] {
            self.at.next = NextCandidate::Nothing;
        }
        if self.with_repeats.is_some() && self.at.target == Some(operation as u32) {
            self.note_helped(operation as u32);
        }
        self.mark(operation, true);
        self.path.push(PlacedOperation { operation: operation as u32, before: self.at });
        let next = if target.is_some() { NextCandidate::Target } else { NextCandidate::Read(0) };
        self.at = SearchPosition { front: self.at.front, state: after, target, next };
        while (self.at.front as usize) < self.part.answered && self.placed[self.at.front as usize] {
            self.at.front += 1;
        }
        if (self.at.front as usize) < self.part.answered && !self.visit() {
            self.at.next = NextCandidate::Nothing;
        }
    }

    /// Records the configuration, and returns whether no visited one dominates it.
    fn visit(&mut self) -> bool {
        self.describe(u64::from(self.at.front) << 32 | u64::from(self.at.state), self.at.target);
        let visit = self.visited.visit(&self.words, &self.used);
        // Charge the budget for the lookup, and for the scan of concurrent operations that finds the next candidate.
        let open = self.windows.open(self.at.front as usize).len() as u64;
        self.steps += visit.steps() + open / (2 * ELEMENTS_PER_STEP);
        visit.is_new
    }

    /// Encodes `first`, the target if there can be one, and the placed operations into `words`.
    fn describe(&mut self, first: u64, target: Option<u32>) {
        self.words.clear();
        self.words.push(first);
        if !self.used.is_empty() {
            self.words.push(target.map_or(0, |target| u64::from(target) + 1));
        }
        for others in self.windows.open(self.at.front as usize)[1..].chunks(64) {
            let mut word = 0;
            for (bit, operation) in others.iter().enumerate() {
                word |= u64::from(self.placed[*operation as usize]) << bit;
            }
            self.words.push(word);
        }
        self.words.resize(self.visited.width(), 0);
    }

    fn undo(&mut self) {
        self.longest.note(self.at.front, &self.path);
        let last = self.path.pop().expect("backtracking needs a non-empty path");
        self.longest.shared = self.longest.shared.min(self.path.len());
        self.mark(last.operation as usize, false);
        self.at = last.before;
    }

    fn mark(&mut self, operation: usize, placed: bool) {
        let optional = operation.checked_sub(self.part.answered);
        if self.with_repeats.is_some() && optional.is_some() {
            return;
        }
        assert!(
            self.placed[operation] != placed,
            "an operation was placed twice, or removed without being placed"
        );
        self.placed[operation] = placed;
        if let Some(optional) = optional {
            self.used[optional / 64] ^= 1 << (optional % 64);
        }
    }
}

/// The path that came furthest.
#[derive(Default)]
struct LongestPath {
    front: u32,
    order: Vec<u32>,
    /// The length of the prefix that `order` shares with the current path, so that an update copies only the rest.
    shared: usize,
}

impl LongestPath {
    /// Keeps the path before backtracking, if it is the longest so far.
    fn note(&mut self, front: u32, path: &[PlacedOperation]) {
        if front > self.front || (front == self.front && path.len() > self.order.len()) {
            self.front = front;
            self.order.truncate(self.shared);
            self.order.extend(path[self.shared..].iter().map(|placement| placement.operation));
            self.shared = path.len();
        }
    }
}
