//! Collects anomalies for any model of transactions.

use super::anomaly::{AnomalyKind, Finding, Order};
use super::graph::{Dependency, Edge, EdgeList};
use super::history::{Outcome, Transaction, TransactionSpan};
use super::order::cycles;
use super::search::{ReadWriteSet, TransactionsToOrder};

/// The anomalies found so far, and which transactions are known to have taken effect.
pub(super) struct AnomalyCollector {
    spans: Vec<TransactionSpan>,
    /// Per transaction, whether it took effect even under a level that allows dirty reads.
    is_certain: Vec<bool>,
    /// Per transaction, whether it took effect.
    is_committed: Vec<bool>,
    anomalies: Vec<Finding>,
}

impl AnomalyCollector {
    pub(super) fn new<A>(transactions: &[Transaction<A>]) -> Self {
        let spans = transactions.iter().map(Transaction::span).collect();
        let is_certain: Vec<bool> = transactions.iter().map(|t| t.outcome == Outcome::Committed).collect();
        Self { spans, is_committed: is_certain.clone(), is_certain, anomalies: Vec::new() }
    }

    /// Notes that a transaction's write was read, so the transaction took effect.
    pub(super) fn was_read(&mut self, writer: u32) {
        self.is_committed[writer as usize] = true;
    }

    /// Marks every transaction as uncertain under levels that allow dirty reads.
    pub(super) fn mark_all_uncertain(&mut self) {
        self.is_certain.fill(false);
    }

    pub(super) fn is_certain(&self, transaction: u32) -> bool {
        self.is_certain[transaction as usize]
    }

    pub(super) fn found(&mut self, kind: AnomalyKind, transactions: Vec<u32>, sentence: String) {
        self.anomalies.push(Finding::new(kind, Order::Data, transactions, vec![sentence]));
    }

    /// Reports pairs of transactions that replace the same version. `replaced` holds the key, version and number of
    /// each transaction that read a version and wrote the key. `describe` words a pair's actions.
    pub(super) fn report_lost_updates<V: Ord + Copy>(
        &mut self,
        mut replaced: Vec<(u64, V, u32)>,
        describe: impl Fn(u64, V) -> String,
    ) {
        replaced.sort();
        for pair in replaced.windows(2) {
            let [(key, version, a), (other_key, other_version, b)] = *pair else {
                unreachable!("windows(2) yields pairs")
            };
            if (key, version) == (other_key, other_version) && a != b {
                let sentence = format!("T{a} and T{b} both read {}", describe(key, version));
                self.found(AnomalyKind::LostUpdate, vec![a, b], sentence);
            }
        }
    }

    /// The dependency of one transaction on another, if both took effect.
    pub(super) fn edge(&self, from: u32, to: u32, why: Dependency) -> Option<Edge> {
        let are_committed = self.is_committed[from as usize] && self.is_committed[to as usize];
        (from != to && are_committed).then_some(Edge { from, to, why })
    }

    /// The transactions that took effect, in invocation order, with their reads and writes.
    pub(super) fn problem(&self, mut accesses: Vec<ReadWriteSet>) -> TransactionsToOrder {
        assert_eq!(accesses.len(), self.spans.len(), "each transaction needs one read-write set");
        (0..).zip(&mut accesses).for_each(|(number, accesses)| accesses.number = number);
        accesses.retain(|accesses| self.is_committed[accesses.number as usize]);
        accesses.sort_by_key(|accesses| self.spans[accesses.number as usize].invoked);
        TransactionsToOrder { accesses }
    }

    /// Keeps the pairs of writer and value whose writer took effect.
    pub(super) fn committed(&self, writers: impl Iterator<Item = (u32, u64)>) -> Vec<(u32, u64)> {
        writers.filter(|(writer, _)| self.is_committed[*writer as usize]).collect()
    }

    pub(super) fn is_committed(&self, transaction: u32) -> bool {
        self.is_committed[transaction as usize]
    }

    pub(super) fn spans(&self) -> &[TransactionSpan] {
        &self.spans
    }

    /// Takes all anomalies, including dependency cycles. `wrote` is the verb for a write.
    pub(super) fn take(&mut self, edges: EdgeList, wrote: &str) -> Vec<Finding> {
        let mut anomalies = std::mem::take(&mut self.anomalies);
        anomalies.extend(cycles(&self.spans, (&self.is_certain, &self.is_committed), edges, wrote));
        anomalies
    }
}
