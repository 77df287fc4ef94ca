//! Judges a queue without a search ([`fifo_queue`](crate::polynomial::fifo_queue)), and explains a violation.

use contract::OpId;

use super::answer::Answer;
use super::queue::{Op, Queue};
use crate::collections::interner::ContentInterner;
use crate::explain::{describe, failure, format_time, short};
use crate::parts::{DisplayOperation, Operation, Part};
use crate::polynomial::bisection::OrderResult;
use crate::polynomial::fifo_queue::{QueueHistory, QueueOp, QueueViolation};
use crate::spec::{Decided, Reason, Spec};

/// [`Spec::decided`] for a queue. `seen` converts operations and answers to the queue's types.
pub(super) fn decided<S: Spec>(
    part: &Part<'_, S>,
    initial: &Queue,
    seen: impl for<'a> Fn(&'a S::Op, Option<&'a S::Ret>) -> (&'a Op, Option<&'a Answer>),
) -> Option<Decided> {
    let mut values = ContentInterner::new();
    let start: Vec<u32> = initial.items().into_iter().map(|item| values.number(item.content())).collect();
    let mut operations = Vec::with_capacity(part.operations.len());
    for operation in &part.operations {
        operations.push(match seen(operation.op, operation.ret) {
            (Op::Enqueue(value), None | Some(Answer::Done)) => {
                QueueOp::Enqueue(values.number(value.content()))
            }
            (Op::Dequeue, Some(Answer::Value(Some(value)))) => {
                QueueOp::Dequeue(values.number(value.content()))
            }
            (Op::Dequeue, Some(Answer::Value(None))) => QueueOp::Empty,
            (Op::Dequeue, None) => QueueOp::Unseen,
            // The answer has the wrong type for its operation. Give up on this fast check, so that the general search
            // runs instead.
            _ => return None,
        });
    }
    let intervals = part.intervals();
    match QueueHistory::new(&intervals, part.answered, &operations, &start, values.len()).decide()? {
        OrderResult::Ordered(order) => Some(Decided::Ordered(order)),
        OrderResult::Refuted { failing, placed, why } => {
            let failed = || {
                let is_it = |o: &&Operation<'_, S::Op, S::Ret>| match seen(o.op, None) {
                    (Op::Enqueue(value), _) => {
                        values.find(value.content()).map(QueueOp::Dequeue) == Some(operations[failing])
                    }
                    (Op::Dequeue, _) => false,
                };
                part.failed().iter().find(is_it).map(Operation::shown)
            };
            let shown = |index: u32| part.operations[index as usize].shown();
            Some(Decided::Refuted {
                failing,
                placed,
                reason: Some(reason(failing as u32, why, &shown, &failed)),
            })
        }
    }
}

/// Why the operation at index `failing` cannot be ordered. `failed` finds a failed enqueue of its element.
fn reason<'h>(
    failing: u32,
    why: QueueViolation,
    shown: &dyn Fn(u32) -> DisplayOperation<'h>,
    failed: &dyn Fn() -> Option<DisplayOperation<'h>>,
) -> Reason {
    let mut named: Vec<OpId> = Vec::new();
    let mut name = |operation: DisplayOperation<'h>| {
        named.push(operation.id);
        operation
    };
    let (kind, because) = match why {
        QueueViolation::NeverIn => match failed() {
            Some(operation) => {
                let because =
                    format!("{}, and nothing that took effect enqueued that", failure(&name(operation)));
                ("failed-write", because)
            }
            None => ("never-enqueued", "nothing ever enqueued that".to_owned()),
        },
        QueueViolation::Twice(other) => {
            let Operation { client, returned, .. } = name(shown(other));
            let because = format!(
                "{client} had been given that at {}, and it was not enqueued once more",
                format_time(returned)
            );
            ("twice", because)
        }
        QueueViolation::TooLate(enqueue) => {
            let Operation { op, client, invoked, .. } = name(shown(enqueue));
            (
                "from-the-future",
                format!("{} by {client} was invoked only at {}", short(op), format_time(invoked)),
            )
        }
        QueueViolation::Overtaken { first, second, unseen, takers } => {
            let front = match first.map(|first| name(shown(first))) {
                Some(Operation { op, returned, .. }) => {
                    format!("{} had returned at {}", short(op), format_time(returned))
                }
                None => "another element had been there from the start".to_owned(),
            };
            let behind = match second.map(|second| name(shown(second))) {
                Some(Operation { op, .. }) => format!(" before {} was invoked", short(op)),
                None => " in front of it".to_owned(),
            };
            let rest = match takers {
                0 => "nothing took that out before".to_owned(),
                _ => format!(
                    "of the {unseen} elements up to it that no answer shows, at most {takers} can have gone before"
                ),
            };
            ("overtaken", format!("{front}{behind}, and {rest}"))
        }
        QueueViolation::NeverEmpty(first) => {
            let since = match first.map(|first| name(shown(first))) {
                Some(Operation { op, returned, .. }) => {
                    format!("{} had returned at {}", short(op), format_time(returned))
                }
                None => "there was an element at the start".to_owned(),
            };
            ("not-empty", format!("{since}, and since then the queue cannot have been empty"))
        }
    };
    let sentence = format!("{}, but {because}", describe(&shown(failing)));
    Reason { kind: kind.to_owned(), sentence, named }
}
