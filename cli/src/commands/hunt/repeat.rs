//! The second run of a trial, which checks its digest. A run that ends after a signal proves nothing.

use testbed::hunt::Trial;
use testbed::replay::SavedRun;
use testbed::report::Violation;
use testbed::scenario::Source;
use testbed::twice::Difference;
use testbed::{RunContext, RunSpec};

use crate::interrupt;

/// The second run of a trial that has failed.
pub(super) struct Recording {
    pub(super) replay: SavedRun,
    /// It is known only if the digests are equal.
    pub(super) violation: Option<Violation>,
    pub(super) difference: Option<Difference>,
}

pub(super) fn record(source: &Source, spec: &RunSpec, trial: &Trial) -> Recording {
    let recorded = {
        let source = source.clone();
        let spec = spec.clone();
        let digest = trial.digest;
        interrupt::wait_for(move || SavedRun::record_with_violation(source, spec, Some(digest)))
    };
    match recorded {
        Some((replay, violation)) if replay.digest == trial.digest => {
            Recording { replay, violation, difference: None }
        }
        Some((replay, _)) => {
            Recording { replay, violation: None, difference: locate_difference(spec.clone()) }
        }
        // No seed repeats a trial with branches. So even an interrupted hunt needs a replay.
        None => {
            let replay =
                SavedRun::unrecorded(source.clone(), spec.clone(), trial.verdict.clone(), trial.digest);
            Recording { replay, violation: None, difference: None }
        }
    }
}

/// Repeats a trial that needs no replay.
pub(super) fn difference(spec: RunSpec, trial: &Trial) -> Option<Difference> {
    let repeated = spec.clone();
    let digest = interrupt::wait_for(move || {
        let run = testbed::run_spec_within(&repeated, RunContext::default(), &mut interrupt::cancellation);
        run.ok().map(|run| run.report.digest)
    })??;
    if digest == trial.digest { None } else { locate_difference(spec) }
}

fn locate_difference(spec: RunSpec) -> Option<Difference> {
    if interrupt::is_requested() {
        return None;
    }
    interrupt::wait_for(move || Difference::of_spec(&spec))
}
