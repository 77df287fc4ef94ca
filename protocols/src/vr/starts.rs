//! The crash vectors of Michael, Ports, Sharma and Szekeres, *Recovering Shared Objects Without Stable Storage* (DISC
//! 2017), §4.
//!
//! A crashed replica forgets the messages that it sent. The paper's recovery restores the operations that it
//! *acknowledged*, but its view change messages may still be in flight. Suppose it sends its log for view 2, crashes,
//! recovers in view 1 and acknowledges an operation there. If the primary of view 2 counts the old message, it starts
//! without that operation.
//!
//! So every replica tracks each node's start count, and sends this vector in view change and recovery messages. A
//! message counts only if no member of the quorum knows that its sender has since restarted. A recovering replica
//! announces its restart to a quorum before it rejoins. So some member of any other quorum knows of the restart, or
//! answered the recovery from the later view.

use std::sync::Arc;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use crate::node_map::NodeMap;

/// A crash vector: the highest known start count of each node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Starts(
    // A view change sends the vector from every member to every other, so the messages share it.
    Arc<NodeMap<u64>>,
);

impl Starts {
    /// A node's start count.
    pub fn of(&self, node: NodeId) -> u64 {
        self.0.get(node).copied().unwrap_or(0)
    }

    /// Raises a node's start count to at least `starts`.
    pub(super) fn learn(&mut self, node: NodeId, starts: u64) {
        // Copy a shared vector only if it changes.
        if self.0.get(node).is_none_or(|known| *known < starts) {
            Arc::make_mut(&mut self.0).insert(node, starts);
        }
    }

    /// Merges another vector.
    pub(super) fn merge(&mut self, other: &Self) {
        // The members' vectors soon agree, and comparing them needs no search for each node.
        if self == other {
            return;
        }
        for (node, starts) in other.0.iter() {
            self.learn(node, *starts);
        }
    }

    pub(super) fn wire_size(&self) -> usize {
        1 + 10 * self.0.len()
    }
}
