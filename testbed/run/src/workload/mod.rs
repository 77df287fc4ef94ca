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

#![cfg_attr(not(supervises), expect(dead_code, reason = "only commands have clients of all families"))]

pub(crate) mod calls;
mod compat;
mod keys;
pub mod kv;
pub mod lock;
mod ranges;
pub(crate) mod sql;
mod table;
pub mod transactions;

use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{ClientId, Outcome, Time};

#[expect(deprecated, reason = "a released path")]
pub use self::compat::OperationGenerator;
use self::table::Family;
pub use self::table::{WORKLOADS, call_kinds, own_operations};
use crate::history::records::SharedRecords;
use crate::spec::RunSpec;

/// A request that a client can carry to the system under test.
pub(crate) trait Operation {
    type Answer: Clone;
}

impl Operation for Op {
    type Answer = Ret;
}

/// A client's turn to start an operation.
#[derive(Clone, Copy)]
pub(crate) struct Arrival {
    /// Counts from 0.
    pub(crate) number: u64,
    /// The operation starts later if an earlier one is still in flight.
    pub(crate) due: Time,
}

/// A step of the final reads.
pub(crate) enum FinalStep<O> {
    Perform(O),
    Pause(Duration),
}

/// Generates the operations of one client.
pub(crate) trait Workload<O: Operation> {
    /// The operation of an arrival. `None` if the client has nothing to do then.
    ///
    /// A shrunk run skips arrivals. That should not change the random numbers of the others.
    fn generate(&mut self, arrival: Arrival) -> Option<O>;

    /// Learns the outcome of its latest operation.
    fn learn(&mut self, _operation: &O, _outcome: &Outcome<O::Answer>) {}

    /// Whether it reads the data back after the faults have healed.
    fn has_final_reads(&self) -> bool {
        false
    }

    /// The next step of those reads. `None` after the last.
    fn final_step(&mut self, _now: Time) -> Option<FinalStep<O>> {
        None
    }
}

/// One client's operations under any workload of keys and values.
pub struct KeyValueWorkload(pub(crate) Box<dyn Workload<Op>>);

impl KeyValueWorkload {
    /// The workload that a spec gives to a client.
    pub fn new(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Self {
        match Family::of(&spec.plan_of(me).kind) {
            Some(Family::KeyValue { create, .. }) => Self(create(spec, me, records)),
            // A spec that a program has built may call its mix by any name.
            _ => Self(kv::workload(spec, me, records)),
        }
    }

    /// The operation of the arrival with this number and time, if it has one. Numbers start at 0, and must ascend.
    pub fn generate(&mut self, number: u64, due: Time) -> Option<Op> {
        self.0.generate(Arrival { number, due })
    }

    /// Learns the outcome of the latest operation.
    pub fn learn(&mut self, op: &Op, outcome: &Outcome<Ret>) {
        self.0.learn(op, outcome);
    }
}
