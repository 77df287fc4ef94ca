//! The effects of a scenario's faults: swarms, conditions, fault limits, and equal schedules across clusters.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{NodeId, Seed, Time};
use seedbed_testbed::plan::{Event, KINDS, Kind, KindInfo, Limits, Plan, Shape, Target, Trigger};
use seedbed_testbed::report::Fired;
use seedbed_testbed::scenario::{self, Scenario};
use seedbed_testbed::{Report, RunOptions, Verdict, run};

fn plan(text: &str, set: &[&str], seed: u64) -> Plan {
    let set: Vec<String> = set.iter().map(|&set| set.to_owned()).collect();
    let scenario = Scenario::parse("test.toml", text, &set).unwrap_or_else(|error| panic!("{error}"));
    scenario.plan(Seed(seed), None).expect("the scenario should yield a plan")
}

fn report(text: &str, set: &[&str], seed: u64) -> Report {
    run(&plan(text, set, seed), RunOptions::default()).report
}

const SWARM: &str = r#"
name = "swarm"
[cluster]
nodes = 5
clients = 2
[[workload]]
rate = 50.0
[swarm]
at-once = 2
[check]
liveness = { after-heal = "3s", operations = 10 }
[budget]
time = "8s"
"#;

/// The fault kinds that apply to protocols.
fn of_protocols() -> impl Iterator<Item = &'static KindInfo> {
    KINDS.iter().filter(|info| !info.kind.is_of_programs())
}

#[test]
fn random_faults_cover_every_kind_and_obey_the_overlap_limit() {
    let mut on: BTreeMap<Kind, u32> = BTreeMap::new();
    for seed in 0..200 {
        let usual = plan(SWARM, &[], seed);
        assert!(
            usual
                .faults
                .iter()
                .all(|fault| !matches!(fault.action.kind, Kind::Rollback | Kind::LostFile | Kind::Redeliver))
        );
        let named = plan(SWARM, &[r#"swarm.kinds=["rollback", "lost-file", "redeliver"]"#], seed);
        let named: BTreeSet<Kind> = named.faults.iter().map(|fault| fault.action.kind).collect();
        named.into_iter().for_each(|kind| *on.entry(kind).or_default() += 1);
        let plan = usual;
        let kinds: BTreeSet<Kind> = plan.faults.iter().map(|fault| fault.action.kind).collect();
        kinds.into_iter().for_each(|kind| *on.entry(kind).or_default() += 1);
        let timed = plan.faults.iter().filter_map(|fault| match fault.trigger {
            Trigger::At(at) => Some((at, at + fault.action.lasts.as_ref()?.max())),
            _ => None,
        });
        let timed: Vec<(Time, Time)> = timed.collect();
        for (at, _) in &timed {
            let under_way = timed.iter().filter(|(from, to)| from <= at && at < to).count();
            assert!(
                under_way <= 2,
                "seed {seed}: at most 2 faults should overlap, but {under_way} do at {at}"
            );
        }
    }
    for info in of_protocols() {
        let seeds = on.get(&info.kind).copied().unwrap_or(0);
        assert!(
            (50..150).contains(&seeds),
            "{} should be enabled in about half of 200 seeds, not {seeds}",
            info.name
        );
    }
}

#[test]
fn raft_survives_every_fault_kind() {
    for info in of_protocols() {
        let set = [format!("swarm={{ kinds = [\"{}\"], on = 1 }}", info.name)];
        let set: Vec<&str> = set.iter().map(String::as_str).collect();
        let report = report(SWARM, &set, 1);
        assert_eq!(report.verdict, Verdict::Ok, "{}: {:#?}", info.name, report.fired);
        let struck = report.fired.iter().filter(|fired| fired.action.is_some()).count();
        assert!(struck > 0, "the {} fault should fire at least once: {:#?}", info.name, report.fired);
    }
}

const CONDITION: &str = r#"
name = "condition"
[cluster]
nodes = 3
clients = 2
[[fault]]
name = "deposed"
kind = "pause"
when = "role == leader && term >= 2"
for = "600ms"
at-most = 3
[[fault]]
kind = "kill"
at = "1s"
target = "@leader"
restart-after = "100ms"
[budget]
time = "6s"
"#;

#[test]
fn conditional_fault_targets_the_node_that_met_its_condition() {
    let report = report(CONDITION, &[], 4);
    let deposed: Vec<&Fired> = report.fired.iter().filter(|fired| fired.name == "deposed").collect();
    assert!(!deposed.is_empty(), "{:#?}", report.fired);
    for fired in deposed {
        let cause = fired.cause.as_ref().expect("a fault triggered by a condition should record its cause");
        assert_eq!(cause.condition.to_string(), "role == leader && term >= 2");
        assert!(fired.what.contains(&format!("pause {}", cause.node)), "{fired}");
    }
    assert_eq!(report.verdict, Verdict::Ok);
}

/// The faults that do not depend on what the cluster does.
fn timed(report: &Report) -> Vec<(Time, String, String)> {
    let timed = report.fired.iter().filter(|fired| fired.cause.is_none());
    timed.map(|fired| (fired.at, fired.name.clone(), format!("{:?}", fired.action))).collect()
}

#[test]
fn fault_times_do_not_depend_on_election_timeouts_or_disk_speed() {
    let text = r#"
name = "same"
[cluster]
nodes = 5
clients = 3
[[fault]]
kind = "partition"
every = { min = "500ms", max = "2s" }
groups = "bridge"
for = { min = "100ms", max = "1s" }
[[fault]]
kind = "loss"
every = { min = "500ms", max = "2s" }
target = "@random"
for = "300ms"
[[fault]]
kind = "clock-jump"
every = "1s"
[budget]
time = "8s"
"#;
    for seed in 0..5 {
        let one = report(text, &[], seed);
        let other = report(
            text,
            &["cluster.options.election-timeout=[\"700ms\", \"900ms\"]", "disk.profile=hdd"],
            seed,
        );
        assert_ne!(one.digest, other.digest, "the two configurations should give different digests");
        assert!(timed(&one).len() > 10);
        assert_eq!(timed(&one), timed(&other), "seed {seed}");
    }
}

const WIPES: &str = r#"
name = "wipes"
[cluster]
nodes = 3
clients = 3
[[workload]]
rate = 100.0
[[fault]]
kind = "wipe"
every = "400ms"
restart-after = "50ms"
[budget]
time = "6s"
"#;

#[test]
fn server_that_lost_a_file_restarts_and_refuses_to_take_part() {
    let text = WIPES.replace("\"wipe\"\nevery = \"400ms\"", "\"lost-file\"\nat = \"2s\"");
    for seed in 0..8 {
        let (sender, lines) = std::sync::mpsc::channel();
        let trace = Box::new(move |line: &str| sender.send(line.to_owned()).expect("the receiver is open"));
        let spec = (&plan(&text, &["budget.time=3s"], seed)).into();
        let report =
            seedbed_testbed::run_spec(&spec, seedbed_testbed::RunContext::tracing(Some(trace))).report;
        assert_eq!(report.verdict, Verdict::Ok, "seed {seed}");
        let what = &report.fired[0].what;
        let path = what.split_once(", /").and_then(|(_, rest)| rest.split_once(';')).expect(what).0;
        let refusal = format!("stopped by itself, it stays down: {path}");
        assert!(lines.try_iter().any(|line| line.contains(&refusal)), "seed {seed}: {what}");
    }
}

#[test]
fn disk_wipes_break_safety_only_when_their_number_is_unlimited() {
    let survivable = report(WIPES, &["check.liveness={ after-heal = \"2s\", operations = 20 }"], 1);
    assert_eq!(survivable.verdict, Verdict::Ok);
    assert_eq!(
        survivable.extent.damaged.len(),
        1,
        "the fault limit should allow one wiped node out of three"
    );
    assert!(survivable.extent.withheld > 0);
    let broken = (0..20).filter(|seed| {
        let report = report(WIPES, &["faults=any"], *seed);
        assert_eq!(report.extent.limits, Limits::Any);
        matches!(report.verdict, Verdict::Violation(_))
    });
    assert!(broken.count() > 5, "wiping every disk in turn should lose acknowledged writes");
}

#[test]
fn liveness_holds_when_only_a_majority_heals() {
    let text = r#"
name = "core"
[cluster]
nodes = 5
clients = 3
[[fault]]
name = "down"
kind = "kill"
at = "1s"
target = ["n1", "n2", "n3", "n4", "n5"]
restart-after = "10s"
[check]
liveness = { after-heal = "4s", operations = 100, core = "majority" }
[budget]
time = "6s"
"#;
    for seed in 0..5 {
        let report = report(text, &[], seed);
        assert_eq!(report.verdict, Verdict::Ok, "the three restarted nodes should make progress");
        assert_eq!(report.world.kills, 5);
    }
    let all_down =
        report(&text.replace("core = \"majority\"", "core = \"all\"").replace("10s", "1s"), &[], 1);
    assert_eq!(all_down.verdict, Verdict::Ok);
}

#[test]
fn liveness_violation_explains_that_a_quorum_is_missing() {
    let text = r#"
name = "stuck"
faults = "any"
[cluster]
nodes = 3
clients = 2
[[fault]]
name = "rot"
kind = "latent-sector"
at = "1s"
target = ["n1", "n2"]
clusters = 2000
sectors = 8
[[fault]]
kind = "kill"
at = "2s"
target = ["n1", "n2"]
restart-after = "100ms"
[check]
liveness = { after-heal = "3s", operations = 10 }
[budget]
time = "6s"
"#;
    let Verdict::Violation(finding) = report(text, &[], 1).verdict else {
        panic!("losing two of three nodes should violate liveness")
    };
    assert_eq!(finding.check, "liveness");
    let text = finding.evidence.join("\n");
    assert!(text.contains("1 of 3 nodes are up, no quorum of those who vote: n1,n2,n3"), "{text}");
}

#[test]
fn run_can_be_set_to_stop_at_its_first_violation() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/kv/one-partition.toml");
    let found = (0..100).find_map(|seed| {
        let scenario = Scenario::load(file.as_ref(), &[]).expect("the scenario should parse");
        let mut plan = scenario
            .plan(Seed(seed), Some(contract::Bug::ReadWithoutQuorum))
            .expect("the scenario should yield a plan");
        let whole = run(&plan, RunOptions::default()).report;
        matches!(&whole.verdict, Verdict::Violation(finding) if finding.check == "linearizable").then(|| {
            plan.checks.stop_at_first = true;
            (whole, run(&plan, RunOptions::default()).report)
        })
    });
    let (whole, early) = found.expect("one of the seeds should violate linearizability");
    assert!(early.verdict.agrees(&whole.verdict), "{} and {}", early.verdict, whole.verdict);
    assert!(early.simulated < whole.simulated, "{} < {}", early.simulated, whole.simulated);
}

#[test]
fn stop_at_first_violation_mode_discards_the_history_unless_asked_to_keep_it() {
    let mut plan = plan("name = \"x\"\n[budget]\ntime = \"2s\"\n", &[], 1);
    let whole = run(&plan, RunOptions::default());
    plan.checks.stop_at_first = true;
    let kept = run(&plan, RunOptions { keep_history: true, ..RunOptions::default() });
    assert_eq!((kept.history, kept.report.digest), (whole.history, whole.report.digest));
    assert!(
        run(&plan, RunOptions::default()).history.events().is_empty(),
        "the history should be dropped without keep_history"
    );
    assert!(
        plan.world.nodes == 5 && NodeId(5).slot() == 4 && plan.until == Time::ZERO + Duration::from_secs(2)
    );
}

#[test]
fn fault_can_be_triggered_by_a_node_stopping() {
    let text = r#"
name = "x"
[cluster]
nodes = 3
[[fault]]
kind = "io-error"
at = "1s"
target = "n1"
share = 1
for = "500ms"
[[fault]]
name = "then"
kind = "compact"
when = "node-stopped && term >= 1"
target = "n2"
[budget]
time = "2s"
"#;
    let fires = |set: &[&str]| report(text, set, 0).fired.iter().any(|fired| fired.name == "then");
    assert!(fires(&[]) && fires(&["fault.then.when=node-stopped"]));
    assert!(!fires(&["fault.then.when=node-stopped && node == n3"]));
}

/// The reference names everything that a scenario can say about faults.
#[test]
fn fault_documentation_lists_every_fault_kind_trigger_and_target() {
    let text = include_str!("../../docs/reference/faults.md");
    let table = scenario::reference();
    assert!(
        text.contains(&table),
        "docs/reference/faults.md is out of date; run `cargo xtask manual --write`:\n{table}"
    );
    let events = Event::ALL.iter().map(|(_, name, _)| *name);
    let shapes = Shape::ALL.iter().map(|(name, _)| *name);
    let roles = Target::ROLES.iter().map(|(name, _)| *name);
    for word in events.chain(shapes).chain(roles) {
        assert!(text.contains(&format!("`{word}`")), "docs/reference/faults.md does not name `{word}`");
    }
}

#[test]
fn order_of_applied_operations_is_usually_a_valid_linearization() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/kv/one-partition.toml");
    let scenario = Scenario::load(file.as_ref(), &[]).expect("the scenario should parse");
    let explained = (0..10).filter(|seed| {
        let run = run(
            &scenario.plan(Seed(*seed), None).expect("the scenario should yield a plan"),
            RunOptions::default(),
        );
        assert_eq!(run.report.verdict, Verdict::Ok);
        checker::witness(&run.history, &checker::models::Kv::default(), &run.order)
            .expect("the history should be well formed")
    });
    assert!(
        explained.count() >= 8,
        "the order of applied operations should be a valid linearization in at least 8 of 10 runs"
    );
}
