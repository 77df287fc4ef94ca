//! Each fault kind has a scenario of its own. With the planted bug, the recorded seed fails, but only if the fault is
//! injected. (`cargo xtask matrix` runs many seeds.)

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::fs;
use std::path::PathBuf;

use seedbed_testbed::plan::{KINDS, Kind, Limits, Plan};
use seedbed_testbed::report::Report;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{Bugs, RunOptions, Seed, Verdict, run};

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../scenarios/faults")
}

/// For each kind, the plan of the recorded seed, without and with the planted bug.
fn rows() -> Vec<(&'static str, Kind, Plan, Plan)> {
    let text = fs::read_to_string(folder().join("matrix.tsv")).expect("matrix.tsv should be readable");
    let row = |line: &str| {
        let fields: Vec<&str> = line.split('\t').collect();
        let [kind, planted, seed] = fields[..] else { panic!("`{line}` should have three fields") };
        let info =
            KINDS.iter().find(|info| info.name == kind).expect("matrix.tsv should name a known fault kind");
        let scenario = Scenario::load(&folder().join(format!("{kind}.toml")), &[]);
        let scenario = scenario.unwrap_or_else(|error| panic!("{error}"));
        let plan = scenario
            .plan(Seed(seed.parse().expect("the seed should be a number")), None)
            .expect("the scenario should yield a plan");
        let mut with = plan.clone();
        match planted {
            "any" => with.limits = Limits::Any,
            bug => with.bugs = Bugs(Some(bug.parse().expect("the table should name a known bug"))),
        }
        (info.name, info.kind, plan, with)
    };
    text.lines().skip(1).map(row).collect()
}

/// Whether a kind's scenario may also restart nodes. Disk damage is read only after a restart, and clock drift matters
/// only after a leader change.
fn may_need_a_restart(kind: Kind) -> bool {
    kind == Kind::ClockDrift || kind.takes_durable(&Default::default()) || kind.troubles_disk()
}

fn report(plan: &Plan) -> Report {
    run(plan, RunOptions::default()).report
}

#[test]
fn every_fault_kind_fires_in_its_own_scenario() {
    let rows = rows();
    let faults = || KINDS.iter().filter(|info| info.kind.is_of_world());
    for info in faults() {
        assert_eq!(rows.iter().filter(|row| row.1 == info.kind).count(), 1, "{}", info.name);
    }
    assert_eq!(rows.len(), faults().count());
    for (name, kind, plan, _) in rows {
        for fault in &plan.faults {
            let restarts = matches!(fault.action.kind, Kind::Crash | Kind::Kill) && may_need_a_restart(kind);
            assert!(
                fault.action.kind == kind || restarts,
                "scenario {name} should not contain a fault of the unrelated kind {}",
                fault.action.kind
            );
        }
        let net = &plan.world.net;
        assert_eq!((net.loss, net.duplicate, net.corrupt, net.reorder), (0.0, 0.0, 0.0, 0.0), "{name}");
        let report = report(&plan);
        assert_eq!(report.verdict, Verdict::Ok, "{name}: {:#?}", report.fired);
        let struck =
            |fired: &&seedbed_testbed::report::Fired| fired.action.as_ref().is_some_and(|a| a.kind == kind);
        assert!(
            report.fired.iter().any(|fired| struck(&fired)),
            "the {name} fault should fire at least once: {:#?}",
            report.fired
        );
    }
}

#[test]
fn planted_bug_stays_hidden_without_the_fault_kind_that_triggers_it() {
    for (name, kind, _, mut planted) in rows() {
        let bitten = report(&planted);
        assert!(matches!(bitten.verdict, Verdict::Violation(_)), "{name}: {}", bitten.verdict);
        planted.faults.retain(|fault| fault.action.kind != kind);
        let spared = report(&planted);
        assert_eq!(spared.verdict, Verdict::Ok, "{name}: {:#?}", spared.fired);
    }
}
