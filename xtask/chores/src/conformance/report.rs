//! Compares the supervised results with the required rates, and with the list of known failures.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use super::suite::{Family, Suite, Verdict};

/// After a line of headings, each line has a suite, a test, and why that fails.
const LIST: &str = "xtask/chores/src/conformance/failures.tsv";

/// The supervised verdicts on the tests of a suite that pass natively.
pub(super) struct SuiteResult {
    pub(super) suite: Suite,
    pub(super) verdicts: Vec<Verdict>,
}

impl SuiteResult {
    fn failures(&self) -> impl Iterator<Item = &Verdict> {
        self.verdicts.iter().filter(|verdict| !verdict.has_passed)
    }

    fn passes(&self) -> usize {
        self.verdicts.len() - self.failures().count()
    }

    /// Replaces the suite's folder in `folder` by one with a file for each failure.
    pub(super) fn keep_failures(&self, folder: &Path) -> io::Result<()> {
        let folder = folder.join(self.suite.file_stem());
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::create_dir_all(&folder)?;
        for failure in self.failures() {
            fs::write(folder.join(format!("{}.txt", failure.test)), failure.output.join("\n") + "\n")?;
        }
        Ok(())
    }
}

/// The suite and the name of each test that may fail.
pub(super) struct KnownFailures(BTreeSet<(String, String)>);

impl KnownFailures {
    pub(super) fn read(root: &Path) -> io::Result<Self> {
        let suites = Family::ALL.map(Family::suites).concat();
        let is_suite = |name: &str| suites.iter().any(|suite| suite.name == name);
        let mut known = BTreeSet::new();
        for (number, line) in (1..).zip(fs::read_to_string(root.join(LIST))?.lines()).skip(1) {
            match Vec::from_iter(line.split('\t'))[..] {
                [suite, test, reason] if is_suite(suite) && !reason.trim().is_empty() => {
                    known.insert((suite.to_owned(), test.to_owned()));
                }
                _ => {
                    return Err(io::Error::other(format!(
                        "{LIST}:{number}: expected a suite, a test and a reason"
                    )));
                }
            }
        }
        Ok(Self(known))
    }

    /// Prints each failure, and each listed test that passes. Returns whether all failures are listed.
    pub(super) fn compare(&self, results: &[SuiteResult]) -> bool {
        let mut unlisted = 0;
        for SuiteResult { suite, verdicts } in results {
            for Verdict { test, has_passed, last_line, .. } in verdicts {
                let is_listed = self.0.contains(&(suite.name.to_owned(), test.clone()));
                match (has_passed, is_listed) {
                    (true, false) => {}
                    (true, true) => println!("listed, but passes: {} {test}", suite.name),
                    (false, true) => println!("fails as listed: {} {test}\n    {last_line}", suite.name),
                    (false, false) => {
                        println!("FAILS: {} {test}\n    {last_line}", suite.name);
                        unlisted += 1;
                    }
                }
            }
        }
        if unlisted > 0 {
            println!("\nFailures missing from {LIST}: {unlisted}");
        }
        unlisted == 0
    }
}

/// Prints the counts of a family. Returns false if all its suites have run, and its rate is too low.
pub(super) fn print_rate(family: Family, results: &[SuiteResult]) -> bool {
    let results = Vec::from_iter(results.iter().filter(|result| result.suite.family == family));
    if results.is_empty() {
        return true;
    }
    println!("\n{:<16}{:>8}{:>12}", family.name(), "native", "supervised");
    for result in &results {
        println!("{:<16}{:>8}{:>12}", result.suite.name, result.verdicts.len(), result.passes());
    }
    let native: usize = results.iter().map(|result| result.verdicts.len()).sum();
    let supervised: usize = results.iter().map(|result| result.passes()).sum();
    let is_whole = results.len() == family.suites().len();
    let is_enough = supervised * 100 >= native * family.percent_min();
    let judgement = match (is_whole, is_enough) {
        (false, _) => "only all suites are judged".to_owned(),
        (true, true) => format!("{} % are required", family.percent_min()),
        (true, false) => format!("BELOW the required {} %", family.percent_min()),
    };
    // Rounded down, so that a rate that is too low never looks high enough.
    let permille = supervised * 1000 / native;
    println!(
        "{:<16}{native:>8}{supervised:>12}  {}.{} % ({judgement})",
        "total",
        permille / 10,
        permille % 10
    );
    is_enough || !is_whole
}
