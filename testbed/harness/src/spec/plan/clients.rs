//! The clients that a fault strikes. [`Target`](super::Target) is released, so it can name only nodes.

use std::fmt;

use contract::ClientId;
use serde::{Deserialize, Serialize};

use super::{Kind, Scope};

/// A client that a fault strikes. Roles are resolved when it strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ClientTarget {
    /// This client.
    Client(ClientId),
    /// A random client that the fault does not otherwise name.
    Random,
    /// A client that holds a lock of the workload `lock`.
    LockHolder,
    /// All clients that the fault does not otherwise name.
    Rest,
}

/// A fault's clients: one list for each group of a partition, and a single list for any other fault.
pub type ClientGroups = Vec<Vec<ClientTarget>>;

impl ClientTarget {
    /// Every target but single clients, with its name.
    pub const ROLES: [(&'static str, Self); 3] =
        [("@client", Self::Random), ("@lock-holder", Self::LockHolder), ("@clients", Self::Rest)];
}

impl fmt::Display for ClientTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(client) => client.fmt(f),
            role => {
                let named = Self::ROLES.iter().find(|(_, known)| known == role);
                f.write_str(named.expect("ClientTarget::ROLES should list every role").0)
            }
        }
    }
}

impl Kind {
    /// Whether the kind can strike a client. Clients have links and can pause, but have no disk and never restart.
    pub fn strikes_clients(self) -> bool {
        self == Self::Pause || self.info().scope != Scope::Nodes
    }
}
