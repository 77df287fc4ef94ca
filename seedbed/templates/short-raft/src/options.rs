//! The protocol's options. A scenario gives them as `cluster.options`.

use std::ops::RangeInclusive;
use std::time::Duration;

use seedbed::contract::ProtocolOptions;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Options {
    /// The shortest silence after which a follower stands for election.
    timeout_ms: u32,
}

impl Options {
    pub(crate) fn election_timeout(&self) -> RangeInclusive<Duration> {
        let shortest = Duration::from_millis(self.timeout_ms.into());
        shortest..=2 * shortest
    }
}

impl Default for Options {
    fn default() -> Self {
        Self { timeout_ms: 150 }
    }
}

/// With the last two methods, `cluster.suspect-after` gives this protocol the same timeout as those that it is compared with.
impl ProtocolOptions for Options {
    fn check(&self) -> Result<(), String> {
        if self.timeout_ms == 0 { Err("timeout-ms: give at least 1".to_owned()) } else { Ok(()) }
    }

    fn suspicion(&self) -> Option<RangeInclusive<Duration>> {
        Some(self.election_timeout())
    }

    fn suspecting_after(self, silence: Duration) -> Self {
        Self { timeout_ms: silence.as_millis().try_into().unwrap_or(u32::MAX) }
    }
}
