//! The life of a client: set-up, load, healing and final reads.

use std::rc::Rc;
use std::time::Duration;

use contract::kv::Op;
use contract::{ClientId, Time};
use program::Node;

use super::clock::Clock;
use super::recording::Recordable;
use super::{Client, Failure, Turn};
use crate::history::records::{Records, SharedRecords};
use crate::spec::RunSpec;
use crate::spec::arrivals::{Arrivals, arrivals_of_client};
use crate::workload::{Arrival, FinalStep, KeyValueWorkload, Workload};

/// How often a client looks whether the system is ready.
const READY_POLL: Duration = Duration::from_millis(5);
/// How long after the end of the load it still looks. A node that cannot start ends the run sooner, unless a fault
/// keeps it down.
const READY_PATIENCE: Duration = Duration::from_secs(20);
/// The time from the end of the load and the faults to the final reads.
const HEALING: Duration = Duration::from_secs(10);
/// The longest that a run goes on after its load. Timeouts end it sooner, unless a fault keeps a client paused.
const OVERTIME_MAX: Duration = Duration::from_secs(600);
/// The arrival number of the final reads. No run goes without them.
const FINAL: u64 = u32::MAX as u64;

/// Paces the operations of one client, times them out and records them.
pub(crate) struct Driver<M = Node> {
    pub(crate) machine: M,
    pub(crate) me: ClientId,
    pub(crate) spec: Rc<RunSpec>,
    pub(crate) records: SharedRecords,
}

impl<M: Clock> Driver<M> {
    /// Takes a client through all phases. Without [overtime](RunSpec::has_overtime), the run ends during the load.
    pub(crate) async fn run<O: Recordable>(
        &self,
        workload: &mut dyn Workload<O>,
        client: &mut impl Client<O>,
    ) {
        while !client.is_ready() && self.machine.now() < self.spec.until + READY_PATIENCE {
            self.machine.sleep(READY_POLL).await;
        }
        self.load(workload, client).await;
        if workload.has_final_reads() {
            self.machine.sleep_until(self.spec.until + HEALING).await;
            self.read_back(workload, client).await;
        }
        self.records.borrow_mut().finished_clients += 1;
    }

    /// [Runs](Self::run) a client with its workload of keys and values.
    pub(crate) async fn run_key_value(&self, mut client: impl Client<Op>) {
        let KeyValueWorkload(mut workload) = KeyValueWorkload::new(&self.spec, self.me, &self.records);
        self.run(&mut *workload, &mut client).await;
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.spec.plan_of(self.me).timeout
    }

    /// Operations arrive on the client's own schedule, and queue while another is in flight.
    async fn load<O: Recordable>(&self, workload: &mut dyn Workload<O>, client: &mut impl Client<O>) {
        let end = if self.spec.has_overtime() { self.spec.until } else { Time::FAR };
        let only = self.spec.only.as_ref().map(|only| arrivals_of_client(only, self.me));
        for (number, due) in (0..).zip(Arrivals::new(&self.spec, self.me).times()) {
            // A skipped arrival has its timer too, so that a shrunk run stays close to its original.
            self.machine.sleep_until(due.min(end)).await;
            if self.machine.now() >= end {
                return;
            }
            if only.as_ref().is_some_and(|only| !only.contains(&number)) {
                continue;
            }
            let arrival = Arrival { number, due };
            if let Some(operation) = workload.generate(arrival) {
                self.records.borrow_mut().arrived(self.me, due);
                self.perform(&operation, arrival, workload, client).await;
            }
        }
    }

    async fn read_back<O: Recordable>(&self, workload: &mut dyn Workload<O>, client: &mut impl Client<O>) {
        while let Some(step) = workload.final_step(self.machine.now()) {
            match step {
                FinalStep::Perform(operation) => {
                    let arrival = Arrival { number: FINAL, due: self.machine.now() };
                    self.perform(&operation, arrival, workload, client).await;
                }
                FinalStep::Pause(duration) => self.machine.sleep(duration).await,
            }
        }
    }

    async fn perform<O: Recordable, C: Client<O>>(
        &self,
        operation: &O,
        arrival: Arrival,
        workload: &mut dyn Workload<O>,
        client: &mut C,
    ) {
        let Self { machine, me, records, .. } = self;
        let turn = Turn { due: arrival.due, timeout: self.timeout() };
        let entry = operation.invoke(&mut records.borrow_mut(), machine.now(), *me, arrival.number);
        let result = machine.within(turn.timeout, C::TIMEOUT, client.perform(operation, turn)).await;
        let outcome = Failure::outcome(result.unwrap_or_else(|| Err(client.timed_out())));
        operation.complete(&mut records.borrow_mut(), machine.now(), *me, entry, outcome.clone());
        workload.learn(operation, &outcome);
    }
}

/// Whether a run must go on after its load, because a client has not finished.
pub(crate) fn needs_overtime(spec: &RunSpec, records: &Records, now: Time) -> bool {
    // The faults of a spec that was cut short never heal.
    let heals = spec.quiet_from <= spec.until;
    spec.has_overtime()
        && heals
        && records.finished_clients < spec.world.clients
        && now < spec.until + OVERTIME_MAX
}
