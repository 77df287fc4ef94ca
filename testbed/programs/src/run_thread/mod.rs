//! Gives a run a thread of its own, so that the generators of `HashMap` and `rand` start from its seed.
//!
//! The caller's closures and handles are not `Send`, so they stay on its thread. The run gets a context of its own,
//! whose callbacks ask the waiting caller (`link.rs`).

mod link;

use std::rc::Rc;

use contract::FailureModel;
use program::intercept;
use timeline::{Recorder, Timeline};

use self::link::Callbacks;
pub use self::link::on_run_thread;
use super::{Testbed, run_on};
use harness::Harness;
use harness::observe::replace_log_sink;
use harness::report::limit::{Ask, Unfinished};
use harness::spec::RunSpec;
use harness::watch::coverage::Coverage;
use harness::{RunContext, RunResult};

/// The values that outlive the run's thread.
struct RunOutput {
    result: Result<RunResult, Unfinished>,
    timeline: Timeline,
}

// SAFETY: the fields are not `Send` because they hold `Rc`s and cells, which two threads must not use at once.
// - Only `run_on_own_thread` creates this type, on a thread that has received nothing but `Send` values. So every clone
//   of those `Rc`s belongs to that thread.
// - The caller gets the value from `join`. The thread has then ended, with the destructors of its thread-locals. No
//   clone is used there again.
// - The fields hold no value of a user's type, which might be bound to its thread. The timeline gets users' operations,
//   states and names of messages as strings (`ledger.rs`, `properties.rs`, `messages.rs`).
#[expect(unsafe_code, reason = "see the proof above")]
unsafe impl Send for RunOutput {}

/// Carries out a run of programs. `model` declares the faults that they survive.
///
/// In a binary that [intercepts the standard library](program::intercept), the run gets a new thread. `exceeded` and the
/// context's trace are then still called on this one, every few milliseconds.
///
/// # Errors
/// If a limit was reached.
///
/// # Panics
/// If the setup names no servers.
pub fn run_on_own_thread(
    spec: &RunSpec,
    setup: &(dyn Fn(&mut Testbed) + Sync),
    model: FailureModel,
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let run = |context, exceeded: &mut Ask<'_>| {
        run_on(Harness::new(spec, context, 0, program::who_runs), setup, model, exceeded)
    };
    if !intercept::is_linked() {
        return run(context, exceeded);
    }
    let with_settings = context.settings();
    let RunContext { trace, recorder, coverage, reached, .. } = context;
    let callbacks = Callbacks { trace, log: replace_log_sink(None), reached, exceeded };
    let is_traced = callbacks.trace.is_some();
    let is_logged = callbacks.log.is_some();
    let subscriber = tracing::dispatcher::get_default(Clone::clone);
    let recording = recorder.with(|timeline| (timeline.protocol.clone(), timeline.nodes, timeline.keep()));
    let interest = coverage.interest();
    let (run_end, caller_end) = link::open();
    let work = move || {
        let link = Rc::new(run_end);
        let recorder = recording
            .map(|(name, nodes, keep)| Recorder::new(Timeline::new(&name, nodes, keep)))
            .unwrap_or_default();
        let coverage = interest.map(Coverage::new).unwrap_or_default();
        let mut context = with_settings();
        context.trace = is_traced.then(|| link.trace_sink());
        context.recorder = recorder.clone();
        context.coverage = coverage.clone();
        let reached = Rc::clone(&context.reached);
        replace_log_sink(is_logged.then(|| link.log_sink()));
        let result =
            tracing::dispatcher::with_default(&subscriber, || run(context, &mut || link.poll(reached.get())));
        (RunOutput { result, timeline: recorder.take() }, coverage.take())
    };
    let (output, visits) = intercept::on_new_thread_while(spec.seed, work, || caller_end.serve(callbacks));
    recorder.with(|timeline| *timeline = output.timeline);
    coverage.add(visits);
    output.result
}
