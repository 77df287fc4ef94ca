//! Anomalies, and the report that lists them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::level::IsolationLevel;

/// A kind of anomaly. The names are Adya's and Elle's.
///
/// A cycle may consist of data dependencies alone, or also need process order or real-time order ([`Anomaly::order`]).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AnomalyKind {
    /// A read shows a value that nobody wrote.
    GarbageRead,
    /// A read shows one element twice.
    DuplicateElements,
    /// Two reads cannot come from the same append-only list.
    IncompatibleOrder,
    /// A committed write follows an aborted write in a list.
    DirtyUpdate,
    /// A cycle of write dependencies.
    G0,
    /// A read of an aborted write.
    G1a,
    /// A read of a transaction's intermediate write.
    G1b,
    /// A cycle of write and read dependencies.
    G1c,
    /// A read contradicts its own transaction's earlier reads or writes.
    Internal,
    /// Two transactions read the same version, and both replace it.
    LostUpdate,
    /// A cycle with one anti-dependency: read skew.
    GSingle,
    /// A cycle with several anti-dependencies, no two adjacent: a long fork.
    GNonadjacent,
    /// A cycle with two adjacent anti-dependencies: write skew.
    G2Item,
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::GarbageRead => "garbage read",
            Self::DuplicateElements => "duplicate elements",
            Self::IncompatibleOrder => "incompatible order",
            Self::DirtyUpdate => "dirty update",
            Self::G0 => "G0",
            Self::G1a => "G1a",
            Self::G1b => "G1b",
            Self::G1c => "G1c",
            Self::Internal => "internal",
            Self::LostUpdate => "lost update",
            Self::GSingle => "G-single",
            Self::GNonadjacent => "G-nonadjacent",
            Self::G2Item => "G2-item",
        })
    }
}

/// The order that a cycle needs besides data dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// None.
    Data,
    /// The order of transactions within each process.
    Process,
    /// Real-time order.
    RealTime,
}

/// An anomaly found in a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anomaly {
    /// Its kind.
    pub kind: AnomalyKind,
    /// Which orders it needs.
    pub order: Order,
    /// The transactions involved, by index in the history. A cycle lists them in cycle order.
    pub transactions: Vec<u32>,
    /// What happened, in words.
    pub sentence: String,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = match self.order {
            Order::Data => "",
            Order::Process => "-process",
            Order::RealTime => "-realtime",
        };
        write!(f, "{}{order}: {}", self.kind, self.sentence)
    }
}

/// An anomaly with the clauses of its sentence: one for each step of a cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(super) anomaly: Anomaly,
    pub(super) clauses: Vec<String>,
}

impl Finding {
    pub(super) fn new(kind: AnomalyKind, order: Order, transactions: Vec<u32>, clauses: Vec<String>) -> Self {
        Self { anomaly: Anomaly { kind, order, transactions, sentence: clauses.join("; ") }, clauses }
    }
}

/// The anomalies found in a history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// One anomaly per kind, order and cycle of transactions, the most severe first.
    pub anomalies: Vec<Anomaly>,
}

impl Report {
    pub(super) fn of(findings: &[Finding]) -> Self {
        let mut report = Self { anomalies: findings.iter().map(|finding| finding.anomaly.clone()).collect() };
        report.sort();
        report
    }

    /// Sorts the anomalies, the most severe first.
    pub(super) fn sort(&mut self) {
        self.anomalies.sort_by_key(|anomaly| (anomaly.order, anomaly.kind));
    }

    /// Whether the report has no anomaly of a kind that a level forbids. That does not prove every level.
    pub(super) fn satisfies(&self, level: IsolationLevel) -> bool {
        self.first_forbidden_by(level).is_none()
    }

    /// The most severe anomaly that a level forbids.
    pub(super) fn first_forbidden_by(&self, level: IsolationLevel) -> Option<&Anomaly> {
        self.anomalies.iter().find(|anomaly| level.forbids(anomaly.kind, anomaly.order))
    }
}
