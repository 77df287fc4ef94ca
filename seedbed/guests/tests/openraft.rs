//! openraft holds under faults, also while its members change.

#[expect(dead_code, reason = "no run of openraft fails")]
mod command;

use command::{HOLDS, assert_outcome};

#[test]
fn openraft_passes_under_random_faults() {
    assert_outcome("sweep scenarios/openraft/swarm.toml --seeds 0..20", "openraft", HOLDS, "");
}

#[test]
fn openraft_passes_during_membership_changes() {
    assert_outcome("sweep scenarios/openraft/members.toml --seeds 0..20", "openraft-members", HOLDS, "");
}

#[test]
fn restarted_leader_serves_no_stale_read_even_without_a_stored_commit_index() {
    let sweep = "sweep scenarios/openraft/restored-leader.toml --seeds 0..10";
    let minimal = format!("{sweep} --set cluster.program=\"openraft-minimal\"");
    assert_outcome(&minimal, "openraft-minimal", HOLDS, "");
    assert_outcome(sweep, "openraft-restored", HOLDS, "");
}

/// This seed once flipped bits in a log that a restarted node was still reading. The node then lacked entries.
#[test]
fn no_fault_damages_the_log_of_a_recovering_node() {
    assert_outcome(
        "sweep scenarios/openraft/members.toml --seeds 1372..1373",
        "openraft-recovering",
        HOLDS,
        "",
    );
}
