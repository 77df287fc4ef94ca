//! A machine's profile as a scenario, with the settings of this program's servers.

use std::time::Duration;

use rig::calibrate::{Case, Delays, NODES, Profile};
use rig::load::{KEYS, VALUE_BYTES};
use rig::sample::Sample;
use serde_json::Map;
use server::{FLUSH_EVERY, Protocol};
use testbed::scenario::Scenario;
use testbed::storage::{JournalOptions, LsmOptions};
use testbed::units::format_duration;
use testbed::{RunContext, Seed};

use crate::problem::Problem;

/// The simulated time before operations count. It covers the first election.
const WARM_UP: Duration = Duration::from_millis(500);

fn table(delays: Delays) -> String {
    let point = |(quantile, delay)| format!("    [{quantile}, \"{}\"],\n", format_duration(delay));
    format!("{{ table = [\n{}] }}", String::from_iter(delays.points().map(point)))
}

pub(super) fn text(profile: &Profile) -> String {
    let Profile { cores, slowdown, .. } = profile;
    let [flush, flush_metadata, latency, wake_up] =
        [profile.flush, profile.flush_metadata, profile.latency, profile.wake_up].map(table);
    let [per_switch, per_packet, per_flushed_kib] =
        [profile.per_switch, profile.per_packet, profile.per_flushed_kib].map(format_duration);
    let [per_entry, per_flush, per_file_kib] = profile.fitted_costs().map(format_duration);
    let options = Protocol::options(&Map::new()).into_iter().map(|(key, value)| format!("{key} = {value}"));
    let options = Vec::from_iter(options).join(", ");
    let (memtable, journal) = (LsmOptions::default().memtable_bytes, JournalOptions::default().segment_bytes);
    format!(
        r#"# Written by `seedbed calibrate`. [net], [disk] and [machine] describe the machine.
name = "machine"
about = "{NODES} servers on one machine, with clients that write as fast as they can"

[cluster]
nodes = {NODES}
clients = 16
options = {{ {options} }}

[engine]
memtable = "{memtable}B"
journal = "{journal}B"
flush-every = {FLUSH_EVERY}

[net]
latency = {latency}

[disk]
profile = "ideal"
flush = {flush}
flush-metadata = {flush_metadata}

[machine]
cores = {cores}
slowdown = {slowdown:.2}
per-switch = "{per_switch}"
per-packet = "{per_packet}"
per-entry = "{per_entry}"
per-flush = "{per_flush}"
per-file-kib = "{per_file_kib}"
per-flushed-kib = "{per_flushed_kib}"
wake-up = {wake_up}

# The rate is beyond what the cluster can do, so each client always has a next write.
[[workload]]
kind = "kv"
rate = 300000.0
keys = {KEYS}
value-size = "{VALUE_BYTES}B"
mix = {{ put = 1 }}

[budget]
time = "2s"
events = 50000000
"#
    )
}

/// Simulates a case on the machine, and returns the writes of `time` after the warm-up.
pub(super) fn simulate(
    profile: &Profile,
    Case { protocol, clients, .. }: Case,
    time: Duration,
) -> Result<Sample, Problem> {
    let set = [
        format!("cluster.protocol={protocol}"),
        format!("cluster.clients={clients}"),
        format!("budget.time={}", format_duration(WARM_UP + time)),
    ];
    let spec = Scenario::parse("machine.toml", &text(profile), &set)?.spec(Seed(0), None)?;
    let mut context = RunContext::default();
    context.keep_history = true;
    let run = testbed::run_spec(&spec, context);
    Ok(Sample::of_history(&run.history, WARM_UP..WARM_UP + time))
}
