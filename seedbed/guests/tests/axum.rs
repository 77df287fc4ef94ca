//! A service that is written for axum holds under faults, and a bug that is planted in it is found.

mod command;

use command::{HOLDS, VIOLATION, ends};

#[test]
fn it_holds_under_a_swarm_of_faults() {
    ends("sweep scenarios/axum/swarm.toml --seeds 0..20", "axum", HOLDS, "");
}

#[test]
fn a_server_that_reads_its_own_copy_is_found() {
    let sweep = "sweep scenarios/axum/swarm.toml --seeds 0..3 --set cluster.program=\"axum-own-copy\"";
    ends(sweep, "axum-own-copy", VIOLATION, "linearizable/get/stale");
}
