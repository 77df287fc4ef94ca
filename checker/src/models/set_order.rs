//! Judges a grow-only set without a search, with [`grow_only_set`](crate::polynomial::grow_only_set), and explains a
//! violation.
//!
//! A missing element is `stale` if a later read shows it, and `lost` otherwise.

use contract::OpId;

use super::answer::{Answer, Datum};
use super::set::{Op, Set};
use crate::collections::interner::ContentInterner;
use crate::explain::{describe, failure, format_time, short};
use crate::parts::{DisplayOperation, Operation, Part};
use crate::polynomial::bisection::OrderResult;
use crate::polynomial::grow_only_set::{SetHistory, SetOp, SetViolation};
use crate::spec::{Decided, Reason, Spec};

/// [`Spec::decided`] for a set. `seen` converts operations and answers to the set's types.
pub(super) fn decided<S: Spec>(
    part: &Part<'_, S>,
    initial: &Set,
    seen: impl for<'a> Fn(&'a S::Op, Option<&'a S::Ret>) -> (&'a Op, Option<&'a Answer>),
) -> Option<Decided> {
    let mut values = ContentInterner::new();
    let mut elements: Vec<&Datum> = initial.items();
    for element in &elements {
        values.number(element.content());
    }
    let start = elements.len();
    // The first read that returned a duplicate element, which is impossible for a set.
    let mut twice: Option<(usize, &Datum)> = None;
    let mut operations = Vec::with_capacity(part.operations.len());
    for (index, operation) in part.operations.iter().enumerate() {
        let mut number = |item| {
            let number = values.number(Datum::content(item));
            if number as usize == elements.len() {
                elements.push(item);
            }
            number
        };
        operations.push(match seen(operation.op, operation.ret) {
            (Op::Add(element), None | Some(Answer::Done)) => SetOp::Add(number(element)),
            (Op::Read, Some(Answer::Items(items))) => {
                // The items are sorted, so duplicates are adjacent.
                if let Some(pair) = items.windows(2).find(|pair| pair[0] == pair[1]) {
                    twice = twice.or(Some((index, &pair[0])));
                }
                let mut items: Vec<u32> = items.iter().map(number).collect();
                items.dedup();
                SetOp::Read(items)
            }
            _ => return None,
        });
    }
    let growth = SetHistory {
        intervals: &part.intervals(),
        answered: twice.map_or(part.answered, |(index, _)| index),
        operations: &operations,
        initial: start,
        elements: elements.len(),
    };
    match growth.decide()? {
        OrderResult::Ordered(placed) => Some(match twice {
            None => Decided::Ordered(placed),
            Some((failing, element)) => {
                let sentence =
                    format!("{}, but {element} is there twice", describe(&part.operations[failing].shown()));
                let reason = Reason { kind: "twice".to_owned(), sentence, named: Vec::new() };
                Decided::Refuted { failing, placed, reason: Some(reason) }
            }
        }),
        OrderResult::Refuted { failing, placed, why } => {
            let failed = |element: &Datum| {
                let is_it = |o: &&Operation<'_, S::Op, S::Ret>| matches!(seen(o.op, None), (Op::Add(added), _) if added == element);
                part.failed().iter().find(is_it).map(Operation::shown)
            };
            let shown = |index: u32| part.operations[index as usize].shown();
            let reason = reason(&shown(failing as u32), &why, &elements, &shown, &failed);
            Some(Decided::Refuted { failing, placed, reason: Some(reason) })
        }
    }
}

/// Why a read cannot be ordered. `failed` finds a failed add of an element.
fn reason<'h>(
    read: &DisplayOperation<'h>,
    why: &SetViolation,
    elements: &[&Datum],
    shown: &dyn Fn(u32) -> DisplayOperation<'h>,
    failed: &dyn Fn(&Datum) -> Option<DisplayOperation<'h>>,
) -> Reason {
    let element = |number: &u32| elements[*number as usize];
    let had_returned = |index: u32| {
        let Operation { op, client, returned, .. } = shown(index);
        format!("{} by {client} had returned at {}", short(op), format_time(returned))
    };
    let (kind, because, named): (_, _, Vec<OpId>) = match why {
        SetViolation::Never(number) => {
            let element = element(number);
            match failed(element) {
                Some(add) => {
                    let because = format!("{}, and nothing that took effect added {element}", failure(&add));
                    ("failed-write", because, vec![add.id])
                }
                None => ("never-added", format!("nothing ever added {element}"), Vec::new()),
            }
        }
        SetViolation::TooLate(_, add) => {
            let Operation { id, op, client, invoked, .. } = shown(*add);
            let because = format!("{} by {client} was invoked only at {}", short(op), format_time(invoked));
            ("from-the-future", because, vec![id])
        }
        SetViolation::Missing { element: number, by, comes_back } => {
            let (kind, later) = match comes_back {
                true => ("stale", "a later read shows it"),
                false => ("lost", "no later read shows it"),
            };
            let because = format!("it lacks {}, though {}; {later}", element(number), had_returned(*by));
            (kind, because, vec![shown(*by).id])
        }
        SetViolation::Gone(number) => {
            ("lost", format!("it lacks {}, which was there at the start", element(number)), Vec::new())
        }
        SetViolation::Opposite(hidden, other, read) => {
            let because = format!(
                "it has {} and lacks {}, and what {} was shown is the other way round",
                element(other),
                element(hidden),
                shown(*read).client
            );
            ("opposite", because, vec![shown(*read).id])
        }
        SetViolation::Reordered(first, second) => {
            let second = shown(*second);
            let because = format!(
                "{} before {} was invoked, and only that is there",
                had_returned(*first),
                short(second.op)
            );
            ("reordered", because, vec![shown(*first).id, second.id])
        }
    };
    Reason { kind: kind.to_owned(), sentence: format!("{}, but {because}", describe(read)), named }
}
