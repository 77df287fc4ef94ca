//! A client that runs one transaction at a time, in order of arrival.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use checker::isolation::Outcome;
use contract::{ClientId, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use run::RunSpec;
use run::arrivals::{Arrivals, of_client};
use run::plan::WorkloadPlan;
use run::records::SharedRecords;
use run::workload::transactions::{Program, Programs, Ran};
use sim::rng::{Keys, Purpose};

use super::commit::{Failed, Transaction};
use super::database::{Database, Store};
use super::link::Link;
use crate::session::{Env, Wire};

/// Starts a client on a workload. It runs as tasks, which receive events through the
/// returned link.
pub(crate) fn start<M: Wire>(
    (me, env): (ClientId, Env<M>),
    spec: &RunSpec,
    store: &Rc<Store>,
    workload: &WorkloadPlan,
    records: &SharedRecords,
) -> Link<M> {
    let stream = |purpose| Keys::new(spec.seed).stream(Purpose::new(purpose), u64::from(me.0));
    let database = Database::open((me, env), spec, store, workload.retry_after, records);
    let link = database.link.clone();
    let client = Running {
        me,
        database,
        arrivals: Arrivals::new(spec, me),
        timeout: workload.timeout,
        only: spec.only.as_ref().map(|only| of_client(only, me)),
        leaves: store.layout.leaves,
        draws: stream("transaction client"),
        programs: Programs::new(spec.seed, me, workload, &store.layout),
    };
    link.spawn(client.run());
    link
}

/// The state of the client's task.
struct Running<M> {
    me: ClientId,
    database: Database<M>,
    arrivals: Arrivals,
    timeout: Duration,
    only: Option<BTreeSet<u64>>,
    leaves: f64,
    draws: ChaCha8Rng,
    programs: Programs,
}

impl<M: Wire> Running<M> {
    async fn run(mut self) {
        let mut due = self.database.link.now();
        for arrival in 0.. {
            due = due + self.arrivals.gap();
            // Every arrival takes the same draws, whatever comes of it.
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
            let now = self.database.link.now();
            if due > now {
                self.database.link.sleep(due.since(now)).await;
            }
            let invoked = self.database.link.now();
            self.database.records.borrow_mut().begin(invoked, self.me, arrival, program.may_do());
            let leaves_after = (leaves < self.leaves).then_some(steps);
            let until = invoked + self.timeout;
            let result = self.attempt(&program, leaves_after, until).await;
            self.ended(result, leaves_after.is_some());
        }
    }

    async fn attempt(
        &mut self,
        program: &Program,
        leaves_after: Option<u32>,
        until: Time,
    ) -> (Ran, Result<(), Failed>) {
        let mut ran = program.start();
        let may_write = program.may_write(self.database.locks_reads());
        let transaction = Transaction::begin(&self.database, &may_write, leaves_after, until).await;
        let result = match transaction {
            Err(failed) => Err(failed),
            Ok(mut transaction) => match program.run(&mut transaction, &mut ran).await {
                Ok(()) => transaction.commit().await,
                Err(failed) => Err(failed),
            },
        };
        (ran, result)
    }

    fn ended(&mut self, (ran, result): (Ran, Result<(), Failed>), leaves: bool) {
        let now = self.database.link.now();
        let outcome = match result {
            Ok(()) => Outcome::Committed,
            Err(Failed::Aborted) => Outcome::Aborted,
            Err(Failed::Unknown) => Outcome::Unknown,
        };
        let records = &mut *self.database.records.borrow_mut();
        records.counts.clients_gone += u64::from(leaves);
        if let Some(finding) = ran.wrong.filter(|_| outcome == Outcome::Committed) {
            records.found(finding);
        }
        records.end(now, self.me, outcome, ran.did);
    }
}
