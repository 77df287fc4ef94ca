//! The invariants that a replica checks against other replicas' messages.

use std::fmt;

/// An invariant that holds while every replica follows the protocol and every disk keeps its durable writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Law {
    /// At most one leader is acknowledged in an epoch.
    EpochUniqueness,
    /// A delivered transaction is in the history of every later leader (agreement).
    Agreement,
    /// A leader's transactions come in its order, without a gap (primary order).
    PrimaryOrder,
    /// Learners acknowledge only messages that this leader sent (integrity).
    Integrity,
}

impl Law {
    /// The invariant's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::EpochUniqueness => "epoch uniqueness",
            Self::Agreement => "agreement",
            Self::PrimaryOrder => "primary order",
            Self::Integrity => "integrity",
        }
    }
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
