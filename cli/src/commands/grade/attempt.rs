//! Runs the seeds of one test, and saves its first failure.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use testbed::report::FindingKind;
use testbed::scenario::{Scenario, Seeds};
use testbed::show::{self, run_chapter};
use testbed::shrink::{Effort, Workers, shrink_spec};
use testbed::timeline::Keep;
use testbed::view::page;
use testbed::{Bug, RunContext, RunSpec, Seed, Verdict};

use super::GradeArgs;
use crate::args::LimitArgs;
use crate::commands::{record, replay_line};
use crate::interrupt::{self, stop_on_interrupt};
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
    /// A violation, or the reason why the run shows nothing. Neither earns the mark.
    pub(super) verdict: Verdict,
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
struct FailedRun {
    spec: RunSpec,
    verdict: Verdict,
    extent: RunExtent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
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

    /// The failure of the lowest seed. Runs start in order, so the number of threads does not change it.
    fn first_failure(&self, scenario: &Scenario, seeds: &Seeds) -> Result<Option<FailedRun>, Problem> {
        let failures = Mutex::new(BTreeMap::new());
        let stop = stop_on_interrupt();
        let bug = self.bug;
        let limits = self.limits;
        let cpu_time = self.args.timeout;
        self.pool.until(usize::try_from(seeds.len()).unwrap_or(usize::MAX), &|index| {
            let failure = scenario
                .spec(seeds.get(index as u64), bug)
                .map(|spec| run(spec, limits, cpu_time))
                .transpose();
            let is_last = failure.is_some() || stop.load(Ordering::Relaxed);
            failures.lock().expect("no run panics with the lock").extend(failure.map(|it| (index, it)));
            is_last
        });
        Ok(failures.into_inner().expect("no run panics with the lock").into_values().next().transpose()?)
    }

    fn save(&self, test: &LabTest, scenario: &Scenario, run: FailedRun) -> Result<TestFailure, Problem> {
        let write = |extension, text: &str| {
            let path = file_of(self.args, test, extension);
            let written =
                fs::create_dir_all(&self.args.out).and_then(|()| interrupt::defer(|| fs::write(&path, text)));
            written.map_err(|error| Problem::Write(path.clone(), error)).map(|()| path)
        };
        let (seed, file) = (run.spec.seed, write("toml", &scenario.source().text)?);
        if run.extent == RunExtent::Unfinished {
            return Ok(TestFailure { seed, verdict: run.verdict, scenario: file, saved: None });
        }
        let (spec, replay) = (self.shrunk(test, run), file_of(self.args, test, "json"));
        record(scenario.source().clone(), spec.clone()).save(&replay)?;
        let (has_commands, (run, timeline)) =
            (scenario.commands().is_some(), show::record(&spec, Keep::default(), None));
        let chapter = run_chapter(&spec, &run.report, replay_line(&replay, has_commands));
        let report = write("html", &page::html(&[chapter.pack(Some(timeline), 1)]))?;
        let saved = Some(SavedFailure { replay, report, has_commands });
        Ok(TestFailure { seed, verdict: run.report.verdict, scenario: file, saved })
    }

    fn shrunk(&self, test: &LabTest, FailedRun { spec, verdict, extent }: FailedRun) -> RunSpec {
        // An expectation is about the whole scenario. Without its faults or its load, any solution would fail it.
        let is_shrinkable =
            matches!(&verdict, Verdict::Violation(finding) if finding.kind() != FindingKind::Expectation);
        if !is_shrinkable || extent == RunExtent::Small || self.args.shrink == 0 {
            return spec;
        }
        let (mut line, stop) = (ProgressLine::new(self.term), stop_on_interrupt());
        let effort = Effort { runs: self.args.shrink, ..Effort::default() };
        let shrunk = shrink_spec(&spec, effort, &self.pool, |progress| {
            line.show(format!("shrinking the failure of {}: run {}", test.title(), progress.runs));
            !stop.load(Ordering::Relaxed)
        });
        shrunk.map_or(spec, |shrunk| shrunk.spec)
    }
}

fn run(spec: RunSpec, limits: Limits, cpu_time: Duration) -> Option<FailedRun> {
    let mut memory = limits.watch();
    let mut time = cpu_watch(cpu_time);
    let mut exceeded = || interrupt::cancellation().or_else(&mut memory).or_else(&mut time);
    let ended = testbed::run_spec_within(&spec, RunContext::default(), &mut exceeded);
    // A cancelled run is no failure. It is no pass either, because an interrupted test gets no result.
    if interrupt::is_requested() {
        return None;
    }
    let (verdict, extent) = match ended.and_then(testbed::RunResult::finished) {
        Ok(testbed::RunResult { report, .. }) => {
            let is_small = report.fired.is_empty() && report.operations.invoked <= SMALL_OPERATIONS;
            (report.verdict, if is_small { RunExtent::Small } else { RunExtent::Large })
        }
        Err(unfinished) => (Verdict::Inconclusive { what: unfinished.to_string() }, RunExtent::Unfinished),
    };
    (verdict != Verdict::Ok).then_some(FailedRun { spec, verdict, extent })
}
