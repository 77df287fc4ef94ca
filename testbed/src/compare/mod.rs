//! Compares variants of one scenario, seed by seed.
//!
//! For a given seed, every cell of the matrix sees the same faults at the same times, the same client arrivals and the
//! same link weather. Any difference is therefore due to the cells. Differences are *paired* by seed, so they vary much
//! less than the values do.
//!
//! ```text
//! [compare] or --vary → Cells → runs → Measurements → METRICS → Variants → Conclusion
//! ```
//! A [measure](crate::measure) is a number over a window of a run. Sampling it for a comparison adds no event, so it
//! changes no digest. A [metric](crate::metrics) adds a unit and a direction.
//!
//! A difference that the user did not vary is [removed](fair_settings), or becomes a [`Note`] on the metrics that it affects.

mod conclusion;
mod facts;
mod fairness;
mod leaders;
mod notes;
mod outages;
mod over_time;
mod settings;
mod variants;
mod wording;

use contract::Seed;
use run::{RunResult, RunSpec, SHORT_PRELOAD};
use serde::Serialize;

pub use self::conclusion::{Conclusion, Group};
pub use self::facts::RunFacts;
pub use self::fairness::fair_settings;
pub use self::notes::Note;
pub use self::outages::FaultCost;
pub use self::over_time::{Interval, OverTime};
pub use self::settings::{Setting, engine_memory};
pub use self::variants::Variants;
use crate::metrics::METRICS;
use crate::plan::Kind;
use crate::report::{Report, TransactionCounts, Verdict};
use crate::scenario::{Scenario, ScenarioError};

/// A field that is varied, and the values that it takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Axis {
    /// The field's path, as in `--set`.
    pub path: String,
    /// Its values.
    pub values: Vec<String>,
}

impl Axis {
    /// Whether it varies the rate of a workload.
    pub fn is_load(&self) -> bool {
        self.path.starts_with("workload.") && self.path.ends_with(".rate")
    }

    /// Every combination of values as `path=value`, the last axis fastest.
    fn combinations(axes: &[Self]) -> Vec<Vec<String>> {
        let mut sets: Vec<Vec<String>> = vec![Vec::new()];
        for axis in axes {
            let longer = sets.iter().flat_map(|set| {
                axis.values.iter().map(|value| [&set[..], &[format!("{}={value}", axis.path)]].concat())
            });
            sets = longer.collect();
        }
        sets
    }

    /// The cells of a [matrix](Cell::matrix) that differ only in the axis at `varied`: one list of indices for each
    /// combination of the other axes.
    fn lines(axes: &[Self], varied: usize) -> Vec<Vec<usize>> {
        let cells = |axes: &[Self]| axes.iter().map(|axis| axis.values.len()).product::<usize>();
        let step = cells(&axes[varied + 1..]);
        let length = axes[varied].values.len();
        let firsts = (0..cells(axes)).filter(|cell| (cell / step).is_multiple_of(length));
        firsts.map(|first| (0..length).map(|value| first + value * step).collect()).collect()
    }
}

/// One variant of a scenario.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The varied fields' values, as `path=value`.
    pub set: Vec<String>,
    /// The variant.
    pub scenario: Scenario,
}

impl Cell {
    /// Every combination of values, the last axis fastest. `load` reads the scenario with overrides.
    ///
    /// # Errors
    /// If a combination is not a valid scenario.
    pub fn matrix(
        axes: &[Axis],
        load: impl Fn(&[String]) -> Result<Scenario, ScenarioError>,
    ) -> Result<Vec<Self>, ScenarioError> {
        Axis::combinations(axes).into_iter().map(|set| Ok(Self { scenario: load(&set)?, set })).collect()
    }

    /// The values alone, as in `raft lsm`. Without values it is the name of the row.
    pub fn name(&self) -> String {
        if self.set.is_empty() {
            return self.scenario.source().row.clone().unwrap_or_default();
        }
        let values = self.set.iter().map(|set| set.split_once('=').map_or(set.as_str(), |(_, value)| value));
        values.collect::<Vec<_>>().join(" ")
    }
}

/// A metric for comparing cells.
#[derive(Clone, Copy, Debug)]
pub struct Figure {
    /// Its name.
    pub name: &'static str,
    /// Its unit.
    pub unit: &'static str,
    /// Its value for a run, or NaN if the run has none.
    pub of: fn(&Report) -> f64,
}

fn per_answer(number: u64, report: &Report) -> f64 {
    number as f64 / report.operations.answered as f64
}

fn per_commit(report: &Report, number: fn(&TransactionCounts) -> u64) -> f64 {
    let counts = report.transactions.as_ref();
    counts.map_or(f64::NAN, |counts| number(counts) as f64 / counts.committed as f64)
}

/// The figures of whole runs. [`METRICS`] leave out the warm-up, and are more.
pub const FIGURES: [Figure; 14] = [
    Figure {
        name: "throughput",
        unit: "op/s",
        of: |r| r.operations.answered as f64 / (r.simulated.0 as f64 / 1e9),
    },
    Figure { name: "latency p50", unit: "ms", of: |r| r.latency.p50 as f64 / 1e3 },
    Figure { name: "latency p99", unit: "ms", of: |r| r.latency.p99 as f64 / 1e3 },
    Figure { name: "longest unavailability", unit: "ms", of: |r| r.availability.longest.as_secs_f64() * 1e3 },
    Figure { name: "total unavailability", unit: "ms", of: |r| r.availability.total.as_secs_f64() * 1e3 },
    Figure { name: "elections", unit: "", of: |r| r.seen.elections as f64 },
    Figure {
        name: "longest without leader",
        unit: "ms",
        of: |r| r.seen.longest_leaderless.as_secs_f64() * 1e3,
    },
    Figure { name: "messages per operation", unit: "", of: |r| per_answer(r.seen.peer_messages, r) },
    Figure { name: "bytes per operation", unit: "B", of: |r| per_answer(r.seen.peer_bytes, r) },
    Figure {
        name: "journal flushes per operation",
        unit: "",
        of: |r| per_answer(r.storage.journal_flushes, r),
    },
    Figure { name: "fsyncs per operation", unit: "", of: |r| per_answer(r.world.disk_flushes, r) },
    Figure { name: "aborts per commit", unit: "", of: |r| per_commit(r, |counts| counts.aborted) },
    Figure { name: "client requests per commit", unit: "", of: |r| per_commit(r, |counts| counts.requests) },
    Figure { name: "locks met per commit", unit: "", of: |r| per_commit(r, |counts| counts.locks_met) },
];

/// The result of one cell with one seed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Outcome {
    /// The seed.
    pub seed: Seed,
    /// The value of each of [`FIGURES`], or of [`METRICS`] in a [measured](Outcome::measured) outcome.
    pub figures: Vec<f64>,
    /// What went wrong, if something did.
    pub wrong: Option<String>,
}

impl Outcome {
    /// The outcome of a run.
    pub fn of(report: &Report) -> Self {
        let wrong = match &report.verdict {
            Verdict::Ok => None,
            Verdict::Violation(finding) => Some(finding.signature.clone()),
            Verdict::Inconclusive { what } => Some(what.clone()),
        };
        Self { seed: report.seed, figures: FIGURES.iter().map(|figure| (figure.of)(report)).collect(), wrong }
    }

    /// The outcome of a run after its warm-up.
    pub fn measured(RunResult { report, measurements, .. }: &RunResult) -> Self {
        let overrun = measurements.includes_preload().then_some(SHORT_PRELOAD);
        let free_bytes = (measurements.has_false_sizes() && do_bytes_take_time(measurements.spec()))
            .then_some(
                "bytes take time here, but its messages lack their true size, so implement `wire_size`",
            );
        let figures = METRICS.iter().map(|metric| metric.of(measurements)).collect();
        Self {
            seed: report.seed,
            figures,
            wrong: Self::of(report).wrong.or(overrun.or(free_bytes).map(str::to_owned)),
        }
    }
}

fn do_bytes_take_time(spec: &RunSpec) -> bool {
    spec.world.net.bandwidth.is_some()
        || spec.world.cpu.ps_per_byte > 0
        || spec.faults().any(|fault| fault.action.kind == Kind::Throttle)
}

/// A mean with its confidence interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Estimate {
    /// The mean.
    pub mean: f64,
    /// Half the width of the 95 % confidence interval (Student's t). NaN for fewer than two values.
    pub half_width: f64,
}

impl Estimate {
    /// Estimates the mean, ignoring values that are not finite.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Self {
        let values: Vec<f64> = values.into_iter().filter(|value| value.is_finite()).collect();
        let n = values.len() as f64;
        let mean = values.iter().sum::<f64>() / n;
        let squares: f64 = values.iter().map(|value| (value - mean) * (value - mean)).sum();
        let half_width = t_quantile(values.len()) * (squares / (n - 1.0) / n).sqrt();
        Self { mean, half_width }
    }

    /// Whether 0 lies outside of the interval.
    pub fn is_significant(&self) -> bool {
        self.mean.abs() > self.half_width
    }
}

/// The 97.5 % quantile of Student's t with `values` − 1 degrees of freedom.
fn t_quantile(values: usize) -> f64 {
    const SMALL: [f64; 30] = [
        12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145,
        2.131, 2.120, 2.110, 2.101, 2.093, 2.086, 2.080, 2.074, 2.069, 2.064, 2.060, 2.056, 2.052, 2.048,
        2.045, 2.042,
    ];
    match values {
        0 | 1 => f64::NAN,
        few if few - 1 <= SMALL.len() => SMALL[few - 2],
        // Beyond the table, approximate Student's t quantile from the normal quantile `z`. One term of the
        // Cornish-Fisher expansion is accurate to 0.1 %.
        many => {
            let z = 1.959_964;
            z + (z * z * z + z) / (4.0 * (many - 1) as f64)
        }
    }
}

/// The difference between two cells in one figure.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Difference {
    /// This cell minus the other, seed by seed.
    pub paired: Estimate,
    /// The seed with which they are furthest apart, and by how much.
    pub furthest: Option<(Seed, f64)>,
}

impl Difference {
    /// Compares the figure at an index of [`FIGURES`]. Both slices must have the same seeds in the same order.
    pub fn of(figure: usize, these: &[Outcome], those: &[Outcome]) -> Self {
        let pairs = these.iter().zip(those).map(|(this, that)| {
            assert_eq!(
                this.seed, that.seed,
                "both compared configurations must have run the same seeds in the same order"
            );
            (this.seed, this.figures[figure] - that.figures[figure])
        });
        let pairs: Vec<(Seed, f64)> = pairs.filter(|(_, by)| by.is_finite()).collect();
        let furthest = pairs.iter().copied().max_by(|one, other| one.1.abs().total_cmp(&other.1.abs()));
        Self { paired: Estimate::of(pairs.iter().map(|(_, by)| *by)), furthest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_matches_textbook_confidence_interval() {
        let estimate = Estimate::of([1.0, 2.0, 3.0, 4.0, f64::NAN]);
        assert_eq!(estimate.mean, 2.5);
        assert!((estimate.half_width - 3.182 * (5.0_f64 / 3.0 / 4.0).sqrt()).abs() < 1e-12);
        assert!(estimate.is_significant());
        assert!(!Estimate::of([-1.0, 1.0, 0.5]).is_significant());
        assert!(Estimate::of([1.0]).half_width.is_nan() && !Estimate::of([1.0]).is_significant());
        assert!(
            (t_quantile(101) - 1.984).abs() < 0.002,
            "the t quantile for 100 degrees of freedom should be 1.984"
        );
    }

    #[test]
    fn comparison_reports_the_seed_with_the_largest_difference() {
        let outcomes = |values: [f64; 3]| {
            let one = |(seed, value)| Outcome { seed: Seed(seed), figures: vec![value], wrong: None };
            (0..).zip(values).map(one).collect::<Vec<_>>()
        };
        let difference = Difference::of(0, &outcomes([11.0, 25.0, 31.0]), &outcomes([10.0, 20.0, 30.0]));
        assert_eq!(difference.furthest, Some((Seed(1), 5.0)));
        assert!((difference.paired.mean - 7.0 / 3.0).abs() < 1e-12);
    }
}
