//! Decides whether the history of an append-only sequence is linearizable, without a search.
//!
//! If all elements are distinct, a read or a returned offset fixes an element's position for good. The elements up to
//! the last observed one thus have one order, and only their times are open. An element enters:
//!
//! - after its append is invoked, after its predecessor, and after any read that lacks it;
//! - before its append returns, and before any read that shows it.
//!
//! Each element enters as early as possible. If that is too late for one, no order exists. Otherwise the result is a
//! valid order. Unobserved elements come last, in the order in which their appends returned.
//!
//! A gap before an observed element may hold any unobserved one, so it needs a search.

use crate::parts::Interval;
use crate::polynomial::bisection::{OrderResult, first_unorderable};

/// A sequence operation with interned elements.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LogOp {
    /// An append, with its offset if one was returned.
    Append(u32, Option<u32>),
    /// A read of the whole sequence.
    Read(Vec<u32>),
    /// A read of one offset, with its element if there was one.
    ReadAt(u32, Option<u32>),
}

/// The history of a sequence.
pub(crate) struct LogHistory<'r> {
    intervals: &'r [Interval],
    operations: &'r [LogOp],
    /// The number of initial elements. They have the lowest numbers, in order.
    initial: u32,
    /// The known element at each position.
    elements: Vec<u32>,
    /// The known position of each element.
    positions: Vec<u32>,
    /// Per element, the operation that appends it.
    appends: Vec<u32>,
    answered: usize,
}

enum PrefixVerdict {
    Ordered(Vec<u32>),
    Refuted,
    /// There is a gap before an observed element.
    Unclear,
}

const NONE: u32 = u32::MAX;

impl<'r> LogHistory<'r> {
    /// Numbers of elements are below `values`. `None` if some are equal.
    pub(crate) fn new(
        intervals: &'r [Interval],
        answered: usize,
        operations: &'r [LogOp],
        initial: u32,
        values: usize,
    ) -> Option<Self> {
        let mut appends = vec![NONE; values];
        for (index, operation) in (0..).zip(operations) {
            if let LogOp::Append(element, _) = *operation {
                if element < initial || appends[element as usize] != NONE {
                    return None;
                }
                appends[element as usize] = index;
            }
        }
        let (elements, positions) = (Vec::new(), vec![NONE; values]);
        Some(Self { intervals, operations, initial, elements, positions, appends, answered })
    }

    /// Derives the elements' positions from the first `certain` operations. Returns whether they are consistent.
    fn learn(&mut self, certain: usize) -> bool {
        self.elements = (0..self.initial).collect();
        self.positions.fill(NONE);
        self.positions[..self.initial as usize].copy_from_slice(&self.elements);
        let operations = self.operations;
        operations[..certain].iter().all(|operation| self.learns(operation))
    }

    /// Records the positions that an operation shows, and returns whether they fit the known ones.
    fn learns(&mut self, operation: &LogOp) -> bool {
        match operation {
            LogOp::Append(element, Some(at)) | LogOp::ReadAt(at, Some(element)) => self.is_at(*element, *at),
            LogOp::Append(_, None) | LogOp::ReadAt(_, None) => true,
            LogOp::Read(shown) => (0..).zip(shown).all(|(at, element)| self.is_at(*element, at)),
        }
    }

    fn is_at(&mut self, element: u32, at: u32) -> bool {
        // Reject an offset beyond the total number of elements, and an element that nobody appended.
        if at as usize >= self.positions.len()
            || element >= self.initial && self.appends[element as usize] == NONE
        {
            return false;
        }
        if self.elements.len() <= at as usize {
            self.elements.resize(at as usize + 1, NONE);
        }
        let (known, position) = (&mut self.elements[at as usize], &mut self.positions[element as usize]);
        let fits = (*known == NONE || *known == element) && (*position == NONE || *position == at);
        if fits {
            (*known, *position) = (element, at);
        }
        fits
    }

    /// `None` if it takes a search.
    pub(crate) fn decide(mut self) -> Option<OrderResult> {
        match self.judge(self.answered) {
            PrefixVerdict::Ordered(order) => return Some(OrderResult::Ordered(order)),
            PrefixVerdict::Unclear => return None,
            PrefixVerdict::Refuted => {}
        }
        first_unorderable(self.answered, (), |count| {
            Some(match self.judge(count) {
                PrefixVerdict::Ordered(order) => Ok(order),
                PrefixVerdict::Unclear => Ok(Vec::new()),
                PrefixVerdict::Refuted => Err(()),
            })
        })
    }

    /// Judges the first `certain` operations.
    fn judge(&mut self, certain: usize) -> PrefixVerdict {
        if !self.learn(certain) {
            return PrefixVerdict::Refuted;
        }
        if self.elements.contains(&NONE) {
            return if self.is_too_long(certain) { PrefixVerdict::Refuted } else { PrefixVerdict::Unclear };
        }
        self.ordered(certain).map_or(PrefixVerdict::Refuted, PrefixVerdict::Ordered)
    }

    /// Whether one of the first `certain` operations implies more elements than can have been present.
    fn is_too_long(&self, certain: usize) -> bool {
        let call = |append: &u32| self.intervals[*append as usize].call;
        let mut calls: Vec<u32> = self.appends.iter().filter(|append| **append != NONE).map(call).collect();
        calls.sort_unstable();
        self.operations[..certain].iter().zip(self.intervals).any(|(operation, interval)| {
            let length = match operation {
                LogOp::Append(_, Some(at)) | LogOp::ReadAt(at, Some(_)) => *at as usize + 1,
                LogOp::Read(shown) => shown.len(),
                LogOp::Append(_, None) | LogOp::ReadAt(_, None) => 0,
            };
            length > self.initial as usize + calls.partition_point(|call| *call < interval.end)
        })
    }

    /// An order that holds the first `certain` operations. Others that were invoked may be in it.
    fn ordered(&self, certain: usize) -> Option<Vec<u32>> {
        // Find the length of the longest log prefix that any operation observed.
        let seen = self.operations[..certain].iter().map(|operation| match operation {
            LogOp::Append(_, Some(at)) | LogOp::ReadAt(at, Some(_)) => *at as usize + 1,
            LogOp::Read(shown) => shown.len(),
            LogOp::Append(_, None) | LogOp::ReadAt(_, None) => 0,
        });
        let seen = seen.max().unwrap_or(0).max(self.initial as usize);
        let mut elements: Vec<u32> = self.elements[..seen].to_vec();
        let is_unseen = |(_, operation): &(u32, &LogOp)| match operation {
            LogOp::Append(element, _) => self.positions[*element as usize] as usize >= seen,
            LogOp::Read(_) | LogOp::ReadAt(..) => false,
        };
        // Elements that nobody observed go at the end of the log, in the order in which their appends returned.
        // `self.operations` is already in that order.
        let unseen = (0..).zip(&self.operations[..certain]).filter(is_unseen);
        elements.extend(unseen.filter_map(|(_, operation)| match operation {
            LogOp::Append(element, _) => Some(*element),
            LogOp::Read(_) | LogOp::ReadAt(..) => None,
        }));

        // The element at offset `i` must be appended between the times `from[i]` and `until[i]`. An event's time is its
        // index plus 1, so time 0 precedes all events. Both vectors have an extra slot for the offset just past the end
        // of the log.
        let mut from = vec![0; elements.len() + 1];
        let mut until = vec![NONE; elements.len() + 1];
        for (at, element) in elements.iter().enumerate().skip(self.initial as usize) {
            let append = self.appends[*element as usize];
            let Interval { call, end } = self.intervals[append as usize];
            from[at] = call + 1;
            until[at] = if (append as usize) < certain { end + 1 } else { NONE };
        }
        for (operation, interval) in self.operations[..certain].iter().zip(self.intervals) {
            let (call, end) = (interval.call + 1, interval.end + 1);
            let (there, missing) = match operation {
                LogOp::Append(..) => continue,
                LogOp::Read(shown) => (shown.len(), Some(shown.len())),
                LogOp::ReadAt(at, Some(_)) => (*at as usize + 1, None),
                LogOp::ReadAt(at, None) => (0, Some(*at as usize)),
            };
            if let Some(last) = there.checked_sub(1) {
                until[last] = until[last].min(end);
            }
            if let Some(from) = missing.and_then(|missing| from.get_mut(missing)) {
                *from = (*from).max(call);
            }
        }
        // The initial elements exist before every event. If a read missed one of them, no order exists.
        let initial = self.initial as usize;
        if (0..initial).any(|at| from[at] > 0) {
            return None;
        }
        for at in initial.max(1)..from.len() {
            from[at] = from[at].max(from[at - 1]);
        }
        if from.iter().zip(&until).skip(initial).any(|(from, until)| from >= until) {
            return None;
        }

        let mut order: Vec<(u32, usize, u32)> = Vec::with_capacity(self.operations.len());
        for (at, element) in elements.iter().enumerate().skip(initial) {
            order.push((from[at], 2 * at + 1, self.appends[*element as usize]));
        }
        for (index, operation) in (0..).zip(&self.operations[..certain]) {
            let length = match operation {
                LogOp::Append(..) => continue,
                LogOp::Read(shown) => shown.len(),
                LogOp::ReadAt(at, Some(_)) => *at as usize + 1,
                LogOp::ReadAt(_, None) => 0,
            };
            let moment = if length > initial { from[length - 1] } else { 0 };
            order.push((moment.max(self.intervals[index as usize].call + 1), 2 * length, index));
        }
        order.sort_unstable();
        Some(order.into_iter().map(|(.., index)| index).collect())
    }
}
