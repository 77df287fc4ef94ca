//! A sharded or resumed sweep has the same results as an uninterrupted sweep on one machine.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::command::{CommandOutput, TestDir};
use crate::pipeline::{FLAKY, results};

const WORK: &str = "flaky.toml small.toml --seeds 14@salt";

/// A plan of five shards in the folder `r`.
fn planned(name: &str) -> TestDir {
    let place = TestDir::new(name);
    place.write("flaky.toml", FLAKY);
    place.line(&format!("sweep plan {WORK} --shard-seeds 3 --out r")).exits(0);
    place
}

fn shard(place: &TestDir, index: u64) -> CommandOutput {
    place.line(&format!("sweep shard r --index {index}")).exits(0)
}

fn start(place: &TestDir, line: &str) -> Child {
    let mut command = place.command(&Vec::from_iter(line.split(' ')));
    command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("seedbed should start")
}

/// Signals the child once `folder` holds more than `lines` lines. So the timing depends on progress, not on a clock.
fn signal_after(child: &mut Child, place: &TestDir, folder: &str, lines: usize, signal: Signal) {
    while lines_in(place, folder) <= lines {
        assert_eq!(
            child.try_wait().expect("polling the child should succeed"),
            None,
            "the child exited before it was signalled"
        );
        std::thread::yield_now();
    }
    kill_process(Pid::from_child(child), signal).expect("the child should get the signal");
}

fn lines_in(place: &TestDir, folder: &str) -> usize {
    let files = fs::read_dir(place.0.join(folder)).into_iter().flatten().flatten();
    files.map(|file| fs::read_to_string(file.path()).unwrap_or_default().lines().count()).sum()
}

#[test]
fn merging_all_shards_gives_the_same_result_as_an_unsharded_sweep() {
    let place = planned("shards");
    let alone = place.line(&format!("sweep {WORK} --json")).exits(1).json();
    // Corrupt the scenario file, to show that the shards read the copy that `sweep plan` saved.
    place.write("flaky.toml", "broken");
    shard(&place, 1);
    assert_eq!(place.line("sweep missing r").exits(0).out, "0,2-4\n");
    assert_eq!(place.line("sweep merge r --json --junit j.xml").exits(75).json()["seeds_done"], "3..6@salt");
    assert!(place.line("sweep merge r").err.contains("flaky.toml has changed"));
    assert!(place.read("j.xml").contains("some seeds have not run"));
    for (variable, index) in [("SLURM_ARRAY_TASK_ID", "2"), ("JOB_COMPLETION_INDEX", "1")] {
        let mut command = place.command(&["sweep", "shard", "r", "--index", "auto", "--offset", "2"]);
        command.env_remove("SLURM_ARRAY_TASK_ID").env(variable, index);
        CommandOutput::from(command.output().expect("seedbed should start")).exits(0);
    }
    for mut racing in [0, 0, 2, 2].map(|index| start(&place, &format!("sweep shard r --index {index}"))) {
        assert!(racing.wait().expect("waiting for the child should succeed").success());
    }
    assert_eq!(shard(&place, 1).out, "shard 1: already done\n");
    assert_eq!(place.line("sweep missing r").exits(0).out, "");
    assert_eq!(place.line("sweep submit r --to slurm --print").exits(0).out, "");
    assert_eq!(place.line("sweep status r --json").exits(0).json()["runs"], 28);
    assert_eq!(results(&place.line("sweep merge r --json").exits(1).json()), results(&alone));
    place.line(place.line("sweep merge r").field("    replay:    seedbed")).exits(1).field("reproduced");
}

#[test]
fn damaged_shard_is_reported_and_run_again() {
    let place = planned("damaged-shard");
    shard(&place, 0);
    shard(&place, 1);
    let whole = place.read("r/rows/0.jsonl");
    let (first, others) = whole.split_once('\n').expect("a shard file should have several lines");
    for damaged in
        ["", first, others, &whole.replacen("\"ns\":", "\"ns\":1", 1), &place.read("r/rows/1.jsonl")]
    {
        place.write("r/rows/0.jsonl", damaged);
        assert_eq!(place.line("sweep status r --json").json()["damaged"], json!([0]), "{damaged}");
        shard(&place, 0);
        assert_eq!(place.line("sweep missing r").out, "2-4\n");
    }
}

#[test]
fn merge_fails_if_two_runs_of_one_shard_have_different_digests() {
    let place = planned("conflict");
    (0..5).for_each(|index| drop(shard(&place, index)));
    place.line("sweep shard r --index 3 --again").exits(0);
    let mut file = place.read("r/rows/3.jsonl");
    let digest = file.rfind("digest\":\"").expect("the shard's result file should end with a digest") + 9;
    file.replace_range(digest..digest + 32, &"0".repeat(32));
    place.write("r/rows/3.jsonl", file);
    place.line("sweep shard r --index 3 --again").exits(4);
    assert_eq!(place.line("sweep merge r --json").exits(4).json()["conflicting_shards"], json!([3]));
}

#[test]
fn sharded_sweep_rejects_invalid_plans_and_a_binary_from_another_build() {
    let place = planned("foreign");
    place.line(&format!("sweep plan {WORK} --shard-seeds 3 --out r")).exits(0);
    place.write("edited/plan.json", place.read("r/plan.json").replace("@salt", "@pepper"));
    for (line, why) in [
        ("plan small.toml --seeds 0..9 --out r", "give a new folder"),
        ("plan small.toml --seeds 0.. --out s", "seeds with an end"),
        ("plan small.toml --seeds 0..1000000000000 --out s", "--shard-seeds 10000000"),
        ("shard r --index 5", "from 0 to 4"),
        ("merge nowhere", "nowhere/plan.json"),
        ("status edited", "edited or damaged"),
    ] {
        let error = place.line(&format!("sweep {line}")).exits(2).err;
        assert!(error.contains(why), "{error}");
    }
    let resume = "sweep small.toml --seeds 0 --resume --json";
    place.line(resume).exits(0);
    assert_eq!(shell(&place, &format!("r/bin/seedbed {resume}")).json()["known"], 1);
    assert_eq!(shell(&place, &format!("echo >> r/bin/seedbed; r/bin/seedbed {resume}")).json()["known"], 0);
    assert!(shell(&place, "r/bin/seedbed sweep shard r --index 0").exits(2).err.contains("another build"));
}

fn shell(place: &TestDir, script: &str) -> CommandOutput {
    Command::new("sh").args(["-c", script]).current_dir(&place.0).output().expect("`sh` should start").into()
}

#[test]
fn submit_command_schedules_only_unfinished_shards() {
    let place = TestDir::new("it's submitted");
    place.line("sweep plan small.toml --seeds 0..1003 --shard-seeds 1 --out r").exits(0);
    shard(&place, 1001);
    // Hide this machine's Slurm, whose limits may differ from the defaults.
    let mut print = place.command(&["sweep", "submit", "r", "--to", "slurm", "--print", "--", "--time=5"]);
    let printed = print.env("PATH", &place.0).output().expect("seedbed should start");
    let printed = CommandOutput::from(printed).exits(0).out;
    let [first, second] = Vec::from_iter(printed.lines())[..] else {
        panic!("expected two sbatch commands: {printed}")
    };
    assert!(first.contains(" --array=0-999 ") && second.contains(" --array=0,2 "), "{printed}");
    // This shell function replaces sbatch. It runs one task of the job array.
    let sbatch = r#"sbatch() { for a; do case $a in --chdir=*) cd "${a#*=}";; --wrap=*) eval "${a#*=}";; esac; done; }"#;
    shell(&place, &format!("{sbatch}; export SLURM_ARRAY_TASK_ID=2; {second}")).exits(0);
    assert_eq!(place.line("sweep missing r").out, "0-1000\n");
    let job = place.line("sweep submit r --to kubernetes --print").exits(0).json();
    assert_eq!(
        (&job["spec"]["completions"], &job["spec"]["completionMode"]),
        (&json!(1003), &json!("Indexed"))
    );

    let mut parallel = place.command(&["sweep", "submit", "r", "--to", "parallel"]);
    let mut error = || {
        CommandOutput::from(parallel.env("PATH", &place.0).output().expect("seedbed should start"))
            .exits(2)
            .err
    };
    assert!(error().contains("install it"));
    shell(&place, "printf '#!/bin/sh\\nexit 7' > parallel; chmod +x parallel").exits(0);
    assert!(error().contains("exit status: 7"));
}

#[test]
fn killed_shard_process_leaves_no_result_file() {
    let place = TestDir::new("killed-shard");
    place.line("sweep plan small.toml --seeds 0..200 --out r").exits(0);
    for (signal, code) in [(Signal::TERM, Some(75)), (Signal::KILL, None)] {
        let mut child = start(&place, "sweep shard r --index 0 --jobs 1");
        signal_after(&mut child, &place, "r/rows/.drafts", 0, signal);
        assert_eq!(child.wait().expect("waiting for the child should succeed").code(), code);
        assert!(!place.0.join("r/rows/0.jsonl").exists());
    }
    shard(&place, 0);
    assert_eq!((lines_in(&place, "r/rows"), lines_in(&place, "r/rows/.drafts")), (201, 0));
}

#[test]
fn sweep_resumed_twenty_times_equals_uninterrupted_sweep() {
    let place = TestDir::new("twenty");
    place.write("flaky.toml", FLAKY);
    for round in 0..20_u8 {
        // The seed range has no end, so the sweep cannot finish before the signal arrives.
        let mut child = start(&place, "sweep flaky.toml small.toml --seeds 0.. --jobs 2 --resume");
        let (signal, code) =
            [(Signal::INT, Some(75)), (Signal::TERM, Some(75)), (Signal::KILL, None)][usize::from(round % 3)];
        let lines = lines_in(&place, "runs/known") + crc32c::crc32c(&[round]) as usize % 16;
        signal_after(&mut child, &place, "runs/known", lines, signal);
        assert_eq!(child.wait().expect("waiting for the child should succeed").code(), code);
    }
    let sweep =
        format!("sweep flaky.toml small.toml --json --seeds 0..{}", lines_in(&place, "runs/known") / 2 + 20);
    let resumed = place.line(&format!("{sweep} --resume")).exits(1).json();
    assert!(resumed["known"].as_u64() > Some(100), "{resumed}");
    assert_eq!(results(&resumed), results(&place.line(&sweep).exits(1).json()));
}

#[test]
fn json_events_stream_while_the_sweep_runs() {
    let place = TestDir::new("events");
    place.write("flaky.toml", FLAKY);
    let mut child = start(&place, "sweep flaky.toml --seeds 0.. --jobs 1 --resume --json=lines");
    let lines = BufReader::new(child.stdout.take().expect("the child's stdout should be piped")).lines();
    let mut events = lines.map(|line| {
        serde_json::from_str::<Value>(&line.expect("stdout should be UTF-8"))
            .expect("each line should be a JSON event")
    });
    let mut next = |name: &str| events.find(|event| event["event"] == name).expect(name);
    next("start");
    let (finding, progress) = (next("finding"), next("progress"));
    signal_after(&mut child, &place, "runs/known", 0, Signal::TERM);
    assert_eq!(
        next("end")["go_on"],
        "seedbed sweep flaky.toml --seeds 0.. --jobs 1 --out runs --resume --json=lines"
    );
    assert_eq!(child.wait().expect("waiting for the child should succeed").code(), Some(75));
    assert!(progress["violations"].as_u64() > Some(0), "{progress}");
    place
        .run(&["replay", finding["replay"].as_str().expect("a replay path should be a JSON string")])
        .exits(1);
}
