//! Raft in a few lines, on the small trait, holds where everything breaks; what is planted in it shows.

#[path = "../templates/short-raft/src/raft.rs"]
mod raft;

use std::sync::Once;

use seedbed::contract::{Bug, Bugs};
use seedbed::host::small::Adapted;
use seedbed::testbed::explore::{Bounds, Exploration, Order, Outcome, Search};
use seedbed::testbed::registry;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::{Report, RunOptions, Seed, Verdict, run};

const SWARM: &str = include_str!("../templates/short-raft/scenario.toml");

/// One node is down while the others go on, and forget what it lacks.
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
    INVITED.call_once(|| {
        registry::invite(vec![registry::protocol::<Adapted<raft::Raft>>("Raft in a few lines")])
    });
}

fn reports(text: &str, bug: Option<Bug>, seeds: u64) -> impl Iterator<Item = Report> {
    invite();
    let scenario = Scenario::parse("short-raft.toml", text, &[]).expect("the scenario is well formed");
    (0..seeds).map(move |seed| {
        let plan = scenario.plan(Seed(seed), bug).expect("it can be planned");
        run(&plan, RunOptions::default()).report
    })
}

#[test]
fn it_holds_under_a_swarm_of_faults() {
    for report in reports(SWARM, None, 60) {
        assert_eq!(report.verdict, Verdict::Ok, "seed {}", report.seed);
    }
}

#[test]
fn a_node_that_lags_behind_catches_up_by_a_snapshot() {
    for report in reports(LAGGING, None, 3) {
        assert_eq!(report.verdict, Verdict::Ok, "seed {}", report.seed);
        let installed =
            report.counts().find(|(name, _)| *name == "snapshot-installed").map(|(_, times)| times);
        assert!(installed > Some(0), "seed {}", report.seed);
    }
}

#[test]
fn an_acknowledgement_that_is_not_durable_is_found() {
    let found = reports(SWARM, Some(Bug::AckBeforeDurable), 300).find(|report| report.verdict != Verdict::Ok);
    assert!(matches!(found.expect("some seed shows it").verdict, Verdict::Violation(_)));
}

fn explore(epochs: u64, writes: u8, bug: Option<Bug>) -> Outcome {
    invite();
    let bounds = Bounds { epochs: Some(epochs), writes, ..Bounds::default() };
    let exploration = Exploration {
        protocol: "short-raft".to_owned(),
        options: Default::default(),
        bugs: Bugs(bug),
        bounds,
    };
    let ready = registry::explore(&exploration).unwrap_or_else(|error| panic!("{error}"));
    ready.search(Search { order: Order::Breadth, threads: 1 }).finish()
}

#[test]
fn it_can_be_explored() {
    let sound = explore(1, 0, None);
    assert!(sound.complete && sound.found.is_none());
    assert!(explore(2, 1, Some(Bug::AckBeforeDurable)).found.is_some());
}
