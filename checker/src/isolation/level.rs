//! The isolation levels, and the anomalies that each forbids.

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
    /// Serializable in real-time order. This is the default level, as linearizability is for a register.
    #[default]
    StrictSerializable,
}

impl IsolationLevel {
    /// All levels. Later releases may add more.
    pub const ALL: &'static [Self] = &[
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::SnapshotIsolation,
        Self::StrongSessionSnapshotIsolation,
        Self::StrongSnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::StrictSerializable,
    ];

    /// Its name on command lines and in files.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Self::RepeatableRead => "repeatable-read",
            Self::Serializable => "serializable",
            Self::StrictSerializable => "strict-serializable",
        }
    }

    /// Looks up a level by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|level| level.name() == name)
    }

    /// Whether it excludes such an anomaly.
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
    fn order(self) -> Order {
        match self {
            Self::ReadUncommitted
            | Self::ReadCommitted
            | Self::SnapshotIsolation
            | Self::RepeatableRead
            | Self::Serializable => Order::Data,
            Self::StrongSessionSnapshotIsolation => Order::Process,
            Self::StrongSnapshotIsolation | Self::StrictSerializable => Order::RealTime,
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
            Kind::Internal | Kind::LostUpdate | Kind::GSingle | Kind::GNonadjacent => {
                self >= Self::SnapshotIsolation
            }
            Kind::G2Item => self >= Self::RepeatableRead,
        }
    }
}

impl fmt::Display for IsolationLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name().replace('-', " "))
    }
}
