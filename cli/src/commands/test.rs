//! `seedbed test`: a hunt with the defaults that fit an application.
//!
//! ```text
//! a run without faults → the saved failures → the hunt → shrinking → summary, page and JUnit
//! ```
//!
//! With a command after `--`, it runs a project's own [`suite`] instead.

mod project;
pub(crate) mod suite;

use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueHint};
use testbed::scenario::Scenario;

use super::hunt::{self, HuntArgs, TestOptions};
use super::sweep::args::{MAX_FAILURES, RunSelectionArgs, junit, option};
use crate::args::{JOBS_MAX, LimitArgs};
use crate::calendar;
use crate::changes::ScenarioChanges;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::scenarios;
use crate::term::Terminal;
use crate::text::myself;
use crate::triage::TriageArgs;
use crate::values::duration;

const TIME: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub(crate) struct TestArgs {
    /// Files, folders or built-in names [default: the scenario or Compose file of this folder]
    #[arg(value_name = "SCENARIO", value_hint = ValueHint::AnyPath)]
    scenarios: Vec<PathBuf>,
    /// Search for this long [default: 2m, unless --runs is given]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    time: Option<Duration>,
    /// Stop after this many runs; in a suite, of each test
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    runs: Option<u64>,
    /// The seed of the search [default: a new one]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Stop after this many findings
    #[arg(long, value_name = "N", default_value_t = MAX_FAILURES, value_parser = clap::value_parser!(u32).range(1..))]
    max_failures: u32,
    /// The folder for the page, the replays and JUnit
    #[arg(long, value_name = "DIR", default_value = "runs", value_hint = ValueHint::DirPath)]
    out: PathBuf,
    /// Write JUnit XML there [default: junit.xml in --out]
    #[arg(long, value_name = "FILE", value_parser = junit, value_hint = ValueHint::FilePath)]
    junit: Option<PathBuf>,
    #[command(flatten)]
    changes: ScenarioChanges,
    #[command(flatten)]
    limits: LimitArgs,
    /// Parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    jobs: Option<u16>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    /// Show the evidence of every finding
    #[arg(long, short)]
    verbose: bool,
    #[command(flatten)]
    triage: TriageArgs,
    /// Run a project's own tests under varied timing, as in `-- go test ./...`
    #[arg(last = true, value_name = "COMMAND", conflicts_with_all = ["report", "open", "since", "bug"])]
    command: Vec<String>,
}

impl TestArgs {
    fn time(&self) -> Option<Duration> {
        self.time.or(self.runs.is_none().then_some(TIME))
    }

    /// A project's tests expect the present, as for its certificates. The command that repeats the call keeps the date.
    fn date_suite(&mut self) {
        let is_given = self.changes.set.iter().any(|change| change.starts_with("clock.start"));
        if self.scenarios.is_empty() && !is_given {
            self.changes.set.insert(0, format!("clock.start={}", calendar::tomorrow()));
        }
    }

    /// The command that repeats the call, without its `--runs` and its suite.
    fn words(&self, seed: u64) -> Vec<String> {
        let mut words = vec![myself(), "test".to_owned()];
        words.extend(self.scenarios.iter().map(|path| path.display().to_string()));
        words.extend(option("row", &self.changes.row));
        words.extend(super::changed(&self.changes));
        words.extend(option("seed", [seed]));
        words
    }
}

pub(crate) fn run(mut args: TestArgs, term: &Terminal) -> Result<Exit, Problem> {
    let junit = args.junit.clone().unwrap_or_else(|| args.out.join("junit.xml"));
    // The standard library seeds each hasher from the operating system.
    let seed = args.seed.unwrap_or_else(|| RandomState::new().hash_one(()) % 1_000_000);
    if !args.command.is_empty() {
        args.date_suite();
        return suite::run(&args, seed, &junit, term);
    }
    let paths = if args.scenarios.is_empty() { project::scenario_files()? } else { args.scenarios.clone() };
    let selection = RunSelectionArgs {
        scenarios: paths.clone(),
        changes: args.changes.clone(),
        ..RunSelectionArgs::default()
    };
    // CI must not show the results of an earlier call.
    let work = selection.load().inspect_err(|_| {
        if junit.exists() {
            let _ = hunt::junit::begin(&junit);
        }
    })?;
    let scenarios = work.scenarios.into_iter().map(with_defaults).collect::<Result<Vec<_>, _>>()?;
    let words = args.words(seed);
    let time = args.time();
    let options = TestOptions { saved: project::saved_failures(&scenarios, &args.out, term), junit, words };
    let mut triage = args.triage;
    triage.page.default_to(args.out.join("report.html"));
    let hunt = HuntArgs {
        scenarios: paths,
        seed,
        time,
        runs: args.runs,
        max_failures: args.max_failures,
        out: args.out,
        share: false,
        changes: args.changes,
        limits: args.limits,
        jobs: args.jobs,
        json: args.json,
        verbose: args.verbose,
        triage,
    };
    hunt::search(&hunt, &scenarios, Some(&options), term)
}

/// The defaults are overrides, so that a replay has them too.
fn with_defaults(scenario: Scenario) -> Result<Scenario, Problem> {
    let source = scenario.source();
    let mut set = source.set.clone();
    if !scenario.has_faults() {
        set.push("swarm={}".to_owned());
    }
    set.extend(scenario.unbuilt_services().iter().map(|name| format!("service.{name}.dependency=true")));
    if set == source.set {
        return Ok(scenario);
    }
    Ok(scenarios::parse_row(source.file.as_ref(), &set, source.row.as_deref())?)
}
