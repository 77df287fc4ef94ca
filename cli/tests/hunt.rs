//! `hunt`, `explain` and `budget`.

#![expect(deprecated, reason = "these tests also cover the released interface")]

use std::fs;
use std::process::Stdio;

use serde_json::{Value, json};
use testbed::replay::Replay;

use crate::command::{CommandOutput, IMPOSSIBLE, SCENARIO, TestDir};

const HUNT: &str = "hunt abd/swarm --runs 300 --json";

fn result(ran: &CommandOutput) -> [Value; 4] {
    ["runs", "states", "digest", "findings"].map(|field| ran.json()[field].clone())
}

#[test]
fn hunt_command_gives_the_same_result_on_any_thread_count() {
    let dir = TestDir::new("hunt-threads");
    let hunt = |more: &str| {
        dir.line(&format!("hunt abd/swarm --bug tag-not-durable --runs 3000 --json {more}")).exits(1)
    };
    let alone = result(&hunt("--jobs 1"));
    assert_eq!(alone, result(&hunt("--jobs 5")));
    let replay = dir.only_file("runs");
    assert_eq!(alone[3][0]["replay"], *replay);
    assert!(dir.line(&format!("replay {replay}")).exits(1).field("branch").contains("with seed"));
    // Format 2 holds a branch's seed in a name, which an edit can damage.
    let format_2 = Replay::load(&dir.0.join(&replay)).expect("the hunt's replay should load");
    dir.write("edited.json", json!(format_2).to_string().replace("branch#", "branch#x"));
    assert!(dir.line("replay edited.json").exits(2).err.contains("branch#x"));
    assert_ne!(alone, result(&hunt("--seed 1")));
}

#[test]
fn hunt_command_gives_the_same_result_with_one_or_several_processes() {
    let dir = TestDir::new("hunt-share");
    let (alone, shared) = (result(&dir.line(HUNT).exits(0)), format!("{HUNT} --share"));
    let start = |_| {
        dir.command(&Vec::from_iter(shared.split(' '))).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
    };
    for worker in [1, 2, 3].map(start) {
        let output = worker
            .and_then(|worker| worker.wait_with_output())
            .expect("the hunt worker should start and finish");
        assert_eq!(result(&CommandOutput::from(output).exits(0)), alone);
    }
    let part = format!("{}/16/16.json", dir.only_file("runs/hunts"));
    dir.write(&part, "[{");
    assert!(dir.line(&shared).exits(2).err.contains("16.json: the file is damaged"));
    // Simulate a worker that claimed some runs and then died: delete its result file, but keep its claim file.
    fs::remove_file(dir.0.join(part)).expect("the worker's result file should exist");
    assert_eq!(result(&dir.line(&shared).exits(0)), alone);
}

#[test]
fn hunt_command_fails_if_runs_are_inconclusive_or_the_planted_bug_is_unreachable() {
    let dir = TestDir::new("hunt-open");
    dir.line("hunt small.toml --runs 40").exits(0);
    assert!(
        dir.line("hunt small.toml --runs 20 --set budget.events=10").exits(3).out.contains("20 inconclusive")
    );
    assert!(dir.line("hunt small.toml --bug promise-forgotten").exits(2).err.contains("cannot reach"));
}

#[test]
fn liveness_failure_shows_the_leader_term_and_cluster_members() {
    let dir = TestDir::new("hunt-liveness");
    for command in ["sweep --seeds 0..3", "hunt"] {
        let out = dir.line(&format!("{command} small.toml --set {IMPOSSIBLE}")).exits(1).out;
        assert!(out.contains("is leader of e") && out.contains("n1,n2,n3"), "{out}");
    }
}

#[test]
fn hunt_command_shows_the_evidence_of_a_finding() {
    let dir = TestDir::new("hunt-evidence");
    let hunt = dir.line("hunt percolator/swarm --row raft-lsm --bug conflict-ignored --runs 50").exits(1).out;
    let replay = dir.line(&format!("replay {}", dir.only_file("runs"))).exits(1).out;
    let evidence = replay.split_once("\nevidence\n").expect("the replay should have evidence").1;
    let first = evidence.lines().next().expect("the evidence should have a line");
    assert!(hunt.contains(first), "{hunt}");
}

#[test]
fn explain_output_fits_the_terminal_and_does_not_depend_on_thread_count() {
    let dir = TestDir::new("explain");
    let explain = |jobs| {
        dir.line_within(60, &format!("explain @replays/ack-before-fsync.json --jobs {jobs}")).exits(1).out
    };
    let out = explain(1);
    assert!(out.contains("at 0.1610 s") && out.lines().all(|line| line.chars().count() <= 60), "{out}");
    assert_eq!(out, explain(3));
    dir.line("explain small.toml").exits(2);
}

#[test]
fn learnt_budget_passes_normal_runs_and_fails_a_run_with_too_many_messages() {
    let dir = TestDir::new("budget");
    let learnt = dir.line("budget small.toml --seeds 0..20").exits(0);
    let scenario = SCENARIO.replace("[check]", &format!("[check]\ncost {}", learnt.field("cost")));
    dir.write("small.toml", &scenario);
    dir.line("sweep small.toml --seeds 20..40").exits(0);
    dir.write(
        "chatty.toml",
        scenario.replace("[cluster]", "[cluster]\noptions = { heartbeat-interval = \"500us\" }"),
    );
    let ran = dir.line("run chatty.toml").exits(1);
    assert_eq!(
        (ran.field("verdict"), ran.field("signature")),
        ("A cost budget was exceeded", "cost/messages")
    );
    dir.line("budget chatty.toml --seeds 0..2").exits(0);
    dir.line("budget small.toml --seeds 0..").exits(2);
}

#[test]
fn sweep_and_hunt_report_a_cost_that_has_shifted_but_is_within_its_budget() {
    let dir = TestDir::new("usual");
    let learnt = dir.line("budget small.toml --seeds 0..200").exits(0);
    let (_, table) = learnt.out.split_once("and add this table:\n").expect("budget should print a table");
    let scenario = SCENARIO.replace("[check]", &format!("[check]\ncost {}", learnt.field("cost")));
    dir.write("small.toml", scenario + table);
    dir.line("sweep small.toml --seeds 200..350").exits(0);
    let swept =
        dir.line("sweep small.toml --seeds 200..350 --bug everything-sent-twice --json").exits(1).json();
    let hunted = dir.line("hunt small.toml --runs 3000 --bug everything-sent-twice --json").exits(1).json();
    assert_eq!(hunted["findings"], json!([]));
    for shifts in [&swept["scenarios"][0]["unusual"], &hunted["unusual"]] {
        assert!(
            shifts[0]["usual"]["that"].as_str().is_some_and(|claim| claim.starts_with("peer-")),
            "{shifts}"
        );
    }
}
