//! Judges a history while it grows, and discards the judged prefix.
//!
//! A prefix is summarised by the configurations that its linearizations end in. Each has a state, the operations placed
//! before their return, and the used operations of unknown outcome. The stream cuts the history, judges the prefix for
//! all configurations at once (`just_in_time`), and carries those over. The best cuts have no open operation. Any
//! return will do, once all operations invoked before it have ended.
//!
//! To stop at the first violation, a run passes on each event as it records it:
//!
//! ```
//! use contract::kv::{Op, Ret};
//! use contract::{ClientId, History, Outcome, Time};
//! use seedbed_checker::models::kv::Kv;
//! use seedbed_checker::{Budget, Stream, Verdict};
//!
//! let mut stream = Stream::by_key(Kv::default(), Budget::default()).with_stretch(2);
//! let mut history = History::default();
//! let client = ClientId(1);
//! for (at, value) in (1..).zip(["a", "b", "c"]) {
//!     let put = history.invoke(Time(at * 100), client, Op::Put { key: "k".into(), value: value.into() });
//!     history.complete(Time(at * 100 + 10), client, put, Outcome::Ok(Ret::Done));
//!     let get = history.invoke(Time(at * 100 + 20), client, Op::Get { key: "k".into() });
//!     let seen = if value == "b" { "a" } else { value };
//!     history.complete(Time(at * 100 + 30), client, get, Outcome::Ok(Ret::Value(Some(seen.into()))));
//! }
//! let mut found = None;
//! for event in history.events() {
//!     if let Some(violation) = stream.event(event)? {
//!         found = Some((event.time, violation));
//!         break;
//!     }
//! }
//! let (time, violation) = found.expect("the stale read should be reported");
//! assert_eq!(time, Time(230), "the return that completes the stretch reports the violation");
//! assert_eq!(violation.reason.kind, "stale");
//! # let stream = Stream::by_key(Kv::default(), Budget::default());
//! // A stream without a violation ends with the verdict for the whole history.
//! assert_eq!(stream.finish(), Verdict::Ok);
//! # Ok::<(), seedbed_checker::Malformed>(())
//! ```
//!
//! A violation is reported with the return that completes a *stretch* of a key ([`Stream::with_stretch`]), or with the
//! next return that allows a cut. The stream must not be used after that.
//!
//! # Limits
//!
//! Memory depends on how long operations stay open and on how many outcomes are unknown, not on the length of the
//! history. A write of unknown outcome is kept until every configuration has used it, which may be for ever.
//!
//! Any such write may explain a refused compare-and-set, so the number of configurations can grow. By default, a cut
//! carries at most 16 exact configurations per state of a key. The rest are merged into one that can do whatever any of
//! them can (`merge`). If only merged ones remain, the stream can still find a violation, but otherwise its verdict is
//! unknown. The same verdict results if a stretch runs out of steps, after which its key is no longer judged.

mod merge;

use std::collections::BTreeMap;

use contract::{ClientId, Event, EventKind, OpId, Outcome, Time};

use self::merge::merge_configurations;
use crate::explain::Violation;
use crate::judge::{Budget, Exhausted, Resource, Verdict};
use crate::linearizability::{ResumableSearch, Status};
use crate::parts::{HistoryContinuation, Malformed, NEVER, Operation, Part, single_keys};
use crate::search::just_in_time::{JustInTimeSearch, PrefixConfiguration};
use crate::spec::{Keys, RegisterOp, Spec};

/// How many answered operations on a key are gathered before they are judged.
const STRETCH_OPERATIONS: usize = 128;
/// With unknown outcomes, configurations are merged each time this many operations have been judged.
const PIECE_OPERATIONS: usize = 16;
/// How many configurations in each state of a key are carried from one stretch to the next before they are merged.
const CONFIGURATIONS: usize = 16;

/// A judge that takes one event at a time.
pub struct Stream<S: Spec> {
    initial: S,
    budget: Budget,
    stretch: usize,
    configurations: usize,
    is_whole: bool,
    /// One channel per key, or a single one under `None` if all keys are judged together.
    channels: BTreeMap<Option<S::Key>, PerKeyState<S>>,
    /// Per client, its open operation and that operation's key.
    awaited: BTreeMap<ClientId, (OpId, Option<S::Key>)>,
    events: u64,
    operations: u32,
    now: Time,
    judged: usize,
    exhausted: Option<Exhausted>,
}

/// The stream's state for one key.
struct PerKeyState<S: Spec> {
    /// In order of return.
    answered: Vec<BufferedOperation<S>>,
    /// The operations of unknown outcome, in invocation order.
    optional: Vec<BufferedOperation<S>>,
    /// Those that did not return yet.
    open: BTreeMap<OpId, BufferedOperation<S>>,
    reached: Vec<PrefixConfiguration<S>>,
    /// At how many answered operations the next stretch is judged.
    due: usize,
    is_exhausted: bool,
}

struct BufferedOperation<S: Spec> {
    id: OpId,
    client: ClientId,
    op: S::Op,
    ret: Option<S::Ret>,
    invoked: Time,
    returned: Time,
    call: u64,
    end: u64,
}

impl<S: Spec> Stream<S>
where
    S::Op: Clone,
    S::Ret: Clone,
{
    /// A judge for operations on single keys, each of which is judged alone. `budget` is what one
    /// stretch of one key may cost.
    ///
    /// It does not take operations on several keys: for these there is [`Stream::whole`].
    pub fn by_key(initial: S, budget: Budget) -> Self {
        Self {
            initial,
            budget,
            stretch: STRETCH_OPERATIONS,
            configurations: CONFIGURATIONS,
            is_whole: false,
            channels: BTreeMap::new(),
            awaited: BTreeMap::new(),
            events: 0,
            operations: 0,
            now: Time::ZERO,
            judged: 0,
            exhausted: None,
        }
    }

    /// A judge for all operations, which are judged together.
    pub fn whole(initial: S, budget: Budget) -> Self {
        Self { is_whole: true, ..Self::by_key(initial, budget) }
    }

    /// Sets how many answered operations on a key form a stretch (default 128). Longer stretches take more memory,
    /// shorter ones more time.
    #[must_use]
    pub fn with_stretch(self, operations: usize) -> Self {
        assert!(operations > 0, "the stream must check at least one operation at a time");
        Self { stretch: operations, ..self }
    }

    /// Sets how many configurations per state of a key are carried between stretches unmerged (default 16). More take
    /// more time. Fewer make an unknown verdict likelier if outcomes are unknown ([`Resource::Configurations`]).
    #[must_use]
    pub fn with_configurations(self, configurations: usize) -> Self {
        assert!(configurations > 0, "a stream must keep at least one configuration per state");
        Self { configurations, ..self }
    }

    /// Takes the next event. `Some` is the evidence of a violation, and ends the history: no further
    /// event can change that.
    ///
    /// # Errors
    /// [`Malformed`] if no clients can have produced the history so far.
    ///
    /// # Panics
    /// If a judge by key meets an operation on several keys.
    pub fn event(&mut self, event: &Event<S::Op, S::Ret>) -> Result<Option<Violation>, Malformed> {
        let at = self.events;
        self.events += 1;
        let index = usize::try_from(at).unwrap_or(usize::MAX);
        let (op, client) = (event.op, event.client);
        if event.time < self.now {
            return Err(Malformed::Backwards { event: index });
        }
        self.now = event.time;
        match &event.kind {
            EventKind::Invoke(asked) => {
                if op.0 < self.operations {
                    return Err(Malformed::InvokedTwice { event: index, op });
                }
                self.operations = op.0 + 1;
                if let Some((open, _)) = self.awaited.get(&client) {
                    return Err(Malformed::Busy { event: index, client, op, open: *open });
                }
                let key = match S::keys(asked) {
                    _ if self.is_whole => None,
                    Keys::One(key) => Some(key.clone()),
                    Keys::Range { .. } | Keys::All => {
                        panic!("{asked} touches several keys, which Stream::by_key does not support")
                    }
                };
                let recorded = BufferedOperation {
                    id: op,
                    client,
                    op: asked.clone(),
                    ret: None,
                    invoked: event.time,
                    returned: Time::FAR,
                    call: at,
                    end: u64::MAX,
                };
                let (initial, due) = (&self.initial, self.stretch);
                let channel =
                    self.channels.entry(key.clone()).or_insert_with(|| PerKeyState::new(initial, due));
                channel.open.insert(op, recorded);
                self.awaited.insert(client, (op, key));
                Ok(None)
            }
            EventKind::Return(outcome) => {
                let Some((_, key)) = self.awaited.get(&client).filter(|(open, _)| *open == op) else {
                    return Err(Malformed::NotAwaited { event: index, client, op });
                };
                let channel = self
                    .channels
                    .get_mut(key)
                    .expect("the key's state should exist since the operation was invoked");
                channel.complete(op, event.time, at, outcome);
                let violation =
                    if channel.answered.len() >= channel.due { self.judge(&key.clone(), true) } else { None };
                self.awaited.remove(&client);
                Ok(violation)
            }
        }
    }

    /// Ends the history and returns the verdict. Open operations count as having an unknown outcome.
    pub fn finish(mut self) -> Verdict {
        let keys: Vec<Option<S::Key>> = self.channels.keys().cloned().collect();
        for key in keys {
            let channel =
                self.channels.get_mut(&key).expect("a key listed by the map should still be in the map");
            for recorded in std::mem::take(&mut channel.open).into_values() {
                channel.add_optional(recorded);
            }
            if let Some(violation) = self.judge(&key, false) {
                return Verdict::Violation(violation);
            }
        }
        match self.exhausted {
            Some(exhausted) => Verdict::Unknown(exhausted),
            None => Verdict::Ok,
        }
    }

    /// How many operations are remembered.
    pub fn remembered(&self) -> usize {
        self.channels.values().map(|c| c.answered.len() + c.optional.len() + c.open.len()).sum()
    }

    /// Judges as much of a key's history as possible.
    fn judge(&mut self, key: &Option<S::Key>, goes_on: bool) -> Option<Violation> {
        let channel =
            self.channels.get_mut(key).expect("a key's state should exist before the key is checked");
        // An earlier check of this key ran out of budget. The key's possible states are therefore unknown, and its
        // later operations cannot be checked.
        if channel.is_exhausted {
            channel.answered.clear();
            return None;
        }
        let first_open = channel.open.values().map(|recorded| recorded.call).min().unwrap_or(u64::MAX);
        let complete = channel.answered.partition_point(|recorded| recorded.end < first_open);
        let (cut, continuation) = match (goes_on, key) {
            (false, _) => (complete, HistoryContinuation::None),
            (true, Some(_)) if !channel.optional.is_empty() => channel.cut(complete),
            (true, _) => (complete, HistoryContinuation::Open),
        };
        let operations = self.operations as usize;
        let mut left = cut;
        while left > 0 && !channel.is_exhausted {
            let piece = if channel.optional.is_empty() { left } else { left.min(PIECE_OPERATIONS) };
            let exhausted =
                match channel.judge(key.iter().cloned().collect(), piece, continuation, self.budget.steps) {
                    Ok(steps) => {
                        left -= piece;
                        self.judged += piece;
                        channel.reached =
                            merge_configurations(std::mem::take(&mut channel.reached), self.configurations);
                        channel.forget_used();
                        let is_certain = channel.reached.iter().any(|reached| !reached.is_merged);
                        let (what, linearized) = (Resource::Configurations, self.judged);
                        (!is_certain).then_some(Exhausted { what, steps, linearized, operations })
                    }
                    Err(StopReason::Violation(violation)) => return Some(*violation),
                    Err(StopReason::Exhausted { steps, linearized }) => {
                        channel.is_exhausted = true;
                        let (what, linearized) = (Resource::Steps, self.judged + linearized);
                        Some(Exhausted { what, steps, linearized, operations })
                    }
                };
            self.exhausted = self.exhausted.or(exhausted);
        }
        // Wait for `self.stretch` more returns before the next check. Otherwise one long-running operation, which
        // blocks the check, would cause a futile retry after every return.
        channel.due = channel.answered.len() + self.stretch;
        None
    }
}

/// Why judging a stretch stopped early.
enum StopReason {
    Violation(Box<Violation>),
    Exhausted { steps: u64, linearized: usize },
}

impl<S: Spec> PerKeyState<S>
where
    S::Op: Clone,
    S::Ret: Clone,
{
    fn new(initial: &S, due: usize) -> Self {
        let start = PrefixConfiguration {
            state: initial.clone(),
            placed: Vec::new(),
            used: Vec::new(),
            is_merged: false,
        };
        Self {
            answered: Vec::new(),
            optional: Vec::new(),
            open: BTreeMap::new(),
            reached: vec![start],
            due,
            is_exhausted: false,
        }
    }

    fn complete(&mut self, op: OpId, now: Time, at: u64, outcome: &Outcome<S::Ret>) {
        let mut recorded =
            self.open.remove(&op).expect("a pending operation must be in its key's list of open operations");
        match outcome {
            Outcome::Ok(ret) => {
                (recorded.ret, recorded.returned, recorded.end) = (Some(ret.clone()), now, at);
                self.answered.push(recorded);
            }
            Outcome::Unknown => self.add_optional(recorded),
            Outcome::Fail => {}
        }
    }

    fn add_optional(&mut self, recorded: BufferedOperation<S>) {
        if S::is_read(&recorded.op, None) {
            return;
        }
        let index = self.optional.partition_point(|other| other.call < recorded.call);
        self.optional.insert(index, recorded);
        for reached in &mut self.reached {
            reached.used = with_gap(&reached.used, index, self.optional.len());
        }
    }

    /// Chooses a cut within the first `complete` operations, and classifies the future there. Every operation invoked
    /// before their returns has ended.
    ///
    /// It prefers to cut before the last complete operation that reads or replaces the key's whole content. No later
    /// operation can be the first to observe a write before that cut.
    fn cut(&self, complete: usize) -> (usize, HistoryContinuation) {
        let shows_or_replaces = |recorded: &&BufferedOperation<S>| {
            let known = S::register_op(&recorded.op, recorded.ret.as_ref());
            matches!(known, Some(RegisterOp::Read(_) | RegisterOp::Write(_) | RegisterOp::Swap { .. }))
        };
        let last =
            self.answered[..complete].iter().filter(shows_or_replaces).map(|recorded| recorded.call).max();
        let settled = last.map_or(0, |call| self.answered.partition_point(|recorded| recorded.end < call));
        // If `settled` covers less than half of the `complete` operations, check all `complete` operations instead.
        // Later reads may then still observe the checked writes (`HistoryContinuation::Open`).
        if settled * 2 < complete {
            (complete, HistoryContinuation::Open)
        } else {
            (settled, HistoryContinuation::Settled)
        }
    }

    /// Judges the first `cut` operations and forgets them.
    fn judge(
        &mut self,
        keys: Vec<S::Key>,
        cut: usize,
        continuation: HistoryContinuation,
        budget: u64,
    ) -> Result<u64, StopReason> {
        let starts = std::mem::take(&mut self.reached);
        let is_plain = |start: &PrefixConfiguration<S>| {
            start.placed.is_empty() && start.used.iter().all(|word| *word == 0)
        };
        let only = match &starts[..] {
            [start] if is_plain(start) => Some(start.state.clone()),
            _ => None,
        };
        let part = self.part(keys, continuation);
        let mut search = JustInTimeSearch::new(&part, starts);
        match search.run_to(cut, budget) {
            Status::Linearizable => {}
            Status::Refuted => {
                let failing = search.front();
                return Err(StopReason::Violation(Box::new(Violation::of_part(
                    &part,
                    only.as_ref(),
                    failing,
                ))));
            }
            Status::Paused => {
                return Err(StopReason::Exhausted { steps: search.steps(), linearized: search.front() });
            }
        }
        let steps = search.steps();
        self.reached = search.reached(cut);
        for reached in &mut self.reached {
            reached.placed.iter_mut().for_each(|index| *index -= cut as u32);
        }
        self.answered.drain(..cut);
        Ok(steps)
    }

    fn part(&self, keys: Vec<S::Key>, continuation: HistoryContinuation) -> Part<'_, S> {
        let base = self.answered.iter().map(|recorded| recorded.call).min().unwrap_or(0);
        let near = |moment: u64| match moment {
            u64::MAX => NEVER,
            // Renumber the events so that `base` becomes 1. Every event before `base` becomes 0.
            _ => u32::try_from((moment + 1).saturating_sub(base))
                .expect("the buffered operations should span fewer than 2^32 events"),
        };
        let operation = |recorded: &'_ BufferedOperation<S>| (near(recorded.call), near(recorded.end));
        let mut operations = Vec::with_capacity(self.answered.len() + self.optional.len());
        for recorded in self.answered.iter().chain(&self.optional) {
            let (call, end) = operation(recorded);
            operations.push(Operation {
                id: recorded.id,
                client: recorded.client,
                op: &recorded.op,
                ret: recorded.ret.as_ref(),
                invoked: recorded.invoked,
                returned: recorded.returned,
                call,
                end,
            });
        }
        let keys = if keys.is_empty() { single_keys::<S>(&operations) } else { keys };
        Part::new(keys, operations, self.answered.len()).with_continuation(continuation)
    }

    /// Forgets the operations of unknown outcome that are used up in every configuration.
    fn forget_used(&mut self) {
        for index in (0..self.optional.len()).rev() {
            if self.reached.iter().all(|reached| reached.used[index / 64] >> (index % 64) & 1 == 1) {
                self.optional.remove(index);
                for reached in &mut self.reached {
                    reached.used = without(&reached.used, index, self.optional.len());
                }
            }
        }
    }
}

fn is_in(set: &[u64], index: usize) -> bool {
    set.get(index / 64).is_some_and(|word| word >> (index % 64) & 1 == 1)
}

fn set_of(length: usize, is_member: impl Fn(usize) -> bool) -> Vec<u64> {
    let mut set = vec![0; length.div_ceil(64)];
    for index in (0..length).filter(|index| is_member(*index)) {
        set[index / 64] |= 1 << (index % 64);
    }
    set
}

/// Inserts a zero bit at `gap`. The result has `length` bits.
fn with_gap(set: &[u64], gap: usize, length: usize) -> Vec<u64> {
    set_of(length, |index| index != gap && is_in(set, if index < gap { index } else { index - 1 }))
}

/// Removes the bit at `gone`. The result has `length` bits.
fn without(set: &[u64], gone: usize, length: usize) -> Vec<u64> {
    set_of(length, |index| is_in(set, if index < gone { index } else { index + 1 }))
}

#[cfg(test)]
mod tests {
    use super::{is_in, set_of, with_gap, without};

    #[test]
    fn inserting_or_removing_a_bit_shifts_the_higher_bits() {
        let members = [0, 3, 62, 63, 64, 65, 127, 128, 130];
        let indices = |set: &[u64]| (0..300).filter(|index| is_in(set, *index)).collect::<Vec<usize>>();
        let set = set_of(131, |index| members.contains(&index));
        assert_eq!((indices(&set), set.len()), (members.to_vec(), 3));
        for at in [0, 1, 62, 63, 64, 100, 130, 131] {
            let moved = with_gap(&set, at, 132);
            assert_eq!(indices(&moved), members.map(|index| index + usize::from(index >= at)));
            assert_eq!(without(&moved, at, 131), set, "removing bit {at} should undo its insertion");
        }
    }
}
