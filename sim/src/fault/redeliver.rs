//! Datagrams that arrive long after they were sent.

use std::fmt;
use std::time::Duration;

use contract::NodeId;
use rand::Rng;
use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::queue::QueuedEventKind;
use crate::rng::Purpose;
use crate::world::World;

/// Copies of earlier datagrams reach a node, whether or not the originals did. UDP bounds neither delay nor duplication
/// (RFC 8085, §3.3). It does nothing without [`WorldSettings::old_datagrams`](crate::config::WorldSettings::old_datagrams).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Redeliver {
    /// The receiver.
    pub node: NodeId,
    /// The share of the kept datagrams, in parts per million.
    pub ppm: u32,
    /// The time within which they arrive.
    pub by: Duration,
}

impl Redeliver {
    /// The fault for a share of a node's old datagrams, in parts per million.
    pub fn new(node: NodeId, ppm: u32, by: Duration) -> Self {
        Self { node, ppm, by }
    }

    pub(super) fn planned(node: NodeId, with: &dyn Parameters) -> Self {
        Self::new(node, with.ppm(), with.by())
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let state = &mut *world.kernel().state.borrow_mut();
        let (to, now) = (state.index(self.node.into()), state.now);
        let mut draws = state.faults.keys.stream(Purpose::new("redeliver"), now.0 ^ u64::from(to));
        let is_chosen = || draws.random_range(0..1_000_000) < self.ppm;
        for ticket in state.old_datagrams.as_mut().map(|old| old.take(to, is_chosen)).unwrap_or_default() {
            state.stats.messages_duplicated += 1;
            let arrival = now + draws.random_range(Duration::ZERO..=self.by);
            state.queue.push(arrival, draws.random(), QueuedEventKind::Message, ticket);
        }
        Injected::Nothing
    }
}

impl<M> World<M> {
    /// Limits [`WorldSettings::old_datagrams`](crate::config::WorldSettings::old_datagrams) to those that nodes send.
    /// An old request acts as a retry, which not every protocol tolerates.
    pub fn exclude_old_requests(&self) {
        if let Some(old) = &mut self.kernel().state.borrow_mut().old_datagrams {
            old.includes_clients = false;
        }
    }
}

impl fmt::Display for Redeliver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "redeliver {} ppm of old datagrams to {} within {:?}", self.ppm, self.node, self.by)
    }
}
