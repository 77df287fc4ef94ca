//! The facts that shrinking reads of a failing run.

use std::collections::BTreeSet;
use std::path::PathBuf;

use contract::{ClientId, EventKind, Outcome, Time};
use run::commands::PendingRun;
use run::{RunContext, RunResult, RunSpec};
use serde::{Deserialize, Serialize};
use sim::code::BusyLoop;

use super::weight::weight;
use crate::batch::Reading;
use crate::report::{Ending, FaultLog, Fired, Report, ThreadStall, Violation};
use crate::scenario::KnownFinding;

/// Reads a run for shrinking.
#[derive(Serialize, Deserialize)]
pub(crate) struct FailureReading {
    pub(super) known: Vec<KnownFinding>,
}

impl Reading for FailureReading {
    const NAME: &str = "failure";
    /// The run's events, and its summary or the ending of a run without a violation.
    type Facts = (u64, Result<Box<FailureSummary>, Ending>);

    fn read(&self, spec: &RunSpec, run: PendingRun<'_>) -> Self::Facts {
        match run(RunContext::default()) {
            Ok(run) => (run.report.world.events, FailureSummary::of(spec, run, &self.known).map(Box::new)),
            // An aborted run does not count its events, so it costs its whole budget.
            Err(unfinished) => (spec.events, Err(Ending::Limit(unfinished))),
        }
    }
}

/// A run with a violation.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FailureSummary {
    pub(super) violation: Violation,
    pub(super) report: Report,
    pub(super) faults: FaultLog,
    /// Its faults and its end, in the time of the spec.
    pub(super) fired: Vec<Fired>,
    pub(super) end: Time,
    /// When its violation showed, and when an operation first succeeded.
    pub(super) shown_at: Time,
    pub(super) serves_from: Time,
    pub(super) invoked: Vec<(ClientId, u64)>,
    pub(super) witnesses: BTreeSet<(ClientId, u64)>,
    pub(super) stalls: Vec<ThreadStall>,
    /// See [`RunResult::load_start`].
    pub(super) load_start: Time,
    pub(super) busy_loops: Vec<BusyLoop>,
    /// `None` if it has no commands.
    pub(super) host_paths: Option<BTreeSet<PathBuf>>,
    pub(super) weight: u64,
    /// The name of the known finding that it shows.
    known: Option<String>,
}

impl FailureSummary {
    /// Sums up and weighs the run of a spec. The error is the ending of a run without a violation.
    fn of(spec: &RunSpec, run: RunResult, known: &[KnownFinding]) -> Result<Self, Ending> {
        let Some(violation) = run.ending.violation().cloned() else { return Err(run.ending) };
        let end = run.spec_time(run.report.simulated);
        let answer =
            run.history.events().iter().find(|it| matches!(it.kind, EventKind::Return(Outcome::Ok(_))));
        let guests = run.guests.as_ref();
        Ok(Self {
            violation,
            fired: run.fired_in_spec_time(),
            end,
            shown_at: run.violated_at.map_or(end, |at| run.spec_time(at)),
            serves_from: answer.map_or(Time::ZERO, |answer| run.spec_time(answer.time)),
            stalls: guests.iter().flat_map(|guests| &guests.stalls).cloned().collect(),
            busy_loops: guests.map(|guests| guests.busy_loops.clone()).unwrap_or_default(),
            host_paths: guests.map(|guests| guests.host_paths.clone()),
            weight: weight(spec, &run.report, run.invoked.len()),
            known: KnownFinding::of_run(known, &run).map(|finding| finding.name.clone()),
            load_start: run.load_start,
            witnesses: run.witnesses,
            invoked: run.invoked,
            report: run.report,
            faults: run.faults,
        })
    }

    pub(super) fn fails_as(&self, other: &Self) -> bool {
        self.violation.signature == other.violation.signature && self.known == other.known
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::{assert_crosses_a_pipe, failing_spec};
    use crate::registry::run_spec;

    #[test]
    fn summary_of_a_failure_crosses_a_pipe() {
        let spec = failing_spec();
        let summary = FailureSummary::of(&spec, run_spec(&spec, RunContext::default()), &[]);
        let summary = summary.expect("the run should fail");
        assert!(summary.report.transactions.is_some() && !summary.fired.is_empty(), "{summary:?}");
        assert_crosses_a_pipe(&summary);
    }
}
