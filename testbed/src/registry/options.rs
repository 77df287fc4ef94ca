//! What scenarios and comparisons know about a protocol's options, without their type.

use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::{Map, Value};

/// Options by their names.
pub(crate) type OptionTable = Map<String, Value>;

/// The functions of one protocol. Their arguments must be valid options.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OptionReader {
    /// The given options, and the defaults of all others.
    pub(crate) completed: fn(&Value) -> OptionTable,
    /// See [`contract::ProtocolOptions::suspicion`].
    pub(crate) suspicion: fn(&Value) -> Option<RangeInclusive<Duration>>,
    /// The options that stand for `cluster.suspect-after`.
    pub(crate) suspecting_after: fn(Duration) -> OptionTable,
}

impl OptionReader {
    /// For a system whose options only it can read.
    pub(super) const OPAQUE: Self =
        Self { completed: |_| Map::new(), suspicion: |_| None, suspecting_after: |_| Map::new() };
}
