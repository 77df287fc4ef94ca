//! How a key-value workload chooses its keys.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The choice of keys in a workload. The default chooses each key equally often, and starts with an empty store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct KeyAccess {
    /// Which keys are popular.
    pub distribution: KeyDistribution,
    /// Whether each `put` writes a new key.
    pub inserts: bool,
    /// The most keys in a scan. Without it, a scan lies between two random keys.
    pub scan_length: Option<u32>,
    /// The length of a first phase, in which the clients only write every key once.
    pub preload: Option<Duration>,
    /// Whether the preload is the run's [start-up](super::RunSpec::has_start_up), and so lasts as long as it needs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub starts_loaded: bool,
    /// For this many operations of all clients the data only grows, then for as many it only shrinks, and so on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tide: Option<NonZeroU32>,
    /// After this many writes, a key gives way to a new one. This also applies to transactions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writes_per_key: Option<NonZeroU32>,
}

/// The distributions of YCSB (Cooper and others, SoCC 2010).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum KeyDistribution {
    /// Each key is as likely as any other.
    #[default]
    Uniform,
    /// Zipf's law with the exponent 0.99. The popular keys are scattered.
    Zipfian,
    /// Zipf's law, with the newest key as the most popular.
    Latest,
}

impl KeyDistribution {
    /// Each distribution with its name in scenarios.
    pub const ALL: [(&str, Self); 3] =
        [("uniform", Self::Uniform), ("zipfian", Self::Zipfian), ("latest", Self::Latest)];
}
