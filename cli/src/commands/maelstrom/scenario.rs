//! The text of the scenario that a test stands for.

use std::fmt::Write;
use std::time::Duration;

use testbed::spec::MaelstromWorkload::{Broadcast, Kafka, LinKv, TxnListAppend, TxnRwRegister};
use testbed::units::format_duration;
use toml::Value;

use super::args::LatencyDistribution;
use super::settings::Settings;
use crate::node_program::cluster_keys;

/// Stands for `--latency 0`. Maelstrom's threads and pipes take about this long, and nodes that answer each other for
/// ever would otherwise stop the clock.
const LEAST_LATENCY: Duration = Duration::from_micros(250);
/// A scenario's rate is above 0. At this one, an operation arrives once in eleven days.
const LEAST_RATE: f64 = 1e-6;

/// A table of a scenario, with its keys in order.
struct Table(&'static str, Vec<(&'static str, Value)>);

impl Table {
    fn set(&mut self, key: &'static str, value: impl Into<Value>) -> &mut Self {
        self.1.push((key, value.into()));
        self
    }
}

fn inline<const N: usize>(fields: [(&str, Value); N]) -> Value {
    Value::Table(fields.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
}

fn time(duration: Duration) -> Value {
    format_duration(duration).into()
}

fn seconds(seconds: f64) -> Value {
    time(Duration::from_micros((seconds * 1e6).round() as u64))
}

fn range(min: Value, max: Value) -> Value {
    inline([("min", min), ("max", max)])
}

pub(super) fn text(settings: &Settings<'_>, program: &[String], arguments: &[String]) -> String {
    let (mut net, mut budget) = (Table("[net]", Vec::new()), Table("[budget]", Vec::new()));
    net.set("latency", latency(settings)).set("loss", 0);
    budget.set("time", seconds(settings.seconds)).set("events", 50_000_000);
    let tables = [
        cluster(settings, program, arguments),
        workload(settings),
        checks(settings),
        net,
        swarm(settings),
        // Further reads would change Maelstrom's counts and availability.
        Table("[check]", vec![("read-back", false.into())]),
        budget,
    ];
    let mut text = format!("name = \"{}\"\n", settings.workload.name());
    for Table(header, keys) in tables.into_iter().filter(|table| !table.1.is_empty()) {
        let _ = writeln!(text, "\n{header}");
        keys.iter().for_each(|(key, value)| _ = writeln!(text, "{key} = {value}"));
    }
    text
}

fn cluster(settings: &Settings<'_>, program: &[String], arguments: &[String]) -> Table {
    let mut table = Table("[cluster]", Vec::new());
    table.set("nodes", settings.nodes as i64).set("clients", settings.clients as i64);
    table.1.extend(cluster_keys(program, arguments));
    table.set("client", inline([("speaks", "maelstrom".into())]));
    table
}

fn workload(settings: &Settings<'_>) -> Table {
    let (args, mut table) = (settings.args, Table("[[workload]]", Vec::new()));
    table.set("kind", settings.workload.name()).set("rate", settings.rate.max(LEAST_RATE));
    let (keys, timeout) = match settings.workload {
        LinKv => (settings.clients / (2 * settings.nodes), (f64::from(settings.latency) / 100.0).max(1.0)),
        _ => (10, 5.0),
    };
    table.set("timeout", seconds(timeout));
    if matches!(settings.workload, LinKv | TxnListAppend | TxnRwRegister | Kafka) {
        table.set("keys", args.key_count.map_or(keys.max(1) as i64, i64::from));
    }
    if matches!(settings.workload, TxnListAppend | TxnRwRegister) {
        table.set("actions", range(1.into(), args.max_txn_length.into()));
    }
    table
}

fn checks(settings: &Settings<'_>) -> Table {
    let (args, mut table) = (settings.args, Table("[maelstrom]", Vec::new()));
    table.1.extend((!settings.names.is_empty()).then(|| ("names", settings.names.clone().into())));
    match settings.workload {
        Broadcast => _ = table.set("topology", args.topology.as_str()),
        Kafka => _ = table.set("writes-per-key", args.max_writes_per_key),
        TxnListAppend | TxnRwRegister => {
            table.set("consistency", Vec::from_iter(settings.levels.iter().map(|level| level.name())));
            table.set("writes-per-key", args.max_writes_per_key);
        }
        _ => {}
    }
    table.1.extend(settings.availability.map(|share| ("availability", share.into())));
    if let Some((messages, median, max)) = settings.thresholds {
        let [median, max] = [median, max].map(|millis| time(Duration::from_millis(millis.into())));
        table.set("messages-per-operation", messages).set("median-latency", median).set("max-latency", max);
    }
    table
}

fn latency(settings: &Settings<'_>) -> Value {
    let mean = Duration::from_millis(settings.latency.into()).max(LEAST_LATENCY);
    match settings.args.latency_dist {
        LatencyDistribution::Constant => time(mean),
        LatencyDistribution::Uniform => inline([("uniform", range(time(Duration::ZERO), time(2 * mean)))]),
        LatencyDistribution::Exponential => inline([("exponential", time(mean))]),
    }
}

fn swarm(settings: &Settings<'_>) -> Table {
    let (interval, mut table) = (settings.args.nemesis_interval, Table("[swarm]", Vec::new()));
    if !settings.faults.is_empty() {
        let length = range(seconds(interval / 10.0), seconds(2.0 * interval));
        // The first fault must come within the run.
        let gap = range(
            seconds(interval.min(settings.seconds) / 10.0),
            seconds(interval.min(settings.seconds / 2.0)),
        );
        table.set("kinds", settings.faults.clone()).set("on", 1).set("every", gap).set("for", length);
        table.set("at-once", settings.faults.len() as i64);
    }
    table
}
