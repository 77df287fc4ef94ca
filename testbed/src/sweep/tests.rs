use std::sync::Mutex;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use contract::Seed;
use run::limit::Exceeded;

use super::*;
use crate::batch::Runner;
use crate::batch::tests::{assert_crosses_a_pipe, failing_scenario};
use crate::scenario::{Scenario, Seeds};
use crate::shrink::InTurn;

/// A seed fails exactly if it draws one node.
const FLAKY: &str = r#"name = "flaky"
budget.time = "1s"
[cluster]
nodes = { one_of = [1, 3, 3] }
clients = 1
[[expect]]
name = "replicated"
that = "peer-messages > 0"
"#;

fn flaky(seeds: Seeds) -> Work {
    Work::new(vec![Scenario::parse("flaky.toml", FLAKY, &[]).expect("the test scenario should parse")], seeds)
}

fn records(work: &Work, limit: Option<Exceeded>) -> Vec<(Task, RunRecord)> {
    let records = Mutex::new(Vec::new());
    let limits = || move || limit;
    work.run(work.tasks(0..work.seeds.len()), &InTurn, limits, |task, record| {
        let record = record.expect("the test scenario should be valid for each seed");
        records.lock().expect("the lock should not be poisoned").push((task, record));
        false
    });
    records.into_inner().expect("the lock should not be poisoned")
}

#[test]
fn sweep_can_stop_at_the_first_failing_seed() {
    let work = flaky(Seeds::range(0, 8));
    let all = records(&work, None);
    let (task, expected) = all.iter().find(|(_, record)| record.is_failure()).expect("some seed should fail");
    assert!(
        task.seed_index < 7,
        "the first failing seed must not be the last seed, or the test proves nothing"
    );
    let mut sweep = Sweep::new(&work);
    let failure = sweep.run_until_failure(&InTurn).expect("the test scenario should be valid for each seed");
    let failure = failure.expect("some seed should fail");
    assert_eq!(failure.seed(), expected.seed());
    assert_eq!(failure.finding().map(|finding| finding.signature.as_str()), Some("expect/replicated"));
    assert_eq!((sweep.runs(), sweep.conclusion()), (task.seed_index + 1, Conclusion::Violation));
    assert_eq!(sweep.seeds_left(), Some(Seeds::range(task.seed_index + 1, 8)));
}

#[test]
fn seed_of_a_timed_out_run_is_listed_as_still_to_run() {
    let work = flaky(Seeds::range(5, 6));
    let mut sweep = Sweep::new(&work);
    for (task, record) in records(&work, Some(Exceeded::Time(Duration::ZERO))) {
        sweep.add(task, &record);
    }
    assert_eq!((sweep.runs(), sweep.total().runs, sweep.pending().count()), (1, 0, 0));
    assert_eq!((sweep.seeds_done(), sweep.seeds_left()), (None, Some(Seeds::range(5, 6))));
    let caveats = sweep.caveats_of(&sweep.scenarios[0]);
    assert!(matches!(caveats[..], [Caveat::Unfinished { runs: 1, first: Seed(5), .. }]), "{caveats:?}");
    assert_eq!(sweep.conclusion(), Conclusion::Inconclusive);
}

#[test]
fn first_seed_runs_twice_to_check_determinism() {
    let work = flaky(Seeds::range(0, 1));
    let runs = AtomicU32::new(0);
    let runner = Runner::new(&InTurn).with_limits(|| {
        runs.fetch_add(1, Relaxed);
        || None
    });
    let record = RunRecord::run(&work, Task { seed_index: 0, scenario: 0 }, runner.limits(), |_, _| {});
    assert_eq!((record.map(|record| record.unstable), runs.load(Relaxed)), (Ok(false), 2));
}

#[test]
fn record_crosses_a_pipe_and_its_sweep_keeps_the_whole_violation() {
    let work = Work::new(vec![failing_scenario()], Seeds::range(0, 1));
    let (task, record) = records(&work, None).remove(0);
    let violation = record.violation().cloned().expect("the run should fail");
    assert_crosses_a_pipe(&record::WholeRecord::from(record.clone()));
    let mut sweep = Sweep::new(&work);
    sweep.add(task, &record);
    assert_eq!(sweep.findings().next().and_then(|it| it.details.violation.clone()), Some(violation));
}
