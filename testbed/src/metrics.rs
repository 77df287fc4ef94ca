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
    /// A smaller difference does not matter, however large its share is.
    pub(crate) floor: f64,
    precondition: Option<Precondition>,
    why_unranked: Option<&'static str>,
}

/// What a run needs for a metric to mean something.
#[derive(Clone, Copy, Debug)]
struct Precondition {
    about: &'static str,
    holds: fn(&Measurements) -> bool,
}

const LEADER: Precondition =
    Precondition { about: "a protocol that elects a leader", holds: Measurements::had_leader };

const TRUE_SIZES: Precondition = Precondition {
    about: "the true size of each message, from the protocol's `wire_size`",
    holds: |run| !run.has_false_sizes(),
};

/// Until then, an engine only appends to its log.
const FULL_MEMTABLE: Precondition = Precondition {
    about: "more writes than the memtable holds",
    holds: |run| {
        let spec = run.spec();
        value(run, "data-bytes-written") / f64::from(spec.world.nodes) >= spec.engine.memtable_bytes as f64
    },
};

/// With less, an engine's files are mostly its preallocated log.
const ENOUGH_DATA: Precondition = Precondition {
    about: "1 MiB of data, and twice what the memtable holds",
    holds: |run| value(run, "data-bytes") >= (2 * run.spec().engine.memtable_bytes).max(1 << 20) as f64,
};

const PAGE_CACHE: Precondition = Precondition {
    about: "a limit on `disk.page-cache`",
    holds: |run| run.spec().settings.page_cache.is_some(),
};

/// A measure's value. A run may end during an outage, so what is still under way counts too.
fn value(run: &Measurements, measure: &str) -> f64 {
    let known = |measure| run.value(measure).expect("a metric should be made of known measures");
    match measure {
        "latency-p50-ms" => run.service_percentile(50),
        "latency-p99-ms" => run.service_percentile(99),
        "response-p50-ms" => run.response_percentile(50),
        "response-p99-ms" => run.response_percentile(99),
        "elections" if known("leaders") == 0.0 => known(measure) + 1.0,
        _ => known(measure),
    }
}

const fn cost(
    name: &'static str,
    unit: &'static str,
    measure: &'static str,
    per: &'static [&'static str],
) -> Metric {
    Metric { name, unit, is_gain: false, measure, per, floor: 0.0, precondition: None, why_unranked: None }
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
    cost("dropped", "%", "dropped", &["offered"]).above(1.0),
    cost("service p50", "ms", "latency-p50-ms", &[]),
    cost("service p99", "ms", "latency-p99-ms", &[]),
    cost("longest outage", "ms", "longest-unavailable-ms", &[]).above(20.0),
    cost("total outage", "ms", "unavailable-ms", &[]).above(20.0),
    cost("elections", "", "elections", &[]).above(0.5).needing(LEADER),
    cost("longest without leader", "ms", "longest-leaderless-ms", &[])
        .above(20.0)
        .needing(LEADER)
        .unranked("a leader that is cut off counts until it steps down"),
    cost("catch-up", "ms", "catch-up-ms", &[]).above(2.0),
    cost("messages per operation", "", "peer-messages", OPERATION),
    cost("bytes per operation", "", "peer-bytes", OPERATION).needing(TRUE_SIZES),
    cost("fsyncs per operation", "", "disk-flushes", OPERATION).above(0.02),
    cost("write amplification", "", "write-amplification", &[]).needing(FULL_MEMTABLE),
    cost("read amplification", "", "read-amplification", &[]).above(0.02),
    cost("space amplification", "", "space-amplification", &[]).needing(ENOUGH_DATA),
    cost("seeks per operation", "", "seeks", OPERATION).above(0.02),
    gain("engine cache hits", "%", "engine-cache-hits", &["engine-cache-hits", "engine-cache-misses"])
        .above(1.0),
    gain("page cache hits", "%", "page-cache-hits", &["page-cache-hits", "disk-reads"])
        .above(1.0)
        .needing(PAGE_CACHE),
    cost("write stalls", "", "write-stalls", &[]).above(0.5),
    cost("aborts per commit", "", "aborted", COMMIT).above(0.005),
    cost("requests per commit", "", "requests", COMMIT),
    cost("locks met per commit", "", "locks-met", COMMIT).above(0.005),
    cost("under-replicated groups", "", "under-replicated", &[]).above(0.5),
];

impl Metric {
    const fn above(self, floor: f64) -> Self {
        Self { floor, ..self }
    }

    const fn needing(self, precondition: Precondition) -> Self {
        Self { precondition: Some(precondition), ..self }
    }

    const fn unranked(self, why: &'static str) -> Self {
        Self { why_unranked: Some(why), ..self }
    }

    /// The reason why no variant is best in it. `None` for a metric that ranks.
    pub fn why_unranked(&self) -> Option<&'static str> {
        self.why_unranked
    }

    /// Its value for a run. It is not finite if the run has none, or lacks what the metric [needs](Self::needs).
    pub fn of(&self, run: &Measurements) -> f64 {
        if self.precondition.is_some_and(|precondition| !(precondition.holds)(run)) {
            return f64::NAN;
        }
        let divisor = if self.per.is_empty() { 1.0 } else { self.per.iter().map(|it| value(run, it)).sum() };
        value(run, self.measure) / divisor * if self.unit == "%" { 100.0 } else { 1.0 }
    }

    /// What a run needs for the metric to mean something.
    pub fn needs(&self) -> Option<&'static str> {
        self.precondition.map(|precondition| precondition.about)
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
