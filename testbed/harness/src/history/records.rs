//! The records of a run's clients: operations, transactions, outcomes and waiting times.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::rc::Rc;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, GroupId, History, OpId, Outcome, Time};
use hdrhistogram::Histogram;
use send_wrapper::SendWrapper;
use timeline::Recorder;

use super::calls::CallHistory;
use super::leases::OpenLease;
use super::live_keys::LiveKeys;
use super::outages::OutageClock;
use super::restarts::Restarts;
use super::transactions::OpenTransactions;
pub use super::transactions::{TransactionActions, TransactionHistory};
use super::written::Written;
use crate::history::lock_holders::LockHolders;
use crate::history::progress::OperationProgress;
use crate::measure::TimingLog;
use crate::measure::counts::{CompareAndSetCounts, Operations, TransactionCounts};
use crate::observe;
use crate::report::{AnswerTally, Finding, Latency, Violation};

/// The handle on the records that all clients share.
pub type SharedRecords = Rc<RefCell<Records>>;

/// The records of all clients of a run. The counters treat operations and transactions alike.
#[derive(Debug)]
pub struct Records {
    /// Invocations and returns of operations.
    pub history: History<Op, Ret>,
    pub(super) calls: CallHistory,
    pub(super) leases: Vec<OpenLease>,
    /// Transactions that have ended.
    pub(crate) transactions: TransactionHistory,
    pub(super) open_transactions: OpenTransactions,
    /// Microseconds from invocation to return of operations that were answered.
    pub latency: Histogram<u64>,
    /// The times of each operation, for the measures of any window.
    pub(crate) timings: TimingLog,
    /// Operations answered.
    pub answered: u64,
    /// Operations invoked after the faults ended, and answered.
    pub answered_in_quiet: u64,
    /// `None` unless the run demands progress of each kind of operation.
    pub(crate) progress: Option<OperationProgress>,
    /// Operations given up.
    pub unknown: u64,
    /// The results of compare-and-sets.
    pub(crate) swaps: CompareAndSetCounts,
    /// The holders of each lock.
    pub(crate) lock_holders: LockHolders,
    /// Counters of transactions.
    pub counts: TransactionCounts,
    /// The indexes that SQL clients have built.
    pub(crate) index_builds: u64,
    /// Writes that clients wait for, over all groups.
    pub writes_in_flight: u64,
    /// Writes that clients wait for, by group.
    writes_by_group: Vec<u64>,
    /// The time at which the faults end.
    pub quiet_from: Time,
    /// The end of the load, if that has come before its time.
    pub(crate) early_load_end: Option<Time>,
    /// Whether the load outlasts its time, because a check of the system needs more writes.
    pub is_load_extended: bool,
    /// The start of the latest write that has succeeded.
    pub latest_progress: Option<Time>,
    /// The name of the latest operation that a driver has invoked. It is empty before the first.
    pub latest_operation: &'static str,
    pub(crate) outages: OutageClock,
    /// Which arrivals became operations, in order of invocation.
    pub invoked: Vec<(ClientId, u64)>,
    /// Each client's operations by sequence number, from 1.
    by_client: Vec<Vec<OpId>>,
    /// Whether a read of all keys that began in the quiet tail has ended; `None` if none has begun.
    pub audit_finished: Option<bool>,
    /// The client of that read.
    pub audit_client: Option<ClientId>,
    /// The first violation that a client observed.
    pub(crate) violation: Option<Violation>,
    /// Why the latest operation on a command has no answer.
    pub last_failure: Option<String>,
    /// The outcomes by node and operation.
    pub answers: AnswerTally,
    pub(crate) written: Written,
    pub(crate) restarts: Restarts,
    /// By the position of the first workload of each kind.
    pub(crate) live_keys: BTreeMap<usize, LiveKeys>,
    /// The clients that follow a workload.
    pub(crate) started_clients: u16,
    /// Those that have made their final reads.
    pub finished_clients: u16,
    /// Whether a workload's own final reads got an answer. `None` if it has made none.
    pub(crate) has_final_answer: Option<bool>,
    /// The return of the operation that failed the check of the whole history.
    pub violated_at: Option<Time>,
    /// Gets the operations too, if the run records a timeline. The wrappers keep the released type `Send`, `Sync` and
    /// unwind-safe. Only a harness sets this field, and its records never leave the run's thread.
    recorder: Option<AssertUnwindSafe<SendWrapper<Recorder>>>,
}

impl Records {
    /// Creates empty records.
    pub fn new(quiet_from: Time) -> Self {
        Self::with_recorder(quiet_from, &Recorder::default())
    }

    pub(crate) fn with_recorder(quiet_from: Time, recorder: &Recorder) -> Self {
        Self {
            history: History::default(),
            calls: CallHistory::default(),
            leases: Vec::new(),
            transactions: TransactionHistory::default(),
            open_transactions: OpenTransactions::new(),
            latency: Histogram::new(3).expect("a histogram should support three significant digits"),
            timings: TimingLog::default(),
            answered: 0,
            answered_in_quiet: 0,
            progress: None,
            unknown: 0,
            swaps: CompareAndSetCounts::default(),
            lock_holders: LockHolders::default(),
            counts: TransactionCounts::default(),
            index_builds: 0,
            writes_in_flight: 0,
            writes_by_group: Vec::new(),
            quiet_from,
            early_load_end: None,
            is_load_extended: false,
            latest_progress: None,
            latest_operation: "",
            outages: OutageClock::default(),
            invoked: Vec::new(),
            by_client: Vec::new(),
            audit_finished: None,
            audit_client: None,
            violation: None,
            last_failure: None,
            answers: AnswerTally::default(),
            written: Written::default(),
            restarts: Restarts::default(),
            live_keys: BTreeMap::new(),
            started_clients: 0,
            finished_clients: 0,
            has_final_answer: None,
            violated_at: None,
            recorder: recorder.with(|_| AssertUnwindSafe(SendWrapper::new(recorder.clone()))),
        }
    }

    /// Whether a write of a workload has certainly changed data.
    pub(crate) fn has_acknowledged_write(&self) -> bool {
        self.written.answered > self.swaps.refused
    }

    /// Notes the success of a write that began at this time.
    pub fn note_progress(&mut self, start: Time) {
        self.latest_progress = self.latest_progress.max(Some(start));
    }

    /// How many of the workloads' last writes have failed in a row, and the time from the answer before them to the last.
    pub fn last_failed_writes(&self) -> (u64, std::ops::Range<Time>) {
        (self.written.failures_in_a_row, self.written.latest_answer..self.written.latest_end)
    }

    /// The recorder of the run's timeline.
    #[inline]
    pub fn recorder(&self) -> Recorder {
        self.recorder.as_ref().map_or_else(Recorder::default, |recorder| Recorder::clone(recorder))
    }

    /// Counts the start of an operation or a transaction.
    pub fn count_invocation(&mut self, now: Time, client: ClientId, arrival: u64) {
        self.invoked.push((client, arrival));
        self.outages.invoke(now);
    }

    /// Records when a client's next operation or transaction was due. Its response time counts from then. Without this
    /// call, it counts from the invocation.
    pub fn arrived(&mut self, client: ClientId, at: Time) {
        self.timings.arrive(client, at);
    }

    /// Records the invocation of an operation.
    pub fn invoke(&mut self, now: Time, client: ClientId, arrival: u64, op: Op) -> OpId {
        self.count_invocation(now, client, arrival);
        self.progress.iter_mut().for_each(|progress| progress.invoked(client, op.name()));
        self.recorder().with(|timeline| timeline.invoke(now, client, Rc::new(op.clone())));
        observe::note_data(&self.recorder(), client, |data| data.arguments = arguments(&op));
        let id = self.history.invoke(now, client, op);
        if self.by_client.len() <= client.slot() {
            self.by_client.resize(client.slot() + 1, Vec::new());
        }
        self.by_client[client.slot()].push(id);
        id
    }

    /// Records the outcome of an operation that was invoked at `since`.
    pub fn complete(
        &mut self,
        now: Time,
        client: ClientId,
        (id, since): (OpId, Time),
        outcome: Outcome<Ret>,
    ) {
        if let Outcome::Ok(ret) = &outcome {
            self.swaps.done += u64::from(*ret == Ret::Swapped(true));
            self.swaps.refused += u64::from(*ret == Ret::Swapped(false));
            observe::note_data(&self.recorder(), client, |data| data.results = results(ret));
        }
        self.count_outcome(now, client, since, &outcome);
        observe::complete(&self.recorder(), now, client, &outcome, |ret| Rc::new(ret.clone()));
        self.history.complete(now, client, id, outcome);
    }

    /// Counts the end of an operation without adding it to the history.
    pub fn count_outcome<R>(&mut self, now: Time, client: ClientId, since: Time, outcome: &Outcome<R>) {
        let is_success = matches!(outcome, Outcome::Ok(_));
        self.timings.end(client, (since, now), is_success);
        self.progress.iter_mut().for_each(|progress| progress.ended(client, (since, now), is_success));
        match outcome {
            Outcome::Ok(_) => self.answered(now, since),
            Outcome::Fail => self.count_response(now),
            Outcome::Unknown => self.count_unknown(),
        }
    }

    fn answered(&mut self, now: Time, since: Time) {
        self.answered += 1;
        self.answered_in_quiet += u64::from(since >= self.quiet_from);
        let micros = u64::try_from(now.since(since).as_micros()).unwrap_or(u64::MAX);
        self.latency.record(micros).expect("an auto-resizing histogram should accept any latency");
        self.count_response(now);
    }

    fn count_unknown(&mut self) {
        self.unknown += 1;
        self.outages.give_up();
    }

    /// Records that a client learnt a definite outcome.
    fn count_response(&mut self, now: Time) {
        if let Some(since) = self.outages.since(now) {
            self.timings.add_wait(since, now);
        }
        self.outages.respond(now);
    }

    /// A client's operation by its number, from 1.
    pub fn operation(&self, client: ClientId, seq: u64) -> Option<OpId> {
        let index = usize::try_from(seq).ok()?.checked_sub(1)?;
        self.by_client.get(client.slot())?.get(index).copied()
    }

    /// Records that a client has sent a request to a group.
    #[inline]
    pub fn request_started(&mut self, group: GroupId, is_write: bool) {
        let group = group.0 as usize;
        if self.writes_by_group.len() <= group {
            self.writes_by_group.resize(group + 1, 0);
        }
        self.writes_by_group[group] += u64::from(is_write);
        self.writes_in_flight += u64::from(is_write);
    }

    /// Records that a request to a group was answered or timed out.
    #[inline]
    pub fn request_ended(&mut self, group: GroupId, is_write: bool) {
        self.writes_by_group[group.0 as usize] -= u64::from(is_write);
        self.writes_in_flight -= u64::from(is_write);
    }

    /// Whether a client waits for a write of a group.
    pub(crate) fn awaits_write(&self, group: GroupId) -> bool {
        self.writes_by_group.get(group.0 as usize).is_some_and(|writes| *writes > 0)
    }

    /// Records a violation that a client observed.
    pub fn report_finding(&mut self, finding: Finding) {
        self.report_finding_about(finding, Vec::new());
    }

    /// Records a violation that a client observed in the values of these keys.
    pub fn report_finding_about(&mut self, finding: Finding, keys: Vec<Bytes>) {
        self.report_violation(finding.into(), keys);
    }

    pub(crate) fn report_violation(&mut self, violation: Violation, keys: Vec<Bytes>) {
        let mut blame = violation.blame();
        blame.keys = keys;
        self.recorder().with(|timeline| timeline.blame(blame));
        self.violation.get_or_insert(violation);
    }

    /// Notes that an overloaded server has refused a client. The read of all keys may then be late without any lock.
    pub fn shed(&mut self, client: ClientId) {
        if self.audit_client == Some(client) {
            self.audit_finished.take_if(|is_finished| !*is_finished);
        }
    }
}

impl Latency {
    pub(crate) fn of(records: &Records) -> Self {
        let at = |quantile| records.latency.value_at_quantile(quantile);
        Self { p50: at(0.5), p90: at(0.9), p99: at(0.99), max: records.latency.max() }
    }
}

impl Operations {
    pub(crate) fn of(records: &Records) -> Self {
        Self {
            invoked: records.invoked.len() as u64,
            answered: records.answered,
            unknown: records.unknown,
            open: records.outages.in_flight(),
            answered_in_quiet: records.answered_in_quiet,
        }
    }
}

/// The kind of a history. A file holds one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recorded {
    /// Operations on a key-value store.
    Operations,
    /// Transactions over lists.
    Lists,
    /// Transactions over registers.
    Registers,
}

fn arguments(op: &Op) -> Vec<String> {
    let arguments = match op {
        Op::Get { key } | Op::Delete { key } => vec![key],
        Op::Put { key, value } | Op::Append { key, value } | Op::Decide { key, value } => vec![key, value],
        Op::Cas { key, expected, value } => [key].into_iter().chain(expected).chain([value]).collect(),
        Op::Scan { from, to } => vec![from, to],
    };
    arguments.iter().map(ToString::to_string).collect()
}

fn results(ret: &Ret) -> Vec<String> {
    match ret {
        Ret::Value(value) => value.iter().map(ToString::to_string).collect(),
        Ret::Pairs(pairs) => pairs.iter().map(|(_, value)| value.to_string()).collect(),
        Ret::Done | Ret::Swapped(_) => Vec::new(),
    }
}
