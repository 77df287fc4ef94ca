//! Specs and verdicts, for the other tests.

use std::path::Path;

use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{Bug, Report, RunSpec, Seed, Verdict, run_spec};

/// A spec of a file in `scenarios/`.
pub(crate) fn spec(file: &str, row: Option<&str>, seed: u64, bug: Option<Bug>) -> RunSpec {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(file);
    let scenario = Scenario::load_row(&path, &[], row).unwrap_or_else(|error| panic!("{error}"));
    scenario.spec(Seed(seed), bug).expect("the scenario should yield a spec")
}

/// A spec of a scenario's text.
pub(crate) fn spec_of(text: &str, seed: u64, bug: Option<Bug>) -> RunSpec {
    let scenario = Scenario::parse("test.toml", text, &[]).unwrap_or_else(|error| panic!("{error}"));
    scenario.spec(Seed(seed), bug).expect("the scenario should yield a spec")
}

pub(crate) fn report(spec: &RunSpec) -> Report {
    run_spec(spec, Default::default()).report
}

pub(crate) fn verdict(spec: &RunSpec) -> Verdict {
    report(spec).verdict
}
