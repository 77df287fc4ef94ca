//! The isolation levels, and the anomalies that each forbids.
//!
//! | Level | Guarantee |
//! |---|---|
//! | `strict-serializable` | transactions run one after the other, in real-time order |
//! | `serializable`, `repeatable-read` | transactions run one after the other, in any order |
//! | `snapshot-isolation` | each transaction reads one snapshot, and concurrent transactions write different keys |
//! | `causal` | a transaction sees its client's earlier transactions, those that it reads from, and all that they saw |
//! | `causal-cerone` | like `causal`, but ignores each client's own order |
//! | `read-atomic` | a transaction sees all of another transaction's writes, or none |
//! | `monotonic-atomic-view` | once transaction A has read from B, A's later reads see all of B's writes |
//! | `read-committed` | reads see only committed writes, and write-write and write-read dependencies form no cycle |
//! | `read-uncommitted` | writes are ordered |
//!
//! Adya's names for these levels work too, such as `PL-3`. Other levels, such as `cursor-stability`, are not
//! implemented.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::anomaly::{AnomalyKind, Order};

/// An isolation level. Where one level includes another, the weaker comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum IsolationLevel {
    /// Adya's PL-1: writes are ordered.
    ReadUncommitted,
    /// PL-2: reads see only committed writes.
    ReadCommitted,
    /// Read committed, with a commit order that keeps each process's order.
    StrongSessionReadCommitted,
    /// Read committed, with a commit order that keeps real-time order.
    StrongReadCommitted,
    /// Once a transaction has read from another, its later reads see all writes of that one.
    MonotonicAtomicView,
    /// A transaction sees all writes of another, or none.
    ReadAtomic,
    /// Read atomic, and a transaction sees all that the transactions it sees saw. Process order does not count.
    CausalCerone,
    /// Like `CausalCerone`, and a transaction sees the earlier ones of its process.
    Causal,
    /// PL-SI, generalised: reads are of one snapshot, perhaps an old one, and no update is lost.
    SnapshotIsolation,
    /// Snapshot isolation with snapshots no older than the process's last transaction.
    StrongSessionSnapshotIsolation,
    /// Snapshot isolation with snapshots no older than the transaction.
    StrongSnapshotIsolation,
    /// PL-2.99. Without predicate reads it equals serializability.
    RepeatableRead,
    /// PL-3: as if one transaction ran after the other.
    Serializable,
    /// Serializable in an order that keeps each process's order.
    StrongSessionSerializable,
    /// Serializable in real-time order. This is the default level, as linearizability is for a register.
    #[default]
    StrictSerializable,
}

impl IsolationLevel {
    /// All levels. Later releases may add more.
    pub const ALL: &'static [Self] = &[
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::StrongSessionReadCommitted,
        Self::StrongReadCommitted,
        Self::MonotonicAtomicView,
        Self::ReadAtomic,
        Self::CausalCerone,
        Self::Causal,
        Self::SnapshotIsolation,
        Self::StrongSessionSnapshotIsolation,
        Self::StrongSnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::StrongSessionSerializable,
        Self::StrictSerializable,
    ];

    /// The names of Elle's levels that are not implemented. They are from its `consistency_model.clj`.
    pub const NOT_IMPLEMENTED: &'static [&'static str] = &[
        "1SR",
        "consistent-view",
        "cursor-stability",
        "forward-consistent-view",
        "monotonic-snapshot-read",
        "monotonic-view",
        "parallel-snapshot-isolation",
        "PL-2+",
        "PL-2L",
        "PL-3U",
        "PL-CS",
        "PL-FCV",
        "PL-MSR",
        "PRAM",
        "prefix",
        "ROLA",
        "session-serializable",
        "strong-PL-1",
        "strong-read-uncommitted",
        "strong-session-PL-1",
        "strong-session-read-uncommitted",
        "update-atomic",
        "update-serializable",
        "view-serializable",
    ];

    /// Elle's other names for the levels, from the same file.
    const ALIASES: [(&'static str, Self); 10] = [
        ("conflict-serializable", Self::Serializable),
        ("PL-1", Self::ReadUncommitted),
        ("PL-2", Self::ReadCommitted),
        ("PL-2.99", Self::RepeatableRead),
        ("PL-3", Self::Serializable),
        ("PL-SI", Self::SnapshotIsolation),
        ("PL-SS", Self::StrictSerializable),
        ("strong-PL-2", Self::StrongReadCommitted),
        ("strong-serializable", Self::StrictSerializable),
        ("strong-session-PL-2", Self::StrongSessionReadCommitted),
    ];

    /// Its name on command lines and in files.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::StrongSessionReadCommitted => "strong-session-read-committed",
            Self::StrongReadCommitted => "strong-read-committed",
            Self::MonotonicAtomicView => "monotonic-atomic-view",
            Self::ReadAtomic => "read-atomic",
            Self::CausalCerone => "causal-cerone",
            Self::Causal => "causal",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Self::RepeatableRead => "repeatable-read",
            Self::Serializable => "serializable",
            Self::StrongSessionSerializable => "strong-session-serializable",
            Self::StrictSerializable => "strict-serializable",
        }
    }

    /// Looks up a level by its name, or by another that Elle has for it.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let alias = || Self::ALIASES.iter().find(|(alias, _)| *alias == name).map(|(_, level)| *level);
        Self::ALL.iter().copied().find(|level| level.name() == name).or_else(alias)
    }

    /// Whether it excludes every such anomaly. Monotonic atomic view, read atomic and the causal levels also exclude
    /// some cycles with one anti-dependency: [`Decision::violation`](super::Decision::violation) finds those.
    #[must_use]
    pub fn forbids(self, kind: AnomalyKind, order: Order) -> bool {
        self.forbids_in_data(kind) && order <= self.order()
    }

    /// Whether it forbids every anomaly that `other` forbids.
    #[must_use]
    pub fn includes(self, other: Self) -> bool {
        // Levels are declared from weak to strong, but the comparison alone is not enough. If `other` enforces process
        // order or real-time order, `self` must enforce that order too.
        self >= other && self.order() >= other.order()
    }

    /// The strongest order whose cycles it forbids.
    pub(crate) fn order(self) -> Order {
        match self {
            Self::ReadUncommitted
            | Self::ReadCommitted
            | Self::MonotonicAtomicView
            | Self::ReadAtomic
            | Self::CausalCerone
            | Self::SnapshotIsolation
            | Self::RepeatableRead
            | Self::Serializable => Order::Data,
            Self::StrongSessionReadCommitted
            | Self::Causal
            | Self::StrongSessionSnapshotIsolation
            | Self::StrongSessionSerializable => Order::Process,
            Self::StrongReadCommitted | Self::StrongSnapshotIsolation | Self::StrictSerializable => {
                Order::RealTime
            }
        }
    }

    fn forbids_in_data(self, kind: AnomalyKind) -> bool {
        use AnomalyKind as Kind;
        match kind {
            Kind::GarbageRead
            | Kind::DuplicateElements
            | Kind::IncompatibleOrder
            | Kind::DirtyUpdate
            | Kind::G0 => true,
            Kind::G1a | Kind::G1b | Kind::G1c => self >= Self::ReadCommitted,
            Kind::Internal => self >= Self::ReadAtomic,
            Kind::LostUpdate | Kind::GSingle | Kind::GNonadjacent => self >= Self::SnapshotIsolation,
            Kind::G2Item => self >= Self::RepeatableRead,
        }
    }
}

impl fmt::Display for IsolationLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name().replace('-', " "))
    }
}
