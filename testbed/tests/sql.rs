//! The SQL workloads on the built-in servers: their planted bugs, their anomalies, and the mistakes of their scenarios.

use std::collections::BTreeSet;
use std::path::Path;

use seedbed_testbed::checker::Budget;
use seedbed_testbed::checker::isolation::{AnomalyKind, lists};
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::show::record;
use seedbed_testbed::timeline::Keep;
use seedbed_testbed::view::story::{Length, tell};
use seedbed_testbed::{Bug, Seed, Verdict, run_spec};

use crate::specs::{spec, spec_of, verdict};

const CLIENTS: &str =
    "name = 's'\nbudget.time = '4s'\ncluster.clients = 3\ncluster.client.speaks = 'postgres'\n";

#[test]
fn swarm_finds_each_bug_of_sql() {
    for (bug, checks) in [
        (Bug::StaleSchemaCommits, &["stored-tables"][..]),
        (Bug::IndexEntryOutlivesRow, &["stored-tables"]),
        (Bug::UniqueCheckedOutside, &["statement"]),
        (Bug::FilteredPhantom, &["strict serializable"]),
        (Bug::FilterLostInPushDown, &["query-result"]),
    ] {
        let run = |seed, bug| verdict(&spec("sql/swarm.toml", Some("lists"), seed, bug));
        let shows = |seed: &u64| matches!(run(*seed, Some(bug)), Verdict::Violation(it) if checks.contains(&&*it.check));
        let seed = (0..40).find(shows).unwrap_or_else(|| panic!("no seed shows {bug} by {checks:?}"));
        assert_eq!(run(seed, None), Verdict::Ok, "{bug}, seed {seed}");
    }
}

#[test]
fn constraints_judges_duplicates_and_own_writes_without_the_audit() {
    let text = format!("{CLIENTS}[transactions]\n[[workload]]\nkind = 'constraints'\nrate = 100.0\nkeys = 8");
    let verdict = |bug| verdict(&spec_of(&text, 0, bug));
    assert_eq!(verdict(None), Verdict::Ok);
    for bug in [Bug::UniqueCheckedOutside, Bug::FilterLostInPushDown] {
        assert!(matches!(verdict(Some(bug)), Verdict::Violation(it) if it.check == "statement"), "{bug}");
    }
}

#[test]
fn foreign_keys_finds_an_orphan_with_and_without_the_audit() {
    for (audit, check) in [(false, "foreign-key"), (true, "stored-tables")] {
        let workload = "[[workload]]\nkind = 'foreign-keys'\nrate = 200.0\nkeys = 3";
        let text = format!("{CLIENTS}check.audit = {audit}\ntransactions.isolation = 'snapshot'\n{workload}");
        let verdict = |bug| verdict(&spec_of(&text, 0, bug));
        assert_eq!(verdict(None), Verdict::Ok);
        let planted = verdict(Some(Bug::ParentNotWatched));
        assert!(matches!(&planted, Verdict::Violation(it) if it.check == check), "{planted:?}");
    }
}

#[test]
fn schema_changes_finds_a_stale_writer_without_the_audit() {
    let workload = "[[workload]]\nkind = 'schema-changes'\nrate = 100.0\nkeys = 4";
    let text = format!("{CLIENTS}transactions.isolation = 'snapshot'\n{workload}");
    let run = |seed, bug| verdict(&spec_of(&text, seed, bug));
    let shows = |seed: &u64| matches!(run(*seed, Some(Bug::StaleSchemaCommits)), Verdict::Violation(it) if it.check == "schema-change");
    let seed = (0..30).find(shows).expect("a seed should show the bug");
    assert_eq!(run(seed, None), Verdict::Ok, "seed {seed}");
}

#[test]
fn quickstart_builds_indexes_while_regions_move() {
    let spec = spec("sql/quickstart.toml", None, 0, None);
    let (result, _) = record(&spec, Keep::default(), None);
    assert_eq!(result.report.verdict, Verdict::Ok);
    assert_eq!(result.report.digest, run_spec(&spec, Default::default()).report.digest);
    for measure in ["index-builds", "regions-split", "regions-moved", "crashes"] {
        assert!(result.measurements.value(measure) > Some(0.0), "{measure}");
    }
}

#[test]
fn phantom_has_a_story() {
    let saved = Path::new(env!("CARGO_MANIFEST_DIR")).join("../replays/filtered-phantom.json");
    let saved = seedbed_testbed::replay::SavedRun::load(&saved).expect("the replay should load");
    let (_, timeline) = record(&saved.spec, Keep::default(), None);
    assert!(tell(&timeline, Length::Short).pop().is_some_and(|step| step.breaks.is_some()));
}

#[test]
fn hermitage_shows_only_write_skew_and_only_at_snapshot_isolation() {
    for (level, expected) in [("snapshot", &[AnomalyKind::G2Item][..]), ("serializable", &[])] {
        let text = format!(
            "{CLIENTS}transactions.isolation = '{level}'\n[[workload]]\nkind = 'hermitage'\nrate = 15.0"
        );
        let scenario = Scenario::parse("test.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}"));
        let result = run_spec(
            &scenario.spec(Seed(0), None).expect("the scenario should yield a spec"),
            Default::default(),
        );
        assert_eq!(result.report.verdict, Verdict::Ok, "{level}");
        assert!(result.report.operations.answered > 20, "{level}");
        let decision =
            lists::decide(&result.transactions.lists, Budget::default()).expect("the history is well-formed");
        let kinds = BTreeSet::from_iter(decision.report.anomalies.iter().map(|anomaly| anomaly.kind));
        assert_eq!(Vec::from_iter(kinds), expected, "{level}");
    }
}

#[test]
fn mistakes_about_sql_are_named() {
    let (plain, store) = ("name = 's'\n", "[transactions]\n[[workload]]\nkind = ");
    for (text, expected) in [
        (format!("{plain}{store}'index'"), "`index` is a workload of SQL"),
        (
            format!("{plain}transactions.isolation = 'read-committed'\nworkload = [{{ kind = 'bank' }}]"),
            "only SQL clients",
        ),
        (format!("{CLIENTS}[[workload]]\nkind = 'bank'"), "SQL clients run transactions"),
        (format!("{CLIENTS}{store}'range-read'"), "SQL clients do not run `range-read`"),
        (format!("{CLIENTS}{store}'bank'\nkeys = 10001"), "at most 10000 keys"),
        (format!("{CLIENTS}{store}'bank'\n[[workload]]\nkind = 'hermitage'"), "raise `cluster.clients` to 6"),
        (format!("{CLIENTS}cluster.client.port = 5432\n{store}'bank'"), "need only `speaks`"),
        (
            format!("{CLIENTS}transactions.move-every = '1s'\nworkload = [{{ kind = 'bank' }}]"),
            "random moves",
        ),
    ] {
        let error = Scenario::parse("test.toml", &text, &[]).map(drop).expect_err(&text).to_string();
        assert!(error.contains(expected), "{text}\n{error}");
    }
}
