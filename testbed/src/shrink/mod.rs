//! Shrinking: from a spec that fails to a small one that still fails in the same way.
//!
//! Two specs fail in the same way if their findings have the same signature. Size is a weight that estimates reading
//! effort: faults count most, then operations, nodes, clients, time and irregularities of the world. Three kinds of
//! change alternate until none finds a lighter spec:
//!
//! 1. *Cuts* remove unneeded faults, operations and the time after the failure. Lists are cut by delta debugging
//!    (Zeller and Hildebrandt, *Simplifying and Isolating Failure-Inducing Input*, 2002). Every draw is keyed, so a
//!    removal does not change other draws. Later events still shift, which can lose a timing-dependent failure.
//!    The stalls of threads have a cut of their own (`stalls.rs`).
//! 2. *Draws* build short runs from a few of the faults that struck, placed close together. Each fault is triggered by
//!    a time or a node state, and has its original targets or new ones. These runs have few or no operations and a new
//!    world seed. Thousands of them cost no more than the original run, and any that fails in the same way is an
//!    equally good witness.
//! 3. *Reductions* simplify one thing: they merge two faults, reduce a shape to one isolated node, halve a duration, or
//!    use an ideal disk or one key. Each reduction is tried with the current world seed, then with others. A smaller
//!    spec is useful even if it fails for only one world seed in a hundred.
//!
//! Runs of commands are too slow for that. `evidence.rs` has their order of the same cuts and reductions.
//!
//! The result is an ordinary spec with its own digest. Effort is counted in runs and events, never in time. Among specs
//! tried in parallel, the first success in order wins. The result therefore depends only on the spec and the effort,
//! not on the number of threads.

mod cut;
mod draw;
mod evidence;
mod fault_reductions;
mod miniature;
mod moves;
mod reductions;
mod search;
mod stalls;
mod summary;
mod timing;
mod weight;

use std::collections::BTreeSet;
use std::path::PathBuf;

use contract::Time;

use crate::batch::Runner;
use crate::fingerprint::Fingerprints;
use crate::replay::SavedRun;
use crate::report::{Ending, FaultLog, FindingKind, Report, Verdict, Violation};
use crate::scenario::{KnownFinding, Source};
use crate::spec::RunSpec;
use crate::trail::Trail;
use search::{FailingRun, ShrinkSearch};

pub use crate::batch::{InTurn, Shared, Workers};
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::{Shrunk, shrink};
pub(crate) use cut::lacks_work;
pub(crate) use search::passes_without_its_bug;
pub(crate) use summary::FailureReading;

/// How much work shrinking may cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effort {
    /// Runs tried.
    pub runs: u64,
    /// Events of all runs together.
    pub events: u64,
}

impl Default for Effort {
    /// A minute or two at most.
    fn default() -> Self {
        Self { runs: 100_000, events: 100_000_000 }
    }
}

/// How large a failing spec is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Size {
    /// Faults of the spec; those that wait for a state count as often as they struck.
    pub faults: usize,
    /// Operations invoked until it fails.
    pub operations: usize,
    /// Clients.
    pub clients: u16,
    /// Nodes.
    pub nodes: u16,
    /// How long it runs.
    pub time: Time,
}

/// The progress of shrinking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Runs tried so far.
    pub runs: u64,
    /// The smallest failing spec so far.
    pub size: Size,
}

/// The result of shrinking.
#[non_exhaustive]
pub struct ShrunkRun {
    /// The smallest spec that was found.
    pub spec: RunSpec,
    /// The report of its run.
    pub report: Report,
    /// The size of the original spec.
    pub before: Size,
    /// The size of the shrunk spec.
    pub after: Size,
    /// Runs tried.
    pub runs: u64,
    /// Whether shrinking ran out of effort or was stopped before reaching a minimum.
    pub cut_short: bool,
    /// The violation of its run.
    pub violation: Violation,
    /// The faults of its run.
    pub faults: FaultLog,
    host_paths: Option<BTreeSet<PathBuf>>,
}

impl ShrunkRun {
    /// Its replay, without another run. Unlike [`SavedRun::record`], this leaves the [trail](SavedRun::trail) empty.
    pub fn replay(&self, scenario: Source) -> SavedRun {
        let mut replay = SavedRun::new(scenario, self.spec.clone(), &self.report, Trail::default());
        replay.describe(&self.violation, self.report.simulated);
        let host = self.spec.system.commands.as_ref().map(|it| it.host.clone()).unwrap_or_default();
        replay.fingerprints = self.host_paths.as_ref().map(|paths| Fingerprints::of_paths(host, paths));
        replay
    }
}

/// The spec does not fail, so there is nothing to shrink.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the plan does not fail: its verdict is {verdict}")]
pub struct DoesNotFail {
    /// The verdict of its run.
    pub verdict: Verdict,
}

/// Shrinks a failing spec on `workers`. `proceed` receives the progress every few runs. If it returns `false`,
/// shrinking stops and returns the best spec so far.
///
/// # Errors
/// If the spec does not fail.
pub fn shrink_spec(
    spec: &RunSpec,
    effort: Effort,
    workers: &dyn Workers,
    proceed: impl FnMut(Progress) -> bool,
) -> Result<ShrunkRun, DoesNotFail> {
    shrink_spec_apart(spec, &[], effort, workers, proceed)
}

/// Like [`shrink_spec`], but keeps the failure apart from the `known` findings that share its signature.
///
/// # Errors
/// If the spec does not fail.
pub fn shrink_spec_apart(
    spec: &RunSpec,
    known: &[KnownFinding],
    effort: Effort,
    workers: &dyn Workers,
    mut proceed: impl FnMut(Progress) -> bool,
) -> Result<ShrunkRun, DoesNotFail> {
    shrink_spec_stepwise(spec, known, effort, workers, |best| {
        proceed(Progress { runs: best.runs, size: best.after })
    })
}

/// Like [`shrink_spec_apart`], but `proceed` receives the best result so far. A caller can use that at any time.
///
/// # Errors
/// If the spec does not fail.
pub fn shrink_spec_stepwise(
    spec: &RunSpec,
    known: &[KnownFinding],
    effort: Effort,
    workers: &dyn Workers,
    proceed: impl FnMut(ShrunkRun) -> bool,
) -> Result<ShrunkRun, DoesNotFail> {
    shrink_on(&Runner::new(workers), spec, known, effort, proceed)
        .map_err(|ending| DoesNotFail { verdict: ending.into() })
}

/// Like [`shrink_spec_stepwise`], within the limits of `runner`. An interruption ends the search with the best result
/// so far.
///
/// # Errors
/// The ending of the spec's run, if that is no violation.
pub fn shrink_on(
    runner: &Runner<'_>,
    spec: &RunSpec,
    known: &[KnownFinding],
    effort: Effort,
    mut proceed: impl FnMut(ShrunkRun) -> bool,
) -> Result<ShrunkRun, Ending> {
    let reading = FailureReading { known: known.to_vec() };
    // A result that is refuted ends the use of snapshots, so there are at most two turns.
    loop {
        let (_, failure) = runner.limits().read(spec, &reading);
        let first = FailingRun::new(spec.clone(), *failure?);
        let mut search = ShrinkSearch::new(first, &reading, effort, runner, &mut proceed);
        search.exhaust();
        let shrunk = search.result();
        if runner.limits().confirms(&shrunk.spec, shrunk.report.digest) {
            return Ok(shrunk);
        }
    }
}

/// The maximum number of draws before the first success.
const FIRST_DRAWS: u64 = 40_000;
/// The maximum number of consecutive unsuccessful draws after that.
const MORE_DRAWS: u64 = 4_000;
/// The number of world seeds tried for each reduction.
const SALTS: usize = 24;
/// A run of commands starts real processes, and takes a thousand times as long.
const COMMAND_SALTS: usize = 3;
/// The shortest run of SQL first elects leaders and creates tables, which takes thousands of events.
const SQL_DRAWS_DIVISOR: u64 = 40;

impl ShrinkSearch<'_, '_> {
    fn exhaust(&mut self) {
        if self.has_commands() && !self.needs_whole_run() {
            return self.follow_evidence();
        }
        let generator = draw::SpecGenerator::new(&self.best);
        self.cut();
        // The many first draws look for a rare combination of faults. A failure that needs no fault has none.
        let misses_max = if self.best.spec.schedule.is_empty() { MORE_DRAWS } else { FIRST_DRAWS };
        let drawn = self.draw(&generator, 0, misses_max);
        self.descend();
        // Generate random specs again. The generator builds on the best spec so far, which `descend` may have improved.
        self.draw(&generator, drawn, MORE_DRAWS);
        self.descend();
    }

    /// Draws until `misses_max` draws in a row are unsuccessful. Returns the number of the next draw.
    fn draw(&mut self, generator: &draw::SpecGenerator, mut from: u64, misses_max: u64) -> u64 {
        let divisor = if self.best.spec.sql.is_some() { SQL_DRAWS_DIVISOR } else { 1 };
        let mut misses_max = misses_max / divisor;
        while !self.needs_whole_run() {
            let drawn = generator.small(&self.best, from..from + misses_max);
            let Some(index) = self.first(drawn) else { return from + misses_max };
            (from, misses_max) = (from + index as u64 + 1, MORE_DRAWS / divisor);
            self.cut();
        }
        from
    }

    /// Applies reductions until none succeeds with the current world seed or with others.
    fn descend(&mut self) {
        while !self.stopped {
            let reductions = reductions::reductions(&self.best, self.needs_whole_run());
            if self.first(reductions.iter().cloned()).is_some() {
                continue;
            }
            let salts = if self.has_commands() { COMMAND_SALTS } else { SALTS };
            let worlds = (0..salts).flat_map(|_| &reductions);
            let salted: Vec<RunSpec> = worlds.map(|spec| self.salted(spec.clone())).collect();
            if self.first(salted).is_none() && !self.pin_stalls() {
                return;
            }
        }
    }

    fn has_commands(&self) -> bool {
        self.best.spec.system.commands.is_some()
    }

    /// Whether this is a failure of liveness, availability or cost. The workload and the quiet tail must then stay unchanged, or any
    /// spec would fail.
    fn needs_whole_run(&self) -> bool {
        match self.violation.kind {
            FindingKind::Cost | FindingKind::Threshold | FindingKind::Availability => true,
            // Only the demand for a number of answers has no shape. A smaller workload can meet the other demands.
            FindingKind::Liveness => self.violation.signature == self.violation.check,
            _ => false,
        }
    }
}
