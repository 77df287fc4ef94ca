//! One driver runs every client that follows a scenario's workload, as Jepsen's interpreter does.
//!
//! ```text
//! Workload ⇄ Agenda ⇄ Driver ⇄ Client ⇄ the system under test
//!                       ↓
//!                    Records
//! ```
//!
//! The [`Agenda`] adds the reads that look for lost writes.
//! A [`Client`] only carries operations. Those here need no real process. Those of commands are in `protocol/`.

mod agenda;
mod clock;
mod driver;
mod failure;
mod final_reads;
pub(crate) mod functions;
mod recording;
mod ring;
#[cfg(feature = "sql-clients")]
pub mod sql;
#[cfg(test)]
mod tests;

use std::time::Duration;

use contract::{NodeId, Time};
use program::time::Elapsed;

pub(crate) use self::agenda::FINAL;
pub use self::agenda::{Agenda, Request};
pub(crate) use self::driver::{Driver, needs_overtime};
pub use self::failure::Failure;
#[cfg(supervises)]
pub(crate) use self::recording::Recordable;
pub(crate) use self::ring::NodeRing;
use crate::workload::Operation;

/// Carries the operations of one family over one protocol.
pub(crate) trait Client<O: Operation> {
    const TIMEOUT: TimeoutRule = TimeoutRule::AnswerFirst;

    /// Whether the system is ready for the load.
    fn is_ready(&self) -> bool {
        true
    }

    /// Whether it can [turn to](Self::turn_to) any node.
    fn can_turn(&self) -> bool {
        false
    }

    /// Sends its next operation to this node.
    fn turn_to(&mut self, _node: NodeId) {}

    /// The node that its latest operation went to.
    fn latest_node(&self) -> Option<NodeId> {
        None
    }

    /// Carries out an operation. The driver drops the future at the timeout.
    fn perform(&mut self, operation: &O, turn: Turn) -> impl Future<Output = Result<O::Answer, Failure>>;

    /// The failure of the operation that has just timed out.
    fn timed_out(&mut self) -> Failure {
        Elapsed.into()
    }
}

/// The timing of one operation.
#[derive(Clone, Copy)]
#[cfg_attr(not(feature = "sql-clients"), expect(dead_code, reason = "a program's function does not get it"))]
pub(crate) struct Turn {
    /// When it arrived.
    pub(crate) due: Time,
    /// The workload's timeout.
    pub(crate) timeout: Duration,
}

/// How the workload's timeout applies. A client that was paused may find both an answer and an expired timer.
#[derive(Clone, Copy)]
#[cfg_attr(not(supervises), expect(dead_code, reason = "the clients of commands use the other rules"))]
pub(crate) enum TimeoutRule {
    /// Such a client takes the answer.
    AnswerFirst,
    /// Such a client gives up, and so sends no further request of the operation.
    TimerFirst,
    /// Each request of an operation gets the whole [timeout](Driver::timeout), so the operation has no limit of its own.
    EachRequest,
}
