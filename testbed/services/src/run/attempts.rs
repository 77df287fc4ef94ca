//! Starts a run again when it meets a busy loop, so that other threads can run in that loop.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use sim::code::BusyLoop;
use timeline::Timeline;

use crate::nodes::certificates;
use harness::TraceSink;
use harness::report::limit::Unfinished;
use harness::{RunContext, RunResult, RunSpec};

/// Each loop costs the seconds that it takes to notice it, and the run up to there.
const LOOPS_MAX: usize = 8;

/// A run with the loop that has ended it, if a further run may get past that.
pub(super) type Attempt = Result<(RunResult, Option<BusyLoop>), Unfinished>;

pub(super) fn until_no_new_loop(
    spec: &RunSpec,
    mut context: RunContext,
    mut attempt: impl FnMut(&RunSpec, RunContext) -> Attempt,
) -> Result<RunResult, Unfinished> {
    let mut spec = spec.clone();
    let trace = context.trace.take().map(|sink| Rc::new(RefCell::new(sink)));
    loop {
        let sink = trace.clone().map(|sink| Box::new(move |line: &str| sink.borrow_mut()(line)) as TraceSink);
        let (mut result, new_loop) = attempt(&spec, share(&context, sink))?;
        let Some(busy) = new_loop.filter(|busy| add_loop(&mut spec.busy_loops, busy)) else {
            certificates::add_hint(&spec, &mut result);
            return Ok(result);
        };
        if let Some(sink) = &trace {
            sink.borrow_mut()(&format!("the run starts again, and lets other threads run at {}", busy.place));
        }
        context.recorder.with(|old| *old = Timeline::new(&old.protocol, old.nodes, old.keep()));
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
    shared
}
