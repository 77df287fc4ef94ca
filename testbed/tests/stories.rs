//! The stories of the saved failures.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::show::Recording;
use seedbed_testbed::view::story::{Length, Step, tell};
use seedbed_testbed::{Bug, Seed};

use crate::replays::replay;

fn story(name: &str) -> Vec<Step> {
    tell(&Recording::default().run(&replay(name).plan).1, Length::Short)
}

/// The texts of the steps under "Look first at".
fn suspects(story: &[Step]) -> String {
    let suspects = story.iter().filter(|step| step.suspect);
    Vec::from_iter(suspects.flat_map(|step| step.bends.iter().chain([&step.sentence]).cloned())).join("\n")
}

/// Checks each replay, and names all that fail.
#[track_caller]
fn assert_suspects(causes: &[(&str, &str)]) {
    let found = causes.iter().map(|(name, cause)| (name, cause, suspects(&story(name))));
    let missed = Vec::from_iter(found.filter(|(_, cause, suspects)| !suspects.contains(**cause)));
    assert!(missed.is_empty(), "{missed:#?}");
}

#[track_caller]
fn assert_in_order(story: &[Step], parts: &[&str]) {
    let mut steps = story.iter();
    for part in parts {
        assert!(
            steps.any(|step| step.sentence.contains(part)),
            "`{part}` is missing or out of order: {story:#?}"
        );
    }
}

#[test]
fn story_points_at_the_vote_the_commit_or_the_read_that_broke_a_rule() {
    assert_suspects(&[
        ("read-without-quorum", "n1 answers c3 as leader of e1"),
        ("read-quorum-too-small", "after hearing from only n1 and n2"),
        ("read-before-own-commit", "before it has committed an entry of e3"),
        ("command-applied-twice", "is committed twice"),
        ("old-term-committed", "n1 leads e10 and commits the older entry 35@e7"),
        ("quorum-of-unsorted", "n2 commits without a majority"),
        ("change-before-own-commit", "n4 changes the membership before"),
        ("stale-append-truncates", "This message is out of order"),
        ("vote-not-durable", "sends `Vote granted, term 1` before its write is durable"),
        ("stale-vote-counts", "n3 wins e8 with an answer that n1 sent in e7"),
        ("dead-votes-counted", "n3 crashed after sending it"),
        ("recovery-from-any-view", "n2 ends its recovery in e0"),
        ("diff-not-logged", "without having stored n1's entry 1@e2"),
        ("auto-leave-lost", "never proposes to leave it"),
        ("lock-deleted-blindly", "c2 now holds a lock that c1 has not released"),
    ]);
}

#[test]
fn story_of_paxos_tells_its_phases() {
    assert_suspects(&[
        ("promise-forgotten", "n2 accepts slot 1 in ballot e1.n1, although it has promised e1.n3"),
        ("promise-forgotten-paxos", "but writes nothing about k74"),
        ("hole-skipped", "n3 commits a no-op"),
    ]);
    let phases =
        ["Prepare (phase 1a), ballot e2.n3", "more to follow", "Accept (phase 2a), ballot e2.n3, slots [3]"];
    assert_in_order(&story("phase-one-unfinished"), &phases);
}

#[test]
fn story_of_a_transaction_tells_its_timestamps_and_locks() {
    assert_suspects(&[
        ("conflict-ignored", "The prewrite of k04a succeeds although transaction 11 commits that key at 12"),
        ("read-skips-lock", "holds a lock on the key now"),
        ("commit-below-read", "The oracle did not give it timestamp 2"),
        ("safepoint-of-now", "Garbage was collected below 20 while this reader still ran"),
        ("collected-before-resolved", "while the transaction still had a lock"),
        ("rollback-collapsed", "transaction 6 was rolled back on the same key"),
        ("secondary-before-primary", "its primary k01 has not committed"),
        ("old-owner-writes", "after it has frozen it"),
        ("timestamp-falls-back", "timestamp 48 after it has issued 146"),
    ]);
    let lost_update =
        ["starts transaction 5", "reads k04a", "prewrites k04a = 99", "prewrites k04a = 102", "commits k04a"];
    assert_in_order(&story("conflict-ignored"), &lost_update);
}

#[test]
fn story_of_a_snapshot_follows_it_to_its_installation() {
    assert_suspects(&[
        ("install-races-apply", "while it installs the snapshot up to 513@e3"),
        ("purged-log-no-snapshot", "Only a snapshot can help"),
        ("applied-taken-for-durable", "last flushed at commit index 0"),
    ]);
    let steps = ["takes a snapshot for n2", "starts to install", "commits up to 495", "replaces its state"];
    assert_in_order(&story("install-races-apply"), &steps);
}

#[test]
fn story_of_a_crash_tells_the_files_before_and_after_it() {
    assert_suspects(&[
        ("ack-before-fsync", "as durable, but has not flushed it"),
        ("ack-before-fsync", "has forgotten entr"),
        ("rollback-journal-not-synced", "which tears its page"),
        ("rollback-journal-not-synced", "before its last writes to /state-0/journal are durable"),
        (
            "sync-retried-after-failure",
            "n2 flushes /journal/0000000001.journal, and reports the write as durable",
        ),
        ("corrupt-interior-cut", "is no torn tail"),
        ("checksum-ignored", "with other bytes than it wrote"),
    ]);
    let steps = ["renames a file to /STATE", "loses /STATE", "At recovery, n1 deletes /state-1"];
    assert_in_order(&story("lost-pointer-ignored"), &steps);
}

#[test]
fn story_of_an_engine_tells_a_log_that_is_deleted_too_early() {
    let sets = ["cluster.engine=lsm", "engine.memtable=4KiB", "engine.level=8KiB", "engine.flush-every=16"];
    let sets = [&sets[..], &["workload.kv-1.mix={get=0.3,put=0.5,delete=0.2}"]].concat();
    let sets = Vec::from_iter(sets.into_iter().map(str::to_owned));
    let scenario =
        Scenario::parse("torn-pages.toml", include_str!("../../scenarios/kv/torn-pages.toml"), &sets);
    let plan =
        scenario.expect("the scenario should parse").plan(Seed(52), Some(Bug::LogRemovedBeforeManifest));
    let story =
        tell(&Recording::default().run(&plan.expect("the scenario should yield a plan")).1, Length::Short);
    let cause =
        "deletes /state-0/0000000138.wal before its last writes to /state-0/0000000118.manifest are durable";
    assert!(suspects(&story).contains(cause), "{story:#?}");
}

#[test]
fn story_leaves_out_what_did_not_lead_to_the_failure() {
    for (name, unrelated) in [
        ("conflict-ignored", "becomes"),
        ("install-races-apply", "A fault"),
        ("rollback-journal-not-synced", "calls"),
        ("promise-forgotten-paxos", "k84"),
        // The journal was flushed here. A short read lost the entries.
        ("short-read-as-end", "has not flushed it"),
    ] {
        let story = story(name);
        let mut texts = story.iter().flat_map(|step| step.bends.iter().chain([&step.sentence]));
        assert!(!texts.any(|text| text.contains(unrelated)), "{name}: {story:#?}");
    }
}

#[test]
fn story_without_a_broken_rule_blames_no_fault() {
    let story = story("ack-beyond-append");
    assert!(story.iter().any(|step| step.sentence.starts_with("A fault strikes")), "{story:#?}");
    assert_eq!(suspects(&story), "");
}
