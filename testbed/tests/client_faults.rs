//! Faults that name clients.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::collections::BTreeSet;

use contract::{EventKind, Outcome, Seed, Time};
use seedbed_testbed::plan::Branch;
use seedbed_testbed::replay::SavedRun;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{RunContext, RunResult, RunSpec, Verdict, run_spec};

/// A scenario with three clients, and one fault from 2 s to 4 s.
fn text(workload: &str, fault: &str) -> String {
    format!(
        "name = \"x\"\nbudget.time = \"6s\"\ncluster = {{ nodes = 3, clients = 3 }}\n\
         [[workload]]\nkind = \"{workload}\"\nrate = 150.0\nkeys = 1\ntimeout = \"300ms\"\n\
         [[fault]]\nat = \"2s\"\nfor = \"2s\"\n{fault}\n"
    )
}

fn scenario(workload: &str, fault: &str) -> Scenario {
    Scenario::parse("x.toml", &text(workload, fault), &[]).unwrap_or_else(|error| panic!("{error}"))
}

fn spec(scenario: &Scenario, seed: u64) -> RunSpec {
    scenario.spec(Seed(seed), None).expect("the scenario should yield a spec")
}

fn run(spec: &RunSpec) -> RunResult {
    let mut context = RunContext::default();
    context.keep_history = true;
    let result = run_spec(spec, context);
    assert_eq!(result.report.verdict, Verdict::Ok, "{:#?}", result.report.fired);
    result
}

/// The clients with any event between two times, and those with an answer. The times are milliseconds.
fn activity(result: &RunResult, from: u64, to: u64) -> [Vec<u16>; 2] {
    let (mut active, mut answered) = (BTreeSet::new(), BTreeSet::new());
    for event in result.history.events() {
        if (Time(from * 1_000_000)..Time(to * 1_000_000)).contains(&event.time) {
            active.insert(event.client.0);
            answered
                .extend(matches!(event.kind, EventKind::Return(Outcome::Ok(_))).then_some(event.client.0));
        }
    }
    [active, answered].map(Vec::from_iter)
}

#[test]
fn fault_strikes_the_named_clients_and_no_others() {
    for (fault, active, answered) in [
        ("kind = \"partition\"\ngroups = [[\"c1\"], [\"*\"]]", vec![1, 2, 3], vec![2, 3]),
        ("kind = \"partition\"\ngroups = [[\"@clients\"], [\"*\", \"c2\"]]", vec![1, 2, 3], vec![2]),
        ("kind = \"loss\"\nshare = 1\ntarget = [\"c1\", \"c3\"]", vec![1, 2, 3], vec![2]),
        ("kind = \"pause\"\ntarget = \"c2\"", vec![1, 3], vec![1, 3]),
        ("kind = \"pause\"\ntarget = \"@clients\"", vec![], vec![]),
    ] {
        let result = run(&spec(&scenario("kv", fault), 0));
        assert_eq!(activity(&result, 2_100, 4_000), [active, answered], "{fault}");
        assert_eq!(activity(&result, 4_500, 6_000)[1], [1, 2, 3], "{fault}: the fault should have ended");
    }
}

#[test]
fn paused_lock_holder_keeps_the_others_out() {
    let scenario = scenario("lock", "kind = \"pause\"\ntarget = \"@lock-holder\"");
    let mut blocked = 0;
    for seed in 0..8 {
        let result = run(&spec(&scenario, seed));
        if result.report.fired[0].action.is_none() {
            assert_eq!(result.report.fired[0].what, "nothing: there is no such client now");
            continue;
        }
        let swaps = result.history.events().iter().filter(|event| {
            let swapped = EventKind::Return(Outcome::Ok(contract::kv::Ret::Swapped(true)));
            (Time(2_000_000_000)..Time(4_000_000_000)).contains(&event.time) && event.kind == swapped
        });
        assert_eq!(swaps.count(), 0, "seed {seed}: the lock should not change hands");
        blocked += 1;
    }
    assert!(blocked >= 3, "only {blocked} of 8 runs had a holder");
}

#[test]
fn replays_and_branches_strike_the_same_random_client() {
    let scenario = scenario("kv", "kind = \"pause\"\ntarget = \"@client\"");
    let mut struck = BTreeSet::new();
    for seed in 0..6 {
        let spec = spec(&scenario, seed);
        let fired = run(&spec).report.fired;
        let branch = Branch { at: Time(3_000_000_000), seed: Seed(9), pace: 1.0 };
        assert_eq!(run(&scenario.branch_spec(&spec, &fired, branch)).report.fired[0], fired[0]);
        let text = serde_json::to_string(&SavedRun::record(scenario.source().clone(), spec));
        let saved: SavedRun = serde_json::from_str(&text.expect("a replay serialises")).expect("and parses");
        assert!(saved.is_reproduced_by(&run(&saved.spec).report));
        struck.insert(fired[0].what.clone());
    }
    assert!(struck.len() > 1, "{struck:?}");
}

#[test]
fn impossible_client_faults_are_refused() {
    for (fault, message) in [
        ("kind = \"slow-disk\"\ntarget = \"c1\"", "the fault `slow-disk` cannot strike a client"),
        ("kind = \"pause\"\ntarget = \"c1\"\nclock = \"stops\"", "clock cannot stop"),
        ("kind = \"pause\"\ntarget = \"c4\"", "there is no client c4"),
        ("kind = \"pause\"\ntarget = \"@lock-holder\"", "no client takes a lock"),
        ("kind = \"pause\"\ntarget = \"c1\"\n[machine]\ncores = 2", "are one process"),
        ("kind = \"partition\"\ngroups = [[\"c1\"], [\"c1\", \"*\"]]", "`c1` is in a group already"),
        ("kind = \"partition\"\ngroups = \"isolate-one\"\ntarget = \"c1\"", "must be one node"),
        ("kind = \"clog\"\n[net]\nzones = [[\"c1\"]]", "`c1` names no node"),
    ] {
        let error = Scenario::parse("x.toml", &text("kv", fault), &[]).expect_err(fault).to_string();
        assert!(error.contains(message), "{error}");
    }
    let error = scenario("kv", "kind = \"pause\"\ntarget = \"c1\"").plan(Seed(0), None);
    assert!(error.is_err_and(|error| error.to_string().contains("cannot name clients")));
}
