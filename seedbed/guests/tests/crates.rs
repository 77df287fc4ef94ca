//! Crates that were not written for a simulator.

mod command;

use command::{HOLDS, VIOLATION, assert_outcome};

#[test]
fn chitchat_converges_unless_tombstones_expire_too_soon() {
    let sweep = "sweep scenarios/chitchat/swarm.toml --seeds";
    assert_outcome(&format!("{sweep} 0..10"), "chitchat", HOLDS, "");
    let hasty = format!("{sweep} 0..200 --set cluster.options.grace-millis=300 --max-failures 1");
    assert_outcome(&hasty, "chitchat-hasty", VIOLATION, "always/no deleted key returns");
}

#[test]
fn redb_keeps_its_commits_and_sees_the_errors_of_its_disk() {
    assert_outcome("sweep scenarios/redb/swarm.toml --seeds 0..50", "redb", HOLDS, "redb-error");
}

#[test]
fn tonic_answers_under_faults_and_repeats() {
    assert_outcome("sweep scenarios/tonic/swarm.toml --seeds 0..51", "tonic", HOLDS, "");
}
