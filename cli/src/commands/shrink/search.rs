//! Shrinks on another thread, so that Ctrl-C need not wait for a run.

use std::sync::mpsc::SyncSender;
use std::time::Duration;

use testbed::RunSpec;
use testbed::cause::{self, Diagnosis};
use testbed::replay::SavedRun;
use testbed::report::Ending;
use testbed::scenario::{Scenario, Source};
use testbed::shrink::{Effort, ShrunkRun, shrink_on};

use super::size;
use crate::args::ShrinkArgs;
use crate::commands::record;
use crate::interrupt;
use crate::progress_line::ProgressLine;
use crate::snapshots;
use crate::term::Terminal;
use crate::text::counted;
use crate::thread_pool::ThreadPool;
use crate::version::VERSION;

/// The error is the ending of a run that does not fail.
type Outcome = Result<(ShrunkRun, SavedRun), Ending>;

/// After a signal it returns the best result so far, if there is one. The search then ends with the process.
pub(super) fn run(args: &ShrinkArgs, source: &Source, spec: &RunSpec, term: &Terminal) -> Option<Outcome> {
    interrupt::stop_on_interrupt();
    let effort = Effort { runs: args.max_runs, ..Effort::default() };
    let pool = ThreadPool::of(args.jobs);
    let own_source = source.clone();
    let spec = spec.clone();
    let search = move |sender: &SyncSender<ShrunkRun>| {
        // This version may be unable to parse the scenario of an old replay.
        let scenario = own_source.parse().ok();
        let known = scenario.as_ref().map(Scenario::known_findings).unwrap_or_default();
        let runner = interrupt::runner(&pool).with_snapshots(snapshots::shared());
        let shrunk = shrink_on(&runner, &spec, known, effort, |best| sender.send(best).is_ok())?;
        let replay = record(own_source, shrunk.spec.clone());
        Ok((shrunk, replay))
    };

    let mut line = ProgressLine::new(term);
    line.begin("repeating the failure");
    let mut best = None;
    let outcome = interrupt::follow(Duration::ZERO, search, |result| {
        let Some(result) = result else { return };
        line.show(format!("{}, down to {} simulated", counted(result.runs, "run"), size(&result.after)));
        best = Some(result);
    });
    // The signal may have spoilt the run that recorded the replay.
    if !interrupt::is_requested() {
        return outcome;
    }
    let best = best?;
    let mut replay = best.replay(source.clone());
    VERSION.clone_into(&mut replay.seedbed);
    Some(Ok((best, replay)))
}

/// Tries a shrunk run of Linux programs without each of its faults. `None` if that finds a smaller run.
pub(super) fn confirm(
    args: &ShrinkArgs,
    source: &Source,
    shrunk: &ShrunkRun,
    term: &Terminal,
) -> Option<Diagnosis> {
    if shrunk.spec.system.commands.is_none() || interrupt::is_requested() {
        return None;
    }
    let line = ProgressLine::new(term);
    line.begin("trying the run without each fault");
    let pool = ThreadPool::of(args.jobs);
    let scenario = source.parse().ok();
    let spec = shrunk.spec.clone();
    let diagnosis = interrupt::wait_for(move || {
        let known = scenario.as_ref().map(Scenario::known_findings).unwrap_or_default();
        cause::confirm(&interrupt::runner(&pool).with_snapshots(snapshots::shared()), spec, known)
    });
    diagnosis.flatten().filter(|diagnosis| diagnosis.spec == shrunk.spec)
}
