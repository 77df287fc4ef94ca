//! The template's Raft passes under all kinds of faults, and its planted bugs are found.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::sync::Once;

use seedbed::contract::{Bug, Bugs};
use seedbed::testbed::explore::{Bounds, Exploration, Order, Outcome, Search};
use seedbed::testbed::registry;
use seedbed::testbed::replay::SavedRun;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::{Report, RunContext, RunOptions, Seed, Verdict, run, run_spec};

use crate::templates::short_raft;

const SWARM: &str = include_str!("../templates/short-raft/scenario.toml");

/// One node stays down until the others have compacted the entries that it lacks.
const LAGGING: &str = r#"
name = "short-raft-lagging"
[cluster]
nodes = 3
clients = 30
protocol = "short-raft"
[net]
loss = 0.01
[[workload]]
kind = "kv"
rate = 400.0
[[fault]]
kind = "crash"
at = "1s"
target = "n3"
restart-after = "6s"
[check]
liveness = { after-heal = "1s", operations = 20 }
[budget]
time = "10s"
"#;

fn invite() {
    static INVITED: Once = Once::new();
    INVITED.call_once(|| registry::invite(vec![short_raft::protocol()]));
}

fn reports(text: &str, bug: Option<Bug>, seeds: impl Iterator<Item = u64>) -> impl Iterator<Item = Report> {
    invite();
    let scenario = Scenario::parse("short-raft.toml", text, &[]).expect("the test scenario should parse");
    seeds.map(move |seed| {
        let plan =
            scenario.plan(Seed(seed), bug).expect("building a run plan from the scenario should succeed");
        run(&plan, RunOptions::default()).report
    })
}

#[test]
fn raft_passes_under_random_combinations_of_faults() {
    for report in reports(SWARM, None, 0..60) {
        assert_eq!(report.verdict, Verdict::Ok, "seed {}", report.seed);
    }
}

#[test]
fn lagging_node_catches_up_from_a_snapshot() {
    for report in reports(LAGGING, None, 0..3) {
        assert_eq!(report.verdict, Verdict::Ok, "seed {}", report.seed);
        let installed =
            report.counts().find(|(name, _)| *name == "snapshot-installed").map(|(_, times)| times);
        assert!(installed > Some(0), "seed {}", report.seed);
    }
}

#[test]
fn sweep_finds_the_bug_of_acknowledging_before_the_write_is_durable() {
    // Seed 106 is known to fail. The others are tried only if a change to the run spares it.
    let seeds = (106..300).chain(0..106);
    let found =
        reports(SWARM, Some(Bug::AckBeforeDurable), seeds).find(|report| report.verdict != Verdict::Ok);
    assert!(matches!(found.expect("some seed should expose the bug").verdict, Verdict::Violation(_)));
}

#[test]
fn user_defined_bug_can_be_planted_by_name_detected_and_replayed() {
    invite();
    let bug: Bug = "leader-commits-alone".parse().expect("the template should declare its bug");
    assert!(matches!(bug, Bug::Declared(_)), "{bug} should not be a built-in bug");
    let scenario = Scenario::parse("short-raft.toml", SWARM, &[]).expect("the test scenario should parse");
    let spec =
        |seed, bug| scenario.spec(Seed(seed), bug).expect("building a run from the scenario should succeed");
    let report = |spec| run_spec(&spec, RunContext::default()).report;
    let seed = (0..20)
        .find(|seed| matches!(report(spec(*seed, Some(bug))).verdict, Verdict::Violation(_)))
        .expect("some seed should expose the bug");
    assert_eq!(report(spec(seed, None)).verdict, Verdict::Ok, "seed {seed} should pass without the bug");

    let saved = SavedRun::record(scenario.source().clone(), spec(seed, Some(bug)));
    let file = std::env::temp_dir().join(format!("seedbed-declared-bug-{}.json", std::process::id()));
    saved.save(&file).expect("saving the replay should succeed");
    let loaded = SavedRun::load(&file).expect("the saved replay should load");
    std::fs::remove_file(&file).expect("removing the replay should succeed");
    assert_eq!(loaded.spec.bugs, Bugs(Some(bug)));
    assert!(saved.is_reproduced_by(&report(loaded.spec)), "the loaded replay should fail in the same way");
}

fn explore(epochs: u64, writes: u8, bug: Option<Bug>) -> Outcome {
    invite();
    let bounds = Bounds { epochs: Some(epochs), writes, ..Bounds::default() };
    let exploration = Exploration {
        protocol: "short-raft".to_owned(),
        options: serde_json::json!({}),
        bugs: Bugs(bug),
        bounds,
    };
    let ready = registry::explore(&exploration).unwrap_or_else(|error| panic!("{error}"));
    ready.search(Search { order: Order::Breadth, threads: 1 }).finish()
}

#[test]
fn model_checker_finds_a_violation_only_when_the_bug_is_planted() {
    let sound = explore(1, 0, None);
    assert!(sound.complete && sound.found.is_none());
    assert!(explore(2, 1, Some(Bug::AckBeforeDurable)).found.is_some());
}
