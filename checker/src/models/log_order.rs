//! Judges a log without a search ([`append_only_log`](crate::polynomial::append_only_log)).

use super::answer::{Answer, Datum};
use super::log::{Log, Op};
use super::log_reason::{self, LogHistoryView};
use crate::collections::interner::ContentInterner;
use crate::parts::{Operation, Part};
use crate::polynomial::append_only_log::{LogHistory, LogOp};
use crate::polynomial::bisection::OrderResult;
use crate::spec::{Decided, Reason, Spec};

/// [`Spec::decided`] for a log. `seen` converts operations and answers to the log's types.
pub(super) fn decided<S: Spec>(
    part: &Part<'_, S>,
    initial: &Log,
    seen: impl for<'a> Fn(&'a S::Op, Option<&'a S::Ret>) -> (&'a Op, Option<&'a Answer>),
) -> Option<Decided> {
    let start = initial.items();
    let mut values = ContentInterner::new();
    if (0..).zip(&start).any(|(index, item)| values.number(item.content()) != index) {
        return None;
    }
    let mut operations = Vec::with_capacity(part.operations.len());
    for operation in &part.operations {
        operations.push(match seen(operation.op, operation.ret) {
            (Op::Append(element), None | Some(Answer::Done)) => {
                LogOp::Append(values.number(element.content()), None)
            }
            (Op::Append(element), Some(Answer::Value(Some(Datum::Int(offset))))) => {
                // A negative or oversized offset becomes `u32::MAX`, which matches no element.
                let offset = u32::try_from(*offset).unwrap_or(u32::MAX);
                LogOp::Append(values.number(element.content()), Some(offset))
            }
            (Op::Read, Some(Answer::Items(items))) => {
                LogOp::Read(items.iter().map(|item| values.number(item.content())).collect())
            }
            (Op::ReadAt(offset), Some(Answer::Value(element))) => {
                LogOp::ReadAt(*offset, element.as_ref().map(|element| values.number(element.content())))
            }
            _ => return None,
        });
    }
    let (intervals, initial) = (part.intervals(), start.len() as u32);
    Some(match LogHistory::new(&intervals, part.answered, &operations, initial, values.len())?.decide()? {
        OrderResult::Ordered(order) => Decided::Ordered(order),
        OrderResult::Refuted { failing, placed, why: () } => {
            Decided::Refuted { failing, placed, reason: None }
        }
    })
}

/// [`Spec::reason`] for an object that is a log.
pub(super) fn reason<'h, S: Spec>(
    part: &Part<'h, S>,
    initial: &Log,
    failing: usize,
    seen: impl Fn(&'h S::Op, Option<&'h S::Ret>) -> (&'h Op, Option<&'h Answer>),
) -> Option<Reason> {
    let logged = |operation: &Operation<'h, S::Op, S::Ret>| {
        let (op, ret) = seen(operation.op, operation.ret);
        let Operation { id, client, invoked, returned, call, end, .. } = *operation;
        Operation { id, client, op, ret, invoked, returned, call, end }
    };
    let operations: Vec<Operation<'h, Op, Answer>> = part.operations.iter().map(&logged).collect();
    let failed = || part.failed().iter().map(&logged).collect();
    let logged = LogHistoryView { operations: &operations, initial: &initial.items(), failed: &failed };
    log_reason::reason(&logged, failing)
}
