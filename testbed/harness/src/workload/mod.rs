//! Workloads generate the clients' operations, and say how those are checked. They know no protocol and no clock.
//!
//! A workload belongs to a *family*, which is its type of operation. Any client that carries the family can run it.
//!
//! | Family | Operation | Check |
//! |---|---|---|
//! | keys and values | [`Op`] | the scenario's consistency model |
//! | transactions | [`TransactionProgram`](transactions::TransactionProgram), or its statements in `sql/` | an isolation level, and each program's own |
//! | calls | a name and JSON values (`calls/`) | a model of `seedbed check` |
//!
//! To add a workload, write its file here and give it a row in `table.rs`.

#![cfg_attr(not(feature = "sql-clients"), expect(dead_code, reason = "only SQL clients run those workloads"))]

pub mod calls;
mod compat;
mod keys;
pub mod kv;
pub mod lock;
mod ranges;
mod retirement;
pub(crate) mod sql;
mod table;
pub mod transactions;

use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{ClientId, Outcome, Time};

#[expect(deprecated, reason = "a released path")]
pub use self::compat::OperationGenerator;
pub use self::retirement::RETIRING_KINDS;
use self::table::Family;
pub use self::table::{WORKLOADS, call_kinds, command_call_kinds, maelstrom_kinds, own_operations};
use crate::history::records::SharedRecords;
use crate::history::written::WrittenKey;
use crate::spec::RunSpec;

/// A request that a client can carry to the system under test.
pub trait Operation {
    /// Its result.
    type Answer: Clone;

    /// Its name in a run's summary.
    fn name(&self) -> &'static str;

    /// Whether it may change data.
    fn is_write(&self) -> bool;
}

impl Operation for Op {
    type Answer = Ret;

    fn name(&self) -> &'static str {
        Op::name(self)
    }

    fn is_write(&self) -> bool {
        !self.is_read()
    }
}

/// A client's turn to start an operation.
#[derive(Clone, Copy)]
pub struct Arrival {
    /// Counts from 0.
    pub(crate) number: u64,
    /// The operation starts later if an earlier one is still in flight.
    pub(crate) due: Time,
}

/// A step of the final reads.
#[non_exhaustive]
pub enum FinalStep<O> {
    /// Perform this.
    Perform(O),
    /// Wait this long.
    Pause(Duration),
}

/// Generates the operations of one client.
pub trait Workload<O: Operation> {
    /// The operation of an arrival. `None` if the client has nothing to do then.
    ///
    /// A shrunk run skips arrivals. That should not change the random numbers of the others.
    fn generate(&mut self, arrival: Arrival) -> Option<O>;

    /// Learns the outcome of its latest operation.
    fn learn(&mut self, _operation: &O, _outcome: &Outcome<O::Answer>) {}

    /// The keys that an operation may change. The run can then read them back.
    fn written_keys(&self, _operation: &O) -> Vec<WrittenKey> {
        Vec::new()
    }

    /// An operation that only reads such a key. `None` if the workload has no reads, so the system may serve none.
    fn read_of(&self, _key: &WrittenKey) -> Option<O> {
        None
    }

    /// Whether its check needs reads of its own after the faults have healed.
    fn has_final_reads(&self) -> bool {
        false
    }

    /// The next step of those reads. `None` after the last.
    fn final_step(&mut self, _now: Time) -> Option<FinalStep<O>> {
        None
    }
}

/// The workload of keys and values that a spec gives to a client.
pub fn key_value(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Box<dyn Workload<Op>> {
    match Family::of(&spec.plan_of(me).kind) {
        Some(Family::KeyValue { create, .. }) => create(spec, me, records),
        // A spec that a program has built may call its mix by any name.
        _ => kv::workload(spec, me, records),
    }
}
