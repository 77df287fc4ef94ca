//! A saved failure of commands stays a test after its program changes. `check.py` measures that on the examples.

use serde_json::{Value, json};

use crate::binaries::{dir, has};
use crate::command::TestDir;
use crate::races;

/// Half of the seeds draw each side.
const SCENARIO: &str = r#"
name = "coin"
budget.time = "1s"
cluster.options.side = { one_of = ["heads", "tails"] }
service.idle.command = "/bin/sleep 100"
test.run = "/bin/sh run.sh"
test.finally = "/bin/sh audit.sh {side}"
fault = [{ kind = "pause", at = "500ms", for = "10ms" }]
"#;

const BUG: &str = "echo 'error: money is lost' >&2; exit 1";
const OTHER_BUG: &str = "echo 'error: something else' >&2; exit 1";
const EXPECT_PASS: &str = "replay r.json --allow-commands --expect pass";

fn fail_on(dir: &TestDir, side: &str, bug: &str) {
    dir.write("app/audit.sh", format!("if [ $1 = {side} ]; then {bug}; fi"));
}

/// Saves a failure that shows on heads as `r.json`.
fn saved_failure(name: &str) -> Option<TestDir> {
    let dir = dir(name, &[])?;
    dir.write("app/s.toml", SCENARIO);
    dir.write("app/run.sh", "exec /bin/sleep 0.9");
    fail_on(&dir, "heads", BUG);
    dir.line("sweep app/s.toml --seeds 0..50 --max-failures 1 --jobs 1").exits(1);
    dir.write("r.json", dir.read(&dir.only_file("runs")));
    Some(dir)
}

fn nearby(dir: &TestDir, flags: &str, code: i32) -> Value {
    dir.line(&format!("{EXPECT_PASS} --json {flags}")).exits(code).json()["replays"][0]["nearby"].clone()
}

#[test]
fn bug_that_has_moved_fails_in_the_same_nearby_run_on_any_number_of_threads() {
    let Some(dir) = saved_failure("nearby-moved") else { return };
    assert_eq!(nearby(&dir, "", 1), Value::Null, "a run that still fails needs no search");
    fail_on(&dir, "tails", BUG);
    // The scenario's path leads nowhere, so new seeds must take their folder from the replay.
    std::fs::rename(dir.0.join("app"), dir.0.join("moved")).expect("the folder is ours");
    assert_eq!(nearby(&dir, "--folder moved --nearby 0", 0), Value::Null);
    let alone = nearby(&dir, "--folder moved --jobs 1", 1);
    assert_eq!(alone["found"]["distance"], "scenario");
    assert_eq!(nearby(&dir, "--folder moved --jobs 8", 1), alone);
    let refreshed =
        dir.line("replay r.json --allow-commands --folder moved --refresh --json").exits(1).json();
    assert_eq!(refreshed["replays"][0]["report"], alone["found"]["report"]);
}

#[test]
fn fix_passes_a_stated_number_of_runs_and_other_findings_are_only_named() {
    let Some(dir) = saved_failure("nearby-fixed") else { return };
    fail_on(&dir, "tails", OTHER_BUG);
    let out = dir.line(EXPECT_PASS).exits(0).out;
    has(&out, &["40 runs without the saved finding", "had another finding: test/finally/", "something else"]);
    assert_eq!(nearby(&dir, "--nearby 3", 0)["runs"], 3);
    let out = dir.line("replay r.json --allow-commands --refresh --nearby 2").exits(4).out;
    has(&out, &["the file is unchanged 2 passed"]);
    has(&dir.line("replay r.json --allow-commands --nearby 3").exits(2).err, &["add --expect pass"]);
}

#[test]
fn test_that_now_ends_before_its_faults_is_inconclusive() {
    let Some(dir) = saved_failure("nearby-idle") else { return };
    dir.write("app/run.sh", "");
    dir.write("app/audit.sh", "");
    assert_eq!(nearby(&dir, "--nearby 4", 3)["misses"]["idle"], 4);
}

#[test]
fn search_without_its_scenario_is_inconclusive() {
    let Some(dir) = saved_failure("nearby-invalid") else { return };
    fail_on(&dir, "tails", BUG);
    let mut replay: Value = serde_json::from_str(&dir.read("r.json")).expect("a replay is JSON");
    replay["scenario"]["text"] = json!("no scenario");
    dir.write("r.json", replay.to_string());
    has(&dir.line(&format!("{EXPECT_PASS} --nearby 2")).exits(3).out, &["no longer valid"]);
}

#[test]
fn race_shows_again_after_a_new_build_has_moved_its_place() {
    let Some(dir) = races::build("nearby", "unlocked") else { return };
    dir.line("sweep scenario.toml --seeds 0..100 --max-failures 1 --jobs 1").exits(1);
    // This is how shrinking confines stalls, but no build has code at that address.
    let mut replay: Value =
        serde_json::from_str(&dir.read(&dir.only_file("runs"))).expect("a replay is JSON");
    let places = json!({ "among": [{ "file": "{here}/unlocked", "address": 1 }] });
    replay["spec"]["fault_details"] = json!({ "thread-stall-1": { "places": places } });
    dir.write("r.json", replay.to_string());
    assert_eq!(nearby(&dir, "--nearby 1", 3)["misses"]["idle"], 1);
    assert!(nearby(&dir, "", 1)["found"].is_object());
}

#[test]
fn shrinking_stops_at_its_bound_and_saves_a_failure() {
    let Some(dir) = saved_failure("shrink-bound") else { return };
    let shrunk = dir.line("shrink r.json --allow-commands --max-runs 1 --out kept/r.json --json").exits(1);
    assert_eq!(shrunk.json()["cut_short"], true);
    dir.line("replay kept/r.json --allow-commands").exits(1);
}
