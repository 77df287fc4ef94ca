//! A clock that jumps.

use std::fmt;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::{Parameters, Setting, Word};
use crate::world::World;

/// A node's clock jumps. Timers measure elapsed time and are unaffected. The jump is never undone.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClockJump {
    /// The node.
    pub node: NodeId,
    /// How far forward, in nanoseconds; below 0: back.
    pub by_ns: i64,
}

impl ClockJump {
    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        let ahead =
            i64::try_from(with.by().as_nanos()).expect("a clock jump must fit in an i64 of nanoseconds");
        Self { node, by_ns: if with.setting(Setting::Way) == Word::Back { -ahead } else { ahead } }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let state = &mut *world.kernel().state.borrow_mut();
        let (node, now) = (state.index(self.node.into()), state.now);
        let endpoint = &mut state.endpoints[node as usize];
        endpoint.clock.jump(now, self.by_ns);
        if let Some(waker) = endpoint.jump_waker.take() {
            waker.wake();
        }
        Injected::Nothing
    }
}

impl fmt::Display for ClockJump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "jump {}'s clock by {} ns", self.node, self.by_ns)
    }
}
