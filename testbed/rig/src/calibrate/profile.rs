//! The delays and costs of a machine, derived from measurements.

use std::num::NonZero;
use std::time::Duration;

use super::fit::fit;
use super::measure::{Case, Round, spread};
use crate::disk::FILE_BYTES;
use crate::sample::Sample;

/// The light and the heavy load to which costs are fitted.
pub const FITTED: [Case; 2] = [Case::new("raft", 8), Case::new("raft", 128)];
/// The quantiles at which a distribution is kept. The simulator takes twelve.
const QUANTILES: [f64; 12] = [0.0, 0.1, 0.3, 0.5, 0.7, 0.8, 0.9, 0.95, 0.98, 0.99, 0.999, 1.0];
/// How much further the 99th percentile of a normal distribution is from its median than the 90th.
const P99_BY_P90: f64 = 2.326 / 1.282;

/// A distribution of delays, as twelve quantiles.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Delays([Duration; QUANTILES.len()]);

impl Delays {
    /// Each quantile with its delay, ascending.
    pub fn points(&self) -> impl Iterator<Item = (f64, Duration)> {
        QUANTILES.into_iter().zip(self.0)
    }

    /// The delay at a quantile.
    ///
    /// # Panics
    /// If the quantile is not among the [points](Self::points). 0.5, 0.9 and 0.99 are.
    pub fn at(&self, quantile: f64) -> Duration {
        let point = self.points().find(|(stored, _)| *stored == quantile);
        point.unwrap_or_else(|| panic!("no delay is stored for the quantile {quantile}")).1
    }
}

/// The values for a scenario's sections `[net]`, `[disk]` and `[machine]`.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Profile {
    /// The wait for a flush of data.
    pub flush: Delays,
    /// The wait for a flush of a file that has grown.
    pub flush_metadata: Delays,
    /// The one-way latency of a message.
    pub latency: Delays,
    /// The time that a sleeping core needs to wake up.
    pub wake_up: Delays,
    /// The number of cores.
    pub cores: usize,
    /// The CPU time of a context switch.
    pub per_switch: Duration,
    /// The CPU time of a packet.
    pub per_packet: Duration,
    /// The disk's time for each flushed KiB.
    pub per_flushed_kib: Duration,
    /// How much slower the machine is in its slow spells.
    pub slowdown: f64,
    /// The costs of an entry, a flush and a KiB of a file, in seconds.
    fitted: [f64; 3],
}

/// Three high quantiles together, because one alone is too noisy to fit.
fn tail(sample: &Sample) -> Duration {
    [0.9, 0.95, 0.99].into_iter().map(|quantile| sample.at(quantile)).sum()
}

impl Profile {
    /// Takes the median of the rounds for each measurement, and fits the other costs in simulations of up to `time`.
    ///
    /// `simulate` runs a case on a machine with a trial profile, and returns the writes of a span of the given length.
    ///
    /// # Errors
    /// The first error of `simulate`.
    ///
    /// # Panics
    /// If there is no round, or a round lacks the cases in [`FITTED`].
    pub fn fit<E>(
        rounds: &[Round],
        time: Duration,
        simulate: impl Fn(&Self, Case, Duration) -> Result<Sample, E>,
    ) -> Result<Self, E> {
        let median = |of: &dyn Fn(&Round) -> Duration| spread(rounds, of)[1];
        let delays = |of: fn(&Round) -> &Sample| QUANTILES.map(|at| median(&|round| of(round).at(at)));
        let (ping, spells) = (Delays(delays(|round| &round.ping)), Delays(delays(|round| &round.spells)));
        // With many pings in flight the client never sleeps, so its CPU time per ping is the cost of a packet.
        // With one ping in flight, each ping also costs one context switch.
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
        // Tune three CPU costs until the simulation matches three measurements. The cost per log entry sets throughput
        // under heavy load. The cost per flush sets throughput under light load. The cost per KiB of file sets tail
        // latency.
        let [light, heavy] = FITTED;
        let aim = [
            median(&|round| round.writes[&heavy].time_each()),
            median(&|round| round.writes[&light].time_each()),
            median(&|round| tail(&round.writes[&heavy])),
        ];
        let simulated = |fitted| {
            let trial = Self { fitted, ..profile };
            let (heavy, light) = (simulate(&trial, heavy, time)?, simulate(&trial, light, time / 2)?);
            Ok::<_, E>([heavy.time_each(), light.time_each(), tail(&heavy)].map(|it| it.as_secs_f64()))
        };
        profile.fitted =
            fit((profile.fitted, [4e-6, 1e-4, 3e-6]), aim.map(|it| it.as_secs_f64()), simulated)?;
        Ok(profile)
    }

    /// The CPU time of an entry, of a flush and of a KiB of a file.
    pub fn fitted_costs(&self) -> [Duration; 3] {
        self.fitted.map(Duration::from_secs_f64)
    }
}
