//! Runs the seeds of one test, and saves its first failure.

use std::fs;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use testbed::batch::RunLimits;
use testbed::report::{Ending, FindingKind};
use testbed::scenario::{Scenario, Seeds};
use testbed::show::{self, result_chapter};
use testbed::shrink::{Effort, shrink_on};
use testbed::timeline::Keep;
use testbed::view::page;
use testbed::{Bug, RunContext, RunResult, RunSpec, Seed};

use super::GradeArgs;
use crate::args::LimitArgs;
use crate::commands::{record, replay_line};
use crate::interrupt;
use crate::labs::LabTest;
use crate::limits::{Limits, cpu_watch};
use crate::problem::Problem;
use crate::progress_line::ProgressLine;
use crate::term::Terminal;
use crate::thread_pool::{ThreadPool, threads};

/// Shrinking a run with so few operations would not repay its time.
const SMALL_OPERATIONS: u64 = 10;

pub(super) struct TestResult {
    pub(super) test: LabTest,
    pub(super) outcome: TestOutcome,
}

pub(super) enum TestOutcome {
    Passed,
    Failed(TestFailure),
    /// The subject cannot run the test's scenario, for this reason.
    Skipped(String),
}

pub(super) struct TestFailure {
    pub(super) seed: Seed,
    /// A violation, or the reason why the run shows nothing. Neither earns the mark. Bad input is such a
    /// reason here, because it comes from the solution.
    pub(super) ending: Ending,
    pub(super) scenario: PathBuf,
    /// `None` if the run did not finish, because it would not finish a second time either.
    pub(super) saved: Option<SavedFailure>,
}

pub(super) struct SavedFailure {
    pub(super) replay: PathBuf,
    pub(super) report: PathBuf,
    pub(super) has_commands: bool,
}

/// A run that did not pass.
#[derive(Serialize, Deserialize)]
struct FailedRun {
    seed: Seed,
    ending: Ending,
    extent: RunExtent,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum RunExtent {
    /// A limit ended the run.
    Unfinished,
    /// The run failed before any fault, within [`SMALL_OPERATIONS`]. An unwritten part of a skeleton does that.
    Small,
    Large,
}

pub(super) fn file_of(args: &GradeArgs, test: &LabTest, extension: &str) -> PathBuf {
    args.out.join(format!("{}-{}.{extension}", args.lab.name, test.name))
}

pub(super) struct Grader<'a> {
    args: &'a GradeArgs,
    bug: Option<Bug>,
    limits: Limits,
    pool: ThreadPool,
    term: &'a Terminal,
}

impl<'a> Grader<'a> {
    pub(super) fn new(args: &'a GradeArgs, bug: Option<Bug>, term: &'a Terminal) -> Result<Self, Problem> {
        let limits = Limits::new(LimitArgs { timeout: None, memory: None }, threads(args.jobs))?;
        Ok(Self { args, bug, limits, pool: ThreadPool::of(args.jobs), term })
    }

    pub(super) fn attempt(&self, test: &LabTest, scenario: &Scenario) -> Result<TestOutcome, Problem> {
        // The files of an earlier failure would describe code that has changed since.
        for extension in ["toml", "json", "html"] {
            let _ = fs::remove_file(file_of(self.args, test, extension));
        }
        let seeds = self.args.seeds.clone().unwrap_or_else(|| Seeds::range(0, test.seeds));
        match self.first_failure(scenario, &seeds)? {
            Some(run) => self.save(test, scenario, run).map(TestOutcome::Failed),
            None => Ok(TestOutcome::Passed),
        }
    }

    /// The failure of the lowest seed.
    fn first_failure(&self, scenario: &Scenario, seeds: &Seeds) -> Result<Option<FailedRun>, Problem> {
        let Self { bug, limits, .. } = *self;
        let cpu_time = self.args.timeout;
        let runner = interrupt::runner(&self.pool).with_limits(move || {
            let mut memory = limits.watch();
            let mut time = cpu_watch(cpu_time);
            move || memory().or_else(&mut time)
        });
        let mut failure = None;
        // A cancelled run is no failure. It is no pass either, because an interrupted test gets no result.
        runner.in_order(
            seeds.iter(),
            |seed, limits| scenario.spec(*seed, bug).map(|spec| run(&spec, limits)),
            Option::is_some,
            |run| failure = run,
        )?;
        Ok(failure)
    }

    fn save(&self, test: &LabTest, scenario: &Scenario, run: FailedRun) -> Result<TestFailure, Problem> {
        let write = |extension, text: &str| {
            let path = file_of(self.args, test, extension);
            let written =
                fs::create_dir_all(&self.args.out).and_then(|()| interrupt::defer(|| fs::write(&path, text)));
            written.map_err(|error| Problem::Write(path.clone(), error)).map(|()| path)
        };
        let seed = run.seed;
        let file = write("toml", &scenario.source().text)?;
        if run.extent == RunExtent::Unfinished {
            return Ok(TestFailure { seed, ending: run.ending, scenario: file, saved: None });
        }
        let spec = self.shrunk(test, scenario.spec(seed, self.bug)?, &run);
        let replay = file_of(self.args, test, "json");
        record(scenario.source().clone(), spec.clone()).save(&replay)?;
        let (has_commands, (run, timeline)) =
            (scenario.commands().is_some(), show::record(&spec, Keep::default(), None));
        let chapter = result_chapter(&spec, &run, replay_line(&replay, has_commands));
        let report = write("html", &page::html(&[chapter.pack(Some(timeline), 1)]))?;
        let saved = Some(SavedFailure { replay, report, has_commands });
        Ok(TestFailure { seed, ending: run.ending, scenario: file, saved })
    }

    /// Shrinks a failed run. A run stays whole if it only misses an expectation, such as a limit on elections.
    fn shrunk(&self, test: &LabTest, spec: RunSpec, run: &FailedRun) -> RunSpec {
        // An expectation is about the whole scenario. Without its faults or its load, any solution would fail it.
        let is_shrinkable = run.ending.violation().is_some_and(|it| it.kind != FindingKind::Expectation);
        if !is_shrinkable || run.extent == RunExtent::Small || self.args.shrink == 0 {
            return spec;
        }
        let mut line = ProgressLine::new(self.term);
        let effort = Effort { runs: self.args.shrink, ..Effort::default() };
        let shrunk = shrink_on(&interrupt::runner(&self.pool), &spec, &[], effort, |best| {
            line.show(format!("shrinking the failure of {}: run {}", test.title(), best.runs));
            true
        });
        shrunk.map_or(spec, |shrunk| shrunk.spec)
    }
}

fn run(spec: &RunSpec, limits: &RunLimits<'_>) -> Option<FailedRun> {
    let (ending, extent) = match limits.run(spec, RunContext::default()).and_then(RunResult::finished) {
        Ok(RunResult { ending, report, .. }) => {
            let is_small = report.fired.is_empty() && report.operations.invoked <= SMALL_OPERATIONS;
            (ending, if is_small { RunExtent::Small } else { RunExtent::Large })
        }
        Err(unfinished) => (Ending::Limit(unfinished), RunExtent::Unfinished),
    };
    (ending != Ending::Passed).then_some(FailedRun { seed: spec.seed, ending, extent })
}
