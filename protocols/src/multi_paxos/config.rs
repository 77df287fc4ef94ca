//! Memberships, and where in the log each came into force.

use std::fmt;

use contract::{Entry, Index, Membership, Payload, WireSize};
use serde::{Deserialize, Serialize};

/// A membership and the slot that decided it. It governs all later slots.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The slot in which it was decided, or 0 for the founders.
    pub since: Index,
    /// The membership.
    pub members: Membership,
}

impl Config {
    pub(super) fn founding(members: Membership) -> Self {
        Self { since: Index::ZERO, members }
    }

    /// Applies a decided entry.
    pub(super) fn apply(&mut self, entry: &Entry) {
        if let Payload::Membership(members) = &entry.payload {
            assert!(entry.mark.index > self.since, "memberships must be applied in slot order");
            *self = Self { since: entry.mark.index, members: members.clone() };
        }
    }
}

impl WireSize for Config {
    fn wire_size(&self) -> usize {
        8 + self.members.wire_size()
    }
}

impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} since {}", self.members, self.since)
    }
}
