//! Invariants that are checked during a run. Each monitor observes replicas from outside, and reports which invariant
//! was broken, where and by which node.
//!
//! To add one: a file here that implements [`Monitor`], a line in `testbed::registry::MONITORS` and
//! its constructor in [`by_name`].

mod by_index;
mod commit_monotonic;
mod log;
mod log_matching;
mod one_leader;
mod primary_integrity;
mod promises_kept;
mod protocol_laws;
mod state_machine_safety;
mod states_equal;

use contract::{Batch, Effect, Entry, Index, LogShape, Mark, NodeId, Payload, Replica, View};

use crate::hash::{mix, mix_bytes};

/// Describes a broken invariant.
pub type Broken = String;

/// Watches the replicas of a run. All methods return `Ok` by default.
pub trait Monitor<R: Replica> {
    /// A replica started from the records on its disk.
    fn started(&mut self, _node: NodeId, _view: &View, _records: &[R::Record]) -> Result<(), Broken> {
        Ok(())
    }
    /// Called after a replica has handled an event, before the effects run. It is skipped for events that change
    /// nothing visible and only send messages or arm timers.
    fn stepped(
        &mut self,
        _node: NodeId,
        _before: &View,
        _after: &View,
        _effects: &[Effect<R>],
    ) -> Result<(), Broken> {
        Ok(())
    }
    /// A node's service is about to write the changes of the entry at `index`.
    fn writes(&mut self, _node: NodeId, _index: Index, _batch: &Batch) {}
    /// A node has read its whole state at `index`: the pairs of each family.
    fn holds(
        &mut self,
        _node: NodeId,
        _index: Index,
        _families: &[Vec<(Vec<u8>, Vec<u8>)>],
    ) -> Result<(), Broken> {
        Ok(())
    }
    /// A node's service applied an entry.
    fn applied(&mut self, _node: NodeId, _entry: &Entry) -> Result<(), Broken> {
        Ok(())
    }
    /// A node's service state was replaced by a snapshot.
    fn installed(&mut self, _node: NodeId, _snapshot: Mark) -> Result<(), Broken> {
        Ok(())
    }
}

/// Creates a monitor named in `testbed::registry::MONITORS`, for a cluster of `nodes`. Returns `None` if its invariant
/// does not apply to the protocol.
pub fn by_name<R: Replica>(name: &str, nodes: usize) -> Option<Box<dyn Monitor<R>>> {
    with_log_shape(R::LOG, name, nodes)
}

/// Like [`by_name`], for a protocol with a log of this shape.
pub(crate) fn with_log_shape<R: Replica>(
    log: LogShape,
    name: &str,
    nodes: usize,
) -> Option<Box<dyn Monitor<R>>> {
    Some(match name {
        "one-leader-per-term" => Box::new(one_leader::OneLeaderMonitor::default()),
        "log-matching" if log != LogShape::Chain => return None,
        "log-matching" => Box::new(log_matching::LogMatchingMonitor::new(nodes)),
        "state-machine-safety" => Box::new(state_machine_safety::StateMachineSafetyMonitor::new(log, nodes)),
        "promises-kept" if log != LogShape::Slots => return None,
        "promises-kept" => Box::new(promises_kept::PromisesKeptMonitor::new(nodes)),
        "primary-integrity" if log != LogShape::Chain => return None,
        "primary-integrity" => Box::new(primary_integrity::PrimaryIntegrityMonitor::new(nodes)),
        "states-equal" => Box::new(states_equal::StatesEqualMonitor::new(nodes)),
        "protocol-laws" => Box::new(protocol_laws::ReportedViolationMonitor),
        "commit-monotonic" => Box::new(commit_monotonic::CommitMonotonicMonitor),
        _ => return None,
    })
}

/// A 64-bit hash of an entry's payload, for comparing entries without storing them.
pub(crate) fn fingerprint(payload: &Payload) -> u64 {
    match payload {
        Payload::Noop => 0,
        Payload::Command(command) => mix_bytes(mix(1, command.proposed_at.0), &command.data),
        Payload::Membership(membership) => mix_bytes(2, membership.to_string().as_bytes()),
    }
}
