//! openraft holds under faults, also while its members change, if its log stores the commit index.

mod command;

use command::{HOLDS, VIOLATION, assert_outcome};

#[test]
fn openraft_passes_under_random_faults() {
    assert_outcome("sweep scenarios/openraft/swarm.toml --seeds 0..20", "openraft", HOLDS, "");
}

#[test]
fn openraft_passes_during_membership_changes() {
    assert_outcome("sweep scenarios/openraft/members.toml --seeds 0..20", "openraft-members", HOLDS, "");
}

#[test]
fn restarted_leader_serves_stale_reads_if_commit_index_is_not_persisted() {
    let sweep = "sweep scenarios/openraft/restored-leader.toml --seeds 0..10";
    let minimal = format!("{sweep} --set cluster.program=\"openraft-minimal\" --max-failures 1");
    assert_outcome(&minimal, "openraft-minimal", VIOLATION, "linearizable/get/stale");
    assert_outcome(sweep, "openraft-restored", HOLDS, "");
}
