//! One driver runs every client that follows a scenario's workload, as Jepsen's interpreter does.
//!
//! ```text
//! Workload ⇄ Agenda ⇄ Driver ⇄ Client ⇄ the system under test
//!                       ↓
//!                    Records
//! ```
//!
//! The [`Agenda`] adds the reads that look for lost writes.
//! A [`Client`] only carries operations. The one for SQL is here, and each kind of system brings its others.

mod agenda;
mod clock;
mod driver;
mod failure;
mod final_reads;
pub mod functions;
mod recording;
mod ring;
#[cfg(feature = "sql-clients")]
pub mod sql;
#[cfg(test)]
mod tests;

use std::time::Duration;

use contract::{NodeId, Time};
use program::time::Elapsed;

pub use self::agenda::FINAL;
pub use self::agenda::{Agenda, Request};
pub use self::driver::{Driver, needs_overtime};
pub use self::failure::Failure;
pub use self::recording::Recordable;
pub use self::ring::NodeRing;
use crate::workload::Operation;

/// Carries the operations of one family over one protocol.
pub trait Client<O: Operation> {
    /// How the driver applies the workload's timeout.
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
pub struct Turn {
    /// When it arrived.
    pub(crate) due: Time,
    /// The workload's timeout.
    pub(crate) timeout: Duration,
}

/// How the workload's timeout applies. A client that was paused may find both an answer and an expired timer.
#[derive(Clone, Copy)]
pub enum TimeoutRule {
    /// Such a client takes the answer.
    AnswerFirst,
    /// Such a client gives up, and so sends no further request of the operation.
    TimerFirst,
    /// Each request of an operation gets the whole [timeout](Driver::timeout), so the operation has no limit of its own.
    EachRequest,
}
