//! The examples, over many seeds. Each has a switch that breaks it, which is found.

use std::time::Duration;

use seedbed::Testbed;

#[expect(dead_code, reason = "an example is a program, too")]
#[path = "../examples/join.rs"]
mod join;
#[expect(dead_code, reason = "an example is a program, too")]
#[path = "../examples/mapreduce.rs"]
mod mapreduce;
#[expect(dead_code, reason = "an example is a program, too")]
#[path = "../examples/sort.rs"]
mod sort;

// What `seedbed new` writes has its tests inside.
#[expect(dead_code, reason = "a template is a program, too")]
#[path = "../templates/one-value/src/main.rs"]
mod one_value;
#[expect(dead_code, reason = "a template is a program, too")]
#[path = "../templates/short-raft/src/main.rs"]
mod short_raft;
#[expect(dead_code, reason = "a template is a program, too")]
#[path = "../templates/ticket-office/src/main.rs"]
mod ticket_office;

#[seedbed::test(nodes = 4, time = "3s")]
fn words_are_counted_once(bed: &mut Testbed) {
    mapreduce::run(bed, false);
}

#[seedbed::test(nodes = 4, time = "3s", shrink_for = Duration::ZERO)]
#[should_panic(expected = "explains that count")]
fn half_a_file_is_found(bed: &mut Testbed) {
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
fn a_run_that_is_not_durable_is_found(bed: &mut Testbed) {
    sort::run(bed, true);
}

#[seedbed::test(time = "3s")]
fn rows_that_belong_together_are_joined(bed: &mut Testbed) {
    join::run(bed, false);
}

#[seedbed::test(time = "3s", shrink_for = Duration::ZERO)]
#[should_panic(expected = "explains that join")]
fn rows_that_were_lost_are_missed(bed: &mut Testbed) {
    join::run(bed, true);
}
