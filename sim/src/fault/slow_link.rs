//! Slow links.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Injected;
use super::parameters::Parameters;
use crate::config::Links;
use crate::latency::nanos;
use crate::network::disturb::LinkDisturbance;
use crate::world::World;

/// Messages over some links take longer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SlowLink {
    /// The affected links.
    pub links: Links,
    /// The latency factor, in thousandths.
    pub permille: u32,
    /// The extra latency.
    pub extra: Duration,
}

impl SlowLink {
    pub(super) fn planned(links: Links, with: &dyn Parameters) -> Self {
        Self { links, permille: with.permille(), extra: with.by() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        world.disturb(
            &self.links,
            LinkDisturbance {
                latency_permille: self.permille,
                latency_extra: nanos(self.extra),
                ..LinkDisturbance::default()
            },
        )
    }
}

impl fmt::Display for SlowLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slow {} permille and {:?} over {}", self.permille, self.extra, self.links)
    }
}
