//! Derives the constraints that every sequential order must meet, given the write that each read saw.
//!
//! A read follows the write that it saw, and a client's operations keep their order. If a read saw write A, any other
//! write B to the key precedes A or follows the read. So if B precedes the read, it precedes A. If B follows A, it
//! follows the read (Gibbons & Korach, "Testing shared memories", 1997, section 4). These rules run to a fixed point. A
//! cycle proves that no order exists. Without a cycle, a search must decide.
//!
//! Each operation has a vector clock, which counts the operations of each *line* that come no later. A client's
//! answered operations form one line. Each operation of unknown outcome is a line of its own.

use super::versions::{KeyAccesses, PrecedenceGraph, START};
use crate::collections::sorting;
use crate::parts::DisplayOperation;

/// How many numbers the clocks may take together.
const CLOCKS_MAX: usize = 1 << 25;

/// An operation's line and its position in that line, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProgramOrderPosition {
    pub(super) line: u32,
    pub(super) nth: u32,
}

/// The operations in their lines.
pub(super) struct ProgramOrder {
    pub(super) positions: Vec<ProgramOrderPosition>,
    /// Per operation, its direct predecessor in its client's order.
    pub(super) own_before: Vec<Option<u32>>,
    /// One line per client with answered operations, then one per operation of unknown outcome.
    pub(super) lines: Vec<Vec<u32>>,
    /// How many lines are of clients.
    pub(super) clients: usize,
}

impl ProgramOrder {
    pub(super) fn new(operations: &[DisplayOperation<'_>]) -> Self {
        let by_call = sorting::sorted(&operations.iter().map(|o| o.call).collect::<Vec<u32>>());
        let mut line_of = vec![None; 1 + operations.iter().map(|o| o.client.0 as usize).max().unwrap_or(0)];
        let mut this = Self {
            positions: vec![ProgramOrderPosition { line: 0, nth: 0 }; operations.len()],
            own_before: vec![None; operations.len()],
            lines: Vec::new(),
            clients: 0,
        };
        let (known, unknown): (Vec<u32>, Vec<u32>) =
            by_call.into_iter().partition(|at| operations[*at as usize].is_answered());
        for at in known {
            let line = *line_of[operations[at as usize].client.0 as usize].get_or_insert_with(|| {
                this.lines.push(Vec::new());
                this.lines.len() - 1
            });
            this.own_before[at as usize] = this.lines[line].last().copied();
            this.add(at, line);
        }
        this.clients = this.lines.len();
        for at in unknown {
            let operation = &operations[at as usize];
            this.own_before[at as usize] = line_of[operation.client.0 as usize].and_then(|line: usize| {
                let line = &this.lines[line];
                let earlier = line.partition_point(|o| operations[*o as usize].call < operation.call);
                earlier.checked_sub(1).map(|last| line[last])
            });
            this.lines.push(Vec::new());
            this.add(at, this.lines.len() - 1);
        }
        this
    }

    fn add(&mut self, at: u32, line: usize) {
        self.lines[line].push(at);
        self.positions[at as usize] =
            ProgramOrderPosition { line: line as u32, nth: self.lines[line].len() as u32 };
    }
}

/// Why an operation comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EdgeCause {
    /// Its client's order.
    Own,
    /// It was seen.
    Seen,
    /// `reader` saw `source` (`None`: the initial value) and not `other`.
    Between { reader: u32, source: Option<u32>, other: u32 },
}

/// The result of deriving which operations must precede which.
pub(super) enum PrecedenceResult {
    /// There is no contradiction.
    VectorClocks(VectorClocks),
    /// There is no order. Holds one edge of a cycle.
    Cycle(EdgeCause, u32, u32),
}

/// Per operation and line, how many operations of the line come no later.
pub(super) struct VectorClocks {
    width: usize,
    numbers: Vec<u32>,
}

impl VectorClocks {
    pub(super) fn of(&self, at: u32) -> &[u32] {
        &self.numbers[at as usize * self.width..][..self.width]
    }

    fn is_before(&self, lines: &ProgramOrder, a: u32, b: u32) -> bool {
        let ProgramOrderPosition { line, nth } = lines.positions[a as usize];
        self.of(b)[line as usize] >= nth
    }
}

/// The version that one read saw of one key.
struct ObservedVersion {
    key: usize,
    reader: u32,
    source: Option<u32>,
}

/// Derives all constraints, or as many as about `steps` steps allow. `None` if that takes too much memory.
pub(super) fn derive(
    lines: &ProgramOrder,
    keys: &[KeyAccesses],
    steps: &mut u64,
) -> Option<PrecedenceResult> {
    let (count, width) = (lines.positions.len(), lines.lines.len());
    if count.saturating_mul(width) > CLOCKS_MAX {
        return None;
    }
    let (observations, writes, is_certain) = facts(lines, keys);
    // Per operation, its direct predecessors.
    let mut before: Vec<Vec<(u32, EdgeCause)>> = vec![Vec::new(); count];
    for at in 0..count as u32 {
        before[at as usize].extend(lines.own_before[at as usize].map(|own| (own, EdgeCause::Own)));
    }
    for ObservedVersion { reader, source, .. } in &observations {
        before[*reader as usize].extend(source.map(|source| (source, EdgeCause::Seen)));
    }
    loop {
        let Some(clocks) = clocks(lines, &before, &is_certain) else { return Some(cycle(&before)) };
        let cost = (count * width) as u64;
        let mut is_new = false;
        if *steps >= cost {
            *steps -= cost;
            for observation in &observations {
                for line in &writes[observation.key] {
                    is_new |= follow(lines, &clocks, observation, line, &mut before);
                }
            }
        }
        if !is_new {
            return Some(PrecedenceResult::VectorClocks(clocks));
        }
    }
}

/// Returns the reads' observations, the writes that certainly happened (per key and line, in order), and whether each
/// operation certainly happened.
fn facts(
    lines: &ProgramOrder,
    keys: &[KeyAccesses],
) -> (Vec<ObservedVersion>, Vec<Vec<Vec<u32>>>, Vec<bool>) {
    let is_answered = |at: usize| (lines.positions[at].line as usize) < lines.clients;
    let mut is_certain: Vec<bool> = (0..lines.positions.len()).map(is_answered).collect();
    let source =
        |accesses: &KeyAccesses, saw: u32| (saw != START).then(|| accesses.list[saw as usize - 1].at as u32);
    // An operation of unknown outcome must have happened if an answered operation observed its write. So must any write
    // that it observed in turn.
    for accesses in keys {
        let mut open: Vec<usize> =
            (0..accesses.list.len()).filter(|index| is_answered(accesses.list[*index].at)).collect();
        while let Some(index) = open.pop() {
            let Some(saw) = accesses.list[index].saw.filter(|saw| *saw != START) else { continue };
            let seen = saw as usize - 1;
            if !std::mem::replace(&mut is_certain[accesses.list[seen].at], true) {
                open.push(seen);
            }
        }
    }
    let mut observations = Vec::new();
    let mut writes = Vec::with_capacity(keys.len());
    for (key, accesses) in keys.iter().enumerate() {
        let mut by_line: Vec<Vec<u32>> = vec![Vec::new(); lines.lines.len()];
        for access in accesses.list.iter().filter(|access| is_certain[access.at]) {
            let at = access.at as u32;
            if access.writes {
                by_line[lines.positions[access.at].line as usize].push(at);
            }
            if let Some(saw) = access.saw {
                observations.push(ObservedVersion { key, reader: at, source: source(accesses, saw) });
            }
        }
        by_line.retain(|line| !line.is_empty());
        writes.push(by_line);
    }
    (observations, writes, is_certain)
}

/// Adds the constraints that one read implies for the writes of one line. Returns whether any is new.
fn follow(
    lines: &ProgramOrder,
    clocks: &VectorClocks,
    observation: &ObservedVersion,
    writes: &[u32],
    before: &mut [Vec<(u32, EdgeCause)>],
) -> bool {
    let ObservedVersion { reader, source, .. } = *observation;
    let mut is_new = false;
    let mut add = |older: u32, newer: u32, other: u32| {
        if older != newer && !clocks.is_before(lines, older, newer) {
            before[newer as usize].push((older, EdgeCause::Between { reader, source, other }));
            is_new = true;
        }
    };
    let passed = clocks.of(reader)[lines.positions[writes[0] as usize].line as usize];
    let earlier = writes.partition_point(|write| lines.positions[*write as usize].nth <= passed);
    let other = writes[..earlier].iter().rev().find(|write| **write != reader).copied();
    if let (Some(other), Some(source)) = (other, source) {
        add(other, source, other);
    }
    let is_later =
        |write: &u32| source.is_none_or(|source| *write != source && clocks.is_before(lines, source, *write));
    let later = writes.partition_point(|write| !is_later(write));
    if let Some(other) = writes[later..].iter().find(|write| **write != reader).copied() {
        add(reader, other, other);
    }
    is_new
}

/// The clocks, unless the operations that certainly happened have no order.
fn clocks(
    lines: &ProgramOrder,
    before: &[Vec<(u32, EdgeCause)>],
    is_certain: &[bool],
) -> Option<VectorClocks> {
    let (count, width) = (before.len(), lines.lines.len());
    let mut waits: Vec<u32> = before.iter().map(|before| before.len() as u32).collect();
    let mut after: Vec<Vec<u32>> = vec![Vec::new(); count];
    for (newer, before) in before.iter().enumerate() {
        before.iter().for_each(|(older, _)| after[*older as usize].push(newer as u32));
    }
    let mut numbers = vec![0; count * width];
    let mut ready: Vec<u32> = (0..count as u32).filter(|at| waits[*at as usize] == 0).collect();
    let mut done = 0;
    while let Some(at) = ready.pop() {
        done += 1;
        let own = at as usize * width;
        for (older, _) in &before[at as usize] {
            let other = *older as usize * width;
            for line in 0..width {
                numbers[own + line] = numbers[own + line].max(numbers[other + line]);
            }
        }
        if is_certain[at as usize] {
            let ProgramOrderPosition { line, nth } = lines.positions[at as usize];
            assert!(
                numbers[own + line as usize] < nth,
                "an operation must not be ordered after a later operation of the same client"
            );
            numbers[own + line as usize] = nth;
        }
        for newer in &after[at as usize] {
            waits[*newer as usize] -= 1;
            if waits[*newer as usize] == 0 {
                ready.push(*newer);
            }
        }
    }
    (done == count).then_some(VectorClocks { width, numbers })
}

/// The most informative edge on a cycle.
fn cycle(before: &[Vec<(u32, EdgeCause)>]) -> PrecedenceResult {
    let mut order = PrecedenceGraph::new(before.len());
    for (newer, before) in before.iter().enumerate() {
        before.iter().for_each(|(older, why)| order.claim(*older, newer as u32, *why));
    }
    let says = |(_, newer, why): &(u32, u32, EdgeCause)| match why {
        EdgeCause::Between { reader, .. } => (0, *reader),
        EdgeCause::Seen => (1, *newer),
        EdgeCause::Own => (2, *newer),
    };
    let contradicted = order.contradicted();
    let (older, newer, why) =
        contradicted.into_iter().min_by_key(says).expect("a graph without a topological order has a cycle");
    PrecedenceResult::Cycle(why, older, newer)
}
