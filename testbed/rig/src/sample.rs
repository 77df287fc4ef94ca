//! The timings of many operations of one kind.

use std::ops::{AddAssign, Range};
use std::time::Duration;

use contract::{EventKind, History, Outcome, Time};
use hdrhistogram::Histogram;

/// The latencies of the operations that ended within some time. Samples of one kind add up.
#[derive(Clone, Debug)]
pub struct Sample {
    nanos: Histogram<u64>,
    /// The length of the measurement.
    pub time: Duration,
    /// The CPU time that this process used meanwhile.
    pub cpu: Duration,
}

/// The speed under a load.
#[derive(Clone, Copy, Debug)]
pub struct Speed {
    /// Operations per second.
    pub rate: f64,
    /// The median latency.
    pub p50: Duration,
    /// The 90th percentile.
    pub p90: Duration,
    /// The 99th percentile.
    pub p99: Duration,
}

impl Default for Sample {
    fn default() -> Self {
        let nanos = Histogram::new(3).expect("hdrhistogram should accept three significant digits");
        Self { nanos, time: Duration::ZERO, cpu: Duration::ZERO }
    }
}

impl AddAssign for Sample {
    fn add_assign(&mut self, other: Self) {
        self.nanos += other.nanos;
        self.time += other.time;
        self.cpu += other.cpu;
    }
}

impl Sample {
    /// The operations of a history that were answered within some time.
    pub fn of_history<O, R>(history: &History<O, R>, counted: Range<Duration>) -> Self {
        let (mut invoked, mut sample) =
            (Vec::new(), Self { time: counted.end - counted.start, ..Self::default() });
        for event in history.events() {
            match event.kind {
                EventKind::Invoke(_) => invoked.push(event.time),
                EventKind::Return(Outcome::Ok(_)) if counted.contains(&event.time.since(Time::ZERO)) => {
                    sample.record(event.time.since(invoked[event.op.0 as usize]));
                }
                EventKind::Return(_) => {}
            }
        }
        sample
    }

    /// Adds an operation.
    pub fn record(&mut self, latency: Duration) {
        self.nanos += latency.as_nanos() as u64;
    }

    /// The latency at a quantile, from 0 to 1.
    pub fn at(&self, quantile: f64) -> Duration {
        Duration::from_nanos(self.nanos.value_at_quantile(quantile))
    }

    /// The CPU time for one operation.
    pub fn cpu_each(&self) -> Duration {
        self.cpu.div_f64(self.nanos.len().max(1) as f64)
    }

    /// The time between two operations' ends.
    pub fn time_each(&self) -> Duration {
        self.time.div_f64(self.nanos.len().max(1) as f64)
    }

    /// The rate and the usual quantiles.
    pub fn speed(&self) -> Speed {
        let [p50, p90, p99] = [0.5, 0.9, 0.99].map(|quantile| self.at(quantile));
        Speed { rate: self.nanos.len() as f64 / self.time.as_secs_f64(), p50, p90, p99 }
    }
}
