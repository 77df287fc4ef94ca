//! A service that is written for axum holds under faults, and a bug that is planted in it is found.

mod command;

use command::{HOLDS, VIOLATION, assert_outcome};

#[test]
fn register_served_by_axum_stays_linearizable_under_random_faults() {
    assert_outcome("sweep scenarios/axum/swarm.toml --seeds 0..20", "axum", HOLDS, "");
}

#[test]
fn read_from_local_copy_is_not_linearizable() {
    let sweep = "sweep scenarios/axum/swarm.toml --seeds 0..3 --set cluster.program=\"axum-own-copy\"";
    assert_outcome(sweep, "axum-own-copy", VIOLATION, "linearizable/get/stale");
}
