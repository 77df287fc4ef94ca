//! Links with limited bandwidth.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::{Measure, Parameters};
use crate::config::{Bandwidth, Links};
use crate::network::disturb::LinkDisturbance;
use crate::world::World;

/// Messages over some links leave one after the other, and wait in a queue that overflows.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Throttle {
    /// The affected links.
    pub links: Links,
    /// The bandwidth limit.
    pub bandwidth: Bandwidth,
}

impl Throttle {
    pub(super) fn planned(links: Links, with: &dyn Parameters) -> Self {
        let bytes_per_second = with.whole(Measure::Bandwidth).max(1);
        Self { links, bandwidth: Bandwidth { bytes_per_second, queue_bytes: with.whole(Measure::Queue) } }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disturb(
            &self.links,
            LinkDisturbance { bandwidth: Some(self.bandwidth), ..LinkDisturbance::default() },
        )
    }
}

impl fmt::Display for Throttle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Bandwidth { bytes_per_second, queue_bytes } = self.bandwidth;
        write!(f, "throttle to {bytes_per_second} B/s, queue {queue_bytes} B, over {}", self.links)
    }
}
