//! Explains in words, at a bounded cost, why a history is not linearizable.

mod minimise;
mod neighbourhood;

use std::fmt;

use contract::{OpId, Time};
use serde::{Deserialize, Serialize};

use self::minimise::ViolationCore;
use self::neighbourhood::{NEAR_MAX, OperationsNearFailure};
use crate::collections::sorting;
use crate::division::HistoryPartSummary;
use crate::parts::{DisplayOperation, Interval, Operation, Part};
use crate::register::interned::InternedRegister;
use crate::spec::{Reason, Spec};

/// How many operations an explanation shows.
const WINDOW_OPERATIONS_MAX: usize = 12;

/// How much of an operation's or an answer's text an explanation shows.
const TEXT_CHARACTERS_MAX: usize = 100;

/// The evidence that a history is not linearizable. `Display` is its sentence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// What was checked: `linearizable`, or the name of a weaker promise.
    pub check: String,
    /// The keys of the part that no order explains.
    pub keys: Vec<String>,
    /// The operation that cannot be ordered together with all operations that returned before it.
    pub failing: OpId,
    /// What kind of operation that is, such as `get`.
    pub operation: String,
    /// The order found that gets furthest in the order of returns.
    pub placed: Vec<OpId>,
    /// Why the failing operation cannot be ordered.
    pub reason: Reason,
    /// The minimal core. With all other operations relaxed, removing any one of its observers or making any one of its
    /// writers optional allows an order. Empty if no minimal core was found.
    pub core: Vec<OpId>,
    /// One line per relevant operation, in invocation order: the failing one (marked `>`), the core, the writes it
    /// observed, and those the reason names. Without a core, it shows the operations concurrent with the failing one or
    /// just before it. Beyond twelve, a last line counts the rest.
    pub window: Vec<String>,
}

impl Violation {
    /// Builds the evidence that the operation at index `failing` cannot be ordered with all that returned before it.
    /// `placed` is an order of those. Looks for a reason if none is given.
    pub(crate) fn of<S: Spec>(
        outline: &HistoryPartSummary<'_, S>,
        initial: &S,
        failing: usize,
        placed: &[u32],
        reason: Option<Reason>,
    ) -> Self {
        let HistoryPartSummary { intervals, register, .. } = outline;
        let closed = register.as_ref().filter(|register| register.is_closed());
        let Some((register, neighbourhood)) = closed.and_then(|register| {
            Some((register, OperationsNearFailure::around(intervals, register, failing)?))
        }) else {
            let part = outline.part();
            let reason = reason.or_else(|| S::reason(part, initial, failing));
            let reason = reason.unwrap_or_else(|| general(part, failing, before(intervals, failing)));
            let core = near_core(part, initial, failing, &reason.named);
            return Self { placed: ids(outline, placed), ..Self::with_core(part, core, failing, reason) };
        };
        let part = outline.some(&neighbourhood.indices);
        let interned = neighbourhood.indices.iter().map(|index| *index as usize);
        let interned =
            InternedRegister::part(interned.map(|index| (&intervals[index], &register.operations[index])));
        let failing_here = neighbourhood.indices.partition_point(|index| (*index as usize) < failing);
        // `neighbourhood` holds the operations near the failure. They are enough to explain it if the failing operation
        // observed a value and they include every writer of that value. Otherwise consider all operations.
        let is_enough = neighbourhood.has_all_sources && register.operations[failing].observed().is_some();
        let reason = reason.or_else(|| match is_enough {
            true => S::reason(&part, initial, failing_here),
            false => S::reason(outline.part(), initial, failing),
        });
        let reason = reason.unwrap_or_else(|| general(&part, failing_here, before(intervals, failing)));
        let (named, near) = core_candidates(&part, failing_here, &reason.named);
        let core = minimise::register_core(&interned, failing_here, &named, &near);
        Self { placed: ids(outline, placed), ..Self::with_core(&part, core, failing_here, reason) }
    }

    /// Builds the evidence from a complete part. `initial` is `None` if the initial state is unknown.
    pub(crate) fn of_part<S: Spec>(part: &Part<'_, S>, initial: Option<&S>, failing: usize) -> Self {
        let reason = initial.and_then(|initial| S::reason(part, initial, failing));
        let reason = reason.unwrap_or_else(|| general(part, failing, before(&part.intervals(), failing)));
        let core = initial.and_then(|initial| near_core(part, initial, failing, &reason.named));
        Self::with_core(part, core, failing, reason)
    }

    /// Builds the evidence that the operation at index `failing` breaks the promise `check`.
    pub(crate) fn of_promise<S: Spec>(
        check: &str,
        part: &Part<'_, S>,
        failing: usize,
        reason: Reason,
    ) -> Self {
        Self { check: check.to_owned(), ..Self::with_core(part, None, failing, reason) }
    }

    fn with_core<S: Spec>(
        part: &Part<'_, S>,
        core: Option<ViolationCore>,
        failing: usize,
        reason: Reason,
    ) -> Self {
        let operation = &part.operations[failing];
        let text = operation.op.to_string();
        // An operation on one of many objects begins with its key, which no signature may hold.
        let text = part.keys.first().and_then(|key| text.strip_prefix(&format!("{key}: "))).unwrap_or(&text);
        let name = text.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default();
        let id = |index: &usize| part.operations[*index].id;
        Self {
            check: "linearizable".to_owned(),
            keys: part.keys.iter().map(ToString::to_string).collect(),
            failing: operation.id,
            operation: name.to_owned(),
            placed: Vec::new(),
            core: core
                .iter()
                .filter(|core| core.is_minimal)
                .flat_map(|core| core.kept.iter().map(id))
                .collect(),
            window: window(part, failing, core, &reason.named),
            reason,
        }
    }

    /// Identifies the kind of violation. It contains no values, keys, clients or times.
    pub fn signature(&self) -> String {
        format!("{}/{}/{}", self.check, self.operation, self.reason.kind)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason.sentence)
    }
}

/// The core of a violation among nearby operations.
fn near_core<S: Spec>(
    part: &Part<'_, S>,
    initial: &S,
    failing: usize,
    named: &[OpId],
) -> Option<ViolationCore> {
    let (named, near) = core_candidates(part, failing, named);
    minimise::core(part, initial, failing, &named, &near)
}

/// The indices of the named operations, and of all operations near the failing one.
fn core_candidates<S: Spec>(part: &Part<'_, S>, failing: usize, named: &[OpId]) -> (Vec<usize>, Vec<usize>) {
    let near = by_distance(part, failing, named);
    let is_named = |at: &&usize| named.contains(&part.operations[**at].id);
    (near.iter().filter(is_named).copied().collect(), near)
}

/// The ids of the operations at `indices`.
fn ids<S: Spec>(outline: &HistoryPartSummary<'_, S>, indices: &[u32]) -> Vec<OpId> {
    indices.iter().map(|index| outline.id(*index)).collect()
}

/// How many operations were invoked before the failing one returned.
fn before(intervals: &[Interval], failing: usize) -> usize {
    intervals.iter().filter(|interval| interval.call < intervals[failing].end).count()
}

/// The generic reason, used when no specific one is found.
fn general<S: Spec>(part: &Part<'_, S>, failing: usize, before: usize) -> Reason {
    let (name, description) = (part.name(), describe(&part.operations[failing].shown()));
    let sentence = format!("no order of the {before} operations on {name} explains that {description}");
    Reason { kind: "no-order".to_owned(), sentence, named: Vec::new() }
}

/// An operation as the beginning of a sentence: `get(k3) by c2 returned "v17" at 12.204s`.
pub(crate) fn describe(operation: &DisplayOperation<'_>) -> String {
    let Operation { op, client, ret, returned, .. } = *operation;
    match ret {
        Some(ret) => {
            format!("{} by {client} returned {} at {}", short(op), short(ret), format_time(returned))
        }
        None => format!("{} by {client} never returned", short(op)),
    }
}

/// A clause saying that an operation failed.
pub(crate) fn failure(operation: &DisplayOperation<'_>) -> String {
    let Operation { op, client, returned, .. } = *operation;
    format!("{} by {client} failed at {}", short(op), format_time(returned))
}

/// Formats a time in seconds, with three, six or nine decimals as needed.
pub(crate) fn format_time(time: Time) -> String {
    let text = time.to_string();
    let unused = ["000000s", "000s"].into_iter().find(|zeros| text.ends_with(zeros));
    match unused {
        Some(zeros) => format!("{}s", &text[..text.len() - zeros.len()]),
        None => text,
    }
}

/// Elides the middle of a long text.
pub(crate) fn short(text: &dyn fmt::Display) -> String {
    let text = text.to_string();
    let length = text.chars().count();
    if length <= TEXT_CHARACTERS_MAX {
        return text;
    }
    let half = TEXT_CHARACTERS_MAX / 2 - 1;
    text.chars().take(half).chain(" … ".chars()).chain(text.chars().skip(length - half)).collect()
}

/// The operations invoked before the failing one returned: the failing one, the named ones, the concurrent ones, then
/// the rest.
fn by_distance<S: Spec>(part: &Part<'_, S>, failing: usize, named: &[OpId]) -> Vec<usize> {
    let center = part.operations[failing].interval();
    let distance = |(index, operation): (u32, &Operation<'_, S::Op, S::Ret>)| {
        let is_named = index as usize == failing || named.contains(&operation.id);
        let is_near = operation.call < center.end || is_named;
        is_near.then(|| (neighbourhood::distance(center, operation.interval(), !is_named), index))
    };
    let near = (0..).zip(&part.operations).filter_map(distance).collect();
    neighbourhood::closest(near, NEAR_MAX).into_iter().map(|index| index as usize).collect()
}

/// The lines of a window.
fn window<S: Spec>(
    part: &Part<'_, S>,
    failing: usize,
    core: Option<ViolationCore>,
    named: &[OpId],
) -> Vec<String> {
    let mut more = 0;
    let mut shown = match core {
        Some(ViolationCore { kept, observed, .. }) => {
            let is_named = |at: &usize| named.contains(&part.operations[*at].id);
            let named = (0..part.operations.len()).filter(is_named);
            let mut shown = vec![failing];
            for at in named.chain(kept).chain(observed) {
                if !shown.contains(&at) {
                    shown.push(at);
                }
            }
            more = shown.len().saturating_sub(WINDOW_OPERATIONS_MAX);
            shown
        }
        None => by_distance(part, failing, named),
    };
    shown.truncate(WINDOW_OPERATIONS_MAX);
    let is_known = |id: &OpId| part.operations.iter().any(|operation| operation.id == *id);
    let mut operations: Vec<_> = shown.iter().map(|at| part.operations[*at]).collect();
    if !named.iter().all(is_known) {
        operations.extend(part.failed().into_iter().filter(|operation| named.contains(&operation.id)));
    }
    sorting::sort_by(&mut operations, |operation| operation.call);
    let failing = part.operations[failing].id;
    let lines = operations.into_iter().map(|operation| line(&operation.shown(), operation.id == failing));
    lines.chain((more > 0).then(|| format!("  and {more} more that it takes"))).collect()
}

fn line(operation: &DisplayOperation<'_>, is_failing: bool) -> String {
    let Operation { id, client, op, ret, invoked, returned, .. } = *operation;
    let mark = if is_failing { '>' } else { ' ' };
    // An operation without an answer either never returned (unknown outcome) or returned an error (failed).
    let end = if returned == Time::FAR { "never".to_owned() } else { format_time(returned) };
    let unanswered = if returned == Time::FAR { "unknown" } else { "failed" };
    let ret = ret.map_or_else(|| unanswered.to_owned(), short);
    format!("{mark} {} to {end} {client} {id} {}: {ret}", format_time(invoked), short(op))
}

#[cfg(test)]
mod tests {
    use contract::kv::{Op, Ret};
    use contract::{ClientId, History, OpId, Outcome, Time};

    use super::{NEAR_MAX, by_distance, short};
    use crate::division::split;
    use crate::models::kv::Kv;

    /// The order is: named operations, concurrent ones, then the latest returns. Later invocations are excluded.
    #[test]
    fn operations_are_sorted_by_distance_from_the_failing_one() {
        let mut history = History::<Op, Ret>::default();
        let get = || Op::Get { key: "k".into() };
        let done = || Outcome::Ok(Ret::Value(None));
        let mut open = None;
        for number in 0..200 {
            let id = history.invoke(Time(number), ClientId(1), get());
            // A second client invokes during operation 150, and returns last.
            if number == 150 {
                open = Some(history.invoke(Time(number), ClientId(2), get()));
            }
            history.complete(Time(number), ClientId(1), id, done());
        }
        history.complete(
            Time(200),
            ClientId(2),
            open.expect("client 2 should have invoked an operation"),
            done(),
        );
        let initial = Kv::default();
        let parts = split(&history, &initial).expect("the history should be well formed");
        let near = by_distance(&parts[0], 150, &[OpId(3)]);
        let expected: Vec<usize> = [150, 3, 200].into_iter().chain((0..150).rev()).take(NEAR_MAX).collect();
        assert_eq!(near, expected);
        // Fewer than `NEAR_MAX` operations are near operation 5, so the result lists them all.
        let few = by_distance(&parts[0], 5, &[OpId(9)]);
        assert_eq!(few, [5, 9, 4, 3, 2, 1, 0]);
    }

    #[test]
    fn long_text_is_elided_in_the_middle() {
        let digits = "0123456789".repeat(10);
        assert_eq!(short(&digits), digits);
        // The result keeps 49 characters of each end, with an ellipsis between them.
        let (start, end) = (&digits[..49], &digits[53..]);
        assert_eq!(short(&format!("{digits}ab")), format!("{start} … {end}ab"));
    }
}
