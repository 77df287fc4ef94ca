//! Recorded figures, and their comparison with measured ones.
//!
//! The first line of a record's file names the toolchain. Each other line holds a name, a tab and a number.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fmt, fs, io};

/// How far a figure may move without a new record. Instruction counts differ a little between processors.
const TOLERANCE_PERCENT: u64 = 5;

/// Figures by the name of a run or a crate.
pub(super) type Measurements = BTreeMap<String, u64>;

/// A kind of figure.
pub(super) struct CostMetric {
    /// The record's file, from the repository's root.
    pub(super) file: &'static str,
    pub(super) unit: &'static str,
    pub(super) limit: ForbiddenChange,
}

/// The change in a figure that fails the check, if it exceeds the tolerance.
#[derive(Clone, Copy)]
pub(super) enum ForbiddenChange {
    Rise,
    RiseOrFall,
}

#[derive(Debug, PartialEq)]
pub(super) struct CostBaseline {
    /// Figures of different toolchains are not comparable.
    pub(super) toolchain: String,
    pub(super) figures: Measurements,
}

/// A measured figure and its record.
pub(super) struct BaselineComparison<'a> {
    name: &'a str,
    pub(super) recorded: Option<u64>,
    measured: u64,
}

impl CostMetric {
    pub(super) fn save(&self, root: &Path, measured: &CostBaseline) -> io::Result<()> {
        fs::write(root.join(self.file), measured.to_string())?;
        println!("recorded in {}", self.file);
        Ok(())
    }

    /// Prints each figure with its change. Returns whether the figures agree with the record.
    pub(super) fn check(&self, root: &Path, measured: &CostBaseline) -> io::Result<bool> {
        let Self { file, unit, limit } = *self;
        let text = fs::read_to_string(root.join(file));
        let text = text.map_err(|error| io::Error::new(error.kind(), format!("{file}: {error}")))?;
        let recorded = CostBaseline::parse(file, &text)?;
        for change in measured.changes(&recorded) {
            let mark = if change.exceeds(limit) { "  <- differs" } else { "" };
            println!("{:<18} {:>14} {unit}, {change}{mark}", change.name, change.measured);
        }
        if recorded.toolchain != measured.toolchain {
            println!("{file} is not enforced: it was recorded with {}", recorded.toolchain);
        }
        let agrees = measured.agrees_with(&recorded, limit);
        if !agrees {
            eprintln!(
                "cost: over {TOLERANCE_PERCENT} % off {file}. `cargo xtask cost --write` records new figures."
            );
        }
        Ok(agrees)
    }
}

impl CostBaseline {
    pub(super) fn parse(file: &str, text: &str) -> io::Result<Self> {
        let figure = |line: &str| {
            let figure = line
                .split_once('\t')
                .and_then(|(name, number)| Some((name.to_owned(), number.parse().ok()?)));
            figure.ok_or_else(|| {
                io::Error::other(format!("{file}: `{line}` is not a name, a tab and a number"))
            })
        };
        let mut lines = text.lines();
        let toolchain = lines.next().unwrap_or_default().to_owned();
        Ok(Self { toolchain, figures: lines.map(figure).collect::<io::Result<_>>()? })
    }

    pub(super) fn changes<'a>(&'a self, recorded: &'a Self) -> impl Iterator<Item = BaselineComparison<'a>> {
        self.figures.iter().map(|(name, &measured)| BaselineComparison {
            name,
            recorded: recorded.figures.get(name).copied(),
            measured,
        })
    }

    fn agrees_with(&self, recorded: &Self, limit: ForbiddenChange) -> bool {
        self.toolchain != recorded.toolchain || !self.changes(recorded).any(|change| change.exceeds(limit))
    }
}

impl fmt::Display for CostBaseline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.toolchain)?;
        self.figures.iter().try_for_each(|(name, figure)| writeln!(f, "{name}\t{figure}"))
    }
}

impl BaselineComparison<'_> {
    /// A figure without a record exceeds every limit. Otherwise code could move to a new crate unnoticed.
    pub(super) fn exceeds(&self, limit: ForbiddenChange) -> bool {
        let Some(recorded) = self.recorded else { return true };
        let difference = match limit {
            ForbiddenChange::Rise => self.measured.saturating_sub(recorded),
            ForbiddenChange::RiseOrFall => self.measured.abs_diff(recorded),
        };
        difference * 100 > recorded * TOLERANCE_PERCENT
    }
}

impl fmt::Display for BaselineComparison<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(recorded) = self.recorded else { return f.write_str("not recorded") };
        write!(f, "{:+.1} %", 100.0 * (self.measured as f64 - recorded as f64) / recorded.max(1) as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(text: &str) -> CostBaseline {
        CostBaseline::parse("test.tsv", text).expect("the test baseline should parse")
    }

    /// Whether figures agree with a record of 1000 for `sim` and 0 for `pins`.
    fn agrees(measured: &str, limit: ForbiddenChange) -> bool {
        record(measured).agrees_with(&record("rustc 1\nsim\t1000\npins\t0"), limit)
    }

    #[test]
    fn cost_more_than_five_percent_above_the_baseline_fails_the_check() {
        assert!(agrees("rustc 1\nsim\t1050\npins\t0", ForbiddenChange::Rise));
        assert!(!agrees("rustc 1\nsim\t1051\npins\t0", ForbiddenChange::Rise));
        assert!(!agrees("rustc 1\nsim\t1051\npins\t0", ForbiddenChange::RiseOrFall));
        assert!(!agrees("rustc 1\nsim\t1000\npins\t1", ForbiddenChange::Rise));
    }

    #[test]
    fn large_drop_in_cost_fails_only_a_two_sided_check() {
        assert!(agrees("rustc 1\nsim\t1", ForbiddenChange::Rise));
        assert!(agrees("rustc 1\nsim\t950", ForbiddenChange::RiseOrFall));
        assert!(!agrees("rustc 1\nsim\t949", ForbiddenChange::RiseOrFall));
    }

    #[test]
    fn measurement_missing_from_the_baseline_fails_the_check() {
        assert!(!agrees("rustc 1\nsim\t1000\nnew\t1", ForbiddenChange::Rise));
    }

    #[test]
    fn baseline_from_another_toolchain_is_not_enforced() {
        assert!(agrees("rustc 2\nsim\t2000", ForbiddenChange::Rise));
    }

    #[test]
    fn baseline_round_trips_through_its_text_format() {
        let original = record("rustc 1\nsim\t1000\npins\t0");
        assert_eq!(record(&original.to_string()), original);
    }

    #[test]
    fn malformed_line_in_the_baseline_file_is_an_error() {
        let error = CostBaseline::parse("test.tsv", "rustc 1\nsim 1000")
            .expect_err("a line without a tab should be rejected");
        assert_eq!(error.to_string(), "test.tsv: `sim 1000` is not a name, a tab and a number");
    }
}
