//! `sweep submit` against mocks of Slurm and kubectl.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::{Value, json};

use crate::command::{CommandOutput, TestDir};

/// The file `queue` has a line for each job: its state, its index and its comment. Like Slurm, `sbatch` refuses an
/// array that passes a limit.
const MOCKS: [(&str, &str); 4] = [
    ("scontrol", r#". ./limits; printf 'MaxArraySize     = %s\nMaxJobCount      = %s\n' $size $jobs"#),
    (
        "squeue",
        r#"[ "$*" = '--noheader --all --array --states=all --format=%t %K %k' ] && [ -z "$SQUEUE_USERS" ] && cat queue"#,
    ),
    (
        "sbatch",
        r#". ./limits
        for word; do case $word in --array=*) array=${word#*=};; --comment=*) comment=${word#*=};; esac; done
        for range in $(echo $array | tr , ' '); do
            [ ${range#*-} -lt $size ] || exit 1
            seq ${range%-*} ${range#*-} | sed "s/.*/PD & $comment/"
        done > new
        [ $(cat queue new | wc -l) -le $jobs ] && cat new >> queue"#,
    ),
    ("kubectl", r#"case $1 in get) echo "$*" > asked; cat jobs.json;; create) cat > created.json;; esac"#),
];

fn planned(name: &str, shards: u32, limits: &str) -> TestDir {
    let dir = TestDir::new(name);
    for (program, script) in MOCKS {
        // A child writes the program. A file that this process had open for writing could be busy in another test's fork.
        let path = dir.0.join("bin").join(program);
        dir.write("bin/draft", format!("#!/bin/sh\n{script}\n"));
        assert!(
            Command::new("cp").arg(dir.0.join("bin/draft")).arg(&path).status().is_ok_and(|it| it.success())
        );
        fs::set_permissions(path, Permissions::from_mode(0o755)).expect("the mock should become executable");
    }
    dir.write("limits", limits);
    dir.write("queue", "");
    dir.line(&format!("sweep plan small.toml --seeds 0..{shards} --shard-seeds 1 --out r")).exits(0);
    dir
}

fn submit_with(path: &str, dir: &TestDir, line: &str) -> CommandOutput {
    let mut command = dir.command(&["sweep", "submit"]);
    command.args(line.split(' ')).env("PATH", path).env("SQUEUE_USERS", "me");
    command.output().expect("seedbed should start").into()
}

fn submit(dir: &TestDir, line: &str) -> CommandOutput {
    submit_with(&format!("{}/bin:/usr/bin:/bin", dir.0.display()), dir, line)
}

/// The shards of the waiting jobs, in the order of their submission.
fn waiting(dir: &TestDir) -> Vec<u64> {
    let shard = |job: &str| {
        let words = Vec::from_iter(job.strip_prefix("PD ")?.split([' ', '+']));
        Some(words[0].parse::<u64>().ok()? + words[2].parse::<u64>().ok()?)
    };
    dir.read("queue").lines().filter_map(shard).collect()
}

#[test]
fn large_sweep_is_submitted_in_parts_that_fit_max_job_count() {
    let dir = planned("submit-large", 10_500, "jobs=10000 size=1001");
    let offline = submit_with("/nowhere", &dir, "r --to slurm --print").exits(0);
    assert_eq!(offline.out.lines().count(), 9);
    assert!(
        offline.err.contains("default limits") && offline.err.contains("1 500 more shards"),
        "{}",
        offline.err
    );

    let others = "R N/A (null)\nCD 7 a comment\n".repeat(1000);
    dir.write("queue", &others);
    assert!(submit(&dir, "r --to slurm").exits(75).err.contains("no room for 3 500 more shards"));
    assert_eq!(waiting(&dir), Vec::from_iter(0..7000));
    submit(&dir, "r --to slurm").exits(75);
    assert_eq!(waiting(&dir), Vec::from_iter(0..7000));
    dir.write("limits", "jobs=20000 size=1001");
    submit(&dir, "r --to slurm").exits(0);
    assert_eq!(waiting(&dir), Vec::from_iter(0..10_500));
}

#[test]
fn second_submission_queues_only_the_shards_whose_jobs_have_ended() {
    let dir = planned("submit-again", 5, "jobs=100 size=3");
    submit(&dir, "r --to slurm -- --comment mine").exits(0);
    assert!(dir.read("queue").lines().all(|job| job.ends_with(" mine")));
    assert!(submit(&dir, "r --to slurm").exits(0).err.contains("queue: 5 of 5 missing shards"));
    assert_eq!(waiting(&dir), [0, 1, 2, 3, 4]);

    dir.write("queue", dir.read("queue").replace("PD 0", "R 0").replace("PD 1", "F 1"));
    submit(&dir, "r --to slurm").exits(0);
    assert_eq!(waiting(&dir), [2, 1, 4]);

    // The same plan in another folder is another sweep.
    dir.line("sweep plan small.toml --seeds 0..5 --shard-seeds 1 --out s").exits(0);
    submit(&dir, "s --to slurm").exits(0);
    assert_eq!(waiting(&dir), [2, 1, 4, 0, 1, 2, 3, 4]);
}

#[test]
fn nothing_is_submitted_if_slurm_has_no_arrays_or_does_not_answer() {
    let dir = planned("submit-refused", 2, "jobs=100 size=0");
    assert!(submit(&dir, "r --to slurm").exits(2).err.contains("MaxArraySize is 0"));
    dir.write("limits", "jobs=100 size=10");
    fs::remove_file(dir.0.join("queue")).expect("the queue should exist");
    assert!(submit(&dir, "r --to slurm").exits(2).err.contains("squeue: exit status: 1"));
    assert!(!dir.0.join("new").exists());
}

#[test]
fn kubernetes_retry_waits_for_the_earlier_job_and_gets_a_new_name() {
    let dir = planned("submit-kubernetes", 2, "");
    let created = |jobs: Value| {
        dir.write("jobs.json", json!({ "items": jobs }).to_string());
        dir.write("created.json", "null");
        submit(&dir, "r --to kubernetes -- --namespace=test").exits(0);
        serde_json::from_str::<Value>(&dir.read("created.json")).expect("the manifest should be JSON")
    };
    let mut first = created(json!([]));
    assert_eq!(created(json!([first])), Value::Null);
    let label = first["metadata"]["labels"]["seedbed-sweep"].as_str().expect("the Job should have a label");
    let asked = format!("get jobs --namespace=test --output=json --selector seedbed-sweep={label}\n");
    assert_eq!(dir.read("asked"), asked);
    first["status"] = json!({ "conditions": [{ "type": "Failed", "status": "True" }] });
    let second = created(json!([first]));
    assert!(
        second["metadata"]["name"].is_string() && second["metadata"]["name"] != first["metadata"]["name"]
    );
}
