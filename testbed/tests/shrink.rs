//! Shrinking keeps the failure, and gives the same result on any number of threads.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use seedbed_testbed::plan::{Core, Liveness, Plan};
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::shrink::{Effort, InTurn, Shrunk, Workers, shrink};
use seedbed_testbed::{Bug, Bugs, RunOptions, Seed, Verdict, run};

/// A plan of a scenario that a planted bug breaks.
fn failing(scenario: &str, seed: u64, bug: Bug) -> Plan {
    let file = format!("../scenarios/{scenario}.toml");
    let scenario = Scenario::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join(file), &[]);
    scenario
        .expect("the scenario should parse")
        .plan(Seed(seed), Some(bug))
        .expect("the scenario should yield a plan")
}

/// No check runs the ignored test, so a fixed seed there would go stale unnoticed.
fn first_failing(scenario: &str, bug: Bug) -> Plan {
    let fails =
        |plan: &Plan| matches!(run(plan, RunOptions::default()).report.verdict, Verdict::Violation(_));
    (0..2000).map(|seed| failing(scenario, seed, bug)).find(fails).expect("some seed should show the bug")
}

fn stale_read() -> Plan {
    failing("kv/one-partition", 16, Bug::ReadWithoutQuorum)
}

fn stale_append() -> Plan {
    failing("raft/reordering", 0, Bug::StaleAppendTruncates)
}

fn signature(verdict: &Verdict) -> &str {
    match verdict {
        Verdict::Violation(finding) => &finding.signature,
        Verdict::Ok | Verdict::Inconclusive { .. } => panic!("expected a violation, got {verdict}"),
    }
}

/// Two threads that take jobs as they can.
pub(crate) struct TwoThreadPool;

impl Workers for TwoThreadPool {
    fn until(&self, jobs: usize, job: &(dyn Fn(usize) -> bool + Sync)) {
        let (next, done) = (AtomicUsize::new(0), AtomicBool::new(false));
        let work = || {
            while !done.load(Ordering::Relaxed) {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= jobs || job(number) {
                    done.store(true, Ordering::Relaxed);
                }
            }
        };
        thread::scope(|scope| {
            scope.spawn(work);
            work();
        });
    }
}

fn shrunk(plan: &Plan, effort: Effort, workers: &dyn Workers) -> Shrunk {
    let verdict = run(plan, RunOptions::default()).report.verdict;
    let shrunk = shrink(plan, effort, workers, |_| true).expect("the plan should fail");
    assert_eq!(signature(&shrunk.report.verdict), signature(&verdict));
    let again = run(&shrunk.plan, RunOptions::default()).report;
    assert_eq!(again.digest, shrunk.report.digest, "rerunning the shrunk plan should give the same digest");
    let text = serde_json::to_string(&shrunk.plan).expect("a plan should serialise");
    assert_eq!(serde_json::from_str::<Plan>(&text).expect("the serialised plan should parse"), shrunk.plan);
    let right = run(&Plan { bugs: Bugs::NONE, ..shrunk.plan.clone() }, RunOptions::default()).report;
    assert_eq!(right.verdict, Verdict::Ok, "the shrunk plan should pass without the bug");
    shrunk
}

fn assert_small(shrunk: &Shrunk) {
    assert!(shrunk.after.faults <= 3, "{:?}", shrunk.after);
    assert!(shrunk.after.operations <= 10, "{:?}", shrunk.after);
}

#[test]
fn shrunk_plan_is_small_and_independent_of_thread_count() {
    let part = Effort { runs: 120, ..Effort::default() };
    for (plan, effort) in [(stale_append(), Effort::default()), (stale_read(), part)] {
        let (one, two) = (shrunk(&plan, effort, &InTurn), shrunk(&plan, effort, &TwoThreadPool));
        if effort == Effort::default() {
            assert_small(&one);
        }
        assert_eq!(one.plan, two.plan);
        assert_eq!((one.runs, one.after), (two.runs, two.after));
    }
}

/// Once the bug is fixed, the shrunk run goes on to its end. Its few operations must not fail it there.
#[test]
fn safety_failure_shrinks_even_if_the_liveness_check_cannot_pass() {
    let mut plan = stale_append();
    plan.checks.liveness =
        Some(Liveness { after_heal: Duration::from_secs(1), operations: u64::MAX, core: Core::All });
    shrunk(&plan, Effort { runs: 20, ..Effort::default() }, &InTurn);
}

/// A run with few operations fails the row's other expectations even without the bug, so shrinking must drop them.
#[test]
fn unrelated_expectations_do_not_block_shrinking() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/course/kvsrv.toml");
    let row = Scenario::load_row(&file, &[], Some("lock-one-client-reliable"))
        .expect("the scenario's `lock-one-client-reliable` row should load");
    let plan = row.plan(Seed(0), Some(Bug::AbsentNeverExpected)).expect("the scenario should yield a plan");
    assert!(plan.expectations.iter().any(|expected| expected.that.subject() == "locks-taken"));
    assert_small(&shrunk(&plan, Effort { runs: 500, ..Effort::default() }, &InTurn));
}

#[test]
#[ignore = "takes minutes: shrinks with the full default effort"]
fn failures_caused_by_planted_bugs_shrink_to_small_plans() {
    let found = [
        first_failing("raft/reordering", Bug::AckBeforeFsync),
        first_failing("raft/vote-contention", Bug::VoteNotDurable),
        stale_read(),
        stale_append(),
    ];
    for plan in found {
        assert_small(&shrunk(&plan, Effort::default(), &TwoThreadPool));
    }
}

#[test]
fn interrupted_shrinker_returns_the_best_plan_so_far() {
    let plan = stale_read();
    let verdict = run(&plan, RunOptions::default()).report.verdict;
    let shrunk = shrink(&plan, Effort::default(), &InTurn, |progress| progress.runs < 5)
        .expect("the plan should fail");
    assert!(shrunk.cut_short);
    assert!(shrunk.runs <= 100);
    assert_eq!(signature(&shrunk.report.verdict), signature(&verdict));
}

/// Any plan without operations fails the liveness check, so shrinking must keep the workload.
#[test]
fn shrinking_a_liveness_failure_keeps_the_workload_and_run_length() {
    let mut plan = Plan { bugs: Bugs::NONE, ..stale_read() };
    let after_heal = std::time::Duration::from_secs(1);
    (plan.quiet_from.0, plan.until.0) = (2_500_000_000, 3_500_000_000);
    plan.checks.liveness = Some(Liveness { after_heal, operations: 1_000_000, core: Core::All });
    let effort = Effort { runs: 60, ..Effort::default() };
    let shrunk = shrink(&plan, effort, &InTurn, |_| true).expect("the plan should fail");
    assert_eq!(signature(&shrunk.report.verdict), "liveness");
    assert_eq!((shrunk.plan.until, shrunk.plan.quiet_from), (plan.until, plan.quiet_from));
    assert_eq!((&shrunk.plan.workloads, &shrunk.plan.only), (&plan.workloads, &None));
    assert_eq!(shrunk.plan.world.clients, plan.world.clients);
    assert!(
        shrunk.plan.faults.is_empty(),
        "shrinking should remove all faults, because liveness fails without them"
    );
}

#[test]
fn shrinking_a_passing_plan_is_an_error() {
    let plan = Plan { bugs: Bugs::NONE, ..stale_read() };
    let refused = shrink(&plan, Effort::default(), &InTurn, |_| true)
        .err()
        .expect("shrinking a passing plan should fail");
    assert_eq!(refused.verdict, Verdict::Ok);
}
