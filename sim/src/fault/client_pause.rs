//! A paused client, such as a lock holder in a long garbage collection.

use std::fmt;

use contract::ClientId;
use serde::{Deserialize, Serialize};

use super::{Injected, UndoAction};
use crate::digest::content_hash;
use crate::world::World;

/// A [`Pause`](super::Pause) of a client. It does nothing on a shared [machine](crate::config::Machine), where all
/// clients are one process.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClientPause {
    /// The client.
    pub client: ClientId,
    /// Whether its clock stops too.
    pub clock_stops: bool,
}

impl ClientPause {
    /// The fault for a client.
    pub fn new(client: ClientId, clock_stops: bool) -> Self {
        Self { client, clock_stops }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let state = &mut *world.kernel().state.borrow_mut();
        // The position of this fault in `Fault` moves as the table grows, so the digest must not depend on it.
        state.fault_event(content_hash(self), || self.to_string());
        let client = state.index(self.client.into());
        match state.machine.is_none().then(|| state.pause(client, self.clock_stops)).flatten() {
            Some(paused) => state.faults.begin(|_| UndoAction::Resume(paused)).0,
            None => Injected::Nothing,
        }
    }
}

impl fmt::Display for ClientPause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.clock_stops { ", and its clock" } else { "" };
        write!(f, "pause {}{how}", self.client)
    }
}
