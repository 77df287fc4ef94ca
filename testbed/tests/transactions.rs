//! Transactions over shards: runs are functions of their plans, every planted bug shows, and what the isolation
//! levels allow is seen to happen.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::path::Path;

use contract::ClientId;
use seedbed_testbed::checker::formats::jsonl;
use seedbed_testbed::checker::isolation::{Level, lists};
use seedbed_testbed::plan::Plan;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{Bug, Bugs, NotRecorded, Recorded, Report, RunOptions, Seed, Verdict, run};

const SWARM: &str = "../testbed/tests/transactions.toml";
const COURSE: &str = "course/percolator.toml";

fn scenario(file: &str, row: Option<&str>) -> Scenario {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(file);
    Scenario::load_row(&path, &[], row).unwrap_or_else(|error| panic!("{error}"))
}

fn report(plan: &Plan) -> Report {
    run(plan, RunOptions::default()).report
}

#[test]
fn plan_gives_the_same_run_after_a_json_round_trip() {
    for row in ["raft-lsm", "zab-btree", "solo-lsm"] {
        let scenario = scenario(SWARM, Some(row));
        let plan = scenario.plan(Seed(3), None).expect("the scenario should yield a plan");
        let text = serde_json::to_string(&plan).expect("a plan should serialise");
        let read: Plan = serde_json::from_str(&text).expect("the serialised plan should parse");
        assert_eq!(read, plan);
        assert_eq!(report(&read).digest, report(&plan).digest, "{row}");
        let other = scenario.plan(Seed(4), None).expect("the scenario should yield a plan");
        assert_ne!(
            report(&other).digest,
            report(&plan).digest,
            "{row}: different seeds should give different digests"
        );
    }
}

/// A transaction's request counts as in flight at the group that it was sent to, like a key-value operation.
#[test]
fn report_counts_leader_changes_that_happen_during_a_transaction_write() {
    let plan = scenario("percolator/quickstart.toml", None)
        .plan(Seed(0), None)
        .expect("the scenario should yield a plan");
    let Report { seen, transactions, .. } = report(&plan);
    let with_write = seen.leader_changes_with_write_in_flight;
    assert!(0 < with_write && with_write < seen.leader_changes, "{with_write} of {}", seen.leader_changes);
    let counts = transactions.expect("the report should have transaction counts");
    assert!(
        counts.requests > 2 * counts.committed,
        "each commit should take more than two requests: {counts:?}"
    );
}

/// A region's keys are unavailable while it moves, so an interrupted move must finish soon after the faults end.
#[test]
fn interrupted_region_move_finishes_after_faults_end() {
    let scenario = scenario(SWARM, Some("multi-paxos-lsm"));
    let plan = scenario.plan(Seed(500_083), None).expect("the scenario should yield a plan");
    assert_eq!(report(&plan).verdict, Verdict::Ok);
}

/// Shrinking may remove any operations, including all of one client or all of the run.
#[test]
fn run_restricted_to_a_list_of_operations_invokes_exactly_those() {
    let scenario = scenario(SWARM, Some("raft-lsm"));
    let whole = scenario.plan(Seed(3), None).expect("the scenario should yield a plan");
    let invoked = run(&whole, RunOptions::default()).invoked;
    let kept = |only: &[(ClientId, u64)]| {
        let mut plan = Plan { only: Some(only.to_vec()), ..whole.clone() };
        plan.checks.liveness = None;
        let mut invoked = run(&plan, RunOptions::default()).invoked;
        invoked.sort_unstable();
        invoked
    };
    assert_eq!(kept(&[]), []);
    let mut some: Vec<_> =
        invoked.iter().copied().filter(|(client, at)| client.0 < 3 && at % 5 == 1).collect();
    some.sort_unstable();
    assert!(some.len() > 5);
    assert_eq!(kept(&some), some);
}

/// A bug, the scenario, its row and seed that trigger it, and the expected signature.
const PLANTED: [(Bug, &str, Option<&str>, u64, &str); 14] = [
    (Bug::LatePrewriteAccepted, SWARM, Some("raft-lsm"), 9, "primary-forgotten"),
    (Bug::RollbackCollapsed, COURSE, Some("commit-primary-failure"), 12, "isolation/G0"),
    (Bug::TimestampFallsBack, SWARM, Some("raft-lsm"), 18, "timestamps"),
    (Bug::ReadSkipsLock, SWARM, Some("raft-lsm"), 0, "bank"),
    (Bug::EpochNotChecked, SWARM, Some("raft-lsm"), 1, "bank"),
    (Bug::OldOwnerWrites, SWARM, Some("raft-lsm"), 4, "bank"),
    (Bug::MaxTsNotReplicated, "percolator/readers.toml", None, 26, "isolation/incompatible order"),
    (Bug::SafepointOfNow, "percolator/upkeep.toml", Some("raft"), 107, "bank"),
    (Bug::LeadersNotBalanced, "percolator/upkeep.toml", Some("raft"), 0, "expect/leaders-are-even"),
    (Bug::CollectedBeforeResolved, "percolator/garbage.toml", None, 3, "isolation/G0"),
    (Bug::CommitWithoutLock, SWARM, Some("raft-lsm"), 9, "isolation/G-single"),
    (Bug::ConflictIgnored, SWARM, Some("raft-lsm"), 0, "bank"),
    (Bug::SecondaryBeforePrimary, SWARM, Some("raft-lsm"), 9, "isolation/dirty update"),
    (Bug::CommitBelowRead, SWARM, Some("raft-lsm"), 6, "bank"),
];

#[test]
fn each_planted_transaction_bug_causes_its_expected_violation() {
    for (bug, file, row, seed, signature) in PLANTED {
        let mut plan =
            scenario(file, row).plan(Seed(seed), Some(bug)).expect("the scenario should yield a plan");
        // This test expects the violation that clients see. For some bugs the `states-equal` monitor would fail the run
        // first, so disable it.
        let mut for_clients = plan.clone();
        for_clients.checks.monitors.retain(|monitor| monitor != "states-equal");
        match report(&for_clients).verdict {
            Verdict::Violation(finding) => assert_eq!(finding.signature, signature, "{bug}"),
            other => panic!("{bug} should cause a violation with seed {seed}, got {other}"),
        }
        assert!(
            matches!(report(&plan).verdict, Verdict::Violation(_)),
            "{bug} should also cause a violation with all monitors enabled"
        );
        plan.bugs = Bugs::NONE;
        assert_eq!(report(&plan).verdict, Verdict::Ok, "{file} with seed {seed} should pass without {bug}");
    }
}

/// An exported history is the one that the run checked, so checking it again from a file gives the same result.
#[test]
fn checking_an_exported_history_finds_the_same_anomaly_as_the_run() {
    let violation = |bug, file, row, seed| {
        let plan = scenario(file, row).plan(Seed(seed), Some(bug));
        let plan = plan.expect("the scenario should yield a plan");
        let run = run(&plan, RunOptions::default());
        let recording = run.recording(plan.recorded().expect("the workload should record list appends"));
        let again = jsonl::read(&jsonl::write(&recording)).expect("the exported history should parse");
        let judged = again.judge_transactions::<lists::Action>().expect("the history should be well formed");
        let anomaly = judged
            .report
            .first_against(Level::StrongSnapshotIsolation)
            .expect("the history should have an anomaly");
        let Verdict::Violation(finding) = run.report.verdict else {
            panic!("the run should fail with the bug")
        };
        assert_eq!(finding.signature, format!("isolation/{}", anomaly.kind));
        assert_eq!(
            finding.evidence[0],
            anomaly.sentence.split("; ").next().expect("split yields at least one part")
        );
    };
    violation(Bug::RollbackCollapsed, COURSE, Some("commit-primary-failure"), 12);
    violation(Bug::CommitBelowRead, SWARM, Some("raft-lsm"), 25);
}

#[test]
fn workloads_determine_which_kind_of_history_is_recorded() {
    let recorded = |kinds: &[&str]| {
        let workload = |kind| format!("[[workload]]\nkind = \"{kind}\"\nkeys = 4\n");
        let workloads: String = kinds.iter().map(workload).collect();
        let text = format!("name = \"x\"\n[transactions]\n{workloads}");
        let scenario = Scenario::parse("x.toml", &text, &[]).expect("the scenario should parse");
        scenario.plan(Seed(0), None).expect("the scenario should yield a plan").recorded()
    };
    assert_eq!(recorded(&["bank", "long-fork", "list-append"]), Ok(Recorded::Lists));
    assert_eq!(recorded(&["rw-register", "timestamps"]), Ok(Recorded::Registers));
    assert_eq!(recorded(&["bank", "timestamps"]), Err(NotRecorded::Nothing));
    assert_eq!(recorded(&["write-skew", "rw-register"]), Err(NotRecorded::TwoKinds));
}

#[test]
fn write_skew_occurs_only_under_snapshot_isolation() {
    let skews = |row| {
        let scenario = scenario("percolator/write-skew.toml", Some(row));
        let of_seed = |seed| {
            let report = report(&scenario.plan(Seed(seed), None).expect("the scenario should yield a plan"));
            assert_eq!(report.verdict, Verdict::Ok, "{row}, seed {seed}");
            report.transactions.expect("the report should have transaction counts").write_skews
        };
        (0..5).map(of_seed).sum::<u64>()
    };
    assert!(skews("snapshot") > 0 && skews("snapshot-pessimistic") > 0);
    for row in ["serializable", "serializable-pessimistic", "serializable-async-commit"] {
        assert_eq!(skews(row), 0, "{row}");
    }
}
