//! Workloads: the operations and transactions that clients issue.

mod keys;
pub mod kv;
pub mod lock;
mod ranges;
pub mod transactions;

use contract::kv::{Op, Ret};
use contract::{ClientId, Outcome};

use self::keys::KeyChooser;
use self::kv::KvClient;
use self::lock::LockClient;
use crate::history::records::SharedRecords;
use crate::observe;
use crate::spec::RunSpec;

/// The operations of a workload that does not use `mix`.
pub fn own_operations(kind: &str) -> Option<&'static [&'static str]> {
    (kind == lock::KIND).then_some(lock::OPERATIONS)
}

/// Generates one client's key-value operations, for any workload.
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
        let plan = &spec.workloads[spec.workload_of(client)];
        match plan.kind.as_str() {
            lock::KIND => Self::Lock(LockClient::new(spec.seed, client, plan, spec.bugs)),
            _ => Self::Kv(KvClient::new(spec.seed, client, plan).with_keys(KeyChooser::of(spec, client))),
        }
    }

    /// The operation of an arrival, numbered from 0. Arrivals are asked for in ascending order.
    pub fn op(&mut self, arrival: u64, records: &SharedRecords) -> Op {
        self.tracking_locks(records, |operations| match operations {
            Self::Kv(client) => client.op(arrival),
            Self::Lock(client) => client.op(arrival),
        })
    }

    /// Handles the outcome of an operation.
    pub fn learn(&mut self, op: &Op, outcome: &Outcome<Ret>, records: &SharedRecords) {
        self.tracking_locks(records, |operations| match (operations, outcome) {
            (Self::Kv(client), Outcome::Ok(ret)) => client.learn(op, ret),
            (Self::Kv(_), _) => {}
            (Self::Lock(client), _) => client.learn(op, outcome),
        });
    }

    /// Runs `work`, and records any lock that the client acquires or releases in it.
    fn tracking_locks<T>(&mut self, records: &SharedRecords, work: impl FnOnce(&mut Self) -> T) -> T {
        let before = self.held_lock();
        let done = work(self);
        if let Self::Lock(client) = self
            && client.inside() != before
        {
            let records = &mut *records.borrow_mut();
            if let Some(other) = records.lock_holders.record_change(client.client, client.inside()) {
                observe::shares_lock(&records.recorder(), client.client, other);
            }
        }
        done
    }

    /// The lock that the client holds, if any.
    fn held_lock(&self) -> Option<u32> {
        match self {
            Self::Kv(_) => None,
            Self::Lock(client) => client.inside(),
        }
    }
}
