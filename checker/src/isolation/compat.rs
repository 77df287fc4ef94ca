//! The exhaustive [`Level`], and the functions that take or return it.
//!
//! Programs may match on `Level`, so it can never gain a variant. The checker itself uses [`IsolationLevel`], and each
//! function here converts and delegates.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::anomaly::{Anomaly, AnomalyKind, Order, Report};
use super::decide::Decision;
use super::level::IsolationLevel;

/// One of eight isolation levels. Where one level includes another, the weaker comes first.
///
/// This list is closed. New levels are added only to [`IsolationLevel`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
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

impl From<Level> for IsolationLevel {
    fn from(level: Level) -> Self {
        match level {
            Level::ReadUncommitted => Self::ReadUncommitted,
            Level::ReadCommitted => Self::ReadCommitted,
            Level::SnapshotIsolation => Self::SnapshotIsolation,
            Level::StrongSessionSnapshotIsolation => Self::StrongSessionSnapshotIsolation,
            Level::StrongSnapshotIsolation => Self::StrongSnapshotIsolation,
            Level::RepeatableRead => Self::RepeatableRead,
            Level::Serializable => Self::Serializable,
            Level::StrictSerializable => Self::StrictSerializable,
        }
    }
}

impl Level {
    /// All levels.
    pub const ALL: [Self; 8] = [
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
        IsolationLevel::from(self).name()
    }

    /// Looks up a level by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.name() == name)
    }

    /// Whether it excludes such an anomaly.
    #[must_use]
    pub fn forbids(self, kind: AnomalyKind, order: Order) -> bool {
        IsolationLevel::from(self).forbids(kind, order)
    }

    /// Whether it forbids every anomaly that `other` forbids.
    #[must_use]
    pub fn includes(self, other: Self) -> bool {
        IsolationLevel::from(self).includes(other.into())
    }

    /// Those of `levels` that this enum can name, weakest first.
    pub(super) fn among(levels: &[IsolationLevel]) -> Vec<Self> {
        Self::ALL.into_iter().filter(|level| levels.contains(&(*level).into())).collect()
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&IsolationLevel::from(*self), f)
    }
}

impl Report {
    /// Whether the report has no anomaly that a level forbids.
    #[must_use]
    pub fn holds(&self, level: Level) -> bool {
        self.satisfies(level.into())
    }

    /// The levels that hold and are not implied by another level that holds.
    #[must_use]
    pub fn strongest(&self) -> Vec<Level> {
        let holding = Level::ALL.into_iter().filter(|level| self.holds(*level));
        let is_included = |level: Level| holding.clone().any(|other| other != level && other.includes(level));
        holding.clone().filter(|level| !is_included(*level)).collect()
    }

    /// The most severe anomaly that a level forbids.
    #[must_use]
    pub fn first_against(&self, level: Level) -> Option<&Anomaly> {
        self.first_forbidden_by(level.into())
    }
}

impl Decision {
    /// [`Decision::satisfies`] for a [`Level`].
    #[must_use]
    pub fn holds(&self, level: Level) -> Option<bool> {
        self.satisfies(level.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each enum derives its serialised names from its own variants, so a wrong arm of the conversion shows there.
    #[test]
    fn converting_to_isolation_level_preserves_names_ordering_and_the_default() {
        for level in Level::ALL {
            let converted = IsolationLevel::from(level);
            assert_eq!(serde_json::json!(converted), serde_json::json!(level));
            assert_eq!(IsolationLevel::named(level.name()), Some(converted));
            assert_eq!(Level::among(&[converted]), [level]);
        }
        assert!(
            Level::ALL.map(IsolationLevel::from).is_sorted(),
            "converting Level to IsolationLevel should preserve the levels' order"
        );
        assert_eq!(IsolationLevel::from(Level::default()), IsolationLevel::default());
    }

    #[test]
    fn undecided_isolation_level_is_neither_satisfied_nor_violated() {
        let decision = Decision { undecided: vec![Level::Serializable], ..Decision::default() };
        assert_eq!(decision.satisfies(IsolationLevel::Serializable), None);
        assert_eq!(decision.satisfies(IsolationLevel::ReadCommitted), Some(true));
    }
}
