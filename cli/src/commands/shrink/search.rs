//! Shrinks on another thread, so that Ctrl-C need not wait for a run.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{panic, thread};

use testbed::RunSpec;
use testbed::replay::SavedRun;
use testbed::scenario::{Scenario, Source};
use testbed::shrink::{DoesNotFail, Effort, ShrunkRun, shrink_spec_stepwise};

use super::size;
use crate::args::ShrinkArgs;
use crate::commands::record;
use crate::interrupt;
use crate::progress_line::ProgressLine;
use crate::term::Terminal;
use crate::text::counted;
use crate::thread_pool::ThreadPool;
use crate::version::VERSION;

const POLL: Duration = Duration::from_millis(50);

type Outcome = Result<(ShrunkRun, SavedRun), DoesNotFail>;

/// After a signal it returns the best result so far, if there is one. The search then ends with the process.
pub(super) fn run(args: &ShrinkArgs, source: &Source, spec: &RunSpec, term: &Terminal) -> Option<Outcome> {
    interrupt::stop_on_interrupt();
    let (sender, results) = mpsc::channel();
    let effort = Effort { runs: args.max_runs, ..Effort::default() };
    let pool = ThreadPool::of(args.jobs);
    let own_source = source.clone();
    let spec = spec.clone();
    #[expect(clippy::disallowed_methods, reason = "a scope would wait for the current run")]
    let search = thread::spawn(move || {
        // This version may be unable to parse the scenario of an old replay.
        let scenario = own_source.parse().ok();
        let known = scenario.as_ref().map(Scenario::known_findings).unwrap_or_default();
        let shrunk = shrink_spec_stepwise(&spec, known, effort, &pool, |best| sender.send(best).is_ok())?;
        let replay = record(own_source, shrunk.spec.clone());
        Ok((shrunk, replay))
    });

    let mut line = ProgressLine::new(term);
    line.begin("repeating the failure");
    let mut best = None;
    while !interrupt::is_requested() {
        match results.recv_timeout(POLL) {
            Ok(result) => {
                line.show(format!(
                    "{}, down to {} simulated",
                    counted(result.runs, "run"),
                    size(&result.after)
                ));
                best = Some(result);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                return Some(search.join().unwrap_or_else(|payload| panic::resume_unwind(payload)));
            }
        }
    }
    let best = best?;
    let mut replay = best.replay(source.clone());
    VERSION.clone_into(&mut replay.seedbed);
    Some(Ok((best, replay)))
}
