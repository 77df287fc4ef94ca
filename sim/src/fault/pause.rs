//! A paused node, as in a garbage collection or a virtual machine's migration.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::parameters::{Parameters, Setting, Word};
use super::{Injected, UndoAction};
use crate::world::World;

/// The node's events wait until it resumes. Its disk requests continue.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Pause {
    /// The node.
    pub node: NodeId,
    /// Whether the clock stops too, as in a suspended virtual machine. If so, the pause postpones timers. Otherwise all
    /// overdue timers fire when it ends.
    pub clock_stops: bool,
}

impl Pause {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self { node, clock_stops: with.setting(Setting::Clock) == Word::Stops }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let state = &mut *world.kernel().state.borrow_mut();
        let node = state.index(self.node.into());
        match state.pause(node, self.clock_stops) {
            Some(paused) => state.faults.begin(|_| UndoAction::Resume(paused)).0,
            None => Injected::Nothing,
        }
    }
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.clock_stops { ", and its clock" } else { "" };
        write!(f, "pause {}{how}", self.node)
    }
}
