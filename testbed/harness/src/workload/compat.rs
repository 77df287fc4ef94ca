//! The generator of version 0.3.0. It is an enum, so it knows only the workloads of that version.

#![expect(deprecated, reason = "this file implements the deprecated type")]

use contract::kv::{Op, Ret};
use contract::{ClientId, Outcome};

use super::kv::KvClient;
use super::lock::{self, LockClient};
use crate::history::records::SharedRecords;
use crate::spec::RunSpec;

/// Generates one client's key-value operations.
#[deprecated(note = "use `Agenda`")]
#[non_exhaustive]
pub enum OperationGenerator {
    /// The workload `kv`.
    Kv(KvClient),
    /// The workload `lock`.
    Lock(LockClient),
}

impl OperationGenerator {
    /// The operations of one client of a run.
    pub fn new(spec: &RunSpec, client: ClientId) -> Self {
        let plan = spec.plan_of(client);
        match plan.kind.as_str() {
            lock::KIND => Self::Lock(LockClient::new(spec.seed, client, plan, spec.bugs)),
            _ => Self::Kv(KvClient::of(spec, client)),
        }
    }

    /// The operation of an arrival, numbered from 0. Arrivals are asked for in ascending order.
    pub fn op(&mut self, arrival: u64, records: &SharedRecords) -> Op {
        match self {
            Self::Kv(client) => client.op(arrival),
            Self::Lock(client) => client.tracked(records, |client| client.op(arrival)),
        }
    }

    /// Handles the outcome of an operation.
    pub fn learn(&mut self, op: &Op, outcome: &Outcome<Ret>, records: &SharedRecords) {
        match (self, outcome) {
            (Self::Kv(client), Outcome::Ok(ret)) => client.learn(op, ret),
            (Self::Kv(_), _) => {}
            (Self::Lock(client), _) => client.tracked(records, |client| client.learn(op, outcome)),
        }
    }
}
