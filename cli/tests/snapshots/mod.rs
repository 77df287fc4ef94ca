//! Runs that continue from a snapshot of their start-up.

mod sharing;

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::binaries::{dir, has};
use crate::command::TestDir;

const FALLBACK: &str = "runs repeat their start-up";
/// The keeper's file outlasts a kill, and its private counter does not. So each kill is a failure.
const KEEPER: &str = "command = '{here}/keeper'\nready.output = 'ready'";
const SHRINK: &str = "shrink s.toml --jobs 1 --out small.json --max-runs";

fn kills(timing: &str) -> String {
    format!("[[fault]]\nkind = 'kill'\ntarget = 'a-1'\n{timing}\nrestart-after = '10ms'")
}

fn scenario(name: &str, service: &str, more: &str) -> Option<TestDir> {
    let dir = dir(&format!("snapshot-{name}"), &["cc"])?;
    dir.write("keeper.c", include_str!("keeper.c"));
    let build =
        Command::new("cc").args(["-O1", "-pthread", "keeper.c", "-okeeper"]).current_dir(&dir.0).status();
    assert!(build.is_ok_and(|status| status.success()), "the keeper should build");
    let settings = "name = 's'\ncluster.output.fail = 'BROKEN'";
    dir.write("s.toml", format!("{settings}\n{more}\n[service.a]\n{service}"));
    Some(dir)
}

/// Checks that shrinking without snapshots saves the replay that is there now.
fn assert_same_without_snapshots(dir: &TestDir, runs: u32) {
    let replay = dir.read("small.json");
    fs::remove_file(dir.0.join("small.json")).expect("the replay should exist");
    let output = shrink(dir, runs).env("SEEDBED_SNAPSHOTS", "off").output();
    assert_eq!(output.expect("seedbed should start").status.code(), Some(1));
    assert_eq!(dir.read("small.json"), replay);
}

fn shrink(dir: &TestDir, runs: u32) -> Command {
    dir.command(&Vec::from_iter(format!("{SHRINK} {runs}").split(' ')))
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

/// Starts to shrink a run that takes a while, and returns that process with its first branch.
fn shrink_with_branch(dir: &TestDir) -> (Child, u32) {
    let search = shrink(dir, 1).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let search = search.expect("seedbed should start");
    // The server's children are templates. Theirs are guests and branches, and only the guests run a stub.
    let is_branch = |process: &u32| {
        fs::read_link(format!("/proc/{process}/exe")).is_ok_and(|program| program.ends_with("seedbed"))
    };
    let templates = || children(search.id()).into_iter().flat_map(children);
    // A guest is a copy of its supervisor until its `exec`, so the template must have started its service.
    let has_started = |template: &u32| children(*template).len() > 2;
    let branch = await_some(|| templates().filter(has_started).flat_map(children).find(is_branch));
    (search, branch.expect("shrinking should make a branch"))
}

#[test]
fn branches_keep_their_results_and_leave_the_template_unchanged() {
    let faults = format!("budget.time = '1s'\n{}", kills("every = '400ms'"));
    let Some(dir) = scenario("state", KEEPER, &faults) else { return };
    let shrunk = dir.line(&format!("{SHRINK} 12")).exits(1);
    assert!(!shrunk.err.contains(FALLBACK), "{}", shrunk.err);
    has(&dir.read("small.json"), &["BROKEN: of_file[0] == round"]);
    assert_same_without_snapshots(&dir, 12);
}

#[test]
fn run_that_cannot_be_frozen_starts_again_and_says_why_once() {
    let service = "command = 'sh stop.sh'\nready.output = 'ready'";
    let Some(dir) = scenario("stopped", service, "budget.time = '1s'") else { return };
    let stop = "sleep 99 & sleep 0.1; kill -STOP $!; sleep 0.1";
    dir.write("stop.sh", format!("{stop}; echo ready; sleep 0.5; echo BROKEN; sleep 99"));
    let shrunk = dir.line(&format!("{SHRINK} 6")).exits(1);
    assert_eq!(shrunk.err.matches(FALLBACK).count(), 1, "{}", shrunk.err);
    has(&shrunk.err, &["a signal is on its way"]);
    assert_same_without_snapshots(&dir, 6);
    has(&dir.line("explain small.json --allow-commands --moments 3 --futures 1").exits(1).err, &[FALLBACK]);
}

#[test]
fn branch_that_dies_costs_no_result() {
    let faults = format!("budget.time = '61s'\n{}", kills("at = '60s'"));
    let service = "command = 'sh many.sh'\nready.output = 'ready'";
    let Some(dir) = scenario("death", service, &faults) else { return };
    // With so many guests, the branch dies before it has attached to all their copies.
    dir.write("many.sh", "for _ in $(seq 100); do sleep 99 & done; exec ${0%/*}/keeper");
    let (search, branch) = shrink_with_branch(&dir);
    let kill = Command::new("kill").args(["-KILL", &branch.to_string()]).status();
    assert!(kill.is_ok_and(|status| status.success()), "the branch should still run");
    let output = search.wait_with_output().expect("shrinking should end");
    has(&String::from_utf8_lossy(&output.stderr), &[FALLBACK, "has died"]);
    assert_same_without_snapshots(&dir, 1);
}

#[test]
fn no_template_or_branch_outlives_a_killed_seedbed() {
    let Some(dir) = scenario("orphans", KEEPER, "budget.time = '10h'") else { return };
    let (mut search, _) = shrink_with_branch(&dir);
    let processes = descendants(search.id());
    search.kill().and_then(|()| search.wait()).expect("seedbed should be killed");
    let have_ended = await_some(|| (!processes.iter().copied().any(is_alive)).then_some(()));
    assert!(have_ended.is_some(), "the processes {processes:?} should end");
}
