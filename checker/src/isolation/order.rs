//! Process order, real-time order and the classification of cycles, for all models of transactions.

use super::anomaly::{AnomalyKind, Finding, Order};
use super::cycles::{CycleQuery, RwConstraint, members, shortest_cycles};
use super::graph::{Dependency, DependencyGraph, DependencyKinds, Edge, EdgeList};
use super::history::TransactionSpan;

/// Finds the dependency cycles. `is_certain` marks transactions that certainly took effect, and
/// `is_committed` those that did if dirty reads are forbidden. `wrote` is the verb for a write.
pub(super) fn cycles(
    transactions: &[TransactionSpan],
    (is_certain, is_committed): (&[bool], &[bool]),
    mut edges: EdgeList,
    wrote: &str,
) -> Vec<Finding> {
    edges.all.extend(in_processes(transactions, is_committed));
    edges.all.extend(in_real_time(transactions, is_committed));
    cycle_anomalies(&DependencyGraph::new(edges.nodes as usize, edges.all), is_certain, wrote)
}

/// Edges from each transaction of a process to the next.
fn in_processes(transactions: &[TransactionSpan], is_committed: &[bool]) -> Vec<Edge> {
    let mut order: Vec<u32> = (0..transactions.len() as u32).filter(|t| is_committed[*t as usize]).collect();
    order.sort_by_key(|t| (transactions[*t as usize].process, transactions[*t as usize].invoked));
    let mut edges = Vec::new();
    for process in
        order.chunk_by(|a, b| transactions[*a as usize].process == transactions[*b as usize].process)
    {
        // `last` is the process's latest transaction that returned. Edges start only there, because a transaction that
        // never returned may take effect after later ones.
        let mut last: Option<u32> = None;
        for pair in process.windows(2) {
            let [before, to] = *pair else { unreachable!("windows(2) yields pairs") };
            let has_returned = |returned: u64| returned < transactions[to as usize].invoked;
            if transactions[before as usize].returned.is_some_and(has_returned) {
                last = Some(before);
            }
            edges.extend(last.map(|from| Edge { from, to, why: Dependency::Process }));
        }
    }
    edges
}

/// Edges from each transaction to those invoked after it returned, without transitive edges.
fn in_real_time(transactions: &[TransactionSpan], is_committed: &[bool]) -> Vec<Edge> {
    let mut events: Vec<(u64, bool, u32)> = Vec::new();
    for (number, transaction) in (0..).zip(transactions) {
        if is_committed[number as usize] {
            events.push((transaction.invoked, false, number));
            events.extend(transaction.returned.map(|returned| (returned, true, number)));
        }
    }
    // Events at equal times are concurrent, so invocations sort before returns.
    events.sort_unstable();
    let (mut latest, mut edges): (Vec<u32>, Vec<Edge>) = (Vec::new(), Vec::new());
    for (_, returns, number) in events {
        if returns {
            let began = transactions[number as usize].invoked;
            latest.retain(|other| transactions[*other as usize].returned >= Some(began));
            latest.push(number);
        } else {
            edges.extend(latest.iter().map(|from| Edge {
                from: *from,
                to: number,
                why: Dependency::RealTime,
            }));
        }
    }
    edges
}

/// Pairs of indices whose transitive closure is process order or real-time order. `Order::Data` has none.
pub(super) fn ordered_pairs(spans: &[TransactionSpan], order: Order) -> Vec<(u32, u32)> {
    if order == Order::Data {
        return Vec::new();
    }
    // Process order is real-time order within each process.
    let group = |span: &TransactionSpan| if order == Order::Process { u64::from(span.process) } else { 0 };
    let mut all: Vec<(u64, u64, u32)> =
        (0..).zip(spans).map(|(index, span)| (group(span), 0, index)).collect();
    all.sort_unstable();
    let mut pairs = Vec::new();
    for group in all.chunk_by(|a, b| a.0 == b.0).filter(|group| group.len() > 1) {
        let spans: Vec<TransactionSpan> = group.iter().map(|(.., index)| spans[*index as usize]).collect();
        let edges = in_real_time(&spans, &vec![true; spans.len()]);
        pairs.extend(edges.iter().map(|edge| (group[edge.from as usize].2, group[edge.to as usize].2)));
    }
    pairs
}

/// Per transaction, its process. The processes are numbered from zero without gaps.
pub(super) fn process_numbers(spans: &[TransactionSpan]) -> Vec<u32> {
    let mut all: Vec<u32> = spans.iter().map(|span| span.process).collect();
    all.sort_unstable();
    all.dedup();
    spans.iter().map(|span| all.partition_point(|process| *process < span.process) as u32).collect()
}

const DATA: DependencyKinds = DependencyKinds::WW.and(DependencyKinds::WR).and(DependencyKinds::RW);

/// The cycles as anomalies, one of each kind per component.
fn cycle_anomalies(graph: &DependencyGraph, is_certain: &[bool], wrote: &str) -> Vec<Finding> {
    let everything =
        DATA.and(DependencyKinds::READS).and(DependencyKinds::PROCESS).and(DependencyKinds::REAL_TIME);
    let all = CycleQuery { kinds: everything, through: everything, reads: RwConstraint::Free };
    let members = members(graph, all);
    if members.is_empty() {
        return Vec::new();
    }
    let mut found: Vec<Finding> = Vec::new();
    let mut add = |cycle: &[Edge], order| {
        let finding = named(cycle, order, is_certain, wrote);
        let anomaly = &finding.anomaly;
        let is_known = |Finding { anomaly: other, .. }: &Finding| {
            other.kind == anomaly.kind && other.transactions.iter().any(|t| anomaly.transactions.contains(t))
        };
        if !found.iter().any(is_known) {
            found.push(finding);
        }
    };
    // Under read uncommitted, a transaction may have aborted even though its write was read. So search separately for
    // write cycles (G0) among the transactions that are known to have committed.
    let takes_part = |node: &u32| is_certain.get(*node as usize).is_none_or(|is_certain| *is_certain);
    let certain: Vec<u32> = members.iter().copied().filter(takes_part).collect();
    if certain.len() < members.len() {
        let query = CycleQuery {
            kinds: DependencyKinds::WW,
            through: DependencyKinds::WW,
            reads: RwConstraint::Free,
        };
        shortest_cycles(graph, query, &certain).iter().for_each(|cycle| add(cycle, Order::Data));
    }
    for (order, extra, reads_in_order) in [
        (Order::Data, DependencyKinds::NONE, DependencyKinds::NONE),
        (Order::Process, DependencyKinds::PROCESS, DependencyKinds::RW_PROCESS),
        (Order::RealTime, DependencyKinds::REAL_TIME, DependencyKinds::RW_REAL_TIME),
    ] {
        let tiers = [
            (DependencyKinds::WW, DependencyKinds::WW, RwConstraint::Free),
            (DependencyKinds::WW.and(DependencyKinds::WR), DependencyKinds::WR, RwConstraint::Free),
            (DATA, DependencyKinds::RW, RwConstraint::Single),
            (DATA, DependencyKinds::RW, RwConstraint::Apart),
            (DATA, DependencyKinds::RW, RwConstraint::Free),
        ];
        for (kinds, through, reads) in tiers {
            let extra = if kinds.has(DependencyKinds::RW) { extra.and(reads_in_order) } else { extra };
            let through = if order == Order::Data { through } else { extra };
            let query = CycleQuery { kinds: kinds.and(extra), through, reads };
            shortest_cycles(graph, query, &members).iter().for_each(|cycle| add(cycle, order));
        }
    }
    found
}

/// Classifies a cycle.
fn named(cycle: &[Edge], order: Order, is_certain: &[bool], wrote: &str) -> Finding {
    let cycle = without_gates(cycle, is_certain.len());
    let is_rw = |edge: &Edge| DependencyKinds::READS.has(edge.why.kind());
    let reads = cycle.iter().filter(|edge| is_rw(edge)).count();
    let next = cycle.iter().cycle().skip(1);
    let needs_reads = |edge: &Edge| edge.why.kind() == DependencyKinds::WR || !is_certain[edge.from as usize];
    let kind = match reads {
        0 if cycle.iter().any(needs_reads) => AnomalyKind::G1c,
        0 => AnomalyKind::G0,
        1 => AnomalyKind::GSingle,
        _ if cycle.iter().zip(next).any(|(a, b)| is_rw(a) && is_rw(b)) => AnomalyKind::G2Item,
        _ => AnomalyKind::GNonadjacent,
    };
    let transactions = cycle.iter().map(|edge| edge.from).collect();
    Finding::new(kind, order, transactions, cycle.iter().map(|edge| edge.sentence(wrote)).collect())
}

/// Removes the gates from a cycle, which must not start at one.
fn without_gates(cycle: &[Edge], transactions: usize) -> Vec<Edge> {
    let mut merged: Vec<Edge> = Vec::new();
    for edge in cycle {
        match edge.why {
            Dependency::On { value } => {
                let before =
                    merged.last_mut().expect("a cycle must start at a transaction, not at an auxiliary node");
                (before.to, before.why) = (edge.to, before.why.on_to(value));
            }
            _ => merged.push(*edge),
        }
    }
    assert!(
        merged.iter().all(|edge| (edge.to as usize) < transactions),
        "every edge must end at a transaction once the auxiliary nodes are removed"
    );
    merged
}
