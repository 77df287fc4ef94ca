//! Invariants that are checked during a run. Each monitor observes replicas from outside, and reports which invariant
//! was broken, where and by which node.
//!
//! To add one: a file here that implements [`Monitor`], a line in `testbed::registry::MONITORS` and
//! its constructor in the table below.

mod breach;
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

pub(crate) use self::breach::Breach;
use self::breach::MessageMonitor;
use crate::hash::{mix, mix_bytes};

/// Describes a broken invariant.
pub type Broken = String;

/// Watches the replicas of a run. All methods return `Ok` by default.
///
/// `E` describes a broken invariant.
pub trait Monitor<R: Replica, E = Broken> {
    /// A replica started from the records on its disk.
    fn started(&mut self, _node: NodeId, _view: &View, _records: &[R::Record]) -> Result<(), E> {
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
    ) -> Result<(), E> {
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
    ) -> Result<(), E> {
        Ok(())
    }
    /// A node's service applied an entry.
    fn applied(&mut self, _node: NodeId, _entry: &Entry) -> Result<(), E> {
        Ok(())
    }
    /// A node's service state was replaced by a snapshot.
    fn installed(&mut self, _node: NodeId, _snapshot: Mark) -> Result<(), E> {
        Ok(())
    }
}

/// Takes each monitor's name and type, and a constructor that returns `None` for a log to which it does not apply.
macro_rules! monitors {
    (|$log:ident, $nodes:ident| $($name:literal $module:ident::$type:ident = $create:expr,)*) => {
        $(use $module::$type;)*

        /// Creates a monitor named in `testbed::registry::MONITORS`, for a cluster of `nodes`. Returns `None` if its
        /// invariant does not apply to the protocol.
        pub fn by_name<R: Replica>(name: &str, $nodes: usize) -> Option<Box<dyn Monitor<R>>> {
            let $log = R::LOG;
            match name {
                $($name => Some(Box::new(MessageMonitor::<$type>($create?))),)*
                _ => None,
            }
        }

        /// The monitors of a group. Each has a field, so that a call which it ignores costs nothing.
        pub(crate) struct MonitorSet {
            $($module: Option<$type>,)*
        }

        impl MonitorSet {
            pub(crate) fn new(names: &[String], $log: LogShape, $nodes: usize) -> Self {
                Self { $($module: if names.iter().any(|name| name == $name) { $create } else { None },)* }
            }

            /// Passes each monitor to `check`, and each broken invariant to `report`, with the monitor's name.
            #[inline(always)]
            pub(crate) fn check<R: Replica>(
                &mut self,
                check: impl Fn(&mut dyn Monitor<R, Breach>) -> Result<(), Breach>,
                mut report: impl FnMut(&str, Breach),
            ) {
                $(if let Some(monitor) = &mut self.$module && let Err(breach) = check(monitor) {
                    report($name, breach);
                })*
            }
        }
    };
}

// If one event breaks two invariants, the earlier line gives the finding. Saved replays depend on that order.
monitors! { |log, nodes|
    "commit-monotonic" commit_monotonic::CommitMonotonicMonitor = Some(CommitMonotonicMonitor),
    "log-matching" log_matching::LogMatchingMonitor = (log == LogShape::Chain).then(|| LogMatchingMonitor::new(nodes)),
    "one-leader-per-term" one_leader::OneLeaderMonitor = Some(OneLeaderMonitor::default()),
    "primary-integrity" primary_integrity::PrimaryIntegrityMonitor =
        (log == LogShape::Chain).then(|| PrimaryIntegrityMonitor::new(nodes)),
    "promises-kept" promises_kept::PromisesKeptMonitor = (log == LogShape::Slots).then(|| PromisesKeptMonitor::new(nodes)),
    "protocol-laws" protocol_laws::ReportedViolationMonitor = Some(ReportedViolationMonitor),
    "state-machine-safety" state_machine_safety::StateMachineSafetyMonitor = Some(StateMachineSafetyMonitor::new(log, nodes)),
    "states-equal" states_equal::StatesEqualMonitor = Some(StatesEqualMonitor::new(nodes)),
}

/// A 64-bit hash of an entry's payload, for comparing entries without storing them.
#[inline]
pub(crate) fn fingerprint(payload: &Payload) -> u64 {
    match payload {
        Payload::Noop => 0,
        Payload::Command(command) => mix_bytes(mix(1, command.proposed_at.0), &command.data),
        Payload::Membership(membership) => mix_bytes(2, membership.to_string().as_bytes()),
    }
}
