//! A key-value client that runs one operation at a time.
//!
//! Each client's operations arrive as a Poisson process. They queue while another operation is in flight. Its session
//! ensures that each is answered or times out.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use contract::kv::Op;
use contract::{Address, ClientId, GroupId, OpId, Outcome, Response, Time, TimerId};
use harness::arrivals::{Arrivals, arrivals_of_client};
use harness::plan::WorkloadPlan;
use harness::records::SharedRecords;
use harness::workload::FinalStep;
use harness::{Agenda, Request, RunSpec};
use transaction::{FinishedRequest, Session};

use crate::client_env::Env;
use crate::multi;
use crate::service::AnyAnswer;
use crate::transport::SimTransport;

pub use harness::records::Records;

/// The timer for the next arrival, or for a pause of the final reads. All other timers of a client belong to its session.
const ARRIVAL: TimerId = TimerId(0);

/// The shortest timeout of a write in the start-up. A write that timed out might leave its key without a value.
const PRELOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// One client.
pub(crate) struct KvClientDriver {
    me: ClientId,
    env: Env,
    session: Session<Op>,
    arrivals: Arrivals,
    timeout: Duration,
    agenda: Agenda<Op>,
    /// The final reads begin at this time.
    load_end: Time,
    is_load_over: bool,
    records: SharedRecords,
    /// The operation in flight, and its start time.
    under_way: Option<(OpId, Time)>,
    /// How many operations have arrived.
    arrived: u64,
    /// The arrivals to invoke. `None` means all.
    only: Option<BTreeSet<u64>>,
    /// Arrivals that wait for the operation in flight, each with its time.
    queued: VecDeque<(u64, Time)>,
}

impl KvClientDriver {
    /// Starts a client on a workload. `retries` says whether the protocol deduplicates
    /// retried requests.
    pub(crate) fn start(
        (me, env): (ClientId, Env),
        spec: &RunSpec,
        workload: &WorkloadPlan,
        retries: bool,
        records: &SharedRecords,
    ) -> Self {
        let (least, most) = workload.retry_after;
        let mut client = Self {
            me,
            env: env.clone(),
            session: Session::new(me, SimTransport::new(&env, spec, records), least..=most, retries),
            arrivals: Arrivals::new(spec, me),
            timeout: workload.timeout,
            agenda: Agenda::key_value(spec, me, records),
            load_end: spec.load_end(),
            is_load_over: false,
            records: SharedRecords::clone(records),
            under_way: None,
            arrived: 0,
            only: spec.only.as_ref().map(|only| arrivals_of_client(only, me)),
            queued: VecDeque::new(),
        };
        if spec.starts_loaded() {
            client.preload(spec);
        } else {
            client.await_arrival();
        }
        client
    }

    /// Writes this client's share of the keys. Further arrivals wait for [`Self::begin_load`].
    fn preload(&mut self, spec: &RunSpec) {
        self.timeout = self.timeout.max(PRELOAD_TIMEOUT);
        for _ in 0..spec.preloads_of(self.me) {
            self.queue_arrival();
        }
        self.invoke_next();
    }

    /// Starts the arrivals after a start-up. The times of this spec count from the start of the run.
    pub(crate) fn begin_load(&mut self, spec: &RunSpec) {
        self.timeout = spec.plan_of(self.me).timeout;
        self.load_end = spec.load_end();
        self.agenda.begin_load(spec);
        self.arrivals = Arrivals::new(spec, self.me);
        for _ in 0..self.arrived {
            self.arrivals.next_gap();
        }
        self.await_arrival();
    }

    fn queue_arrival(&mut self) {
        if self.only.as_ref().is_none_or(|only| only.contains(&self.arrived)) {
            self.queued.push_back((self.arrived, self.env.now()));
        }
        self.arrived += 1;
    }

    fn await_arrival(&mut self) {
        let gap = self.arrivals.next_gap().min(self.load_end.since(self.env.now()));
        self.env.set_timer(ARRIVAL, gap..=gap);
    }

    /// A timer fired.
    pub(crate) fn on_timer(&mut self, timer: TimerId) {
        if timer != ARRIVAL {
            let ended = self.session.on_timer(timer);
            return self.ended(ended);
        }
        self.is_load_over = self.env.now() >= self.load_end;
        if !self.is_load_over {
            self.queue_arrival();
            self.await_arrival();
        }
        if self.under_way.is_none() {
            self.invoke_next();
        }
    }

    /// An answer arrived.
    pub(crate) fn on_response(&mut self, from: Address, response: Response<AnyAnswer>) {
        let ended = self.session.on_response(from, response);
        self.ended(ended);
    }

    fn next_request(&mut self, now: Time) -> Option<Request<Op>> {
        while !self.is_load_over {
            if let Some(request) = self.agenda.next_request(now) {
                return Some(request);
            }
            let (arrival, due) = self.queued.pop_front()?;
            self.agenda.arrive(arrival, due);
        }
        match self.agenda.final_step(now)? {
            FinalStep::Perform(request) => Some(request),
            FinalStep::Pause(pause) => {
                self.env.set_timer(ARRIVAL, pause..=pause);
                None
            }
            _ => unreachable!("a final step is a request or a pause"),
        }
    }

    fn invoke_next(&mut self) {
        let now = self.env.now();
        let Some(Request { operation: op, arrival, due, .. }) = self.next_request(now) else { return };
        if let Some(due) = due {
            self.records.borrow_mut().arrived(self.me, due);
        }
        let id = self.records.borrow_mut().invoke(now, self.me, arrival, op.clone());
        self.under_way = Some((id, now));
        self.session.ask(GroupId(0), op, self.timeout);
    }

    fn ended(&mut self, ended: Option<FinishedRequest<Op, AnyAnswer>>) {
        let Some(FinishedRequest { ask: op, answer, .. }) = ended else { return };
        let under_way = self.under_way.take().expect("a request ended, but no operation is in flight");
        let outcome = match answer {
            Some(AnyAnswer::Kv(ret)) => Outcome::Ok(ret),
            Some(AnyAnswer::Multi(outcome)) => {
                multi::answer(&op, *outcome).map_or(Outcome::Unknown, Outcome::Ok)
            }
            Some(other) => unreachable!("unexpected answer to a key-value request: {other}"),
            None => Outcome::Unknown,
        };
        self.agenda.learn(&op, &outcome, self.env.now());
        self.records.borrow_mut().complete(self.env.now(), self.me, under_way, outcome);
        self.invoke_next();
    }
}
