//! One-sentence reasons why an operation on a log cannot be ordered.
//!
//! Each reason is proved from the operations' intervals alone, so it holds for every order.

use contract::OpId;

use super::answer::{Answer, Datum};
use super::log::Op;
use crate::explain::{describe, failure, format_time, short};
use crate::parts::Operation;
use crate::spec::Reason;

type LogOperation<'h> = Operation<'h, Op, Answer>;
/// A violation's label, its description, and the other operation involved.
type ViolationReason = (&'static str, String, Option<OpId>);

/// The history of a log, with the answered operations first.
pub(super) struct LogHistoryView<'l, 'h> {
    pub(super) operations: &'l [LogOperation<'h>],
    pub(super) initial: &'l [Datum],
    /// Returns the failed operations.
    pub(super) failed: &'l dyn Fn() -> Vec<LogOperation<'h>>,
}

/// [`Spec::reason`](crate::Spec::reason) for an object that is a log.
pub(super) fn reason(logged: &LogHistoryView<'_, '_>, failing: usize) -> Option<Reason> {
    let operation = &logged.operations[failing];
    let found = match (operation.op, operation.ret?) {
        (Op::Append(_), Answer::Value(Some(Datum::Int(offset)))) => logged.offset(operation, *offset),
        (Op::Read, Answer::Items(items)) => logged.elements(operation, items),
        (Op::ReadAt(offset), Answer::Value(None)) => logged.end(operation, i64::from(*offset)),
        (Op::ReadAt(offset), Answer::Value(Some(element))) => {
            let found = logged.source(operation, element);
            let found = found.or_else(|| logged.beyond(operation, i64::from(*offset) + 1));
            found.or_else(|| logged.other(operation, element, *offset))
        }
        _ => None,
    };
    let (kind, because, named) = found?;
    let sentence = format!("{}, but {because}", describe(&operation.shown()));
    Some(Reason { kind: kind.to_owned(), sentence, named: named.into_iter().collect() })
}

impl<'l, 'h> LogHistoryView<'l, 'h> {
    /// The other appends that were invoked before `until` returned.
    fn appends(
        &self,
        until: &'l LogOperation<'h>,
    ) -> impl Iterator<Item = (&'l LogOperation<'h>, &'h Datum)> {
        let is_in_time = |o: &&LogOperation<'h>| o.call < until.end && o.id != until.id;
        self.operations.iter().filter(is_in_time).filter_map(|o| match o.op {
            Op::Append(element) => Some((o, element)),
            Op::Read | Op::ReadAt(_) => None,
        })
    }

    /// An append was given another's offset, or one that cannot have been its own.
    fn offset(&self, append: &'l LogOperation<'h>, offset: i64) -> Option<ViolationReason> {
        let Op::Append(element) = append.op else { return None };
        let other = || self.other(append, element, u32::try_from(offset).ok()?);
        other().or_else(|| self.end(append, offset)).or_else(|| self.beyond(append, offset))
    }

    /// An earlier answer showed another element at this offset.
    fn other(
        &self,
        operation: &'l LogOperation<'h>,
        element: &Datum,
        offset: u32,
    ) -> Option<ViolationReason> {
        let before = self.operations.iter().filter(|o| o.end < operation.end);
        let mut shown = before.filter_map(|o| Some((o, shown_at(o, offset)?)));
        let (o, other) = shown.find(|(_, other)| *other != element)?;
        Some(("other-element", format!("{} was told that {other} is there", o.client), Some(o.id)))
    }

    /// The log was longer than `length` when the operation was invoked.
    fn end(&self, operation: &'l LogOperation<'h>, length: i64) -> Option<ViolationReason> {
        let before = self.appends(operation).filter(|(append, _)| append.precedes(operation));
        let (mut count, mut last) = (self.initial.len() as i64, None);
        for (append, _) in before {
            (count, last) = (count + 1, Some(append));
        }
        let since = match last {
            Some(Operation { returned, .. }) => format!("since {}", format_time(*returned)),
            None => "from the start".to_owned(),
        };
        let because = format!("the log had {} {since}", elements(count));
        (count > length).then_some(("behind-the-end", because, last.map(|last| last.id)))
    }

    /// The log was shorter than `length` until the operation returned.
    fn beyond(&self, operation: &'l LogOperation<'h>, length: i64) -> Option<ViolationReason> {
        let most = self.initial.len() + self.appends(operation).count();
        let because = format!("no more than {} can have been there", elements(most as i64));
        (length > most as i64).then_some(("beyond-the-end", because, None))
    }

    /// No operation can have appended the element before the reader returned.
    fn source(&self, reader: &'l LogOperation<'h>, element: &Datum) -> Option<ViolationReason> {
        if self.initial.contains(element) || self.appends(reader).any(|(_, appended)| appended == element) {
            return None;
        }
        let appends = |o: &&LogOperation<'h>| matches!(o.op, Op::Append(appended) if appended == element);
        if let Some(Operation { id, op, client, invoked, .. }) = self.operations.iter().find(appends) {
            let because = format!("{} by {client} was invoked only at {}", short(op), format_time(*invoked));
            return Some(("from-the-future", because, Some(*id)));
        }
        Some(match (self.failed)().iter().find(appends) {
            Some(append) => {
                let rest = format!("nothing that took effect appended {element}");
                ("failed-write", format!("{}, and {rest}", failure(&append.shown())), Some(append.id))
            }
            None => ("never-appended", format!("nothing ever appended {element}"), None),
        })
    }

    /// A read shows too much, too little, or not what another read shows.
    fn elements(&self, reader: &'l LogOperation<'h>, items: &'h [Datum]) -> Option<ViolationReason> {
        let mut shown: Vec<&Datum> = items.iter().collect();
        // The elements that the read could have returned, each with the operation that appended it (`None` for an
        // initial element).
        let mut there: Vec<(&Datum, Option<&LogOperation<'h>>)> =
            self.initial.iter().map(|element| (element, None)).collect();
        there.extend(self.appends(reader).map(|(append, element)| (element, Some(append))));
        shown.sort();
        there.sort_by_key(|(element, _)| *element);
        for same in shown.chunk_by(|a, b| a == b) {
            let low = there.partition_point(|(element, _)| *element < same[0]);
            let count = there[low..].iter().take_while(|(element, _)| *element == same[0]).count();
            match count {
                0 => return self.source(reader, same[0]),
                count if count < same.len() => {
                    let append = there[low].1;
                    let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
                    let because =
                        format!("{} was appended only {times}, and is there {}", same[0], same.len());
                    return Some(("twice", format!("{because} times"), append.map(|append| append.id)));
                }
                _ => {}
            }
        }
        let is_certain = |append: &Option<&LogOperation<'h>>| append.is_none_or(|o| o.precedes(reader));
        there.retain(|(_, append)| is_certain(append));
        for same in there.chunk_by(|(a, _), (b, _)| a == b) {
            let low = shown.partition_point(|element| *element < same[0].0);
            let count = shown[low..].iter().take_while(|element| **element == same[0].0).count();
            if count < same.len() {
                let (element, append) = same[same.len() - 1];
                let since = match append {
                    Some(o) => {
                        format!("{} by {} had returned at {}", short(o.op), o.client, format_time(o.returned))
                    }
                    None => format!("{element} was there at the start"),
                };
                return Some(("lost", format!("{since}, and is missing"), append.map(|append| append.id)));
            }
        }
        if let Some((first, second)) = reordered(items, &there) {
            let because = format!(
                "{} by {} had returned before {} was invoked",
                short(first.op),
                first.client,
                short(second.op)
            );
            return Some(("reordered", because, Some(first.id)));
        }
        let length = |o: &&LogOperation<'h>| {
            o.ret.map_or(0, |ret| if let Answer::Items(i) = ret { i.len() } else { 0 })
        };
        let reads = self.operations.iter().filter(|o| matches!(o.op, Op::Read) && o.end < reader.end);
        let longest = reads.max_by_key(length)?;
        let Some(Answer::Items(others)) = longest.ret else { return None };
        let index = items.iter().zip(others).position(|(own, other)| own != other)?;
        let because = format!(
            "{} was shown {} at offset {index}, where this shows {}",
            longest.client, others[index], items[index]
        );
        Some(("reordered", because, Some(longest.id)))
    }
}

/// Two appends whose elements appear against their real-time order. `there` holds the sorted elements with their
/// appends.
fn reordered<'l, 'h>(
    items: &[Datum],
    there: &[(&Datum, Option<&'l LogOperation<'h>>)],
) -> Option<(&'l LogOperation<'h>, &'l LogOperation<'h>)> {
    let mut first: Option<&LogOperation<'h>> = None;
    for item in items.iter().rev() {
        let low = there.partition_point(|(element, _)| *element < item);
        // Skip an element that was appended more than once: any of those appends may have added this copy.
        let [(_, Some(append))] = there[low..].chunk_by(|(a, _), (b, _)| a == b).next()? else { continue };
        if *there[low].0 != *item {
            continue;
        }
        if let Some(first) = first.filter(|first| first.precedes(append)) {
            return Some((first, append));
        }
        first = first.filter(|first| first.end < append.end).or(Some(append));
    }
    None
}

/// The element that an answer shows at an offset.
fn shown_at<'h>(operation: &LogOperation<'h>, offset: u32) -> Option<&'h Datum> {
    match (operation.op, operation.ret?) {
        (Op::Append(element), Answer::Value(Some(Datum::Int(at)))) => {
            Some(element).filter(|_| *at == i64::from(offset))
        }
        (Op::ReadAt(at), Answer::Value(element)) => element.as_ref().filter(|_| *at == offset),
        (Op::Read, Answer::Items(items)) => items.get(offset as usize),
        _ => None,
    }
}

fn elements(count: i64) -> String {
    if count == 1 { "1 element".to_owned() } else { format!("{count} elements") }
}
