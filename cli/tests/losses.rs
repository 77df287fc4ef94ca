//! Findings survive full disks, shared folders and signals, and lost output is reported.

use std::fs;

#[cfg(unix)]
use crate::command::CommandOutput;
use crate::command::{IMPOSSIBLE, SCENARIO, TestDir};

const FAILING: [&str; 6] = ["sweep", "small.toml", "--seeds", "5..6", "--set", IMPOSSIBLE];

#[test]
fn unwritable_replay_folder_is_rejected_before_running() {
    let dir = TestDir::new("no-folder");
    fs::write(dir.0.join("runs"), "a file").expect("the test file should be writable");
    let ran = dir.run(&FAILING).exits(2);
    assert!(ran.err.starts_with("error: runs: "), "{}", ran.err);
    assert!(ran.err.contains("give a writable folder with --out"), "{}", ran.err);
    assert!(!ran.err.contains("finding"), "{}", ran.err);
}

#[test]
fn passing_sweep_leaves_no_replay_folder() {
    let dir = TestDir::new("no-replays");
    dir.run(&["sweep", "small.toml", "--seeds", "5", "--out", "found"]).exits(0);
    assert!(!dir.0.join("found").exists());
}

#[test]
fn replay_is_printed_to_stdout_when_its_file_cannot_be_saved() {
    let dir = TestDir::new("not-saved");
    dir.run(&FAILING).exits(1);
    // Put a non-empty folder at the replay's path, so that saving the replay fails.
    let file = dir.only_file("runs");
    fs::remove_file(dir.0.join(&file)).expect("the replay file should exist");
    fs::create_dir_all(dir.0.join(&file).join("in-the-way"))
        .expect("creating a folder at the replay's path should succeed");
    let ran = dir.run(&FAILING).exits(1);
    assert_eq!(ran.field("  finding"), "liveness: 1 seed");
    let warning = format!("its replay could not be saved: runs{}small-5-", std::path::MAIN_SEPARATOR);
    assert!(ran.err.contains(&warning), "{}", ran.err);
    assert!(ran.field("    not saved:").starts_with(&file), "{}", ran.out);
    let replay =
        ran.out.lines().find(|line| line.starts_with('{')).expect("stdout should contain the unsaved replay");
    fs::write(dir.0.join("by-hand.json"), replay).expect("the test file should be writable");
    dir.run(&["replay", "by-hand.json"]).exits(1).field("reproduced");

    let json = dir.run(&[&FAILING[..], &["--json"]].concat()).exits(1).json();
    assert_eq!(json["scenarios"][0]["not_saved"]["liveness"]["replay"]["plan"]["seed"], 5);
}

#[test]
fn sweeps_that_share_a_folder_keep_each_others_replays() {
    let dir = TestDir::new("shared");
    let changed = SCENARIO.replace("nodes = 3", "nodes = 5");
    fs::create_dir(dir.0.join("other")).expect("the subfolder should be created");
    fs::write(dir.0.join("other/small.toml"), changed).expect("the test file should be writable");
    let sweep = |args: &[&str]| dir.run(&[&FAILING[..], args].concat()).exits(1);
    sweep(&[]);
    sweep(&["--set", "cluster.clients=3"]);
    sweep(&["other/small.toml"]);
    sweep(&["--bug", "ack-before-fsync"]);
    let count = || fs::read_dir(dir.0.join("runs")).expect("the replay folder should be readable").count();
    assert_eq!(count(), 4, "four distinct runs should leave four replays");
}

#[test]
fn replay_is_saved_for_very_long_scenario_name() {
    let dir = TestDir::new("long-name");
    let long = SCENARIO.replace("\"small\"", &format!("\"{}\"", "größer/".repeat(60)));
    fs::write(dir.0.join("small.toml"), long).expect("the test file should be writable");
    dir.run(&FAILING).exits(1);
    assert!(dir.only_file("runs").starts_with("runs/größer_größer_"));
}

#[test]
fn saved_failing_run_can_be_replayed_to_confirm_a_fix() {
    let dir = TestDir::new("fixed");
    dir.run(&FAILING).exits(1);
    let file = &dir.only_file("runs");
    let red = dir.run(&["replay", file, "--expect", "pass"]).exits(1);
    assert_eq!(red.field("now"), "Too little progress after the faults ended");
    let version = dir.run(&["--version"]).exits(0).out;
    assert_eq!(red.field("saved by"), version.trim_end().replace("seedbed", "Seedbed"));
    assert_eq!(red.field("made from"), format!("seedbed run small.toml --seed 5 --set {IMPOSSIBLE}"));
    // Simulate a fix by relaxing the liveness check in the replay.
    let fixed = dir.read(file).replacen("\"operations\": 1000000", "\"operations\": 1", 1);
    fs::write(dir.0.join(file), fixed).expect("the test file should be writable");
    dir.run(&["replay", file]).exits(4);
    let green = dir.run(&["replay", file, "--expect", "pass"]).exits(0);
    assert_eq!(green.field("when saved"), "Too little progress after the faults ended");
}

#[test]
fn model_checker_counterexample_can_be_replayed_to_confirm_a_fix() {
    let dir = TestDir::new("fixed-exploration");
    let explore = ["explore", "raft", "--bug", "vote-not-durable", "--timers", "2", "--crashes", "1"];
    dir.run(&[&explore[..], &["--out", "found.json"]].concat()).exits(1);
    dir.run(&["replay", "found.json", "--expect", "pass"]).exits(1);
    let fixed = dir.read("found.json").replacen("\"vote-not-durable\"", "null", 1);
    fs::write(dir.0.join("found.json"), fixed).expect("the test file should be writable");
    dir.run(&["replay", "found.json"]).exits(4);
    dir.run(&["replay", "found.json", "--expect", "pass"]).exits(0);
}

#[test]
fn planting_a_bug_in_code_that_the_scenario_never_runs_is_rejected() {
    let dir = TestDir::new("in-vain");
    let stderr = |args: &[&str]| dir.run(args).exits(2).err;
    let bug = ["--bug", "lower-epoch-accepted"];
    for command in
        [&["run", "small.toml"][..], &["sweep", "small.toml", "--seeds", "5"], &["explore", "raft"]]
    {
        let stderr = stderr(&[command, &bug].concat());
        assert!(stderr.contains("--bug lower-epoch-accepted lives in zab, and "), "{stderr}");
    }
    // `compare` accepts `--bug` if the planted bug is in at least one of the compared protocols.
    let vary = ["compare", "small.toml", "--vary", "cluster.protocol=raft,zab", "--seeds", "0..1"];
    dir.run(&[&vary[..], &bug].concat()).exits(0);
}

#[cfg(target_os = "linux")]
#[test]
fn failed_stdout_write_fails_the_command() {
    let dir = TestDir::new("full");
    for args in [&["run", "small.toml", "--json"][..], &["list"], &["--help"]] {
        let full = fs::File::options().write(true).open("/dev/full").expect("/dev/full should open");
        let mut command = dir.command(args);
        let ran = CommandOutput::from(command.stdout(full).output().expect("seedbed should start")).exits(2);
        assert!(ran.err.contains("not all of the output could be written: "), "{}", ran.err);
    }
}

#[cfg(unix)]
#[test]
fn sweep_still_reports_its_failures_after_two_sigterms() {
    use std::io::{BufRead, BufReader};
    use std::process::Stdio;

    use rustix::process::{Pid, Signal, kill_process};

    let dir = TestDir::new("terminated");
    let sweep = ["sweep", "small.toml", "--seeds", "0..@a b", "--set", IMPOSSIBLE, "--jobs", "1", "--json"];
    let mut command = dir.command(&sweep);
    let mut child =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("seedbed should start");
    let mut err = BufReader::new(child.stderr.take().expect("the child's stderr should be piped"));
    // Wait for the first finding, so that the signal arrives while the sweep is running.
    err.read_line(&mut String::new()).expect("stderr should be readable");
    for _ in 0..2 {
        kill_process(Pid::from_child(&child), Signal::TERM).expect("the child should get the signal");
    }
    let rest: Vec<String> = err.lines().map(|line| line.expect("stderr should be readable")).collect();
    let ran = CommandOutput::from(child.wait_with_output().expect("waiting for the sweep should succeed"))
        .exits(75);
    assert!(rest[0].starts_with("small: "), "{rest:?}");
    let above_ending = rest[..rest.len() - 2].iter().rfind(|line| !line.starts_with("    "));
    assert!(above_ending.is_some_and(|line| line.starts_with("  finding liveness: ")), "{rest:?}");
    let json = ran.json();
    assert_eq!(json["end"], "interrupted");
    let left = json["seeds_left"].as_str().expect("an interrupted sweep should report `seeds_left`");
    let go_on = format!(
        "seedbed sweep small.toml --seeds '{left}' --set {IMPOSSIBLE} --jobs 1 --max-failures 9 --out runs --json"
    );
    assert_eq!(json["go_on"], go_on);
    assert_eq!(rest.last(), Some(&format!("  {go_on}")));
}

#[test]
fn run_that_exceeds_a_resource_limit_is_reported_as_unfinished() {
    let dir = TestDir::new("not-finished");
    // On a busy machine, a short run can end between two measurements of its memory.
    let run = dir.run(&["run", "small.toml", "--memory", "1MiB", "--set", "budget.time=600s"]).exits(3);
    assert!(run.out.starts_with("not finished: the run took more than 1 MiB of memory; "), "{}", run.out);

    let sweep = ["sweep", "small.toml", "--seeds", "5..8", "--timeout", "1us", "--jobs", "2"];
    let ran = dir.run(&sweep).exits(3);
    assert!(ran.field("  not finished:").starts_with("3 runs, the first with seed 5: "), "{}", ran.out);
    let (_, go_on) = ran
        .out
        .split_once("seeds done: none; go on with\n")
        .expect("the output should include a resume command");
    assert_eq!(go_on, "  seedbed sweep small.toml --seeds 5..8 --timeout 1us --jobs 2 --out runs\n");
    let json = dir.run(&[&sweep[..], &["--json"]].concat()).exits(3).json();
    assert_eq!(json["scenarios"][0]["not_finished"][0]["seed"], 5);
    assert_eq!(
        json["scenarios"][0]["tally"]["runs"], 0,
        "unfinished runs should not count in the sweep's totals"
    );
}
