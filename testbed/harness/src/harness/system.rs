//! The interface between a run and the system that it tests.

use std::hash::Hash;
use std::rc::Rc;

use contract::{FailureModel, NodeId, OpId, Time, WireSize};
use sim::fault::Fault;
use sim::{CrashReport, Event, Injected, World};

use crate::history::records::Records;
use crate::measure::Sample;
use crate::nemesis::{FaultTarget, Nemesis};
use crate::report::panics::Caught;
use crate::report::{Ending, Finding, Fired, Verdict, Violation};
use crate::spec::RunSpec;

/// The nodes and clients of a run.
///
/// Build one on the world and the records of a [`Harness`](crate::Harness), and pass it to
/// [`Harness::run`](crate::Harness::run). The nemesis acts on it through [`FaultTarget`].
pub trait SystemUnderTest: FaultTarget {
    /// The messages that nodes and clients exchange.
    type Message: 'static;

    /// The failures that the system promises to survive. The nemesis withholds the others.
    fn failure_model(&self) -> FailureModel;

    /// The clock drift that the system tolerates, in parts per million. `None` if it does not rely on clocks.
    fn clock_drift_bound(&self) -> Option<u32> {
        None
    }

    /// Starts all nodes and clients. With a [start-up](RunSpec::has_start_up), the clients wait for the load.
    fn start(&mut self);

    /// Whether the start-up is over. It is polled after every event of the start-up.
    fn is_ready_for_load(&self) -> bool {
        true
    }

    /// Starts the load after a start-up. The times of this spec count from the start of the run.
    fn begin_load(&mut self, _spec: &Rc<RunSpec>) {}

    /// Whether the load has ended by itself. The faults then heal at once.
    #[inline]
    fn has_load_ended(&self) -> bool {
        false
    }

    /// Called when the load is over, and again during the overtime.
    fn end_load(&mut self) {}

    /// Returns the next event up to `until`. A system with an executor of its own runs that executor here.
    #[inline(always)]
    fn next_event(&mut self, world: &World<Self::Message>, until: Time) -> Option<Event<Self::Message>> {
        world.next(until)
    }

    /// Delivers an event to its node or client. Control events go to the nemesis instead.
    fn deliver(&mut self, event: Event<Self::Message>);

    /// Called at the start, and after the nemesis has acted.
    fn on_faults_changed(&mut self, _nemesis: &Nemesis) {}

    /// The first violation that the system has observed. It is polled after every event, and ends the run.
    fn finding(&self) -> Option<Finding> {
        None
    }

    /// The reason why the run must end now. It succeeds [`finding`](Self::finding), which it returns by default.
    #[inline]
    fn ending(&self) -> Option<Ending> {
        self.finding().map(|finding| Ending::Violation(finding.into()))
    }

    /// The verdict of the system's own checks at the planned end, unless they pass.
    fn last_verdict(&self) -> Option<Verdict> {
        None
    }

    /// Whether the run must go on at a time beyond its planned end, because the clients have final work to do.
    fn needs_overtime(&self, _now: Time) -> bool {
        false
    }

    /// Whether one event may take much real time. The run's limits are then polled after each.
    fn has_slow_events(&self) -> bool {
        false
    }

    /// Adds the measurements that only the system knows. The others are filled in.
    fn measure(&self, _sample: &mut Sample) {}

    /// Describes each node's state, to show why a cluster does not recover.
    fn describe_nodes(&self) -> Vec<String>;

    /// Describes a live member that lacks entries from before the faults ended, or a membership change that has not ended.
    fn laggard(&self) -> Option<String> {
        None
    }

    /// The member that [`laggard`](Self::laggard) describes, if it describes one.
    fn lagging_node(&self) -> Option<NodeId> {
        None
    }

    /// Whether the system promises progress in its present state.
    fn owes_progress(&self) -> bool {
        true
    }

    /// Runs the user's [shell](crate::shell) after the end of the run. Returns whether there was one.
    fn run_shell(&mut self) -> bool {
        false
    }

    /// Drops every callback that holds the world. Otherwise the world and its tasks would keep each other alive.
    fn close(&mut self) {}

    /// Turns a panic of a node or a client into a finding.
    fn finding_of_panic(&self, panic: &Caught) -> Finding {
        panic.finding(None, self.now())
    }

    /// Turns a panic into a violation. It succeeds [`finding_of_panic`](Self::finding_of_panic), which it returns by default.
    fn violation_of_panic(&self, panic: &Caught) -> Violation {
        self.finding_of_panic(panic).into()
    }

    /// The acknowledged writes that crashes destroyed, a sentence each.
    fn lost_writes(&self) -> Vec<String> {
        Vec::new()
    }

    /// The faults that fired without the nemesis.
    fn fired(&self) -> Vec<Fired> {
        Vec::new()
    }

    /// A guess at the order in which operations took effect. A right guess saves the checker its search.
    fn operation_order(&self, _records: &Records) -> Vec<OpId> {
        Vec::new()
    }
}

/// The node that a fault takes down, if any.
pub fn node_taken_down(fault: &Fault) -> Option<NodeId> {
    match fault {
        Fault::Crash(crash) => Some(crash.node),
        Fault::Kill(kill) => Some(kill.node),
        Fault::Wipe(wipe) => Some(wipe.node),
        Fault::LostFile(lost) => Some(lost.node),
        _ => None,
    }
}

/// Injects a fault into a world, and describes the data that it destroyed. [`FaultTarget::inject`] returns this result.
pub fn inject<M: Clone + Hash + WireSize>(world: &World<M>, fault: &Fault) -> (Injected, Option<String>) {
    let before = world.stats().lost;
    let injected = world.inject(fault);
    if node_taken_down(fault).is_none() {
        return (injected, None);
    }
    if let Fault::LostFile(lost) = fault {
        return (injected, lost.path(world).map(|path| format!("/{path}")));
    }
    let after = world.stats().lost;
    let lost = |report: CrashReport| report.sectors_dropped + report.sectors_torn + report.sectors_garbage;
    let gone = lost(after) - lost(before);
    let unflushed = gone + after.sectors_kept - before.sectors_kept;
    (injected, Some(format!("{gone} of {unflushed} un-flushed sectors lost")))
}
