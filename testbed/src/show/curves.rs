//! Latency and availability over many runs. They are sums, so the order of the runs does not matter.

use std::time::Duration;

use hdrhistogram::Histogram;
use timeline::Timeline;
use view::measures;

/// The latency and availability that clients saw over many runs.
#[derive(Clone, Debug)]
pub struct Curves {
    interval: Duration,
    /// In microseconds.
    latency: Histogram<u64>,
    /// By interval: in how many runs the cluster was available, and how many lasted that long.
    available: Vec<(u64, u64)>,
}

impl Curves {
    /// Empty curves with the given interval.
    pub fn new(interval: Duration) -> Self {
        let latency = Histogram::new(3).expect("a histogram supports three significant digits");
        Self { interval, latency, available: Vec::new() }
    }

    /// Adds a run.
    pub fn add(&mut self, timeline: &Timeline) {
        let intervals = measures::over_time(timeline, self.interval);
        self.available.resize(self.available.len().max(intervals.len()), (0, 0));
        for (interval, (available, runs)) in intervals.iter().zip(&mut self.available) {
            *available += u64::from(interval.is_available());
            *runs += 1;
        }
        self.add_latencies(intervals.iter().flat_map(|interval| interval.latencies.iter().copied()));
    }

    /// Adds the service times of some operations.
    pub fn add_latencies(&mut self, latencies: impl IntoIterator<Item = Duration>) {
        for took in latencies {
            let micros = took.as_micros() as u64;
            self.latency.record(micros).expect("an auto-resizing histogram accepts any latency");
        }
    }

    /// The latency at a percentile, in milliseconds. NaN if no operation was answered.
    pub fn latency(&self, percentile: f64) -> f64 {
        if self.latency.is_empty() {
            f64::NAN
        } else {
            self.latency.value_at_percentile(percentile) as f64 / 1e3
        }
    }

    /// The start of each interval, and the percentage of runs in which the cluster was available.
    pub fn availability(&self) -> impl Iterator<Item = (Duration, f64)> {
        (0..).zip(&self.available).map(|(index, (available, runs))| {
            (self.interval * index, 100.0 * *available as f64 / *runs as f64)
        })
    }
}
