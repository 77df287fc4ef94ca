//! A client that runs one transaction at a time, in order of arrival.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use checker::isolation::Outcome;
use contract::region::Span;
use contract::{Bytes, ClientId, Order, Time};
use harness::arrivals::{Arrivals, arrivals_of_client};
use harness::plan::WorkloadPlan;
use harness::records::SharedRecords;
use harness::workload::FinalStep;
use harness::workload::transactions::{self, TransactionOutput, TransactionProgram};
use harness::{Agenda, Request, RunSpec};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};
use transaction::{ClusterLink, Database, Error, Transaction};

use super::store::{StoreClient, StoreMetadata};
use crate::client_env::Env;

/// Starts a client on a workload. It runs as tasks, which receive events through the
/// returned link.
pub(crate) fn start(
    (me, env): (ClientId, Env),
    spec: &RunSpec,
    store: &Rc<StoreMetadata>,
    workload: &WorkloadPlan,
    records: &SharedRecords,
) -> Rc<ClusterLink> {
    let stream = |purpose| Keys::new(spec.seed).stream(Purpose::new(purpose), u64::from(me.0));
    let StoreClient { database, link, records, .. } =
        StoreClient::open((me, env), spec, store, workload.retry_after, records, |link| link);
    let client = TransactionClient {
        me,
        database: database.clone(),
        agenda: Agenda::transactions(spec, me, &records),
        records,
        arrivals: Arrivals::new(spec, me),
        timeout: workload.timeout,
        only: spec.only.as_ref().map(|only| arrivals_of_client(only, me)),
        leaves: store.layout.leaves,
        leaves_until: if spec.spares_quiet_tail { spec.quiet_from } else { Time::FAR },
        draws: stream("transaction client"),
        load_end: spec.load_end(),
    };
    database.spawn(client.run());
    link
}

/// The state of the client's task.
struct TransactionClient {
    me: ClientId,
    database: Database,
    records: SharedRecords,
    arrivals: Arrivals,
    timeout: Duration,
    only: Option<BTreeSet<u64>>,
    leaves: f64,
    /// An abandoned lock blocks others, so it is a fault. The liveness check assumes that faults have ended.
    leaves_until: Time,
    draws: ChaCha8Rng,
    agenda: Agenda<TransactionProgram>,
    load_end: Time,
}

impl TransactionClient {
    async fn run(mut self) {
        self.load().await;
        // A shrunk run has few arrivals. Without final reads, nothing follows them.
        if self.load_end == Time::FAR {
            return;
        }
        self.sleep_until(self.load_end).await;
        while let Some(step) = self.agenda.final_step(self.database.now()) {
            match step {
                FinalStep::Perform(request) => self.perform(request, None).await,
                FinalStep::Pause(pause) => self.database.sleep(pause).await,
                _ => unreachable!("a final step is a request or a pause"),
            }
        }
    }

    async fn load(&mut self) {
        let mut due = self.database.now();
        for arrival in 0.. {
            due = due + self.arrivals.next_gap();
            if due.max(self.database.now()) >= self.load_end {
                return;
            }
            // A skipped transaction draws too, so that later ones get the same random numbers.
            let is_drawn = self.draws.random::<f64>() < self.leaves;
            let steps = self.draws.random_range(2..=3);
            if let Some(only) = &self.only {
                match only.range(arrival..).next() {
                    None => return,
                    Some(next) if *next > arrival => continue,
                    Some(_) => {}
                }
            }
            self.sleep_until(due).await;
            self.agenda.arrive(arrival, due);
            while let Some(request) = self.agenda.next_request(self.database.now()) {
                let is_of_load = request.due.is_some();
                let leaves = is_drawn && is_of_load && self.database.now() < self.leaves_until;
                self.perform(request, leaves.then_some(steps)).await;
            }
        }
    }

    async fn sleep_until(&self, time: Time) {
        let now = self.database.now();
        if time > now {
            self.database.sleep(time.since(now)).await;
        }
    }

    async fn perform(&mut self, request: Request<TransactionProgram>, leaves_after: Option<u32>) {
        let Request { operation: program, arrival, due, .. } = request;
        let invoked = self.database.now();
        if let Some(due) = due {
            self.records.borrow_mut().arrived(self.me, due);
        }
        self.records.borrow_mut().begin_transaction(invoked, self.me, arrival, program.possible_writes());
        let result = self.attempt(&program, leaves_after, invoked + self.timeout).await;
        self.ended(&program, result, leaves_after.is_some());
    }

    async fn attempt(
        &mut self,
        program: &TransactionProgram,
        leaves_after: Option<u32>,
        until: Time,
    ) -> (TransactionOutput, Result<(), Error>) {
        let mut output = program.initial_output();
        let may_write = program.keys_to_lock(self.database.locks_reads());
        let attempt = async {
            let mut open = OpenTransaction {
                transaction: self.database.begin_locking(&may_write, until).await?,
                refusal: Ok(()),
            };
            if let Some(steps) = leaves_after {
                open.transaction.vanish_after(steps);
            }
            program.run(&mut open, &mut output).await?;
            open.refusal?;
            open.transaction.commit().await
        };
        let result = attempt.await;
        (output, result)
    }

    fn ended(
        &mut self,
        program: &TransactionProgram,
        (output, result): (TransactionOutput, Result<(), Error>),
        leaves: bool,
    ) {
        let now = self.database.now();
        let outcome = match result {
            Ok(()) => Outcome::Committed,
            Err(Error::Conflict | Error::Timeout | Error::TooLarge) => Outcome::Aborted,
            Err(_) => Outcome::Unknown,
        };
        self.agenda.ended(program, outcome == Outcome::Committed, now);
        let records = &mut *self.records.borrow_mut();
        records.counts.clients_gone += u64::from(leaves);
        if let Some(finding) = output.finding.filter(|_| outcome == Outcome::Committed) {
            records.report_finding_about(finding, program.checked_keys());
        }
        records.end_transaction(now, self.me, outcome, output.actions);
    }
}

/// A transaction as programs use it.
struct OpenTransaction {
    transaction: Transaction,
    /// The error of a write, which a program cannot receive.
    refusal: Result<(), Error>,
}

impl transactions::Transaction for OpenTransaction {
    type Error = Error;

    async fn get(&mut self, key: &Bytes) -> Result<Option<Bytes>, Error> {
        self.transaction.get(key).await
    }

    async fn scan(&mut self) -> Result<Vec<(Bytes, Bytes)>, Error> {
        self.scan_range(&Span::all(), Order::Ascending, usize::MAX).await
    }

    async fn scan_range(
        &mut self,
        span: &Span,
        order: Order,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, Error> {
        self.transaction.scan(span, order, limit).await
    }

    fn put(&mut self, key: Bytes, value: Bytes) {
        self.refusal = self.refusal.and(self.transaction.put(key, value));
    }
}
