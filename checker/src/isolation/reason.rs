//! Explains why a small set of transactions has no order.
//!
//! Two writes of a key have two possible orders. If one closes a cycle, the other is forced and adds dependencies. This
//! repeats until a cycle is unavoidable.

use super::anomaly::Order;
use super::cycles::{CycleQuery, RwConstraint, shortest_cycles};
use super::graph::{Dependency, DependencyGraph, DependencyKinds, Edge};
use super::history::TransactionSpan;
use super::search::{OrderConstraints, TransactionsToOrder};

/// The most transactions that can get a reason. Each needs two bits of a word.
const MAX: usize = 32;

/// The transactions of a cycle, in cycle order, and a clause for each step. `None` if no single choice is forced.
pub(super) fn of(
    core: &TransactionsToOrder,
    spans: &[TransactionSpan],
    promise: OrderConstraints,
    wrote: &str,
) -> Option<(Vec<u32>, Vec<String>)> {
    let count = core.accesses.len();
    if count > MAX {
        return None;
    }
    let mut known = PrecedenceRelation { promise, after: [0; 2 * MAX], edges: Vec::new() };
    for t in (0..count).filter(|_| !promise.is_serial) {
        known.add_way(known.begin(t), known.commit(t));
    }
    known.orders(core, spans);
    known.data(core);
    // Some pairs of writes have only one possible order. Add those orders one at a time, until a cycle appears. Prefer
    // an order that follows from the writes alone, without their readers, because it is simpler to explain.
    while !known.has_cycle() && (known.choose(core, false) || known.choose(core, true)) {}
    let transactions = (0..count as u32).collect::<Vec<_>>();
    let all = DependencyKinds::WW
        .and(DependencyKinds::WR)
        .and(DependencyKinds::RW)
        .and(DependencyKinds::PROCESS)
        .and(DependencyKinds::REAL_TIME);
    let reads = if promise.is_serial { RwConstraint::Free } else { RwConstraint::Apart };
    let graph = DependencyGraph::new(count, known.edges);
    let found = shortest_cycles(&graph, CycleQuery { kinds: all, through: all, reads }, &transactions);
    let cycle = found.into_iter().min_by_key(Vec::len)?;
    let name = |position: u32| core.accesses[position as usize].number;
    let cycle: Vec<Edge> =
        cycle.iter().map(|edge| Edge { from: name(edge.from), to: name(edge.to), why: edge.why }).collect();
    let sentences: Vec<String> = cycle.iter().map(|edge| edge.sentence(wrote)).collect();
    Some((cycle.iter().map(|edge| edge.from).collect(), sentences))
}

/// The transitive "must come before" relation on the begins and commits of transactions.
struct PrecedenceRelation {
    promise: OrderConstraints,
    /// Per moment, the set of later moments.
    after: [u64; 2 * MAX],
    edges: Vec<Edge>,
}

impl PrecedenceRelation {
    /// The moment at which a transaction reads.
    fn begin(&self, t: usize) -> usize {
        2 * t
    }

    /// The moment at which it writes.
    fn commit(&self, t: usize) -> usize {
        if self.promise.is_serial { 2 * t } else { 2 * t + 1 }
    }

    fn is_after(&self, from: usize, to: usize) -> bool {
        self.after[from] & 1 << to != 0
    }

    fn has_cycle(&self) -> bool {
        (0..2 * MAX).any(|moment| self.is_after(moment, moment))
    }

    fn add_way(&mut self, from: usize, to: usize) {
        let behind = self.after[to] | 1 << to;
        for (moment, after) in self.after.iter_mut().enumerate() {
            if moment == from || *after & 1 << from != 0 {
                *after |= behind;
            }
        }
    }

    fn add(&mut self, from: usize, to: usize, why: Dependency) {
        if from == to {
            return;
        }
        self.edges.push(Edge { from: from as u32, to: to as u32, why });
        match why {
            Dependency::Rw { .. } => self.add_way(self.begin(from), self.commit(to)),
            _ => self.add_way(self.commit(from), self.begin(to)),
        }
    }

    fn orders(&mut self, core: &TransactionsToOrder, spans: &[TransactionSpan]) {
        let span = |t: usize| &spans[core.accesses[t].number as usize];
        for (a, b) in (0..core.accesses.len()).flat_map(|a| (0..core.accesses.len()).map(move |b| (a, b))) {
            let is_before = span(a).returned.is_some_and(|returned| returned < span(b).invoked);
            match self.promise.order {
                Order::RealTime if is_before => self.add(a, b, Dependency::RealTime),
                Order::Process if is_before && span(a).process == span(b).process => {
                    self.add(a, b, Dependency::Process);
                }
                _ => {}
            }
        }
    }

    /// Adds the dependencies implied by single reads and by known version positions.
    fn data(&mut self, core: &TransactionsToOrder) {
        for (reader, accesses) in core.accesses.iter().enumerate() {
            for (key, version) in &accesses.reads {
                for (writer, value, _) in writers(core, *key) {
                    match version {
                        None => self.add(reader, writer, Dependency::Rw { key: *key, value }),
                        Some(version) if *version == value => {
                            self.add(writer, reader, Dependency::Wr { key: *key, value });
                        }
                        Some(_) => {}
                    }
                }
            }
            for (key, _, position) in &accesses.writes {
                for (other, value, other_position) in writers(core, *key) {
                    if position.is_some_and(|position| other_position.is_none_or(|other| position < other)) {
                        self.follow(core, *key, reader, (other, value));
                    }
                }
            }
        }
    }

    /// One transaction wrote a key before another.
    fn follow(&mut self, core: &TransactionsToOrder, key: u64, first: usize, (second, value): (usize, u64)) {
        self.add(first, second, Dependency::Ww { key, value });
        for reader in readers(core, key, first) {
            self.add(reader, second, Dependency::Rw { key, value });
        }
    }

    /// Orders one pair of writes whose order is forced, also by their readers if `by_readers`. Returns whether it found
    /// a pair.
    fn choose(&mut self, core: &TransactionsToOrder, by_readers: bool) -> bool {
        for (first, accesses) in core.accesses.iter().enumerate() {
            for (key, value, _) in &accesses.writes {
                for (second, ..) in writers(core, *key).filter(|(other, ..)| *other != first) {
                    let is_known = |a: usize, b: usize| {
                        let is_it = |edge: &Edge| {
                            (edge.from as usize, edge.to as usize) == (a, b)
                                && matches!(edge.why, Dependency::Ww { key: other, .. } if other == *key)
                        };
                        self.edges.iter().any(is_it)
                    };
                    if is_known(first, second) || is_known(second, first) {
                        continue;
                    }
                    // If "`first` writes the key before `second`" would create a cycle, then `second` must have written
                    // before `first`.
                    let too_early = |reader: usize| {
                        reader != second && self.is_after(self.commit(second), self.begin(reader))
                    };
                    let closes = self.is_after(self.begin(second), self.commit(first))
                        || (by_readers && readers(core, *key, first).any(too_early));
                    if closes {
                        self.follow(core, *key, second, (first, *value));
                        return true;
                    }
                }
            }
        }
        false
    }
}

/// The writers of a key, with their values and version positions.
fn writers(core: &TransactionsToOrder, key: u64) -> impl Iterator<Item = (usize, u64, Option<u32>)> {
    core.accesses.iter().enumerate().flat_map(move |(writer, accesses)| {
        let of_key = accesses.writes.iter().filter(move |(other, ..)| *other == key);
        of_key.map(move |(_, value, position)| (writer, *value, *position))
    })
}

/// The readers of the value that `writer` wrote to a key.
fn readers(core: &TransactionsToOrder, key: u64, writer: usize) -> impl Iterator<Item = usize> {
    let written =
        core.accesses[writer].writes.iter().find(|(other, ..)| *other == key).map(|(_, value, _)| *value);
    let reads = move |accesses: &super::search::ReadWriteSet| {
        written.is_some_and(|value| accesses.reads.contains(&(key, Some(value))))
    };
    core.accesses.iter().enumerate().filter(move |(_, accesses)| reads(accesses)).map(|(reader, _)| reader)
}
