//! The state of a replica at one moment.

use std::fmt;
use std::ops::Deref;
use std::rc::Rc;

use contract::{Epoch, GroupId, Index, Mark, Role};

/// The number of term changes kept for a log. Views show only its end.
const RUNS_MAX: usize = 32;

/// A replica's state. A fifth of all events carry one, so the parts that seldom change are shared to keep it small.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holding {
    /// Where its log ends.
    pub last: Index,
    /// How far that is beyond the commit index, which may be ahead of the log.
    pub(crate) uncommitted: i32,
    /// How many entries at the end of the log are being written.
    pub(crate) writing: u32,
    pub(crate) lasting: Rc<Lasting>,
}

/// The part of a replica's state that seldom changes.
#[derive(Debug, PartialEq, Eq)]
pub struct Lasting {
    /// Its group.
    pub group: GroupId,
    /// Its role, in its own view.
    pub role: Role,
    /// Its term.
    pub epoch: Epoch,
    /// The terms of its entries.
    pub terms: Terms,
}

impl Deref for Holding {
    type Target = Lasting;

    fn deref(&self) -> &Lasting {
        &self.lasting
    }
}

impl Holding {
    /// The replica's commit index.
    pub fn commit(&self) -> Index {
        Index(self.last.0.saturating_sub_signed(self.uncommitted.into()))
    }

    /// The index up to which no write of an entry is in flight.
    pub fn written(&self) -> Index {
        Index(self.last.0 - u64::from(self.writing))
    }

    /// The entry at an index, if it has one and its term is known.
    pub fn entry(&self, index: Index) -> Option<Mark> {
        Some(Mark { epoch: self.terms.at(index).filter(|_| index <= self.last)?, index })
    }

    /// The entry at an index as the trace names it: `7@e2`, or `7` if its term is not known.
    pub fn name(&self, index: Index) -> String {
        self.entry(index).map_or_else(|| index.to_string(), |mark| mark.to_string())
    }

    /// The first of its entries that `later` has cut off or replaced.
    pub fn first_dropped_by(&self, later: &Self) -> Option<Index> {
        let starts = self.terms.runs().iter().chain(later.terms.runs()).map(|(index, _)| *index);
        let differs =
            |index: &Index| self.entry(*index).zip(later.entry(*index)).is_some_and(|(old, new)| old != new);
        let replaced = if self.terms == later.terms { None } else { starts.filter(differs).min() };
        replaced.or((later.last < self.last).then(|| later.last.next()))
    }
}

impl fmt::Display for Holding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.role, self.epoch)?;
        if self.last > Index::ZERO {
            write!(f, ", log to {}, commit {}", self.name(self.last), self.commit())?;
        }
        Ok(())
    }
}

/// The terms along a log. A clone shares them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Terms(Rc<Vec<(Index, Option<Epoch>)>>);

impl Terms {
    /// The first index and the term of each run of entries, in order. `None` marks a hole, or entries from a snapshot.
    pub fn runs(&self) -> &[(Index, Option<Epoch>)] {
        &self.0
    }

    pub(crate) fn at(&self, index: Index) -> Option<Epoch> {
        self.0.iter().rfind(|(from, _)| *from <= index)?.1
    }

    /// Notes an entry of a log that ends at `end` so far.
    pub(crate) fn set(&mut self, Mark { epoch, index }: Mark, end: Index) {
        if index <= end.next() && self.at(index) == Some(epoch) {
            return;
        }
        let behind = (index < end).then(|| (index.next(), self.at(index.next())));
        let hole = (index > end.next()).then_some((end.next(), None));
        let runs = Rc::make_mut(&mut self.0);
        runs.retain(|(from, _)| !(index..=index.next()).contains(from));
        runs.extend(hole.into_iter().chain([(index, Some(epoch))]).chain(behind));
        runs.sort();
        runs.dedup_by_key(|(_, epoch)| *epoch);
        runs.drain(..runs.len().saturating_sub(RUNS_MAX));
    }

    /// Discards the terms after `end`.
    pub(crate) fn cut(&mut self, end: Index) {
        if self.0.last().is_some_and(|(from, _)| *from > end) {
            Rc::make_mut(&mut self.0).retain(|(from, _)| *from <= end);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares every sequence of four writes and truncations with a plain list.
    #[test]
    fn run_length_encoded_log_terms_match_an_uncompressed_list() {
        for case in 0..15_u64.pow(4) {
            let (mut terms, mut list) = (Terms::default(), Vec::new());
            for step in (0..4).map(|digit| case / 15_u64.pow(digit) % 15) {
                let (index, epoch) = (step % 5 + 1, step / 5);
                if epoch == 0 {
                    list.truncate(index as usize - 1);
                    terms.cut(Index(list.len() as u64));
                } else {
                    terms.set(Mark { epoch: Epoch(epoch), index: Index(index) }, Index(list.len() as u64));
                    list.resize(list.len().max(index as usize), None);
                    list[index as usize - 1] = Some(Epoch(epoch));
                }
                assert!(
                    (1..).zip(&list).all(|(index, epoch)| terms.at(Index(index)) == *epoch),
                    "case {case}: the terms differ from the list"
                );
            }
        }
    }
}
