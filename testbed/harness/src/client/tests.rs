//! The driver's duties, with a scripted workload and client.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{ClientId, Outcome, Seed, Time};
use program::time::sleep;
use program::{Machine, Node, Packet, Shared};
use sim::{World, WorldConfig};

use super::{Client, Driver, Failure, Turn, needs_overtime};
use crate::history::records::Records;
use crate::spec::plan::{Checks, KvMix, WorkloadPlan};
use crate::spec::{EngineSpec, RunSpec, SystemSpec};
use crate::workload::{Arrival, FinalStep, Workload};

const ME: ClientId = ClientId(1);
const TIMEOUT: Duration = Duration::from_millis(100);

fn millis(count: u64) -> Time {
    Time::ZERO + Duration::from_millis(count)
}

/// One second of load, with overtime.
fn spec() -> RunSpec {
    let workload = WorkloadPlan {
        kind: "g-set".to_owned(),
        rate: 50.0,
        keys: 1,
        mix: KvMix::of([0.0; 7]),
        timeout: TIMEOUT,
        retry_after: (TIMEOUT, TIMEOUT),
        value_size: 0,
        actions: (0, 0),
        reads: 0.0,
    };
    let checks = Checks {
        history: String::new(),
        steps: 0,
        monitors: Vec::new(),
        liveness: None,
        sometimes: Vec::new(),
        stop_at_first: false,
    };
    let world = WorldConfig { nodes: 1, clients: 1, ..WorldConfig::default() };
    let system = SystemSpec::new("none", serde_json::Value::Null);
    RunSpec::new(
        String::new(),
        system,
        EngineSpec::new("none", 0),
        world,
        vec![workload],
        checks,
        millis(1000),
    )
}

fn read() -> Op {
    Op::Get { key: "k".into() }
}

struct Reads {
    final_steps: Vec<FinalStep<Op>>,
    learnt: Rc<Cell<usize>>,
}

impl Workload<Op> for Reads {
    fn generate(&mut self, _: Arrival) -> Option<Op> {
        Some(read())
    }

    fn learn(&mut self, _: &Op, _: &Outcome<Ret>) {
        self.learnt.update(|count| count + 1);
    }

    fn has_final_reads(&self) -> bool {
        !self.final_steps.is_empty()
    }

    fn final_step(&mut self, _: Time) -> Option<FinalStep<Op>> {
        self.final_steps.pop()
    }
}

#[derive(Default)]
struct SlowClient {
    ready_at: Time,
    latency: Duration,
}

impl Client<Op> for SlowClient {
    fn is_ready(&self) -> bool {
        Node::current().clock() >= self.ready_at
    }

    async fn perform(&mut self, _: &Op, _: Turn) -> Result<Ret, Failure> {
        sleep(self.latency).await;
        Ok(Ret::Value(None))
    }
}

/// Returns the records, and the start and the end of each operation.
fn drive(
    spec: RunSpec,
    final_steps: Vec<FinalStep<Op>>,
    mut client: SlowClient,
) -> (Records, Vec<[Time; 2]>) {
    let world = World::<Packet>::new(&spec.world);
    let machine = Machine::start(&Shared::new(Seed(0), 1, 1), ME.into(), world.env(ME), None);
    let records = Rc::new(RefCell::new(Records::new(spec.quiet_from)));
    let driver =
        Driver { machine: machine.node(), me: ME, spec: Rc::new(spec), records: Rc::clone(&records) };
    let learnt = Rc::default();
    let workload = Reads { final_steps, learnt: Rc::clone(&learnt) };
    machine.run(async move { driver.run(Box::new(workload), &mut client).await });
    while world.next(millis(60_000)).is_some() {}
    let records = records.replace(Records::new(Time::ZERO));
    assert_eq!(learnt.get(), records.invoked.len(), "the workload should learn each outcome");
    let spans = records.history.events().chunks(2).map(|pair| [pair[0].time, pair[1].time]).collect();
    (records, spans)
}

#[test]
fn load_waits_for_the_system_and_each_operation_ends_at_its_timeout() {
    let (records, spans) =
        drive(spec(), Vec::new(), SlowClient { ready_at: millis(800), latency: 2 * TIMEOUT });
    assert_eq!(spans, [[800, 900].map(millis), [900, 1000].map(millis)]);
    assert_eq!(records.unknown, 2);
}

#[test]
fn shrunk_run_keeps_the_times_of_its_arrivals() {
    let (_, all) = drive(spec(), Vec::new(), SlowClient::default());
    let only = vec![(ME, 3), (ME, 7)];
    let (records, some) =
        drive(RunSpec { only: Some(only.clone()), ..spec() }, Vec::new(), SlowClient::default());
    assert_eq!(some, [all[3], all[7]]);
    assert_eq!(records.invoked, only);
}

#[test]
fn final_reads_follow_the_healing_even_without_any_load() {
    let spec = RunSpec { only: Some(Vec::new()), ..spec() };
    let mut unfinished = Records::new(Time::ZERO);
    unfinished.started_clients = 1;
    assert!(needs_overtime(&spec, &unfinished, spec.until));
    let steps = vec![FinalStep::Perform(read()), FinalStep::Pause(TIMEOUT), FinalStep::Perform(read())];
    let (records, spans) = drive(spec.clone(), steps, SlowClient::default());
    assert_eq!(spans, [[millis(11_000); 2], [millis(11_100); 2]]);
    assert!(!needs_overtime(&spec, &records, spec.until));
}
