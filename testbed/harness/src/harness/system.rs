//! The interface between a run and the system that it tests.

use std::hash::Hash;
use std::rc::Rc;

use contract::{FailureModel, NodeId, OpId, Time, WireSize};
use sim::fault::Fault;
use sim::{CrashReport, Event, Injected, World};
use timeline::Sentence;

use crate::history::records::Records;
use crate::measure::Sample;
use crate::nemesis::{Nemesis, Nodes};
use crate::report::panics::Caught;
use crate::report::{Basis, Ending, Fact, FaultLog, FiredFault, Violation};
use crate::spec::RunSpec;

/// The nodes and clients of a run.
///
/// Build one on the world and the records of a [`Harness`](crate::Harness), and pass it to
/// [`Harness::run_system`](crate::Harness::run_system). The nemesis acts on its [`Nodes`].
pub trait System: Nodes {
    /// The messages that nodes and clients exchange.
    type Message: 'static;

    /// The facts about it that hold for a whole run.
    fn profile(&self) -> SystemProfile;

    /// Starts all nodes and clients. With a [start-up](RunSpec::has_start_up), the clients wait for the load.
    fn start(&mut self);

    /// Starts the load after a start-up. The times of this spec count from the start of the run.
    fn begin_load(&mut self, spec: &Rc<RunSpec>) {
        if let Some(phases) = self.phases() {
            phases.begin_load(spec);
        }
    }

    /// Delivers an event to its node or client. Control events go to the nemesis instead.
    fn deliver(&mut self, event: Event<Self::Message>);

    /// Returns the next event up to `until`. A system with an executor of its own runs that executor here.
    #[inline(always)]
    fn next_event(&mut self, world: &World<Self::Message>, until: Time) -> Option<Event<Self::Message>> {
        world.next(until)
    }

    /// Called at the start, and after the nemesis has acted.
    fn on_faults_changed(&mut self, _nemesis: &Nemesis) {}

    /// The reason why the run must end now. It is polled after every event.
    #[inline]
    fn ending(&self) -> Option<Ending> {
        None
    }

    /// Turns a panic of a node or a client into a violation.
    fn violation_of_panic(&self, panic: &Caught) -> Violation {
        panic.finding(None, self.calendar().now()).into()
    }

    /// Adds the measurements that only the system knows. The others are filled in.
    fn measure(&self, _sample: &mut Sample) {}

    /// The phases of its load, if it decides on them.
    #[inline]
    fn phases(&self) -> Option<&dyn Phases> {
        None
    }

    /// Carries on the checks that it makes after its load, and returns whether they need more time.
    ///
    /// It is called when the time of the load is up, and then in each step of the overtime.
    fn advance_last_checks(&mut self, _spec: &RunSpec, _now: Time) -> bool {
        false
    }

    /// Its state at the end of the quiet tail, if it can tell.
    fn recovery(&self) -> Option<&dyn Recovery> {
        None
    }

    /// Drops every callback that holds the world. Otherwise the world and its tasks would keep each other alive.
    fn close(&mut self) {}

    /// Its part of the result. It is asked once, after [`close`](Self::close).
    fn remains(&self, _records: &Records) -> Remains {
        Remains::default()
    }
}

/// The facts about a system that hold for a whole run.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct SystemProfile {
    /// The failures that it promises to survive. The nemesis withholds the others.
    pub failures: FailureModel,
    /// The clock drift that it tolerates, in parts per million. `None` if it does not rely on clocks.
    pub clock_drift_bound: Option<u32>,
    /// Whether one event may take much real time. The run's limits are then polled after each.
    pub has_slow_events: bool,
    /// Whether it notices code that spins. Otherwise the harness does, but cannot name the machine.
    pub has_own_watchdog: bool,
    /// Whether a pass needs an acknowledged write even in an experiment, which may expect that none succeeds.
    pub must_acknowledge: bool,
}

impl SystemProfile {
    /// The profile of a system that survives these failures, and has no other trait.
    pub fn new(failures: FailureModel) -> Self {
        Self {
            failures,
            clock_drift_bound: None,
            has_slow_events: false,
            has_own_watchdog: false,
            must_acknowledge: false,
        }
    }
}

/// A system that has a say in when its load begins and ends.
pub trait Phases {
    /// Whether the [start-up](RunSpec::has_start_up) is over. It is polled after every event of the start-up.
    fn is_ready_for_load(&self) -> bool;

    /// Starts the load after a start-up. The times of this spec count from the start of the run.
    fn begin_load(&self, spec: &Rc<RunSpec>);

    /// Whether the load has ended by itself. The faults then heal at once.
    fn has_load_ended(&self) -> bool;

    /// Called when the load is over, and again during the overtime.
    fn end_load(&self);

    /// Whether the run must go on at a time beyond its planned end, because there is final work to do.
    fn needs_overtime(&self, now: Time) -> bool;

    /// Runs the user's [shell](crate::shell) after the end of the run. Returns whether there was one.
    fn run_shell(&self) -> bool;
}

/// A system that tells how far it has recovered from the faults.
pub trait Recovery {
    /// Describes each node's state, to show why the system does not recover.
    fn describe_nodes(&self) -> Vec<Sentence>;

    /// A live member that lacks entries from before the faults ended, or a membership change that has not ended.
    fn laggard(&self) -> Option<Laggard> {
        None
    }

    /// Whether the system promises progress in its present state.
    fn owes_progress(&self) -> bool {
        true
    }

    /// The ending that the system's own checks give at the planned end, unless they pass.
    fn last_ending(&self) -> Option<Ending> {
        None
    }
}

/// A part of a system that has not caught up.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Laggard {
    /// What it lacks.
    pub description: Sentence,
    /// The member, if it is one.
    pub node: Option<NodeId>,
}

impl Laggard {
    /// Creates one from its fields.
    pub fn new(description: impl Into<Sentence>, node: Option<NodeId>) -> Self {
        Self { description: description.into(), node }
    }
}

/// A system's part of the result. It outlives the system and its world.
#[derive(Default)]
#[non_exhaustive]
pub struct Remains {
    /// A guess at the order in which operations took effect. A right guess saves the checker its search.
    pub order: Vec<OpId>,
    /// The faults that fired without the nemesis, and the system's own situations.
    pub faults: FaultLog,
    /// The facts that any violation of this run gets, such as the writes that crashes destroyed.
    pub facts: Vec<Fact>,
    /// For each replica group, when which node became its leader.
    pub elections: Vec<Vec<(Time, NodeId)>>,
    /// Has the last word on the ending.
    pub review: Option<Box<dyn Review>>,
}

/// Completes a result with the facts that only one kind of system has.
pub trait Review {
    /// Returns the ending of a run that stopped at `now`, and whose history has been checked.
    fn ending(&self, ending: Ending, records: &Records, faults: &[FiredFault], now: Time) -> Ending;

    /// The facts on which a pass of the run would rest.
    fn basis(&self, records: &Records, faults: &[FiredFault]) -> Basis;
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

/// Like [`inject_fault`], with the exact words of a trace.
pub fn inject<M: Clone + Hash + WireSize>(world: &World<M>, fault: &Fault) -> (Injected, Option<String>) {
    let (injected, damage) = inject_fault(world, fault);
    (injected, damage.as_ref().map(Sentence::to_string))
}

/// Injects a fault into a world, and describes the data that it destroyed. [`Nodes::inject`] returns this result.
pub fn inject_fault<M: Clone + Hash + WireSize>(
    world: &World<M>,
    fault: &Fault,
) -> (Injected, Option<Sentence>) {
    let before = world.stats().lost;
    let injected = world.inject(fault);
    if node_taken_down(fault).is_none() {
        return (injected, None);
    }
    if let Fault::LostFile(lost) = fault {
        return (injected, lost.path(world).map(|path| format!("/{path}").into()));
    }
    let after = world.stats().lost;
    let lost = |report: CrashReport| report.sectors_dropped + report.sectors_torn + report.sectors_garbage;
    let gone = lost(after) - lost(before);
    let unflushed = gone + after.sectors_kept - before.sectors_kept;
    let exact = format!("{gone} of {unflushed} un-flushed sectors lost");
    let plain = match (gone, after.directory_changes_lost - before.directory_changes_lost) {
        (0, 0) => "no unflushed data lost".to_owned(),
        (_, 0) => exact.clone(),
        (0, 1) => "1 creation, rename or removal undone".to_owned(),
        (0, names) => format!("{names} creations, renames or removals undone"),
        (_, names) => format!("{exact}, and {names} of its creations, renames and removals undone"),
    };
    (injected, Some(Sentence::restated(exact, plain)))
}
