//! The operations of one client: those of its workload, and the reads that look for lost writes.
//!
//! | Read | When | Shows |
//! |---|---|---|
//! | guard | before the first write of a key since a node stopped, started or took the lead | a loss that the write would hide |
//! | visit | soon after a restart or a failover, through that node | a loss at a node that all clients have left |
//! | final | after the load, through every node | a loss that no drawn read has met |
//!
//! If a guard fails, the client drops the write. A visit has up to four attempts.

use std::collections::VecDeque;
use std::time::Duration;

use checker::Consistency;
use contract::kv::Op;
use contract::{ClientId, NodeId, Outcome, Time};

use super::NodeRing;
use super::final_reads::{self, FinalRead, FinalReads};
use crate::history::records::SharedRecords;
use crate::history::restarts::{FAILOVER_KEYS, Visit};
use crate::history::written::WrittenKey;
use crate::spec::{ReadBackSpec, RunSpec};
use crate::workload::transactions::{self, TransactionProgram};
use crate::workload::{self, Arrival, FinalStep, Operation, Workload};

/// The arrival number of the final reads. No run goes without them.
pub const FINAL: u64 = u32::MAX as u64;
/// How often a client looks whether the others' last operations have ended.
const WRITES_POLL: Duration = Duration::from_millis(10);

/// An operation that a client is to perform now.
#[non_exhaustive]
pub struct Request<O> {
    /// The operation.
    pub operation: O,
    /// The number of the arrival that has caused it.
    pub arrival: u64,
    /// The node to ask. `None` leaves that to the client.
    pub(crate) node: Option<NodeId>,
    /// The time of that arrival, unless this is a read-back.
    pub due: Option<Time>,
}

/// Why the operation in flight was requested.
enum Reason {
    Load,
    Guard { key: WrittenKey, epoch: u64 },
    Visit(Visit),
    Final(FinalRead),
}

/// Decides what one client does next. It has no clock, and performs nothing itself.
///
/// After each [arrival](Self::arrive), perform its [requests](Self::next_request) one at a time, and tell it their
/// [outcomes](Self::learn). After the load, do the same with its [final steps](Self::final_step).
pub struct Agenda<O: Operation> {
    pub(super) workload: Box<dyn Workload<O>>,
    records: SharedRecords,
    read_back: ReadBackSpec,
    /// See [`final_reads::patience_end`].
    patience_end: Time,
    timeout: Duration,
    /// The nodes that reads may name, with the client's own first.
    nodes: Vec<NodeId>,
    /// The workload's operation, while reads go ahead of it.
    waiting: Option<Request<O>>,
    visit_reads: Vec<(Visit, WrittenKey)>,
    reason: Reason,
    /// The keys that this client was the first to write. It reads them at the end.
    own_keys: Vec<WrittenKey>,
    recent_keys: VecDeque<WrittenKey>,
    final_reads: Option<FinalReads>,
}

impl Agenda<Op> {
    /// The agenda of a client with a workload of keys and values.
    pub fn key_value(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Self {
        Self::new(workload::key_value(spec, me, records), spec, me, records)
    }
}

impl Agenda<TransactionProgram> {
    /// The agenda of a client with a workload of transactions.
    ///
    /// # Panics
    /// If the spec has no transactions.
    pub fn transactions(spec: &RunSpec, me: ClientId, records: &SharedRecords) -> Self {
        Self::new(transactions::workload(spec, me, records), spec, me, records)
    }
}

impl<O: Operation> Agenda<O> {
    pub(super) fn new(
        workload: Box<dyn Workload<O>>,
        spec: &RunSpec,
        me: ClientId,
        records: &SharedRecords,
    ) -> Self {
        records.borrow_mut().started_clients += 1;
        Self {
            workload,
            records: SharedRecords::clone(records),
            read_back: spec.read_back,
            patience_end: final_reads::patience_end(spec),
            timeout: spec.plan_of(me).timeout,
            nodes: Vec::new(),
            waiting: None,
            visit_reads: Vec::new(),
            reason: Reason::Load,
            own_keys: Vec::new(),
            recent_keys: VecDeque::new(),
            final_reads: None,
        }
    }

    /// Takes the times of a spec whose load begins after a start-up.
    pub fn begin_load(&mut self, spec: &RunSpec) {
        self.patience_end = final_reads::patience_end(spec);
    }

    /// Lets reads name their node.
    pub(super) fn use_every_node(&mut self, spec: &RunSpec, me: ClientId) {
        // The weaker models may hold only for a client that stays with its node.
        let may_move = matches!(spec.consistency(), Consistency::Linearizable | Consistency::StaleBounded(_));
        let nodes = NodeRing::of(spec);
        if may_move && nodes.all().len() > 1 {
            self.nodes = nodes.starting_with_that_of(me);
        }
    }

    /// Takes the arrival with this number and time. Numbers start at 0, and must ascend.
    pub fn arrive(&mut self, number: u64, due: Time) {
        let Some(operation) = self.workload.generate(Arrival { number, due }) else { return };
        self.waiting = Some(Request { operation, arrival: number, node: None, due: Some(due) });
    }

    /// The next request of the latest arrival.
    pub fn next_request(&mut self, now: Time) -> Option<Request<O>> {
        let request = self.waiting.take()?;
        if self.read_back.after_restarts || self.read_back.at_end {
            let keys = self.workload.written_keys(&request.operation);
            if let Some((key, reason)) = self.next_visit(now).or_else(|| self.next_guard(&keys)) {
                let read = self.read(&key, reason, request.arrival);
                self.waiting = Some(request);
                return Some(read);
            }
            for key in keys {
                self.remember(key);
            }
        }
        self.reason = Reason::Load;
        self.records.borrow_mut().written.invoked += u64::from(request.operation.is_write());
        Some(request)
    }

    fn next_visit(&mut self, now: Time) -> Option<(WrittenKey, Reason)> {
        if self.visit_reads.is_empty() && !self.nodes.is_empty() && !self.recent_keys.is_empty() {
            let visit = self.records.borrow_mut().restarts.take_visit(now, &self.nodes)?;
            self.visit_reads =
                self.recent_keys.iter().take(visit.keys).map(|key| (visit, key.clone())).collect();
        }
        self.visit_reads.pop().map(|(visit, key)| (key, Reason::Visit(visit)))
    }

    fn next_guard(&self, keys: &[WrittenKey]) -> Option<(WrittenKey, Reason)> {
        let records = self.records.borrow();
        let epoch = records.restarts.epoch();
        let is_in_doubt =
            |key: &WrittenKey| records.written.epochs.get(key).is_some_and(|read| *read < epoch);
        let key = keys.iter().find(|key| is_in_doubt(key) && self.workload.read_of(key).is_some())?;
        Some((key.clone(), Reason::Guard { key: key.clone(), epoch }))
    }

    /// Notes a key that is about to be written. The outcome does not matter: a failed write must not show either.
    fn remember(&mut self, key: WrittenKey) {
        let records = &mut *self.records.borrow_mut();
        if self.workload.read_of(&key).is_none() {
            records.written.lacks_reads = true;
            return;
        }
        if records.written.epochs.insert(key.clone(), records.restarts.epoch()).is_none() {
            self.own_keys.push(key.clone());
        }
        self.recent_keys.retain(|recent| *recent != key);
        self.recent_keys.push_front(key);
        self.recent_keys.truncate(FAILOVER_KEYS);
    }

    fn read(&mut self, key: &WrittenKey, reason: Reason, arrival: u64) -> Request<O> {
        let node = match reason {
            Reason::Load | Reason::Guard { .. } => None,
            Reason::Visit(visit) => Some(visit.node),
            Reason::Final(read) => read.node,
        };
        self.reason = reason;
        let operation = self.workload.read_of(key).expect("only a key that has a read is read back");
        Request { operation, arrival, node, due: None }
    }

    /// Whether it is still open if the run needs final reads.
    fn awaits_writes(&self) -> bool {
        let records = self.records.borrow();
        self.read_back.awaits_writes && !records.has_acknowledged_write() && records.outages.in_flight() > 0
    }

    /// The next step after the load. With `None` the client has finished, and must not ask again.
    pub fn final_step(&mut self, now: Time) -> Option<FinalStep<Request<O>>> {
        if self.awaits_writes() {
            return Some(FinalStep::Pause(WRITES_POLL));
        }
        let reads = self.final_reads.get_or_insert_with(|| {
            // Nothing can be lost before a write is acknowledged. So nobody waits for a system that never worked.
            let is_needed = self.read_back.at_end && self.records.borrow().has_acknowledged_write();
            let keys = if is_needed { self.own_keys.len() } else { 0 };
            FinalReads::new(&self.nodes, keys, now, self.patience_end, self.timeout)
        });
        match reads.next_step(now) {
            Some(FinalStep::Perform(read)) => {
                let key = self.own_keys[read.key].clone();
                Some(FinalStep::Perform(self.read(&key, Reason::Final(read), FINAL)))
            }
            Some(FinalStep::Pause(duration)) => Some(FinalStep::Pause(duration)),
            None => {
                self.records.borrow_mut().finished_clients += 1;
                None
            }
        }
    }

    /// Learns the outcome of the latest request.
    pub fn learn(&mut self, operation: &O, outcome: &Outcome<O::Answer>, now: Time) {
        self.workload.learn(operation, outcome);
        self.ended(operation, matches!(outcome, Outcome::Ok(_)), now);
    }

    /// Like [`learn`](Self::learn), for a workload that does not depend on answers.
    pub fn ended(&mut self, operation: &O, is_answered: bool, now: Time) {
        let records = &mut *self.records.borrow_mut();
        match std::mem::replace(&mut self.reason, Reason::Load) {
            Reason::Load if operation.is_write() => records.written.end_write(is_answered, now),
            Reason::Load => {}
            Reason::Guard { key, epoch } if is_answered => {
                records.written.epochs.insert(key, epoch);
            }
            // The node may recover just now, and the write would then hide a loss.
            Reason::Guard { .. } => self.waiting = None,
            Reason::Visit(_) if is_answered => {}
            Reason::Visit(visit) => {
                self.visit_reads.clear();
                records.restarts.retry_visit(now, visit);
            }
            Reason::Final(read) => {
                let reads = self.final_reads.as_mut().expect("a final read has been requested");
                if let Some(node) = read.node {
                    *records.written.final_answers.entry(node).or_default() |= is_answered;
                }
                if !is_answered {
                    reads.failed(read);
                } else if reads.answered(read, now) {
                    records.written.read_at_end += 1;
                }
            }
        }
    }
}
