//! The metrics by which variants are compared. Each is a [measure](crate::measure) after the warm-up, or a quotient.

use run::Measurements;

/// A number by which variants are compared.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Metric {
    /// Its name.
    pub name: &'static str,
    /// Its unit. It may be empty.
    pub unit: &'static str,
    /// Whether more of it is better. For the others, less is better.
    pub is_gain: bool,
    measure: &'static str,
    /// The measures by whose sum it is divided.
    per: &'static [&'static str],
}

const fn cost(
    name: &'static str,
    unit: &'static str,
    measure: &'static str,
    per: &'static [&'static str],
) -> Metric {
    Metric { name, unit, is_gain: false, measure, per }
}

const fn gain(
    name: &'static str,
    unit: &'static str,
    measure: &'static str,
    per: &'static [&'static str],
) -> Metric {
    Metric { is_gain: true, ..cost(name, unit, measure, per) }
}

const OPERATION: &[&str] = &["answered"];
const COMMIT: &[&str] = &["committed"];

/// All metrics, the most telling first.
pub const METRICS: &[Metric] = &[
    gain("throughput", "op/s", "answered", &["seconds"]),
    cost("response p50", "ms", "response-p50-ms", &[]),
    cost("response p99", "ms", "response-p99-ms", &[]),
    cost("dropped", "%", "dropped", &["offered"]),
    cost("service p50", "ms", "latency-p50-ms", &[]),
    cost("service p99", "ms", "latency-p99-ms", &[]),
    cost("longest outage", "ms", "longest-unavailable-ms", &[]),
    cost("total outage", "ms", "unavailable-ms", &[]),
    cost("elections", "", "elections", &[]),
    cost("longest without leader", "ms", "longest-leaderless-ms", &[]),
    cost("catch-up", "ms", "catch-up-ms", &[]),
    cost("messages per operation", "", "peer-messages", OPERATION),
    cost("bytes per operation", "", "peer-bytes", OPERATION),
    cost("fsyncs per operation", "", "disk-flushes", OPERATION),
    cost("write amplification", "", "write-amplification", &[]),
    cost("read amplification", "", "read-amplification", &[]),
    cost("space amplification", "", "space-amplification", &[]),
    cost("seeks per operation", "", "seeks", OPERATION),
    gain("engine cache hits", "%", "engine-cache-hits", &["engine-cache-hits", "engine-cache-misses"]),
    gain("page cache hits", "%", "page-cache-hits", &["page-cache-hits", "disk-reads"]),
    cost("write stalls", "", "write-stalls", &[]),
    cost("aborts per commit", "", "aborted", COMMIT),
    cost("requests per commit", "", "requests", COMMIT),
    cost("locks met per commit", "", "locks-met", COMMIT),
    cost("under-replicated groups", "", "under-replicated", &[]),
];

impl Metric {
    /// Its value for a run. It is not finite if the run has none.
    pub fn of(&self, run: &Measurements) -> f64 {
        let value = |name: &&str| run.value(name).expect("a metric should be made of known measures");
        let divisor = if self.per.is_empty() { 1.0 } else { self.per.iter().map(value).sum() };
        value(&self.measure) / divisor * if self.unit == "%" { 100.0 } else { 1.0 }
    }

    /// Its name with its unit.
    pub fn label(&self) -> String {
        if self.unit.is_empty() { self.name.to_owned() } else { format!("{}, {}", self.name, self.unit) }
    }

    /// The place of a metric in [`METRICS`].
    pub fn index(name: &str) -> Option<usize> {
        METRICS.iter().position(|metric| metric.name == name)
    }
}
