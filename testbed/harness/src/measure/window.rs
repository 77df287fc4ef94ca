//! The measures that are no difference of two counters: percentiles, rates and ratios over a window of time.

use contract::Time;

use super::timings::Timing;
use super::{SAMPLE_MEASURES, Sample, TimingLog};

/// A part of a run, between two samples. An operation belongs to the window in which it ends.
#[derive(Clone, Copy)]
pub(crate) struct Window<'a> {
    pub(crate) from: &'a Sample,
    pub(crate) until: &'a Sample,
    pub(crate) log: &'a TimingLog,
    /// Counts the scheduled arrivals between two moments.
    pub(crate) arrivals: &'a dyn Fn(Time, Time) -> u64,
}

pub(super) struct WindowMeasure {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    of: fn(&Window<'_>) -> f64,
}

macro_rules! window_measures {
    ($($name:literal $about:literal |$window:ident| $of:expr;)*) => {
        pub(super) const WINDOW_MEASURES: &[WindowMeasure] =
            &[$(WindowMeasure { name: $name, about: $about, of: |$window| $of }),*];
    };
}

window_measures! {
    "seconds" "length of the window, in seconds" |w| w.until.at.since(w.from.at).as_secs_f64();
    "offered" "operations that arrived at clients, whether or not they were sent" |w| w.offered();
    "completed" "operations that ended with a definite outcome" |w| w.completed();
    "dropped" "offered operations that were given up, or still waited at the end" |w| (w.offered() - w.completed()).max(0.0);
    "latency-mean-ms" "mean service time: from sending an operation to its answer" |w| mean(w.latencies());
    "latency-p50-ms" "median service time" |w| percentile(w.latencies(), 50);
    "latency-p90-ms" "90th percentile of the service time" |w| percentile(w.latencies(), 90);
    "latency-p99-ms" "99th percentile of the service time" |w| percentile(w.latencies(), 99);
    "latency-max-ms" "longest service time" |w| percentile(w.latencies(), 100);
    "response-mean-ms" "mean response time: from an operation's arrival to its end, with the wait at the client" |w| mean(w.responses());
    "response-p50-ms" "median response time" |w| percentile(w.responses(), 50);
    "response-p90-ms" "90th percentile of the response time" |w| percentile(w.responses(), 90);
    "response-p99-ms" "99th percentile of the response time" |w| percentile(w.responses(), 99);
    "response-max-ms" "longest response time" |w| percentile(w.responses(), 100);
    "unavailable-ms" "sum of the outages within the window, in milliseconds" |w| w.outages().fold(0.0, |sum, it| sum + it);
    "longest-unavailable-ms" "longest outage within the window, in milliseconds" |w| w.outages().fold(0.0, f64::max);
    "outage-ms" "longest outage since the start of the run, in milliseconds"
        |w| w.log.availability(w.until.waiting_since, w.until.at).longest.as_millis() as f64;
    "write-amplification" "bytes that engines write to their files per byte of keys and values"
        |w| w.growth(|s| s.engines.stats.bytes_written_to_files) / w.growth(|s| s.engines.stats.bytes_written_by_callers);
    "read-amplification" "reads from disks per answered operation"
        |w| w.growth(|s| s.world.disk_reads) / w.growth(|s| s.operations.answered);
    "space-amplification" "bytes of a node's engines per byte of live keys and values, at the end"
        |w| w.until.engines.file_bytes as f64 / w.until.engines.live_bytes as f64;
}

impl<'a> Window<'a> {
    /// The value of a [measure](super::described), or `None` for an unknown name. A percentile of no operations is NaN.
    pub(crate) fn value(&self, name: &str) -> Option<f64> {
        let of_samples = || {
            let measure = SAMPLE_MEASURES.iter().find(|measure| measure.name == name)?;
            Some(measure.between(self.from, self.until) as f64)
        };
        WINDOW_MEASURES
            .iter()
            .find(|measure| measure.name == name)
            .map(|it| (it.of)(self))
            .or_else(of_samples)
    }

    fn growth(&self, counter: fn(&Sample) -> u64) -> f64 {
        counter(self.until).saturating_sub(counter(self.from)) as f64
    }

    fn offered(&self) -> f64 {
        if !self.log.is_scheduled() {
            return self.growth(|sample| sample.operations.invoked);
        }
        (self.arrivals)(self.from.at, self.until.at) as f64
    }

    fn completed(&self) -> f64 {
        self.timings().len() as f64 - self.growth(|sample| sample.operations.unknown)
    }

    pub(crate) fn timings(&self) -> &'a [Timing] {
        self.log.timings.get(self.from.ended..self.until.ended).unwrap_or_default()
    }

    fn latencies(&self) -> Vec<u32> {
        self.timings().iter().filter_map(Timing::latency).collect()
    }

    fn responses(&self) -> Vec<u32> {
        self.timings().iter().map(|timing| timing.response).collect()
    }

    /// The part of each outage that lies in the window, in milliseconds.
    fn outages(&self) -> impl Iterator<Item = f64> {
        let start = self.from.at;
        let all = self.log.outages(self.until.waiting_since, self.until.at);
        all.map(move |(from, until)| until.max(start).since(from.max(start)).as_secs_f64() * 1e3)
    }
}

/// In milliseconds.
fn mean(micros: Vec<u32>) -> f64 {
    micros.iter().copied().map(u64::from).sum::<u64>() as f64 / micros.len() as f64 / 1e3
}

/// By the nearest rank, in milliseconds.
pub(crate) fn percentile(mut micros: Vec<u32>, percent: usize) -> f64 {
    let Some(rank) = (micros.len() * percent).div_ceil(100).checked_sub(1) else { return f64::NAN };
    f64::from(*micros.select_nth_unstable(rank).1) / 1e3
}
