//! A machine that all nodes and clients share.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Latency;

/// The cores and costs of a [shared machine](super::WorldSettings::machine).
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub struct Machine {
    /// How many threads run at once.
    pub cores: u16,
    /// The delay until a core that has gone to sleep runs again.
    pub wake_up: Latency,
    /// CPU time whenever a thread gets a core.
    pub per_switch: Duration,
    /// CPU time to send a packet and to receive it. The sender pays for both.
    pub per_packet: Duration,
    /// CPU time for each call of [`Env::computed`](contract::Env::computed). A server makes one for each entry or read.
    pub per_entry: Duration,
    /// CPU time of a flush.
    pub per_flush: Duration,
    /// CPU time for each KiB that is written to a file, or allocated. Removing it costs a quarter.
    pub per_file_kib: Duration,
    /// The disk's time for each KiB that is flushed.
    pub per_flushed_kib: Duration,
    /// All CPU times vary together, in spells. Their factor is log-normal, with the median 1 and this 99th percentile.
    pub slowdown: f64,
}

impl Machine {
    /// The highest of each cost.
    pub const COST_MAX: Duration = Duration::from_secs(1);
    /// The highest slowdown.
    pub const SLOWDOWN_MAX: f64 = 100.0;

    /// A machine on which nothing takes time.
    pub const fn new(cores: u16) -> Self {
        Self {
            cores,
            wake_up: Latency::Constant(Duration::ZERO),
            per_switch: Duration::ZERO,
            per_packet: Duration::ZERO,
            per_entry: Duration::ZERO,
            per_flush: Duration::ZERO,
            per_file_kib: Duration::ZERO,
            per_flushed_kib: Duration::ZERO,
            slowdown: 1.0,
        }
    }

    /// Whether it has a core, and all else is within its limits.
    pub fn is_valid(&self) -> bool {
        let Self { per_switch, per_packet, per_entry, per_flush, per_file_kib, per_flushed_kib, .. } = *self;
        let costs = [per_switch, per_packet, per_entry, per_flush, per_file_kib, per_flushed_kib];
        let wakes = match self.wake_up {
            Latency::Uniform { min, max } => min <= max,
            Latency::LogNormal { median, p99 } => !median.is_zero() && median <= p99,
            _ => true,
        };
        self.cores > 0
            && wakes
            && costs.iter().all(|cost| *cost <= Self::COST_MAX)
            && (1.0..=Self::SLOWDOWN_MAX).contains(&self.slowdown)
    }
}
