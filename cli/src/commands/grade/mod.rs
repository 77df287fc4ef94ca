//! `seedbed grade`: runs the tests of a lab on a student's program, or on a built-in protocol.
//!
//! ```text
//! lab, subject → a scenario for each test → runs → TestResult → lines, JSON, JUnit
//! ```
//!
//! A test shows its first failure, shrunk. A skeleton depends on no crate of ours, so all languages run as commands.

mod attempt;
mod output;
mod subject;

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::{Args, ValueHint};
use testbed::scenario::{Scenario, ScenarioError, Seeds, suggest};

use self::attempt::{Grader, TestOutcome, TestResult};
use self::subject::{Subject, SubjectArgs};
use super::{compare, reject_unreachable_bug};
use crate::args::JOBS_MAX;
use crate::exit::Exit;
use crate::interrupt::stop_on_interrupt;
use crate::labs::{self, Lab, LabTest};
use crate::problem::Problem;
use crate::term::Terminal;
use crate::values::duration;
use crate::{guests, views};

#[derive(Debug, Args)]
pub(crate) struct GradeArgs {
    /// The lab; `seedbed list labs` shows them
    #[arg(value_parser = labs::parser())]
    lab: &'static Lab,
    /// Run only this stage or test; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Run these seeds in each test, instead of its own
    #[arg(long, value_name = "A..B", value_parser = compare::bounded)]
    seeds: Option<Seeds>,
    /// The most runs that shrinking a failure may take; 0 keeps it whole
    #[arg(long, value_name = "RUNS", default_value_t = 60)]
    shrink: u64,
    /// The CPU time that one run may use
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration)]
    timeout: Duration,
    /// Number of parallel runs; by default one per core
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    jobs: Option<u16>,
    /// The folder for the scenario, the replay and the report of each failure
    #[arg(long, short, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    out: PathBuf,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    json: bool,
    /// Write the results as JUnit XML
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    junit: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Subject")]
    subject: SubjectArgs,
}

/// A test with its scenario, or with the reason why the subject cannot run that.
type PlannedTest = (LabTest, Result<Scenario, ScenarioError>);

pub(crate) fn run(args: &GradeArgs, term: &Terminal) -> Result<Exit, Problem> {
    // A classroom must not read an earlier result after a failed build.
    args.junit
        .as_deref()
        .map_or(Ok(()), |path| views::prepare(path).and_then(|()| output::begin_junit(args.lab, path)))?;
    let subject = Subject::of(&args.subject, args.lab)?;
    let tests = plan(args, &subject)?;
    let (grader, stop) = (Grader::new(args, subject.bug(), term)?, stop_on_interrupt());
    let mut results = Vec::new();
    for (test, scenario) in tests {
        let outcome = match scenario {
            Ok(scenario) => grader.attempt(&test, &scenario)?,
            Err(error) => TestOutcome::Skipped(first_message(error)),
        };
        if stop.load(Ordering::Relaxed) {
            return Ok(Exit::Interrupted);
        }
        let result = TestResult { test, outcome };
        output::print_result(&result, args.json, term);
        results.push(result);
    }
    output::finish(args, &results, term)
}

/// The selected tests. It refuses a subject that can run none of them.
fn plan(args: &GradeArgs, subject: &Subject) -> Result<Vec<PlannedTest>, Problem> {
    let mut tests = args.lab.tests(subject.kind());
    let is_named = |test: &LabTest, name: &String| [&test.stage, &test.name, &test.title()].contains(&name);
    if let Some(name) = args.only.iter().find(|name| !tests.iter().any(|(test, _)| is_named(test, name))) {
        let mut known = Vec::from_iter(tests.iter().map(|(test, _)| &*test.stage));
        known.dedup();
        let help = suggest(name, known.into_iter().chain(tests.iter().map(|(test, _)| &*test.name)));
        return Err(Problem::refused(
            format!("the lab {} has no stage or test `{name}`", args.lab.name),
            help,
        ));
    }
    tests.retain(|(test, _)| args.only.is_empty() || args.only.iter().any(|name| is_named(test, name)));
    let mut tests = Vec::from_iter(tests.into_iter().map(|(test, mut keys)| {
        labs::merge(&mut keys, subject.keys());
        let file = attempt::file_of(args, &test, "toml").display().to_string();
        (test, Scenario::parse(&file, &keys.to_string(), &[]))
    }));
    let scenarios = || tests.iter().filter_map(|(_, scenario)| scenario.as_ref().ok());
    let Some(first) = scenarios().next() else {
        let why = tests.swap_remove(0).1.err().map(first_message).unwrap_or_default();
        return Err(Problem::refused(
            format!("no test applies: {why}"),
            "choose another subject, or another lab",
        ));
    };
    guests::require_of(first)?;
    reject_unreachable_bug(subject.bug(), scenarios())?;
    Ok(tests)
}

fn first_message(error: ScenarioError) -> String {
    match error {
        ScenarioError::Invalid { mut diagnostics } => diagnostics.swap_remove(0).message,
        error @ ScenarioError::Unreadable { .. } => error.to_string(),
    }
}
