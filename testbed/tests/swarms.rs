//! The worlds that the built-in swarms draw, and the checks that only they switch on.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use contract::{ProtocolOptions, Replica};
use protocols::{Abd, MultiPaxos, Paxos, Raft, Vr, Zab};
use seedbed_testbed::plan::{EnginePlan, Kind, Measure, PlannedFault, Target, Targets, Trigger};
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::spec::EngineSpec;
use seedbed_testbed::{Bug, RunContext, RunOptions, RunSpec, Seed, Verdict, run, run_spec};
use serde_json::{Value, json};

use crate::specs::{spec_of, verdict};

pub(crate) fn swarm(protocol: &str, set: &[&str]) -> Scenario {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../scenarios/{protocol}/swarm.toml"));
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    Scenario::load_all(&path, &set).unwrap_or_else(|error| panic!("{error}")).remove(0)
}

fn all_values_are_drawn<R: Replica>() {
    let options = json!(R::Options::default());
    let names: BTreeSet<&str> = options
        .as_object()
        .expect("the options should serialise to a JSON object")
        .keys()
        .map(String::as_str)
        .collect();
    assert_eq!(names, R::Options::RANGES.iter().map(|(name, _)| *name).collect(), "{}", R::NAME);
    let scenario = swarm(R::NAME, &["cluster.options={}", "swarm.options=0.7", "swarm.on=0"]);
    let drawn: Vec<Value> = (0..100)
        .map(|seed| scenario.plan(Seed(seed), None).expect("the scenario should yield a plan").options)
        .collect();
    for (name, values) in R::Options::RANGES {
        for value in serde_json::from_str::<Vec<Value>>(values).expect(name) {
            assert!(drawn.iter().any(|options| options[name] == value), "{}: {name} = {value}", R::NAME);
        }
    }
}

#[test]
fn randomized_runs_cover_every_listed_value_of_every_protocol_option() {
    all_values_are_drawn::<Raft>();
    all_values_are_drawn::<MultiPaxos>();
    all_values_are_drawn::<Zab>();
    all_values_are_drawn::<Vr>();
    all_values_are_drawn::<Paxos>();
    all_values_are_drawn::<Abd>();
}

#[test]
fn option_set_by_the_scenario_is_not_randomized() {
    let scenario =
        swarm("raft", &["cluster.options={ max-inflight = 7, pre-vote = false }", "swarm.options=1"]);
    let options = scenario.plan(Seed(0), None).expect("the scenario should yield a plan").options;
    assert_eq!((&options["max-inflight"], &options["timer-rule"]), (&json!(7), &json!("higher-term")));
    assert_eq!(
        options.get("reads"),
        None,
        "with pre-vote off, lease reads are invalid, so `reads` should keep its default"
    );
}

#[test]
fn extreme_faults_slow_down_the_leader_or_delay_messages_for_seconds() {
    let has = |set, kind, measure, least, is_aimed: bool| {
        let scenario = swarm("raft", &[set]);
        let mut faults = (0..60).flat_map(|seed| {
            scenario.plan(Seed(seed), None).expect("the scenario should yield a plan").faults
        });
        faults.any(|fault| {
            let action = fault.action;
            action.kind == kind
                && action.measures[&measure].max() > least
                && (!is_aimed || action.aim == Targets::Nodes(vec![Target::Leader]))
        })
    };
    for (set, is_there) in [("swarm.extreme=0.5", true), ("swarm.extreme=0", false)] {
        assert_eq!(has(set, Kind::Reorder, Measure::By, 1.0, false), is_there);
        assert_eq!(has(set, Kind::SlowDisk, Measure::Factor, 100.0, true), is_there);
        assert_eq!(has(set, Kind::SlowCpu, Measure::By, 0.002, true), is_there);
    }
}

#[test]
fn each_engine_size_setting_changes_the_run() {
    let scenario = swarm(
        "raft",
        &[
            "swarm.on=0",
            "engine.memtable=2KiB",
            "workload=[{ keys = 200, value-size = \"100B\" }]",
            "budget.time=5s",
            // This test compares digests, which hash a run's events. Some settings change only the engine's file reads,
            // and a read from the OS page cache is not an event. A short read is an event, so this fault lets such
            // settings change the digest.
            r#"fault=[{ name = "short", kind = "short-read", at = "0s", target = "n1", for = "5s" }]"#,
        ],
    );
    let report = |engine: &str| {
        let mut plan = scenario.plan(Seed(0), None).expect("the scenario should yield a plan");
        plan.engine = EnginePlan::parse(engine).expect(engine).to_string();
        run(&plan, RunOptions::default()).report
    };
    let engines = [
        "lsm",
        "lsm page=512",
        "lsm level=256",
        "lsm cache=4096",
        "lsm flush-every=8",
        "btree",
        "btree page=512",
        "btree page=512 cache=4096",
    ];
    assert_eq!(BTreeSet::from(engines.map(|engine| report(engine).digest.0)).len(), engines.len());
    // `TombstoneDroppedEarly` needs an LSM tree with several levels. `DEEP` asks for one with a small `engine.level`,
    // so finding the bug proves that this setting takes effect.
    assert!(first_signature(&swarm("raft", &DEEP), Bug::TombstoneDroppedEarly).is_some());
    assert!(
        ["lsm page=600", "lsm level=0", "lsm pages=512", "lsm flush-every=0"]
            .iter()
            .all(|wrong| EnginePlan::parse(wrong).is_none())
    );
}

const DEEP: [&str; 4] =
    ["cluster.engine=lsm", "engine.memtable=2KiB", "engine.level=256B", "workload=[{ keys = 200 }]"];

fn first_signature(scenario: &Scenario, bug: Bug) -> Option<String> {
    (0..100).find_map(|seed| {
        match run(
            &scenario.plan(Seed(seed), Some(bug)).expect("the scenario should yield a plan"),
            RunOptions::default(),
        )
        .report
        .verdict
        {
            Verdict::Violation(finding) => Some(finding.signature),
            _ => None,
        }
    })
}

#[test]
fn crash_during_engine_flush_exposes_engine_bugs() {
    let crashing = |engine: &str| {
        let fault = r#"fault=[{ kind = "crash", when = "engine-flush-pending && node == n2", probability = 0.2, restart-after = "5ms" }]"#;
        let engine = format!("cluster.engine={engine}");
        let small = ["engine.memtable=2KiB", "engine.flush-every=8", "cluster.witnesses=0", "budget.time=6s"];
        swarm("raft", &[&["swarm.on=0", fault, &engine], &small[..]].concat())
    };
    for (engine, bug) in
        [("lsm", Bug::LogRemovedBeforeManifest), ("btree-rollback", Bug::RollbackJournalNotSynced)]
    {
        assert!(first_signature(&crashing(engine), bug).is_some(), "{bug}");
        let report = run(
            &crashing(engine).plan(Seed(0), None).expect("the scenario should yield a plan"),
            RunOptions::default(),
        )
        .report;
        assert_eq!(report.verdict, Verdict::Ok, "{engine}");
        assert!(
            !report.fired.is_empty() && report.fired.iter().all(|fired| fired.what.starts_with("crash n2"))
        );
    }
}

#[test]
fn diverged_replica_states_and_unstable_leadership_are_reported() {
    let scenario = swarm(
        "raft",
        &[
            r#"swarm.kinds=["partition", "crash"]"#,
            "swarm.on=1",
            "swarm.options=0",
            // Inject one long fault at a time. The stability monitor reports only disruptions that repeat while the
            // active faults stay the same.
            "swarm.for=4s",
            "swarm.at-once=1",
            "cluster.learners=0",
            "cluster.witnesses=0",
        ],
    );
    for (bug, signature) in [
        (Bug::SnapshotIncomplete, "states-equal"),
        (Bug::PreVoteTimesOutToVote, "stability"),
        (Bug::QuorumCheckWithoutSelf, "stability"),
    ] {
        assert_eq!(first_signature(&scenario, bug).as_deref(), Some(signature), "{bug}");
    }
}

#[test]
fn engines_swarm_finds_bugs_by_its_model() {
    for (engine, bug, signature) in [
        ("lsm", Bug::TombstoneDroppedEarly, "engine/read"),
        ("btree", Bug::SnapshotPageLost, "engine/snapshot"),
    ] {
        let scenario = swarm("engines", &[&format!("cluster.engine={engine}"), "cluster.nodes=1"]);
        let run =
            |seed, bug| verdict(&scenario.spec(Seed(seed), bug).expect("the scenario should yield a spec"));
        let shows =
            |seed: &u64| matches!(run(*seed, Some(bug)), Verdict::Violation(it) if it.signature == signature);
        let seed = (0..60).find(shows).unwrap_or_else(|| panic!("no seed shows {bug} by {signature}"));
        assert_eq!(run(seed, None), Verdict::Ok, "{bug}, seed {seed}");
    }
}

#[test]
fn only_a_btree_has_overflow_pages() {
    let from = |name, pair_bytes| runner::engine::overflows_from(&EngineSpec::new(name, 1 << 16), pair_bytes);
    assert_eq!([from("btree", 1001), from("btree", 1002), from("lsm", 1002)], [None, Some(1002), None]);
}

#[test]
fn overriding_the_cluster_size_disables_cost_limits() {
    let budgets = |set| {
        swarm("raft", set)
            .plan(Seed(0), None)
            .expect("the scenario should yield a plan")
            .expectations
            .iter()
            .filter(|it| it.name.starts_with("cost"))
            .count()
    };
    assert_eq!(
        [budgets(&[]), budgets(&["cluster.nodes=9"]), budgets(&["cluster.nodes=9", "check.cost.bytes=5"])],
        [3, 0, 3]
    );
}

/// Here many requests are repeated or given up. A search for an order would run out of steps.
#[test]
fn congested_run_is_proved_linearizable_without_a_search() {
    let set = [
        "cluster.clients=40",
        "net.loss=0.2",
        "check.steps=1",
        "check.stability=false",
        "check.liveness.operations=0",
    ];
    let scenario = swarm("multi-paxos", &set);
    for seed in 0..10 {
        let plan = scenario.plan(Seed(seed), None).expect("the scenario should yield a plan");
        assert_eq!(run(&plan, RunOptions::default()).report.verdict, Verdict::Ok, "seed {seed}");
    }
}

/// The faults of Raft's swarm end at 6 s, and its time at 10 s.
#[test]
fn run_ends_early_only_once_it_meets_every_demand() {
    for (set, passes, millis) in [
        ("check.liveness.ends-after=500ms", true, 6500..=6500),
        ("check.liveness.ends-after=1h", true, 10_000..=10_000),
        ("check.liveness.operations=300", true, 7000..=9900),
        ("check.liveness.operations=100000", false, 10_000..=10_000),
        (r#"expect=[{ name = "more", that = "invoked >= 100000" }]"#, false, 10_000..=10_000),
        (
            r#"expect=[{ name = "late", that = "elections == 0", from = "8s", until = "9s" }]"#,
            true,
            9500..=9500,
        ),
    ] {
        let calm = [
            "swarm.on=0",
            "swarm.options=0",
            "fault=[]",
            "workload=[{ rate = 150.0 }]",
            "net.latency=1ms",
            set,
        ];
        let spec = swarm("raft", &calm).spec(Seed(0), None).expect("the scenario should yield a spec");
        let report = run_spec(&spec, RunContext::default()).report;
        assert_eq!(report.verdict == Verdict::Ok, passes, "{set}: {}", report.verdict);
        assert!(millis.contains(&(report.simulated.0 / 1_000_000)), "{set}: {}", report.simulated);
    }
}

/// The faults of Percolator's swarm end at 4 s, and its time at 8 s.
#[test]
fn transactions_end_early_unless_the_scheduler_balances() {
    for (balance, millis) in [("1h", 4500..=6000), ("1s", 8000..=8000)] {
        let set = [
            "swarm.on=0",
            "swarm.options=0",
            "transactions.leave=0",
            &format!("transactions.balance-every={balance}"),
        ];
        let text = include_str!("../../scenarios/percolator/swarm.toml");
        let scenario = Scenario::parse_row("swarm.toml", text, &set.map(str::to_owned), Some("raft-lsm"));
        let spec = scenario
            .expect("the swarm should parse")
            .spec(Seed(0), None)
            .expect("the scenario should yield a spec");
        let report = run_spec(&spec, RunContext::default()).report;
        assert_eq!(report.verdict, Verdict::Ok);
        assert!(millis.contains(&(report.simulated.0 / 1_000_000)), "{balance}: {}", report.simulated);
    }
}

/// A dead server leads no group, so it always looks like the best successor.
#[test]
fn transfers_fail_only_if_the_scheduler_chooses_a_dead_server() {
    let scenario = swarm(
        "percolator",
        &[
            "swarm.on=0",
            "swarm.options=0",
            "transactions.shards=3",
            "transactions.balance-every=300ms",
            // The operator's transfer also reaches groups that the asked server only follows.
            r#"fault=[{ kind = "crash", target = "n3", at = "0s", restart-after = "4s" },
                { kind = "transfer", target = "n1", at = "3s" }]"#,
        ],
    );
    let [correct, planted] = [None, Some(Bug::HandoverToDead)].map(|bug| {
        let spec = scenario.spec(Seed(0), bug).expect("the scenario should yield a spec");
        run_spec(&spec, RunContext::default()).measurements.value("transfers-failed")
    });
    assert_eq!(correct, Some(0.0));
    assert!(planted > Some(3.0), "{planted:?}");
}

/// The faults of one kind that strike five nodes in a few seeds.
fn strikes(kind: &str, several: u8) -> Vec<PlannedFault> {
    let text = format!(
        "name = 's'\ncluster.nodes = 5\nbudget.time = '9s'
        swarm = {{ kinds = ['{kind}'], on = 1, every = '2s', for = '100ms', several = {several} }}"
    );
    let specs = Vec::from_iter((0..5).map(|seed| spec_of(&text, seed, None)));
    let timed =
        specs.iter().flat_map(RunSpec::faults).filter(|fault| matches!(fault.trigger, Trigger::At(_)));
    let faults = Vec::from_iter(timed.cloned());
    assert!(faults.len() >= 8, "{faults:?}");
    faults
}

#[test]
fn swarm_kills_all_nodes_only_on_request() {
    let strikes_all = |fault: &PlannedFault| fault.action.aim == Targets::Nodes(vec![Target::Rest]);
    assert!(!strikes("kill", 0).iter().any(strikes_all));
    assert!(strikes("kill", 1).iter().all(strikes_all));
}

#[test]
fn lagging_nodes_return_in_turn() {
    let laggards = |fault: &PlannedFault| match (&fault.trigger, &fault.action.aim) {
        (Trigger::At(at), Targets::Groups(groups)) => (*at, groups[0].clone()),
        _ => panic!("{fault:?} should cut off a group"),
    };
    for pair in strikes("partition", 1).chunks(2) {
        let (start, both) = laggards(&pair[0]);
        assert_eq!(both.len(), 2);
        assert_eq!(laggards(&pair[1]), (start + Duration::from_millis(100), vec![both[0]]));
    }
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn long_runs_and_faults_with_conditions_keep_the_shared_start_up() {
    let text = "name = 's'\nservice.a.command = 'sleep 99'\nswarm.kinds = ['pause']";
    let conditional = format!("{text}\nfault = [{{ kind = 'pause', when = 'node-stopped', for = '1ms' }}]");
    let usual = spec_of(text, 1, None);
    let long = spec_of(text, 7, None);
    assert!(long.events > usual.events, "seed 7 should have a long run");
    assert_eq!(long.without_load(), usual.without_load());
    assert_eq!(spec_of(&conditional, 1, None).without_load(), usual.without_load());
}
