//! The guest holds under faults, and a bug that is planted in its adapter shows.

mod command;

use command::{HOLDS, VIOLATION, assert_outcome};

#[test]
fn noraft_library_passes_all_checks_under_random_faults() {
    assert_outcome("sweep scenarios/noraft/swarm.toml --seeds 0..20", "swarm", HOLDS, "");
}

#[test]
fn read_without_quorum_is_not_linearizable() {
    let sweep = "sweep ../../scenarios/kv/one-partition.toml --set cluster.protocol=noraft --seeds 0..20";
    // With the planted bug, most seeds fail an earlier check: that a minority partition answers no request. Use
    // seed 16, which fails the linearizability check instead.
    let planted = "sweep ../../scenarios/kv/one-partition.toml --set cluster.protocol=noraft --seeds 16..17";
    assert_outcome(&format!("{planted} --bug read-without-quorum"), "planted", VIOLATION, "linearizable");
    assert_outcome(sweep, "sound", HOLDS, "");
}

#[test]
fn not_syncing_votes_allows_two_leaders_in_one_term() {
    let explore = "explore noraft --writes 0 --epochs 1 --options {trim-in-flight=false}";
    let planted = format!("{explore} --bug vote-not-durable");
    assert_outcome(&planted, "planted.json", VIOLATION, "one-leader-per-term: n2 became leader");
    assert_outcome(explore, "sound.json", HOLDS, "");
}

#[test]
fn ack_before_sync_loses_a_committed_entry() {
    let explore = "explore noraft --epochs 2 --options {trim-in-flight=false} --bug ack-before-durable";
    assert_outcome(explore, "hasty.json", VIOLATION, "leader-completeness: n2 became leader");
}

/// In a single-node cluster, noraft commits an entry before its write is durable. The adapter must delay that commit:
/// otherwise five actions lose the entry.
#[test]
fn single_node_commit_waits_for_durable_write() {
    assert_outcome(
        "explore noraft --nodes 1 --options {trim-in-flight=false}",
        "alone.json",
        HOLDS,
        "write-lost-in-crash",
    );
}

#[test]
fn leader_resends_entries_unless_it_tracks_those_in_flight() {
    let sweep = "sweep scenarios/noraft/pipelining.toml --seeds 0..2";
    let untrimmed = format!("{sweep} --set cluster.options.trim-in-flight=false");
    assert_outcome(&untrimmed, "as-asked", VIOLATION, "in-few-messages");
    assert_outcome(sweep, "held-back", HOLDS, "");
}
