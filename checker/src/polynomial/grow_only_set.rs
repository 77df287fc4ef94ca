//! Decides whether the history of a grow-only set is linearizable, without a search.
//!
//! Reads of the whole set have only one order worth trying: by size, and by invocation for equal sizes. Each must
//! contain the previous one. A read takes effect as early as possible: once it, all earlier reads and the first add of
//! each element it shows have been invoked. No order exists if the read has returned by then, or if the add of an
//! element it lacks has. Otherwise the result is a valid order.

use crate::parts::Interval;
use crate::polynomial::bisection::{OrderResult, first_unorderable};

/// A set operation with interned elements.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SetOp {
    Add(u32),
    /// A read of the whole set, with its distinct elements.
    Read(Vec<u32>),
}

/// The history of a set.
pub(crate) struct SetHistory<'r> {
    pub(crate) intervals: &'r [Interval],
    pub(crate) answered: usize,
    pub(crate) operations: &'r [SetOp],
    /// The number of initial elements. They have the lowest numbers.
    pub(crate) initial: usize,
    /// How many elements have numbers.
    pub(crate) elements: usize,
}

/// Why a read cannot be ordered. Operations are given by index.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SetViolation {
    /// It shows an element that was never added.
    Never(u32),
    /// It shows an element that this operation added only later.
    TooLate(u32, u32),
    /// It lacks an element that `by` had added or shown. `comes_back` is whether a later read shows it.
    Missing { element: u32, by: u32, comes_back: bool },
    /// It does not show an element that was there at the start.
    Gone(u32),
    /// It shows the second element but not the first, and the given read shows the reverse.
    Opposite(u32, u32, u32),
    /// It shows the second add's element but not the first's, although the first add preceded the second.
    Reordered(u32, u32),
}

const NOBODY: u32 = u32::MAX;

impl SetHistory<'_> {
    pub(crate) fn decide(&self) -> Option<OrderResult<SetViolation>> {
        if let Some(order) = self.ordered(self.answered) {
            return Some(OrderResult::Ordered(order));
        }
        match first_unorderable(self.answered, (), |count| Some(self.ordered(count).ok_or(())))? {
            OrderResult::Refuted { failing, placed, .. } => {
                Some(OrderResult::Refuted { failing, placed, why: self.why(failing)? })
            }
            OrderResult::Ordered(order) => Some(OrderResult::Ordered(order)),
        }
    }

    /// Per element, the add that was invoked first.
    fn first_adds(&self) -> Vec<u32> {
        let mut first = vec![NOBODY; self.elements];
        for (index, operation) in (0..).zip(self.operations) {
            if let SetOp::Add(element) = operation {
                let first = &mut first[*element as usize];
                if *first == NOBODY || self.call(index) < self.call(*first) {
                    *first = index;
                }
            }
        }
        first
    }

    fn call(&self, index: u32) -> u32 {
        self.intervals[index as usize].call
    }

    fn end(&self, index: u32) -> u32 {
        self.intervals[index as usize].end
    }

    /// An order that holds the first `certain` operations. Others that were invoked may be in it.
    fn ordered(&self, certain: usize) -> Option<Vec<u32>> {
        let first_adds = self.first_adds();
        let reads = (0..).zip(&self.operations[..certain]).filter_map(|(index, operation)| match operation {
            SetOp::Read(shown) => Some((shown.len(), self.call(index), index, shown)),
            SetOp::Add(_) => None,
        });
        let mut reads: Vec<_> = reads.collect();
        reads.sort_by_key(|(count, call, index, _)| (*count, *call, *index));
        // For each element, the number of the first read in `reads` that contains the element. Reads are numbered from
        // 1, and 0 marks an initial element.
        let mut since: Vec<u32> = vec![NOBODY; self.elements];
        since[..self.initial].fill(0);
        let (mut now, mut shown_before) = (0, self.initial);
        let mut moments = vec![0];
        for (rank, (count, call, index, shown)) in (1..).zip(&reads) {
            now = now.max(*call);
            let mut again = 0;
            for element in *shown {
                if since[*element as usize] != NOBODY {
                    again += 1;
                    continue;
                }
                since[*element as usize] = rank;
                let add = first_adds[*element as usize];
                if add == NOBODY {
                    return None;
                }
                now = now.max(self.call(add));
            }
            // The set only grows, so this read must contain every element of the reads with smaller results. The read
            // must also return after `now`, the earliest time at which it can take effect. Otherwise no order exists.
            if again != shown_before || now >= self.end(*index) {
                return None;
            }
            shown_before = *count;
            moments.push(now);
        }
        // An add takes effect after the last read that lacks its element.
        let mut order: Vec<(u32, u32, bool, u32)> = Vec::with_capacity(self.operations.len());
        for (index, operation) in (0..).zip(self.operations) {
            let SetOp::Add(element) = *operation else { continue };
            let (is_certain, since) = ((index as usize) < certain, since[element as usize]);
            let rank = since.min(reads.len() as u32 + 1);
            let from = moments[rank.saturating_sub(1) as usize];
            if is_certain && self.end(index) <= from {
                return None;
            }
            if is_certain || since != NOBODY {
                order.push((from.max(self.call(index)), rank, false, index));
            }
        }
        let read = |(rank, (_, _, index, _)): (u32, &(usize, u32, u32, &Vec<u32>))| {
            (moments[rank as usize], rank, true, *index)
        };
        order.extend((1..).zip(&reads).map(read));
        order.sort_unstable();
        Some(order.into_iter().map(|(.., index)| index).collect())
    }

    /// Why the read at index `failing` contradicts earlier returns. `None` if no reason is found.
    fn why(&self, failing: usize) -> Option<SetViolation> {
        let SetOp::Read(shown) = &self.operations[failing] else { return None };
        let Interval { call, end } = self.intervals[failing];
        let first_adds = self.first_adds();
        let mut is_shown = vec![false; self.elements];
        for element in shown {
            is_shown[*element as usize] = true;
            match first_adds[*element as usize] {
                _ if (*element as usize) < self.initial => {}
                NOBODY => return Some(SetViolation::Never(*element)),
                add if self.call(add) > end => return Some(SetViolation::TooLate(*element, add)),
                _ => {}
            }
        }
        let missing = |element: u32, by: u32| {
            let shows_it = |(index, operation): (u32, &SetOp)| match operation {
                SetOp::Read(shown) => self.call(index) > end && shown.contains(&element),
                SetOp::Add(_) => false,
            };
            let comes_back = (0..).zip(&self.operations[..self.answered]).any(shows_it);
            Some(SetViolation::Missing { element, by, comes_back })
        };
        // If the read contains the element of one add, it must also contain the elements of all adds that returned
        // before that add was invoked.
        let last_add = shown.iter().map(|element| first_adds[*element as usize]).filter(|add| *add != NOBODY);
        let last_add = last_add.max_by_key(|add| self.call(*add));
        let mut opposite = None;
        for (index, operation) in (0..).zip(&self.operations[..failing]) {
            let hidden = match operation {
                SetOp::Add(element) => Some(*element).filter(|element| !is_shown[*element as usize]),
                SetOp::Read(shown) => shown.iter().copied().find(|element| !is_shown[*element as usize]),
            };
            let Some(hidden) = hidden else { continue };
            if self.end(index) < call {
                return missing(hidden, index);
            }
            opposite = opposite.or_else(|| match operation {
                SetOp::Add(_) => {
                    let later = last_add.filter(|add| self.end(index) < self.call(*add))?;
                    Some(SetViolation::Reordered(index, later))
                }
                SetOp::Read(others) => {
                    let other = shown.iter().find(|element| !others.contains(element))?;
                    Some(SetViolation::Opposite(hidden, *other, index))
                }
            });
        }
        (0..self.initial as u32)
            .find(|element| !is_shown[*element as usize])
            .map(SetViolation::Gone)
            .or(opposite)
    }
}
