//! Asks a batch scheduler for its limits, and for the work that it already holds.

use std::process::{Command, Stdio};
use std::{env, io};

use serde_json::Value;

/// The states in which a Slurm job will not run again: squeue(1), "Job state codes".
const ENDED: [&str; 9] = ["BF", "CA", "CD", "DL", "F", "NF", "OOM", "PR", "TO"];

/// Two settings of slurm.conf(5).
pub(super) struct SlurmLimits {
    /// `MaxJobCount` bounds the jobs of all users. Each task of an array is a job, even while it waits.
    pub(super) jobs: u64,
    /// `MaxArraySize` is above every index of an array.
    pub(super) array_size: u64,
}

impl Default for SlurmLimits {
    fn default() -> Self {
        Self { jobs: 10_000, array_size: 1001 }
    }
}

impl SlurmLimits {
    pub(super) fn ask() -> io::Result<Self> {
        let config = output(Command::new("scontrol").args(["show", "config"]))?;
        let setting = |name: &str| {
            let value = config.lines().find_map(|line| line.strip_prefix(name)?.trim().strip_prefix('='));
            value?.trim().parse().ok()
        };
        let default = Self::default();
        Ok(Self {
            jobs: setting("MaxJobCount").unwrap_or(default.jobs),
            array_size: setting("MaxArraySize").unwrap_or(default.array_size),
        })
    }
}

/// The jobs that Slurm's controller holds.
#[derive(Default)]
pub(super) struct SlurmQueue {
    /// The jobs of all users. One that has ended still counts, for `MinJobAge`.
    pub(super) jobs: u64,
    /// The shards of one sweep that wait or run, in ascending order.
    pub(super) shards: Vec<u64>,
}

impl SlurmQueue {
    /// The start of the comment of an array whose index 0 is the shard `offset`.
    pub(super) fn comment(sweep: &str, offset: u64) -> String {
        format!("{sweep}+{offset}")
    }

    pub(super) fn ask(sweep: &str) -> io::Result<Self> {
        let mut squeue = Command::new("squeue");
        squeue.args(["--noheader", "--all", "--array", "--states=all", "--format=%t %K %k"]);
        // These variables are filters, and would hide jobs.
        for (name, _) in env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("SQUEUE_")) {
            squeue.env_remove(name);
        }
        let jobs = output(&mut squeue)?;
        let shard = |job: &str| {
            let mut words = job.split_whitespace();
            let (state, index, comment) = (words.next()?, words.next()?, words.next()?);
            let offset: u64 = comment.strip_prefix(sweep)?.strip_prefix('+')?.parse().ok()?;
            offset.checked_add(index.parse().ok()?).filter(|_| !ENDED.contains(&state))
        };
        let mut shards: Vec<u64> = jobs.lines().filter_map(shard).collect();
        shards.sort_unstable();
        Ok(Self { jobs: jobs.lines().count() as u64, shards })
    }
}

/// The name of a Kubernetes Job that matches `selector` and has not ended. `more` holds the user's arguments for kubectl.
pub(super) fn running_job(selector: &str, more: &[String]) -> io::Result<Option<String>> {
    let mut kubectl = Command::new("kubectl");
    kubectl.args(["get", "jobs"]).args(more).args(["--output=json", "--selector", selector]);
    let jobs: Value = serde_json::from_str(&output(&mut kubectl)?)?;
    let is_end = |it: &Value| (it["type"] == "Complete" || it["type"] == "Failed") && it["status"] == "True";
    let has_ended = |job: &Value| job["status"]["conditions"].as_array().into_iter().flatten().any(is_end);
    let job = jobs["items"].as_array().into_iter().flatten().find(|job| !has_ended(job));
    Ok(job.and_then(|job| job["metadata"]["name"].as_str()).map(str::to_owned))
}

/// The program's own errors go to the user.
fn output(command: &mut Command) -> io::Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(io::Error::other(output.status.to_string())),
    }
}
