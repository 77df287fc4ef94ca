//! Upper limits for the numbers and the nesting in a scenario.
//!
//! Larger values would exhaust memory or overflow time. Scenarios and replays are checked against these limits. The
//! schema and the documentation take them from here.

mod nesting;

use std::fmt::Write as _;
use std::sync::LazyLock;
use std::time::Duration;

use crate::plan::{Draw, Predicate};
use crate::spec::RunSpec;
use crate::units::{UnitError, parse_bytes, parse_duration};

pub use nesting::{NestingError, check_nesting};
pub(crate) use nesting::{TOML_DEPTH_MAX, check_value_nesting};

/// The deepest nesting that the crate `serde_json` reads.
pub(crate) const JSON_DEPTH_MAX: usize = 127;

/// The upper limit of one field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The field, by its path in a scenario.
    pub field: &'static str,
    /// The maximum, in scenario syntax.
    pub most: &'static str,
    /// The cost of a run at the maximum.
    pub takes: &'static str,
}

/// The fields that have a limit of their own.
pub const LIMITS: &[Limit] = &[
    limit("cluster.nodes", "1000", "400 MiB, and 3 CPU seconds for each simulated second of Raft"),
    limit("cluster.clients", "50000", "100 MiB"),
    limit("engine.memory", "\"1GiB\"", "as much memory as clients write"),
    limit("engine.memtable", "\"1GiB\"", "as much memory as clients write"),
    limit("engine.level", "\"1GiB\"", "none"),
    limit("engine.cache", "\"1GiB\"", "as much memory as clients write"),
    limit("transactions.shards", "1000", "see the limit on replicas"),
    limit("transactions.spares", "1000", "see the limit on replicas"),
    limit("workload.keys", "1000000", "100 MiB with five clients"),
    limit("workload.value-size", "\"16MiB\"", "see the limit on `rate` below"),
    limit("workload.actions", "10000", "a request for each operation"),
    limit("fault.clusters", "10000", "under a second"),
    limit("fault.sectors", "10000", "under a second"),
];

/// The limits of all other fields.
const OTHERS: &[Limit] = &[
    limit("any other whole number", "1000000000000", "none"),
    limit("any other size", "\"1024GiB\"", "none"),
    limit("any other duration", "\"1000000h\"", "none"),
];

const fn limit(field: &'static str, most: &'static str, takes: &'static str) -> Limit {
    Limit { field, most, takes }
}

/// A number with its dimension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Quantity {
    /// A plain count.
    Count(u128),
    /// Bytes.
    Size(u128),
    /// Nanoseconds.
    Time(u128),
}

impl Quantity {
    /// Parses a duration or a size. Saturates on overflow.
    pub(crate) fn of_text(text: &str) -> Option<Self> {
        match parse_duration(text) {
            Ok(time) => return Some(Self::Time(time.as_nanos())),
            Err(UnitError::TooLarge { .. }) => return Some(Self::Time(u128::MAX)),
            Err(_) => {}
        }
        match parse_bytes(text) {
            Ok(bytes) => Some(Self::Size(bytes.into())),
            Err(UnitError::TooLarge { .. }) => Some(Self::Size(u128::MAX)),
            Err(_) => None,
        }
    }

    /// Whether it has the same dimension as `most` and is larger.
    fn exceeds(self, most: Self) -> bool {
        match (self, most) {
            (Self::Count(mine), Self::Count(most))
            | (Self::Size(mine), Self::Size(most))
            | (Self::Time(mine), Self::Time(most)) => mine > most,
            _ => false,
        }
    }
}

impl Limit {
    fn amount(&self) -> Quantity {
        let number = || {
            self.most.parse().map(Quantity::Count).expect("a limit must be a number, a size or a duration")
        };
        Quantity::of_text(self.most.trim_matches('"')).unwrap_or_else(number)
    }

    /// The maximum, without quotes.
    pub fn shown(&self) -> &'static str {
        self.most.trim_matches('"')
    }
}

/// The limit that a field's value exceeds, if any. A limit also covers the bounds of a draw.
pub(crate) fn exceeded(field: &str, amount: Quantity) -> Option<&'static Limit> {
    let is_in = |limit: &&Limit| {
        field.strip_prefix(limit.field).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    // Each number of a scenario asks, so these texts are parsed only once.
    static OTHER_AMOUNTS: LazyLock<Vec<Quantity>> =
        LazyLock::new(|| OTHERS.iter().map(Limit::amount).collect());
    match LIMITS.iter().find(is_in) {
        Some(limit) => amount.exceeds(limit.amount()).then_some(limit),
        None => OTHER_AMOUNTS.iter().position(|most| amount.exceeds(*most)).map(|index| &OTHERS[index]),
    }
}

/// The factors of the combined limits, each at its maximum.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunSize {
    pub(crate) nodes: f64,
    pub(crate) clients: f64,
    /// Replica groups.
    pub(crate) groups: f64,
    /// The largest key count of any workload.
    pub(crate) keys: f64,
    /// Bytes retained for operations, over all workloads.
    pub(crate) bytes: f64,
    /// Faults of a swarm.
    pub(crate) faults: f64,
}

/// A product that has a limit.
struct CombinedLimit {
    /// The field that the error points at.
    field: &'static str,
    of: &'static str,
    value: fn(&RunSize) -> f64,
    most: f64,
    shown: &'static str,
    takes: &'static str,
}

/// The minimum number of events per operation.
const EVENTS: f64 = 3.0;
/// Bytes retained per operation, excluding its value.
const RECORD: f64 = 256.0;

const PRODUCTS: [CombinedLimit; 4] = [
    CombinedLimit {
        field: "transactions.shards",
        of: "`nodes` × (1 + `shards` + `spares`)",
        value: |load| load.nodes * load.groups,
        most: 2e4,
        shown: "20000 replicas",
        takes: "650 MiB",
    },
    CombinedLimit {
        field: "workload.keys",
        of: "`clients` × `keys`",
        value: |load| load.clients * load.keys,
        most: 2e7,
        shown: "20000000",
        takes: "320 MiB",
    },
    CombinedLimit {
        field: "workload.value-size",
        of: "`rate` × `time` × (`value-size` + 256B)",
        value: |load| load.bytes,
        most: (4_u64 << 30) as f64,
        shown: "4GiB",
        takes: "4 to 12 GiB",
    },
    CombinedLimit {
        field: "swarm.every",
        of: "`time` / `swarm.every` × kinds of faults",
        value: |load| load.faults,
        most: 1e6,
        shown: "1000000 faults",
        takes: "350 MiB, and a minute before the run begins",
    },
];

/// The bytes retained for a workload's operations.
pub(crate) fn bytes(operations: f64, events: u64, value_size: u64) -> f64 {
    operations.min(events as f64 / EVENTS) * (value_size as f64 + RECORD)
}

impl RunSize {
    /// The field and message for each combined limit that is exceeded.
    pub(crate) fn excess(&self) -> impl Iterator<Item = (&'static str, String)> + '_ {
        let beyond = PRODUCTS.iter().filter(|product| (product.value)(self) > product.most);
        beyond.map(|product| (product.field, format!("{} is more than {}", product.of, product.shown)))
    }

    fn of(spec: &RunSpec) -> Self {
        let time = Duration::from_nanos(spec.until.0);
        let left = |(index, workload): (usize, &crate::plan::WorkloadPlan)| {
            let preloaded = spec.key_access(index).preload.map_or(0, |_| workload.keys);
            bytes(
                workload.rate * time.as_secs_f64() + f64::from(preloaded),
                spec.events,
                workload.value_size as u64,
            )
        };
        let transactions = spec.transactions.as_ref();
        Self {
            nodes: spec.world.nodes.into(),
            clients: spec.world.clients.into(),
            groups: transactions.map_or(1.0, |store| 1.0 + f64::from(store.shards) + f64::from(store.spares)),
            keys: spec.workloads.iter().map(|workload| workload.keys).max().unwrap_or(0).into(),
            bytes: spec.workloads.iter().enumerate().map(left).sum(),
            // `faults` counts the random faults that are still to be generated. A `RunSpec` has none: it already lists
            // every fault.
            faults: 0.0,
        }
    }
}

/// The first limit that a spec exceeds, as the JSON key and a message.
pub(crate) fn excess_of(spec: &RunSpec) -> Option<(&'static str, String)> {
    let count = |number: u64| Quantity::Count(number.into());
    let size = |bytes: usize| Quantity::Size(bytes as u128);
    let time = |time: Duration| Quantity::Time(time.as_nanos());
    let mut numbers = vec![
        ("nodes", "cluster.nodes", count(spec.world.nodes.into())),
        ("clients", "cluster.clients", count(spec.world.clients.into())),
        ("memtable_bytes", "engine.memtable", size(spec.engine.memtable_bytes)),
        ("until", "budget.time", Quantity::Time(spec.until.0.into())),
        ("events", "budget.events", count(spec.events)),
        ("steps", "check.steps", count(spec.checks.steps)),
        ("preload", "workload.preload", time(spec.preload())),
        ("warm_up", "budget.warm-up", time(spec.warm_up.unwrap_or_default())),
        ("clock_skew", "clock.skew", time(spec.world.clock_skew)),
    ];
    if let Some(transactions) = &spec.transactions {
        numbers.push(("shards", "transactions.shards", count(transactions.shards.into())));
        numbers.push(("spares", "transactions.spares", count(transactions.spares.into())));
        numbers.push(("keys", "workload.keys", count(transactions.keys.into())));
        numbers.push(("lock_ttl", "transactions.lock-ttl", time(transactions.lock_ttl)));
    }
    for workload in &spec.workloads {
        numbers.push(("keys", "workload.keys", count(workload.keys.into())));
        numbers.push(("value_size", "workload.value-size", size(workload.value_size)));
        numbers.push(("actions", "workload.actions", count(workload.actions.1.into())));
        numbers.push(("timeout", "workload.timeout", time(workload.timeout)));
        numbers.push(("retry_after", "workload.retry-after", time(workload.retry_after.1)));
    }
    for fault in spec.faults() {
        let lasts = fault.action.lasts.as_ref().map_or(Duration::ZERO, Draw::max);
        numbers.push(("lasts", "fault.for", time(lasts)));
        for (measure, draw) in &fault.action.measures {
            let field = match measure {
                crate::plan::Measure::Clusters => "fault.clusters",
                crate::plan::Measure::Sectors => "fault.sectors",
                _ => continue,
            };
            numbers.push((measure.name(), field, Quantity::Count(draw.max() as u128)));
        }
    }
    let single =
        numbers.into_iter().find_map(|(key, field, amount)| Some((key, exceeded(field, amount)?, field)));
    if let Some((key, limit, field)) = single {
        return Some((key, format!("{field} is more than {}", limit.shown())));
    }
    let (field, message) = RunSize::of(spec).excess().next()?;
    let key = ["shards", "keys", "value_size"];
    let key = key.into_iter().find(|key| field.ends_with(&key.replace('_', "-"))).unwrap_or("world");
    Some((key, message))
}

/// All limits as a Markdown table.
pub fn table() -> String {
    let mut text = "| Key | Maximum | Cost at the maximum |\n|---|---|---|\n".to_owned();
    for limit in LIMITS {
        let _ = writeln!(text, "| `{}` | {} | {} |", limit.field, limit.shown(), limit.takes);
    }
    for product in &PRODUCTS {
        let _ = writeln!(text, "| {} | {} | {} |", product.of, product.shown, product.takes);
    }
    for limit in OTHERS {
        let _ = writeln!(text, "| {} | {} | {} |", limit.field, limit.shown(), limit.takes);
    }
    for (what, most) in [
        ("nesting in a condition", Predicate::DEPTH_MAX),
        ("nesting in TOML, and in the path of an override", TOML_DEPTH_MAX),
        ("nesting in JSON", JSON_DEPTH_MAX),
    ] {
        let _ = writeln!(text, "| {what} | {most} levels | none |");
    }
    text
}
