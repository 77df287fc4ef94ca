//! Latency and availability over many runs. They are sums, so the order of the runs does not matter.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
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

/// One run's share of [`Curves`]. It is plain data, so a worker can return it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CurvePoints {
    latencies_us: Vec<u64>,
    /// By interval.
    is_available: Vec<bool>,
}

impl CurvePoints {
    /// The points of a run, for curves with the given interval.
    pub fn of(timeline: &Timeline, interval: Duration) -> Self {
        let intervals = measures::over_time(timeline, interval);
        let latencies = intervals.iter().flat_map(|interval| &interval.latencies);
        Self {
            latencies_us: latencies.map(|took| took.as_micros() as u64).collect(),
            is_available: intervals.iter().map(|interval| interval.is_available()).collect(),
        }
    }
}

impl Curves {
    /// Empty curves with the given interval.
    pub fn new(interval: Duration) -> Self {
        let latency = Histogram::new(3).expect("a histogram supports three significant digits");
        Self { interval, latency, available: Vec::new() }
    }

    /// Adds a run.
    pub fn add(&mut self, timeline: &Timeline) {
        self.add_points(&CurvePoints::of(timeline, self.interval));
    }

    /// Adds a run's points, which must have the same interval.
    pub fn add_points(&mut self, points: &CurvePoints) {
        self.available.resize(self.available.len().max(points.is_available.len()), (0, 0));
        for (is_available, (available, runs)) in points.is_available.iter().zip(&mut self.available) {
            *available += u64::from(*is_available);
            *runs += 1;
        }
        for took in &points.latencies_us {
            self.latency.record(*took).expect("an auto-resizing histogram accepts any latency");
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
