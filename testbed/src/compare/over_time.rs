//! The throughput and the latency of one run over time.

use std::time::Duration;

use contract::Time;
use run::RunResult;
use serde::{Deserialize, Serialize};

use crate::plan::origin;

/// A run has at most this many intervals.
const INTERVALS_MAX: u32 = 200;

/// One run after its warm-up. Its times count from the start of the load.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OverTime {
    /// The whole intervals after the warm-up.
    pub intervals: Vec<Interval>,
    /// The second at which each fault struck, and its name.
    pub faults: Vec<(f64, String)>,
}

/// The operations that ended in an interval.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Interval {
    /// Its start.
    pub second: f64,
    /// Answers a second.
    pub throughput: f64,
    /// The median response time, if any operation ended.
    pub response_p50_ms: Option<f64>,
    /// The 99th percentile of the response time.
    pub response_p99_ms: Option<f64>,
}

impl OverTime {
    /// The length of the intervals of a run that ends at `end`: 1, 2 or 5 times a power of ten.
    pub fn interval(end: Time) -> Duration {
        let lengths =
            (1..).flat_map(|power| [1, 2, 5].map(|it| Duration::from_millis(it * 10_u64.pow(power))));
        let mut enough = lengths.filter(|length| *length * INTERVALS_MAX >= end.since(Time::ZERO));
        enough.next().expect("the lengths have no end")
    }

    /// Divides a run into intervals of this length.
    pub fn of(run: &RunResult, length: Duration) -> Self {
        let measurements = &run.measurements;
        let nanos = length.as_nanos() as u64;
        let first = run.spec_time(measurements.start()).0.div_ceil(nanos);
        let end = run.spec_time(measurements.end()).0 / nanos;
        let mut operations = vec![Vec::new(); end.saturating_sub(first) as usize];
        for operation in measurements.operations() {
            let number = run.spec_time(operation.at).0 / nanos;
            if (first..end).contains(&number) {
                operations[(number - first) as usize].push(operation);
            }
        }
        let intervals = (first..).zip(operations).map(|(number, mut ended)| {
            ended.sort_by_key(|operation| operation.response);
            let percentile = |percent: usize| {
                let rank = (ended.len() * percent).div_ceil(100).checked_sub(1)?;
                Some(ended[rank].response.as_micros() as f64 / 1e3)
            };
            Interval {
                second: (number * nanos) as f64 / 1e9,
                throughput: ended.iter().filter(|it| it.service.is_some()).count() as f64
                    / length.as_secs_f64(),
                response_p50_ms: percentile(50),
                response_p99_ms: percentile(99),
            }
        });
        let struck = run.faults.faults.iter().filter(|fault| fault.action.is_some());
        let faults = struck.map(|it| (run.spec_time(it.at).0 as f64 / 1e9, origin(&it.name).to_owned()));
        Self { intervals: intervals.collect(), faults: faults.collect() }
    }
}
