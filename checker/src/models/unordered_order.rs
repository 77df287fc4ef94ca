//! Judges an unordered queue of distinct elements without a search.
//!
//! Elements constrain each other only through dequeues that find the queue empty. So each element stays as briefly as
//! it can: from the return of its enqueue to the invocation of its dequeue, or for no time if those overlap. Elements
//! that no answer shows are matched with dequeues of unknown outcome, the earliest with the earliest. A dequeue may
//! find the queue empty if some moment of it lies outside all stays.
//!
//! *Gap* `g` is the time between the events `g` and `g + 1`.

use super::answer::Answer;
use super::any_of::AnyOf;
use super::erased::{ErasedState, answer};
use super::queue::Op;
use super::unordered_queue::UnorderedQueue;
use crate::collections::interner::ContentInterner;
use crate::explain::{describe, format_time, short};
use crate::parts::{NEVER, Operation, Part};
use crate::spec::{Decided, Reason};

/// The operations on one element, as indices into the part.
#[derive(Clone, Copy)]
struct Stay {
    /// `None` for an initial element.
    enqueue: Option<usize>,
    dequeue: Option<usize>,
}

/// The order of operations within a gap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    PassingEnqueue,
    Dequeue,
    Empty,
    StayingEnqueue,
}

/// [`Spec::decided`](crate::Spec::decided) for an unordered queue. `None` if an element has several sources.
pub(super) fn decided(part: &Part<'_, ErasedState>, initial: &UnorderedQueue) -> Option<Decided> {
    let operations = &part.operations;
    let asked = |index: usize| operations[index].op.asked::<AnyOf<UnorderedQueue>>();
    let answered = |index: usize| answer::<AnyOf<UnorderedQueue>>(operations[index].ret);
    let fits = |index: usize| {
        matches!(
            (asked(index), answered(index)),
            (_, None) | (Op::Enqueue(_), Some(Answer::Done)) | (Op::Dequeue, Some(Answer::Value(_)))
        )
    };
    // The search refutes an answer of the wrong type.
    if !(0..operations.len()).all(fits) {
        return None;
    }
    let mut numbers = ContentInterner::new();
    let mut stays: Vec<Stay> = Vec::new();
    let enqueues = (0..operations.len()).filter_map(|index| match asked(index) {
        Op::Enqueue(value) => Some((value, Some(index))),
        Op::Dequeue => None,
    });
    for (value, enqueue) in initial.items().iter().map(|value| (value, None)).chain(enqueues) {
        if numbers.number(value.content()) as usize != stays.len() {
            return None;
        }
        stays.push(Stay { enqueue, dequeue: None });
    }
    let (mut empties, mut unknown) = (Vec::new(), Vec::new());
    for index in (0..operations.len()).filter(|index| *asked(*index) == Op::Dequeue) {
        match answered(index) {
            Some(Answer::Value(Some(value))) => {
                let Some(number) = numbers.find(value.content()) else {
                    return Some(refuted(
                        part,
                        index,
                        "never-enqueued",
                        "no enqueue of that took effect",
                        None,
                    ));
                };
                let Stay { enqueue, dequeue } = &mut stays[number as usize];
                if let Some(other) = dequeue.replace(index) {
                    let Operation { client, returned, .. } = operations[other];
                    let because = format!("{client} had been given that at {}", format_time(returned));
                    return Some(refuted(part, index, "twice", &because, Some(other)));
                }
                if let Some(late) =
                    enqueue.filter(|enqueue| operations[index].precedes(&operations[*enqueue]))
                {
                    let Operation { op, client, invoked, .. } = operations[late];
                    let because =
                        format!("{} by {client} was invoked only at {}", short(op), format_time(invoked));
                    return Some(refuted(part, index, "from-the-future", &because, Some(late)));
                }
            }
            Some(_) => empties.push(index),
            None => unknown.push(index),
        }
    }
    // An enqueue of unknown outcome need not take effect if no answer shows its element.
    stays.retain(|stay| stay.dequeue.is_some() || stay.enqueue.is_none_or(|enqueue| enqueue < part.answered));
    // Both lists are in order: `stays` by the return of the enqueue, and `unknown` by invocation.
    for (stay, taker) in stays.iter_mut().filter(|stay| stay.dequeue.is_none()).zip(unknown) {
        stay.dequeue = Some(taker);
    }
    Some(ordered(part, &stays, &empties))
}

/// Orders the operations, or refutes the first dequeue that cannot have found the queue empty.
fn ordered(part: &Part<'_, ErasedState>, stays: &[Stay], empties: &[usize]) -> Decided {
    let operations = &part.operations;
    // The gaps in which an element is certainly in the queue.
    let gaps = |stay: &Stay| {
        let from = stay.enqueue.map_or(0, |enqueue| operations[enqueue].end);
        from..stay.dequeue.map_or(NEVER, |dequeue| operations[dequeue].call)
    };
    let mut turns: Vec<(u32, Turn, usize)> = Vec::new();
    // The union of all stays, as sorted ranges of gaps that do not touch.
    let mut occupied: Vec<std::ops::Range<u32>> = Vec::new();
    for stay in stays {
        let gaps = gaps(stay);
        if gaps.is_empty() {
            let gap = stay.enqueue.map_or(0, |enqueue| operations[enqueue].call).max(gaps.end);
            turns.extend(stay.enqueue.map(|enqueue| (gap, Turn::PassingEnqueue, enqueue)));
            turns.extend(stay.dequeue.map(|dequeue| (gap, Turn::Dequeue, dequeue)));
            continue;
        }
        turns.extend(stay.enqueue.map(|enqueue| (gaps.start - 1, Turn::StayingEnqueue, enqueue)));
        turns.extend(stay.dequeue.map(|dequeue| (gaps.end, Turn::Dequeue, dequeue)));
        match occupied.last_mut() {
            Some(last) if gaps.start <= last.end => last.end = last.end.max(gaps.end),
            _ => occupied.push(gaps),
        }
    }
    for index in empties.iter().copied() {
        let Operation { call, end, .. } = operations[index];
        let around = occupied.get(occupied.partition_point(|gaps| gaps.end <= call));
        let gap = around.filter(|gaps| gaps.start <= call).map_or(call, |gaps| gaps.end);
        if gap < end {
            turns.push((gap, Turn::Empty, index));
            continue;
        }
        let present =
            stays.iter().filter(|stay| gaps(stay).contains(&call)).max_by_key(|stay| gaps(stay).end);
        let enqueue = present.expect("an occupied gap lies in a stay").enqueue;
        let since = match enqueue.map(|enqueue| operations[enqueue]) {
            Some(Operation { op, returned, .. }) => {
                format!("{} had returned at {}", short(op), format_time(returned))
            }
            None => "there was an element at the start".to_owned(),
        };
        let because = format!("{since}, and since then the queue cannot have been empty");
        return refuted(part, index, "not-empty", &because, enqueue);
    }
    turns.sort();
    Decided::Ordered(turns.into_iter().map(|(_, _, index)| index as u32).collect())
}

fn refuted(
    part: &Part<'_, ErasedState>,
    failing: usize,
    kind: &str,
    because: &str,
    named: Option<usize>,
) -> Decided {
    let sentence = format!("{}, but {because}", describe(&part.operations[failing].shown()));
    let named = named.map(|index| part.operations[index].id).into_iter().collect();
    Decided::Refuted {
        failing,
        placed: Vec::new(),
        reason: Some(Reason { kind: kind.to_owned(), sentence, named }),
    }
}
