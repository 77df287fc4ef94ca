//! A system from another crate, with and without capabilities.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use contract::kv::Op;
use contract::{FailureModel, NodeId, Seed, Time};
use run::nemesis::{Calendar, Capabilities, Nodes, OwnFault, OwnFaults};
use run::plan::{Action, Draw, Kind, PlannedFault, Target, Targets, Trigger};
use run::spec::{Exposure, FaultDetails};
use run::{Harness, RunContext, RunResult, RunSpec, System, SystemProfile, inject_fault};
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::timeline::{Sentence, sentence};
use sim::{Event, Fault, Injected, World};

/// Each call of the fault, with its node and its time.
type Calls = Rc<RefCell<Vec<(&'static str, NodeId, Time)>>>;

/// Nodes that do nothing.
struct IdleNodes {
    world: World<Op>,
    /// `None` if they have no fault of their own.
    calls: Option<Calls>,
}

impl System for IdleNodes {
    type Message = Op;

    fn profile(&self) -> SystemProfile {
        SystemProfile::new(FailureModel::MINORITY)
    }

    fn start(&mut self) {}

    fn deliver(&mut self, _: Event<Op>) {}
}

impl Nodes for IdleNodes {
    fn calendar(&self) -> &dyn Calendar {
        &self.world
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.world.is_up(node)
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<Sentence>) {
        inject_fault(&self.world, fault)
    }

    fn recover(&mut self, injected: Injected) {
        self.world.recover(injected);
    }

    fn restart(&mut self, node: NodeId) {
        self.world.restart(node);
    }

    fn reseed(&mut self, seed: Seed) {
        self.world.reseed(seed);
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut capabilities = Capabilities::default();
        if self.calls.is_some() {
            capabilities.own_faults = Some(self);
        }
        capabilities
    }
}

impl IdleNodes {
    fn note(&self, call: &'static str, node: NodeId) {
        let calls = self.calls.as_ref().expect("the nemesis should use only a capability that is offered");
        calls.borrow_mut().push((call, node, self.world.now()));
    }
}

impl OwnFaults for IdleNodes {
    fn refusal(&self, _: &OwnFault) -> Option<Sentence> {
        None
    }

    fn describe(&self, fault: &OwnFault, node: NodeId) -> Sentence {
        sentence!("{kind} {node}", kind = fault.details.own_kind.clone().unwrap_or_default(), node)
    }

    fn begin(&self, _: &OwnFault, node: NodeId) {
        self.note("begin", node);
    }

    fn end(&self, _: &OwnFault, node: NodeId) {
        self.note("end", node);
    }
}

fn at(millis: u64) -> Time {
    Time::ZERO + Duration::from_millis(millis)
}

/// The spec of a scenario, in which the faults named `freeze` are the system's own.
fn spec_of(keys: &str) -> RunSpec {
    let text = format!("name = 'x'\nbudget.time = '1s'\n{keys}");
    let scenario = Scenario::parse("x.toml", &text, &[]).expect("the scenario should parse");
    let mut spec = scenario.spec(Seed(0), None).expect("the scenario should yield a spec");
    let mut details = FaultDetails::default();
    details.own_kind = Some("freeze".to_owned());
    spec.fault_details.insert("freeze".to_owned(), details);
    spec
}

/// Freezes both nodes at 100 ms. The second is down then.
fn run_freeze(lasts: Duration, calls: Option<Calls>) -> RunResult {
    let crash = "{ kind = 'crash', target = 'n2', at = '50ms', restart-after = '100ms' }";
    let mut spec = spec_of(&format!("cluster.nodes = 2\nfault = [{crash}]"));
    spec.quiet_from = at(500);
    let action = Action {
        kind: Kind::Operator,
        aim: Targets::Nodes(vec![Target::Rest]),
        measures: Default::default(),
        settings: Default::default(),
        lasts: Some(Draw::Fixed(lasts)),
    };
    spec.schedule.push(
        PlannedFault { id: 1, name: "freeze".to_owned(), trigger: Trigger::At(at(100)), action }.into(),
    );
    let harness = Harness::new(&spec, RunContext::default(), 0, || None);
    let system = IdleNodes { world: harness.world.clone(), calls };
    harness.run_system(system, &mut || None).expect("a run without limits always finishes")
}

#[test]
fn own_fault_begins_on_live_nodes_and_ends_by_the_quiet_tail() {
    for (lasts, end) in [(200, 300), (800, 500)] {
        let calls = Calls::default();
        let result = run_freeze(Duration::from_millis(lasts), Some(Rc::clone(&calls)));
        assert_eq!(calls.take(), [("begin", NodeId(1), at(100)), ("end", NodeId(1), at(end))]);
        assert_eq!(result.report.fired[1].what, format!("freeze n1; until {}", at(end)));
    }
}

#[test]
fn fault_that_needs_a_missing_capability_does_not_count_as_fired() {
    let fired = run_freeze(Duration::from_millis(200), None).report.fired;
    assert!(fired[0].action.is_some(), "a fault of the world needs no capability");
    assert_eq!((&*fired[1].what, &fired[1].action), ("nothing: this system has no such fault", &None));
}

#[test]
fn spared_service_takes_an_operator_command_but_no_own_fault() {
    if run::commands::UNAVAILABLE.is_some() {
        return;
    }
    let spec = spec_of("service.a = { command = 'true', spared = true }\nservice.b.command = 'true'");
    let exposure = Exposure::of(&spec);
    assert_eq!(exposure.candidates("compact", Kind::Operator), [NodeId(1), NodeId(2)]);
    assert_eq!(exposure.candidates("freeze", Kind::Operator), [NodeId(2)]);
}
