//! Stalls of threads, busy loops and coverage, in unmodified programs.

mod bytecode;
mod suites;

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::binaries::{dir, has};
use crate::command::TestDir;

/// `.ci/full races` tries 500.
const TWIN_SEEDS: u32 = 8;

/// A folder with one of this module's programs, and with `scenario.toml` for it.
pub(crate) fn build(test: &str, program: &str) -> Option<TestDir> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/races");
    let has_source = |extension: &str| sources.join(format!("{program}.{extension}")).exists();
    let compilers = [("go", "go"), ("java", "javac")];
    let compiler =
        compilers.into_iter().find(|(extension, _)| has_source(extension)).map_or("g++", |it| it.1);
    let dir = dir(&format!("race-{test}-{program}"), &[compiler])?;
    let status = Command::new("bash").arg(sources.join("build.sh")).arg(program).current_dir(&dir.0).status();
    assert!(status.expect("bash should start").success(), "{program} should build");
    dir.write("scenario.toml", dir.read("scenario.toml").replace("\"unlocked\"", &format!("\"{program}\"")));
    Some(dir)
}

/// A scenario without clients, in which a line with `BROKEN` is a failure.
fn write_alone(dir: &TestDir, command: &str, more: &str) {
    let cluster = format!("nodes = 1\nclients = 0\ncommand = '{{here}}/{command}'\noutput.fail = 'BROKEN'");
    dir.write("alone.toml", format!("name = 'alone'\nbudget.time = '2s'\n[cluster]\n{cluster}\n{more}"));
}

/// The race shows and repeats, its twin passes, and shrinking leaves one stall whose report has these parts.
fn check_race(program: &str, finding: &str, site: &[&str]) {
    let Some(dir) = build("find", program) else { return };
    has(&dir.line("sweep scenario.toml --seeds 0..100 --max-failures 1 --jobs 1").exits(1).out, &[finding]);
    dir.line(&format!("sweep scenario.toml --seeds 0..{TWIN_SEEDS} --set cluster.options.mode=fixed"))
        .exits(0);
    dir.line(&format!("shrink {} --allow-commands --out small.json", dir.only_file("runs"))).exits(1);
    let report = dir.line("replay small.json --allow-commands").exits(1).out;
    has(&report, &["stalled from", "meanwhile"]);
    has(&report, site);
    let saved: Value = serde_json::from_str(&dir.read("small.json")).expect("a replay is JSON");
    assert_eq!(saved["spec"]["schedule"].as_array().map(Vec::len), Some(1));
    assert_eq!(saved["spec"]["settings"]["guest-cores"], 2);
}

#[test]
fn race_without_a_lock_shrinks_to_its_line_of_c() {
    check_race("unlocked", "finding linearizable", &["(unlocked.c:"]);
}

#[test]
fn race_in_a_stripped_library_shrinks_to_its_function() {
    check_race("cached", "finding linearizable", &["in cache_read (libcache.so+0x"]);
}

#[test]
fn deadlock_shrinks_to_a_lock_in_cpp() {
    check_race("deadlock", "finding liveness", &["_value (deadlock.cpp:"]);
}

#[test]
fn lost_wake_up_shows_in_a_stripped_program() {
    check_race("wakeup", "finding liveness", &["in a function without a name (wakeup+0x"]);
}

#[test]
fn race_in_rust_shrinks_to_its_line() {
    check_race("upgrade", "finding linearizable", &["in upgrade::append (upgrade.rs:"]);
}

#[test]
fn race_in_stripped_rust_shrinks_to_one_stall() {
    check_race("borrowed", "finding linearizable/get/missing", &["(borrowed+0x"]);
}

#[test]
fn race_between_channel_operations_shrinks_to_its_line_of_go() {
    check_race("owner", "finding linearizable", &["in main.", "(owner.go:"]);
}

#[test]
fn race_in_stripped_go_shrinks_to_its_line() {
    check_race("flush", "finding linearizable", &["in main.flush (flush.go:26,"]);
}

#[test]
fn general_swarm_stalls_threads_and_other_faults_miss_the_race() {
    let Some(dir) = build("swarm", "unlocked") else { return };
    let scenario = dir.read("scenario.toml");
    let (head, _) = scenario.split_once("[[fault]]").expect("the scenario has a fault");
    dir.write("swarm.toml", format!("{head}[budget]\ntime = '3s'\n[swarm]"));
    let stalled = dir.line("sweep swarm.toml --seeds 0..20 --max-failures 20 --verbose").out;
    has(&stalled, &["thread-stalled"]);
    dir.line("sweep swarm.toml --seeds 0..20 --set swarm.kinds=['pause','slow-cpu','slow-link']").exits(0);
}

#[test]
fn breakpoints_leave_signals_children_and_unloaded_code_intact() {
    let Some(dir) = build("intact", "intact") else { return };
    let fault = "[[fault]]\nkind = 'thread-stall'\nat = '0s'\nfor = '2s'\nshare = 1\nby = '1ms'";
    write_alone(&dir, "intact", &format!("output.sometimes.round = 'round'\n{fault}"));
    let report = dir.line("sweep alone.toml --seeds 0..4 --verbose").exits(0).out;
    has(&report, &["thread-stalled", "round"]);
}

const STALLS_EVERYWHERE: &str =
    "[[fault]]\nkind = 'thread-stall'\nat = '0s'\nfor = '2s'\nshare = 1\nby = '1ms'";

#[test]
fn copied_breakpoints_never_reach_a_program_and_its_stalls_go_on() {
    let Some(dir) = build("copies", "reader") else { return };
    write_alone(&dir, "reader copies", STALLS_EVERYWHERE);
    let report = dir.line("run alone.toml --verbose").exits(0).out;
    has(&report, &["thread-stalled"]);
    assert!(!report.contains("reads its own code"), "{report}");
    write_alone(&dir, "reader copies", "");
    let sweep =
        |flags: &str| dir.line(&format!("sweep alone.toml --seeds 0..1 --json {flags}")).exits(0).json();
    assert_eq!(sweep("--coverage")["digest"], sweep("")["digest"]);
}

#[test]
fn program_that_checks_its_code_runs_again_without_breakpoints() {
    let Some(dir) = build("checks", "reader") else { return };
    write_alone(&dir, "reader checks", STALLS_EVERYWHERE);
    has(&dir.line("run alone.toml").exits(0).out, &["a program reads its own code"]);
    // The sweep repeats its first seed, and both runs must end alike.
    has(&dir.line("sweep alone.toml --seeds 0..1").exits(0).out, &["a program reads its own code"]);
    write_alone(&dir, "reader checks", "");
    has(
        &dir.line("sweep alone.toml --seeds 0..1 --coverage").exits(0).out,
        &["a program reads its own code"],
    );
}

#[test]
fn kill_after_a_held_thread_finds_a_state_that_plain_kills_miss() {
    let Some(dir) = build("kill", "checkpoint") else { return };
    write_alone(&dir, "checkpoint", "[swarm]\non = 1\nevery = '600ms'\nfor = '10ms'\nkinds = ['kill']");
    dir.line("sweep alone.toml --seeds 0..20").exits(0);
    let held = "--set swarm.kinds=['stall-kill']";
    has(
        &dir.line(&format!("sweep alone.toml --seeds 0..40 --max-failures 1 {held}")).exits(1).out,
        &["BROKEN"],
    );

    // This swarm's own faults come too late, so only the trials of places can find it.
    let late = "--set swarm.kinds=['thread-stall','kill'] --set swarm.every=1990ms";
    dir.line(&format!("hunt alone.toml --runs 60 --out hunted {late}")).exits(1);
    let replay = dir.only_file("hunted");
    has(&dir.read(&replay), &[r#""name": "place "#]);
    has(&dir.line(&format!("replay {replay} --allow-commands")).exits(1).out, &["in apply (checkpoint.c:"]);
}

#[test]
fn hunt_kills_just_after_it_has_released_a_thread() {
    let Some(dir) = build("release", "checkpoint") else { return };
    let swarm = "[swarm]\non = 1\nevery = '1990ms'\nfor = '10ms'\nkinds = ['thread-stall', 'kill']";
    write_alone(&dir, "checkpoint acknowledges", swarm);
    has(&dir.line("hunt alone.toml --runs 100").exits(1).out, &["BROKEN"]);
    has(&dir.read(&dir.only_file("runs")), &[r#""name": "kill "#]);
}

#[test]
fn fault_that_stalls_no_thread_gives_a_warning() {
    let Some(dir) = dir("race-idle", &[]) else { return };
    let cluster = "[cluster]\nnodes = 1\nclients = 0\ncommand = 'sleep 9'";
    let fault = "[[fault]]\nkind = 'thread-stall'\nat = '1s'\nfor = '500ms'";
    dir.write("idle.toml", format!("name = 'idle'\nbudget.time = '2s'\n{cluster}\n{fault}"));
    has(&dir.line("run idle.toml").out, &["no thread stalled"]);
}

#[test]
fn coverage_lists_the_functions_that_never_ran_and_keeps_the_digest() {
    let Some(dir) = build("coverage", "cached") else { return };
    let sweep = "sweep scenario.toml --seeds 0..4 --json --set cluster.options.mode=fixed";
    let never_ran = |flags: &str| {
        let document = dir.line(&format!("{sweep} {flags} --coverage")).json();
        assert_eq!(document["digest"], dir.line(&format!("{sweep} {flags}")).json()["digest"]);
        let files = document["coverage"].as_array().expect("the coverage lists files");
        let library =
            files.iter().find(|it| it["file"].as_str().is_some_and(|it| it.ends_with("libcache.so")));
        let functions = library.and_then(|it| it["never_ran"].as_array()).expect("the library is listed");
        Vec::from_iter(functions.iter().filter_map(|it| it["name"].as_str().map(str::to_owned)))
    };
    assert_eq!(never_ran(""), [""; 0]);
    let only_reads = "--set workload.mix={get=1,put=0,append=0}";
    assert_eq!(never_ran(only_reads), ["cache_write"]);
    let text = dir.line(&format!("sweep scenario.toml --seeds 0..2 --coverage {only_reads}")).out;
    has(&text, &["{here}/libcache.so: 1 of 2 functions ran", "never ran: cache_write"]);
    has(
        &dir.line("sweep quickstart --seeds 0..2 --coverage").exits(2).err,
        &["--coverage is for Linux programs"],
    );
}

#[test]
fn busy_loop_lets_another_thread_run_and_its_replay_records_the_place() {
    let Some(dir) = build("loop", "busy") else { return };
    write_alone(&dir, "busy", "");
    // The program prints `BROKEN` once its wait has ended, so that the sweep saves a replay.
    has(&dir.line("sweep alone.toml --seeds 0..1").exits(1).out, &["BROKEN after"]);
    let replay = dir.only_file("runs");
    let saved: Value = serde_json::from_str(&dir.read(&replay)).expect("a replay is JSON");
    assert_eq!(saved["spec"]["busy_loops"][0]["function"], "await_flag");
    has(&dir.line(&format!("replay {replay} --allow-commands")).exits(1).out, &["BROKEN after"]);
}

#[test]
fn loop_is_busy_only_if_its_stores_change_memory() {
    for (mode, busy_function) in [("memory", Some("count_in_memory")), ("calls", None)] {
        let Some(dir) = build(mode, "busy") else { return };
        write_alone(&dir, &format!("busy {mode}"), "");
        has(&dir.line("sweep alone.toml --seeds 0..1").exits(1).out, &["BROKEN after"]);
        let saved: Value = serde_json::from_str(&dir.read(&dir.only_file("runs"))).expect("a replay is JSON");
        assert_eq!(saved["spec"]["busy_loops"][0]["function"].as_str(), busy_function);
    }
}

#[test]
fn loop_that_no_thread_can_end_is_named() {
    let Some(dir) = build("endless", "busy") else { return };
    write_alone(&dir, "busy alone", "");
    has(
        &dir.line("run alone.toml").exits(3).out,
        &["thread 2 of n1 spins in await_flag (busy.c:", "busy+0x"],
    );
}
