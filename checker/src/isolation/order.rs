//! Process order, real-time order and the classification of cycles, for all models of transactions.

use super::anomaly::{Anomaly, AnomalyKind, Order, Report};
use super::cycles::{Reads, Walk, circles, members};
use super::graph::{Dependency, Edge, Edges, Graph, Kinds};
use super::history::Span;

/// Adds the dependency cycles to `anomalies`. `is_certain` marks transactions that certainly took effect, and
/// `is_committed` those that did if dirty reads are forbidden. `wrote` is the verb for a write.
pub(super) fn report(
    transactions: &[Span],
    (is_certain, is_committed): (&[bool], &[bool]),
    mut edges: Edges,
    mut anomalies: Vec<Anomaly>,
    wrote: &str,
) -> Report {
    edges.all.extend(in_processes(transactions, is_committed));
    edges.all.extend(in_real_time(transactions, is_committed));
    anomalies.extend(of_circles(&Graph::new(edges.nodes as usize, edges.all), is_certain, wrote));
    anomalies.sort_by_key(|anomaly| (anomaly.order, anomaly.kind));
    Report { anomalies }
}

/// Edges from each transaction of a process to the next.
fn in_processes(transactions: &[Span], is_committed: &[bool]) -> Vec<Edge> {
    let mut order: Vec<u32> = (0..transactions.len() as u32).filter(|t| is_committed[*t as usize]).collect();
    order.sort_by_key(|t| (transactions[*t as usize].process, transactions[*t as usize].invoked));
    let mut edges = Vec::new();
    for process in
        order.chunk_by(|a, b| transactions[*a as usize].process == transactions[*b as usize].process)
    {
        // A transaction of unknown outcome never returns, so the edge starts at the last one that did return.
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
fn in_real_time(transactions: &[Span], is_committed: &[bool]) -> Vec<Edge> {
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

const DATA: Kinds = Kinds::WW.and(Kinds::WR).and(Kinds::RW);

/// The cycles as anomalies, one of each kind per component.
fn of_circles(graph: &Graph, is_certain: &[bool], wrote: &str) -> Vec<Anomaly> {
    let everything = DATA.and(Kinds::READS).and(Kinds::PROCESS).and(Kinds::REAL_TIME);
    let all = Walk { kinds: everything, through: everything, reads: Reads::Free };
    let members = members(graph, all);
    if members.is_empty() {
        return Vec::new();
    }
    let mut found: Vec<Anomaly> = Vec::new();
    let mut add = |circle: &[Edge], order| {
        let anomaly = named(circle, order, is_certain, wrote);
        let is_known = |other: &Anomaly| {
            other.kind == anomaly.kind && other.transactions.iter().any(|t| anomaly.transactions.contains(t))
        };
        if !found.iter().any(is_known) {
            found.push(anomaly);
        }
    };
    // If dirty reads are allowed, a transaction of unknown outcome may have aborted although its write was read.
    let takes_part = |node: &u32| is_certain.get(*node as usize).is_none_or(|is_certain| *is_certain);
    let certain: Vec<u32> = members.iter().copied().filter(takes_part).collect();
    if certain.len() < members.len() {
        let walk = Walk { kinds: Kinds::WW, through: Kinds::WW, reads: Reads::Free };
        circles(graph, walk, &certain).iter().for_each(|circle| add(circle, Order::Data));
    }
    for (order, extra, reads_in_order) in [
        (Order::Data, Kinds::NONE, Kinds::NONE),
        (Order::Process, Kinds::PROCESS, Kinds::RW_PROCESS),
        (Order::RealTime, Kinds::REAL_TIME, Kinds::RW_REAL_TIME),
    ] {
        let tiers = [
            (Kinds::WW, Kinds::WW, Reads::Free),
            (Kinds::WW.and(Kinds::WR), Kinds::WR, Reads::Free),
            (DATA, Kinds::RW, Reads::Single),
            (DATA, Kinds::RW, Reads::Apart),
            (DATA, Kinds::RW, Reads::Free),
        ];
        for (kinds, through, reads) in tiers {
            let extra = if kinds.has(Kinds::RW) { extra.and(reads_in_order) } else { extra };
            let through = if order == Order::Data { through } else { extra };
            let walk = Walk { kinds: kinds.and(extra), through, reads };
            circles(graph, walk, &members).iter().for_each(|circle| add(circle, order));
        }
    }
    found
}

/// Classifies a cycle.
fn named(circle: &[Edge], order: Order, is_certain: &[bool], wrote: &str) -> Anomaly {
    let circle = without_gates(circle, is_certain.len());
    let is_rw = |edge: &Edge| Kinds::READS.has(edge.why.kind());
    let reads = circle.iter().filter(|edge| is_rw(edge)).count();
    let next = circle.iter().cycle().skip(1);
    let needs_reads = |edge: &Edge| edge.why.kind() == Kinds::WR || !is_certain[edge.from as usize];
    let kind = match reads {
        0 if circle.iter().any(needs_reads) => AnomalyKind::G1c,
        0 => AnomalyKind::G0,
        1 => AnomalyKind::GSingle,
        _ if circle.iter().zip(next).any(|(a, b)| is_rw(a) && is_rw(b)) => AnomalyKind::G2Item,
        _ => AnomalyKind::GNonadjacent,
    };
    let transactions = circle.iter().map(|edge| edge.from).collect();
    let sentences: Vec<String> = circle.iter().map(|edge| edge.sentence(wrote)).collect();
    Anomaly { kind, order, transactions, sentence: sentences.join("; ") }
}

/// Removes the gates from a cycle, which must not start at one.
fn without_gates(circle: &[Edge], transactions: usize) -> Vec<Edge> {
    let mut told: Vec<Edge> = Vec::new();
    for edge in circle {
        match edge.why {
            Dependency::On { value } => {
                let before = told.last_mut().expect("a cycle must not start at a gate");
                (before.to, before.why) = (edge.to, before.why.on_to(value));
            }
            _ => told.push(*edge),
        }
    }
    assert!(
        told.iter().all(|edge| (edge.to as usize) < transactions),
        "an edge still ends at a gate after the gates were merged"
    );
    told
}
