//! A symmetric partition: see [`World::partition`].

use std::fmt;

use serde::{Deserialize, Serialize};

use super::parameters::{Parameters, Setting, Struck, Word};
use super::{Cut, Fault, Injected};
use crate::config::{Groups, Links};
use crate::network::blocks::Blocking;
use crate::world::World;

/// Nodes of different groups cannot talk to each other.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Partition {
    /// The groups. Nodes in none of them, and all clients, reach everyone.
    pub groups: Groups,
}

impl Partition {
    /// Builds a `Partition` for groups that drop messages in flight, and a [`Cut`] otherwise.
    pub(super) fn planned(struck: Struck, with: &dyn Parameters) -> Fault {
        let blocking = match with.setting(Setting::InFlight) {
            Word::Hold => Blocking::HoldInFlight,
            _ => Blocking::Drop,
        };
        match struck {
            Struck::Groups(groups) if blocking == Blocking::Drop => Self { groups }.into(),
            Struck::Groups(groups) => Cut { links: Links::between_groups(&groups), blocking }.into(),
            Struck::Shape(links) => Cut { links, blocking }.into(),
            other => unreachable!(
                "a partition's target must be `Struck::Groups` or `Struck::Shape`, but is {other:?}"
            ),
        }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        Injected::Partition(world.partition(&self.groups))
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "partition {}", NodeGroupsDisplay(&self.groups))
    }
}

/// Groups as a trace prints them: `n1 n2 | n3`.
pub(crate) struct NodeGroupsDisplay<'a>(pub(crate) &'a Groups);

impl fmt::Display for NodeGroupsDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, group) in self.0.iter().enumerate() {
            f.write_str(if at > 0 { " | " } else { "" })?;
            for (at, node) in group.iter().enumerate() {
                write!(f, "{}{node}", if at > 0 { " " } else { "" })?;
            }
        }
        Ok(())
    }
}
