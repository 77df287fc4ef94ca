//! Recorded instruction counts, and their comparison with measured ones.
//!
//! The first line of the record's file names the toolchain. Each other line holds a name, a tab and a number.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fmt, fs, io};

/// The record, from the repository's root.
pub(super) const FILE: &str = "xtask/cost.tsv";
/// How far a figure may move without a new record. Instruction counts differ a little between processors.
const TOLERANCE_PERCENT: u64 = 5;

/// Figures by the name of a run.
pub(super) type Measurements = BTreeMap<String, u64>;

#[derive(Debug, PartialEq)]
pub(super) struct CostBaseline {
    /// Figures of different toolchains are not comparable.
    pub(super) toolchain: String,
    pub(super) figures: Measurements,
}

/// A measured figure and its record.
pub(super) struct BaselineComparison<'a> {
    name: &'a str,
    recorded: Option<u64>,
    measured: u64,
}

impl CostBaseline {
    pub(super) fn save(&self, root: &Path) -> io::Result<()> {
        fs::write(root.join(FILE), self.to_string())?;
        println!("recorded in {FILE}");
        Ok(())
    }

    /// Prints each figure with its change. Returns whether the figures agree with the record.
    pub(super) fn check(&self, root: &Path) -> io::Result<bool> {
        let text = fs::read_to_string(root.join(FILE));
        let text = text.map_err(|error| io::Error::new(error.kind(), format!("{FILE}: {error}")))?;
        let recorded = Self::parse(FILE, &text)?;
        for change in self.changes(&recorded) {
            let mark = if change.exceeds_tolerance() { "  <- differs" } else { "" };
            println!("{:<18} {:>14} instructions, {change}{mark}", change.name, change.measured);
        }
        if recorded.toolchain != self.toolchain {
            println!("{FILE} is not enforced: it was recorded with {}", recorded.toolchain);
        }
        let agrees = self.agrees_with(&recorded);
        if !agrees {
            eprintln!(
                "cost: over {TOLERANCE_PERCENT} % off {FILE}. `cargo xtask cost --write` records new figures."
            );
        }
        Ok(agrees)
    }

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

    fn agrees_with(&self, recorded: &Self) -> bool {
        self.toolchain != recorded.toolchain
            || !self.changes(recorded).any(|change| change.exceeds_tolerance())
    }
}

impl fmt::Display for CostBaseline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.toolchain)?;
        self.figures.iter().try_for_each(|(name, figure)| writeln!(f, "{name}\t{figure}"))
    }
}

impl BaselineComparison<'_> {
    /// A fall counts too, so that the record stays tight. So does a figure without a record.
    pub(super) fn exceeds_tolerance(&self) -> bool {
        self.recorded
            .is_none_or(|recorded| self.measured.abs_diff(recorded) * 100 > recorded * TOLERANCE_PERCENT)
    }

    pub(super) fn is_rise(&self) -> bool {
        self.recorded.is_some_and(|recorded| self.measured > recorded)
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

    /// Whether figures agree with a record of 1000 for `busy` and 0 for `idle`.
    fn agrees(measured: &str) -> bool {
        record(measured).agrees_with(&record("rustc 1\nbusy\t1000\nidle\t0"))
    }

    #[test]
    fn cost_more_than_five_percent_above_the_baseline_fails_the_check() {
        assert!(agrees("rustc 1\nbusy\t1050\nidle\t0"));
        assert!(!agrees("rustc 1\nbusy\t1051\nidle\t0"));
        assert!(!agrees("rustc 1\nbusy\t1000\nidle\t1"));
    }

    #[test]
    fn cost_more_than_five_percent_below_the_baseline_fails_the_check() {
        assert!(agrees("rustc 1\nbusy\t950"));
        assert!(!agrees("rustc 1\nbusy\t949"));
    }

    #[test]
    fn measurement_missing_from_the_baseline_fails_the_check() {
        assert!(!agrees("rustc 1\nbusy\t1000\nnew\t1"));
    }

    #[test]
    fn baseline_from_another_toolchain_is_not_enforced() {
        assert!(agrees("rustc 2\nbusy\t2000"));
    }

    #[test]
    fn baseline_round_trips_through_its_text_format() {
        let original = record("rustc 1\nbusy\t1000\nidle\t0");
        assert_eq!(record(&original.to_string()), original);
    }

    #[test]
    fn malformed_line_in_the_baseline_file_is_an_error() {
        let error = CostBaseline::parse("test.tsv", "rustc 1\nbusy 1000")
            .expect_err("a line without a tab should be rejected");
        assert_eq!(error.to_string(), "test.tsv: `busy 1000` is not a name, a tab and a number");
    }
}
