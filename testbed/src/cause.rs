//! Finds the cause of a failure by experiment.
//!
//! A fault counts as a cause only if the run passes without it. That says that the failure needs the fault, and not
//! which code is wrong.
//!
//! After shrinking, each fault is left out in turn if at most eight are left, and otherwise each kind. A confirmed kill
//! or power loss also lists the requests that it left without an answer. They are leads, and may be harmless.

use contract::Time;
use run::{RunContext, RunResult, RunSpec};
use serde::{Deserialize, Serialize};
use timeline::Sentence;

use crate::batch::{EndingReading, RunLimits, Runner};
use crate::plan::Kind;
use crate::report::{DataLoss, Ending, Fact, FindingKind, FiredFault, LostWrite, Violation};
use crate::scenario::KnownFinding;
use crate::shrink::{Effort, ShrunkRun, shrink_on};

/// Each fault of a run costs one experiment, so a run with more is left unconfirmed.
const FAULTS_MAX: usize = 8;
/// A diagnosis lists this many losses.
const LOSSES_MAX: usize = 3;

/// The end of a failing run after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Experiment {
    /// It has the same signature.
    FailsAlike,
    /// It passes.
    Passes,
    /// It has another violation, or no verdict.
    Undecided,
}

impl Experiment {
    /// Whether the failure needs the faults that were left out. `None` if the experiment does not say.
    pub fn needs_fault(self) -> Option<bool> {
        match self {
            Self::FailsAlike => Some(false),
            Self::Passes => Some(true),
            Self::Undecided => None,
        }
    }
}

/// A small run of a finding, and what experiments say about it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The run.
    pub spec: RunSpec,
    /// Its violation.
    pub violation: Violation,
    /// The faults that struck before that.
    pub faults: Vec<FiredFault>,
    /// Whether it passes without each of those.
    pub is_confirmed: bool,
    /// Its end without all of them.
    pub without_faults: Experiment,
    /// If they are not confirmed: each kind without whose faults it passes.
    pub needed_kinds: Vec<Kind>,
    /// Lost data that a node has read again. It is empty unless the run passes with kills in place of its power losses,
    /// and the violation itself shows no trace of a fault.
    pub losses: Vec<LostWrite>,
    /// Requests whose server a confirmed fault took down before it answered.
    pub cut_requests: Vec<Sentence>,
}

/// The same run without any fault.
fn without_faults(spec: &RunSpec) -> RunSpec {
    let mut calm = spec.clone();
    calm.schedule.retain(|entry| entry.fault().is_none());
    calm
}

fn experiment(limits: &RunLimits<'_>, spec: &RunSpec, signature: &str) -> Experiment {
    match limits.read(spec, &EndingReading) {
        Ending::Violation(violation) if violation.signature == signature => Experiment::FailsAlike,
        Ending::Passed => Experiment::Passes,
        _ => Experiment::Undecided,
    }
}

/// Repeats a run that fails with `signature`, but without its faults. A run that has none needs no repetition.
pub fn try_without_faults(limits: &RunLimits<'_>, spec: &RunSpec, signature: &str) -> Experiment {
    match spec.faults().next() {
        Some(_) => experiment(limits, &without_faults(spec), signature),
        None => Experiment::FailsAlike,
    }
}

/// The effort of a brief shrinking. Sixty runs take a swarm of Linux programs down to a few faults.
pub fn brief_effort(spec: &RunSpec) -> Effort {
    match spec.system.commands {
        Some(_) => Effort { runs: 60, events: u64::MAX },
        None => Effort { runs: 2_000, events: 10_000_000 },
    }
}

/// Shrinks a run that fails with `signature` within `effort`, and then [confirms](confirm) its faults.
pub fn diagnose(
    runner: &Runner<'_>,
    spec: &RunSpec,
    signature: &str,
    known: &[KnownFinding],
    effort: Effort,
) -> Option<Diagnosis> {
    // Shrinking would come to the same, but only after many runs.
    let needs_no_fault = try_without_faults(runner.limits(), spec, signature) == Experiment::FailsAlike;
    let start = if needs_no_fault { without_faults(spec) } else { spec.clone() };
    let shrunk = shrink_on(runner, &start, known, effort, |best| !is_small(&best)).ok()?;
    confirm(runner, shrunk.spec, known)
}

/// Whether further shrinking could only move a run's one fault. A stall's places would become fewer too.
fn is_small(run: &ShrunkRun) -> bool {
    let has_stalls = run.spec.faults().any(|fault| fault.action.kind.stalls_threads());
    run.spec.system.commands.is_some() && run.after.faults <= 1 && run.after.operations == 0 && !has_stalls
}

/// Leaves out each fault of a small failing run in turn, and drops those that it does not need. `None` if the run does
/// not fail.
pub fn confirm(runner: &Runner<'_>, mut spec: RunSpec, known: &[KnownFinding]) -> Option<Diagnosis> {
    let limits = runner.limits();
    let mut run = limits.run(&spec, RunContext::default()).ok()?;
    let signature = run.ending.violation()?.signature.clone();
    let is_confirmed = loop {
        if spec.faults().count() > FAULTS_MAX {
            break false;
        }
        let indices = (0..spec.schedule.len()).filter(|index| spec.schedule[*index].fault().is_some());
        let fewer = Vec::from_iter(indices.map(|index| {
            let mut fewer = spec.clone();
            fewer.schedule.remove(index);
            fewer
        }));
        let experiments = runner.collect(
            fewer.iter(),
            |fewer, limits| experiment(limits, fewer, &signature),
            |experiment| *experiment == Experiment::FailsAlike,
        );
        let Some(needless) = experiments.iter().position(|it| *it == Experiment::FailsAlike) else {
            break experiments.len() == fewer.len() && experiments.iter().all(|it| *it == Experiment::Passes);
        };
        let smaller = limits.run(&fewer[needless], RunContext::default()).ok()?;
        // A known finding may have the same signature.
        if KnownFinding::of_run(known, &smaller) != KnownFinding::of_run(known, &run) {
            break false;
        }
        spec = fewer[needless].clone();
        run = smaller;
    };
    let violation = run.ending.violation()?.clone();
    let without_faults = match spec.faults().count() {
        1 if is_confirmed => Experiment::Passes,
        _ => try_without_faults(limits, &spec, &signature),
    };
    let losses = decisive_losses(limits, &spec, &run, &violation);
    let cut_requests = match &run.guests {
        Some(guests) if is_confirmed => guests.cut_requests.clone(),
        _ => Vec::new(),
    };
    let faults = Vec::from_iter(run.strikes().cloned());
    let mut needed_kinds = if is_confirmed { Vec::new() } else { kinds_of(&faults) };
    needed_kinds.truncate(FAULTS_MAX);
    needed_kinds.retain(|kind| {
        let mut fewer = spec.clone();
        fewer.schedule.retain(|entry| entry.fault().is_none_or(|fault| fault.action.kind != *kind));
        experiment(limits, &fewer, &signature) == Experiment::Passes
    });
    Some(Diagnosis {
        spec,
        violation,
        faults,
        is_confirmed,
        without_faults,
        needed_kinds,
        losses,
        cut_requests,
    })
}

fn kinds_of(faults: &[FiredFault]) -> Vec<Kind> {
    let mut kinds = Vec::from_iter(faults.iter().filter_map(FiredFault::kind));
    kinds.sort();
    kinds.dedup();
    kinds
}

/// A kill differs from a power loss in that it loses no data, and closes all connections.
fn decisive_losses(
    limits: &RunLimits<'_>,
    spec: &RunSpec,
    run: &RunResult,
    violation: &Violation,
) -> Vec<LostWrite> {
    let mut losses = run.guests.as_ref().map(|guests| guests.reread_losses.clone()).unwrap_or_default();
    // Another node's files cannot stop this one, but its silence can.
    if violation.kind == FindingKind::NodeStopped {
        losses.retain(|lost| violation.subjects.nodes.contains(&lost.node));
    }
    // Among many faults, any change may let the run pass by chance.
    let has_many_faults = spec.faults().count() > FAULTS_MAX;
    if losses.is_empty() || has_many_faults || violation.traces_of_faults().next().is_some() {
        return Vec::new();
    }
    let mut with_kills = spec.clone();
    for fault in with_kills.faults_mut().filter(|fault| fault.action.kind == Kind::Crash) {
        fault.action.kind = Kind::Kill;
    }
    if with_kills == *spec || experiment(limits, &with_kills, &violation.signature) != Experiment::Passes {
        return Vec::new();
    }
    losses.truncate(LOSSES_MAX);
    losses
}

impl Diagnosis {
    /// Whether two findings of one scenario are symptoms of one cause.
    ///
    /// That holds if both come from the same kind of loss in the same file. Wrong histories need only the same kinds of
    /// faults, because one bug shows there in many shapes. Any two bugs of other checks may share those.
    pub fn has_cause_of(&self, other: &Self) -> bool {
        if !self.is_confirmed || !other.is_confirmed || self.violation.check != other.violation.check {
            return false;
        }
        match (self.first_loss(), other.first_loss()) {
            (Some(own), Some(other)) => own == other,
            (None, None) => {
                self.violation.kind == FindingKind::Safety
                    && kinds_of(&self.faults) == kinds_of(&other.faults)
            }
            _ => false,
        }
    }

    /// Its first loss, without the parts that differ between runs.
    fn first_loss(&self) -> Option<DataLoss> {
        let traced = self.violation.traces_of_faults().find_map(|fact| match fact {
            Fact::LostWrite(lost) => Some(lost),
            _ => None,
        });
        let DataLoss { node, cause, path, .. } = traced.or(self.losses.first())?.data_loss();
        let commands = self.spec.system.commands.as_ref()?;
        // The replicas of a service share its bugs.
        let service = |node| commands.replica(node).map(|(service, _)| &service.name);
        let first_replica = (1..=node.0).map(contract::NodeId).find(|it| service(*it) == service(node))?;
        Some(DataLoss::new(
            first_replica,
            Time::ZERO,
            cause,
            path.map(|path| path.replace(char::is_numeric, "")),
        ))
    }
}
