//! The progress of a hunt. Its findings count only after their round, which may take a minute. This shows them at once.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use testbed::hunt::{Hunt, Trial};

use super::HuntArgs;
use crate::commands::sweep::progress::{ProgressReporter, RunCounts};
use crate::stopwatch::Stopwatch;
use crate::term::Terminal;

pub(super) struct HuntProgress {
    reporter: ProgressReporter,
    watch: Stopwatch,
    runs: u64,
    runs_max: u64,
    /// The scenario and the signature of each failure so far.
    failures: BTreeSet<(String, String)>,
}

/// Its value stays valid after a panic.
pub(super) fn locked(progress: &Mutex<HuntProgress>) -> MutexGuard<'_, HuntProgress> {
    progress.lock().unwrap_or_else(PoisonError::into_inner)
}

impl HuntProgress {
    pub(super) fn start(args: &HuntArgs, term: &Terminal) -> Self {
        Self {
            reporter: ProgressReporter::start(args.runs, None, None, term),
            watch: Stopwatch::start(),
            runs: 0,
            runs_max: args.runs.unwrap_or(u64::MAX),
            failures: BTreeSet::new(),
        }
    }

    pub(super) fn set_deadline(&mut self, deadline: Option<Duration>) {
        self.reporter.set_time(deadline);
    }

    pub(super) fn say(&self, line: &str) {
        self.reporter.say(line);
    }

    pub(super) fn count_run(&mut self) {
        // A shared hunt runs whole parts, which may go beyond `--runs`.
        self.runs = self.runs_max.min(self.runs + 1);
        let counts = RunCounts { runs: self.runs, violations: self.failures.len() as u64 };
        self.reporter.tick(self.watch.elapsed(), || counts);
    }

    /// Corrects the count after a round, which may have dropped runs or taken those of other machines.
    pub(super) fn set_runs(&mut self, runs: u64) {
        self.runs = runs;
    }

    /// Counts the failures of a trial. Returns the signatures that are new.
    pub(super) fn count_failures(&mut self, hunt: &Hunt<'_>, trial: &Trial) -> Vec<String> {
        let mut signatures = Vec::new();
        for run in trial.with_sequels().filter(|run| run.known_finding.is_none()) {
            if let Some(violation) = run.ending().violation()
                && self.failures.insert((hunt.scenario().name(), violation.signature.clone()))
            {
                signatures.push(violation.signature.clone());
            }
        }
        signatures
    }
}
