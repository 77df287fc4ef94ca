//! Faults between the steps of an operation, and requests whose answers are lost.

use contract::Time;
use seedbed_testbed::{Bug, RunSpec, Verdict};

use crate::scenario_errors::refused;
use crate::specs::{report, spec_of};

const MOVES: &str = "name = 't'
budget.time = '8s'
check = { audit = true, liveness = { after-heal = '3s', operations = 5, catch-up = true } }
workload = [{ kind = 'bank', rate = 20.0 }]
transactions.move-every = '100ms'
";

#[test]
fn fault_strikes_the_node_that_has_just_applied_an_entry() {
    let fault = "fault = [{ kind = 'kill', every = '500ms', after-step = true, restart-after = '10ms' }]";
    let report = report(&spec_of(&format!("{MOVES}{fault}"), 0, None));
    assert_eq!(report.verdict, Verdict::Ok);
    assert!(report.fired.len() >= 4, "{:?}", report.fired);
    for fired in &report.fired {
        let node = fired.because.strip_prefix("after ").and_then(|rest| rest.split_once(" applied index "));
        assert!(node.is_some_and(|(node, _)| fired.what.contains(node)), "{fired:?}");
    }
}

#[test]
fn swarm_lets_faults_wait_for_a_step_only_on_request() {
    let waits = |share: &str| {
        let swarm =
            format!("swarm = {{ kinds = ['pause'], on = 1, every = '300ms', after-steps = {share} }}");
        let fired = |seed| report(&spec_of(&format!("{MOVES}{swarm}"), seed, None)).fired;
        (0..3).flat_map(fired).any(|fired| fired.because.contains(" applied index "))
    };
    assert_eq!([waits("0"), waits("0.5")], [false, true]);
}

#[test]
fn command_has_no_steps() {
    let text = "name = 'x'\ncluster.command = 'true'\ncluster.client = { speaks = 'redis', port = 1 }\nswarm.after-steps = 0.5";
    assert!(refused(text, &[]).contains("`after-steps` waits for an entry of a protocol's log"));
}

/// The network is reliable, so only a lost answer repeats a commit.
#[test]
fn lost_answers_repeat_requests() {
    let run = |share: f64, bug| {
        let text = format!("{MOVES}transactions.lost-answers = {share}")
            .replace("transactions.move-every = '100ms'\n", "");
        report(&spec_of(&text, 0, bug))
    };
    let bug = Some(Bug::RepeatedCommitRefused);
    assert_eq!(run(0.3, None).verdict, Verdict::Ok);
    assert!(matches!(run(0.3, bug).verdict, Verdict::Violation(_)));
    assert_eq!(run(0.0, bug).verdict, Verdict::Ok);
}

#[test]
fn small_batches_take_more_requests() {
    let requests = |keys: u32| {
        let report = report(&spec_of(&format!("{MOVES}transactions.batch = {keys}"), 0, None));
        assert_eq!(report.verdict, Verdict::Ok, "{keys}");
        report.transactions.map_or(0, |counts| counts.requests)
    };
    assert!(requests(1) > requests(0) * 5 / 4);
}

/// A mover that gives up after any step must leave a move that another can finish.
#[test]
fn interrupted_moves_leave_no_frozen_keys() {
    for seed in 0..4 {
        let spec = spec_of(&format!("{MOVES}transactions.lost-answers = 0.5"), seed, None);
        let report = report(&spec);
        assert_eq!(report.verdict, Verdict::Ok, "seed {seed}");
        assert!(report.transactions.is_some_and(|counts| counts.regions_moved > 3), "seed {seed}");
    }
}

#[test]
fn clients_abandon_no_transaction_in_the_quiet_tail() {
    let mut spec = spec_of(&format!("{MOVES}transactions.leave = 0.5"), 0, None);
    let abandoned = |spec: &RunSpec| report(spec).transactions.map_or(0, |counts| counts.clients_gone);
    assert!(abandoned(&spec) > 0);
    spec.quiet_from = Time::ZERO;
    assert_eq!(abandoned(&spec), 0);
    // Replays of 0.3.0 lack the setting.
    spec.spares_quiet_tail = false;
    assert!(abandoned(&spec) > 0);
}
