//! Judges the session guarantees, for registers whose values have one writer each.
//!
//! The parent module's documentation defines the guarantees. Each of its rules adds *claims* that one version of a key
//! precedes another. A guarantee holds if no key's claims form a cycle. Every claim is true in a sequential order, so
//! sequential consistency implies the guarantees.

use contract::{ClientId, History};

use super::versions::{KeyAccess, KeyAccesses, PrecedenceGraph, START, Version, by_key};
use super::{Consistency, WeakError};
use crate::collections::sorted_map::SortedMap;
use crate::explain::{Violation, describe, format_time, short};
use crate::judge::{Exhausted, Resource, Verdict};
use crate::parts::{DisplayOperation, NEVER, Operation, Part, operations};
use crate::spec::{Reason, Spec};

/// Why one version precedes another. `earlier` and `later` index the two accesses that imply it.
#[derive(Clone, Copy)]
struct VersionOrderEvidence {
    kind: VersionOrderRule,
    earlier: usize,
    later: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum VersionOrderRule {
    /// The initial version precedes every write.
    Start,
    /// The later operation found the version that the earlier one wrote.
    Built,
    /// One client invoked them in this order.
    Issued,
    /// The guarantee requires it.
    Promised,
}

pub(super) fn judge<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    guarantee: Consistency,
) -> Result<Verdict, WeakError> {
    let operations = operations(history)?;
    let shown: Vec<DisplayOperation<'_>> = operations.iter().map(Operation::shown).collect();
    let keys = by_key::<S>(&operations).ok_or(WeakError::NoRegister(guarantee))?;
    let (mut reads, mut distinguished) = (0, 0);
    // Across all keys, keep the violation whose failing operation returns first.
    let mut first: Option<(u32, Violation)> = None;
    for (key, touches) in &keys {
        let start = initial.register(key).ok_or(WeakError::NoRegister(guarantee))?;
        let accesses = KeyAccesses::new(touches, start);
        reads += accesses.list.iter().filter(|access| access.reads).count();
        distinguished += accesses.list.iter().filter(|access| access.reads && access.saw.is_some()).count();
        let session = SessionCheck { operations: &shown, accesses: &accesses.list, guarantee, until: NEVER };
        let Some((failing, reason)) = session.broken(accesses.from_nowhere) else { continue };
        let end = operations[accesses.list[failing].at].end;
        if first.as_ref().is_none_or(|(known, _)| end < *known) {
            let mut chosen: Vec<usize> = accesses.list.iter().map(|access| access.at).collect();
            chosen.sort_unstable();
            let at = chosen
                .binary_search(&accesses.list[failing].at)
                .expect("the operations in the report should include the failing operation");
            let part = Part::<S>::of(&operations, &chosen, vec![key.clone()]);
            first = Some((end, Violation::of_promise(guarantee.name(), &part, at, reason)));
        }
    }
    Ok(match first {
        Some((_, violation)) => Verdict::Violation(violation),
        None if distinguished == reads => Verdict::Ok,
        None => {
            let what = Resource::Origins;
            Verdict::Unknown(Exhausted { what, steps: 0, linearized: distinguished, operations: reads })
        }
    })
}

/// One key under one guarantee.
struct SessionCheck<'s, 'h> {
    operations: &'s [DisplayOperation<'h>],
    accesses: &'s [KeyAccess],
    guarantee: Consistency,
    /// Operations that returned after this event are ignored, as are unanswered ones invoked after it.
    until: u32,
}

/// The group of all versions, so that all of a client's reads are compared.
const ALL: Option<ClientId> = Some(ClientId(0));

impl<'h> SessionCheck<'_, 'h> {
    /// The access that breaks the guarantee, and why.
    fn broken(&self, from_nowhere: Option<usize>) -> Option<(usize, Reason)> {
        if let Some(index) = from_nowhere {
            let sentence =
                format!("{}, but nothing can have left that behind", describe(self.operation(index)));
            return Some((index, Reason { kind: "never-written".to_owned(), sentence, named: Vec::new() }));
        }
        if self.order().contradicted().is_empty() {
            return None;
        }
        // Find the earliest return at which the history violates the guarantee. Binary search is valid, because later
        // returns cannot undo a violation.
        let mut ends: Vec<u32> = (0..self.accesses.len()).map(|index| self.operation(index).end).collect();
        ends.sort_unstable();
        let is_fine = |end: &u32| SessionCheck { until: *end, ..*self }.order().contradicted().is_empty();
        let until = ends.get(ends.partition_point(is_fine)).copied().unwrap_or(NEVER);
        let order = SessionCheck { until, ..*self }.order();
        let contradicted = order.contradicted();
        let worth = |(_, _, claim): &&(Version, Version, VersionOrderEvidence)| {
            (
                claim.kind == VersionOrderRule::Promised,
                claim.kind == VersionOrderRule::Issued,
                self.operation(claim.later).end,
            )
        };
        let (older, newer, claim) = contradicted.iter().max_by_key(worth)?;
        let chain = order.chain(*newer, *older);
        Some((claim.later, self.reason(claim, &chain)))
    }

    /// All claims about the order of the versions.
    fn order(&self) -> PrecedenceGraph<VersionOrderEvidence> {
        let mut order = PrecedenceGraph::new(self.accesses.len() + 1);
        self.claim_what_always_holds(&mut order);
        match self.guarantee {
            Consistency::MonotonicReads => self.claim_reads(&mut order, |_| ALL),
            Consistency::MonotonicWrites => {
                self.claim_reads(&mut order, |saw| Some(self.writer(saw)?.client))
            }
            Consistency::ReadYourWrites => self.claim_own_writes(&mut order),
            Consistency::WritesFollowReads => self.claim_writes_after_reads(&mut order),
            other => unreachable!("{other} is not a session guarantee"),
        }
        order
    }

    /// The accesses up to the event `until`.
    fn accesses(&self) -> impl Iterator<Item = (usize, &KeyAccess)> {
        let is_seen = |(index, _): &(usize, &KeyAccess)| {
            let operation = self.operation(*index);
            if operation.is_answered() { operation.end <= self.until } else { operation.call < self.until }
        };
        self.accesses.iter().enumerate().filter(is_seen)
    }

    fn operation(&self, index: usize) -> &DisplayOperation<'h> {
        &self.operations[self.accesses[index].at]
    }

    fn writer(&self, version: Version) -> Option<&DisplayOperation<'h>> {
        (version != START).then(|| self.operation(version as usize - 1))
    }

    fn claim_what_always_holds(&self, order: &mut PrecedenceGraph<VersionOrderEvidence>) {
        let mut last_write: SortedMap<ClientId, Option<usize>> = SortedMap::default();
        for (index, access) in self.accesses().filter(|(_, access)| access.writes) {
            let own = index as Version + 1;
            order.claim(
                START,
                own,
                VersionOrderEvidence { kind: VersionOrderRule::Start, earlier: index, later: index },
            );
            if let Some(found) = access.saw {
                let earlier = found.saturating_sub(1) as usize;
                order.claim(
                    found,
                    own,
                    VersionOrderEvidence { kind: VersionOrderRule::Built, earlier, later: index },
                );
            }
            let operation = self.operation(index);
            let last_write = last_write.get_or_default(operation.client);
            if let Some(earlier) = *last_write {
                order.claim(
                    earlier as Version + 1,
                    own,
                    VersionOrderEvidence { kind: VersionOrderRule::Issued, earlier, later: index },
                );
            }
            if operation.is_answered() {
                *last_write = Some(index);
            }
        }
    }

    /// Claims that a client's later reads are no older, within each `group` of versions.
    fn claim_reads(
        &self,
        order: &mut PrecedenceGraph<VersionOrderEvidence>,
        group: impl Fn(Version) -> Option<ClientId>,
    ) {
        let mut last = SortedMap::<_, Option<(Version, usize)>>::default();
        for (index, saw) in self.reads() {
            let Some((older, earlier)) =
                last.get_or_default((self.operation(index).client, group(saw))).replace((saw, index))
            else {
                continue;
            };
            order.claim(
                older,
                saw,
                VersionOrderEvidence { kind: VersionOrderRule::Promised, earlier, later: index },
            );
        }
    }

    fn claim_own_writes(&self, order: &mut PrecedenceGraph<VersionOrderEvidence>) {
        let mut last_write: SortedMap<ClientId, Option<usize>> = SortedMap::default();
        for (index, access) in self.accesses() {
            let last_write = last_write.get_or_default(self.operation(index).client);
            if let (true, Some(saw), Some(earlier)) = (access.reads, access.saw, *last_write) {
                order.claim(
                    earlier as Version + 1,
                    saw,
                    VersionOrderEvidence { kind: VersionOrderRule::Promised, earlier, later: index },
                );
            }
            if access.writes && self.operation(index).is_answered() {
                *last_write = Some(index);
            }
        }
    }

    fn claim_writes_after_reads(&self, order: &mut PrecedenceGraph<VersionOrderEvidence>) {
        // Per client, the versions that it has read since its last answered write.
        let mut had_read: SortedMap<ClientId, Vec<(Version, usize)>> = SortedMap::default();
        // Per version and client, the index of the client's first read of that version.
        let mut first_read: Vec<SortedMap<ClientId, Option<usize>>> = Vec::new();
        first_read.resize_with(self.accesses.len() + 1, SortedMap::default);
        for (index, access) in self.accesses() {
            let client = self.operation(index).client;
            let had_read = had_read.get_or_default(client);
            if access.writes {
                for (saw, earlier) in had_read.iter().copied() {
                    let claim =
                        VersionOrderEvidence { kind: VersionOrderRule::Promised, earlier, later: index };
                    order.claim(saw, index as Version + 1, claim);
                }
                if self.operation(index).is_answered() {
                    had_read.clear();
                }
            }
            if let (true, Some(saw)) = (access.reads, access.saw) {
                had_read.push((saw, index));
                first_read[saw as usize].get_or_default(client).get_or_insert(index);
            }
        }
        // `seen[reader][writer]` holds the writer's latest write that the reader has seen, and the index of the read
        // that saw that write.
        let mut seen: SortedMap<ClientId, SortedMap<ClientId, Option<(usize, usize)>>> = SortedMap::default();
        for (index, saw) in self.reads() {
            let seen = seen.get_or_default(self.operation(index).client);
            for (writer, first) in first_read[saw as usize].iter() {
                if let Some((write, earlier)) = *seen.get_or_default(*writer)
                    && first.is_some_and(|first| first < write)
                {
                    let claim =
                        VersionOrderEvidence { kind: VersionOrderRule::Promised, earlier, later: index };
                    order.claim(write as Version + 1, saw, claim);
                }
            }
            if let Some(writer) = self.writer(saw) {
                let latest = seen.get_or_default(writer.client).get_or_insert((saw as usize - 1, index));
                if latest.0 < saw as usize - 1 {
                    *latest = (saw as usize - 1, index);
                }
            }
        }
    }

    /// The answered reads, with the versions that they saw.
    fn reads(&self) -> impl Iterator<Item = (usize, Version)> {
        let seen = |(index, access): (usize, &KeyAccess)| access.reads.then(|| Some((index, access.saw?)))?;
        self.accesses().filter_map(seen)
    }

    fn reason(
        &self,
        claim: &VersionOrderEvidence,
        chain: &[(Version, Version, VersionOrderEvidence)],
    ) -> Reason {
        let (earlier, later) = (self.operation(claim.earlier), self.operation(claim.later));
        let kind = match (claim.kind, self.guarantee) {
            (VersionOrderRule::Promised, Consistency::ReadYourWrites) => "own-write-missed",
            (VersionOrderRule::Promised, Consistency::WritesFollowReads) => "overtaken",
            (VersionOrderRule::Promised, _) => "went-back",
            _ => "reordered",
        };
        let shows = match earlier.ret {
            Some(ret) if !self.accesses[claim.earlier].writes => {
                format!("{} by {} had returned {}", short(earlier.op), earlier.client, short(ret))
            }
            _ => format!("{} by {} had returned", short(earlier.op), earlier.client),
        };
        let because: Vec<String> = chain.iter().map(|(_, _, claim)| self.because(claim)).collect();
        let sentence = format!(
            "{}, but {shows} at {}, which is newer: {}",
            describe(later),
            format_time(earlier.returned),
            because.join(", and ")
        );
        let evidence = chain.iter().flat_map(|(_, _, claim)| [claim.earlier, claim.later]);
        let mut named: Vec<_> =
            [claim.earlier].into_iter().chain(evidence).map(|index| self.operation(index).id).collect();
        let mut known = vec![later.id];
        named.retain(|id| {
            !known.contains(id) && {
                known.push(*id);
                true
            }
        });
        Reason { kind: kind.to_owned(), sentence, named }
    }

    /// Why one version is older than another.
    fn because(&self, claim: &VersionOrderEvidence) -> String {
        let (earlier, later) = (self.operation(claim.earlier), self.operation(claim.later));
        let client = later.client;
        match claim.kind {
            VersionOrderRule::Start => "nothing is older than what was there at the start".to_owned(),
            VersionOrderRule::Built => format!("{} by {client} replaced the older one", short(later.op)),
            VersionOrderRule::Issued => {
                format!("{client} invoked {} before {}", short(earlier.op), short(later.op))
            }
            VersionOrderRule::Promised => {
                format!("{client} had seen them in that order by {}", format_time(later.returned))
            }
        }
    }
}
