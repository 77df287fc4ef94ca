//! A paused client, such as a lock holder in a long garbage collection.

use std::fmt;

use contract::ClientId;
use serde::{Deserialize, Serialize};

use super::{Injected, UndoAction};
use crate::digest::content_hash;
use crate::world::World;

/// A [`Pause`](super::Pause) of a client. Its clock keeps running, because that clock times the history.
///
/// It does nothing on a shared [machine](crate::config::Machine), where all clients are one process.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClientPause {
    /// The client.
    pub client: ClientId,
}

impl ClientPause {
    /// The fault for a client.
    pub fn new(client: ClientId) -> Self {
        Self { client }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let state = &mut *world.kernel().state.borrow_mut();
        // The position of this fault in `Fault` moves as the table grows, so the digest must not depend on it.
        state.fault_event(content_hash(self), || self.to_string());
        let client = state.index(self.client.into());
        match state.machine.is_none().then(|| state.pause(client, false)).flatten() {
            Some(paused) => state.faults.begin(|_| UndoAction::Resume(paused)).0,
            None => Injected::Nothing,
        }
    }
}

impl fmt::Display for ClientPause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pause {}", self.client)
    }
}
