//! The versions of one key, and the known constraints on their order.
//!
//! A version is the initial content or the result of one operation. Each claim about their order is an edge in a graph.
//! An order fits all claims if and only if the graph is acyclic.

use std::collections::VecDeque;

use crate::collections::sorting;
use crate::parts::Operation;
use crate::register::reads_from::{InternedOp, RegisterHistory, ValueSource, sources};
use crate::spec::{Content, Keys, RegisterOp, Spec};

/// A version: 0 is the initial one, and `n + 1` is the result of the key's operation at index `n`.
pub(super) type Version = u32;

pub(super) const START: Version = 0;

/// An operation on the key.
#[derive(Clone, Copy)]
pub(super) struct KeyAccess {
    /// Its index among all operations.
    pub(super) at: usize,
    /// The version that it saw, if unambiguous.
    pub(super) saw: Option<Version>,
    /// Whether its answer shows the content that it saw.
    pub(super) reads: bool,
    /// Whether it wrote a version, or may have.
    pub(super) writes: bool,
}

/// The accesses to a key, in invocation order.
pub(super) struct KeyAccesses {
    pub(super) list: Vec<KeyAccess>,
    /// The index of the first read of a value that no operation wrote.
    pub(super) from_nowhere: Option<usize>,
    /// Whether every read is unambiguous.
    pub(super) is_certain: bool,
}

/// The effect of one operation on one key.
#[derive(Clone, Copy)]
pub(super) struct KeyEffect<'h> {
    pub(super) at: usize,
    call: u32,
    is_answered: bool,
    op: RegisterOp<'h>,
}

/// The sorted keys, each with its operations in invocation order. `None` if any is not a register operation.
pub(super) fn by_key<'h, S: Spec>(
    operations: &[Operation<'h, S::Op, S::Ret>],
) -> Option<Vec<(S::Key, Vec<KeyEffect<'h>>)>> {
    let (mut keys, mut single, mut several) = (Vec::new(), Vec::new(), Vec::new());
    for (at, operation) in operations.iter().enumerate() {
        let Operation { op, ret, call, .. } = *operation;
        let is_answered = ret.is_some();
        match S::keys(op) {
            _ if ret.is_none() && S::is_read(op, None) => {}
            Keys::One(key) => {
                keys.push(key.clone());
                single.push((key, KeyEffect { at, call, is_answered, op: S::register_op(op, ret)? }));
            }
            touched => {
                let mut shown = S::shown(op, ret?)?;
                shown.sort_by(|(a, _), (b, _)| a.cmp(b));
                keys.extend(shown.iter().map(|(key, _)| key.clone()));
                several.push((at, call, touched, shown));
            }
        }
    }
    keys.sort();
    keys.dedup();
    let mut touches: Vec<Vec<KeyEffect<'h>>> = vec![Vec::new(); keys.len()];
    for (key, touch) in single {
        touches[keys.binary_search(key).expect("every operation's key should be in the sorted key list")]
            .push(touch);
    }
    for (at, call, touched, shown) in several {
        for index in touched.indices(&keys) {
            let pair = shown.binary_search_by(|(known, _)| known.cmp(&keys[index]));
            let content = pair.map_or(Content::Nothing, |at| shown[at].1);
            touches[index].push(KeyEffect { at, call, is_answered: true, op: RegisterOp::Read(content) });
        }
    }
    touches.iter_mut().for_each(in_order);
    Some(keys.into_iter().zip(touches).collect())
}

fn in_order(touches: &mut Vec<KeyEffect<'_>>) {
    sorting::sort_by(touches, |touch| touch.call);
}

impl KeyAccesses {
    /// Works out which version each operation on a key saw, given the content `initial`.
    pub(super) fn new<'h>(touches: &[KeyEffect<'h>], initial: Content<'h>) -> Self {
        let mut register = RegisterHistory::new(initial);
        touches.iter().for_each(|touch| register.add(touch.op));
        let sources = sources(&mut register.claims());
        let mut accesses =
            Self { list: Vec::with_capacity(touches.len()), from_nowhere: None, is_certain: true };
        let (made, is_possible) = made(touches, &register.operations, &sources);
        let found = |content: u32| match sources[content as usize] {
            Some(ValueSource::Operation { before, .. }) => sources[before? as usize],
            _ => None,
        };
        for (index, touch) in touches.iter().enumerate() {
            let seen = match register.operations[index] {
                InternedOp::Read(value) | InternedOp::Swap { old: value, .. } => {
                    match sources[value as usize] {
                        // A swap of a value for itself cannot have found what only it wrote.
                        Some(ValueSource::Operation { operation, .. }) if operation as usize == index => {
                            Some(ValueSource::Nowhere)
                        }
                        source if is_possible[value as usize] => source,
                        _ => Some(ValueSource::Nowhere),
                    }
                }
                InternedOp::Append(_) => made[index].and_then(found),
                InternedOp::Write(_) | InternedOp::Refused(_) => None,
            };
            let saw = match seen {
                Some(ValueSource::Start) => Some(START),
                Some(ValueSource::Operation { operation, .. }) => Some(operation + 1),
                Some(ValueSource::Nowhere) => {
                    // The value that this operation saw has no writer. That is a violation only if the operation was
                    // answered, because an unanswered swap may never have happened.
                    if touch.is_answered {
                        accesses.from_nowhere.get_or_insert(index);
                    }
                    None
                }
                Some(ValueSource::Several) => {
                    accesses.is_certain = false;
                    None
                }
                None => None,
            };
            let writes = !matches!(touch.op, RegisterOp::Read(_) | RegisterOp::Refused { .. });
            let reads =
                touch.is_answered && matches!(touch.op, RegisterOp::Read(_) | RegisterOp::Swap { .. });
            accesses.list.push(KeyAccess { at: touch.at, saw, reads, writes });
        }
        accesses
    }
}

/// Returns the content that each operation produced, according to the answered reads, and whether each content is
/// possible. An operation produces only one content, so a single append cannot appear twice.
fn made(
    touches: &[KeyEffect<'_>],
    operations: &[InternedOp],
    sources: &[Option<ValueSource>],
) -> (Vec<Option<u32>>, Vec<bool>) {
    let mut made = vec![None; touches.len()];
    let (mut is_asked, mut is_possible) = (vec![false; sources.len()], vec![true; sources.len()]);
    for (_, operation) in touches.iter().zip(operations).filter(|(touch, _)| touch.is_answered) {
        let (InternedOp::Read(seen) | InternedOp::Swap { old: seen, .. }) = *operation else { continue };
        // Follow the chain of earlier values from which this value was derived, back to the initial value. Stop early
        // at a value that was already visited.
        let (mut contents, mut next) = (Vec::new(), Some(seen));
        while let Some(content) = next.filter(|content| !is_asked[*content as usize]) {
            is_asked[content as usize] = true;
            contents.push(content);
            next = match sources[content as usize] {
                Some(ValueSource::Operation { before, .. }) => before,
                _ => None,
            };
        }
        let mut fits = next.is_none_or(|content| is_possible[content as usize]);
        for content in contents.into_iter().rev() {
            fits &= match sources[content as usize] {
                Some(ValueSource::Operation { operation, .. }) => {
                    *made[operation as usize].get_or_insert(content) == content
                }
                Some(ValueSource::Nowhere) => false,
                Some(ValueSource::Start | ValueSource::Several) | None => true,
            };
            is_possible[content as usize] = fits;
        }
    }
    (made, is_possible)
}

/// Claims about the order of versions.
pub(super) struct PrecedenceGraph<W> {
    /// Per version, the versions that must come after it, and why.
    after: Vec<Vec<(Version, W)>>,
}

impl<W: Copy> PrecedenceGraph<W> {
    pub(super) fn new(versions: usize) -> Self {
        Self { after: vec![Vec::new(); versions] }
    }

    pub(super) fn claim(&mut self, older: Version, newer: Version, why: W) {
        if older != newer {
            self.after[older as usize].push((newer, why));
        }
    }

    /// All claims that are part of a cycle.
    pub(super) fn contradicted(&self) -> Vec<(Version, Version, W)> {
        let component = components(&self.after);
        let of = |version: Version| component[version as usize];
        (0..)
            .zip(&self.after)
            .flat_map(|(older, after)| after.iter().map(move |(newer, why)| (older, *newer, *why)))
            .filter(|(older, newer, _)| of(*older) == of(*newer))
            .collect()
    }

    /// The shortest chain of claims from one version to another.
    pub(super) fn chain(&self, from: Version, to: Version) -> Vec<(Version, Version, W)> {
        let mut came: Vec<Option<(Version, W)>> = vec![None; self.after.len()];
        let mut open = VecDeque::from([from]);
        while let Some(version) = open.pop_front() {
            if version == to {
                break;
            }
            for (next, why) in &self.after[version as usize] {
                if *next != from && came[*next as usize].is_none() {
                    came[*next as usize] = Some((version, *why));
                    open.push_back(*next);
                }
            }
        }
        let mut chain = Vec::new();
        let mut version = to;
        while version != from {
            let (before, why) =
                came[version as usize].expect("chain() needs a path between the two versions");
            chain.push((before, version, why));
            version = before;
        }
        chain.reverse();
        chain
    }
}

/// Per node the number of its strongly connected component (Tarjan, 1972, without recursion).
fn components<W>(after: &[Vec<(Version, W)>]) -> Vec<u32> {
    const UNSEEN: u32 = u32::MAX;
    let (mut index, mut low) = (vec![UNSEEN; after.len()], vec![0_u32; after.len()]);
    let mut component = vec![UNSEEN; after.len()];
    let (mut stack, mut path): (Vec<u32>, Vec<(u32, usize)>) = (Vec::new(), Vec::new());
    let (mut seen, mut found) = (0, 0);
    for root in 0..after.len() as u32 {
        if index[root as usize] == UNSEEN {
            path.push((root, 0));
        }
        while let Some((node, next)) = path.last_mut() {
            let at = *node as usize;
            if *next == 0 {
                (index[at], low[at]) = (seen, seen);
                seen += 1;
                stack.push(*node);
            }
            if let Some((other, _)) = after[at].get(*next) {
                *next += 1;
                let other = *other as usize;
                if index[other] == UNSEEN {
                    path.push((other as u32, 0));
                } else if component[other] == UNSEEN {
                    low[at] = low[at].min(index[other]);
                }
                continue;
            }
            path.pop();
            if let Some((parent, _)) = path.last() {
                low[*parent as usize] = low[*parent as usize].min(low[at]);
            }
            if low[at] == index[at] {
                while let Some(member) = stack.pop() {
                    component[member as usize] = found;
                    if member as usize == at {
                        break;
                    }
                }
                found += 1;
            }
        }
    }
    component
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_precedence_edges_on_a_cycle_are_reported_as_contradictions() {
        let mut order = PrecedenceGraph::new(6);
        for (older, newer) in [(0, 1), (1, 2), (2, 3), (3, 1), (3, 4), (5, 0), (2, 3)] {
            order.claim(older, newer, ());
        }
        let on_a_cycle: Vec<_> = order.contradicted().iter().map(|(a, b, ())| (*a, *b)).collect();
        assert_eq!(on_a_cycle, [(1, 2), (2, 3), (2, 3), (3, 1)]);
        let chain: Vec<_> = order.chain(5, 4).iter().map(|(a, b, ())| (*a, *b)).collect();
        assert_eq!(chain, [(5, 0), (0, 1), (1, 2), (2, 3), (3, 4)]);
    }
}
