//! The audit reports a bug at its wrong step, and a finding shows the past of its nodes and keys.

use seedbed_testbed::{Bug, RunSpec, Verdict};

use crate::replays::saved_run;
use crate::specs::{spec_of, verdict};

fn signature(spec: &RunSpec) -> Option<String> {
    if let Verdict::Violation(finding) = verdict(spec) { Some(finding.signature) } else { None }
}

#[test]
fn audit_reports_each_saved_bug_before_its_harm_and_accepts_the_run_without_it() {
    for (name, expected) in [
        ("conflict-ignored", "stored-transactions/no-lost-update"),
        ("secondary-before-primary", "stored-transactions/atomic-commit"),
        ("rollback-collapsed", "stored-transactions/rollback-kept"),
        ("commit-below-read", "stored-transactions/snapshot-stable"),
        ("stale-schema-commits", "stored-tables"),
        ("index-entry-outlives-row", "stored-tables"),
        ("unique-checked-outside", "stored-tables"),
        ("stale-vote-counts", "votes-sound"),
        ("vote-not-durable", "votes-sound"),
        ("lease-from-answer", "leases-backed"),
        ("lease-ignores-drift", "leases-backed"),
    ] {
        let mut spec = saved_run(name).spec;
        let monitor = expected.split_once('/').map_or(expected, |(monitor, _)| monitor);
        spec.checks.monitors.push(monitor.to_owned());
        assert_eq!(signature(&spec).as_deref(), Some(expected), "{name}");
        spec.bugs = Default::default();
        assert_eq!(verdict(&spec), Verdict::Ok, "{name}");
    }
}

#[test]
fn audit_judges_the_answer_to_a_read() {
    let text = "name = 't'\nbudget.time = '2s'\ncheck.audit = true\n[transactions]\n[[workload]]\nkind = 'bank'\nrate = 200.0";
    let found = signature(&spec_of(text, 0, Some(Bug::NewestRead)));
    assert_eq!(found.as_deref(), Some("stored-transactions/snapshot-read"));
}

#[test]
fn finding_shows_the_past_of_its_nodes_and_keys() {
    for (name, lines) in [
        (
            "truncated-membership-stays",
            &["n1 last truncated its log at 0.449652706s: its end 2@e1 became 2@e2"][..],
        ),
        ("old-snapshot-installed", &["n3 last restarted at 2.42", "n3 last installed a snapshot at 4.48"]),
        ("removed-before-added", &["last applied a membership at"]),
        ("filtered-phantom", &["key 3 in g1 at 0.208", "@6 commits a value at @9"]),
        ("secondary-before-primary", &["key 2 in g1 at 1.47", "@3 commits a value at @5"]),
    ] {
        let Verdict::Violation(finding) = verdict(&saved_run(name).spec) else {
            panic!("{name} should fail")
        };
        for line in lines {
            assert!(finding.evidence.iter().any(|it| it.contains(line)), "{name}: {:#?}", finding.evidence);
        }
    }
}

#[test]
fn leader_must_outlast_a_small_loss_of_messages() {
    let under = |share: f64, heartbeat: &str| {
        let text = format!(
            "name = 't'\nbudget.time = '60s'\ncheck.stability = true\nworkload = [{{ rate = 0.1 }}]
            cluster.options = {{ election-timeout = ['150ms', '200ms'], heartbeat-interval = '{heartbeat}' }}
            fault = [{{ kind = 'loss', at = '1s', for = '59s', share = {share} }}]"
        );
        signature(&spec_of(&text, 0, None))
    };
    assert_eq!(under(0.15, "30ms"), None);
    assert_eq!(under(0.15, "140ms").as_deref(), Some("stability"));
    assert_eq!(under(0.3, "140ms"), None, "a large loss may depose any leader");
}
