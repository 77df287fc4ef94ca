//! Replays survive saving and loading, and invalid files give clear errors.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::fs;
use std::path::PathBuf;

use contract::{Bug, Seed, Time};
use seedbed_testbed::replay::{FORMAT, Replay};
use seedbed_testbed::report::{Finding, Fired, Verdict};
use seedbed_testbed::scenario::Scenario;
use seedbed_testbed::trail::Trail;
use sim::Digest;

/// A folder that no other test uses.
fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&folder);
    folder
}

fn replay() -> Replay {
    let text = r#"
name = "x"
[net]
loss = { min = 0, max = 0.2 }
[[workload]]
mix = { get = { min = 0.1, max = 1 }, put = 1, cas = 1 }
[[fault]]
kind = "crash"
every = { min = "1s", max = "3s" }
restart-after = { min = "200ms", max = "2s" }
"#;
    let scenario =
        Scenario::parse("x.toml", text, &["cluster.nodes=3".to_owned()]).expect("the scenario should parse");
    let plan =
        scenario.plan(Seed(4711), Some(Bug::AckBeforeFsync)).expect("the scenario should yield a plan");
    let fired = Fired {
        at: Time(1),
        name: "crash-1#1".to_owned(),
        because: "at 1s".to_owned(),
        what: "crash of n1".to_owned(),
        action: None,
        cause: None,
    };
    let finding = Finding::of_run("liveness", "nothing was answered".to_owned(), vec!["evidence".to_owned()]);
    Replay {
        format: FORMAT,
        seedbed: env!("CARGO_PKG_VERSION").to_owned(),
        scenario: scenario.source().clone(),
        plan,
        verdict: Verdict::Violation(finding),
        digest: Digest(7),
        fired: vec![fired],
        trail: Trail::default(),
    }
}

#[test]
fn replay_survives_save_and_load() {
    let path = folder("round").join("deeper").join("replay.json");
    let written = replay();
    written.save(&path).expect("the test folder should be writable");
    written.save(&path).expect("saving over an existing file should succeed");
    let read = Replay::load(&path).expect("the saved replay should be readable");
    assert_eq!(read, written);
    let scenario = read.scenario.parse().expect("the embedded scenario should parse");
    assert_eq!(
        scenario.plan(read.plan.seed, read.plan.bugs.0).expect("the scenario should yield a plan"),
        read.plan
    );
    let left: Vec<_> = fs::read_dir(path.parent().expect("the path should have a parent"))
        .expect("the folder should be readable")
        .collect();
    assert_eq!(left.len(), 1, "saving should leave no temporary file");
}

#[test]
fn invalid_replay_error_states_the_reason() {
    let folder = folder("bad");
    fs::create_dir_all(&folder).expect("the test folder should be writable");
    let path = folder.join("replay.json");
    let error_of = |text: &str| {
        fs::write(&path, text).expect("the test folder should be writable");
        let error = Replay::load(&path).expect_err("the invalid replay should be rejected").to_string();
        error.replace(&path.display().to_string(), "R")
    };
    replay().save(&path).expect("the test folder should be writable");
    let whole = fs::read_to_string(&path).expect("the saved replay should be readable");

    let half = &whole[..whole.len() / 2];
    let line = half.matches('\n').count() + 1;
    let truncated = error_of(half);
    assert!(truncated.starts_with(&format!("R: the file ends at line {line}, column ")), "{truncated}");
    assert!(truncated.ends_with("in the middle of a replay: it was cut off"), "{truncated}");
    assert_eq!(error_of("name = 3"), "R:1:2: not a replay: expected ident");
    assert_eq!(error_of("{}"), "R:1:2: not a replay: missing field `format`");
    assert_eq!(error_of(r#"{"format": 2}"#), "R:1:13: not a replay: missing field `seedbed`");
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(
        error_of(r#"{"format": 9, "seedbed": "7.1.0", "plan": "of another shape"}"#),
        format!(
            "R: written by Seedbed 7.1.0 in replay format 9, and this is Seedbed {version} with formats 2 and 3; \
             run its scenario and seed again, or replay it with that version"
        )
    );
    assert_eq!(
        error_of(&whole.replace("\"raft\"", "\"chain\"")),
        format!("R: protocol `chain` is not known to Seedbed {version}; replay it with {version}")
    );
    assert_eq!(
        error_of(&whole.replace("\"options\": {}", "\"options\": {\"keep-entries\": 5000}")),
        "R: the options of raft cannot be used: keep-entries: 5000 must be below snapshot-entries, 1000"
    );
    fs::remove_file(&path).expect("removing the replay should succeed");
    let missing = Replay::load(&path).expect_err("loading a missing file should fail").to_string();
    let cause = fs::File::open(&path).expect_err("the replay should be gone");
    assert!(missing.contains(&format!("replay.json: {cause}")), "{missing}");
}
