//! A client that runs one transaction at a time, in order of arrival.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use checker::isolation::Outcome;
use contract::region::Span;
use contract::{Bytes, ClientId, Order, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use run::RunSpec;
use run::arrivals::{Arrivals, arrivals_of_client};
use run::plan::WorkloadPlan;
use run::records::SharedRecords;
use run::workload::transactions::{self, TransactionGenerator, TransactionOutput, TransactionProgram};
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
        records,
        arrivals: Arrivals::new(spec, me),
        timeout: workload.timeout,
        only: spec.only.as_ref().map(|only| arrivals_of_client(only, me)),
        leaves: store.layout.leaves,
        draws: stream("transaction client"),
        programs: TransactionGenerator::new(spec.seed, me, workload, &store.layout),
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
    draws: ChaCha8Rng,
    programs: TransactionGenerator,
}

impl TransactionClient {
    async fn run(mut self) {
        let mut due = self.database.now();
        for arrival in 0.. {
            due = due + self.arrivals.next_gap();
            // Generate the transaction even if this run skips it, so that later transactions get the same random
            // numbers.
            let program = self.programs.draw();
            let leaves: f64 = self.draws.random();
            let steps = self.draws.random_range(2..=3);
            if let Some(only) = &self.only {
                match only.range(arrival..).next() {
                    None => return,
                    Some(next) if *next > arrival => continue,
                    Some(_) => {}
                }
            }
            let now = self.database.now();
            if due > now {
                self.database.sleep(due.since(now)).await;
            }
            let invoked = self.database.now();
            self.records.borrow_mut().arrived(self.me, due);
            self.records.borrow_mut().begin_transaction(invoked, self.me, arrival, program.possible_writes());
            let leaves_after = (leaves < self.leaves).then_some(steps);
            let until = invoked + self.timeout;
            let result = self.attempt(&program, leaves_after, until).await;
            self.ended(&program, result, leaves_after.is_some());
        }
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
