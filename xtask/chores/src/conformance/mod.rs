//! Runs test suites of CPython and Go natively and under supervision, and compares the results.
//!
//! Only the tests that pass natively count, and only those run supervised. A share of them must pass there too, and
//! `failures.tsv` must give a reason for each of the others.
//!
//! The suites come from Debian's packages. Tests that address other hosts never run.

mod cache;
mod cpython;
mod go;
mod native;
mod report;
mod suite;
mod supervised;

use std::io;
use std::path::Path;

use cache::Cache;
use report::{KnownFailures, SuiteResult};
use suite::{Family, Suite};

use crate::cores::on_all_cores;

const FOLDER: &str = "target/conformance";

#[derive(clap::Args)]
pub(crate) struct ConformanceArgs {
    /// Build the test programs and run them natively, even if their results are cached.
    #[arg(long)]
    fresh: bool,
    /// Modules of CPython such as `test_os`, packages of Go such as `os/exec`, `cpython` or `go`; all by default.
    #[arg(value_name = "SUITE")]
    suites: Vec<String>,
}

/// Returns whether the rates are high enough, and all failures are listed.
pub(crate) fn run(root: &Path, options: &ConformanceArgs) -> io::Result<bool> {
    let suites = select(&options.suites)?;
    let known = KnownFailures::read(root)?;
    let folder = root.join(FOLDER);
    let cache = Cache::open(&folder)?;
    let baselines = on_all_cores(&suites, |&suite| Ok((suite, cache.native_passes(suite, options.fresh)?)))?;
    let mut results = on_all_cores(&baselines, |&(suite, ref tests)| {
        eprintln!("running {} supervised", suite.name);
        let verdicts = match suite.family {
            Family::CPython => cpython::run_supervised(&cache.programs, suite, tests),
            Family::Go => go::run_supervised(&cache.programs, suite, tests)?,
        };
        let result = SuiteResult { suite, verdicts };
        result.keep_failures(&folder.join("failures"))?;
        Ok(result)
    })?;
    results.sort_by_key(|result| result.suite);
    let mut has_passed = known.compare(&results);
    for family in Family::ALL {
        has_passed &= report::print_rate(family, &results);
    }
    println!("\nThe output of each failure is in {FOLDER}/failures.");
    Ok(has_passed)
}

fn select(names: &[String]) -> io::Result<Vec<Suite>> {
    let mut suites = Family::ALL.map(Family::suites).concat();
    let is_named = |suite: &Suite, name: &str| name == suite.name || name == suite.family.name();
    if let Some(unknown) = names.iter().find(|name| !suites.iter().any(|suite| is_named(suite, name))) {
        let all = Vec::from_iter(suites.iter().map(|suite| suite.name)).join(", ");
        return Err(io::Error::other(format!("no suite is called `{unknown}`. The suites are: {all}")));
    }
    suites.retain(|suite| names.is_empty() || names.iter().any(|name| is_named(suite, name)));
    Ok(suites)
}
