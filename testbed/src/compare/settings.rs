//! The settings that differ between variants, although no axis names them. Most are defaults.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::kv::Op;
use run::RunSpec;
use serde::Serialize;
use serde_json::Value;
use sim::config::Mechanics;

use super::Axis;
use super::wording::{grouped, listed};
use crate::registry;
use crate::units::format_bytes;

/// A setting with different values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Setting {
    /// Its path in a scenario.
    pub path: String,
    /// Each value, with the variants that have it. In a matrix, they are named by the values of one axis.
    pub values: Vec<(String, Vec<String>)>,
}

impl Setting {
    /// Compares the specs of one seed. `names` has one name for each. Without axes, they are a scenario's rows.
    pub fn differing(specs: &[RunSpec], names: &[String], axes: &[Axis]) -> Vec<Self> {
        if axes.is_empty() {
            return differing(names.iter().zip(specs));
        }
        let mut settings = Vec::new();
        for (at, axis) in axes.iter().enumerate() {
            let first_line = Axis::lines(axes, at).swap_remove(0);
            let mut found = differing(axis.values.iter().zip(first_line.iter().map(|cell| &specs[*cell])));
            // The axis shows its own path. It may also be shorter or longer, as `workload.mix.get` is.
            found.retain(|it| !(it.path.starts_with(&axis.path) || axis.path.starts_with(&it.path)));
            settings.extend(found);
        }
        settings
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = self.values.iter().map(|(value, names)| format!("{value} for {}", listed(names)));
        write!(f, "{}: {}", self.path, Vec::from_iter(values).join("; "))
    }
}

/// The bytes of a run's memtable and cache together. `None` if they have no limit.
pub fn engine_memory(spec: &RunSpec) -> Option<usize> {
    registry::engine_memory(&spec.engine).map(|(memtable, cache)| memtable + cache)
}

/// The silence after which the followers of a run suspect their leader.
pub(super) fn suspicion(spec: &RunSpec) -> Option<RangeInclusive<Duration>> {
    (registry::find(&spec.system.name)?.options.suspicion)(&spec.system.options)
}

pub(super) fn suspicion_text(spec: &RunSpec) -> Option<String> {
    let silence = suspicion(spec)?;
    // A third of the time may have been rounded.
    let millis = [silence.start(), silence.end()].map(|it| (it.as_secs_f64() * 1e3).round() as u64);
    Some(Vec::from_iter(BTreeSet::from(millis).into_iter().map(|it| format!("{it}ms"))).join(" to "))
}

fn differing<'a>(variants: impl Iterator<Item = (&'a String, &'a RunSpec)>) -> Vec<Setting> {
    let all = variants.flat_map(|(name, spec)| {
        settings(spec).into_iter().map(move |(path, value)| (path, (value, name.clone())))
    });
    let settings = grouped(all).into_iter().map(|(path, values)| Setting { path, values: grouped(values) });
    settings.filter(|setting| setting.values.len() > 1).collect()
}

/// The settings whose defaults depend on another, by their paths.
fn settings(spec: &RunSpec) -> Vec<(String, String)> {
    let mut settings = Vec::new();
    let mut add = |path: &str, value: String| settings.push((path.to_owned(), value));
    if let Some(silence) = suspicion_text(spec) {
        add("cluster.suspect-after", silence);
    }
    if let Some(protocol) = registry::find(&spec.system.name) {
        for (name, value) in (protocol.options.completed)(&spec.system.options) {
            add(&format!("cluster.options.{name}"), option_text(&value));
        }
    }
    if let Some((memtable, cache)) = registry::engine_memory(&spec.engine) {
        add("engine.memtable", if memtable == 0 { "none".to_owned() } else { format_bytes(memtable as u64) });
        add("engine.cache", format_bytes(cache as u64));
    }
    let net = &spec.world.net;
    let disk = &spec.world.disk;
    add("net.latency", net.latency.to_string());
    add("net.loss", net.loss.to_string());
    let seeks = if matches!(disk.mechanics, Mechanics::Arm(_)) { " plus seeks" } else { "" };
    add("disk.read", format!("{}{seeks}", disk.read));
    add("disk.write", disk.write.to_string());
    add("disk.flush", format!("{}{seeks}", disk.flush));
    let shares = spec.workloads.iter().flat_map(|workload| Op::NAMES.iter().zip(workload.mix.shares()));
    let used = shares.filter(|(_, share)| *share > 0.0);
    add(
        "workload.mix",
        Vec::from_iter(used.map(|(name, share)| format!("{:.0} % {name}", 100.0 * share))).join(", "),
    );
    settings
}

pub(super) fn option_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(option_text)).join(", ")),
        Value::Null => "unset".to_owned(),
        other => other.to_string(),
    }
}
