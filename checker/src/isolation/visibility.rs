//! Checks monotonic atomic view, read atomic and causal consistency, in polynomial time.
//!
//! Each of these levels says which transactions a read must *see*. If it sees one writer of its key and returns another
//! writer's version, the first committed earlier. What a read sees does not depend on the commit order. So the level
//! holds if these inferred orders close no cycle with the known ones (Biswas and Enea, "On the complexity of checking
//! transactional consistency", OOPSLA 2019). Their *read committed* is called monotonic atomic view here, as in Elle.
//!
//! As in AWDIT (Møldrup and Pavlogiannis, PLDI 2025), only enough orders are inferred to imply the rest.

use super::anomaly::{AnomalyKind, Finding, Order};
use super::clocks::{ChainedWriter, VectorClocks, by_chain, last_writer};
use super::digraph::{Arrow, Digraph, NONE};
use super::graph::{Dependency, Edge};
use super::history::TransactionSpan;
use super::level::IsolationLevel;
use super::order::{ordered_pairs, process_numbers};
use super::search::{ReadWriteSet, TransactionsToOrder};

/// A committed transaction's sight of another's write, or of a key's initial version.
#[derive(Clone, Copy)]
pub(super) struct Observation {
    pub(super) reader: u32,
    pub(super) key: u64,
    /// The writer and its value. `None` for the initial version.
    pub(super) write: Option<(u32, u64)>,
    /// Whether this is the version that the read returned. A list shows the earlier versions too.
    pub(super) is_newest: bool,
}

/// The result of a check.
pub(super) enum VisibilityResult {
    Holds,
    Violation(Finding),
    /// The steps did not suffice.
    Unknown,
}

/// A reader saw a writer of a key, and still returned another version of it.
#[derive(Clone, Copy)]
struct MissedWrite {
    /// The index of that read among the observations.
    read: u32,
    writer: u32,
}

/// Why one transaction commits before another.
#[derive(Clone, Copy)]
enum Cause {
    Known(Dependency),
    Missed(MissedWrite),
}

/// The commit order, as far as it is known. Transactions are numbered by their index in the problem.
struct CommitOrder<'a> {
    sets: &'a [ReadWriteSet],
    observations: Vec<Observation>,
    /// An arrow's cause is its index in `causes`.
    graph: Digraph,
    causes: Vec<Cause>,
    /// How many arrows, the oldest, make one transaction see another.
    sights: u32,
}

/// Checks a level on a history that is read committed. Each reader's observations are adjacent and in program order.
pub(super) fn check(
    level: IsolationLevel,
    problem: &TransactionsToOrder,
    spans: &[TransactionSpan],
    mut observations: Vec<Observation>,
    wrote: &str,
    steps: &mut u64,
) -> VisibilityResult {
    let sets = &problem.accesses[..];
    let mut index_of = vec![NONE; spans.len()];
    (0..).zip(sets).for_each(|(index, set)| index_of[set.number as usize] = index);
    for Observation { reader, write, .. } in &mut observations {
        *reader = index_of[*reader as usize];
        *write = write.map(|(writer, value)| (index_of[writer as usize], value));
    }
    let spans: Vec<TransactionSpan> = sets.iter().map(|set| spans[set.number as usize]).collect();
    let graph = Digraph::new(sets.len());
    let mut commits = CommitOrder { sets, observations, graph, causes: Vec::new(), sights: 0 };
    commits.add_sights(&spans, level.order());
    let missed = match commits.graph.sorted(&[]) {
        Err(cycle) => return VisibilityResult::Violation(commits.anomaly(&cycle, None, wrote)),
        Ok(order) if level >= IsolationLevel::CausalCerone => commits.missed_causally(&order, &spans, steps),
        Ok(_) => Some(commits.missed_directly(level == IsolationLevel::MonotonicAtomicView)),
    };
    let Some(missed) = missed else { return VisibilityResult::Unknown };
    commits.add_version_orders();
    for missed in missed {
        match commits.observations[missed.read as usize].write {
            Some((returned, _)) => commits.add(missed.writer, returned, Cause::Missed(missed)),
            // Nothing commits before the initial version.
            None => return VisibilityResult::Violation(commits.anomaly(&[], Some(missed), wrote)),
        }
    }
    match commits.graph.sorted(&[]) {
        Ok(_) => VisibilityResult::Holds,
        Err(cycle) => VisibilityResult::Violation(commits.anomaly(&cycle, None, wrote)),
    }
}

impl CommitOrder<'_> {
    fn add(&mut self, from: u32, to: u32, cause: Cause) {
        self.graph.add(from, to, self.causes.len() as u32);
        self.causes.push(cause);
    }

    fn add_sights(&mut self, spans: &[TransactionSpan], order: Order) {
        for (from, to) in ordered_pairs(spans, order) {
            self.add(from, to, Cause::Known(Dependency::Process));
        }
        let mut last_reader = vec![NONE; self.sets.len()];
        for at in 0..self.observations.len() {
            if let Observation { reader, key, write: Some((writer, value)), .. } = self.observations[at]
                && std::mem::replace(&mut last_reader[writer as usize], reader) != reader
            {
                self.add(writer, reader, Cause::Known(Dependency::Wr { key, value }));
            }
        }
        self.sights = self.causes.len() as u32;
    }

    /// Adds the order of versions that lists reveal.
    fn add_version_orders(&mut self) {
        let mut writes: Vec<(u64, u64, u32)> = Vec::new();
        for (writer, set) in (0..).zip(self.sets) {
            let position = |position: &Option<u32>| position.map_or(u64::MAX, u64::from);
            writes.extend(set.writes.iter().map(|(key, _, known)| (*key, position(known), writer)));
        }
        writes.sort_unstable();
        for of_key in writes.chunk_by(|a, b| a.0 == b.0) {
            let mut previous = NONE;
            for (key, position, writer) in of_key.iter().copied() {
                if previous != NONE {
                    let why = Dependency::Ww { key, value: self.value(writer, key) };
                    self.add(previous, writer, Cause::Known(why));
                }
                if position != u64::MAX {
                    previous = writer;
                }
            }
        }
    }

    fn value(&self, writer: u32, key: u64) -> u64 {
        self.sets[writer as usize].write_to(key).expect("a key's writer must have a write to it").1
    }

    /// The missed writes if a transaction sees those that it reads from. With `only_later`, it sees each from that
    /// read on.
    fn missed_directly(&self, only_later: bool) -> Vec<MissedWrite> {
        let mut missed = Vec::new();
        let mut last_reader = vec![NONE; self.sets.len()];
        let mut first = 0;
        for of_reader in self.observations.chunk_by(|a, b| a.reader == b.reader) {
            let newest = (first..).zip(of_reader).filter(|(_, read)| read.is_newest);
            let mut reads: Vec<(u64, u64, u32)> = newest.map(|(at, read)| (read.key, 0, at)).collect();
            reads.sort_unstable();
            for (seen_at, Observation { reader, write, .. }) in (first..).zip(of_reader) {
                let Some((writer, _)) = *write else { continue };
                if std::mem::replace(&mut last_reader[writer as usize], *reader) == *reader {
                    continue;
                }
                let mut compare = |read: u32| {
                    let returned = self.observations[read as usize].write.map(|(returned, _)| returned);
                    if returned != Some(writer) && (!only_later || read > seen_at) {
                        missed.push(MissedWrite { read, writer });
                    }
                };
                // Walk the shorter list, or one huge transaction would make this quadratic.
                let set = &self.sets[writer as usize];
                if reads.len() <= set.writes.len() {
                    reads
                        .iter()
                        .filter(|read| set.write_to(read.0).is_some())
                        .for_each(|read| compare(read.2));
                    continue;
                }
                for (key, ..) in &set.writes {
                    let of_key = &reads[reads.partition_point(|read| read.0 < *key)..];
                    of_key.iter().take_while(|read| read.0 == *key).for_each(|read| compare(read.2));
                }
            }
            first += of_reader.len() as u32;
        }
        missed
    }

    /// The missed writes if a transaction sees all that precede it. `None` if the steps run out.
    fn missed_causally(
        &self,
        order: &[u32],
        spans: &[TransactionSpan],
        steps: &mut u64,
    ) -> Option<Vec<MissedWrite>> {
        let processes = process_numbers(spans);
        let newest = (0..).zip(&self.observations).filter(|(_, read)| read.is_newest);
        let mut reads: Vec<(u64, u64, u32)> = newest.map(|(at, read)| (read.key, 0, at)).collect();
        reads.sort_unstable();
        // A writer matters only if somebody sees it.
        let mut is_left = vec![false; self.sets.len()];
        for Arrow { from, .. } in &self.graph.arrows {
            is_left[*from as usize] = !self.sets[*from as usize].writes.is_empty();
        }
        let mut missed = Vec::new();
        // The clocks hold a limited number of chains, so many independent writers take several passes.
        while is_left.contains(&true) {
            *steps = steps.saturating_sub((self.sets.len() + self.graph.arrows.len() / 4) as u64);
            if *steps == 0 {
                return None;
            }
            let clocks = VectorClocks::new(&self.graph, order, 1, &processes, &is_left);
            let mut writers: Vec<ChainedWriter> = Vec::new();
            for (writer, set) in (0..).zip(self.sets) {
                let before = writers.len();
                writers.extend(set.writes.iter().map_while(|(key, ..)| clocks.writer(*key, writer, writer)));
                is_left[writer as usize] &= writers.len() == before;
            }
            writers.sort_unstable();
            for of_key in writers.chunk_by(|a, b| a.0 == b.0) {
                let (key, chains) = (of_key[0].0, by_chain(of_key));
                let from = reads.partition_point(|read| read.0 < key);
                for (.., read) in reads[from..].iter().take_while(|read| read.0 == key) {
                    let Observation { reader, write, .. } = self.observations[*read as usize];
                    for (chain, writers) in &chains {
                        // Earlier writers on the chain precede this one, so they need no arrow of their own.
                        if let Some(writer) = last_writer(writers, clocks.rank_before(reader, *chain), reader)
                            && !write.is_some_and(|(returned, _)| clocks.precedes(writer, returned))
                        {
                            missed.push(MissedWrite { read: *read, writer });
                        }
                    }
                }
            }
        }
        Some(missed)
    }

    /// Describes a cycle, or a missed write whose reader returned the initial version.
    fn anomaly(&self, cycle: &[u32], of_initial: Option<MissedWrite>, wrote: &str) -> Finding {
        let mut edges = Vec::new();
        self.expand(cycle, &mut edges);
        of_initial.inspect(|missed| self.expand_missed(*missed, &mut edges));
        let number = |index: u32| self.sets[index as usize].number;
        let (mut transactions, mut sentences) = (Vec::new(), Vec::new());
        for Edge { from, to, why } in edges.iter().copied() {
            let edge = Edge { from: number(from), to: number(to), why };
            for transaction in [edge.from, edge.to] {
                if !transactions.contains(&transaction) {
                    transactions.push(transaction);
                }
            }
            sentences.push(edge.sentence(wrote));
        }
        let needs_process = edges.iter().any(|edge| edge.why == Dependency::Process);
        let order = if needs_process { Order::Process } else { Order::Data };
        Finding::new(AnomalyKind::GSingle, order, transactions, sentences)
    }

    /// Adds the dependencies behind these arrows.
    fn expand(&self, arrows: &[u32], edges: &mut Vec<Edge>) {
        for arrow in arrows {
            let Arrow { from, to, cause, .. } = self.graph.arrows[*arrow as usize];
            match (self.causes[cause as usize], edges.last_mut()) {
                // Process order is transitive, so leave out the transactions in between.
                (Cause::Known(Dependency::Process), Some(last))
                    if last.why == Dependency::Process && last.to == from =>
                {
                    last.to = to;
                }
                (Cause::Known(why), _) => edges.push(Edge { from, to, why }),
                (Cause::Missed(missed), _) => self.expand_missed(missed, edges),
            }
        }
    }

    /// Adds how a reader saw a writer, and what it read instead.
    fn expand_missed(&self, MissedWrite { read, writer }: MissedWrite, edges: &mut Vec<Edge>) {
        let Observation { reader, key, write, .. } = self.observations[read as usize];
        self.expand(&self.graph.path(writer, reader, self.sights), edges);
        match write {
            Some((returned, value)) => {
                edges.push(Edge { from: returned, to: reader, why: Dependency::Wr { key, value } });
                edges.push(Edge { from: writer, to: returned, why: Dependency::Ww { key, value } });
            }
            None => {
                let why = Dependency::Rw { key, value: self.value(writer, key) };
                edges.push(Edge { from: reader, to: writer, why });
            }
        }
    }
}
