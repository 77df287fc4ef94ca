//! Scenarios whose nodes and clients share a machine.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::time::Duration;

use seedbed_testbed::plan::EnginePlan;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::shrink::{Effort, InTurn, shrink};
use seedbed_testbed::{Bug, RunOptions, Seed, Verdict, run};

use crate::swarms::swarm;

const MACHINE: &str = "machine={ cores = { min = 1, max = 3 }, wake-up = { exponential = '50us' }, slowdown = 2, \
    per-switch = '21us', per-packet = '9us', per-entry = '6us', per-flush = '90us', \
    per-file-kib = '2us', per-flushed-kib = '1us' }";

#[test]
fn machine_settings_of_a_scenario_are_copied_into_the_plan() {
    let plan = swarm("raft", &[MACHINE, "engine.journal=4KiB"])
        .plan(Seed(0), None)
        .expect("the scenario should yield a plan");
    let it = plan.machine().expect("the plan should include the `[machine]` settings");
    let costs =
        [it.per_switch, it.per_packet, it.per_entry, it.per_flush, it.per_file_kib, it.per_flushed_kib];
    assert_eq!(costs, [21, 9, 6, 90, 2, 1].map(Duration::from_micros));
    assert_eq!((it.slowdown, it.wake_up.to_string().as_str()), (2.0, "exponential, mean 50µs"));
    assert!(plan.engine_alone().ends_with(" journal=4096"), "{}", plan.engine_alone());
    let coreless = plan.engine.replace(&format!("\"cores\":{}", it.cores), "\"cores\":0");
    assert_eq!(EnginePlan::parse(&coreless), None, "a machine with zero cores should fail to parse");
}

#[test]
fn protocols_survive_random_faults_when_all_nodes_share_one_machine() {
    for (seed, protocol) in (0..10).zip(["raft", "multi-paxos", "zab", "vr", "percolator"].iter().cycle()) {
        let plan =
            swarm(protocol, &[MACHINE]).plan(Seed(seed), None).expect("the scenario should yield a plan");
        let [first, again] = [0, 1].map(|_| run(&plan, RunOptions::default()).report);
        assert_eq!((first.verdict, first.digest), (Verdict::Ok, again.digest), "{protocol}, seed {seed}");
    }
}

#[test]
fn cpu_cost_of_writing_entries_and_allocating_segments_lowers_throughput() {
    let answered = |set: &[&str]| {
        let text = "name = 'x'\ncluster.nodes = 3\ndisk.profile = 'ideal'\nworkload = [{ rate = 5000.0, mix.put = 1 }]\nbudget.time = '2s'";
        let set = Vec::from_iter(set.iter().map(ToString::to_string));
        let plan = Scenario::parse("x.toml", text, &set)
            .and_then(|it| it.plan(Seed(0), None))
            .expect("the scenario should yield a plan");
        run(&plan, RunOptions::default()).report.operations.answered
    };
    let on = |cores| answered(&[&format!("machine={{ cores = {cores}, per-entry = '2ms' }}")]);
    let (one, three) = (on(1), on(3));
    // Each write takes 2 ms of CPU on each of three nodes, 6 ms in total. In 2 s, one shared core can serve at most 333
    // writes, and three cores at most 1000.
    assert!(
        (250..333).contains(&one) && (334..1000).contains(&three),
        "expected 250..333 writes on one core and 334..1000 on three, got {one} and {three}"
    );
    let with = |journal| answered(&["machine.per-file-kib=20us", &format!("engine.journal={journal}")]);
    assert!(
        with("64MiB") < with("64KiB") / 2,
        "allocating a 64MiB segment takes 1.3 s, which should halve the throughput"
    );
}

#[test]
fn shrinking_removes_machine_settings_that_the_failure_does_not_need() {
    let scenario = swarm("raft", &[MACHINE]);
    let mut plans = (0..20).map(|seed| {
        scenario.plan(Seed(seed), Some(Bug::ExpectedNotCompared)).expect("the scenario should yield a plan")
    });
    let plan =
        plans.find(|plan| matches!(run(plan, RunOptions::default()).report.verdict, Verdict::Violation(_)));
    let shrunk = shrink(&plan.expect("one of the seeds should fail"), Effort::default(), &InTurn, |_| true)
        .expect("the plan should fail");
    assert_eq!(shrunk.plan.machine(), None);
    assert!(shrunk.runs < 20_000, "a failure without faults should need few draws, but took {}", shrunk.runs);
}

#[test]
fn out_of_range_machine_settings_are_rejected() {
    for (given, said) in [
        ("machine.cores = 0", "x.toml:2:17: a machine has at least one core"),
        ("machine.per-entry = '2s'", "x.toml:2:21: a machine's cost is at most 1s"),
        ("machine.slowdown = 0.5", "x.toml:2:20: a slowdown is from 1 to 100"),
        ("machine.wake-up = { uniform = { min = '2ms', max = '1ms' } }", "`min` is above `max`"),
        ("engine.journal = '512B'", "x.toml:2:18: a journal's segment has 1KiB to 64MiB"),
    ] {
        let error = Scenario::parse("x.toml", &format!("name = 'x'\n{given}"), &[]).expect_err(given);
        assert!(error.to_string().contains(said), "{error}");
    }
}
