//! Sequential consistency: one order of all operations that keeps each client's invocation order.
//!
//! It is not local, so keys cannot be judged separately (Herlihy & Wing, 1990, section 3.3). It is hard even if the
//! write that each read saw is known (Gibbons & Korach, 1997). The judge tries the cheap cases first:
//!
//! 1. A linearizable history is sequentially consistent.
//! 2. Reads with known writers imply ordering constraints ([`precedence`](super::precedence)). A contradiction among
//!    them proves that no order exists.
//! 3. Otherwise a depth-first search looks for an order within those constraints. It rarely backtracks.
//!
//! A configuration is each client's progress, the used operations of unknown outcome, and the state. The search shares
//! three pruning rules with [`linearizability`](crate::linearizability), none of which depends on real time. A read
//! whose answer fits is placed without alternatives. An operation of unknown outcome is placed only directly before a
//! target. A configuration that only uses more such operations is skipped.

use contract::{History, OpId};

use super::Consistency;
use super::precedence::{self, EdgeCause, PrecedenceResult, ProgramOrder, VectorClocks};
use super::versions::{KeyAccesses, by_key};
use crate::explain::{Violation, describe, short};
use crate::judge::{self, Budget, Exhausted, Resource, STATE_BYTES_MAX, Verdict};
use crate::parts::{DisplayOperation, Malformed, Operation, Part, operations, single_keys};
use crate::search::visited::{ELEMENTS_PER_STEP, StateStore, VisitedConfigurations};
use crate::spec::{Helpers, Reason, Spec};

pub(super) fn judge<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    budget: Budget,
) -> Result<Verdict, Malformed> {
    // Linearizability implies sequential consistency and is faster to check. Try it first, with a quarter of the
    // budget.
    if judge::judge(history, initial, Budget { steps: budget.steps / 4 })? == Verdict::Ok {
        return Ok(Verdict::Ok);
    }
    let mut steps = budget.steps - budget.steps / 4;
    let mut all = operations(history)?;
    all.retain(|operation| operation.is_answered() || !S::is_read(operation.op, None));
    let shown: Vec<DisplayOperation<'_>> = all.iter().map(Operation::shown).collect();
    let lines = ProgramOrder::new(&shown);
    let mut clocks = None;
    if let Some(keys) = accesses(&all, initial) {
        let key_of = |accesses: &KeyAccesses| Some(accesses.list[accesses.from_nowhere?].at);
        if let Some(at) = keys.iter().filter_map(key_of).min() {
            let sentence = format!("{}, but nothing can have left that behind", describe(&shown[at]));
            let reason = Reason { kind: "never-written".to_owned(), sentence, named: Vec::new() };
            return Ok(violation::<S>(&all, at, reason));
        }
        match precedence::derive(&lines, &keys, &mut steps) {
            Some(PrecedenceResult::Cycle(why, older, newer)) => {
                let (failing, reason) = reason(&shown, why, older as usize, newer as usize);
                return Ok(violation::<S>(&all, failing, reason));
            }
            Some(PrecedenceResult::VectorClocks(found)) => clocks = Some(found),
            None => {}
        }
    }
    let part = whole::<S>(&all);
    let mut search = SequentialOrderSearch::new(&part, initial, &lines, clocks);
    Ok(match search.run(steps) {
        SearchResult::Ordered => Verdict::Ok,
        SearchResult::None => {
            let (failing, before) = search.stuck();
            let sentence = format!(
                "no order of the {} operations that keeps each client's own explains every answer: \
                 the longest ends before {}{}",
                part.operations.len(),
                describe(&shown[failing]),
                before.map_or_else(String::new, |at| format!(", after {}", describe(&shown[at])))
            );
            let named: Vec<OpId> = before.iter().map(|at| part.operations[*at].id).collect();
            violation::<S>(&all, failing, Reason { kind: "no-order".to_owned(), sentence, named })
        }
        SearchResult::Exhausted(what) => Verdict::Unknown(Exhausted {
            what,
            steps: budget.steps - steps + search.steps,
            linearized: search.longest,
            operations: part.answered,
        }),
    })
}

/// The accesses to each key. `None` unless all operations act on registers.
fn accesses<S: Spec>(all: &[Operation<'_, S::Op, S::Ret>], initial: &S) -> Option<Vec<KeyAccesses>> {
    let keys = by_key::<S>(all)?;
    keys.iter().map(|(key, touches)| Some(KeyAccesses::new(touches, initial.register(key)?))).collect()
}

/// All operations as one part.
fn whole<'h, S: Spec>(all: &[Operation<'h, S::Op, S::Ret>]) -> Part<'h, S> {
    let keys = single_keys::<S>(all);
    Part::of(all, &(0..all.len()).collect::<Vec<_>>(), keys)
}

fn violation<S: Spec>(all: &[Operation<'_, S::Op, S::Ret>], failing: usize, reason: Reason) -> Verdict {
    Verdict::Violation(Violation::of_promise(
        Consistency::Sequential.name(),
        &whole::<S>(all),
        failing,
        reason,
    ))
}

/// The operation that exposes a contradiction, and the reason.
fn reason(all: &[DisplayOperation<'_>], why: EdgeCause, older: usize, newer: usize) -> (usize, Reason) {
    let by = |at: usize| format!("{} by {}", short(all[at].op), all[at].client);
    let rule = "in every order that keeps each client's own";
    let (reader, named, because) = match why {
        EdgeCause::Between { reader, source: Some(source), other } => {
            let (source, other) = (source as usize, other as usize);
            let because = format!("{} comes between {} and it {rule}", by(other), by(source));
            (reader as usize, vec![other, source], because)
        }
        EdgeCause::Between { reader, source: None, other } => {
            (reader as usize, vec![other as usize], format!("{} comes before it {rule}", by(other as usize)))
        }
        EdgeCause::Seen | EdgeCause::Own => {
            (newer, vec![older], format!("{} comes after it {rule}", by(older)))
        }
    };
    let sentence = format!("{}, but {because}", describe(&all[reader]));
    let named = named.into_iter().filter(|at| *at != reader).map(|at| all[at].id).collect();
    (reader, Reason { kind: "contradiction".to_owned(), sentence, named })
}

enum SearchResult {
    Ordered,
    None,
    Exhausted(Resource),
}

struct SequentialOrderSearch<'p, 'h, S: Spec> {
    part: &'p Part<'h, S>,
    lines: &'p ProgramOrder,
    clocks: Option<VectorClocks>,
    helpers: Vec<Option<Box<Helpers>>>,
    states: StateStore<S>,
    bytes: u64,
    visited: VisitedConfigurations,
    /// Per line, how many of its operations are placed.
    placed: Vec<u32>,
    used: Vec<u64>,
    path: Vec<PlacedOperation>,
    at: SearchPosition,
    answered: usize,
    longest: usize,
    /// The end of the longest path: the unplaced operation that returned first, and the last placed one.
    stuck: (usize, Option<usize>),
    words: Vec<u64>,
    steps: u64,
}

#[derive(Clone, Copy)]
struct SearchPosition {
    state: u32,
    target: Option<u32>,
    next: NextCandidate,
}

/// What is tried next: the next operation of each client, the reads first; then helpers.
#[derive(Clone, Copy)]
enum NextCandidate {
    Read(u32),
    Write(u32),
    Helper(u32, u32),
    Target,
    More(u32),
    Nothing,
}

#[derive(Clone, Copy)]
struct PlacedOperation {
    operation: u32,
    before: SearchPosition,
}

impl<'p, 'h, S: Spec> SequentialOrderSearch<'p, 'h, S> {
    fn new(
        part: &'p Part<'h, S>,
        initial: &S,
        lines: &'p ProgramOrder,
        clocks: Option<VectorClocks>,
    ) -> Self {
        let optional = part.operations.len() - part.answered;
        let width = 1 + lines.clients.div_ceil(2);
        let mut states = StateStore::new();
        let state = states.start(initial.clone(), 0);
        Self {
            part,
            lines,
            clocks,
            helpers: vec![None; part.answered],
            states,
            bytes: 0,
            visited: VisitedConfigurations::new(width, optional.div_ceil(64)),
            placed: vec![0; lines.lines.len()],
            used: vec![0; optional.div_ceil(64)],
            path: Vec::with_capacity(part.operations.len()),
            at: SearchPosition { state, target: None, next: NextCandidate::Read(0) },
            answered: 0,
            longest: 0,
            stuck: (0, None),
            words: Vec::with_capacity(width),
            steps: 0,
        }
    }

    fn run(&mut self, steps: u64) -> SearchResult {
        while self.answered < self.part.answered {
            if self.steps >= steps {
                return SearchResult::Exhausted(Resource::Steps);
            }
            if self.states.bytes() + self.bytes > STATE_BYTES_MAX {
                return SearchResult::Exhausted(Resource::Memory);
            }
            match self.candidate() {
                Some((operation, target)) => self.place(operation, target),
                None if self.path.is_empty() => return SearchResult::None,
                None => self.undo(),
            }
        }
        SearchResult::Ordered
    }

    fn stuck(&self) -> (usize, Option<usize>) {
        self.stuck
    }

    /// The next operation of a client, if all its predecessors are placed.
    fn head(&self, line: usize) -> Option<u32> {
        let at = *self.lines.lines[line].get(self.placed[line] as usize)?;
        let is_ready = |clocks: &VectorClocks| {
            let others = clocks.of(at).iter().zip(&self.placed).enumerate();
            others.into_iter().all(|(other, (needed, placed))| other == line || needed <= placed)
        };
        self.clocks.as_ref().is_none_or(is_ready).then_some(at)
    }

    /// The `nth` ready write in invocation order. Most services stay close to that order.
    fn writer(&self, nth: usize) -> Option<u32> {
        let heads = (0..self.lines.clients).filter_map(|line| self.head(line));
        let writers = heads.filter(|at| !self.is_read(*at));
        let mut writers: Vec<(u32, u32)> =
            writers.map(|at| (self.part.operations[at as usize].call, at)).collect();
        writers.sort_unstable();
        writers.get(nth).map(|(_, at)| *at)
    }

    fn is_read(&self, at: u32) -> bool {
        let Operation { op, ret, .. } = self.part.operations[at as usize];
        S::is_read(op, ret)
    }

    fn candidate(&mut self) -> Option<(u32, Option<u32>)> {
        loop {
            match self.at.next {
                NextCandidate::Read(line) if (line as usize) < self.lines.clients => {
                    self.at.next = NextCandidate::Read(line + 1);
                    if let Some(at) = self.head(line as usize).filter(|at| self.is_read(*at)) {
                        return Some((at, None));
                    }
                }
                NextCandidate::Read(_) => self.at.next = NextCandidate::Write(0),
                NextCandidate::Write(nth) => {
                    if let Some(at) = self.writer(nth as usize) {
                        self.at.next = NextCandidate::Write(nth + 1);
                        return Some((at, None));
                    }
                    let no_helpers = self.part.answered == self.part.operations.len();
                    self.at.next =
                        if no_helpers { NextCandidate::Nothing } else { NextCandidate::Helper(0, 0) };
                }
                NextCandidate::Helper(line, from) if (line as usize) < self.lines.clients => {
                    let line_now = line as usize;
                    let target = self.lines.lines[line_now].get(self.placed[line_now] as usize).copied();
                    let helper = target.and_then(|target| Some((self.helper(target, from)?, target)));
                    if let Some(((helper, next), target)) = helper {
                        self.at.next = NextCandidate::Helper(line, next);
                        return Some((helper, Some(target)));
                    }
                    self.at.next = NextCandidate::Helper(line + 1, 0);
                }
                NextCandidate::Helper(..) | NextCandidate::Nothing => return None,
                NextCandidate::Target => {
                    let target = self
                        .at
                        .target
                        .expect("an unanswered operation was placed with no answered operation to enable");
                    self.at.next = NextCandidate::More(0);
                    if self.head(self.lines.positions[target as usize].line as usize) == Some(target) {
                        return Some((target, None));
                    }
                }
                NextCandidate::More(from) => {
                    let target = self
                        .at
                        .target
                        .expect("an unanswered operation was placed with no answered operation to enable");
                    let (helper, next) = self.helper(target, from)?;
                    self.at.next = NextCandidate::More(next);
                    return Some((helper, Some(target)));
                }
            }
        }
    }

    /// The first placeable helper of `target`, starting at number `from`, and the next number. The `alike` helpers
    /// share one number.
    fn helper(&mut self, target: u32, from: u32) -> Option<(u32, u32)> {
        let (part, lines, placed) = (self.part, self.lines, &self.placed);
        let is_possible = |helper: usize| {
            let own = lines.own_before[helper].is_none_or(|before| {
                let before = lines.positions[before as usize];
                placed[before.line as usize] >= before.nth
            });
            own && placed[lines.positions[helper].line as usize] == 0
        };
        let helpers = &mut self.helpers[target as usize];
        self.steps += (part.operations.len() - part.answered) as u64 / ELEMENTS_PER_STEP;
        let Helpers { each, alike } =
            &**helpers.get_or_insert_with(|| Box::new(S::helpers(part, target as usize)));
        let rest = each.get(from as usize..).unwrap_or_default();
        if let Some(at) = rest.iter().position(|helper| is_possible(*helper)) {
            return Some((rest[at] as u32, from + at as u32 + 1));
        }
        if from as usize > each.len() {
            return None;
        }
        let one = alike.iter().find(|helper| is_possible(**helper))?;
        Some((*one as u32, each.len() as u32 + 1))
    }

    fn place(&mut self, operation: u32, target: Option<u32>) {
        self.steps += 1;
        let after = self.states.after(self.at.state, operation, &self.part.operations[operation as usize]);
        // Charge the budget for finding this operation. The search examined every client's next operation. If there are
        // vector clocks, it also examined the predecessors of those operations.
        let clients = self.lines.clients as u64;
        let asked = clients * if self.clocks.is_some() { clients } else { 1 };
        self.steps += self.states.extra_steps() + asked / (8 * ELEMENTS_PER_STEP);
        let Some(after) = after else { return };
        if target.is_some() && after == self.at.state {
            return;
        }
        if target.is_none() && self.is_read(operation) {
            self.at.next = NextCandidate::Nothing;
        }
        self.path.push(PlacedOperation { operation, before: self.at });
        self.mark(operation as usize, true);
        let next = if target.is_some() { NextCandidate::Target } else { NextCandidate::Read(0) };
        self.at = SearchPosition { state: after, target, next };
        if self.answered < self.part.answered && !self.visit() {
            self.at.next = NextCandidate::Nothing;
        }
    }

    /// Records the configuration, and returns whether no visited one dominates it. Configurations with a target are
    /// intermediate and are not recorded.
    fn visit(&mut self) -> bool {
        if self.at.target.is_some() {
            return true;
        }
        self.words.clear();
        self.words.push(u64::from(self.at.state));
        for pair in self.placed[..self.lines.clients].chunks(2) {
            self.words.push(u64::from(pair[0]) | u64::from(pair.get(1).copied().unwrap_or(0)) << 32);
        }
        let visit = self.visited.visit(&self.words, &self.used);
        self.steps += visit.steps();
        if visit.is_new {
            self.bytes += 8 * (self.words.len() + self.used.len() + 2) as u64;
        }
        visit.is_new
    }

    fn undo(&mut self) {
        let last = self.path.last().copied().expect("backtracking needs a non-empty path");
        if self.answered > self.longest || self.path.len() == 1 && self.longest == 0 {
            self.longest = self.answered;
            self.stuck = (self.first_left(), Some(last.operation as usize));
        }
        self.path.pop();
        self.mark(last.operation as usize, false);
        self.at = last.before;
    }

    /// The unplaced answered operation that returned first.
    fn first_left(&self) -> usize {
        let heads = (0..self.lines.clients)
            .filter_map(|line| self.lines.lines[line].get(self.placed[line] as usize).copied());
        heads.min().expect("a failed search should leave at least one answered operation unordered") as usize
    }

    fn mark(&mut self, operation: usize, is_placed: bool) {
        let line = self.lines.positions[operation].line as usize;
        if is_placed {
            self.placed[line] += 1
        } else {
            self.placed[line] -= 1
        }
        match operation.checked_sub(self.part.answered) {
            Some(optional) => self.used[optional / 64] ^= 1 << (optional % 64),
            None if is_placed => self.answered += 1,
            None => self.answered -= 1,
        }
    }
}
