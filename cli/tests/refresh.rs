//! `replay --refresh` brings back a replay that has diverged.

use serde_json::{Value, json};

use crate::command::TestDir;

/// Seedbed 0.1.0 saved this run. The transaction client has changed since, and the run now passes.
const OLD: &str = include_str!("diverged-0.1.0.json");

#[test]
fn refresh_replaces_a_diverged_replay_and_keeps_the_old_one() {
    let dir = TestDir::new("refresh-found");
    for old in ["r.json.old", "r.json.old2"] {
        dir.write("r.json", OLD);
        assert!(dir.line("replay r.json").exits(4).out.contains("--refresh"));
        let replay = &dir.line("replay r.json --refresh --json").exits(1).json()["replays"][0];
        assert_eq!(json!([replay["refresh"]["replaced"], replay["refresh"]["old"]]), json!([true, old]));
        assert_eq!(replay["report"]["verdict"]["violation"]["signature"], "isolation/G0");
        assert_eq!(replay["refresh"]["distance"], "world");
        assert_eq!(dir.read(old), OLD);
        dir.line("replay r.json").exits(1);
    }
    let refreshed = dir.read("r.json");
    assert!(!dir.line("replay r.json --refresh").exits(1).out.contains("refreshed"));
    assert_eq!(dir.read("r.json"), refreshed, "a replay that reproduces should stay as it is");
}

#[test]
fn refresh_keeps_the_run_if_only_its_digest_has_changed() {
    let dir = TestDir::new("refresh-same");
    dir.write("r.json", OLD);
    dir.line("replay r.json --refresh").exits(1);
    let refreshed = dir.read("r.json");
    let [mut replay, old]: [Value; 2] =
        [&refreshed, OLD].map(|it| serde_json::from_str(it).expect("a replay is JSON"));
    replay["digest"] = old["digest"].clone();
    dir.write("r.json", replay.to_string());
    let ran = dir.line("replay r.json --refresh --json").exits(1);
    assert_eq!(ran.json()["replays"][0]["refresh"]["distance"], "same");
    assert_eq!(dir.read("r.json"), refreshed);
}

#[test]
fn refresh_leaves_the_file_alone_if_no_run_has_its_verdict() {
    let dir = TestDir::new("refresh-none");
    let mut replay: Value = serde_json::from_str(OLD).expect("a replay is JSON");
    replay["verdict"] = json!({ "inconclusive": { "what": "a reason that no run gives" } });
    dir.write("r.json", replay.to_string());
    assert!(dir.line("replay r.json --refresh").exits(4).out.contains("the file is unchanged"));
    assert_eq!(dir.read("r.json"), replay.to_string());
    assert!(!dir.0.join("r.json.old").exists());
}

#[test]
fn refresh_knows_an_assertion_by_its_words_or_by_its_place() {
    let dir = TestDir::new("refresh-reworded");
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../replays/state-transfer-truncates.json");
    let text = std::fs::read_to_string(path).expect("the replay should be readable");
    dir.write("r.json", &text);
    let mut replay: Value = serde_json::from_str(&text).expect("a replay is JSON");
    // The assertion's line may have moved since the file was saved.
    replay["verdict"] =
        dir.line("replay r.json --json").exits(1).json()["replays"][0]["report"]["verdict"].clone();
    replay["digest"] = json!("0".repeat(32));
    let reworded = |text: String| text.replace("the range is reversed", "other words");
    let moved = |text: String| text.replace("vr/log.rs", "vr/old.rs");
    let text = replay.to_string();
    for (text, code) in [(reworded(text.clone()), 1), (moved(text.clone()), 1), (moved(reworded(text)), 4)] {
        dir.write("r.json", text);
        dir.line("replay r.json --refresh --nearby 0").exits(code);
    }
}
