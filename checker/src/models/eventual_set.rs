//! Eventual consistency of a set that only grows, as the checker `set-full` in Jepsen's `checker.clj` defines it.
//!
//! Reads may be stale. An element is *known* once its add is answered or a read returns it. Its *final read* is the
//! answered read that was invoked last, among those that returned after its add was invoked.
//!
//! - An element is *stable* if its final read returns it.
//! - An element is *lost* if its final read was invoked after it was known, and lacks it. That is a violation.
//! - A set without a stable element shows nothing. Jepsen calls that unknown.
//!
//! A read is also a violation if it returns an element twice, or one that no add can have put there. Jepsen's
//! `set-full` ignores elements of the second kind, but its `set` does not.

use contract::OpId;

use super::answer::{Answer, Datum};
use super::erased::{ErasedOp, ErasedRet, ErasedState, answer};
use super::set::{Op, Set};
use super::{Expected, reader};
use crate::collections::interner::ContentInterner;
use crate::division::split;
use crate::explain::{Violation, describe, failure, format_time, short};
use crate::formats::{FormatError, Judged, Kind, Located, Recording};
use crate::judge::Verdict;
use crate::parts::{Operation, Part};
use crate::spec::Reason;

/// The name of this consistency model.
pub const EVENTUAL: &str = "eventual";

/// Why a history without stable elements shows nothing.
pub const NO_STABLE_ELEMENT: &str = "no final read shows an element";

/// A verdict on eventual consistency.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JudgedSets {
    /// The verdict. [`Verdict::Ok`] proves nothing unless `has_stable_elements`.
    pub judged: Judged,
    /// Whether each set has an element that its final read returns.
    pub has_stable_elements: bool,
}

/// Judges a history of adds and reads, on one set or one per key. It takes time linear in the elements read.
///
/// # Errors
/// [`FormatError::Line`] names the first record that is not an add, a read, or an answer to one.
pub fn judge(recording: &Recording) -> Result<JudgedSets, FormatError> {
    let records = recording.records();
    if let Some(other) = records.iter().find(|record| !matches!(&*record.f, "add" | "broadcast" | "read")) {
        return Err(FormatError::Line { line: other.line, what: Expected::operation("add, read", &other.f) });
    }
    let parser = reader::<Set>(recording);
    let Located { history, lines } = recording.history_by(&parser)?;
    let initial = recording.start_by(&parser)?;
    let mut parts = split(&history, &initial)?;
    // Without adds, each read is a part of its own. But only the final read can lose an initial element.
    if parts.iter().any(|part| part.keys.is_empty()) {
        let mut reads: Vec<SetOperation<'_>> =
            parts.iter().flat_map(|part| &part.operations).copied().collect();
        reads.sort_by_key(|read| read.end);
        let answered = reads.len();
        parts = vec![Part::new(Vec::new(), reads, answered).with_history(history.events())];
    }
    let (mut verdict, mut line, mut has_stable_elements) = (Verdict::Ok, None, !parts.is_empty());
    for part in &parts {
        let start = initial.alone(&part.keys).and_then(|state| state.downcast_ref::<Set>());
        match count_stable(part, start.expect("each part is one set")) {
            Ok(stable) => has_stable_elements &= stable > 0,
            Err((failing, reason)) => {
                let violation = Violation::of_promise(EVENTUAL, part, failing, reason);
                line = lines.get(violation.failing.0 as usize).copied();
                verdict = Verdict::Violation(violation);
                break;
            }
        }
    }
    let answered = records.iter().filter(|record| record.kind == Kind::Ok).count();
    Ok(JudgedSets {
        judged: Judged { verdict, operations: lines.len(), answered, line },
        has_stable_elements,
    })
}

type SetOperation<'h> = Operation<'h, ErasedOp, ErasedRet>;

/// The index of a failing read, and the reason.
type Refutation = (usize, Reason);

/// An element that was there at the start, or that an add may have put there.
struct Element<'h> {
    value: &'h Datum,
    /// The index of the add that was invoked first. `None` for an initial element.
    add: Option<usize>,
    /// The index of the operation that made it known.
    known: Option<usize>,
}

/// The number of stable elements of a set.
fn count_stable<'h>(part: &Part<'h, ErasedState>, initial: &'h Set) -> Result<usize, Refutation> {
    let operations = &part.operations;
    let elements = elements(part, initial)?;
    // Answered operations are in return order. `finals[i]` is the read from index `i` on that was invoked last.
    let mut finals: Vec<Option<usize>> = vec![None; part.answered + 1];
    for index in (0..part.answered).rev() {
        let is_later = finals[index + 1].is_none_or(|other| operations[other].call < operations[index].call);
        let is_final = is_later && items(&operations[index]).is_some();
        finals[index] = if is_final { Some(index) } else { finals[index + 1] };
    }
    let mut stable = 0;
    for Element { value, add, known } in elements {
        let added = add.map_or(0, |add| operations[add].call);
        let first = operations[..part.answered].partition_point(|operation| operation.end < added);
        let Some(last) = finals[first] else { continue };
        if items(&operations[last]).is_some_and(|items| items.binary_search(value).is_ok()) {
            stable += 1;
            continue;
        }
        let (evidence, named) = match (add, known.map(|known| &operations[known])) {
            (None, _) => ("it was there at the start".to_owned(), None),
            (Some(_), Some(known)) if known.precedes(&operations[last]) => {
                let verb = if items(known).is_some() { "had returned it" } else { "had returned" };
                let Operation { op, client, returned, .. } = known;
                (format!("{} by {client} {verb} at {}", short(op), format_time(*returned)), Some(known.id))
            }
            // The final read may have come before the add took effect, or the add never did.
            (Some(_), _) => continue,
        };
        let because = format!("this final read lacks {}: {evidence}", short(value));
        return Err(refutation(part, last, "lost", &because, named));
    }
    Ok(stable)
}

/// The elements of a set. Fails on the first read that returns an impossible element.
fn elements<'h>(part: &Part<'h, ErasedState>, initial: &'h Set) -> Result<Vec<Element<'h>>, Refutation> {
    let operations = &part.operations;
    let mut numbers = ContentInterner::new();
    let mut elements: Vec<Element<'h>> = Vec::new();
    let adds = operations.iter().enumerate().filter_map(|(index, add)| Some((added(add)?, Some(index))));
    for (value, add) in initial.items().into_iter().map(|value| (value, None)).chain(adds) {
        let call = |add: Option<usize>| add.map(|add| operations[add].call);
        match elements.get_mut(numbers.number(value.content()) as usize) {
            Some(element) if call(add) < call(element.add) => element.add = add,
            Some(_) => {}
            None => elements.push(Element { value, add, known: None }),
        }
    }
    for (index, operation) in operations[..part.answered].iter().enumerate() {
        let items = items(operation).unwrap_or_default();
        // The items are sorted, so duplicates are adjacent.
        if let Some(pair) = items.windows(2).find(|pair| pair[0] == pair[1]) {
            let because = format!("a set cannot hold {} twice", short(&pair[0]));
            return Err(refutation(part, index, "twice", &because, None));
        }
        for value in items.iter().chain(added(operation)) {
            let Some(number) = numbers.find(value.content()) else {
                return Err(never_added(part, index, value));
            };
            let element = &mut elements[number as usize];
            if let Some(add) = element.add.map(|add| &operations[add]).filter(|add| operation.precedes(add)) {
                let Operation { id, op, client, invoked, .. } = add;
                let because =
                    format!("{} by {client} was invoked only at {}", short(op), format_time(*invoked));
                return Err(refutation(part, index, "from-the-future", &because, Some(*id)));
            }
            element.known.get_or_insert(index);
        }
    }
    Ok(elements)
}

fn never_added(part: &Part<'_, ErasedState>, read: usize, value: &Datum) -> Refutation {
    match part.failed().iter().find(|add| added(add) == Some(value)) {
        Some(add) => refutation(part, read, "failed-write", &failure(&add.shown()), Some(add.id)),
        None => refutation(part, read, "never-added", &format!("nothing ever added {}", short(value)), None),
    }
}

fn refutation(
    part: &Part<'_, ErasedState>,
    read: usize,
    kind: &str,
    because: &str,
    named: Option<OpId>,
) -> Refutation {
    let sentence = format!("{}, but {because}", describe(&part.operations[read].shown()));
    (read, Reason { kind: kind.to_owned(), sentence, named: named.into_iter().collect() })
}

/// The element of an add.
fn added<'h>(operation: &SetOperation<'h>) -> Option<&'h Datum> {
    if let Op::Add(value) = operation.op.asked::<Set>() { Some(value) } else { None }
}

/// The sorted elements of an answered read.
fn items<'h>(operation: &SetOperation<'h>) -> Option<&'h [Datum]> {
    if let Answer::Items(items) = answer::<Set>(operation.ret)? { Some(items) } else { None }
}
