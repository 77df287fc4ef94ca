//! Seeds that share a slow start-up.

use serde_json::Value;

use super::{FALLBACK, scenario};
use crate::binaries::has;
use crate::command::TestDir;

/// It makes more calls than a quick start-up has.
const SLOW: &str = "dd if=/dev/zero of=/dev/null bs=1 count=6000 2>/dev/null";
const DRAW: &str = "echo id $(od -An -tx8 -N8 /dev/urandom)";
const SERVICE: &str = "command = 'sh a.sh'\nready.output = 'ready'";
/// It writes all the time, so that a hunt has points. A kill between its two writes breaks it.
const WRITER: &str = "[ -s half ] && echo BROKEN; echo ready
    while true; do sleep 0.2; echo 1 >half; sync; : >half; sync; done";

/// The words after `id` that the nodes print in one run.
fn ids<const N: usize>(dir: &TestDir, flags: &str) -> [String; N] {
    dir.line(&format!("run s.toml --shiviz log {flags}"));
    let log = dir.read("log");
    let ids = Vec::from_iter(log.lines().filter_map(|line| Some(line.split_once("s id ")?.1.to_owned())));
    ids.try_into().expect("the service should print each id once")
}

/// The JSON of a search, whose digest must not depend on snapshots. Also returns its standard error.
fn search(dir: &TestDir, line: &str) -> (Value, String) {
    let line = format!("{line} --jobs 1 --json");
    let with = dir.line(&line);
    let without = dir.command(&Vec::from_iter(line.split(' '))).env("SEEDBED_SNAPSHOTS", "off").output();
    let without: Value =
        serde_json::from_slice(&without.expect("seedbed should start").stdout).expect("JSON");
    assert!(without["digest"].is_string(), "{without}");
    assert_eq!(with.json()["digest"], without["digest"]);
    (with.json(), with.err)
}

#[test]
fn seeds_share_the_draws_of_a_slow_start_up_but_not_those_of_the_load() {
    let Some(dir) = scenario("draws", SERVICE, "budget.time = '1s'") else { return };
    let load = format!("sleep 0.5; {DRAW}; touch $(seq 9); echo id $(ls -U); sleep 99");
    dir.write("a.sh", format!("{SLOW}; {DRAW}; echo ready; {load}"));
    let [start, draw, order] = ids(&dir, "--seed 1");
    let [second_start, second_draw, second_order] = ids(&dir, "--seed 2");
    assert_eq!(start, second_start);
    assert_ne!(draw, second_draw);
    assert_ne!(order, second_order);
    assert_ne!(ids::<3>(&dir, "--seed 8")[0], start);
    assert_ne!(ids::<3>(&dir, "--seed 2 --set cluster.share-setup=false")[0], start);
}

#[test]
fn fault_with_a_condition_fires_after_a_shared_start_up() {
    let more = "budget.time = '2s'\ncluster.output.leader = 'leads'
        fault = [{ kind = 'kill', when = 'leader-elected', restart-after = '1ms' }]";
    let Some(dir) = scenario("condition", SERVICE, more) else { return };
    let start = format!("[ -e started ] && echo BROKEN; touch started; {SLOW}; {DRAW}");
    dir.write("a.sh", format!("{start}; echo ready; sleep 0.5; echo leads; sleep 99"));
    assert_eq!(ids::<1>(&dir, "--seed 1"), ids(&dir, "--seed 2"));
    let (sweep, errors) = search(&dir, "sweep s.toml --seeds 1..3");
    assert!(!errors.contains(FALLBACK), "{errors}");
    has(&sweep.to_string(), &["BROKEN"]);
}

#[test]
fn each_seed_has_its_own_quick_start_up() {
    let Some(dir) = scenario("quick", SERVICE, "budget.time = '1s'") else { return };
    dir.write("a.sh", format!("{DRAW}; echo ready; sleep 99"));
    assert_ne!(ids::<1>(&dir, "--seed 1"), ids(&dir, "--seed 2"));
}

#[test]
fn sweeps_and_hunts_keep_their_digests_and_their_findings() {
    let Some(dir) = scenario("searches", SERVICE, "budget.time = '2s'\nswarm.kinds = ['kill']") else {
        return;
    };
    dir.write("a.sh", format!("[ -e half ] || {SLOW}; {WRITER}"));
    let (_, errors) = search(&dir, "sweep s.toml --seeds 1..6");
    assert!(!errors.contains(FALLBACK), "{errors}");
    let (hunt, errors) = search(&dir, "hunt s.toml --runs 12 --max-failures 9");
    assert!(!errors.contains(FALLBACK), "{errors}");
    has(&hunt.to_string(), &["BROKEN"]);
}

#[test]
fn sweeps_and_hunts_try_a_snapshot_only_of_a_slow_start_up() {
    let Some(dir) = scenario("tries", SERVICE, "budget.time = '1s'\nswarm.kinds = ['kill']") else { return };
    // The note about this stopped process shows the try.
    let script = "sleep 99 & sleep 0.1; kill -STOP $!; sleep 0.1; echo ready; sleep 99";
    for (start, is_tried) in [(SLOW, true), ("true", false)] {
        dir.write("a.sh", format!("{start}; {script}"));
        for line in ["sweep s.toml --seeds 1..3", "hunt s.toml --runs 3"] {
            assert_eq!(dir.line(line).err.contains(FALLBACK), is_tried, "{start}: {line}");
        }
    }
}

#[test]
fn faults_of_a_cluster_wait_until_it_is_ready() {
    let Some(dir) = scenario("cluster", SERVICE, "") else { return };
    dir.write("a.sh", format!("sleep 3; {DRAW}; echo ready; sleep 99"));
    let fault = "fault = [{ kind = 'kill', target = 'n1', at = '1s', restart-after = '1ms' }]";
    let cluster = format!("[cluster]\nnodes = 1\nclients = 0\n{SERVICE}");
    dir.write("s.toml", format!("name = 's'\nbudget.time = '2s'\n{fault}\n{cluster}"));
    // Without the wait, the kill would come before the first draw, and the run would end before the second.
    ids::<2>(&dir, "");
    has(&dir.line("run s.toml --set cluster.ready.exit=true").exits(2).err, &["must not exit"]);
}
