//! A machine's measurements as a scenario, and what that scenario predicts.

use std::time::Duration;

use rig::calibrate::{Delays, QUANTILES};
use rig::load::{KEYS, Speed, VALUE_BYTES};
use serde_json::Map;
use server::{FLUSH_EVERY, Protocol};
use testbed::scenario::Scenario;
use testbed::storage::LsmOptions;
use testbed::units::format_duration;
use testbed::{RunOptions, Seed};

use crate::problem::Problem;

pub(super) const NODES: u16 = 3;
/// The simulated time before operations count. It covers the first election.
const WARM_UP: Duration = Duration::from_millis(500);
const SIMULATED: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub(super) struct Profile {
    pub(super) flush: Delays,
    pub(super) flush_metadata: Delays,
    pub(super) round_trip: Delays,
    pub(super) per_message: Duration,
}

fn table(delays: [Duration; QUANTILES.len()]) -> String {
    let point = |(quantile, delay)| format!("    [{quantile}, \"{}\"],\n", format_duration(delay));
    format!("{{ table = [\n{}] }}", String::from_iter(QUANTILES.into_iter().zip(delays).map(point)))
}

impl Profile {
    pub(super) fn scenario(&self) -> String {
        // A round trip includes the server's time for two messages, which the simulator adds by itself.
        let latency = table(self.round_trip.0.map(|both| (both / 2).saturating_sub(self.per_message)));
        let (flush, flush_metadata) = (table(self.flush.0), table(self.flush_metadata.0));
        let options =
            Protocol::options(&Map::new()).into_iter().map(|(key, value)| format!("{key} = {value}"));
        let (options, memtable) = (Vec::from_iter(options).join(", "), LsmOptions::default().memtable_bytes);
        let (per_message, time) = (format_duration(self.per_message), format_duration(SIMULATED));
        format!(
            r#"# Written by `seedbed calibrate`. [net], [disk] and [cpu] describe the machine.
name = "machine"
about = "{NODES} servers on one machine, with clients that write as fast as they can"

[cluster]
nodes = {NODES}
clients = 16
options = {{ {options} }}

[engine]
memtable = "{memtable}B"
flush-every = {FLUSH_EVERY}

[net]
latency = {latency}

[disk]
profile = "ideal"
flush = {flush}
flush-metadata = {flush_metadata}

[cpu]
per-message = "{per_message}"

# The rate is beyond what the cluster can do, so each client always has a next write.
[[workload]]
kind = "kv"
rate = 300000.0
keys = {KEYS}
value-size = "{VALUE_BYTES}B"
mix = {{ put = 1 }}

[budget]
time = "{time}"
events = 50000000
"#
        )
    }

    /// Simulates the scenario.
    pub(super) fn predict(&self, protocol: &str, clients: usize) -> Result<Speed, Problem> {
        let set = [format!("cluster.protocol={protocol}"), format!("cluster.clients={clients}")];
        let plan = Scenario::parse("machine.toml", &self.scenario(), &set)?.plan(Seed(0), None)?;
        let run = testbed::run(&plan, RunOptions { trace: None, keep_history: true });
        Ok(Speed::of_history(&run.history, WARM_UP..SIMULATED))
    }

    /// Sets the cost of a message so that Raft with so many clients reaches a rate.
    pub(super) fn fit(&mut self, clients: usize, rate: f64) -> Result<(), Problem> {
        // The leader handles at least a request and a response for each write. That bounds the cost from above.
        let (mut low, mut high) = (Duration::ZERO, Duration::from_secs_f64(0.5 / rate.max(1.0)));
        for _ in 0..6 {
            self.per_message = (low + high) / 2;
            let is_too_fast = self.predict("raft", clients)?.rate > rate;
            *(if is_too_fast { &mut low } else { &mut high }) = self.per_message;
        }
        self.per_message = (low + high) / 2;
        Ok(())
    }
}
