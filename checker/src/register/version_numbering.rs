//! Distinguishes equal contents that different operations wrote.
//!
//! A *version* of a content lasts from its write until the register next changes. A read cannot have seen a write's
//! version if an answered operation lies wholly between the two and either writes or shows another content. This often
//! leaves the read only one candidate, as with deletes that do not overlap or a value that is written again much later.
//! Each version then gets its own number.
//!
//! If several candidates remain, one is guessed. An order found with guesses is valid. If none is found, the guesses
//! are *dropped*: such a read claims nothing, and such a swap counts as a write. A history that has no order without
//! these claims has none with them.

use std::cell::Cell;

use crate::collections::sorting;
use crate::parts::{Interval, NEVER};
use crate::register::reads_from::{INITIAL, InternedOp, RegisterEffects};

/// The numbering of the versions of equal contents.
#[derive(Debug, Default)]
pub(crate) struct VersionNumbering {
    /// The original content number of each new number, starting at `first`.
    content: Vec<u32>,
    first: u32,
    /// Per guess, the operation's index and its claim if the guess is dropped.
    guesses: Vec<(u32, InternedOp)>,
}

/// How many versions are examined for a guess.
const GUESSES: usize = 8;
/// The average number of versions to examine per operation before giving up. There are few unless a write stays open
/// for long.
const VERSIONS_MAX: usize = 64;

/// A possible writer of a content.
#[derive(Clone, Copy)]
struct CandidateWrite {
    call: u32,
    end: u32,
    number: u32,
    /// The first call of this one and those that follow in the order of returns.
    next_call: u32,
}

/// The latest invocations that rule out older versions, indexed by the number of returns.
struct OverwriteEvidence {
    /// The last call of a returned operation that changed the register.
    changed: Vec<u32>,
    /// The last call of a returned operation that showed a content, and which; and the last that showed
    /// another one.
    shown: Vec<[(u32, u32); 2]>,
}

impl VersionNumbering {
    /// Numbers the versions of contents with several writers, unless there are appends. `None` if that takes too much
    /// work or too many guesses.
    pub(crate) fn distinguished(
        intervals: &[Interval],
        answered: usize,
        claims: &mut RegisterEffects<'_, '_>,
    ) -> Option<Self> {
        let mut numbering = Self { first: claims.usage.len() as u32, ..Self::default() };
        if claims.has_appends {
            return Some(numbering);
        }
        if claims.usage.iter().all(|usage| usage.makers <= 1 || !usage.is_observed) {
            return Some(numbering);
        }
        let counts: Vec<u32> = claims.usage.iter().map(|usage| usage.makers).collect();
        let has_several_writers = |content: u32| counts[content as usize] > 1;
        let evidence = OverwriteEvidence::new(&intervals[..answered], &claims.operations);
        let (versions, made) = numbering.versions(intervals, &claims.operations, has_several_writers);
        let mut asked = 0;
        let examined = Cell::new(0);
        for (at, made) in made.into_iter().enumerate() {
            let (old, new) = match claims.operations[at] {
                InternedOp::Read(content) => (content, None),
                InternedOp::Swap { old, .. } => (old, Some(made)),
                InternedOp::Write(_) => {
                    claims.operations.to_mut()[at] = InternedOp::Write(made);
                    continue;
                }
                InternedOp::Refused(_) | InternedOp::Append(_) => continue,
            };
            let mut seen = old;
            if has_several_writers(old) {
                asked += 1;
                let (call, end) = (intervals[at].call, moment(intervals[at].end));
                let returned = sorting::partition_point_near(intervals, at.min(answered), |o| o.end < call);
                let since = evidence.against(returned, old);
                let versions = &versions[old as usize];
                let from = versions.partition_point(|maker| maker.end < since);
                let mut possible = versions[from..]
                    .iter()
                    .take_while(|maker| maker.next_call < end)
                    .inspect(|_| examined.set(examined.get() + 1))
                    .filter(|maker| maker.call < end && maker.number != made);
                let first = possible.next();
                // If no write can have supplied the value, record that the read saw a new version which nobody wrote.
                // The check then rejects the read.
                seen = first.map_or_else(|| numbering.another(old), |maker| maker.number);
                if let (Some(first), Some(second)) = (first, possible.next()) {
                    // Several writes can have supplied the value. Guess the latest one that returned before the read
                    // began. If there is none, guess a write that is concurrent with the read.
                    let others = [*second].into_iter().chain(possible.copied().take(GUESSES));
                    let closed = others.filter(|maker| maker.end <= call).max_by_key(|maker| maker.call);
                    seen = closed.unwrap_or(*first).number;
                    numbering
                        .guesses
                        .push((at as u32, new.map_or(InternedOp::Refused(old), InternedOp::Write)));
                }
            }
            if examined.get() > VERSIONS_MAX * intervals.len() {
                return None;
            }
            claims.operations.to_mut()[at] =
                new.map_or(InternedOp::Read(seen), |new| InternedOp::Swap { old: seen, new });
        }
        // `asked` counts the reads of values that have several writers. If the writer was guessed for over half of
        // them, some guess is probably wrong. Give up, so that the general search decides.
        if 2 * numbering.guesses.len() > asked {
            return None;
        }
        claims.recount(numbering.first as usize + numbering.content.len());
        Some(numbering)
    }

    /// The versions of each content that has several, in return order, and the number that each operation writes.
    fn versions(
        &mut self,
        intervals: &[Interval],
        operations: &[InternedOp],
        has_several_writers: impl Fn(u32) -> bool,
    ) -> (Vec<Vec<CandidateWrite>>, Vec<u32>) {
        let mut versions: Vec<Vec<CandidateWrite>> = vec![Vec::new(); self.first as usize];
        // The register's initial value counts as a write at time 0, with the version number `INITIAL`.
        versions[INITIAL as usize].push(CandidateWrite { call: 0, end: 0, number: INITIAL, next_call: 0 });
        let mut made = vec![u32::MAX; operations.len()];
        for (at, operation) in operations.iter().enumerate() {
            let (InternedOp::Write(content) | InternedOp::Swap { new: content, .. }) = *operation else {
                continue;
            };
            made[at] = content;
            if has_several_writers(content) {
                made[at] = self.another(content);
                let (call, end) = (intervals[at].call + 1, moment(intervals[at].end));
                versions[content as usize].push(CandidateWrite {
                    call,
                    end,
                    number: made[at],
                    next_call: call,
                });
            }
        }
        for versions in &mut versions {
            for at in (1..versions.len()).rev() {
                versions[at - 1].next_call = versions[at - 1].call.min(versions[at].next_call);
            }
        }
        (versions, made)
    }

    /// Whether something was guessed.
    pub(crate) fn has_guesses(&self) -> bool {
        !self.guesses.is_empty()
    }

    /// Drops the guesses.
    pub(crate) fn drop_guesses(&mut self, claims: &mut RegisterEffects<'_, '_>) {
        for (at, aside) in self.guesses.drain(..) {
            claims.operations.to_mut()[at as usize] = aside;
        }
        claims.recount(self.first as usize + self.content.len());
    }

    /// Whether two numbers are of equal contents.
    pub(crate) fn have_equal_content(&self, a: u32, b: u32) -> bool {
        self.content(a) == self.content(b)
    }

    fn content(&self, number: u32) -> u32 {
        let new = number.checked_sub(self.first).and_then(|at| self.content.get(at as usize));
        new.copied().unwrap_or(number)
    }

    /// A new number for a content.
    fn another(&mut self, content: u32) -> u32 {
        self.content.push(content);
        self.first + self.content.len() as u32 - 1
    }
}

/// Events are counted from 1, so that there is a moment before all.
fn moment(event: u32) -> u32 {
    if event == NEVER { NEVER } else { event + 1 }
}

impl OverwriteEvidence {
    fn new(answered: &[Interval], operations: &[InternedOp]) -> Self {
        let nothing = (0, u32::MAX);
        let mut this = Self { changed: vec![0], shown: vec![[nothing; 2]] };
        let (mut changed, mut shown) = (0, [nothing; 2]);
        for (interval, numbered) in answered.iter().zip(operations) {
            let call = interval.call + 1;
            let content = match *numbered {
                InternedOp::Read(content) => Some(content),
                InternedOp::Write(_) | InternedOp::Swap { .. } => {
                    changed = changed.max(call);
                    None
                }
                InternedOp::Refused(_) | InternedOp::Append(_) => None,
            };
            if let Some(content) = content {
                shown = match shown {
                    [(first, known), second] if known == content => [(first.max(call), known), second],
                    [first, (second, known)] if known == content && call <= first.0 => {
                        [first, (second.max(call), known)]
                    }
                    [first, _] if call > first.0 => [(call, content), first],
                    [first, second] => [first, if call > second.0 { (call, content) } else { second }],
                };
            }
            this.changed.push(changed);
            this.shown.push(shown);
        }
        this
    }

    /// Versions of a content that were over before this moment cannot have been seen after so many returns.
    fn against(&self, returned: usize, content: u32) -> u32 {
        let [(first, known), (second, _)] = self.shown[returned];
        let shown = if known == content { second } else { first };
        self.changed[returned].max(shown)
    }
}
