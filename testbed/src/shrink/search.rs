//! The search state: the lightest failing spec so far, and the effort spent.

use std::ops::Deref;

use contract::{Bugs, Seed};
use run::{RunContext, RunSpec};
use serde::{Deserialize, Serialize};

use super::cut::lacks_work;
use super::summary::{FailureReading, FailureSummary};
use super::weight::least;
use super::{Effort, ShrunkRun, Size};
use crate::batch::{EndingReading, RunLimits, Runner};
use crate::report::Violation;

/// The number of specs per batch. The result depends neither on this nor on the workers, because only the first success
/// in order counts.
const BATCH: usize = 32;

/// A spec that reproduces the failure, and its run.
pub(super) struct FailingRun {
    pub(super) spec: RunSpec,
    summary: FailureSummary,
}

impl Deref for FailingRun {
    type Target = FailureSummary;

    fn deref(&self) -> &FailureSummary {
        &self.summary
    }
}

impl FailingRun {
    pub(super) fn new(mut spec: RunSpec, summary: FailureSummary) -> Self {
        // Finding a loop again would take seconds in each later run.
        spec.busy_loops.clone_from(&summary.busy_loops);
        Self { spec, summary }
    }

    pub(super) fn size(&self) -> Size {
        let struck = self.report.fired.iter().filter(|fired| fired.action.is_some()).count();
        Size {
            faults: struck.max(
                self.spec.schedule.len() - self.spec.faults().filter(|fault| fault.is_all_points()).count(),
            ),
            operations: self.report.operations.invoked as usize,
            clients: self.spec.world.clients,
            nodes: self.spec.world.nodes,
            time: self.report.simulated,
        }
    }
}

/// A finished attempt: its event count, and its run if that is the new best.
#[derive(Serialize, Deserialize)]
struct ShrinkAttempt {
    events: u64,
    better: Option<Box<FailureSummary>>,
}

pub(super) struct ShrinkSearch<'a, 'r> {
    pub(super) best: FailingRun,
    /// The violation of the original run.
    pub(super) violation: Violation,
    reading: &'a FailureReading,
    pub(super) stopped: bool,
    pub(super) runs: u64,
    events: u64,
    effort: Effort,
    runner: &'a Runner<'r>,
    proceed: &'a mut dyn FnMut(ShrunkRun) -> bool,
    /// The specs of commands that have run. Built-in runs are too many to remember, and cheap to repeat.
    tried: Vec<RunSpec>,
    before: Size,
    /// The number of world seeds used so far.
    salts: u64,
    /// Whether a planted bug causes the failure. If so, candidates must pass without the bug.
    bug_decides: bool,
}

impl<'a, 'r> ShrinkSearch<'a, 'r> {
    pub(super) fn new(
        best: FailingRun,
        reading: &'a FailureReading,
        effort: Effort,
        runner: &'a Runner<'r>,
        proceed: &'a mut dyn FnMut(ShrunkRun) -> bool,
    ) -> Self {
        let bug_decides = best.spec.bugs != Bugs::NONE && passes_without_its_bug(&best.spec, runner.limits());
        Self {
            tried: Vec::from_iter(best.spec.system.commands.as_ref().map(|_| best.spec.clone())),
            before: best.size(),
            violation: best.violation.clone(),
            best,
            reading,
            stopped: false,
            runs: 0,
            events: 0,
            effort,
            runner,
            proceed,
            salts: 0,
            bug_decides,
        }
    }

    pub(super) fn accept(&mut self, spec: RunSpec) -> bool {
        self.first([spec]).is_some()
    }

    /// Tries specs in order. The first lighter spec that fails in the same way becomes the best. Returns its index.
    pub(super) fn first(&mut self, specs: impl IntoIterator<Item = RunSpec>) -> Option<usize> {
        let mut specs = specs.into_iter();
        let mut before = 0;
        while !self.stopped {
            let room = self.effort.runs.saturating_sub(self.runs).clamp(1, BATCH as u64) as usize;
            let batch: Vec<RunSpec> = specs.by_ref().take(room).collect();
            if batch.is_empty() {
                return None;
            }
            if let Some(index) = self.batch(&batch) {
                return Some(before + index);
            }
            before += batch.len();
        }
        None
    }

    fn batch(&mut self, specs: &[RunSpec]) -> Option<usize> {
        let Self { best, reading, tried, bug_decides, .. } = &*self;
        let attempts = self.runner.collect(
            specs.iter(),
            |spec, limits| {
                // A spec that cannot be lighter needs no run.
                let is_useless = tried.contains(spec) || least(spec) >= best.weight;
                (!is_useless).then(|| attempt(spec, best, reading, *bug_decides, limits))
            },
            |attempt| attempt.as_ref().is_some_and(|attempt| attempt.better.is_some()),
        );
        let mut found = None;
        for (index, attempt) in attempts.into_iter().enumerate() {
            let Some(attempt) = attempt else { continue };
            if self.has_commands() {
                self.tried.push(specs[index].clone());
            }
            self.runs += 1;
            self.events += attempt.events;
            if let Some(better) = attempt.better {
                self.best = FailingRun::new(specs[index].clone(), *better);
                found = Some(index);
            }
        }
        let interim = ShrunkRun { cut_short: true, ..self.result() };
        let spent = self.runs >= self.effort.runs || self.events >= self.effort.events;
        self.stopped |= !(self.proceed)(interim) || spent || self.runner.limits().is_interrupted();
        found
    }

    pub(super) fn result(&self) -> ShrunkRun {
        ShrunkRun {
            spec: self.best.spec.clone(),
            report: self.best.report.clone(),
            before: self.before,
            after: self.best.size(),
            runs: self.runs,
            cut_short: self.stopped,
            violation: self.best.violation.clone(),
            faults: self.best.faults.clone(),
            host_paths: self.best.host_paths.clone(),
        }
    }

    /// The same spec with a new world seed.
    pub(super) fn salted(&mut self, mut spec: RunSpec) -> RunSpec {
        self.salts += 1;
        spec.world.seed = Seed(spec.seed.0.wrapping_add(self.salts));
        spec
    }
}

/// Whether the spec has no violation once its planted bug is removed.
pub(crate) fn passes_without_its_bug(spec: &RunSpec, limits: &RunLimits<'_>) -> bool {
    let mut healthy = spec.clone();
    healthy.bugs = Bugs::NONE;
    limits.run(&healthy, RunContext::default()).is_ok_and(|run| run.ending.violation().is_none())
}

fn attempt(
    spec: &RunSpec,
    best: &FailingRun,
    reading: &FailureReading,
    bug_decides: bool,
    limits: &RunLimits<'_>,
) -> ShrinkAttempt {
    let (events, failure) = limits.read(spec, reading);
    let ending_of = |spec: &RunSpec| Some(limits.read(spec, &EndingReading));
    let is_cut_too_short = || spec.until < best.spec.until && lacks_work(spec, &best.violation, ending_of);
    let is_better = |run: &FailureSummary| {
        run.fails_as(best)
            && run.weight < best.weight
            && (!bug_decides || passes_without_its_bug(spec, limits))
            && !is_cut_too_short()
    };
    ShrinkAttempt { events, better: failure.ok().filter(|run| is_better(run)) }
}
