//! Helpers for tests that are meant to fail.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use seedbed::{Testbed, Trial};

/// One seed without faults or shrinking.
pub(crate) fn calm(name: &'static str) -> Trial {
    Trial::new(name).seeds(0..1).faults("none").shrink_for(Duration::ZERO)
}

/// The message of a trial that must fail.
#[track_caller]
pub(crate) fn failure_of(trial: Trial, setup: impl Fn(&mut Testbed) + Send + Sync + 'static) -> String {
    let failed = catch_unwind(AssertUnwindSafe(|| trial.run(setup))).expect_err("the trial should fail");
    *failed.downcast().expect("the panic payload should be a String")
}

#[track_caller]
pub(crate) fn assert_mentions(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "`{part}` is missing from:\n{text}"));
}

/// Lets a test pass without clients, once each node has published `true`.
pub(crate) fn require_completion(bed: &mut Testbed) {
    bed.eventually("done", |states: &seedbed::States<bool>| states.values().all(|done| **done));
}
