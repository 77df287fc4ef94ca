//! The scenarios of placement, large snapshots and range reads find their planted bugs, and pass without them.

use std::path::Path;

use seedbed_testbed::show::record;
use seedbed_testbed::timeline::Keep;
use seedbed_testbed::view::story::{Length, tell};
use seedbed_testbed::{Bug, RunContext, Verdict, run_spec};

use crate::specs::{spec, spec_of, verdict};

/// Asserts that one of the first seeds shows the bug by this check, and passes without it.
fn assert_found(file: &str, row: Option<&str>, bug: Bug, check: &str) {
    let shows = |seed: &u64| matches!(verdict(&spec(file, row, *seed, Some(bug))), Verdict::Violation(it) if it.check == check);
    let seed = (0..40).find(shows).unwrap_or_else(|| panic!("no seed shows {bug} by {check}"));
    assert_eq!(verdict(&spec(file, row, seed, None)), Verdict::Ok, "{bug}, seed {seed}");
}

#[test]
fn swarm_finds_each_bug_of_placement() {
    for (bug, check) in [
        (Bug::RemovedBeforeAdded, "placement"),
        (Bug::StaleOrdersBelieved, "placement"),
        (Bug::ReplicaIdReused, "placement"),
        (Bug::RemovedReplicaKept, "expect/no-data-left-behind"),
        (Bug::NewLearnerRemoved, "expect/three-live-replicas"),
    ] {
        assert_found("percolator/placement.toml", Some("raft"), bug, check);
    }
}

#[test]
fn follower_catches_up_only_if_the_log_is_held() {
    assert_found(
        "raft/slow-snapshot.toml",
        None,
        Bug::LogTrimmedDuringSnapshot,
        "expect/the-follower-catches-up",
    );
}

#[test]
fn backup_of_vr_catches_up_too() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/raft/slow-snapshot.toml");
    let text = std::fs::read_to_string(path).expect("the scenario should be readable");
    let text = text.replace("[cluster]", "[cluster]\nprotocol = 'vr'");
    assert_eq!(verdict(&spec_of(&text, 0, None)), Verdict::Ok);
}

/// The snapshot for n2 is still held when n3 returns. The state of n3 is later than that snapshot.
#[test]
fn held_snapshot_does_not_block_a_second_follower() {
    for protocol in ["raft", "multi-paxos", "zab", "vr"] {
        let text = format!(
            "name = 'second'\nengine.flush-every = 16\nbudget.time = '12s'\n\
             [cluster]\nprotocol = '{protocol}'\noptions = {{ snapshot-entries = 32, keep-entries = 8 }}\n\
             [[workload]]\nrate = 60.0\nkeys = 400\nvalue-size = '8KiB'\nmix = {{ put = 1 }}\n\
             [[fault]]\nkind = 'crash'\nat = '100ms'\ntarget = 'n2'\nrestart-after = '5s'\n\
             [[fault]]\nkind = 'crash'\nat = '7s'\ntarget = 'n3'\nrestart-after = '2s'\n\
             [[expect]]\nname = 'both-catch-up'\nthat = 'lag < 32'"
        );
        assert_eq!(verdict(&spec_of(&text, 0, None)), Verdict::Ok, "{protocol}");
    }
}

#[test]
fn range_reads_show_phantoms() {
    assert_found("percolator/phantoms.toml", None, Bug::RangeNotValidated, "strict serializable");
}

#[test]
fn failure_with_placed_replicas_has_a_story() {
    let spec = spec("course/placement.toml", Some("removed-and-added-again"), 0, Some(Bug::ReplicaIdReused));
    let (result, timeline) = record(&spec, Keep::default(), None);
    assert_eq!(result.report.digest, run_spec(&spec, Default::default()).report.digest);
    assert!(tell(&timeline, Length::Short).pop().is_some_and(|step| step.breaks.is_some()));
}

/// The timestamps go to the scheduler alone, so the data groups write nothing after their elections.
#[test]
fn idle_group_does_not_pin_the_journal() {
    for protocol in ["raft", "multi-paxos", "zab", "solo"] {
        let text = format!(
            "name = 'idle'\ncluster.protocol = '{protocol}'\nengine.journal = '1KiB'\nbudget.time = '20s'\n\
             [transactions]\n[[workload]]\nkind = 'timestamps'\nrate = 200.0"
        );
        let mut context = RunContext::default();
        context.keep_disks = true;
        let result = run_spec(&spec_of(&text, 0, None), context);
        assert_eq!(result.report.verdict, Verdict::Ok, "{protocol}");
        let segments =
            Vec::from_iter(result.disks[0].iter().map(|it| &it.path).filter(|it| it.ends_with(".journal")));
        let has_written_many = segments.iter().any(|path| &path[..] > "journal/0000000080.journal");
        assert!(has_written_many && segments.len() <= 40, "{protocol}: {segments:?}");
    }
}
