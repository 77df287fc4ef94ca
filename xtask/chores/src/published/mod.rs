//! `cargo xtask published`: repeats published experiments and compares the results.

mod elections;
mod partitions;
mod regions;
mod trial;

/// How near to a published value a measured one must be.
#[derive(Clone, Copy)]
enum Tolerance {
    /// Within this share of it.
    Share(f64),
    /// Not above it.
    AtMost,
    /// The value is printed and not judged.
    Reported,
}

/// A published value and the measured one.
struct Comparison {
    what: String,
    expected: f64,
    measured: f64,
    unit: &'static str,
    tolerance: Tolerance,
}

impl Comparison {
    /// `None` if the value has no tolerance.
    fn holds(&self) -> Option<bool> {
        match self.tolerance {
            Tolerance::Share(share) => Some((self.measured / self.expected - 1.0).abs() <= share),
            Tolerance::AtMost => Some(self.measured <= self.expected),
            Tolerance::Reported => None,
        }
    }

    fn print(&self) {
        let tolerance = match self.tolerance {
            Tolerance::Share(share) => format!("±{:.0} %", share * 100.0),
            Tolerance::AtMost => "at most".to_owned(),
            Tolerance::Reported => "none".to_owned(),
        };
        let off = (self.measured / self.expected - 1.0) * 100.0;
        println!(
            "{:<52} {:>9.2} {:>9.2} {:<3} {off:>+7.1} %  {tolerance:<8} {}",
            self.what,
            self.expected,
            self.measured,
            self.unit,
            verdict(self.holds())
        );
    }
}

fn verdict(holds: Option<bool>) -> &'static str {
    match holds {
        Some(true) => "holds",
        Some(false) => "DOES NOT HOLD",
        None => "reported only",
    }
}

fn summary(verdicts: &[Option<bool>]) -> String {
    let [held, failed, reported] =
        [Some(true), Some(false), None].map(|kind| verdicts.iter().filter(|it| **it == kind).count());
    format!("{held} of {} hold; {reported} more are reported only", held + failed)
}

/// Prints published and measured values. Returns whether all judged ones hold.
pub(crate) fn run() -> bool {
    println!("{:<52} {:>9} {:>9}", "", "published", "measured");
    let mut values = Vec::new();
    for section in [elections::figure_16, elections::wide_area, elections::first_timeout, regions::latencies]
    {
        for line in section() {
            line.print();
            values.push(line.holds());
        }
    }
    println!("{}", summary(&values));
    let cells = partitions::print();
    println!("{}", summary(&cells));
    !values.contains(&Some(false)) && !cells.contains(&Some(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measurement_too_far_from_the_published_value_fails() {
        let line = |measured, tolerance| Comparison {
            what: String::new(),
            expected: 10.0,
            measured,
            unit: "",
            tolerance,
        };
        let verdicts = [
            line(10.4, Tolerance::Share(0.05)),
            line(10.6, Tolerance::Share(0.05)),
            line(10.0, Tolerance::AtMost),
            line(10.1, Tolerance::AtMost),
            line(40.0, Tolerance::Reported),
        ]
        .map(|line| line.holds());
        assert_eq!(verdicts, [Some(true), Some(false), Some(true), Some(false), None]);
        assert_eq!(summary(&verdicts), "2 of 4 hold; 1 more are reported only");
    }

    #[test]
    fn time_to_the_first_election_timeout_matches_the_analytic_formula() {
        assert!(elections::first_timeout().iter().all(|line| line.holds() == Some(true)));
    }
}
