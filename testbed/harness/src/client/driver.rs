//! The life of a client: set-up, load, healing and final reads.

use std::rc::Rc;
use std::time::Duration;

use contract::kv::Op;
use contract::{ClientId, Outcome, Time};
use program::Node;

use super::clock::Clock;
use super::recording::Recordable;
use super::{Agenda, Client, FINAL, Failure, Request, Turn};
use crate::history::records::{Records, SharedRecords};
use crate::spec::RunSpec;
use crate::spec::arrivals::{Arrivals, arrivals_of_client};
use crate::workload::{self, FinalStep, Workload};

/// The load goes on for at most this long while no write is acknowledged.
const WRITE_PATIENCE: Duration = Duration::from_secs(10);

/// How often a client looks whether the system is ready.
const READY_POLL: Duration = Duration::from_millis(5);
/// How long after the end of the load it still looks. A node that cannot start ends the run sooner, unless a fault
/// keeps it down.
const READY_PATIENCE: Duration = Duration::from_secs(20);
/// The time from the end of the load and the faults to a workload's own final reads.
const HEALING: Duration = Duration::from_secs(10);
/// The longest that a run goes on after its load. Timeouts end it sooner, unless a fault keeps a client paused.
const OVERTIME_MAX: Duration = Duration::from_secs(600);

/// Paces the operations of one client, times them out and records them.
pub struct Driver<M = Node> {
    /// The client's machine.
    pub machine: M,
    /// The client's id.
    pub me: ClientId,
    /// The spec as it is when the load starts.
    pub spec: Rc<RunSpec>,
    /// The records of all clients.
    pub records: SharedRecords,
}

impl<M: Clock> Driver<M> {
    /// Takes a client through all phases. Without [overtime](RunSpec::has_overtime), the run ends during the load.
    pub async fn run<O: Recordable>(&self, workload: Box<dyn Workload<O>>, client: &mut impl Client<O>) {
        let agenda = &mut Agenda::new(workload, &self.spec, self.me, &self.records);
        if client.can_turn() {
            agenda.use_every_node(&self.spec, self.me);
        }
        while !client.is_ready() && self.machine.now() < self.spec.until + READY_PATIENCE {
            self.machine.sleep(READY_POLL).await;
        }
        self.load(agenda, client).await;
        if agenda.workload.has_final_reads() {
            self.machine.sleep_until(self.spec.until + HEALING).await;
            self.end_workload(agenda, client).await;
        }
        while let Some(step) = agenda.final_step(self.machine.now()) {
            match step {
                FinalStep::Perform(request) => _ = self.perform(request, agenda, client).await,
                FinalStep::Pause(duration) => self.machine.sleep(duration).await,
            }
        }
    }

    /// [Runs](Self::run) a client with its workload of keys and values.
    pub async fn run_key_value(&self, mut client: impl Client<Op>) {
        self.run(workload::key_value(&self.spec, self.me, &self.records), &mut client).await;
    }

    /// The timeout of the client's workload.
    pub fn timeout(&self) -> Duration {
        self.spec.plan_of(self.me).timeout
    }

    /// Operations arrive on the client's own schedule, and queue while another is in flight.
    async fn load<O: Recordable>(&self, agenda: &mut Agenda<O>, client: &mut impl Client<O>) {
        let end = self.spec.load_end();
        let only = self.spec.only.as_ref().map(|only| arrivals_of_client(only, self.me));
        for (number, due) in (0..).zip(Arrivals::new(&self.spec, self.me).times()) {
            // A skipped arrival has its timer too, so that a shrunk run stays close to its original.
            self.machine.sleep_until(due.min(end)).await;
            let end = self.records.borrow().early_load_end.unwrap_or(end);
            if self.machine.now() >= end && self.records.borrow().is_load_extended {
                self.machine.sleep_until(due).await;
                agenda.arrive(number, due);
                while let Some(request) = agenda.next_request(self.machine.now()) {
                    // Shrinking must not drop these, or the system would seem to make no progress.
                    self.perform(Request { arrival: FINAL, ..request }, agenda, client).await;
                }
                continue;
            }
            if self.machine.now() >= end {
                if !self.awaits_write() || due.max(self.machine.now()) >= end + WRITE_PATIENCE {
                    return;
                }
                self.machine.sleep_until(due).await;
            }
            if only.as_ref().is_some_and(|only| !only.contains(&number)) {
                continue;
            }
            agenda.arrive(number, due);
            while let Some(request) = agenda.next_request(self.machine.now()) {
                self.perform(request, agenda, client).await;
            }
        }
    }

    /// Whether the faults may have foiled every write so far. The run would then prove nothing.
    fn awaits_write(&self) -> bool {
        let records = self.records.borrow();
        self.spec.recovery.awaits_write && records.written.invoked > 0 && !records.has_acknowledged_write()
    }

    async fn end_workload<O: Recordable>(&self, agenda: &mut Agenda<O>, client: &mut impl Client<O>) {
        while let Some(step) = agenda.workload.final_step(self.machine.now()) {
            match step {
                FinalStep::Perform(operation) => {
                    let request = Request { operation, arrival: FINAL, node: None, due: None };
                    let is_answered = self.perform(request, agenda, client).await;
                    *self.records.borrow_mut().has_final_answer.get_or_insert(false) |= is_answered;
                }
                FinalStep::Pause(duration) => self.machine.sleep(duration).await,
            }
        }
    }

    /// Returns whether the operation was answered.
    async fn perform<O: Recordable, C: Client<O>>(
        &self,
        request: Request<O>,
        agenda: &mut Agenda<O>,
        client: &mut C,
    ) -> bool {
        let Self { machine, me, records, .. } = self;
        let Request { operation, arrival, node, due } = request;
        if let Some(node) = node {
            client.turn_to(node);
        }
        if let Some(due) = due {
            records.borrow_mut().arrived(*me, due);
        }
        let turn = Turn { due: due.unwrap_or_else(|| machine.now()), timeout: self.timeout() };
        records.borrow_mut().latest_operation = operation.name();
        let start = machine.now();
        let entry = operation.invoke(&mut records.borrow_mut(), start, *me, arrival);
        let result = machine.within(turn.timeout, C::TIMEOUT, client.perform(&operation, turn)).await;
        let result = result.unwrap_or_else(|| Err(client.timed_out()));
        let error = result.as_ref().err().map(Failure::reason);
        records.borrow_mut().answers.add(client.latest_node(), operation.name(), error);
        if operation.is_write() {
            match error {
                Some(reason) => records.borrow_mut().written.last_failure = Some(reason.to_owned()),
                None => records.borrow_mut().note_progress(start),
            }
        }
        let outcome = Failure::outcome(result);
        operation.complete(&mut records.borrow_mut(), machine.now(), *me, entry, outcome.clone());
        agenda.learn(&operation, &outcome, machine.now());
        matches!(outcome, Outcome::Ok(_))
    }
}

/// Whether a run must go on after its load, because a client has not finished.
pub fn needs_overtime(spec: &RunSpec, records: &Records, now: Time) -> bool {
    // The faults of a spec that was cut short never heal.
    let heals = spec.quiet_from <= spec.until;
    spec.has_overtime()
        && heals
        && records.finished_clients < records.started_clients
        && now < spec.until + OVERTIME_MAX
}
