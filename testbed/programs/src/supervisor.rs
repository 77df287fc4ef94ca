//! The interface to the owner of the real processes that stand behind a run's programs.

use contract::NodeId;
use futures::future::LocalBoxFuture;
use sim::code::StallRule;
use sim::fault::Fault;

use harness::report::Ending;

/// A method without a comment stands for that of [`SystemUnderTest`](harness::SystemUnderTest) or
/// [`FaultTarget`](harness::nemesis::FaultTarget) with its name.
#[expect(missing_docs, reason = "the comment above covers them")]
pub trait Supervisor {
    fn ending(&self) -> Option<Ending>;
    fn is_ready_for_load(&self) -> bool;
    fn begin_load(&self);
    fn has_load_ended(&self) -> bool;
    fn end_load(&self);
    fn needs_overtime(&self) -> bool;

    /// Whether a node has stopped although its disk gave no error since its start. A reboot would not help it then.
    fn stopped_on_working_disk(&self, node: NodeId) -> bool;
    /// Whether the commands that set up a node have yet to finish.
    fn awaits_set_up(&self, node: NodeId) -> bool;
    /// These nodes may have lost durable data, and need not recover.
    fn note_damage(&self, nodes: &[NodeId]);
    /// A fault is about to take a node down.
    fn before_down(&self, node: NodeId);
    /// The fault has struck.
    fn after_down(&self, node: NodeId, fault: &Fault);

    fn begin_stop(&self, node: NodeId);
    fn is_stopping(&self, node: NodeId) -> bool;
    fn is_ready(&self, node: NodeId) -> bool;
    /// The task that runs an operator's command on a node's machine.
    fn operate(&self, node: NodeId, operator: &str) -> LocalBoxFuture<'static, ()>;
    fn is_operating(&self, operator: &str) -> bool;
    fn begin_stalls(&self, node: NodeId, id: u32, rule: &StallRule, key: u64);
    fn end_stalls(&self, node: NodeId, id: u32);

    /// The run is over, and the machines still exist.
    fn close(&self);
    /// The node and the task of the user's [shell](harness::shell), if the run has one.
    fn shell(&self) -> Option<(NodeId, LocalBoxFuture<'static, ()>)>;
}
