//! The entry point: turns a history into a verdict, within a budget.

use std::fmt;
use std::ops::Range;

use contract::{History, OpId};
use serde::{Deserialize, Serialize};

use crate::division::{HistoryPartSummary, outlines};
use crate::explain::Violation;
use crate::linearizability::{ResumableSearch, Search, Status};
use crate::models::kv::Kv;
use crate::parts::{Malformed, Part};
use crate::register::interned::InternedRegister;
use crate::register::reads_from::RegisterHistory;
use crate::register::zones::{RegisterChecker, RegisterRefutation, RegisterVerdict};
use crate::search::just_in_time::JustInTimeSearch;
use crate::search::windows;
use crate::spec::{Decided, Reason, Spec};
use crate::witness::witness;

/// How much work a verdict may cost. It counts steps, never time, so that a verdict is a function of
/// the history and the budget alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Budget {
    /// The step limit for all parts together. A step applies one operation to one state, or compares a few stored
    /// items.
    pub steps: u64,
}

impl Default for Budget {
    /// Twenty million steps: a few seconds.
    fn default() -> Self {
        Self { steps: 20_000_000 }
    }
}

/// How many bytes the states of all searches may take together.
pub(crate) const STATE_BYTES_MAX: u64 = 512 << 20;
/// A search whose states reach this size switches to just-in-time linearization, which discards old states.
const SEARCH_BYTES_MAX: u64 = 128 << 20;
/// How many pairs of concurrent operations the searches may store.
const OPEN_PAIRS_MAX: u64 = 1 << 26;
/// The steps of a part's first turn, raised to four per operation for long parts. A part that needs more turns is hard.
const SLICE_STEPS_MIN: u64 = 1 << 12;
/// The longest later turn. It bounds how far the states can overshoot the memory limit.
const SLICE_STEPS_MAX: u64 = 1 << 18;

/// How many operations are examined for a reason, starting where a search is stuck.
const EXAMINED_MAX: usize = 64;

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// There is an order that explains every answer.
    Ok,
    /// There is no such order. Holds the evidence.
    Violation(Violation),
    /// The budget ran out first.
    Unknown(Exhausted),
}

/// The resource that ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Resource {
    /// The steps of the budget.
    Steps,
    /// The memory for states, half a gibibyte.
    Memory,
    /// The exact configurations of a stream: only merged ones are left.
    Configurations,
    /// The origins of reads are ambiguous: some values have more than one possible writer.
    Origins,
}

/// How far a checker came before its budget ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exhausted {
    /// What ran out.
    pub what: Resource,
    /// How many steps were taken.
    pub steps: u64,
    /// How many answered operations the longest orders found contain.
    pub linearized: usize,
    /// How many answered operations there are.
    pub operations: usize,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok => f.write_str("ok"),
            Self::Violation(violation) => write!(f, "violation: {violation}"),
            Self::Unknown(exhausted) => write!(f, "unknown: {exhausted}"),
        }
    }
}

impl fmt::Display for Exhausted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { steps, linearized, operations, .. } = self;
        let what = match self.what {
            Resource::Steps => "steps",
            Resource::Memory => "memory",
            Resource::Configurations => "configurations",
            Resource::Origins => {
                let several = operations - linearized;
                return write!(
                    f,
                    "{several} of {operations} reads returned what more than one operation may have written"
                );
            }
        };
        write!(f, "out of {what} after {steps} steps, with {linearized} of {operations} operations in order")
    }
}

/// Judges the history of a key-value service that was empty at the start.
///
/// # Errors
/// [`Malformed`] if no clients can have produced the history.
pub fn judge_kv(
    history: &History<contract::kv::Op, contract::kv::Ret>,
    budget: Budget,
) -> Result<Verdict, Malformed> {
    judge(history, &Kv::default(), budget)
}

/// Like [`judge_while`], for a key-value service that was empty at the start. It is not generic, so the search is
/// compiled once, here, and not again in the caller's crate.
///
/// # Errors
/// [`Malformed`] if no clients can have produced the history.
pub fn judge_kv_while(
    history: &History<contract::kv::Op, contract::kv::Ret>,
    options: &Options<'_>,
    goes_on: &mut dyn FnMut() -> bool,
) -> Result<Option<Verdict>, Malformed> {
    judge_while(history, &Kv::default(), options, goes_on)
}

/// Judges whether a history is linearizable with respect to an object in state `initial`.
///
/// # Errors
/// [`Malformed`] if no clients can have produced the history.
pub fn judge<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    budget: Budget,
) -> Result<Verdict, Malformed> {
    judge_with(history, initial, &Options { budget, witness: None })
}

/// The options of a judge.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options<'w> {
    /// The work that it may do.
    pub budget: Budget,
    /// The order in which the service applied the operations, if known. It is verified, so a wrong one only costs time.
    pub witness: Option<&'w [OpId]>,
}

/// Like [`judge`], with options.
///
/// # Errors
/// [`Malformed`] if no clients can have produced the history.
pub fn judge_with<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    options: &Options<'_>,
) -> Result<Verdict, Malformed> {
    Ok(judge_while(history, initial, options, &mut || true)?
        .expect("a check that is never cancelled returns a verdict"))
}

/// Like [`judge_with`], but cancellable. Polls `goes_on` every few hundred thousand steps, and returns `None` if it
/// returns false.
///
/// # Errors
/// [`Malformed`] if no clients can have produced the history.
pub fn judge_while<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    options: &Options<'_>,
    goes_on: &mut dyn FnMut() -> bool,
) -> Result<Option<Verdict>, Malformed> {
    if let Some(order) = options.witness
        && witness(history, initial, order)?
    {
        return Ok(Some(Verdict::Ok));
    }
    Ok(judge_parts_while(outlines(history, initial)?, initial, options.budget, goes_on))
}

/// Judges all parts.
pub(crate) fn judge_parts<S: Spec>(
    outlines: Vec<HistoryPartSummary<'_, S>>,
    initial: &S,
    budget: Budget,
) -> Verdict {
    judge_parts_while(outlines, initial, budget, &mut || true)
        .expect("a check that is never cancelled returns a verdict")
}

/// Judges all parts: first those that need no search, then the others side by side.
fn judge_parts_while<S: Spec>(
    outlines: Vec<HistoryPartSummary<'_, S>>,
    initial: &S,
    budget: Budget,
    goes_on: &mut dyn FnMut() -> bool,
) -> Option<Verdict> {
    let operations = outlines.iter().map(HistoryPartSummary::answered).sum();
    let (mut steps, mut linearized) = (0, 0);
    let mut undecided: Vec<(HistoryPartSummary<'_, S>, bool)> = Vec::new();
    for outline in outlines {
        steps += if outline.register.is_some() { outline.intervals.len() as u64 } else { 0 };
        let failed_with_guesses = match zones(&outline) {
            RegisterVerdict::Linearizable => None,
            RegisterVerdict::Proposed(order) if outline.part().is_explained(initial, &order) => None,
            RegisterVerdict::Refuted(RegisterRefutation { failing, placed }) => {
                return Some(Verdict::Violation(Violation::of(&outline, initial, failing, &placed, None)));
            }
            RegisterVerdict::Misguessed(_) => Some(true),
            // The register algorithm does not apply to this data type, so try the model's own algorithm, if any.
            RegisterVerdict::Unsure if outline.register.is_none() => {
                match S::decided(outline.part(), initial) {
                    Some(Decided::Ordered(_)) => None,
                    Some(Decided::Refuted { failing, placed, reason }) => {
                        let violation = Violation::of(&outline, initial, failing, &placed, reason);
                        return Some(Verdict::Violation(violation));
                    }
                    None => Some(false),
                }
            }
            RegisterVerdict::Proposed(_) | RegisterVerdict::Unsure => Some(false),
        };
        match failed_with_guesses {
            Some(failed_with_guesses) => undecided.push((outline, failed_with_guesses)),
            None => linearized += outline.answered(),
        }
    }
    let pairs = |outline: &HistoryPartSummary<'_, S>| windows::pairs(&outline.intervals, OPEN_PAIRS_MAX);
    if undecided.iter().map(|(outline, _)| pairs(outline)).sum::<u64>() > OPEN_PAIRS_MAX {
        return Some(Verdict::Unknown(Exhausted { what: Resource::Memory, steps, linearized, operations }));
    }
    let interned_parts: Vec<Option<Part<'_, InternedRegister>>> =
        undecided.iter().map(|(outline, _)| InternedRegister::outlined(outline)).collect();
    let mut running: Vec<HistoryPartChecker<'_, '_, S>> = Vec::new();
    for ((outline, failed_with_guesses), interned) in undecided.iter().zip(&interned_parts) {
        let attempt: Box<dyn ResumableSearch + '_> = match interned {
            Some(interned) => InternedRegister::search(interned),
            None => Box::new(Search::new(outline.part(), initial)),
        };
        running.push(HistoryPartChecker {
            outline,
            initial,
            interned: interned.as_ref(),
            attempt,
            failed_with_guesses: *failed_with_guesses,
            longest: None,
            front: 0,
            examined: 0,
        });
    }
    // Run the searches round-robin in time slices, so that one slow search cannot use up the budget before another
    // finds a violation.
    let mut slice = SLICE_STEPS_MIN;
    while !running.is_empty() {
        let mut paused = Vec::new();
        for mut part_judge in running {
            if !goes_on() {
                return None;
            }
            let turn_steps = slice.max(4 * part_judge.outline.intervals.len() as u64);
            let turn = part_judge.turn(turn_steps.min(budget.steps.saturating_sub(steps)));
            steps += turn.steps;
            match turn.result {
                TimeSliceResult::Violation(violation) => return Some(Verdict::Violation(*violation)),
                TimeSliceResult::Linearizable => linearized += part_judge.outline.answered(),
                TimeSliceResult::Paused => paused.push(part_judge),
            }
        }
        running = paused;
        let bytes: u64 = running.iter().map(|part_judge| part_judge.attempt.bytes()).sum();
        let what = if steps >= budget.steps { Resource::Steps } else { Resource::Memory };
        if !running.is_empty() && (steps >= budget.steps || bytes > STATE_BYTES_MAX) {
            linearized += running.iter().map(|part_judge| part_judge.attempt.front()).sum::<usize>();
            return Some(Verdict::Unknown(Exhausted { what, steps, linearized, operations }));
        }
        slice = (slice * 2).min(SLICE_STEPS_MAX);
    }
    Some(Verdict::Ok)
}

/// Judges a part by its blocks, if it acts on one register.
fn zones<'r, 'h, S: Spec>(outline: &'r HistoryPartSummary<'h, S>) -> RegisterVerdict<'r, 'h> {
    let answered = outline.answered();
    let claims = outline.register.as_ref().map(RegisterHistory::claims);
    let zones = claims.and_then(|claims| RegisterChecker::new(&outline.intervals, answered, claims));
    zones.map_or(RegisterVerdict::Unsure, RegisterChecker::decide)
}

/// Judges one part, turn by turn. A long search is usually caused by an impossible answer. The runner therefore
/// examines the operations where the search is stuck for a reason, which proves a violation.
struct HistoryPartChecker<'p, 'h, S: Spec> {
    outline: &'p HistoryPartSummary<'h, S>,
    initial: &'p S,
    /// The part as register operations, if it has that form.
    interned: Option<&'p Part<'p, InternedRegister>>,
    attempt: Box<dyn ResumableSearch + 'p>,
    /// Whether the blocks might refute the part once the guesses are dropped.
    failed_with_guesses: bool,
    /// The longest order that the search found before it was given up for just-in-time linearization.
    longest: Option<Vec<u32>>,
    /// Where the search was at the end of the last turn.
    front: usize,
    /// The index up to which operations were examined for a reason.
    examined: usize,
}

/// The result and cost of running a search for one time slice.
struct TimeSliceReport {
    result: TimeSliceResult,
    steps: u64,
}

enum TimeSliceResult {
    Linearizable,
    Violation(Box<Violation>),
    Paused,
}

impl<S: Spec> HistoryPartChecker<'_, '_, S> {
    fn turn(&mut self, slice: u64) -> TimeSliceReport {
        let before = self.attempt.steps();
        let status = self.attempt.run(slice);
        let mut steps = self.attempt.steps() - before;
        let result = match status {
            Status::Linearizable => TimeSliceResult::Linearizable,
            Status::Refuted => {
                let (failing, placed) = (self.attempt.front(), self.longest());
                TimeSliceResult::Violation(Box::new(self.violation(failing, &placed, None)))
            }
            Status::Paused => match self.refute_without_guesses() {
                // The search is unfinished, but the fast register check proves a violation. Report this violation now,
                // even though the search might find one earlier in the history.
                Some(RegisterRefutation { failing, placed }) => {
                    TimeSliceResult::Violation(Box::new(self.violation(failing, &placed, None)))
                }
                None => {
                    let indices = self.stuck_at();
                    steps += (indices.len() * self.outline.intervals.len()) as u64 / 4;
                    self.switch_to_just_in_time();
                    self.find_reason(indices).map_or(TimeSliceResult::Paused, |violation| {
                        TimeSliceResult::Violation(Box::new(violation))
                    })
                }
            },
        };
        TimeSliceReport { result, steps }
    }

    /// Tries to refute the part by its blocks without guesses. Runs once, and late, because most searches end first.
    fn refute_without_guesses(&mut self) -> Option<RegisterRefutation> {
        match std::mem::take(&mut self.failed_with_guesses).then(|| zones(self.outline)) {
            Some(RegisterVerdict::Misguessed(zones)) => zones.refute_without_guesses(),
            _ => None,
        }
    }

    fn violation(&self, failing: usize, placed: &[u32], reason: Option<Reason>) -> Violation {
        Violation::of(self.outline, self.initial, failing, placed, reason)
    }

    fn longest(&self) -> Vec<u32> {
        self.longest.clone().unwrap_or_else(|| self.attempt.longest())
    }

    /// Replaces a search that stores too much with just-in-time linearization. That finds the same verdict with the
    /// same steps and less memory, but yields no order.
    fn switch_to_just_in_time(&mut self) {
        if self.longest.is_some() || self.attempt.bytes() < SEARCH_BYTES_MAX {
            return;
        }
        self.longest = Some(self.attempt.longest());
        self.front = 0;
        self.attempt = match self.interned {
            Some(interned) => InternedRegister::just_in_time(interned),
            None => Box::new(JustInTimeSearch::from_start(self.outline.part(), self.initial)),
        };
    }

    /// The unexamined indices where the search may be stuck. Empty if it is making progress.
    fn stuck_at(&mut self) -> Range<usize> {
        let front = self.attempt.front();
        let is_progressing = front >= self.front + EXAMINED_MAX;
        self.front = front;
        let from = front.max(self.examined);
        let to = (front + EXAMINED_MAX).min(self.outline.answered());
        if is_progressing || to <= from {
            return from..from;
        }
        self.examined = to;
        from..to
    }

    fn find_reason(&self, mut indices: Range<usize>) -> Option<Violation> {
        let part = self.outline.part();
        let (index, reason) =
            indices.find_map(|index| Some((index, S::reason(part, self.initial, index)?)))?;
        Some(self.violation(index, &self.longest(), Some(reason)))
    }
}
