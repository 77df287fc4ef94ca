//! The plan that a scenario and a seed produce: defaults, draws and overrides.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{NodeId, Seed, Time};
use seedbed_testbed::plan::{Draw, Kind, Plan, PlannedFault, Target, Targets, Trigger};
use seedbed_testbed::scenario::{self, Scenario};

fn scenario(text: &str, set: &[&str]) -> Scenario {
    let set: Vec<String> = set.iter().map(|text| (*text).to_owned()).collect();
    Scenario::parse("x.toml", text, &set).unwrap_or_else(|error| panic!("{error}"))
}

fn plan(text: &str, set: &[&str], seed: u64) -> Plan {
    scenario(text, set).plan(Seed(seed), None).expect("Raft should accept the randomly chosen options")
}

fn seconds(number: u64) -> Time {
    Time::ZERO + Duration::from_secs(number)
}

/// Every kind of draw at once.
const DRAWN: &str = r#"
name = "drawn"
[cluster]
nodes = { one_of = [3, 5, 7] }
clients = { min = 1, max = 20 }
options = { heartbeat-interval = { min = "10ms", max = "50ms" } }
[engine]
memtable = { min = "4KiB", max = "64KiB" }
[net]
latency = { log-normal = { median = { min = "100us", max = "1ms" }, p99 = "8ms" } }
loss = { min = 0, max = 0.2 }
[disk]
flush = { uniform = { min = "1ms", max = { min = "2ms", max = "9ms" } } }
[clock]
skew = { min = "0ms", max = "100ms" }
[[workload]]
rate = { min = 10, max = 500 }
mix = { get = { min = 0.1, max = 1 }, put = 1 }
[[fault]]
name = "cut"
kind = "partition"
every = { min = "2s", max = "6s" }
for = { min = "1s", max = "9s" }
[[fault]]
name = "alone"
kind = "partition"
at = { min = "5s", max = "40s" }
for = "3s"
groups = "isolate-one"
[[fault]]
kind = "crash"
at = "20s"
target = "@random"
restart-after = { min = "200ms", max = "2s" }
[[fault]]
kind = "crash"
when = "leader-elected"
probability = { min = 0.1, max = 0.5 }
restart-after = { min = "200ms", max = "2s" }
[check]
liveness = { after-heal = "10s", operations = 50 }
"#;

#[test]
fn scenario_with_only_a_name_uses_the_defaults() {
    let plan = plan("name = \"x\"", &[], 7);
    let text = serde_json::to_value(&plan).expect("a plan should serialise");
    assert_eq!((plan.world.nodes, plan.world.clients, plan.memtable_bytes), (5, 5, 65_536));
    assert_eq!((plan.protocol.as_str(), plan.engine.as_str()), ("raft", "lsm"));
    assert_eq!(plan.world.net, sim::config::net_profile("lan").expect("the profile should exist"));
    assert_eq!(plan.world.disk, sim::config::disk_profile("nvme").expect("the profile should exist"));
    assert_eq!(
        text["workloads"],
        serde_json::json!([{
            "kind": "kv", "rate": 250.0, "keys": 5, "timeout": {"secs": 2, "nanos": 0}, "value_size": 8,
            "retry_after": [{"secs": 0, "nanos": 200_000_000}, {"secs": 0, "nanos": 300_000_000}],
            "mix": {"get": 0.4, "put": 0.3, "append": 0.1, "cas": 0.1, "delete": 0.05, "scan": 0.05,
                    "decide": 0.0},
        }])
    );
    assert_eq!(
        text["checks"],
        serde_json::json!({
            "history": "linearizable", "steps": 20_000_000, "stop_at_first": false, "liveness": null,
            "monitors": [
                "one-leader-per-term", "log-matching", "state-machine-safety", "commit-monotonic",
                "promises-kept", "primary-integrity", "protocol-laws", "states-equal"
            ],
        })
    );
    assert!(plan.faults.is_empty());
    assert_eq!((plan.until, plan.quiet_from, plan.events), (seconds(60), seconds(60), 5_000_000));
}

#[test]
fn a_plan_is_a_function_of_scenario_and_seed() {
    let drawn = scenario(DRAWN, &[]);
    let plans = |seed| drawn.plan(Seed(seed), None).expect("Raft should accept the randomly chosen options");
    for seed in 0..50 {
        assert_eq!(plans(seed), plan(DRAWN, &[], seed));
        let text = serde_json::to_string(&plans(seed)).expect("a plan should serialise");
        let again: Plan = serde_json::from_str(&text).expect("the serialised plan should parse");
        assert_eq!(again, plans(seed), "a plan should survive a JSON round trip");
    }
    let sizes: BTreeSet<u16> = (0..50).map(|seed| plans(seed).world.nodes).collect();
    assert_eq!(sizes, BTreeSet::from([3, 5, 7]));
    let losses: BTreeSet<String> = (0..50).map(|seed| plans(seed).world.net.loss.to_string()).collect();
    assert_eq!(losses.len(), 50, "each of the 50 seeds should draw a different loss rate");
}

/// Each draw is keyed by its path, so other fields cannot affect it.
#[test]
fn adding_a_fault_changes_no_other_random_choice() {
    let more = r#"
[[fault]]
name = "first"
kind = "crash"
at = { min = "1s", max = "9s" }
restart-after = "1s"
"#;
    let (head, tail) = DRAWN.split_at(DRAWN.find("[[fault]]").expect("the scenario should contain a fault"));
    let longer = format!("{head}{more}{tail}");
    for seed in 0..20 {
        let before = plan(DRAWN, &[], seed);
        let mut after = plan(&longer, &[], seed);
        let place = after
            .faults
            .iter()
            .position(|fault| fault.name == "first")
            .expect("the plan should contain the added fault");
        after.faults.remove(place);
        assert_eq!(after, before, "seed {seed}");
    }
}

#[test]
fn replacing_a_random_value_with_a_constant_changes_no_other_value() {
    for seed in 0..20 {
        let before = plan(DRAWN, &[], seed);
        let mut after = plan(DRAWN, &["net.loss=0.5", "fault.cut.for=1s"], seed);
        assert_eq!(after.world.net.loss, 0.5);
        after.world.net.loss = before.world.net.loss;
        for (fault, old) in after.faults.iter_mut().zip(&before.faults) {
            if fault.name.starts_with("cut#") {
                assert_eq!((&fault.trigger, fault.id), (&old.trigger, old.id));
                fault.action = old.action.clone();
            }
        }
        assert_eq!(after, before, "seed {seed}");
    }
}

fn lasts(fault: &PlannedFault) -> Duration {
    match &fault.action.lasts {
        Some(Draw::Fixed(time)) => *time,
        other => panic!("a fault scheduled by time should have a fixed duration, got {other:?}"),
    }
}

#[test]
fn scheduled_faults_end_before_the_final_fault_free_period() {
    for seed in 0..100 {
        let plan = plan(DRAWN, &[], seed);
        assert_eq!(plan.quiet_from, seconds(50));
        let mut last = Time::ZERO;
        let mut repeated = 0;
        for fault in &plan.faults {
            let Trigger::At(at) = fault.trigger else { continue };
            assert!(at >= last, "timed faults should be sorted by time");
            assert!(at + lasts(fault) <= plan.quiet_from, "seed {seed}: {fault:?}");
            repeated += u32::from(fault.name.starts_with("cut#"));
            last = at;
        }
        assert!(
            (8..=25).contains(&repeated),
            "a fault every 2 to 6 s should occur 8 to 25 times in 50 s, not {repeated}"
        );
    }
}

#[test]
fn planning_resolves_scheduled_partitions_to_concrete_nodes() {
    let mut sides = BTreeSet::new();
    for seed in 0..100 {
        let plan = plan(DRAWN, &["cluster.nodes=5"], seed);
        for fault in &plan.faults {
            let Targets::Groups(groups) = &fault.action.aim else { continue };
            if fault.name == "alone" {
                assert!(matches!(groups[0][..], [Target::Node(_)]) && groups[1] == [Target::Rest]);
                continue;
            }
            assert_eq!(
                (groups[0].len(), groups[1].len()),
                (2, 3),
                "five nodes should split into groups of two and three"
            );
            let all: BTreeSet<String> = groups.iter().flatten().map(Target::to_string).collect();
            assert_eq!(all.into_iter().collect::<Vec<_>>(), ["n1", "n2", "n3", "n4", "n5"]);
            sides.insert(groups[0].iter().map(Target::to_string).collect::<String>());
        }
    }
    assert_eq!(sides.len(), 10, "each of the ten possible two-node minorities should occur for some seed");
}

#[test]
fn duration_of_a_conditional_fault_stays_a_range_in_the_plan() {
    let plan = plan(DRAWN, &["cluster.nodes=5"], 3);
    let crash = plan.faults.last().expect("the plan should have at least one fault");
    assert_eq!(crash.name, "crash-2");
    assert!(matches!(crash.trigger, Trigger::When { at_most: 20, probability, .. } if probability < 0.5));
    let restart_after = Draw::Range { min: Duration::from_millis(200), max: Duration::from_secs(2) };
    assert_eq!((crash.action.kind, &crash.action.aim), (Kind::Crash, &Targets::Nodes(vec![Target::Subject])));
    assert_eq!(crash.action.lasts, Some(restart_after));
}

#[test]
fn random_members_of_partition_groups_resolve_to_distinct_nodes() {
    let text = r#"
name = "x"
[[fault]]
kind = "partition"
at = "10s"
for = "8s"
groups = [["@leader", "n4", "@random"], ["@random", "*"]]
"#;
    for seed in 0..50 {
        let plan = plan(text, &[], seed);
        let Targets::Groups(groups) = &plan.faults[0].action.aim else {
            panic!("the fault should target groups")
        };
        let (Target::Node(one), Target::Node(other)) = (groups[0][2], groups[1][0]) else {
            panic!("@random should resolve to nodes in the plan: {groups:?}")
        };
        assert_eq!(groups[0][..2], [Target::Leader, Target::Node(NodeId(4))]);
        assert_eq!(groups[1][1], Target::Rest);
        assert!(one != other && one != NodeId(4) && other != NodeId(4), "{groups:?}");
    }
}

#[test]
fn overrides_apply_to_every_kind_of_field() {
    let text = r#"
name = "x"
[[fault]]
name = "cut"
kind = "partition"
at = "10s"
for = "8s"
[[fault]]
kind = "crash"
at = "20s"
restart-after = "1s"
"#;
    let set = [
        "cluster.nodes=3",
        "fault.cut.at=4s",
        "fault.crash-1.restart-after = \"2s\"",
        "workload=[{ rate = 10, mix = { get = 1, put = 3 } }]",
        "net.latency={ uniform = { min = \"1ms\", max = \"2ms\" } }",
        "cluster.options.election-timeout=[\"1s\", \"2s\"]",
        "check.monitors=[]",
        "budget.time=30s",
        "budget.time=40s",
    ];
    let plan = plan(text, &set, 1);
    assert_eq!((plan.world.nodes, plan.until), (3, seconds(40)), "the last override of a field should win");
    assert_eq!(plan.faults[0].trigger, Trigger::At(seconds(4)));
    assert_eq!(lasts(&plan.faults[1]), Duration::from_secs(2));
    assert_eq!((plan.workloads[0].mix.get, plan.workloads[0].mix.put), (0.25, 0.75));
    let (min, max) = (Duration::from_millis(1), Duration::from_millis(2));
    assert_eq!(plan.world.net.latency, sim::config::Latency::Uniform { min, max });
    assert_eq!(plan.options, serde_json::json!({"election-timeout": ["1s", "2s"]}));
    assert!(plan.checks.monitors.is_empty());
}

#[test]
fn schema_lists_every_key_and_requires_only_the_scenario_name() {
    let schema = scenario::schema();
    assert_eq!(schema["required"], serde_json::json!(["name"]));
    let keys = |object: &serde_json::Value| -> Vec<String> {
        object["properties"].as_object().expect("the schema should have properties").keys().cloned().collect()
    };
    assert_eq!(
        keys(&schema),
        [
            "about",
            "budget",
            "check",
            "clock",
            "cluster",
            "compare",
            "compose",
            "cpu",
            "disk",
            "engine",
            "expect",
            "fault",
            "faults",
            "images",
            "include",
            "known",
            "machine",
            "maelstrom",
            "name",
            "net",
            "operator",
            "placement",
            "row",
            "save-variables",
            "service",
            "setup-within",
            "swarm",
            "tags",
            "test",
            "transactions",
            "workload"
        ]
    );
    assert_eq!(keys(&schema["$defs"]["Budget"]), ["events", "time", "warm-up"]);
    assert_eq!(schema["$defs"]["Fault"]["required"], serde_json::json!(["kind"]));
    assert_eq!(schema["$defs"]["Cluster"]["properties"]["nodes"]["default"], 5);
    let kinds = schema["$defs"]["Fault"]["allOf"]
        .as_array()
        .expect("the schema should have a rule for each fault kind");
    let crash = kinds.iter().find(|rule| rule["if"]["properties"]["kind"]["const"] == "crash");
    let others = &crash.expect("the schema should have a rule for crashes")["then"]["properties"];
    assert!(
        others["share"] == false && others["for"] == false,
        "a crash should forbid `share` and `for`: {others}"
    );
    assert!(
        others["restart-after"].is_null() && others["target"].is_null(),
        "a crash should allow `restart-after` and `target`: {others}"
    );
    let text = schema.to_string();
    assert!(
        text.contains("hard-state-write-pending") && text.contains("nvme"),
        "the schema should list event and profile names"
    );
}

/// `--set cluster.program` must work on a scenario that already names a protocol, and vice versa.
#[test]
fn override_that_names_a_program_replaces_the_protocol_in_the_file() {
    let parsed = |cluster: &str, set: &[&str]| {
        let set: Vec<String> = set.iter().map(|field| (*field).to_owned()).collect();
        Scenario::parse("test.toml", &format!("name = \"test\"\n[cluster]\n{cluster}\n"), &set)
    };
    let runs = |cluster: &str, set: &[&str]| {
        parsed(cluster, set)
            .expect("the scenario should parse")
            .plan(Seed(0), None)
            .expect("the scenario should yield a plan")
            .protocol
    };
    assert_eq!(runs("program = \"solo\"", &[]), "solo");
    assert_eq!(runs("protocol = \"raft\"", &["cluster.program=solo"]), "solo");
    assert_eq!(runs("program = \"solo\"", &["cluster.protocol=raft"]), "raft");
    let both = parsed("protocol = \"raft\"\nprogram = \"solo\"", &[])
        .expect_err("a file with both a protocol and a program should be rejected");
    assert!(both.to_string().contains("leave one out"), "{both}");
}
