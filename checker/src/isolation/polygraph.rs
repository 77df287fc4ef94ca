//! The known precedences among transactions, and the open choices between writes.
//!
//! The nodes are *moments*. A serial transaction has one. Under snapshot isolation it has two: it begins and reads, and
//! later it commits. If A's version of a key comes before B's, then A commits before B begins, and each reader of A's
//! version begins before B commits. A level holds if the versions of each key have an order that closes no cycle.
//!
//! Two devices keep the graph small:
//!
//! - A version with readers has a *gate*: a node after all of them. One arrow then orders them all.
//! - A transaction that reads a version and writes the key installs the very next version. Such versions form a
//!   [`Run`], which is ordered as a whole. Cobra calls this combining writes.

use std::ops::Range;

use super::anomaly::Order;
use super::digraph::{Digraph, NONE};
use super::history::TransactionSpan;
use super::order::{ordered_pairs, process_numbers};
use super::search::{OrderConstraints, ReadWriteSet};
use crate::collections::hash_table::{IndexTable, hash_words};

/// How many nodes the searches for the reasons of forced orders may cover together.
const TRACED_NODES_MAX: usize = 1 << 28;

/// Versions of one key that directly follow each other.
#[derive(Clone)]
pub(super) struct Run {
    /// The begin of the first writer.
    pub(super) begin: u32,
    /// The commit of the first writer.
    pub(super) commit: u32,
    /// The commit of the last writer. `NONE` if the run is only the initial version.
    pub(super) last: u32,
    /// The gate of the last version, or `last` if nobody read it.
    pub(super) exit: u32,
    /// Its writers, in `Polygraph::writers`.
    writers: Range<u32>,
}

/// Two runs that have only one possible order.
struct ForcedOrder {
    runs: [u32; 2],
    /// The ends of the path that rules out the other order. The initial run comes first without one.
    path: Option<(u32, u32)>,
    /// How many arrows existed then.
    arrows: u32,
}

/// A part of a history as a graph with choices. Transactions are numbered by their index in the part.
pub(super) struct Polygraph {
    /// A known arrow's cause is its index in `forced`, or `NONE` if its two nodes explain it.
    pub(super) graph: Digraph,
    /// The nodes per transaction.
    pub(super) moments: u32,
    pub(super) runs: Vec<Run>,
    /// Per key that leaves a choice, the runs to order.
    pub(super) choices: Vec<Range<u32>>,
    /// Per transaction, a small number for its process.
    pub(super) processes: Vec<u32>,
    /// Per moment, a guess at its time.
    pub(super) hints: Vec<u64>,
    writers: Vec<u32>,
    /// Per gate, the writer of its version. `NONE` for an initial version.
    gates: Vec<u32>,
    forced: Vec<ForcedOrder>,
}

/// A version of the key that is being added. Index 0 is the initial version.
#[derive(Clone, Copy)]
struct Version {
    writer: u32,
    previous: u32,
    next: u32,
    gate: u32,
}

/// A key, a value or a version's index, and a transaction.
type Access = (u64, u64, u32);

impl Polygraph {
    /// Builds the graph. It ignores reads of versions that no transaction of the part wrote.
    ///
    /// # Errors
    /// Transactions that disagree on which version directly follows another.
    pub(super) fn new(
        part: &[&ReadWriteSet],
        spans: &[TransactionSpan],
        promise: OrderConstraints,
    ) -> Result<Self, Vec<u32>> {
        let spans: Vec<TransactionSpan> = part.iter().map(|set| spans[set.number as usize]).collect();
        let moments = if promise.is_serial { 1 } else { 2 };
        let mut this = Self {
            graph: Digraph::new(part.len() * moments as usize),
            moments,
            runs: Vec::new(),
            choices: Vec::new(),
            processes: process_numbers(&spans),
            hints: Vec::new(),
            writers: Vec::new(),
            gates: Vec::new(),
            forced: Vec::new(),
        };
        for transaction in (0..part.len() as u32).filter(|_| !promise.is_serial) {
            this.graph.add(this.begin(transaction), this.commit(transaction), NONE);
        }
        for (from, to) in ordered_pairs(&spans, promise.order) {
            this.graph.add(this.commit(from), this.begin(to), NONE);
        }
        let (mut writes, mut reads): (Vec<Access>, Vec<Access>) = (Vec::new(), Vec::new());
        for (transaction, set) in (0..).zip(part) {
            writes.extend(set.writes.iter().map(|(key, value, _)| (*key, *value, transaction)));
        }
        writes.sort_unstable();
        let mut reads_from = Vec::new();
        for (reader, set) in (0..).zip(part) {
            for (key, value) in &set.reads {
                let Some(value) = value else {
                    reads.push((*key, 0, reader));
                    continue;
                };
                if let Ok(at) = writes.binary_search_by_key(&(*key, *value), |write| (write.0, write.1)) {
                    reads.push((*key, at as u64 + 1, reader));
                    reads_from.push((writes[at].2, reader));
                    this.graph.add(this.commit(writes[at].2), this.begin(reader), NONE);
                }
            }
        }
        reads.sort_unstable();
        let mut version_of = vec![NONE; part.len()];
        let (mut first, mut rest) = (0, &mut reads[..]);
        for of_key in writes.chunk_by(|a, b| a.0 == b.0) {
            let from = rest.partition_point(|read| read.0 < of_key[0].0);
            let to = rest.partition_point(|read| read.0 <= of_key[0].0);
            let (reads, later) = rest.split_at_mut(to);
            // Number the versions within the key. The initial one stays 0.
            reads[from..].iter_mut().for_each(|read| read.1 = read.1.saturating_sub(first));
            let versions = link_versions(part, of_key, &reads[from..], &mut version_of)?;
            this.add_key(versions, &reads[from..]);
            (first, rest) = (first + of_key.len() as u64, later);
        }
        if !this.choices.is_empty() {
            this.hints = hints(&spans, &reads_from, promise.is_serial);
        }
        Ok(this)
    }

    fn begin(&self, transaction: u32) -> u32 {
        transaction * self.moments
    }

    fn commit(&self, transaction: u32) -> u32 {
        if transaction == NONE { NONE } else { (transaction + 1) * self.moments - 1 }
    }

    /// Adds the gates and runs of one key.
    fn add_key(&mut self, mut versions: Vec<Version>, reads: &[Access]) {
        for (_, version, reader) in reads {
            let Version { writer, next, gate, .. } = versions[*version as usize];
            // The next writer reads before its own commit anyway. As one moment, it would wait for itself.
            if next != NONE && versions[next as usize].writer == *reader {
                continue;
            }
            if gate == NONE {
                let gate = self.graph.add_node();
                self.gates.push(writer);
                versions[*version as usize].gate = gate;
                if writer != NONE {
                    self.graph.add(self.commit(writer), gate, NONE);
                }
            }
            self.graph.add(self.begin(*reader), versions[*version as usize].gate, NONE);
        }
        let initial = self.runs.len() as u32;
        for head in versions.iter().filter(|version| version.previous == NONE) {
            let from = self.writers.len() as u32;
            let mut tail = head;
            self.writers.extend((head.writer != NONE).then_some(head.writer));
            while let Some(next) = versions.get(tail.next as usize) {
                if tail.writer != NONE {
                    self.graph.add(self.commit(tail.writer), self.begin(next.writer), NONE);
                }
                if tail.gate != NONE {
                    self.graph.add(tail.gate, self.commit(next.writer), NONE);
                }
                self.writers.push(next.writer);
                tail = next;
            }
            let (commit, last) = (self.commit(head.writer), self.commit(tail.writer));
            self.runs.push(Run {
                begin: if head.writer == NONE { NONE } else { self.begin(head.writer) },
                commit,
                last,
                exit: if tail.gate == NONE { last } else { tail.gate },
                writers: from..self.writers.len() as u32,
            });
        }
        let others = initial + 1..self.runs.len() as u32;
        if self.runs[initial as usize].exit != NONE {
            others.clone().for_each(|run| self.force(initial, run, None));
        }
        if others.len() > 1 {
            self.choices.push(others);
        }
    }

    /// The arrows that put one run before another, without those that the graph implies.
    pub(super) fn arrows_between(&self, first: u32, second: u32) -> impl Iterator<Item = (u32, u32)> + use<> {
        let (first, second) = (&self.runs[first as usize], &self.runs[second as usize]);
        let has_gate = first.exit != first.last;
        let of_writer = first.last != NONE && !(has_gate && self.moments == 1);
        let arrows = [
            of_writer.then_some((first.last, second.begin)),
            has_gate.then_some((first.exit, second.commit)),
        ];
        arrows.into_iter().flatten()
    }

    /// Puts one run before another for good. The other order would close a cycle with `path`.
    pub(super) fn force(&mut self, first: u32, second: u32, path: Option<(u32, u32)>) {
        let cause = self.forced.len() as u32;
        self.forced.push(ForcedOrder { runs: [first, second], path, arrows: self.graph.arrows.len() as u32 });
        for (from, to) in self.arrows_between(first, second) {
            self.graph.add(from, to, cause);
        }
    }

    /// The transactions that these known arrows and these runs rest on, sorted.
    pub(super) fn transactions_behind(&self, mut arrows: Vec<u32>, mut runs: Vec<u32>) -> Vec<u32> {
        let count = self.processes.len() as u32;
        let mut is_in = vec![false; count as usize];
        let mut is_traced = vec![false; self.forced.len()];
        let mut paths_left = TRACED_NODES_MAX / self.graph.nodes();
        while let Some(arrow) = arrows.pop() {
            let arrow = self.graph.arrows[arrow as usize];
            for node in [arrow.from, arrow.to] {
                let gate = node.checked_sub(count * self.moments);
                let transaction = gate.map_or(node / self.moments, |gate| self.gates[gate as usize]);
                if transaction != NONE {
                    is_in[transaction as usize] = true;
                }
            }
            if arrow.cause == NONE || std::mem::replace(&mut is_traced[arrow.cause as usize], true) {
                continue;
            }
            let forced = &self.forced[arrow.cause as usize];
            runs.extend(forced.runs);
            if let Some((from, to)) = forced.path {
                // The proof is too long to trace, and the whole part is a true answer too.
                if paths_left == 0 {
                    return (0..count).collect();
                }
                paths_left -= 1;
                arrows.extend(self.graph.path(from, to, forced.arrows));
            }
        }
        runs.sort_unstable();
        runs.dedup();
        for run in runs {
            for writer in self.runs[run as usize].writers.clone() {
                is_in[self.writers[writer as usize] as usize] = true;
            }
        }
        (0..count).filter(|transaction| is_in[*transaction as usize]).collect()
    }
}

/// The versions of one key, linked where one directly follows another. `version_of` is scratch space.
fn link_versions(
    part: &[&ReadWriteSet],
    writes: &[Access],
    reads: &[Access],
    version_of: &mut [u32],
) -> Result<Vec<Version>, Vec<u32>> {
    let unlinked = |writer| Version { writer, previous: NONE, next: NONE, gate: NONE };
    let mut versions = vec![unlinked(NONE)];
    let mut positioned: Vec<Access> = Vec::new();
    for (version, (key, _, writer)) in (1..).zip(writes) {
        versions.push(unlinked(*writer));
        version_of[*writer as usize] = version;
        let position = part[*writer as usize].write_to(*key).and_then(|(.., position)| position);
        positioned.extend(position.map(|position| (*key, u64::from(position), version)));
    }
    positioned.sort_unstable();
    let mut previous = 0;
    for (.., version) in positioned {
        (versions[previous as usize].next, versions[version as usize].previous) = (version, previous);
        previous = version;
    }
    for (_, read, reader) in reads {
        let (read, written) = (*read as u32, version_of[*reader as usize]);
        if written == NONE || versions[read as usize].next == written {
            continue;
        }
        let rivals = [versions[read as usize].next, versions[written as usize].previous];
        if rivals != [NONE; 2] {
            let involved = [read, written, rivals[0], rivals[1]].into_iter();
            let writers = involved.filter_map(|version| Some(versions.get(version as usize)?.writer));
            let mut writers: Vec<u32> = writers.filter(|writer| *writer != NONE).collect();
            writers.sort_unstable();
            writers.dedup();
            return Err(writers);
        }
        (versions[read as usize].next, versions[written as usize].previous) = (written, read);
    }
    writes.iter().for_each(|(.., writer)| version_of[*writer as usize] = NONE);
    Ok(versions)
}

/// Guesses the time of each moment. A good guess saves steps, and a bad one changes no verdict.
fn hints(spans: &[TransactionSpan], reads_from: &[(u32, u32)], is_serial: bool) -> Vec<u64> {
    let is_from_future = |(writer, reader): &&(u32, u32)| {
        spans[*reader as usize].returned.is_some_and(|returned| returned < spans[*writer as usize].invoked)
    };
    let mut times: Vec<[u64; 2]> =
        spans.iter().map(|span| [span.invoked, span.returned.unwrap_or(span.invoked)]).collect();
    // A history that is listed process by process has no real times. Causal depth stands in for them.
    if reads_from.iter().filter(is_from_future).count() * 100 > reads_from.len() {
        let mut graph = Digraph::new(spans.len());
        for (from, to) in ordered_pairs(spans, Order::Process).iter().chain(reads_from) {
            graph.add(*from, *to, NONE);
        }
        times = graph.depths().into_iter().map(|depth| [depth; 2]).collect();
    }
    if is_serial { times.iter().map(|[_, commit]| *commit).collect() } else { times.into_flattened() }
}

/// Numbers pairs of runs in the order in which they are first met.
pub(super) struct RunPairs {
    table: IndexTable,
    pub(super) all: Vec<[u32; 2]>,
}

impl RunPairs {
    pub(super) fn new() -> Self {
        Self { table: IndexTable::new(), all: Vec::new() }
    }

    /// A pair's number, and whether the pair is new.
    pub(super) fn number(&mut self, pair: [u32; 2]) -> (u32, bool) {
        let hash = |pair: [u32; 2]| hash_words(&pair.map(u64::from));
        if let Some(number) = self.table.find(hash(pair), |number| self.all[number as usize] == pair) {
            return (number, false);
        }
        let number = self.all.len() as u32;
        self.table.add(hash(pair), number, |number| hash(self.all[number as usize]));
        self.all.push(pair);
        (number, true)
    }
}
