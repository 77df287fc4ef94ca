//! Bad input in a run gives the exit code 2, in every command that makes runs.

use super::{IDLE, scenario};
use crate::binaries::has;
use crate::command::TestDir;

const PASS: &str = "true";
const FAIL: &str = "exit 1";
const BAD: &str = r#"echo '{"seedbed": "committed"}'"#;
const WHY: &str = "printed an invalid report";

/// A scenario whose test is the script `t.sh`.
fn scripted(name: &str, script: &str) -> Option<TestDir> {
    let dir = scenario(name, &format!("test.run = 'sh t.sh'\n{IDLE}"))?;
    dir.write("t.sh", script);
    Some(dir)
}

#[test]
fn commands_that_take_a_scenario_exit_with_2() {
    let Some(dir) = scripted("bad-scenario", BAD) else { return };
    dir.line("sweep plan s.toml --seeds 0..2 --out r").exits(0);
    dir.line("sweep shard r --index 0").exits(0);
    for line in [
        "run s.toml",
        "shrink s.toml",
        "sweep s.toml --seeds 0..2 --resume",
        // This time the records come from a file.
        "sweep s.toml --seeds 0..2 --resume",
        "sweep merge r",
        "hunt s.toml --runs 2",
        "hunt s.toml --runs 2 --share",
        "compare s.toml --vary net.loss=0,0.1 --seeds 0..1",
        "budget s.toml --seeds 0..1",
    ] {
        has(&dir.line(line).exits(2).err, &["error: bad input in", WHY]);
    }
}

#[test]
fn commands_that_take_a_replay_exit_with_2() {
    let Some(dir) = scripted("bad-replay", FAIL) else { return };
    dir.line("sweep s.toml --seeds 0..1").exits(1);
    let replay = dir.only_file("runs");
    dir.write("t.sh", BAD);
    for command in
        ["replay", "replay --expect pass", "replay --refresh", "replay --keep kept", "shrink", "explain"]
    {
        has(&dir.line(&format!("{command} {replay} --allow-commands")).exits(2).err, &["bad input in", WHY]);
    }
}

/// A script that has bad input for about half of the seeds.
fn sometimes_bad(otherwise: &str) -> String {
    format!("if [ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ]; then {BAD}; else {otherwise}; fi")
}

#[test]
fn sweep_reports_its_findings_although_bad_input_decides_its_exit_code() {
    let Some(dir) = scripted("bad-mixed", &sometimes_bad(FAIL)) else { return };
    let swept = dir.line("sweep s.toml --seeds 0..8 --json").exits(2);
    let (document, totals) = (swept.json(), &swept.json()["scenarios"][0]);
    assert_eq!(document["exit_code"], 2);
    assert_eq!(totals["bad_input"]["runs"], totals["tally"]["inconclusive"]);
    has(&swept.err, &["replay: ", "bad input: ", WHY]);
    assert!(!swept.err.contains("inconclusive: seeds"), "bad input needs one note: {}", swept.err);
    let first = totals["bad_input"]["first"].as_u64().expect("some seed should have bad input");
    dir.line(&format!("run s.toml --seed {first}")).exits(2);
    for seed in 0..first {
        dir.line(&format!("run s.toml --seed {seed}")).exits(1);
    }
}

#[test]
fn bad_input_of_a_nearby_run_is_no_pass() {
    let Some(dir) = scripted("bad-nearby", &sometimes_bad(FAIL)) else { return };
    let swept = dir.line("sweep s.toml --seeds 0..8 --json").exits(2).json();
    let replays = swept["scenarios"][0]["replays"].as_object().and_then(|all| all.values().next());
    let replay = replays.and_then(|by_seed| by_seed.as_object()?.values().next()?.as_str());
    let replay = replay.expect("some seed should fail");
    dir.write("t.sh", sometimes_bad(PASS));
    let line = format!("replay {replay} --allow-commands --expect pass --nearby");
    dir.line(&format!("{line} 0")).exits(0);
    has(&dir.line(&format!("{line} 16")).exits(2).err, &["bad input in a nearby run", WHY]);
}
