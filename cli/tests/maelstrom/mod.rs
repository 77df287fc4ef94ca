//! Nodes that speak Maelstrom's protocol.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::command::{CommandOutput, TestDir};
use crate::tools::has_tool;

/// A folder with the Python starter as `starter/node.py`, and with `services.py`.
fn dir(name: &str, programs: &[&str]) -> Option<TestDir> {
    let dir = crate::binaries::dir(name, programs)?;
    dir.line("new starter --node python").exits(0);
    script(&dir, "services.py", include_str!("services.py"));
    Some(dir)
}

pub(crate) fn script(dir: &TestDir, name: &str, text: &str) {
    dir.write(name, text);
    fs::set_permissions(dir.0.join(name), fs::Permissions::from_mode(0o755)).expect("the script is ours");
}

/// The `PATH` leaves out the wrappers of version managers, which are slow.
fn test(dir: &TestDir, flags: &str) -> CommandOutput {
    let words = Vec::from_iter(["maelstrom", "test"].into_iter().chain(flags.split_whitespace()));
    dir.command(&words).env("PATH", "/usr/bin:/bin").output().expect("seedbed should start").into()
}

pub(crate) fn build(dir: &TestDir, folder: &str, command: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).current_dir(dir.0.join(folder)).env_remove("CARGO_TARGET_DIR");
    CommandOutput::from(shell.output().expect("sh should start")).exits(0);
}

/// The templates in C++ include this library.
pub(crate) fn has_nlohmann_json() -> bool {
    has_tool("nlohmann/json", "g++", &["-M", "-include", "nlohmann/json.hpp", "-x", "c++", "/dev/null"])
}

#[test]
fn starter_of_each_language_passes_under_partitions_and_repeats() {
    if !has_nlohmann_json() {
        return;
    }
    let Some(dir) = dir("maelstrom-starters", &["g++", "go"]) else { return };
    for language in ["go", "c++", "python", "rust"] {
        let printed = dir.line(&format!("new {language} --node {language}")).exits(0).out;
        let lines = Vec::from_iter(printed.lines().skip(2));
        let (last, builds) = lines.split_last().expect("it says how to test the node");
        builds.iter().for_each(|command| build(&dir, language, command));
        let program = last.rsplit(' ').next().expect("the line has words");
        let run = test(&dir, &format!("--challenge 3c --bin {language}/{program}")).exits(0);
        assert!(
            run.out.contains("message-cut") && run.out.ends_with("Everything looks good!\n"),
            "{}",
            run.out
        );
        assert_eq!(dir.line("run store/latest/scenario.toml").exits(0).field("digest"), run.field("digest"));
    }
}

#[test]
fn each_workload_passes_on_the_services_and_its_history_is_judged_alike() {
    let Some(dir) = dir("maelstrom-workloads", &[]) else { return };
    let of_services = [
        "unique-ids",
        "g-set",
        "g-counter",
        "pn-counter",
        "lin-kv",
        "txn-list-append",
        "txn-rw-register",
        "kafka",
    ];
    let starters = ["echo", "broadcast"].map(|workload| (workload, "starter/node.py".to_owned()));
    for (workload, node) in
        of_services.map(|it| (it, format!("services.py {it}"))).into_iter().chain(starters)
    {
        let flags = "--node-count 2 --concurrency 2n --rate 40 --time-limit 3 --latency 5 --availability 0.9";
        test(&dir, &format!("-w {workload} --bin {node} {flags}")).exits(0);
        let checked = dir.line(&format!("check store/latest/history.edn --model {workload}")).exits(0).out;
        assert!(checked.contains(": ok ("), "{checked}");
        assert!(dir.read(&format!("store/{workload}/latest/results.edn")).ends_with(" :valid? true}\n"));
    }
    // The wait for the final reads is no part of the load.
    let measures = dir.line("run store/latest/scenario.toml --json").exits(0).json()["measures"].take();
    assert!(measures["seconds"].as_f64().is_some_and(|seconds| seconds < 3.0), "{measures}");
    assert_eq!(dir.read("store/latest/node-logs/n0.log"), "");
    assert!(dir.read("store/latest/report.html").len() > 1000);
}

#[test]
fn weak_services_break_the_workloads() {
    let Some(dir) = dir("maelstrom-weak", &[]) else { return };
    let cases = [
        ("lin-kv", "seq-kv", "linearizable/"),
        ("txn-list-append", "lww-kv", "isolation/"),
        ("txn-rw-register", "lww-kv", "isolation/"),
        ("g-set", "lww-kv", "eventual/read/lost"),
        ("pn-counter", "lww-kv", "eventual/read/wrong-sum"),
        ("kafka", "lww-kv", "kafka/"),
    ];
    for (workload, service, signature) in cases {
        let run = test(
            &dir,
            &format!(
                "-w {workload} --bin services.py {workload} {service} --node-count 2 --rate 40 --time-limit 3"
            ),
        );
        assert!(run.field("signature").starts_with(signature), "{}", run.out);
        assert!(run.exits(1).out.ends_with("Analysis invalid!\n"));
        assert!(dir.read("store/latest/results.edn").ends_with(" :valid? false}\n"));
        dir.line(&format!("check store/latest/history.edn --model {workload}")).exits(1);
    }
}

#[test]
fn stale_read_of_a_raft_is_found_and_shrunk() {
    let Some(dir) = dir("maelstrom-raft", &["go"]) else { return };
    dir.write("raft.go", include_str!("raft.go"));
    build(&dir, ".", "go build raft.go");
    let flags = "--bin raft --node-count 3 --concurrency 2n --rate 10 --time-limit 10 --nemesis partition --nemesis-interval 2";
    test(&dir, &format!("{flags} --seeds 0..4")).exits(0);
    let found = test(&dir, &format!("{flags} --test-count 30 -- --stale-reads")).exits(1).out;
    let shrink =
        found.lines().find_map(|line| line.rsplit_once(" shrink ")).expect("it says how to shrink").1;
    let shrunk = dir.line(&format!("shrink {shrink} --json")).exits(1).json();
    assert!(shrunk["after"]["operations"].as_u64().is_some_and(|count| count <= 10), "{}", shrunk["after"]);
    assert!(shrunk["report"].to_string().contains("linearizable/read/"), "{shrunk}");
}

#[test]
fn further_faults_spare_a_correct_node_and_a_kill_loses_its_memory() {
    let Some(dir) = dir("maelstrom-faults", &[]) else { return };
    let flags = "--node-count 3 --rate 10 --time-limit 10 --nemesis-interval 2";
    test(&dir, &format!("-w broadcast --bin starter/node.py {flags} --nemesis pause,loss,duplicate,clock"))
        .exits(0);
    // A repeated request would add twice.
    let repeats = "--nemesis kill,power --set net.duplicate=0.5";
    test(&dir, &format!("-w g-counter --bin services.py g-counter {flags} {repeats}")).exits(0);
    let killed = test(&dir, &format!("-w broadcast --bin starter/node.py {flags} --nemesis kill")).exits(1);
    assert_eq!(killed.field("signature"), "eventual/read/lost");
}

#[test]
fn thresholds_and_availability_are_enforced() {
    let Some(dir) = dir("maelstrom-thresholds", &[]) else { return };
    let flags = "--challenge 3d --bin starter/node.py --node-count 3 --rate 20 --time-limit 3";
    let cases = [
        ("--set maelstrom.messages-per-operation=1", "threshold/messages"),
        ("--latency 900", "threshold/median-latency"),
        ("--set maelstrom.max-latency=20ms", "threshold/maximum-latency"),
        (
            "--availability total --set net.latency=1ms --nemesis pause --set workload.timeout=1ms",
            "availability/share",
        ),
        ("-w g-set", "availability/add"),
    ];
    test(&dir, flags).exits(0);
    for (more, signature) in cases {
        assert_eq!(test(&dir, &format!("{flags} {more}")).exits(1).field("signature"), signature, "{more}");
    }
}

#[test]
fn bad_node_is_named_with_its_line() {
    let Some(dir) = dir("maelstrom-bad", &[]) else { return };
    let init_ok = r#"{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}"#;
    let cases = [
        (format!("echo '{init_ok}'; echo hello; cat"), "line 2 of its standard output: hello"),
        (
            r#"echo '{"src":"n0","dest":"n9","body":{}}'; cat"#.to_owned(),
            "n0 sent a message with the unknown destination \"n9\"",
        ),
        (r#"echo '{"src":"n0"}'; cat"#.to_owned(), "missing field `dest`"),
        ("cat >/dev/null".to_owned(), "n0 did not answer init within 10 s"),
        (format!("printf '{init_ok}'; cat >/dev/null"), "n0 did not end the line"),
        (format!("cat >/dev/null; echo '{init_ok}'"), "n0 answered init only when its input ended"),
        (format!("echo '{}'; cat >/dev/null", init_ok.replace(":1", ":2")), "\"in_reply_to\": 1"),
        ("echo trouble >&2; exit 3".to_owned(), "trouble"),
    ];
    for (commands, expected) in cases {
        script(&dir, "bad", &format!("#!/bin/sh\n{commands}\n"));
        let out = test(&dir, "-w echo --bin bad --node-count 1").exits(255).out;
        assert!(out.contains(expected), "{commands}: {out}");
    }
    let heads = [
        ("#!/usr/bin/env absent", "`absent`"),
        ("#!/absent", "`/absent`"),
        ("#!/bin/sh\r", "carriage"),
        ("MZ\0", "neither"),
        ("\u{feff}#!/bin/sh", "byte order mark"),
    ];
    for (head, expected) in heads {
        script(&dir, "bad", &format!("{head}\ncat\n"));
        let err = test(&dir, "--bin bad").exits(254).err;
        assert!(err.contains(expected), "{head}: {err}");
    }
}

#[test]
fn script_without_a_first_line_runs_in_a_shell() {
    let Some(dir) = dir("maelstrom-shell", &[]) else { return };
    script(&dir, "start", "exec /usr/bin/python3 \"$(dirname \"$0\")/starter/node.py\"\n");
    test(&dir, "-w echo --bin start --node-count 1 --time-limit 1").exits(0);
}

#[test]
fn busy_loop_of_polls_takes_few_events() {
    let Some(dir) = dir("maelstrom-busy", &[]) else { return };
    let poll = "import select\ndef poll():\n while not select.select([0], [], [], 0)[0]: pass\n return input()\ndef main()";
    let starter = dir.read("starter/node.py").replace("in sys.stdin:", "in iter(poll, ''):");
    script(&dir, "busy.py", &starter.replace("def main()", poll));
    test(&dir, "-w echo --bin busy.py --node-count 1 --time-limit 1 --rate 20").exits(0);
    let events =
        dir.line("run store/latest/scenario.toml --json").exits(0).json()["report"]["world"]["events"].take();
    assert!(events.as_u64().is_some_and(|events| (2_000..20_000).contains(&events)), "{events}");
}

#[test]
fn flags_become_a_scenario_and_odd_ones_get_a_word() {
    let Some(dir) = dir("maelstrom-flags", &[]) else { return };
    let run = test(
        &dir,
        "-w echo --bin starter/node.py --nodes a,b --time-limit 1 --no-ssh –-nemesis partition {id}",
    );
    assert!(
        run.err.contains("type --nemesis by hand") && run.err.contains("--no-ssh has no effect"),
        "{}",
        run.err
    );
    assert!(run.exits(0).out.contains("a is n1, b is n2"));
    let printed = test(&dir, "--bin starter/node.py --challenge 6c --rate 7 --print-scenario").exits(0).out;
    for line in [
        "nodes = 2",
        "clients = 4",
        "rate = 7.0",
        "availability = 1.0",
        "[\"read-committed\"]",
        "[\"partition\"]",
    ] {
        assert!(printed.contains(line), "{line}: {printed}");
    }
    for flags in ["--nemesis partitions", "--nodes c1", "--concurrency n", "--consistency-models prefix"] {
        test(&dir, &format!("--bin starter/node.py {flags}")).exits(254);
    }
    dir.write("mixed.toml", printed.replace("txn-rw-register", "bank"));
    assert!(dir.line("run mixed.toml").exits(2).err.contains("Maelstrom's clients do not run `bank`"));
    assert!(
        dir.line("run quickstart --set workload.kind=kafka").exits(2).err.contains("a workload of Maelstrom")
    );
    let unread = "-w broadcast --bin starter/node.py --rate 0 --time-limit 1";
    assert!(test(&dir, unread).exits(2).out.contains("no final read shows an element"));
}

#[test]
fn final_polls_reach_all_logs_of_a_node_that_reads_them_one_by_one() {
    let Some(dir) = dir("maelstrom-many-logs", &[]) else { return };
    let flags =
        "--node-count 1 --concurrency 16 --rate 60 --time-limit 4 --latency 60 --max-writes-per-key 1";
    test(&dir, &format!("-w kafka --bin services.py kafka {flags}")).exits(0);
}
