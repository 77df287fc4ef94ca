//! Searches for an order of transactions that explains their reads.
//!
//! Where the version order is unknown, a level holds if *some* order of begins and commits gives each transaction the
//! values it read. That is NP-complete (Biswas and Enea, "On the complexity of checking transactional consistency",
//! OOPSLA 2019). The search follows Cobra (Tan et al., OSDI 2020) and PolySI (Huang et al., VLDB 2023):
//!
//! 1. It splits the history into independent parts.
//! 2. It turns each part into a graph with choices between writes ([`Polygraph`]).
//! 3. It settles the choices that only one answer fits ([`prune`]).
//! 4. It solves the rest ([`solve`]).

use super::anomaly::Order;
use super::history::TransactionSpan;
use super::polygraph::Polygraph;
use super::pruning::prune;
use super::solver::solve;

/// The transactions to order: those that took effect, with their external reads and final writes.
#[derive(Clone, Default)]
pub(super) struct TransactionsToOrder {
    pub(super) accesses: Vec<ReadWriteSet>,
}

/// A transaction's external reads and final writes.
#[derive(Clone, Default)]
pub(super) struct ReadWriteSet {
    /// Its number in the history.
    pub(super) number: u32,
    /// Keys and versions. `None` is the initial version.
    pub(super) reads: Vec<(u64, Option<u64>)>,
    /// Keys and versions, sorted by key, with the position in the key's version order if known. Versions without a
    /// position come last.
    pub(super) writes: Vec<(u64, u64, Option<u32>)>,
}

impl ReadWriteSet {
    pub(super) fn write_to(&self, key: u64) -> Option<(u64, u64, Option<u32>)> {
        self.writes.binary_search_by_key(&key, |(key, ..)| *key).ok().map(|at| self.writes[at])
    }
}

/// The constraints on an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OrderConstraints {
    /// Whether each transaction reads and writes at one moment, or may read an earlier one.
    pub(super) is_serial: bool,
    /// The order to respect besides data dependencies.
    pub(super) order: Order,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum OrderSearchResult {
    /// There is such an order.
    Order,
    /// There is no order.
    NoOrder {
        /// The sorted indices of transactions that have none even without the others.
        core: Vec<u32>,
    },
    /// The steps did not suffice.
    Unknown {
        /// How many transactions are in parts that have an order.
        placed: usize,
    },
}

/// Looks for an order of all transactions. Small parts go first, so that a hard one hides no simple violation.
pub(super) fn search(
    problem: &TransactionsToOrder,
    spans: &[TransactionSpan],
    promise: OrderConstraints,
    steps: &mut u64,
) -> OrderSearchResult {
    let mut placed = 0;
    for part in parts(problem, spans, promise.order).chunk_by(|a, b| a.1 == b.1) {
        let members: Vec<u32> = part.iter().map(|(.., index)| *index).collect();
        match search_among(problem, &members, spans, promise, steps) {
            OrderSearchResult::Order => placed += members.len(),
            OrderSearchResult::Unknown { .. } => return OrderSearchResult::Unknown { placed },
            refuted @ OrderSearchResult::NoOrder { .. } => return refuted,
        }
    }
    OrderSearchResult::Order
}

/// Looks for an order of the transactions with these sorted indices. Reads of other transactions' writes are ignored.
pub(super) fn search_among(
    problem: &TransactionsToOrder,
    members: &[u32],
    spans: &[TransactionSpan],
    promise: OrderConstraints,
    steps: &mut u64,
) -> OrderSearchResult {
    // Building and pruning take polynomial time. They cost one step per transaction.
    *steps = steps.saturating_sub(members.len() as u64);
    if *steps == 0 {
        return OrderSearchResult::Unknown { placed: 0 };
    }
    let part: Vec<&ReadWriteSet> = members.iter().map(|index| &problem.accesses[*index as usize]).collect();
    let mut result = match Polygraph::new(&part, spans, promise) {
        Err(core) => OrderSearchResult::NoOrder { core },
        Ok(mut polygraph) => match prune(&mut polygraph) {
            Err(cycle) => {
                OrderSearchResult::NoOrder { core: polygraph.transactions_behind(cycle, Vec::new()) }
            }
            Ok(order) => solve(&mut polygraph, &order, steps),
        },
    };
    if let OrderSearchResult::NoOrder { core } = &mut result {
        core.iter_mut().for_each(|index| *index = members[*index as usize]);
    }
    result
}

/// For each transaction, the size of its part, the part's name and its own index, sorted.
///
/// A written key joins all transactions that touch it. A process joins its transactions if process order counts. Real
/// time joins nothing: orders that respect it always merge, as linearizations of separate objects do.
fn parts(problem: &TransactionsToOrder, spans: &[TransactionSpan], order: Order) -> Vec<(u64, u64, u32)> {
    const WRITE: u64 = 0;
    const READ: u64 = 1;
    let (mut by_key, mut by_process): (Vec<(u64, u64, u32)>, Vec<_>) = (Vec::new(), Vec::new());
    for (index, set) in (0..).zip(&problem.accesses) {
        by_key.extend(set.writes.iter().map(|(key, ..)| (*key, WRITE, index)));
        by_key.extend(set.reads.iter().map(|(key, _)| (*key, READ, index)));
        if order == Order::Process {
            by_process.push((u64::from(spans[set.number as usize].process), WRITE, index));
        }
    }
    let count = problem.accesses.len() as u32;
    let mut parents: Vec<u32> = (0..count).collect();
    for mut uses in [by_key, by_process] {
        uses.sort_unstable();
        for group in uses.chunk_by(|a, b| a.0 == b.0).filter(|group| group[0].1 == WRITE) {
            let first = root(&mut parents, group[0].2);
            for (.., index) in group {
                let other = root(&mut parents, *index);
                parents[other as usize] = first;
            }
        }
    }
    let roots: Vec<u32> = (0..count).map(|index| root(&mut parents, index)).collect();
    let mut sizes = vec![0; count as usize];
    roots.iter().for_each(|root| sizes[*root as usize] += 1);
    let mut parts: Vec<(u64, u64, u32)> =
        (0..).zip(roots).map(|(index, root)| (sizes[root as usize], u64::from(root), index)).collect();
    parts.sort_unstable();
    parts
}

/// The root of a tree in a union-find forest. It halves the path on its way.
fn root(parents: &mut [u32], mut index: u32) -> u32 {
    while parents[index as usize] != index {
        parents[index as usize] = parents[parents[index as usize] as usize];
        index = parents[index as usize];
    }
    index
}
