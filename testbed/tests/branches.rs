//! Branches, and the two searches that use them.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use contract::Time;
use runner::coverage::{self, Interest, Nearness};
use seedbed_testbed::explain::{Resolution, explain};
use seedbed_testbed::hunt::Hunt;
use seedbed_testbed::plan::{Branch, Kind, Plan, Trigger};
use seedbed_testbed::shrink::{Effort, InTurn, shrink};
use seedbed_testbed::{Bug, Report, RunContext, RunOptions, RunSpec, Seed, Verdict, run, run_spec};

use crate::replays::replay;
use crate::swarms::swarm;

const SECOND: u64 = 1_000_000_000;

/// The messages and disk requests of a run, before a whole second and from then on.
fn traffic(spec: &RunSpec, second: u64) -> (Vec<String>, Vec<String>, Report) {
    let lines = Rc::<RefCell<Vec<String>>>::default();
    let kept = Rc::clone(&lines);
    let keep = move |line: &str| {
        kept.borrow_mut()
            .extend((line.contains("s deliver ") || line.contains("s disk ")).then(|| line.to_owned()))
    };
    let report = run_spec(spec, RunContext::tracing(Some(Box::new(keep)))).report;
    let is_before = |line: &String| {
        line.split('.')
            .next()
            .and_then(|it| it.parse::<u64>().ok())
            .expect("a trace line should start with a time")
            < second
    };
    let (before, after) = lines.take().into_iter().partition(is_before);
    (before, after, report)
}

#[test]
fn branching_a_run_changes_only_events_after_the_branch_point() {
    for (seed, protocol) in (0..8).zip(["raft", "zab", "vr", "percolator"].iter().cycle()) {
        let scenario = swarm(protocol, &[]);
        let mut spec = scenario.spec(Seed(seed), None).expect("the scenario should yield a run");
        // Branch twice: at 2 s, and then branch the resulting run again at 3 s.
        for (second, pace) in [(2, 0.2), (3, 1.0)] {
            let (past, future, report) = traffic(&spec, second);
            spec = scenario.branch_spec(
                &spec,
                &report.fired,
                Branch { at: Time(second * SECOND), seed: Seed(second), pace },
            );
            let (same, other, _) = traffic(&spec, second);
            assert!(
                !past.is_empty() && past == same,
                "{protocol}, seed {seed}: branching at {second} s should not change earlier events"
            );
            assert!(future != other, "{protocol}, seed {seed}: branching should change later events");
        }
        assert_eq!(spec.branches().count(), 2);
    }
}

#[test]
fn branching_a_run_reseeds_the_network_and_disks() {
    let scenario = swarm("raft", &["swarm.on=0"]);
    let idle = Plan {
        only: Some(Vec::new()),
        ..scenario.plan(Seed(0), None).expect("the scenario should yield a plan")
    };
    let future = |seed| {
        let plan = scenario.branch(&idle, &[], Branch { at: Time(SECOND), seed: Seed(seed), pace: 1.0 });
        traffic(&RunSpec::from(&plan), 1).1
    };
    assert!(future(1) == future(1) && future(1) != future(2));
}

#[test]
fn branch_lowers_the_request_rate_only_until_faults_end() {
    let scenario = swarm("raft", &["swarm.on=0"]);
    let plan = scenario.plan(Seed(0), None).expect("the scenario should yield a plan");
    let plan = scenario.branch(&plan, &[], Branch { at: Time::ZERO, seed: Seed(1), pace: 0.1 });
    let (all, quiet) = (plan.arrivals_after(Time::ZERO).len(), plan.arrivals_after(plan.quiet_from).len());
    assert!(
        (60..120).contains(&(all - quiet)) && (520..680).contains(&quiet),
        "expected about 90 operations, then 600 after faults end; got {all} in total, {quiet} after"
    );
}

/// Hunts, and calls `inspect` with each plan and its verdict until it returns `true`.
fn hunt(mut hunt: Hunt<'_>, trials: u64, mut inspect: impl FnMut(&Plan, &Verdict) -> bool) -> Option<Plan> {
    while hunt.round().start < trials {
        let round: Vec<_> = hunt
            .round()
            .map(|number| hunt.run(number, &mut || None).expect("the trial should run"))
            .collect();
        let mut plans = hunt
            .round()
            .map(|number| hunt.plan(number).expect("the scenario should yield a plan"))
            .zip(&round);
        if let Some((plan, _)) = plans.find(|(plan, trial)| inspect(plan, &trial.verdict)) {
            return Some(plan);
        }
        hunt.learn(round);
    }
    None
}

#[test]
fn guided_search_obeys_configured_fault_kinds_durations_and_overlap() {
    let scenario = swarm(
        "raft",
        &[
            r#"swarm.kinds=["kill", "loss"]"#,
            r#"swarm.for={ min = "100ms", max = "400ms" }"#,
            "swarm.at-once=1",
            "swarm.more-kinds=[]",
            "fault=[]",
        ],
    );
    let (mut deepest, mut faults) = (0, 0);
    hunt(Hunt::new(&scenario, None, Seed(0)), 96, |plan, verdict| {
        assert_eq!(*verdict, Verdict::Ok);
        deepest = deepest.max(plan.branches().count());
        let Some(branch) = plan.branches().next_back() else { return false };
        let mut free = branch.at;
        let future = plan.faults.iter().skip_while(|fault| fault.branch() != Some(branch)).skip(1);
        for fault in future.filter(|fault| !matches!(fault.trigger, Trigger::Nth(_))) {
            let lasts = fault.action.lasts.as_ref().expect("kill and loss faults should have a duration");
            assert!([Kind::Kill, Kind::Loss].contains(&fault.action.kind), "{fault:?}");
            assert!(
                Duration::from_millis(100) <= lasts.min() && lasts.max() <= Duration::from_millis(400),
                "{fault:?}"
            );
            if let Trigger::At(at) = fault.trigger {
                assert!(free <= at, "{fault:?} should start after the previous fault ends");
                (free, faults) = (at + lasts.max(), faults + 1);
            }
        }
        false
    });
    assert!(
        deepest >= 2 && faults > 100,
        "expected a run with 2 or more branches and over 100 faults in total, got {deepest} and {faults}"
    );
}

#[test]
fn failure_found_by_guided_search_needs_the_planted_bug_and_can_be_shrunk() {
    let scenario = swarm("abd", &[]);
    let fails = |plan: &Plan, verdict: &Verdict| {
        matches!(verdict, Verdict::Violation(_)) && plan.branches().count() > 1
    };
    let plan = hunt(Hunt::new(&scenario, Some(Bug::TagNotDurable), Seed(0)), 3000, fails)
        .expect("the hunt should find the planted bug");
    assert_eq!(
        run(&Plan { bugs: Default::default(), ..plan.clone() }, RunOptions::default()).report.verdict,
        Verdict::Ok
    );
    let shrunk = shrink(&plan, Effort { runs: 300, ..Effort::default() }, &InTurn, |_| true)
        .expect("the plan should fail");
    assert!(shrunk.after.faults < shrunk.before.faults && shrunk.after.time < shrunk.before.time);
}

/// The states of a run that are near a failure in this way.
fn near_misses(plan: &Plan, nearness: Nearness) -> usize {
    let interest = Interest { within: Time::ZERO..Time::FAR, enough: Time::FAR };
    let (_, visits) = coverage::collect(interest, || run(plan, RunOptions::default()));
    visits.iter().filter(|visit| visit.nearness == nearness).count()
}

#[test]
fn only_runs_with_a_planted_bug_reach_states_rated_closest_to_failure() {
    for bug in ["vote-not-durable", "promise-forgotten", "old-term-committed", "diff-not-logged"] {
        let plan = replay(bug).plan;
        assert_ne!(near_misses(&plan, Nearness::Alarming), 0, "{bug}");
        let correct = Plan { bugs: Default::default(), ..plan };
        assert_eq!(near_misses(&correct, Nearness::Alarming), 0, "{bug}");
        assert_ne!(near_misses(&correct, Nearness::Hazardous), 0, "{bug}");
    }
}

#[test]
fn guided_search_finds_unstable_leadership_under_a_long_partition() {
    let scenario = swarm("raft", &["fault=[]"]);
    let is_siege = |plan: &Plan, verdict: &Verdict| {
        let last: Vec<Kind> = plan
            .faults
            .iter()
            .rev()
            .filter(|fault| !matches!(fault.trigger, Trigger::Nth(_)))
            .take(2)
            .map(|fault| fault.action.kind)
            .collect();
        matches!(verdict, Verdict::Violation(finding) if finding.check == "stability")
            && last == [Kind::Partition, Kind::Branch]
    };
    assert!(hunt(Hunt::new(&scenario, Some(Bug::PreVoteTimesOutToVote), Seed(0)), 600, is_siege).is_some());
}

#[test]
fn guided_search_finds_a_recovery_bug_through_repeated_restarts() {
    let scenario = swarm("raft", &[]);
    let is_relapse = |plan: &Plan, verdict: &Verdict| {
        let last = plan.faults.iter().rev().take_while(|fault| fault.branch().is_none());
        let timed = last.filter(|fault| matches!(fault.trigger, Trigger::At(_)));
        let last: Vec<_> = timed.map(|fault| &fault.action).collect();
        matches!(verdict, Verdict::Violation(_))
            && last.iter().filter(|action| action.kind == Kind::Crash).count() > 2
            && last.iter().any(|action| action.kind == Kind::ShortRead)
            && last.iter().all(|action| action.aim == last[0].aim)
    };
    assert!(hunt(Hunt::new(&scenario, Some(Bug::ShortReadAsEnd), Seed(0)), 600, is_relapse).is_some());
}

#[test]
fn failure_probability_first_rises_at_the_fault_that_causes_the_failure() {
    for (bug, millis, what) in [
        ("vote-not-durable", 267, "n3 loses power"),
        ("ack-before-fsync", 161, "n2 loses power"),
        ("promise-forgotten", 249, "n1 loses power"),
        ("read-without-quorum", 545, "partition n1 | n2 n3"),
        ("rollback-journal-not-synced", 1360, "which tears its page"),
    ] {
        let replay = replay(bug);
        let (scenario, usual) = (
            replay.scenario.parse().expect("the scenario should parse"),
            Resolution { moments: 60, futures: 20 },
        );
        let told = explain(&scenario, &replay.plan, usual, &InTurn, || ()).expect("the plan should fail");
        let first = &told.jumps[0];
        assert_eq!(first.before.at, Time(millis * 1_000_000), "{bug}");
        assert!(first.steps.iter().any(|step| step.sentence.contains(what)), "{bug}: {:?}", first.steps);
        assert_eq!(told.curve.last().map(|last| last.share), Some(1.0), "{bug}");
    }
}
