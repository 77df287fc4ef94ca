//! A file that vanishes, as after a repair of the file system or an operator's clean-up.

use std::fmt::{self, Write as _};
use std::rc::Rc;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::tap::Sight;
use crate::world::World;

/// The node loses power, and comes back without one of its files or folders. Each is equally likely.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LostFile {
    /// The node.
    pub node: NodeId,
}

impl LostFile {
    /// The fault for a node.
    pub fn new(node: NodeId) -> Self {
        Self { node }
    }

    pub(super) fn planned(node: NodeId, _: &dyn Parameters) -> Self {
        Self::new(node)
    }

    /// Skips a node that is already down: another fault owns its restart.
    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        if !world.is_up(self.node) {
            return Injected::Nothing;
        }
        world.crash(self.node);
        let state = &mut *world.kernel().state.borrow_mut();
        if let Some(path) = state.disks[self.node.slot()].lose_file() {
            state.trace(|_, line| write!(line, "{} loses /{path}", self.node));
            state.show(|_| Sight::DiskTrouble { node: self.node.into(), what: "loses", path: &path });
        }
        Injected::Crash(self.node)
    }

    /// The path that the latest such fault took from the node. `None` if its disk was empty.
    pub fn path<M>(&self, world: &World<M>) -> Option<Rc<str>> {
        world.kernel().state.borrow().disks[self.node.slot()].lost_file.clone()
    }
}

impl fmt::Display for LostFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "crash {} and lose a file", self.node)
    }
}
