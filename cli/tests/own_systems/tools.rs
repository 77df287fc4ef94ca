//! The commands that search, shrink and show, on a scenario with services.

use super::scenario;
use crate::binaries::has;
use crate::command::TestDir;

/// The service fails if it restarts after a compaction. Its start takes five seconds, which no time of a spec includes.
const FRAGILE: &str = r#"
cluster.options.marker = "compacted"
cluster.output.fail = "corrupt"
service.db = { command = "sh db.sh", ready.output = "^up" }
service.web.command = "sleep 999"
operator.compact = { command = "sh -c 'touch {marker}; sync'", among = "db" }
operator.look = { command = "true", among = "db" }
test = { run = "sleep 99", finally = "true" }
swarm = { every = "400ms", for = "100ms", kinds = ["kill", "pause", "partition", "operator"] }"#;

fn fragile(name: &str) -> Option<TestDir> {
    let dir = scenario(name, FRAGILE)?;
    dir.write(
        "db.sh",
        "test -e compacted && echo recovering && sleep 0.1 && echo corrupt; sleep 5; echo up; sleep 999",
    );
    Some(dir)
}

#[test]
fn failure_shrinks_to_the_operator_and_the_restart() {
    let Some(dir) = fragile("shrink") else { return };
    let found = dir.line("sweep s.toml --seeds 0..40 --max-failures 1 --jobs 1 --json").exits(1).json();
    let replays = found["scenarios"][0]["replays"]["output/corrupt"].as_object();
    let replay =
        replays.and_then(|by_seed| by_seed.values().next()?.as_str()).expect("a replay should be saved");
    let small = dir.line(&format!("shrink {replay} --allow-commands --out small.json")).exits(1).out;
    has(&small, &["after 2 faults, 3 nodes", "run `compact` on db-1", "kill db-1"]);

    has(
        &dir.line("replay small.json --allow-commands").exits(1).out,
        &["reproduced", "kill db-1", "db-1 printed: corrupt"],
    );
    has(&dir.line("replay small.json").exits(2).err, &["sh db.sh", "touch {marker}", "sleep 99"]);
    has(
        &dir.line("play small.json --allow-commands").exits(1).out,
        &["run `compact` on db-1", "db-1 prints `recovering`"],
    );
    for (until, has_started) in [("1s", false), ("5.05s", true)] {
        let stopped =
            dir.line(&format!("replay small.json --allow-commands --until {until} --keep {until}")).exits(0);
        assert_eq!(stopped.field("stopped"), format!("at {until}"));
        assert_eq!(dir.0.join(until).join("db-1.log").exists(), has_started);
    }

    let explained =
        dir.line("explain small.json --allow-commands --moments 6 --futures 4 --json").exits(1).json();
    let curve = explained["explanation"]["curve"].as_array().expect("an explanation has a curve");
    assert!(curve.iter().all(|chance| chance["at"].as_u64() >= Some(5_000_000_000)), "{curve:?}");
    assert_eq!(curve.last().expect("the curve has points")["share"], 1.0);
}

#[test]
fn hunt_draws_the_operator() {
    let Some(dir) = fragile("hunt") else { return };
    has(&dir.line("hunt s.toml --runs 200").exits(1).out, &["finding output/corrupt"]);
}

#[test]
fn compare_tells_a_failing_variant_from_a_correct_one() {
    let Some(dir) = fragile("compare") else { return };
    let line = "compare s.toml --seeds 0..6 --set swarm.on=1 --vary cluster.options.marker=harmless,";
    has(&dir.line(&format!("{line}compacted")).exits(1).out, &["--set cluster.options.marker=compacted"]);
    let out = dir.line(&format!("{line}other")).exits(0).out;
    assert!(!out.contains("reproduce:"), "runs without clients should have a rank:\n{out}");
}
