//! Run specs and contexts, their released predecessors, and a system under test from another crate.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::fs;
use std::process::Command;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{ClientId, Control, Env, FailureModel, Membership, NodeId, Outcome, Time};
use run::coverage::{self, Coverage, Interest};
use run::nemesis::{FaultTarget, Nemesis, Stop, Wake};
use run::{inject, node_taken_down, observe};
use seedbed_testbed::plan::{Branch, Plan};
use seedbed_testbed::registry;
use seedbed_testbed::replay::{Replay, SavedRun};
use seedbed_testbed::report::Finding;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::timeline::{Keep, Recorder, Timeline};
use seedbed_testbed::{
    Digest, Harness, RunContext, RunOptions, RunSpec, Seed, SystemUnderTest, Verdict, run_spec,
};
use sim::{Event, Fault, Injected, World};

use crate::replays::replay;

/// Has every part that format 2 packs into a string, except the versions of a program.
const FORMAT_3: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/formats/replay-3.json");

const SCENARIO: &str = r#"
name = "small"
[cluster]
nodes = 3
[engine]
page = "512B"
[machine]
cores = 2
[[fault]]
kind = "crash"
at = "400ms"
restart-after = "100ms"
[budget]
time = "1s"
"#;
const BRANCH: Branch = Branch { at: Time(600_000_000), seed: Seed(7), pace: 0.5 };

fn branched_run() -> SavedRun {
    let scenario = Scenario::parse("small.toml", SCENARIO, &[]).expect("the scenario should parse");
    let spec = scenario.spec(Seed(1), None).expect("the scenario should yield a run spec for seed 1");
    let fired = run_spec(&spec, RunContext::default()).report.fired;
    SavedRun::record(scenario.source().clone(), scenario.branch_spec(&spec, &fired, BRANCH))
}

#[test]
fn spec_converts_to_a_plan_and_back_without_loss() {
    let mut spec = branched_run().spec;
    spec.system.later_versions = vec!["second".to_owned(), "third".to_owned()];
    let plan = Plan::from(spec.clone());
    assert_eq!(plan.protocol, "raft, second, third");
    assert!(plan.engine.starts_with("lsm page=512 machine={\"cores\":2"), "{}", plan.engine);
    assert_eq!(Vec::from_iter(plan.faults.iter().map(|fault| &*fault.name)), ["crash-1", "branch#7"]);
    assert_eq!(RunSpec::from(&plan), spec);
}

#[test]
fn replay_format_3_stores_settings_as_structured_json() {
    let json = serde_json::to_value(branched_run()).expect("a replay should serialise");
    assert_eq!(json["format"], 3);
    let spec = &json["spec"];
    assert_eq!((&spec["engine"]["name"], &spec["engine"]["page_bytes"]), (&"lsm".into(), &512.into()));
    assert_eq!(spec["settings"]["machine"]["cores"], 2);
    assert_eq!(spec["schedule"][1]["branch"]["seed"], 7);
}

#[test]
fn saved_replay_in_format_3_reproduces_its_run() {
    let saved = SavedRun::load(FORMAT_3.as_ref()).expect("the file of format 3 should load");
    assert_eq!(Vec::from_iter(saved.spec.branches()), [BRANCH]);
    assert!(saved.is_reproduced_by(&run_spec(&saved.spec, RunContext::default()).report));
}

#[test]
fn replay_formats_2_and_3_load_as_the_same_run() {
    let folder = tempfile::tempdir().expect("creating a temporary folder should succeed");
    let (path, saved) = (folder.path().join("run.json"), branched_run());
    saved.save(&path).expect("saving format 3 should succeed");
    let old = Replay::load(&path).expect("the older `Replay` type should load a format 3 file");
    old.save(&path).expect("saving format 2 should succeed");
    assert!(fs::read_to_string(&path).is_ok_and(|text| text.contains("\"format\": 2")));
    assert_eq!(SavedRun::load(&path).expect("format 2 should load"), saved);
}

#[test]
fn out_of_range_value_in_a_replay_is_rejected_with_its_line_number() {
    let folder = tempfile::tempdir().expect("creating a temporary folder should succeed");
    let path = folder.path().join("run.json");
    let text = fs::read_to_string(FORMAT_3).expect("the file of format 3 should be readable");
    for (key, old, new) in [
        ("page_bytes", "\"page_bytes\": 512", "\"page_bytes\": 500"),
        ("machine", "\"cores\": 2", "\"cores\": 0"),
        ("pace", "\"pace\": 0.5", "\"pace\": 0.0"),
    ] {
        fs::write(&path, text.replace(old, new)).expect("writing the edited replay should succeed");
        let error = SavedRun::load(&path).expect_err("the edited replay should be refused").to_string();
        let line = 1 + text.lines().take_while(|line| !line.contains(&format!("\"{key}\":"))).count();
        assert!(
            error.contains(&format!(".json:{line}:")) && error.ends_with(&format!("`{key}` is out of range")),
            "{error}"
        );
    }
}

#[test]
fn reworded_panic_still_reproduces_a_replay_if_the_digest_is_unchanged() {
    let mut saved = SavedRun::from(replay("matched-goes-back"));
    let report = run_spec(&saved.spec, RunContext::default()).report;
    let finding = |check: &str| {
        Verdict::Violation(Finding {
            signature: format!("{check}/old/file.rs: old text"),
            ..Finding::of_run(check, String::new(), Vec::new())
        })
    };
    saved.verdict = finding("linearizable");
    assert!(
        !saved.is_reproduced_by(&report),
        "a panic must not count as reproducing a linearizability violation"
    );
    saved.verdict = finding("assertion");
    assert!(saved.is_reproduced_by(&report), "{}", report.verdict);
    saved.digest = Digest(!saved.digest.0);
    assert!(
        !saved.is_reproduced_by(&report) && !saved.fails_alike(&report),
        "a panic in a run with a different digest must count neither as a reproduction nor as the same failure"
    );
}

#[test]
fn old_and_new_recording_apis_capture_the_same_events_and_coverage() {
    let spec = branched_run().spec;
    let timeline = || Timeline::new("raft", spec.world.nodes, Keep::default());
    let interest = Interest { within: Time::ZERO..spec.until, enough: Time::FAR };
    let (recorder, collected) = (Recorder::new(timeline()), Coverage::new(interest.clone()));
    let mut context = RunContext::default();
    (context.recorder, context.coverage) = (recorder.clone(), collected.clone());
    run_spec(&spec, context);
    let (events, visits) = (recorder.take().events.len(), collected.take());
    assert!(events > 0 && !visits.is_empty(), "the run should record both timeline events and coverage");

    let run_plan = || seedbed_testbed::run(&spec.clone().into(), RunOptions::default());
    let ((_, old_visits), old_timeline) =
        observe::record(timeline(), None, || coverage::collect(interest, run_plan));
    assert_eq!((old_timeline.events.len(), old_visits), (events, visits));
}

/// One node with a register in memory, and no messages. It is written at the start, and read at every restart.
struct VolatileRegister {
    world: World<Op>,
    records: run::records::SharedRecords,
    /// `None` while the node is down.
    value: Option<Option<contract::Bytes>>,
}

impl VolatileRegister {
    fn record(&self, op: Op, ret: Ret) {
        let (now, records) = (self.world.now(), &mut *self.records.borrow_mut());
        let id = records.invoke(now, ClientId(1), 0, op);
        records.complete(now, ClientId(1), (id, now), Outcome::Ok(ret));
    }
}

impl SystemUnderTest for VolatileRegister {
    type Message = Op;

    fn failure_model(&self) -> FailureModel {
        FailureModel::MINORITY
    }

    fn start(&mut self) {
        self.value = Some(Some("v".into()));
        self.record(Op::Put { key: "k".into(), value: "v".into() }, Ret::Done);
    }

    fn deliver(&mut self, _: Event<Self::Message>) {}

    fn describe_nodes(&self) -> Vec<String> {
        Vec::new()
    }
}

impl FaultTarget for VolatileRegister {
    fn now(&self) -> Time {
        self.world.now()
    }

    fn wake_at(&self, at: Time, wake: Wake) {
        self.world.schedule(at, wake.encode());
    }

    fn leader(&self) -> Option<NodeId> {
        None
    }

    fn is_up(&self, _: NodeId) -> bool {
        self.value.is_some()
    }

    fn remembers(&self, node: NodeId) -> bool {
        self.is_up(node)
    }

    fn stop(&self, _: NodeId) -> Option<Stop> {
        None
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<String>) {
        self.value.take_if(|_| node_taken_down(fault).is_some());
        inject(&self.world, fault)
    }

    fn recover(&mut self, injected: Injected) {
        self.world.recover(injected);
    }

    fn restart(&mut self, node: NodeId) {
        self.world.restart(node);
        let value = self.value.get_or_insert(None).clone();
        self.record(Op::Get { key: "k".into() }, Ret::Value(value));
    }

    fn membership(&self) -> Membership {
        Membership::of([NodeId(1)])
    }

    fn steps(&self, _: NodeId, to: &Membership) -> Vec<Membership> {
        vec![to.clone()]
    }

    fn control(&mut self, _: NodeId, _: Control) {}

    fn note(&self, text: &str) {
        self.world.note(&[], || text.to_owned());
    }
}

#[test]
fn user_defined_system_gets_fault_injection_and_linearizability_checking() {
    let scenario = |faults: &str| {
        let text =
            format!("name = 'x'\n[cluster]\nnodes = 1\nprotocol = 'solo'\n[budget]\ntime = '1s'\n{faults}");
        Scenario::parse("x.toml", &text, &[]).expect("the scenario should parse")
    };
    let launch: registry::RunFn = |spec, context, exceeded| {
        let harness = Harness::new(spec, context, 0, || None);
        let system =
            VolatileRegister { world: harness.world.clone(), records: harness.records.clone(), value: None };
        harness.run(system, exceeded)
    };
    let verdict = |faults| {
        let spec =
            scenario(faults).spec(Seed(0), None).expect("the scenario should yield a run spec for seed 0");
        launch(&spec, RunContext::default(), &mut || None)
            .expect("a run without limits always finishes")
            .report
            .verdict
    };
    assert_eq!(verdict(""), Verdict::Ok);
    let lost = verdict("[[fault]]\nkind = 'crash'\nat = '100ms'\nrestart-after = '10ms'");
    assert_eq!(lost.to_string(), "Violation of linearizable");
}

#[test]
fn nemesis_of_a_plan_wakes_up_for_its_faults() {
    let scenario = Scenario::parse("small.toml", SCENARIO, &[]).expect("the scenario should parse");
    let spec = scenario.spec(Seed(0), None).expect("the scenario should yield a run spec");
    let Harness { world, records, alarms, .. } = Harness::new(&spec, RunContext::default(), 0, || None);
    let mut system = VolatileRegister { world: world.clone(), records, value: Some(None) };
    let mut nemesis = Nemesis::new(&spec.clone().into(), FailureModel::MINORITY, None, alarms, &system);
    while let Some(Event::Control(number)) = world.next(spec.until) {
        nemesis.on_wake(Wake::decode(number), &mut system);
    }
    let times = Vec::from_iter(nemesis.fired().iter().map(|fired| fired.at));
    assert_eq!(times, [Time::ZERO + Duration::from_millis(400)]);
}

#[test]
#[ignore = "another test runs it in a process of its own"]
fn spins() {
    let text = "name = 'stuck'\ncluster = { nodes = 1, protocol = 'solo' }";
    let scenario = Scenario::parse("x.toml", text, &[]).expect("the scenario should parse");
    let spec = scenario.spec(Seed(7), None).expect("the scenario should yield a run spec");
    let harness = Harness::new(&spec, RunContext::default(), 0, || None);
    // An engine runs in such a task. This one waits as in a loop, but leaves the cores to other tests.
    harness.world.env(NodeId(1)).spawn(async { std::thread::park_timeout(Duration::from_secs(60)) });
    let system =
        VolatileRegister { world: harness.world.clone(), records: harness.records.clone(), value: None };
    drop(harness.run(system, &mut || None));
}

#[test]
fn endless_loop_of_a_system_ends_the_process_with_its_scenario_and_seed() {
    let mut command = Command::new(std::env::current_exe().expect("the test binary should have a path"));
    command.args(["--ignored", "--exact", "spec::spins"]).env("SEEDBED_SPIN_SECONDS", "1");
    let output = command.output().expect("the test binary should start");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{errors}");
    assert!(errors.contains("stuck, seed 7: a protocol or an engine spins"), "{errors}");
}
