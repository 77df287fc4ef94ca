//! The released interfaces of a system under test. `adapter.rs` presents them as their successors.

use std::rc::Rc;

use contract::{Control, FailureModel, Membership, NodeId, OpId, Seed, Time};
use sim::code::StallRule;
use sim::fault::Fault;
use sim::{Event, Injected, World};

use crate::history::records::Records;
use crate::measure::Sample;
use crate::nemesis::{Nemesis, Stop, Wake};
use crate::report::panics::Caught;
use crate::report::{Ending, Finding, Fired, Verdict, Violation};
use crate::spec::RunSpec;
use crate::spec::plan::Kind;

/// The nodes and clients of a run.
///
/// Build one on the world and the records of a [`Harness`](crate::Harness), and pass it to
/// [`Harness::run`](crate::Harness::run). The nemesis acts on it through [`FaultTarget`].
#[deprecated(note = "use `System`")]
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

/// The nemesis's interface to the cluster and the world. `Ground` is another name for it.
#[deprecated(note = "use `Nodes`")]
pub trait FaultTarget {
    /// Simulated time.
    fn now(&self) -> Time;
    /// Asks to be woken.
    fn wake_at(&self, at: Time, wake: Wake);
    /// The leader of the latest epoch among the nodes that are up.
    fn leader(&self) -> Option<NodeId>;
    /// Whether a node is up.
    fn is_up(&self, node: NodeId) -> bool;
    /// Whether a node is up, and is neither recovering its in-memory state nor about to lose it.
    fn remembers(&self, node: NodeId) -> bool;
    /// Whether a node is up, is still reading its log, and may not notice damage of this kind to it.
    fn is_loading_log(&self, _node: NodeId, _damage: Kind) -> bool {
        false
    }
    /// Whether a node refuses to start if it lost a file that it needs. It may then restart after that fault.
    fn detects_lost_files(&self) -> bool {
        false
    }
    /// Whether no group depends on these nodes any more. Only a system that places replicas is asked.
    fn has_replaced(&self, _nodes: &[NodeId]) -> bool {
        false
    }
    /// Whether faults must wait, because a node is being set up.
    fn is_being_set_up(&self) -> bool {
        false
    }
    /// Why a node stopped by itself, if it did.
    fn stop(&self, node: NodeId) -> Option<Stop>;
    /// Injects a fault, and describes its side effects.
    fn inject(&mut self, fault: &Fault) -> (Injected, Option<String>);
    /// Heals a fault.
    fn recover(&mut self, injected: Injected);
    /// Starts a node that is down.
    fn restart(&mut self, node: NodeId);
    /// Switches a node to another version of its program at its next start. Returns the version's name, if there are
    /// several.
    fn upgrade(&mut self, _node: NodeId) -> Option<String> {
        None
    }
    /// Asks a node to end its processes. It then reports that it has [stopped](Self::stop).
    fn begin_stop(&mut self, _node: NodeId) {}
    /// Whether a node has been [asked to stop](Self::begin_stop) since its last start.
    fn is_stopping(&self, _node: NodeId) -> bool {
        false
    }
    /// Whether a node has become ready again since it was asked to stop. The system raises an alarm at that moment.
    fn is_ready(&self, node: NodeId) -> bool {
        self.is_up(node)
    }
    /// Starts the operator's command with this name on a node that is up.
    fn operate(&mut self, _node: NodeId, _operator: &str) {}
    /// Whether that command is running on any node.
    fn is_operating(&self, _operator: &str) -> bool {
        false
    }
    /// Lets the threads of a node stall by a rule, also after a restart. `key` decides the rule's draws.
    fn begin_stalls(&mut self, _node: NodeId, _id: u32, _rule: &StallRule, _key: u64) {}
    /// Ends the rule with this id.
    fn end_stalls(&mut self, _node: NodeId, _id: u32) {}
    /// The paths on a node's disk, if faults can be [confined](Self::confine_damage) to some.
    fn paths(&self, _node: NodeId) -> Vec<Rc<str>> {
        Vec::new()
    }
    /// See [`World::confine_damage`](sim::World::confine_damage).
    fn confine_damage(&mut self, _node: NodeId, _paths: Option<Vec<Rc<str>>>) {}
    /// The leader's membership, or the initial one if there is no leader.
    fn membership(&self) -> Membership;
    /// The memberships that a change goes through if a node is asked for it now: the last is `to`.
    fn steps(&self, node: NodeId, to: &Membership) -> Vec<Membership>;
    /// Sends an operator's request to a node. The request is lost if the node is down.
    fn control(&mut self, node: NodeId, control: Control);
    /// Draws from another seed from now on.
    fn reseed(&mut self, _seed: Seed) {}
    /// Writes an event of the nemesis into trace and digest.
    fn note(&self, text: &str);
}
