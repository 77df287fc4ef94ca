use std::fmt::Debug;
use std::sync::atomic::AtomicU64;

use contract::Seed;

use super::*;
use crate::scenario::Scenario;

/// Sends a result through JSON, and requires that no field changes.
pub(crate) fn assert_crosses_a_pipe<R: RunData + Debug>(result: &R) {
    let text = serde_json::to_string(result).expect("a result should serialise");
    let received: R = serde_json::from_str(&text).expect("a result's own JSON should parse");
    assert_eq!(format!("{received:?}"), format!("{result:?}"));
}

/// A scenario whose runs have faults and transactions, and miss an expectation.
pub(crate) fn failing_scenario() -> Scenario {
    let text = r#"name = "failing"
budget.time = "1s"
workload = [{ kind = "list-append", rate = 50.0 }]
fault = [{ kind = "crash", target = "n1", at = "500ms", restart-after = "10ms" }]
expect = [{ name = "silent", that = "peer-messages < 1" }]
[transactions]
"#;
    Scenario::parse("failing.toml", text, &[]).unwrap_or_else(|error| panic!("{error}"))
}

pub(crate) fn failing_spec() -> RunSpec {
    failing_scenario().spec(Seed(1), None).expect("the scenario should suit every seed")
}

#[test]
fn no_task_starts_after_the_last_result() {
    let started = AtomicU64::new(0);
    let perform = |_: &u64, _: &RunLimits<'_>| started.fetch_add(1, Ordering::SeqCst);
    Runner::new(&InTurn).collect(0..100, perform, |result| *result == 2);
    assert_eq!(started.into_inner(), 3);
}

#[test]
fn limit_and_interruption_abort_a_run() {
    let limit_of = |runner: Runner<'_>| {
        runner.limits().run(&failing_spec(), RunContext::default()).err().map(|unfinished| unfinished.limit)
    };
    let full = Exceeded::Memory(1);
    assert_eq!(limit_of(Runner::new(&InTurn)), None);
    assert_eq!(limit_of(Runner::new(&InTurn).with_limits(|| || Some(Exceeded::Memory(1)))), Some(full));
    assert_eq!(limit_of(Runner::new(&InTurn).with_interruption(|| true)), Some(Exceeded::Cancelled));
}
