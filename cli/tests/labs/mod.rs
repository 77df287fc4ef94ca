//! The labs: their skeletons, their tests and the grader.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::command::{CommandOutput, TestDir};
use crate::maelstrom::{build, has_nlohmann_json, script};

fn names(dir: &TestDir, what: &str) -> Vec<String> {
    let listed = dir.run(&["list", what]).exits(0).out;
    listed
        .lines()
        .filter_map(|line| line.split(' ').next())
        .filter(|it| !it.is_empty())
        .map(Into::into)
        .collect()
}

/// Grades within a folder, and prints JSON. The timeout is no measure of speed here.
fn grade(dir: &TestDir, folder: &str, flags: &str) -> CommandOutput {
    let mut command = dir.command(&["grade", "--json", "--timeout", "10m"]);
    command.args(flags.split_whitespace()).current_dir(dir.0.join(folder));
    command.output().expect("seedbed should start").into()
}

/// The results of the tests, in order.
fn results(graded: &CommandOutput) -> String {
    let document = graded.json();
    let tests = document["tests"].as_array().expect("the document lists the tests");
    Vec::from_iter(tests.iter().filter_map(|test| test["result"].as_str())).join(" ")
}

#[test]
fn built_in_code_gets_full_marks() {
    let dir = TestDir::new("labs-built-in");
    for lab in names(&dir, "labs") {
        let graded = grade(&dir, ".", &format!("{lab} --built-in"));
        if lab == "mapreduce" {
            assert!(graded.exits(2).err.contains("no built-in code solves"));
        } else {
            assert_eq!(graded.exits(0).json()["skipped"], 0, "{lab}");
        }
    }
}

#[test]
fn each_planted_bug_loses_a_mark_or_has_a_reason() {
    let (dir, mut listed) = (TestDir::new("labs-bugs"), BTreeSet::new());
    for row in include_str!("bugs.tsv").lines().skip(1) {
        let [bug, flags, reason] = row.split('\t').collect::<Vec<_>>()[..] else { panic!("bad row: {row}") };
        assert!(listed.insert(bug.to_owned()) && (flags == "-") != (reason == "-"), "bad row: {row}");
        if reason == "-" {
            grade(&dir, ".", &format!("{flags} --bug {bug} --shrink 0")).exits(1);
        }
    }
    assert_eq!(listed, names(&dir, "bugs").into_iter().collect());
}

#[test]
fn empty_skeleton_passes_no_test() {
    if !has_nlohmann_json() {
        return;
    }
    let Some(dir) = crate::binaries::dir("labs-empty", &["g++", "go"]) else { return };
    let rust = names(&dir, "labs").into_iter().map(|lab| (lab, "rust"));
    let others = ["wal", "raft"].into_iter().flat_map(|lab| ["go", "c++"].map(|it| (lab.to_owned(), it)));
    for (lab, language) in rust.chain(others).chain([("wal".to_owned(), "python")]) {
        let folder = format!("{lab}-{language}");
        dir.line(&format!("new {folder} --lab {lab} --language {language}")).exits(0);
        // The skeletons in Rust share one build of their dependencies.
        let bin = if language == "rust" {
            build(&dir, &folder, "touch src/main.rs && cargo build --quiet --target-dir ../target");
            "--bin ../target/debug/node"
        } else {
            ""
        };
        let graded = grade(&dir, &folder, &format!("{lab} {bin} --seeds 0..1 --shrink 0")).exits(1);
        assert!(results(&graded).split(' ').all(|result| result == "fail"), "{}", graded.err);
        assert!(graded.err.contains("not yet implemented: stage "), "{}", graded.err);
    }
}

#[test]
fn store_in_memory_fails_the_second_stage_with_a_hint_and_a_small_run() {
    let Some(dir) = crate::binaries::dir("labs-wal", &["go"]) else { return };
    dir.line("new wal --lab wal --language go").exits(0);
    let get = "if value, ok := store.pairs[key]; ok { return &value, nil }; return nil, nil";
    let write = "if value == nil { delete(store.pairs, key) } else { store.pairs[key] = *value }; return nil";
    let solution = dir
        .read("wal/store.go")
        .replace(r#"return nil, todo("stage memory: return the key's value")"#, get)
        .replace(r#"return todo("stage memory: change the map")"#, write);
    dir.write("wal/store.go", solution);
    let graded = grade(&dir, "wal", "wal --only memory --only log/restart --junit marks.xml").exits(1);
    assert!(graded.err.starts_with("pass  memory/operations\nfail  log/restart\n  seed "), "{}", graded.err);
    assert!(graded.err.contains("  hint    Write each change to the file"), "{}", graded.err);
    let failure = &graded.json()["tests"][1]["failure"];
    let file = |key: &str| format!("wal/{}", failure[key].as_str().expect("a failure names its files"));
    let replayed = dir.line(&format!("replay {} --allow-commands", file("replay"))).exits(1);
    assert!(replayed.field("signature").starts_with("linearizable"), "{}", replayed.out);
    let spec: Value = serde_json::from_str(&dir.read(&file("replay"))).expect("a replay is JSON");
    assert!(spec["spec"]["only"].is_array(), "the run should be shrunk: {spec}");
    assert!(dir.read(&file("report")).contains("<html"));
    let junit = dir.read("wal/marks.xml");
    assert_eq!([junit.matches("<testcase").count(), junit.matches("<failure").count()], [2, 1], "{junit}");

    // A classroom must not read the earlier marks after a failed build.
    dir.write("wal/store.go", "package main\nfunc {");
    assert!(grade(&dir, "wal", "wal --junit marks.xml").exits(2).err.contains("`go build -o node` failed"));
    assert!(dir.read("wal/marks.xml").contains("<error"));
}

#[test]
fn story_of_an_unsynced_folder_shows_no_flush_of_it_and_a_reply_after_the_write() {
    let Some(dir) = crate::binaries::dir("labs-python", &[]) else { return };
    dir.line("new wal --lab wal --language python").exits(0);
    let open = "self.log = open('log', 'a'); self.pairs = dict(map(json.loads, open('log')))";
    let write = "print(json.dumps([key, value]), file=self.log, flush=True); os.fsync(self.log)";
    let solution = dir
        .read("wal/node.py")
        .replace("import sys", "import os, sys")
        .replace("self.pairs: dict[str, str] = {}", open)
        .replace(r#"raise todo("stage memory: return the key's value")"#, "return self.pairs.get(key)")
        .replace(
            r#"raise todo("stage memory: change the map")"#,
            &format!("{write}; self.pairs[key] = value"),
        );
    dir.write("wal/node.py", solution);
    grade(&dir, "wal", "wal --only memory --seeds 0..1").exits(0);
    grade(&dir, "wal", "wal --only power-loss --seeds 1..2").exits(1);
    let story = dir.line("play wal/runs/wal-power-loss.json --allow-commands").out;
    assert!(story.contains("n1 creates /data/log") && story.contains("n1 later replies"), "{story}");
}

#[test]
fn lone_node_passes_only_the_tests_without_a_need_for_others() {
    let Some(dir) = crate::binaries::dir("labs-lone", &[]) else { return };
    script(&dir, "lone.py", include_str!("lone.py"));
    script(&dir, "forgetful.py", &include_str!("lone.py").replace("SESSIONS = True", "SESSIONS = False"));
    let marks = |flags: &str| results(&grade(&dir, ".", &format!("{flags} --seeds 0..1 --shrink 0")));
    assert_eq!(marks("raft --bin lone.py --only first-leader --only leader-cut-off"), "pass fail");
    let kv = "kv --only one-client --only lost-answers --only power-loss";
    assert_eq!(marks(&format!("{kv} --bin lone.py")), "pass pass fail");
    assert_eq!(marks(&format!("{kv} --bin forgetful.py")), "pass fail fail");
    assert_eq!(marks("mapreduce --bin lone.py --only one-worker --only map-tasks"), "pass fail");
}

#[test]
fn paxos_that_miscounts_replies_fails_the_test_with_the_right_hint() {
    let Some(dir) = crate::binaries::dir("labs-paxos", &[]) else { return };
    for (mistake, marks) in [("old-ballots", "pass fail"), ("duplicates", "fail pass")] {
        script(&dir, mistake, &include_str!("paxos.py").replace("\"none\"", &format!("{mistake:?}")));
        let flags = format!("paxos --bin {mistake} --only repeated-replies --only late-replies --shrink 0");
        assert_eq!(results(&grade(&dir, ".", &flags)), marks, "{mistake}");
    }
}

#[test]
fn time_limit_counts_the_cpu_time_of_the_program_and_no_waiting() {
    let Some(dir) = crate::binaries::dir("labs-cpu", &[]) else { return };
    let line = "grade paxos --bin node --only one-proposer --seeds 0..1 --timeout 3s";
    let solution = include_str!("paxos.py");
    script(
        &dir,
        "node",
        &solution.replace(
            "        key = body[\"key\"]\n        if key not",
            "        sum(range(20_000_000))\n        key = body[\"key\"]\n        if key not",
        ),
    );
    let out = dir.line(line).exits(1).out;
    assert!(out.contains("more than 3s of CPU time"), "{out}");

    // A stop of the grader stands for a machine that is busy with other work.
    script(&dir, "node", solution);
    let mut grader = dir.command(&Vec::from_iter(line.split(' ')));
    let grader = grader.stdout(Stdio::piped()).spawn().expect("seedbed should start");
    let pause = format!(
        "for round in $(seq 20); do kill -CONT {0}; sleep 0.01; kill -STOP {0}; sleep 0.3; done; kill -CONT {0}",
        grader.id()
    );
    Command::new("sh").args(["-c", &pause]).status().expect("the shell should start");
    CommandOutput::from(grader.wait_with_output().expect("seedbed should end")).exits(0);
}

#[test]
fn story_of_two_leaders_names_the_messages_and_no_restart() {
    let Some(dir) = crate::binaries::dir("labs-story", &[]) else { return };
    script(&dir, "usurper.py", include_str!("usurper.py"));
    grade(&dir, ".", "raft --bin usurper.py --only first-leader --shrink 0").exits(1);
    let flags = "runs/raft-first-leader.json --allow-commands";
    let story =
        dir.line(&format!("play {flags}")).exits(1).out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(story.matches("receives `vote granted=true` from").count(), 2, "{story}");
    assert!(story.contains("violation one-leader-per-term") && !story.contains("loads its disk"), "{story}");
}

#[test]
fn test_that_a_protocol_cannot_run_is_skipped_and_counted() {
    let dir = TestDir::new("labs-skip");
    let graded = grade(&dir, ".", "wal --protocol abd --only memory --only kill-then-power-loss").exits(0);
    assert_eq!(results(&graded), "skip pass");
    assert!(graded.err.ends_with("wal: 1 of 1 test passed, 1 skipped\n"), "{}", graded.err);
    assert!(grade(&dir, ".", "raft --protocol paxos").exits(2).err.contains("no test applies"));
}

#[test]
fn bad_requests_are_refused_with_a_remedy() {
    let dir = TestDir::new("labs-refused");
    let refusal = |line: &str| dir.line(line).exits(2).err.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(refusal("grade wal").contains("seedbed new NAME --lab wal"));
    assert!(refusal("grade wal --built-in --only memroy").contains("`memory`"));
    assert!(refusal("grade wal --bug hole-skipped").contains("hole-skipped"));
    assert!(refusal("new mine --lab lsm --language go").contains("it has rust"));
    dir.write("mine/work.txt", "mine");
    assert!(refusal("new mine --lab wal").contains("mine"));
    assert_eq!(dir.only_file("mine"), "mine/work.txt");
}
