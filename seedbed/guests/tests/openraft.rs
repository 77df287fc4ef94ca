//! openraft holds under faults, also while its members change, if its log keeps what was committed.

mod command;

use command::{HOLDS, VIOLATION, ends};

#[test]
fn it_holds_under_a_swarm_of_faults() {
    ends("sweep scenarios/openraft/swarm.toml --seeds 0..20", "openraft", HOLDS, "");
}

#[test]
fn it_holds_while_members_change() {
    ends("sweep scenarios/openraft/members.toml --seeds 0..20", "openraft-members", HOLDS, "");
}

#[test]
fn a_restored_leader_reads_what_is_old_unless_it_keeps_what_was_committed() {
    let sweep = "sweep scenarios/openraft/restored-leader.toml --seeds 0..10";
    let minimal = format!("{sweep} --set cluster.program=\"openraft-minimal\" --max-failures 1");
    ends(&minimal, "openraft-minimal", VIOLATION, "linearizable/get/stale");
    ends(sweep, "openraft-restored", HOLDS, "");
}
