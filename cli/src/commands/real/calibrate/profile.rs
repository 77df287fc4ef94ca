//! A machine's measurements as a scenario, and what that scenario predicts.

use std::num::NonZero;
use std::time::Duration;

use rig::disk::FILE_BYTES;
use rig::load::{KEYS, VALUE_BYTES};
use rig::sample::{Sample, Speed};
use serde_json::Map;
use server::{FLUSH_EVERY, Protocol};
use testbed::scenario::Scenario;
use testbed::storage::{JournalOptions, LsmOptions};
use testbed::units::format_duration;
use testbed::{RunOptions, Seed};

use super::fit::fit;
use super::measure::{Case, NODES, Round, spread};
use crate::problem::Problem;
use crate::text::span;

/// The light and the heavy load to which costs are fitted. Neither is among those compared.
pub(super) const FITTED: [Case; 2] = [("raft", 8), ("raft", 128)];
/// The quantiles at which a distribution is kept. The simulator takes twelve.
const QUANTILES: [f64; 12] = [0.0, 0.1, 0.3, 0.5, 0.7, 0.8, 0.9, 0.95, 0.98, 0.99, 0.999, 1.0];
/// The simulated time before operations count. It covers the first election.
const WARM_UP: Duration = Duration::from_millis(500);
/// How much further the 99th percentile of a normal distribution is from its median than the 90th.
const P99_BY_P90: f64 = 2.326 / 1.282;

/// A delay at each of the [`QUANTILES`].
#[derive(Clone, Copy, Debug)]
struct Delays([Duration; QUANTILES.len()]);

impl Delays {
    fn at(&self, quantile: f64) -> Duration {
        self.0[QUANTILES.iter().position(|kept| *kept == quantile).expect("the quantile is kept")]
    }

    fn table(&self) -> String {
        let point = |(quantile, delay)| format!("    [{quantile}, \"{}\"],\n", format_duration(delay));
        format!("{{ table = [\n{}] }}", String::from_iter(QUANTILES.into_iter().zip(self.0).map(point)))
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Profile {
    flush: Delays,
    flush_metadata: Delays,
    latency: Delays,
    wake_up: Delays,
    cores: usize,
    per_switch: Duration,
    per_packet: Duration,
    per_flushed_kib: Duration,
    slowdown: f64,
    /// The costs of an entry, a flush and a KiB of a file, in seconds.
    fitted: [f64; 3],
}

/// Three high quantiles together, because one alone is too noisy to fit.
fn tail(sample: &Sample) -> Duration {
    [0.9, 0.95, 0.99].into_iter().map(|quantile| sample.at(quantile)).sum()
}

impl Profile {
    /// Takes the median of the rounds for each measurement, and fits the rest in simulations of this length.
    pub(super) fn of(rounds: &[Round], time: Duration) -> Result<Self, Problem> {
        let median = |of: &dyn Fn(&Round) -> Duration| spread(rounds, of)[1];
        let delays = |of: fn(&Round) -> &Sample| QUANTILES.map(|at| median(&|round| of(round).at(at)));
        let (ping, spells) = (Delays(delays(|round| &round.ping)), Delays(delays(|round| &round.spells)));
        // A client that has many pings in flight never sleeps. One that waits for each is switched in once for each.
        let per_packet = median(&|round| round.ping_busy.cpu_each());
        let per_switch = median(&|round| round.ping.cpu_each()).saturating_sub(per_packet);
        let kib = (FILE_BYTES >> 10) as u32;
        let per_file_kib = median(&|round| round.bulk.cpu_each()) / kib;
        let mut profile = Self {
            flush: Delays(delays(|round| &round.flush)),
            flush_metadata: Delays(delays(|round| &round.flush_metadata)),
            latency: Delays(ping.0.map(|both| (both / 2).saturating_sub(per_packet + per_switch))),
            wake_up: Delays(
                delays(|round| &round.ping_asleep).map(|both| both.saturating_sub(ping.at(0.5)) / 2),
            ),
            cores: std::thread::available_parallelism().map_or(1, NonZero::get),
            per_switch,
            per_packet,
            per_flushed_kib: (median(&|round| round.bulk.time_each()) / kib).saturating_sub(per_file_kib),
            #[expect(clippy::disallowed_methods, reason = "a measurement differs between machines anyway")]
            slowdown: spells.at(0.9).div_duration_f64(spells.at(0.5)).powf(P99_BY_P90).min(100.0),
            fitted: [per_packet, median(&|round| round.flush.cpu_each()), per_file_kib]
                .map(|it| it.as_secs_f64()),
        };
        // Entries set the rate under a heavy load, and flushes under a light one. Files are written in bursts: the tail.
        let [light, heavy] = FITTED;
        let aim = [
            median(&|round| round.writes[&heavy].time_each()),
            median(&|round| round.writes[&light].time_each()),
            median(&|round| tail(&round.writes[&heavy])),
        ];
        let simulated = |fitted| {
            let trial = Self { fitted, ..profile };
            let (heavy, light) = (trial.simulate(heavy, time)?, trial.simulate(light, time / 2)?);
            Ok::<_, Problem>([heavy.time_each(), light.time_each(), tail(&heavy)].map(|it| it.as_secs_f64()))
        };
        profile.fitted =
            fit((profile.fitted, [4e-6, 1e-4, 3e-6]), aim.map(|it| it.as_secs_f64()), simulated)?;
        Ok(profile)
    }

    /// Each value, with its name.
    pub(super) fn summary(&self) -> Vec<(&'static str, String)> {
        let usual = |delays: Delays| format!("p50 {}, p99 {}", span(delays.at(0.5)), span(delays.at(0.99)));
        let [per_entry, per_flush, per_file_kib] = self.fitted.map(|it| span(Duration::from_secs_f64(it)));
        vec![
            ("flush", usual(self.flush)),
            ("flush-metadata", usual(self.flush_metadata)),
            ("latency", usual(self.latency)),
            ("wake-up", usual(self.wake_up)),
            ("cores", self.cores.to_string()),
            ("slowdown", format!("{:.2}", self.slowdown)),
            ("per-switch", span(self.per_switch)),
            ("per-packet", span(self.per_packet)),
            ("per-flushed-kib", span(self.per_flushed_kib)),
            ("per-entry", format!("{per_entry}, fitted")),
            ("per-flush", format!("{per_flush}, fitted")),
            ("per-file-kib", format!("{per_file_kib}, fitted")),
        ]
    }

    pub(super) fn scenario(&self) -> String {
        let Self { cores, slowdown, .. } = self;
        let [flush, flush_metadata, latency, wake_up] =
            [self.flush, self.flush_metadata, self.latency, self.wake_up].map(|delays| delays.table());
        let [per_switch, per_packet, per_flushed_kib] =
            [self.per_switch, self.per_packet, self.per_flushed_kib].map(format_duration);
        let [per_entry, per_flush, per_file_kib] =
            self.fitted.map(|it| format_duration(Duration::from_secs_f64(it)));
        let options =
            Protocol::options(&Map::new()).into_iter().map(|(key, value)| format!("{key} = {value}"));
        let options = Vec::from_iter(options).join(", ");
        let (memtable, journal) =
            (LsmOptions::default().memtable_bytes, JournalOptions::default().segment_bytes);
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

    fn simulate(&self, (protocol, clients): Case, time: Duration) -> Result<Sample, Problem> {
        let set = [
            format!("cluster.protocol={protocol}"),
            format!("cluster.clients={clients}"),
            format!("budget.time={}", format_duration(WARM_UP + time)),
        ];
        let plan = Scenario::parse("machine.toml", &self.scenario(), &set)?.plan(Seed(0), None)?;
        let run = testbed::run(&plan, RunOptions { trace: None, keep_history: true });
        Ok(Sample::of_history(&run.history, WARM_UP..WARM_UP + time))
    }

    /// Simulates the scenario for so long.
    pub(super) fn predict(&self, case: Case, time: Duration) -> Result<Speed, Problem> {
        Ok(self.simulate(case, time)?.speed())
    }
}
