//! The audit, the demands of the quiet tail, and the sizes that reach rare code.

use seedbed_testbed::replay::SavedRun;
use seedbed_testbed::report::Finding;
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::{Bug, RunResult, RunSpec, Seed, Verdict, run_spec};

use crate::replays::saved_run;

const CALM: &str = r#"
name = "calm"
[[workload]]
rate = 200.0
keys = 200
value-size = "100B"
mix = { put = 1.0 }
[budget]
time = "3s"
"#;

const SHORT_LOG: &str = "cluster.options={ snapshot-entries = 20, keep-entries = 0 }";
const OUTAGE: &str = r#"fault=[{ kind = "crash", at = "1s", target = "@follower", restart-after = "1s" }]"#;

fn calm(set: &[&str], bug: Option<Bug>) -> RunResult {
    let set = Vec::from_iter(set.iter().map(ToString::to_string));
    let scenario = Scenario::parse("calm.toml", CALM, &set).unwrap_or_else(|error| panic!("{error}"));
    run_spec(&scenario.spec(Seed(0), bug).expect("the scenario should yield a run"), Default::default())
}

fn finding(spec: &RunSpec) -> Option<Finding> {
    match run_spec(spec, Default::default()).report.verdict {
        Verdict::Violation(finding) => Some(finding),
        _ => None,
    }
}

#[test]
fn each_check_of_the_audit_sees_a_bug_before_it_does_harm() {
    for (bug, check) in [
        ("heartbeat-acked-early", "acknowledged-durable"),
        ("own-write-counted", "committed-on-quorum"),
        ("truncated-membership-stays", "membership-of-log"),
        ("lease-outlives-transfer", "leases-disjoint"),
        ("learner-confirms-read", "reads-confirmed"),
    ] {
        let SavedRun { mut spec, .. } = saved_run(bug);
        assert_eq!(finding(&spec).map(|finding| finding.check).as_deref(), Some(check));
        spec.checks.monitors.retain(|monitor| monitor != check);
        assert_eq!(finding(&spec), None, "{bug}");
    }
}

#[test]
fn promise_that_is_never_written_is_seen_without_a_fault() {
    let set = ["cluster.protocol=multi-paxos", "check.audit=true"];
    assert_eq!(calm(&set, None).report.verdict, Verdict::Ok);
    let verdict = calm(&set, Some(Bug::PromiseForgotten)).report.verdict;
    assert!(
        matches!(&verdict, Verdict::Violation(found) if found.message.contains("before its epoch")),
        "{verdict}"
    );
}

#[test]
fn answered_reads_do_not_hide_refused_writes() {
    let SavedRun { mut spec, .. } = saved_run("uncommitted-bytes-leak");
    let found = finding(&spec).expect("the replay should fail");
    assert_eq!(found.signature, "liveness/progress");
    assert!(found.evidence[0].contains("has refused"), "{:?}", found.evidence);
    spec.recovery.within = None;
    assert_eq!(finding(&spec), None);
}

#[test]
fn quorum_does_not_hide_a_stuck_follower() {
    let SavedRun { mut spec, .. } = saved_run("snapshot-offset-kept");
    let found = finding(&spec).expect("the replay should fail");
    assert_eq!(found.signature, "liveness/catch-up");
    assert!(found.message.contains("has reached only index"), "{}", found.message);
    spec.recovery.catch_up = false;
    assert_eq!(finding(&spec), None);
}

#[test]
fn abandoned_lock_that_never_expires_blocks_the_read_of_all_keys() {
    let verdict = |lock_ttl: &str| {
        let set = [
            &format!("transactions={{ shards = 1, leave = 0.5, lock-ttl = \"{lock_ttl}\" }}"),
            "workload=[{ kind = \"list-append\", rate = 50.0, keys = 100 }]",
            "check.liveness={ after-heal = \"2s\", operations = 1 }",
        ];
        calm(&set, None).report.verdict
    };
    assert_eq!(verdict("50ms"), Verdict::Ok);
    let blocked = verdict("1h");
    assert!(matches!(&blocked, Verdict::Violation(found) if found.check == "locks"), "{blocked}");
}

#[test]
fn journal_that_is_never_purged_exceeds_the_space() {
    let set = [
        "cluster.engine=log",
        SHORT_LOG,
        "engine={ journal = \"1KiB\", memtable = \"2KiB\", flush-every = 8 }",
        "workload=[{ rate = 400.0, keys = 2, value-size = \"100B\", mix = { put = 1.0 } }]",
        "check.liveness={ after-heal = \"1s\", operations = 1, space = \"100KiB\" }",
    ];
    assert_eq!(calm(&set, None).report.verdict, Verdict::Ok);
    let verdict = calm(&set, Some(Bug::SegmentsNeverPurged)).report.verdict;
    assert!(
        matches!(&verdict, Verdict::Violation(found) if found.signature == "liveness/space"),
        "{verdict}"
    );
}

#[test]
fn wrong_snapshot_is_reported_with_a_key() {
    let set = [SHORT_LOG, OUTAGE];
    let verdict = calm(&set, Some(Bug::SnapshotIncomplete)).report.verdict;
    assert!(
        matches!(&verdict, Verdict::Violation(found) if found.message.contains("lacks the key `")),
        "{verdict}"
    );
}

#[test]
fn small_chunks_split_a_snapshot_into_more_messages() {
    let messages = |chunk| {
        let set = [SHORT_LOG, OUTAGE, chunk];
        let RunResult { report, .. } = calm(&set, None);
        assert!(report.verdict == Verdict::Ok && report.seen.snapshots_installed > 0, "{}", report.verdict);
        report.seen.peer_messages
    };
    assert!(messages("engine.chunk=256B") > messages("engine.chunk=64KiB") + 100);
}

#[test]
fn service_of_real_servers_has_its_own_commands_and_passes() {
    let mix =
        "workload=[{ rate = 200.0, keys = 4, mix = { put = 1.0, delete = 1.0, cas = 1.0, scan = 1.0 } }]";
    let [kv, multi] =
        ["cluster.service=kv", "cluster.service=multi"].map(|set| calm(&[set, mix, OUTAGE], None).report);
    assert_eq!((&kv.verdict, &multi.verdict), (&Verdict::Ok, &Verdict::Ok));
    assert!(multi.seen.peer_bytes > kv.seen.peer_bytes, "each command should have a second step");
}

#[test]
fn time_for_each_entry_limits_the_throughput() {
    let answered = |set| calm(&[set], None).report.operations.answered;
    assert!(answered("cpu.per-entry=0s") > 500);
    assert!(
        (200..=300).contains(&answered("cpu.per-entry=10ms")),
        "3 s should suffice for at most 300 entries"
    );
}

#[test]
fn tide_empties_the_pages_of_a_btree_until_they_merge() {
    let verdict = |tide: u32| {
        let workload = format!(
            "workload=[{{ rate = 400.0, keys = 200, tide = {tide}, mix = {{ put = 2.0, get = 1.0 }} }}]"
        );
        let set = ["cluster.engine=btree", "engine.page=512B", "budget.time=6s", &workload];
        calm(&set, Some(Bug::MergeDropsKey)).report.verdict
    };
    assert_eq!(verdict(0), Verdict::Ok);
    assert!(matches!(verdict(600), Verdict::Violation(_)));
}
