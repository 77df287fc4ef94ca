//! Runs the examples over many seeds. Each example has a planted bug, which a test must find.

use std::time::Duration;

use seedbed::Testbed;

#[expect(dead_code, reason = "the tests do not call the example's `main`")]
#[path = "../examples/join.rs"]
mod join;
#[expect(dead_code, reason = "the tests do not call the example's `main`")]
#[path = "../examples/mapreduce.rs"]
mod mapreduce;
#[expect(dead_code, reason = "the tests do not call the example's `main`")]
#[path = "../examples/sort.rs"]
mod sort;

#[seedbed::test(nodes = 4, time = "3s")]
fn mapreduce_counts_each_word_once(bed: &mut Testbed) {
    mapreduce::run(bed, false);
}

#[seedbed::test(nodes = 4, time = "3s", shrink_for = Duration::ZERO)]
#[should_panic(expected = "explains that count")]
fn mapreduce_without_checksums_is_caught(bed: &mut Testbed) {
    mapreduce::run(bed, true);
}

#[seedbed::test(
    nodes = 1,
    clients = 2,
    time = "3s",
    faults = "any",
    set = "swarm.kinds=[\"crash\", \"kill\"]"
)]
fn sorting_survives_power_losses(bed: &mut Testbed) {
    sort::run(bed, false);
}

#[seedbed::test(
    nodes = 1,
    clients = 2,
    time = "3s",
    faults = "any",
    set = "swarm.kinds=[\"crash\", \"kill\"]",
    shrink_for = Duration::ZERO
)]
#[should_panic(expected = "explains that sort")]
fn sort_without_sync_is_caught(bed: &mut Testbed) {
    sort::run(bed, true);
}

#[seedbed::test(time = "3s")]
fn join_returns_all_matching_rows(bed: &mut Testbed) {
    join::run(bed, false);
}

#[seedbed::test(time = "3s", shrink_for = Duration::ZERO)]
#[should_panic(expected = "explains that join")]
fn join_that_ignores_lost_rows_is_caught(bed: &mut Testbed) {
    join::run(bed, true);
}
