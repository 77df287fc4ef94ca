//! Decides whether a queue history is linearizable, without a search.
//!
//! If all elements are distinct, each one's enqueue and dequeue are known. The history then has an order if and only if
//! (Henzinger, Sezgin & Vafeiadis, "Aspect-oriented linearizability proofs", 2013):
//!
//! 1. every dequeued element was enqueued earlier, and is dequeued once;
//! 2. no element is overtaken, that is, certainly enqueued before another and certainly still present after that one
//!    was dequeued;
//! 3. every empty dequeue has a moment at which no element was certainly present.
//!
//! Unknown outcomes are resolved first, without loss of generality:
//!
//! - An enqueue happened if its element was dequeued. Otherwise it need not have.
//! - A dequeue took an element that was never seen again. Such elements must leave in the order in which their enqueues
//!   returned, so the first such dequeue took the first one, and so on.
//!
//! Each order found is verified by replay. Each refutation breaks one of the three rules, which is a proof by itself.
//! With equal elements, each dequeue is assumed to take the earliest candidate. An order is then still valid, but
//! failing to find one proves nothing.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use crate::collections::sorting;
use crate::parts::{Interval, NEVER};
use crate::polynomial::bisection::{OrderResult, first_unorderable};

/// A queue operation with interned elements. Equal elements have the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueOp {
    Enqueue(u32),
    Dequeue(u32),
    /// A dequeue that found the queue empty.
    Empty,
    /// A dequeue of unknown outcome.
    Unseen,
}

/// Why there is no order. Operations are given by index. An initial element has no enqueue.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum QueueViolation {
    /// The element was never enqueued.
    NeverIn,
    /// The element was already dequeued as often as it was enqueued, last by this dequeue.
    Twice(u32),
    /// The element was enqueued only later, by this enqueue.
    TooLate(u32),
    /// The element of `first` was ahead of that of `second` and still queued. The `takers`, dequeues of unknown
    /// outcome, are too few to remove all `unseen` elements up to it.
    Overtaken { first: Option<u32>, second: Option<u32>, unseen: usize, takers: usize },
    /// The queue certainly held an element at every moment, starting with that of this enqueue.
    NeverEmpty(Option<u32>),
}

/// A logical time. The initial elements are enqueued before all events.
type LogicalTime = u64;

const FAR: LogicalTime = LogicalTime::MAX;

/// The history of a queue.
pub(crate) struct QueueHistory<'r> {
    intervals: &'r [Interval],
    answered: usize,
    operations: &'r [QueueOp],
    /// The initial elements.
    initial: &'r [u32],
    elements: Vec<EnqueueAndDequeue>,
    /// The first dequeue whose element was never enqueued or already dequeued.
    unmatched: Option<(usize, QueueViolation)>,
    has_duplicates: bool,
}

/// The enqueue and dequeue of an element.
struct EnqueueAndDequeue {
    /// For an initial element, `Err` with its index among them.
    enqueue: Result<u32, u32>,
    dequeue: Option<u32>,
}

/// An element's time in the queue: enqueued between `call` and `end`, dequeued between `from` and `to`.
#[derive(Clone, Copy)]
struct ElementLifetime {
    element: u32,
    call: LogicalTime,
    end: LogicalTime,
    from: LogicalTime,
    to: LogicalTime,
    /// Whether an answered dequeue returned the element.
    is_seen: bool,
    taker: Option<u32>,
}

impl<'r> QueueHistory<'r> {
    /// Numbers of elements are below `values`.
    pub(crate) fn new(
        intervals: &'r [Interval],
        answered: usize,
        operations: &'r [QueueOp],
        initial: &'r [u32],
        values: usize,
    ) -> Self {
        let start = (0..).zip(initial).map(|(at, value)| (*value, Err(at)));
        let came = (0..).zip(operations).filter_map(|(index, operation)| match operation {
            QueueOp::Enqueue(value) => Some((*value, Ok(index))),
            _ => None,
        });
        let mut elements: Vec<EnqueueAndDequeue> = Vec::new();
        // For each value, `there` holds the queued elements with that value, and `taken` holds the value's latest
        // dequeue.
        let mut there: Vec<VecDeque<u32>> = vec![VecDeque::new(); values];
        let mut taken: Vec<Option<u32>> = vec![None; values];
        for (value, enqueue) in start.chain(came) {
            there[value as usize].push_back(elements.len() as u32);
            elements.push(EnqueueAndDequeue { enqueue, dequeue: None });
        }
        let has_duplicates = there.iter().any(|those| those.len() > 1);
        let mut unmatched = None;
        for (index, operation) in operations[..answered].iter().enumerate() {
            let QueueOp::Dequeue(value) = *operation else { continue };
            match there[value as usize].pop_front() {
                Some(element) => elements[element as usize].dequeue = Some(index as u32),
                None => {
                    unmatched = Some((
                        index,
                        taken[value as usize].map_or(QueueViolation::NeverIn, QueueViolation::Twice),
                    ));
                    break;
                }
            }
            taken[value as usize] = Some(index as u32);
        }
        Self { intervals, answered, operations, initial, elements, unmatched, has_duplicates }
    }

    /// Returns `None` if a search is needed.
    pub(crate) fn decide(mut self) -> Option<OrderResult<QueueViolation>> {
        let unmatched = self.unmatched.take();
        let certain = unmatched.as_ref().map_or(self.answered, |(index, _)| *index);
        let why = match self.ordered(certain) {
            Ok(order) => {
                let placed = order?;
                return Some(match unmatched {
                    Some((failing, why)) => OrderResult::Refuted { failing, placed, why },
                    None => OrderResult::Ordered(placed),
                });
            }
            // If a value was enqueued twice, we had to guess which enqueue each dequeue belongs to. Finding no order
            // under that guess does not prove a violation.
            Err(_) if self.has_duplicates => {
                return unmatched.map(|(failing, why)| OrderResult::Refuted {
                    failing,
                    placed: Vec::new(),
                    why,
                });
            }
            Err(why) => why,
        };
        first_unorderable(certain, why, |count| self.ordered(count).transpose())
    }

    /// When an operation took effect, if only the first `certain` are known to have returned.
    fn interval(&self, index: u32, certain: usize) -> (LogicalTime, LogicalTime) {
        let Interval { call, end } = self.intervals[index as usize];
        let moment = |event: u32| 2 * self.initial.len() as LogicalTime + 1 + LogicalTime::from(event);
        let has_returned = (index as usize) < certain && end != NEVER;
        (moment(call), if has_returned { moment(end) } else { FAR })
    }

    /// An order of the first `certain` operations, possibly with other invoked ones. `None` if neither an order nor a
    /// refutation is found.
    fn ordered(&self, certain: usize) -> Result<Option<Vec<u32>>, QueueViolation> {
        let lifetimes = self.lifetimes(certain)?;
        self.check_overtaking(&lifetimes, certain)?;
        let empty = self.empty_moments(certain, &lifetimes)?;
        let order = self.order(&lifetimes, &empty);
        Ok(Some(order).filter(|order| self.is_explained(order, certain)))
    }

    /// The stay of each element, sorted by the time it was certainly enqueued.
    fn lifetimes(&self, certain: usize) -> Result<Vec<ElementLifetime>, QueueViolation> {
        let is_certain = |index: u32| (index as usize) < certain;
        let mut lifetimes = Vec::with_capacity(self.elements.len());
        for (element, EnqueueAndDequeue { enqueue, dequeue }) in (0..).zip(&self.elements) {
            let dequeue = dequeue.filter(|index| is_certain(*index));
            // If an enqueue's outcome is unknown and no dequeue returned its element, assume that the enqueue never
            // happened.
            if enqueue.is_ok_and(|index| !is_certain(index)) && dequeue.is_none() {
                continue;
            }
            let (call, end) = match *enqueue {
                Ok(index) => self.interval(index, certain),
                Err(at) => (2 * LogicalTime::from(at), 2 * LogicalTime::from(at) + 1),
            };
            let (from, to) = dequeue.map_or((FAR, FAR), |index| self.interval(index, certain));
            if let (true, &Ok(enqueue)) = (to < call, enqueue) {
                return Err(QueueViolation::TooLate(enqueue));
            }
            lifetimes.push(ElementLifetime {
                element,
                call,
                end: end.min(to),
                from: from.max(call),
                to,
                is_seen: dequeue.is_some(),
                taker: dequeue,
            });
        }
        lifetimes.sort_unstable_by_key(|lifetime| (lifetime.end, lifetime.call));
        // Some elements were never returned by a dequeue. Assume that the dequeues of unknown outcome removed them,
        // oldest element first.
        let mut takers = self.takers(certain).into_iter();
        for lifetime in lifetimes.iter_mut().filter(|lifetime| lifetime.taker.is_none()) {
            let Some(taker) = takers.next() else { break };
            (lifetime.from, lifetime.taker) =
                (self.interval(taker, certain).0.max(lifetime.call), Some(taker));
        }
        Ok(lifetimes)
    }

    /// The dequeues whose outcome is not yet known, in invocation order.
    fn takers(&self, certain: usize) -> Vec<u32> {
        let open = (certain as u32..).zip(&self.operations[certain..]);
        let takers = open.filter(|(_, operation)| !matches!(operation, QueueOp::Enqueue(_)));
        let mut takers: Vec<u32> = takers.map(|(index, _)| index).collect();
        sorting::sort_by(&mut takers, |index| self.intervals[*index as usize].call);
        takers
    }

    fn check_overtaking(&self, lifetimes: &[ElementLifetime], certain: usize) -> Result<(), QueueViolation> {
        let mut by_call: Vec<&ElementLifetime> =
            lifetimes.iter().filter(|lifetime| lifetime.to != FAR).collect();
        by_call.sort_by_key(|lifetime| lifetime.call);
        let mut came = lifetimes.iter().peekable();
        let mut last: Option<&ElementLifetime> = None;
        for second in by_call {
            while let Some(lifetime) = came.next_if(|lifetime| lifetime.end < second.call) {
                if last.is_none_or(|last| last.from < lifetime.from) {
                    last = Some(lifetime);
                }
            }
            if let Some(first) = last.filter(|first| first.from > second.to) {
                let (mut unseen, mut takers) = (0, 0);
                if !first.is_seen {
                    unseen = lifetimes
                        .iter()
                        .filter(|lifetime| lifetime.end <= first.end && !lifetime.is_seen)
                        .count();
                    let all = self.takers(certain).into_iter();
                    takers = all.filter(|taker| self.interval(*taker, 0).0 < second.to).count();
                }
                let [first, second] =
                    [first, second].map(|lifetime| self.elements[lifetime.element as usize].enqueue.ok());
                return Err(QueueViolation::Overtaken { first, second, unseen, takers });
            }
        }
        Ok(())
    }

    /// For each empty dequeue, the earliest event after which the queue can have been empty.
    fn empty_moments(
        &self,
        certain: usize,
        lifetimes: &[ElementLifetime],
    ) -> Result<Vec<(LogicalTime, u32)>, QueueViolation> {
        // The intervals in which the queue certainly held an element.
        let mut held: Vec<(LogicalTime, LogicalTime)> = Vec::new();
        for ElementLifetime { end, from, .. } in
            lifetimes.iter().filter(|lifetime| lifetime.end < lifetime.from)
        {
            match held.last_mut() {
                Some((_, until)) if end <= until => *until = (*until).max(*from),
                _ => held.push((*end, *from)),
            }
        }
        let mut empty = Vec::new();
        for (index, operation) in (0..).zip(&self.operations[..certain]) {
            if *operation != QueueOp::Empty {
                continue;
            }
            let (call, end) = self.interval(index, certain);
            let next = held.partition_point(|(from, _)| *from <= call);
            let moment = next.checked_sub(1).map_or(call, |at| held[at].1.max(call));
            if moment >= end {
                let holds = lifetimes.iter().filter(|lifetime| lifetime.end <= call && call < lifetime.from);
                let first = holds
                    .max_by_key(|lifetime| lifetime.from)
                    .expect("a queue that cannot be empty must hold some element");
                return Err(QueueViolation::NeverEmpty(self.elements[first.element as usize].enqueue.ok()));
            }
            empty.push((moment, index));
        }
        empty.sort();
        Ok(empty)
    }

    /// Enqueues and dequeues the elements in the same order, each as early as possible.
    fn order(&self, lifetimes: &[ElementLifetime], empty: &[(LogicalTime, u32)]) -> Vec<u32> {
        let mut order: Vec<(LogicalTime, u32, u32, u32)> = Vec::with_capacity(self.operations.len());
        let (mut came, mut went, mut is_stuck) = (0, 0, false);
        let mut rank = 0;
        let mut next_empty = empty.iter().peekable();
        for lifetime in queue(lifetimes) {
            // Suppose that a dequeue found the queue empty before this element left. The element must then have been
            // enqueued after that dequeue, so place the dequeue first.
            while let Some((moment, index)) = next_empty.next_if(|(moment, _)| *moment < lifetime.from) {
                order.push((*moment, rank, 0, *index));
                (came, went) = (came.max(*moment), went.max(*moment));
            }
            came = came.max(lifetime.call);
            if let Ok(index) = self.elements[lifetime.element as usize].enqueue {
                order.push((came, rank, 1, index));
            }
            // If an element is never dequeued, no element after it in the queue can be dequeued either.
            is_stuck |= lifetime.taker.is_none();
            if let (false, Some(taker)) = (is_stuck, lifetime.taker) {
                went = went.max(came).max(lifetime.from);
                order.push((went, rank, 2, taker));
            }
            rank += 1;
        }
        order.extend(next_empty.map(|(moment, index)| (*moment, rank, 0, *index)));
        order.sort_unstable();
        order.into_iter().map(|(.., index)| index).collect()
    }

    /// Whether an order explains the first `certain` answers and keeps to the intervals.
    fn is_explained(&self, order: &[u32], certain: usize) -> bool {
        let mut queue: VecDeque<u32> = self.initial.iter().copied().collect();
        let (mut latest_call, mut placed) = (0, 0);
        for index in order {
            let (call, end) = self.interval(*index, certain);
            latest_call = latest_call.max(call);
            placed += usize::from((*index as usize) < certain);
            let is_known = (*index as usize) < certain;
            let fits = match self.operations[*index as usize] {
                QueueOp::Enqueue(value) => {
                    queue.push_back(value);
                    true
                }
                QueueOp::Dequeue(value) if is_known => queue.pop_front() == Some(value),
                QueueOp::Empty if is_known => queue.is_empty(),
                QueueOp::Dequeue(_) | QueueOp::Empty | QueueOp::Unseen => queue.pop_front().is_some(),
            };
            if !fits || end < latest_call {
                return false;
            }
        }
        placed == certain
    }
}

/// A possible queue order of the elements, given that none is overtaken.
///
/// A candidate for the next element is one that no other was certainly enqueued before. The candidate that can leave
/// earliest is chosen.
fn queue(lifetimes: &[ElementLifetime]) -> Vec<ElementLifetime> {
    let mut by_call: Vec<u32> = (0..lifetimes.len() as u32).collect();
    by_call.sort_by_key(|at| lifetimes[*at as usize].call);
    let mut by_call = by_call.into_iter().peekable();
    let mut is_out = vec![false; lifetimes.len()];
    let mut first = 0;
    let mut possible = BinaryHeap::new();
    let mut queue = Vec::with_capacity(lifetimes.len());
    while queue.len() < lifetimes.len() {
        while is_out[first] {
            first += 1;
        }
        while let Some(at) = by_call.next_if(|at| lifetimes[*at as usize].call < lifetimes[first].end) {
            possible.push(Reverse((lifetimes[at as usize].from, at)));
        }
        let Reverse((_, at)) =
            possible.pop().expect("the candidate heap should hold at least the earliest unplaced element");
        is_out[at as usize] = true;
        queue.push(lifetimes[at as usize]);
    }
    queue
}
