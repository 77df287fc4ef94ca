//! The runs of a sweep: each scenario with each seed.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

use contract::{Bug, Seed};
use run::limit::Exceeded;
use sim::code::FunctionCoverage;

use super::RunRecord;
use super::record::WholeRecord;
use crate::batch::{RunLimits, Runner, Workers};
use crate::scenario::{Scenario, ScenarioError, Seeds};
use crate::spec::RunSpec;

/// The description of a sweep.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Work {
    /// The scenarios to run.
    pub scenarios: Vec<Scenario>,
    /// The seeds for each scenario.
    pub seeds: Seeds,
    /// The bug to plant in each run.
    pub bug: Option<Bug>,
    /// The wall-clock limit of one run. The caller of [`Work::run`] enforces it.
    pub timeout: Option<Duration>,
    /// The memory limit of one run, in bytes. The caller of [`Work::run`] enforces it.
    pub memory: Option<u64>,
    /// Whether a missed `check.sometimes` makes the sweep inconclusive.
    pub require_sometimes: bool,
    /// A program and its arguments that [serve](super::isolated::serve) one run. If empty, all runs share this process.
    pub isolation: Vec<std::ffi::OsString>,
    /// If given, it learns which functions of the nodes' commands run.
    pub functions: Option<FunctionCoverage>,
}

/// One run, as indexes into a [`Work`]. Tasks are ordered as [`Work::tasks`] lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Task {
    /// The index in the list of seeds.
    pub seed_index: u64,
    /// The index in the list of scenarios.
    pub scenario: usize,
}

impl Work {
    /// A sweep without a planted bug and without limits.
    pub fn new(scenarios: Vec<Scenario>, seeds: Seeds) -> Self {
        Self {
            scenarios,
            seeds,
            bug: None,
            timeout: None,
            memory: None,
            require_sometimes: false,
            isolation: Vec::new(),
            functions: None,
        }
    }

    /// The number of runs, unless the seeds have no end.
    pub fn runs(&self) -> Option<u64> {
        (!self.seeds.is_open()).then(|| self.seeds.len().saturating_mul(self.scenarios.len() as u64))
    }

    /// The tasks for a range of seeds. Every scenario gets one seed before any gets the next, so a sweep that stops
    /// early has covered all scenarios.
    pub fn tasks(&self, seed_indexes: Range<u64>) -> impl Iterator<Item = Task> + use<> {
        let scenarios = self.scenarios.len();
        seed_indexes
            .flat_map(move |seed_index| (0..scenarios).map(move |scenario| Task { seed_index, scenario }))
    }

    /// Starts `tasks` in order on `workers`, and passes each result to `take` on the worker's thread.
    ///
    /// Once `take` returns `true`, no further task starts. Every task that has started is still taken.
    ///
    /// `limits` is called at the start of each run. It returns the callback for [`run_within`](crate::run_within).
    pub fn run<L: FnMut() -> Option<Exceeded>>(
        &self,
        tasks: impl Iterator<Item = Task> + Send,
        workers: &dyn Workers,
        limits: impl Fn() -> L + Sync,
        take: impl Fn(Task, Result<RunRecord, ScenarioError>) -> bool + Sync,
    ) {
        self.run_with_provisional_records(tasks, workers, limits, |_, _| (), take);
    }

    /// Like [`run`](Self::run), but `on_failure` gets a provisional record before a failure runs a second time.
    ///
    /// A caller that cannot wait for the final record may add this one to its sweep. The finding then counts, but its
    /// seed is not done.
    pub fn run_with_provisional_records<L: FnMut() -> Option<Exceeded>>(
        &self,
        tasks: impl Iterator<Item = Task> + Send,
        workers: &dyn Workers,
        limits: impl Fn() -> L + Sync,
        on_failure: impl Fn(Task, RunRecord) + Sync,
        take: impl Fn(Task, Result<RunRecord, ScenarioError>) -> bool + Sync,
    ) {
        self.run_on(&Runner::new(workers).with_limits(&limits), tasks, on_failure, take);
    }

    /// Like [`run_with_provisional_records`](Self::run_with_provisional_records), with the workers and the limits of
    /// `runner`. Returns whether an interruption has left a task without its record.
    pub fn run_on(
        &self,
        runner: &Runner<'_>,
        tasks: impl Iterator<Item = Task> + Send,
        on_failure: impl Fn(Task, RunRecord) + Sync,
        take: impl Fn(Task, Result<RunRecord, ScenarioError>) -> bool + Sync,
    ) -> bool {
        runner.as_completed(
            tasks,
            |task, limits| self.perform(*task, limits, &on_failure),
            |_, task, result| {
                let is_last = take(task, result.map(RunRecord::from));
                if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            },
        )
    }

    pub(super) fn perform(
        &self,
        task: Task,
        limits: &RunLimits<'_>,
        on_failure: impl Fn(Task, RunRecord),
    ) -> Result<WholeRecord, ScenarioError> {
        let unless_interrupted = |task, record| {
            // The signal may have caused the failure.
            if !limits.is_interrupted() {
                on_failure(task, record);
            }
        };
        RunRecord::run(self, task, limits, unless_interrupted).map(WholeRecord::from)
    }

    /// Draws the plan of a run that has a record.
    pub(super) fn spec_again(
        &self,
        scenario: &Scenario,
        seed: Seed,
        passed_over: &BTreeSet<String>,
    ) -> RunSpec {
        let mut spec = scenario
            .spec(seed, self.bug)
            .expect("planning succeeded for this seed before, so it should succeed again");
        spec.passed_over.clone_from(passed_over);
        spec
    }
}
