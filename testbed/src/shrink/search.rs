//! The search state: the lightest failing spec so far, and the effort spent.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::OnceLock;

use contract::{Bugs, ClientId, EventKind, Outcome, Seed, Time};
use run::{RunContext, RunSpec};

use super::weight::{least, weight};
use super::{Effort, ShrunkRun, Size, Workers};
use crate::registry;
use crate::report::{Finding, Fired, Report, Subjects, ThreadStall, Verdict};
use crate::scenario::KnownFinding;

/// The number of specs per batch. The result depends neither on this nor on the workers, because only the first success
/// in order counts.
const BATCH: usize = 32;

/// A spec that reproduces the failure, and its run.
pub(super) struct FailingRun {
    pub(super) spec: RunSpec,
    pub(super) report: Report,
    /// Its faults and its end, in the time of the spec.
    pub(super) fired: Vec<Fired>,
    pub(super) end: Time,
    /// When its violation showed, and when an operation first succeeded.
    pub(super) shown_at: Time,
    pub(super) serves_from: Time,
    pub(super) invoked: Vec<(ClientId, u64)>,
    pub(super) witnesses: BTreeSet<(ClientId, u64)>,
    pub(super) stalls: Vec<ThreadStall>,
    /// See [`RunResult::load_start`](run::RunResult::load_start).
    pub(super) load_start: Time,
    subjects: Subjects,
    /// `None` if it has no commands.
    host_paths: Option<BTreeSet<PathBuf>>,
    weight: u64,
    /// The name of the known finding that it shows.
    known: Option<String>,
}

impl FailingRun {
    /// Runs and weighs a spec.
    pub(super) fn of(mut spec: RunSpec, known: &[KnownFinding]) -> Self {
        let run = registry::run_spec(&spec, RunContext::default());
        let weight = weight(&spec, &run.report, run.invoked.len());
        let known = KnownFinding::of_run(known, &run).map(|finding| finding.name.clone());
        let fired = run.fired_in_spec_time();
        let end = run.spec_time(run.report.simulated);
        let shown_at = run.violated_at.map_or(end, |at| run.spec_time(at));
        let answer =
            run.history.events().iter().find(|it| matches!(it.kind, EventKind::Return(Outcome::Ok(_))));
        let serves_from = answer.map_or(Time::ZERO, |answer| run.spec_time(answer.time));
        let subjects = run.ending.violation().map(|it| (*it.subjects).clone()).unwrap_or_default();
        let host_paths = run.guests.as_ref().map(|guests| guests.host_paths.clone());
        let guests = run.guests.unwrap_or_default();
        // Finding a loop again would take seconds in each later run.
        spec.busy_loops = guests.busy_loops;
        Self {
            spec,
            fired,
            end,
            shown_at,
            serves_from,
            witnesses: run.witnesses,
            report: run.report,
            invoked: run.invoked,
            stalls: guests.stalls,
            load_start: run.load_start,
            subjects,
            host_paths,
            weight,
            known,
        }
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

    fn fails_as(&self, other: &Self) -> bool {
        self.report.verdict.agrees(&other.report.verdict) && self.known == other.known
    }
}

/// A finished attempt: its event count, and the spec with its run if it is the new best.
struct ShrinkAttempt {
    events: u64,
    better: Option<Box<FailingRun>>,
}

pub(super) struct ShrinkSearch<'a> {
    pub(super) best: FailingRun,
    /// The finding of the original run.
    pub(super) finding: Finding,
    known: &'a [KnownFinding],
    pub(super) stopped: bool,
    pub(super) runs: u64,
    events: u64,
    effort: Effort,
    workers: &'a dyn Workers,
    proceed: &'a mut dyn FnMut(ShrunkRun) -> bool,
    /// The specs of commands that have run. Built-in runs are too many to remember, and cheap to repeat.
    tried: Vec<RunSpec>,
    before: Size,
    /// The number of world seeds used so far.
    salts: u64,
    /// Whether a planted bug causes the failure. If so, candidates must pass without the bug.
    bug_decides: bool,
}

impl<'a> ShrinkSearch<'a> {
    pub(super) fn new(
        best: FailingRun,
        finding: Finding,
        known: &'a [KnownFinding],
        effort: Effort,
        workers: &'a dyn Workers,
        proceed: &'a mut dyn FnMut(ShrunkRun) -> bool,
    ) -> Self {
        let bug_decides = best.spec.bugs != Bugs::NONE && passes_without_its_bug(&best.spec);
        Self {
            tried: Vec::from_iter(best.spec.system.commands.as_ref().map(|_| best.spec.clone())),
            before: best.size(),
            best,
            finding,
            known,
            stopped: false,
            runs: 0,
            events: 0,
            effort,
            workers,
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
        let outcomes: Vec<OnceLock<Option<ShrinkAttempt>>> = specs.iter().map(|_| OnceLock::new()).collect();
        let best = &self.best;
        let known = self.known;
        let tried = &self.tried;
        let bug_decides = self.bug_decides;
        self.workers.until(specs.len(), &|index| {
            let spec = Some(&specs[index]).filter(|spec| !tried.contains(spec));
            let outcome = spec.and_then(|spec| attempt(spec, best, known, bug_decides));
            let better = outcome.as_ref().is_some_and(|outcome| outcome.better.is_some());
            assert!(outcomes[index].set(outcome).is_ok(), "a worker ran the same job twice");
            better
        });
        let mut found = None;
        for (index, outcome) in outcomes.into_iter().enumerate() {
            let outcome =
                outcome.into_inner().expect("workers must finish every job up to the first success");
            let Some(outcome) = outcome else { continue };
            if self.has_commands() {
                self.tried.push(specs[index].clone());
            }
            self.runs += 1;
            self.events += outcome.events;
            if let Some(better) = outcome.better {
                self.best = *better;
                found = Some(index);
                break;
            }
        }
        let interim = ShrunkRun { cut_short: true, ..self.result() };
        let spent = self.runs >= self.effort.runs || self.events >= self.effort.events;
        self.stopped |= !(self.proceed)(interim) || spent;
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
            subjects: self.best.subjects.clone(),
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
fn passes_without_its_bug(spec: &RunSpec) -> bool {
    let mut healthy = spec.clone();
    healthy.bugs = Bugs::NONE;
    !matches!(registry::run_spec(&healthy, RunContext::default()).report.verdict, Verdict::Violation(_))
}

/// Tries a spec. Returns `None` without running it if its minimum weight is too high.
fn attempt(
    spec: &RunSpec,
    best: &FailingRun,
    known: &[KnownFinding],
    bug_decides: bool,
) -> Option<ShrinkAttempt> {
    if least(spec) >= best.weight {
        return None;
    }
    let run = FailingRun::of(spec.clone(), known);
    let events = run.report.world.events;
    let better =
        run.fails_as(best) && run.weight < best.weight && (!bug_decides || passes_without_its_bug(spec));
    let better = better.then(|| Box::new(run));
    Some(ShrinkAttempt { events, better })
}
