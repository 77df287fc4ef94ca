//! Every saved failure fails again in the same way, and not without its bug.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::fs;
use std::path::Path;

use seedbed_testbed::plan::Plan;
use seedbed_testbed::refresh::refresh;
use seedbed_testbed::replay::{Replay, SavedRun};
use seedbed_testbed::report::FindingKind;
use seedbed_testbed::shrink::{Effort, InTurn};
use seedbed_testbed::{Bugs, Report, RunContext, RunOptions, RunSpec, Verdict, run, run_spec};

/// The replays in a folder, by path.
fn saved_runs(folder: &str) -> Vec<(String, SavedRun)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut found: Vec<_> = fs::read_dir(&folder)
        .into_iter()
        .flatten()
        .map(|entry| entry.expect("the folder should be readable").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "json"))
        .map(|path| (path.display().to_string(), SavedRun::load(&path).expect("the replay should load")))
        .collect();
    found.sort_by(|a, b| a.0.cmp(&b.0));
    assert!(!found.is_empty(), "{} should contain at least one replay", folder.display());
    found
}

/// The replays that the released type can hold. A `Plan` lacks placement, SQL and the newer settings.
pub(crate) fn replays() -> Vec<(String, Replay)> {
    let is_plan = |spec: &RunSpec| RunSpec::from(&Plan::from(spec.clone())) == *spec;
    let plans = saved_runs("../replays").into_iter().filter(|(_, saved)| is_plan(&saved.spec));
    let load = |path: &str| Replay::load(Path::new(path)).expect("the replay should load");
    plans.map(|(path, _)| (path.clone(), load(&path))).collect()
}

fn report_of(spec: &RunSpec) -> Report {
    run_spec(spec, Default::default()).report
}

/// The digests were made by an optimised build on another machine: this test also shows that digests depend on neither.
#[test]
fn saved_replays_reproduce_their_failure_and_digest() {
    for (path, saved) in saved_runs("../replays") {
        let report = report_of(&saved.spec);
        assert_eq!(report.digest, saved.digest, "{path}");
        assert!(saved.is_reproduced_by(&report), "{path}: {}", report.verdict);
    }
}

#[test]
fn saved_replays_pass_when_their_planted_bug_is_removed() {
    for (path, mut saved) in saved_runs("../replays") {
        saved.spec.bugs = Bugs::NONE;
        assert_eq!(report_of(&saved.spec).verdict, Verdict::Ok, "{path}");
    }
}

pub(crate) fn saved_run(name: &str) -> SavedRun {
    SavedRun::load(&Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../replays/{name}.json")))
        .expect(name)
}

pub(crate) fn replay(name: &str) -> Replay {
    saved_run(name).into()
}

#[test]
fn refresh_finds_the_saved_failure_in_another_world_unless_the_bug_is_gone() {
    let mut saved = saved_run("lost-journal-ignored");
    let search =
        |saved: &SavedRun, runs| refresh(saved, Effort { runs, events: 1_000_000 }, &InTurn, &mut |_| true);
    saved.spec.world.seed.0 += 1;
    let result = search(&saved, 5_000);
    let (spec, _) = result.found.expect("a nearby run should fail");
    assert!(result.runs > 1, "the changed seed should have hidden the failure");
    assert!(report_of(&spec).verdict.agrees(&saved.verdict));
    saved.spec.bugs = Bugs::NONE;
    assert!(search(&saved, 200).found.is_none());
}

#[test]
fn ending_has_its_kind_and_its_nodes_and_a_new_replay_keeps_them() {
    for (name, kind, nodes) in [
        ("vote-not-durable", FindingKind::Safety, &[1, 2][..]),
        ("new-leader-acked-early", FindingKind::ForbiddenInput, &[2]),
        ("old-snapshot-installed", FindingKind::Assertion, &[3]),
        ("snapshot-offset-kept", FindingKind::Liveness, &[1]),
        ("transfer-never-aborted", FindingKind::Liveness, &[]),
    ] {
        let SavedRun { scenario, spec, .. } = saved_run(name);
        let ending = run_spec(&spec, RunContext::default()).ending;
        let violation = ending.violation().expect("the replay should fail");
        assert_eq!(violation.kind, kind, "{name}");
        assert_eq!(Vec::from_iter(violation.subjects.nodes.iter().map(|node| node.0)), nodes, "{name}");
        let file = serde_json::to_value(SavedRun::record(scenario, spec)).expect("a replay should serialise");
        let expected = (!nodes.is_empty()).then(|| serde_json::json!({ "nodes": nodes }));
        assert_eq!(file.get("subjects"), expected.as_ref(), "{name}");
    }
}

fn finding_of(name: &str) -> seedbed_testbed::report::Finding {
    let Verdict::Violation(finding) = run(&replay(name).plan, RunOptions::default()).report.verdict else {
        panic!("replay {name} should end in a violation")
    };
    finding
}

#[test]
fn violation_report_names_the_acknowledged_write_lost_in_a_crash() {
    let lost = |name| finding_of(name).evidence.into_iter().find(|line| line.contains(" in the crash at "));
    let ends =
        |name, why| assert!(lost(name).is_some_and(|line| line.ends_with(why)), "{name}: {:?}", lost(name));
    ends("ack-before-fsync", "its journal had reported that write as durable");
    ends("vote-not-durable", "without waiting for that write");
    ends("ack-before-durable", "without waiting for that write");
    assert_eq!(
        lost("old-term-committed"),
        None,
        "the finding for old-term-committed should not blame a write lost in a crash"
    );
}

#[test]
fn failed_assertion_is_reported_with_its_node_and_time() {
    let mut assertions = 0;
    for (path, replay) in replays() {
        if matches!(&replay.verdict, Verdict::Violation(finding) if finding.check == "assertion") {
            let report = run(&replay.plan, RunOptions::default()).report;
            let Verdict::Violation(finding) = report.verdict else {
                panic!("replay {path} should end in a violation")
            };
            let who = finding.message.split_once(&format!(" at {}: ", report.simulated));
            assert!(who.is_some_and(|(who, _)| who.starts_with(['n', 'c'])), "{path}: {}", finding.message);
            assertions += 1;
        }
    }
    assert!(assertions > 0, "at least one replay should end in a failed assertion");
}

/// Each of these failed without a planted bug: through a bug of Seedbed's own, or as a false alarm.
#[test]
fn replays_of_fixed_bugs_pass() {
    for (path, saved) in saved_runs("tests/fixed") {
        assert_ne!(saved.verdict, Verdict::Ok, "{path}");
        assert_eq!(report_of(&saved.spec).verdict, Verdict::Ok, "{path}");
    }
}

#[test]
fn protocol_violation_names_the_message_and_its_sender() {
    let message = finding_of("ack-beyond-append").message;
    let (_, input) = message.split_once("; n").expect(&message);
    assert!(input[1..].starts_with(" sent it: g0 append"), "{message}");
    let Replay { scenario, plan, .. } = replay("ack-beyond-append");
    let traced = Replay::record(scenario, plan).verdict;
    assert_eq!(
        traced,
        Verdict::Violation(finding_of("ack-beyond-append")),
        "tracing should not change the finding"
    );
}
