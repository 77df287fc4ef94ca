//! The conclusion of a sweep, and everything besides findings that weakens it.

use std::collections::BTreeMap;

use contract::{Bug, Seed};

use super::{BadInputRuns, End, ScenarioTotals, Sweep};
use crate::plan::Sometimes;
use crate::report::{Doubt, PropertyStatus, RunWarning};
use crate::usual::Shift;

/// What a sweep has shown. A later variant overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Conclusion {
    /// All checks passed.
    Holds,
    /// No check failed, but some runs prove nothing.
    Inconclusive,
    /// A check failed.
    Violation,
    /// Two runs of one seed differed.
    NotDeterministic,
    /// The sweep was interrupted, or lacks shards.
    Incomplete,
    /// A scenario is invalid for one of the seeds.
    InvalidScenario,
    /// A run had bad input. The test is then wrong, and its other results are in doubt.
    BadInput,
}

/// A fact that weakens a sweep's conclusion.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Caveat {
    /// The sweep was interrupted, or lacks shards.
    SeedsMissing,
    /// A scenario is invalid for one of the seeds.
    InvalidScenario,
    /// The time budget ended before the first run.
    NoRun,
    /// This shard ran twice with different digests.
    ShardConflict(u64),
    /// No run reached this planted bug.
    BugNotReached(Bug),
    /// Two runs differ. This is the lowest such seed.
    Unstable(Seed),
    /// A time or memory limit ended some runs.
    Unfinished {
        /// The number of those runs.
        runs: u64,
        /// The seed of the first.
        first: Seed,
        /// The limit that ended the first.
        why: String,
    },
    /// Some runs ended without a verdict, and without bad input.
    Inconclusive {
        /// The number of those runs.
        runs: u64,
        /// Their lowest seeds.
        seeds: Vec<Seed>,
    },
    /// Operations were invoked, and no run got an answer.
    NoOperationAnswered,
    /// Commands made these system calls, which failed with `ENOSYS`.
    UnsupportedCalls(Vec<String>),
    /// A claim of `check.usual` has held in clearly fewer runs than usual.
    Shifted(Shift),
    /// Too few runs reached a situation of `check.sometimes`.
    SituationNotReached {
        /// The scenario's demand.
        sometimes: Sometimes,
        /// See [`Work::require_sometimes`](super::Work::require_sometimes).
        is_required: bool,
    },
    /// Some runs have a known finding, and none passed. A finding ends its run, so the sweep has shown nothing else.
    OnlyKnownFindings,
    /// Every run that passed has this warning.
    Warning(RunWarning),
    /// No run reached a property that must be reached, or made one true that must sometimes be.
    PropertyMissed {
        /// Its name.
        name: String,
        /// Which of the two it is.
        status: PropertyStatus,
    },
    /// Some runs had bad input.
    BadInput(BadInputRuns),
    /// A known finding names no cause, and so may hide other failures.
    BroadKnownFinding {
        /// Its name.
        name: String,
        /// The message of a failure that it has accepted.
        example: String,
    },
    /// The runs that passed prove nothing together.
    Doubt(Doubt),
    /// Some of the runs that passed have this warning, and one would be enough.
    Gap {
        /// The warning.
        warning: RunWarning,
        /// The number of those runs.
        runs: u64,
    },
}

impl Caveat {
    /// The best conclusion that this caveat allows. [`Conclusion::Holds`] makes it a warning.
    pub fn conclusion(&self) -> Conclusion {
        match self {
            Self::BugNotReached(_)
            | Self::UnsupportedCalls(_)
            | Self::Warning(_)
            | Self::Gap { .. }
            | Self::BroadKnownFinding { .. }
            | Self::SituationNotReached { is_required: false, .. } => Conclusion::Holds,
            Self::NoRun
            | Self::Unfinished { .. }
            | Self::Inconclusive { .. }
            | Self::NoOperationAnswered
            | Self::OnlyKnownFindings
            | Self::Doubt(_)
            | Self::PropertyMissed { .. }
            | Self::SituationNotReached { is_required: true, .. } => Conclusion::Inconclusive,
            Self::ShardConflict(_) | Self::Unstable(_) => Conclusion::NotDeterministic,
            Self::Shifted(_) => Conclusion::Violation,
            Self::SeedsMissing => Conclusion::Incomplete,
            Self::InvalidScenario => Conclusion::InvalidScenario,
            Self::BadInput(_) => Conclusion::BadInput,
        }
    }
}

impl ScenarioTotals<'_> {
    /// The caveats of its passing runs.
    fn gaps(&self) -> Vec<Caveat> {
        // The runs that failed have reached something, and are no part of the basis.
        let doubt = self.basis.doubt().filter(|_| self.tally.findings.is_empty());
        let mut gaps = BTreeMap::from_iter(self.basis.gaps());
        gaps.extend(self.warnings.iter().flatten().map(|shared| (shared.clone(), self.basis.runs())));
        if let Some(doubt) = &doubt {
            gaps.remove(&doubt.warning());
        }
        if !self.tally.findings.is_empty() {
            gaps.remove(&RunWarning::BlindTest);
        }
        let caveat = |(warning, runs)| {
            if runs == self.basis.runs() { Caveat::Warning(warning) } else { Caveat::Gap { warning, runs } }
        };
        doubt.map(Caveat::Doubt).into_iter().chain(gaps.into_iter().map(caveat)).collect()
    }
}

impl Sweep<'_> {
    /// The gravest conclusion of all findings and caveats.
    pub fn conclusion(&self) -> Conclusion {
        let of_scenarios = self.scenarios.iter().flat_map(|totals| self.caveats_of(totals));
        let caveats = self.caveats().into_iter().chain(of_scenarios).map(|caveat| caveat.conclusion());
        caveats.chain(self.findings().map(|_| Conclusion::Violation)).max().unwrap_or(Conclusion::Holds)
    }

    /// The caveats that belong to no single scenario.
    pub fn caveats(&self) -> Vec<Caveat> {
        let mut caveats = Vec::from_iter(match self.end {
            End::Interrupted | End::Missing => Some(Caveat::SeedsMissing),
            End::Refused => Some(Caveat::InvalidScenario),
            End::Time if self.runs() == 0 => Some(Caveat::NoRun),
            End::Done | End::Time | End::Failures => None,
        });
        caveats.extend(self.conflicts.iter().copied().map(Caveat::ShardConflict));
        caveats.extend(self.work.bug.filter(|_| !self.met_bug).map(Caveat::BugNotReached));
        caveats
    }

    /// The caveats of one of this sweep's scenarios.
    pub fn caveats_of(&self, totals: &ScenarioTotals<'_>) -> Vec<Caveat> {
        let ScenarioTotals { scenario, tally, unfinished, unstable, undecided, bad_input, .. } = totals;
        let mut caveats = Vec::from_iter(bad_input.clone().map(Caveat::BadInput));
        caveats.extend(unstable.first().copied().map(Caveat::Unstable));
        if let Some((index, why)) = unfinished.first_key_value() {
            let (runs, first) = (unfinished.len() as u64, self.work.seeds.get(*index));
            caveats.push(Caveat::Unfinished { runs, first, why: why.clone() });
        }
        if undecided.inconclusive > 0 {
            let runs = undecided.inconclusive;
            let seeds = undecided.inconclusive_seeds.clone();
            caveats.push(Caveat::Inconclusive { runs, seeds });
        }
        caveats.extend(totals.is_unanswered().then_some(Caveat::NoOperationAnswered));
        // A run that passes beyond a known failed assertion has a basis too.
        let has_pass = tally.ok > 0 || totals.basis.runs() > 0;
        if totals.runs_with_known_findings() > 0 && !has_pass && tally.findings.is_empty() {
            caveats.push(Caveat::OnlyKnownFindings);
        }
        for (name, status) in totals.properties.missed() {
            caveats.push(Caveat::PropertyMissed { name: name.to_owned(), status });
        }
        for ((name, _), (_, example)) in &totals.broadly_known {
            caveats.push(Caveat::BroadKnownFinding { name: name.clone(), example: example.clone() });
        }
        caveats.extend(totals.gaps());
        let calls = Vec::from_iter(totals.unsupported_calls.iter().cloned());
        caveats.extend((!calls.is_empty()).then_some(Caveat::UnsupportedCalls(calls)));
        caveats.extend(totals.shifts().map(Caveat::Shifted));
        let is_required = self.work.require_sometimes;
        for sometimes in tally.missed(&scenario.sometimes()) {
            caveats.push(Caveat::SituationNotReached { sometimes: sometimes.clone(), is_required });
        }
        caveats
    }
}
