//! A disk that goes back in time, as when an operator restores a backup or a virtual machine's snapshot.

use std::fmt::{self, Write as _};

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::parameters::Parameters;
use super::{Injected, UndoAction};
use crate::crash_states::Image;
use crate::world::World;

/// The node's disk is copied when the fault begins. When it ends, the node loses power and restarts on that copy.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rollback {
    /// The node.
    pub node: NodeId,
}

impl Rollback {
    /// The fault for a node.
    pub fn new(node: NodeId) -> Self {
        Self { node }
    }

    pub(super) fn planned(node: NodeId, _: &dyn Parameters) -> Self {
        Self::new(node)
    }

    /// The copy is a snapshot of the device, so it holds what a power loss would leave.
    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let backup = world.image_after_crash(self.node, 0);
        world.kernel().state.borrow_mut().faults.begin(|_| UndoAction::Restore(self.node, backup)).0
    }
}

impl<M> World<M> {
    /// Puts a backup in place. Returns the node if it was up, and is now restarted.
    pub(super) fn restore(&self, node: NodeId, backup: Image) -> Option<NodeId> {
        let was_up = self.is_up(node);
        self.crash(node);
        let state = &mut *self.kernel().state.borrow_mut();
        // The disk of a killed process still completes its requests, which refer to the present files.
        if !state.endpoints[node.slot()].powered {
            state.disks[node.slot()].tree = backup.tree;
            state.trace(|_, line| write!(line, "restore {node}"));
        }
        // A node that was down belongs to another fault, which restarts it.
        was_up.then(|| state.restart(node)).map(|()| node)
    }
}

impl fmt::Display for Rollback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "back up {}, to restore it later", self.node)
    }
}
