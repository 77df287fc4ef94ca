//! Seeds that share a start-up, and runs that continue from its snapshot.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::binaries::{dir, has};
use crate::command::TestDir;

const FALLBACK: &str = "runs repeat their start-up";
const KEEPER: &str = "command = '{here}/keeper'\nready.output = 'ready'";
/// The first seed of a sweep also runs from the start, and that run must agree.
const SWEEP: &str = "sweep s.toml --seeds 1..6 --jobs 1 --json";

fn scenario(name: &str, service: &str, more: &str) -> Option<TestDir> {
    let dir = dir(&format!("snapshot-{name}"), &["cc"])?;
    dir.write("keeper.c", include_str!("keeper.c"));
    let build =
        Command::new("cc").args(["-O1", "-pthread", "keeper.c", "-okeeper"]).current_dir(&dir.0).status();
    assert!(build.is_ok_and(|status| status.success()), "the keeper should build");
    let settings = "name = 's'\nbudget.time = '1s'\ncluster.output.fail = 'BROKEN'";
    dir.write("s.toml", format!("{settings}\n{more}\n[service.a]\n{service}"));
    Some(dir)
}

fn without_snapshots(dir: &TestDir, line: &str) -> Value {
    let output = dir.command(&Vec::from_iter(line.split(' '))).env("SEEDBED_SNAPSHOTS", "off").output();
    serde_json::from_slice(&output.expect("seedbed should start").stdout).expect("the output should be JSON")
}

fn children(process: u32) -> Vec<u32> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let lists = threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    String::from_iter(lists).split_whitespace().filter_map(|id| id.parse().ok()).collect()
}

fn descendants(process: u32) -> Vec<u32> {
    children(process).into_iter().flat_map(|child| [vec![child], descendants(child)].concat()).collect()
}

fn is_alive(process: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    status.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
}

#[expect(clippy::disallowed_methods, reason = "the tests wait for real processes")]
fn await_some<T>(mut look: impl FnMut() -> Option<T>) -> Option<T> {
    (0..60_000).find_map(|_| {
        std::thread::sleep(Duration::from_millis(1));
        look()
    })
}

/// Starts a sweep whose runs take a while, and returns it with its first branch.
fn sweep_with_branch(dir: &TestDir, line: &str) -> (Child, u32) {
    let mut command = dir.command(&Vec::from_iter(line.split(' ')));
    let sweep = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("seedbed should start");
    // The server's children are templates. Theirs are guests and branches, and only the guests run a stub.
    let is_branch = |process: &u32| {
        fs::read_link(format!("/proc/{process}/exe")).is_ok_and(|program| program.ends_with("seedbed"))
    };
    let templates = || children(sweep.id()).into_iter().flat_map(children);
    // A guest is a copy of its supervisor until its `exec`, so the template must have started its service.
    let has_started = |template: &u32| children(*template).len() > 2;
    let branch = await_some(|| templates().filter(has_started).flat_map(children).find(is_branch));
    (sweep, branch.expect("the sweep should make a branch"))
}

#[test]
fn branches_keep_their_digests_and_leave_the_template_unchanged() {
    let Some(dir) = scenario("state", KEEPER, "") else { return };
    let sweep = dir.line(SWEEP).exits(0);
    assert!(!sweep.err.contains(FALLBACK), "{}", sweep.err);
    assert_eq!(sweep.json()["digest"], without_snapshots(&dir, SWEEP)["digest"]);
}

#[test]
fn seeds_share_the_draws_of_a_start_up_but_not_those_of_the_load() {
    let draw = "od -An -tx8 -N8 /dev/urandom";
    let service = "command = 'sh draws.sh'\nready.output = 'ready'";
    let Some(dir) = scenario("draws", service, "") else { return };
    dir.write("draws.sh", format!("echo id $({draw}); echo ready; sleep 0.5; echo id $({draw}); sleep 99"));
    let ids = |flags: &str| -> [String; 2] {
        dir.line(&format!("run s.toml --shiviz log {flags}"));
        let log = dir.read("log");
        let ids = Vec::from_iter(log.lines().filter_map(|line| Some(line.split_once("s id ")?.1.to_owned())));
        ids.try_into().expect("the service should draw twice")
    };
    let [first_start, first_load] = ids("--seed 1");
    let [second_start, second_load] = ids("--seed 2");
    assert_eq!(first_start, second_start);
    assert_ne!(first_load, second_load);
    assert_ne!(ids("--seed 8")[0], first_start);
    assert_ne!(ids("--seed 2 --set cluster.share-setup=false")[0], first_start);
}

#[test]
fn run_that_cannot_be_frozen_starts_again_and_says_why_once() {
    let Some(dir) = scenario("stopped", "command = 'sh stop.sh'\nready.output = 'ready'", "") else { return };
    dir.write("stop.sh", "sleep 99 & sleep 0.1; kill -STOP $!; sleep 0.1; echo ready; sleep 99");
    let sweep = dir.line(SWEEP);
    assert_eq!(sweep.err.matches(FALLBACK).count(), 1, "{}", sweep.err);
    has(&sweep.err, &["a signal is on its way"]);
    assert_eq!(sweep.json()["digest"], without_snapshots(&dir, SWEEP)["digest"]);
}

#[test]
fn shrinking_gives_the_same_run_with_snapshots() {
    let kills = "[[fault]]\nkind = 'kill'\ntarget = 'a-1'\nevery = '300ms'\nrestart-after = '10ms'";
    // The keeper's file outlasts a kill, and its private counter does not.
    let Some(dir) = scenario("shrink", KEEPER, kills) else { return };
    has(&dir.line("sweep s.toml --seeds 1..2").exits(1).out, &["BROKEN: of_file[0] == round"]);
    let replay = dir.only_file("runs");
    let shrink = |out: &str| format!("shrink {replay} --allow-commands --max-runs 12 --json --out {out}");
    let shrunk = dir.line(&shrink("with.json")).exits(1);
    assert!(!shrunk.err.contains(FALLBACK), "{}", shrunk.err);
    without_snapshots(&dir, &shrink("without.json"));
    assert_eq!(dir.read("with.json"), dir.read("without.json"));
}

#[test]
fn branch_that_dies_costs_no_result() {
    let Some(dir) = scenario("death", KEEPER, "") else { return };
    let line = "sweep s.toml --seeds 1..3 --jobs 1 --json --set budget.time=60s";
    let (sweep, branch) = sweep_with_branch(&dir, line);
    let kill = Command::new("kill").args(["-KILL", &branch.to_string()]).status();
    assert!(kill.is_ok_and(|status| status.success()), "the branch should still run");
    let output = sweep.wait_with_output().expect("the sweep should end");
    has(&String::from_utf8_lossy(&output.stderr), &[FALLBACK, "has died"]);
    let document: Value = serde_json::from_slice(&output.stdout).expect("the output should be JSON");
    assert_eq!(document["digest"], without_snapshots(&dir, line)["digest"]);
}

#[test]
fn no_template_or_branch_outlives_a_killed_seedbed() {
    let Some(dir) = scenario("orphans", KEEPER, "") else { return };
    let (mut sweep, _) = sweep_with_branch(&dir, "sweep s.toml --seeds 1..4 --set budget.time=10h");
    let processes = descendants(sweep.id());
    sweep.kill().and_then(|()| sweep.wait()).expect("seedbed should be killed");
    let have_ended = await_some(|| (!processes.iter().copied().any(is_alive)).then_some(()));
    assert!(have_ended.is_some(), "the processes {processes:?} should end");
}
