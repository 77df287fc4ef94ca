//! Starts a run again when it meets a busy loop, so that other threads can run in that loop.
//!
//! A run also starts again if it has failed because a program saw our breakpoints. It then gets none.
//!
//! That check repeats a failed run without breakpoints, which doubles the cost of its first run.
//!
//! A run can get past at most eight different busy loops, and past none that lies wholly in JIT-generated code. A
//! thread may spin for 5 simulated seconds, and the run then ends as "not finished". A replay records its loops, so it
//! need not wait to notice them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use sim::code::{BusyLoop, StallTape};
use timeline::Timeline;

use super::assembly::StartedServices;
use crate::nodes::certificates;
use harness::TraceSink;
use harness::report::Ending;
use harness::report::limit::{Ask, Unfinished};
use harness::{RunContext, RunResult, RunSpec};
use programs::Testbed;

/// Each loop costs the seconds that it takes to notice it, and the run up to there.
const LOOPS_MAX: usize = 8;

pub(super) struct Attempt {
    pub(super) result: RunResult,
    /// The loop that has ended it, if a further attempt may get past that.
    pub(super) new_loop: Option<BusyLoop>,
    pub(super) tape: StallTape,
}

/// The attempts at one run.
pub(super) struct AttemptSeries<'a, 'b> {
    pub(super) own_setup: Option<&'a dyn Fn(&mut Testbed)>,
    /// The first attempt continues from these, if the run is the branch of a snapshot.
    pub(super) started: Option<StartedServices>,
    pub(super) exceeded: &'a mut Ask<'b>,
}

impl AttemptSeries<'_, '_> {
    pub(super) fn run(mut self, spec: &RunSpec, mut context: RunContext) -> Result<RunResult, Unfinished> {
        let mut spec = spec.clone();
        let trace = context.trace.take().map(|sink| Rc::new(RefCell::new(sink)));
        let mut is_bare = false;
        loop {
            let tape = if is_bare { StallTape::playing(BTreeMap::new()) } else { StallTape::default() };
            let sink =
                trace.clone().map(|sink| Box::new(move |line: &str| sink.borrow_mut()(line)) as TraceSink);
            let Attempt { mut result, new_loop, tape } = self.attempt(&spec, share(&context, sink), tape)?;
            let change = if let Some(busy) = new_loop.filter(|busy| add_loop(&mut spec.busy_loops, busy)) {
                format!("lets other threads run at {}", busy.place)
            } else if !is_bare && self.has_seen_breakpoints(&spec, &context, &result, &tape) {
                is_bare = true;
                context.functions = None;
                "has no stalls, because a program reads its own code".to_owned()
            } else {
                certificates::add_hint(&spec, &mut result);
                return Ok(result);
            };
            if let Some(sink) = &trace {
                sink.borrow_mut()(&format!("the run starts again, and {change}"));
            }
            context.recorder.with(|old| *old = Timeline::new(&old.protocol, old.nodes, old.keep()));
        }
    }

    fn attempt(
        &mut self,
        spec: &RunSpec,
        context: RunContext,
        tape: StallTape,
    ) -> Result<Attempt, Unfinished> {
        let Some(started) = self.started.take() else {
            let started = StartedServices::new(spec, self.own_setup, context, tape, self.exceeded)?;
            return started.finish(spec, self.exceeded);
        };
        // The parts of the snapshot hold another handle than the caller.
        let of_snapshot = started.coverage.clone();
        of_snapshot.swap(&context.coverage);
        let attempt = started.finish(spec, self.exceeded);
        of_snapshot.swap(&context.coverage);
        attempt
    }

    /// Whether a run that has not passed goes differently with the same stalls, but without breakpoints in its code.
    fn has_seen_breakpoints(
        &mut self,
        spec: &RunSpec,
        context: &RunContext,
        result: &RunResult,
        tape: &StallTape,
    ) -> bool {
        let is_suspect = match &result.ending {
            Ending::Violation(_) => true,
            // A run that its user has stopped is undecided too.
            Ending::Undecided(_) => context.stop_at.is_none(),
            _ => false,
        };
        let is_checked = context.earlier_digest == Some(result.report.digest);
        if !is_suspect || is_checked || context.shell.is_some() || !tape.state().has_breakpoints {
            return false;
        }
        let played = StallTape::playing(tape.state().stalls.clone());
        let mut unwatched = RunContext::default();
        unwatched.stop_at = context.stop_at;
        // A control that is cut short proves nothing, and the finding stands.
        let Ok(Attempt { result: control, tape: played, .. }) = self.attempt(spec, unwatched, played) else {
            return false;
        };
        let is_valid = !matches!(control.ending, Ending::Limit(_)) && !played.state().lacks_register;
        is_valid && control.report.digest != result.report.digest
    }
}

/// Returns whether the loops have changed.
fn add_loop(loops: &mut Vec<BusyLoop>, busy: &BusyLoop) -> bool {
    if let Some(known) = loops.iter_mut().find(|known| known.place == busy.place) {
        // The loop has begun sooner than in an earlier run. It could do so again and again, so it now counts at any time.
        return !std::mem::replace(&mut known.from, Duration::ZERO).is_zero();
    }
    let has_room = loops.len() < LOOPS_MAX;
    loops.extend(has_room.then(|| busy.clone()));
    has_room
}

/// A context with the same observers.
fn share(context: &RunContext, trace: Option<TraceSink>) -> RunContext {
    let mut shared = context.settings()();
    shared.trace = trace;
    shared.recorder = context.recorder.clone();
    shared.coverage = context.coverage.clone();
    shared.reached = Rc::clone(&context.reached);
    shared.activities.clone_from(&context.activities);
    shared
}
