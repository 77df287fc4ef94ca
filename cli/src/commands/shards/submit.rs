//! `sweep submit`: hands the missing shards to a batch scheduler.
//!
//! On Slurm and Kubernetes, a shard reserves 128 MiB of memory plus 512 MiB per core. `--memory` of `sweep plan`
//! changes the memory per core.
//!
//! Slurm gets one job array per 1 000 shards, and each shard counts as one job. Submitting stops when the queue is 90 %
//! full, and skips shards that are already queued or running. A larger `--shard-seeds` gives fewer shards. Without
//! `scontrol` or `squeue`, it warns and assumes default limits and an empty queue.
//!
//! Slurm requeues the tasks of a failed node, but not a killed task. After a controller crash, it may drain nodes and
//! put their tasks on hold, reporting "Duplicate jobid". Use `scontrol` to resume the nodes and release the tasks.
//!
//! With GNU parallel, the command waits until all shards end.

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::json;
use testbed::sweep::saved::fingerprint;
use testbed::sweep::saved::shards::ShardedSweep;

use super::args::{Scheduler, SubmitArgs};
use super::queue::{SlurmLimits, SlurmQueue, running_job};
use super::status::ranges;
use super::subcommand_line;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Terminal};
use crate::text::{command_line, count, counted};

/// The most tasks in one array of Slurm. Larger plans take several arrays.
const ARRAY_MAX: u64 = 1000;
/// The label that ties a Kubernetes Job to its sweep.
const LABEL: &str = "seedbed-sweep";
/// The memory requested for a run that has no limit, and for the program itself.
const RUN_MIB: u64 = 512;
const PROGRAM_MIB: u64 = 128;
/// Where a pod sees the sweep's folder.
const MOUNT: &str = "/sweep";
/// How often Kubernetes retries a shard.
const RETRIES: u32 = 3;

/// One call of a scheduler's program.
struct SchedulerCall {
    words: Vec<String>,
    /// Goes to its standard input.
    manifest: Option<String>,
}

struct ShardSubmission<'a> {
    sharded: &'a ShardedSweep,
    args: &'a SubmitArgs,
    /// Absolute, since tasks start elsewhere.
    folder: PathBuf,
    /// Marks this sweep's jobs. It covers the folder, because two folders can hold the same plan.
    mark: String,
    missing: Vec<u64>,
    term: &'a Terminal,
}

pub(super) fn run(sharded: &ShardedSweep, args: &SubmitArgs, term: &Terminal) -> Result<Exit, Problem> {
    let missing = sharded.status()?.missing;
    // Submit nothing if all shards are done. Do not rely on sbatch for this: it does not reject an empty job array.
    if missing.is_empty() {
        term.write(
            OutputStream::Stderr,
            &format!("all shards are done\nnext: {}\n", subcommand_line(sharded, "merge")),
        );
        return Ok(Exit::Holds);
    }
    let folder = fs::canonicalize(sharded.folder())
        .map_err(|error| Problem::Read(sharded.folder().to_owned(), error))?;
    let mark =
        format!("seedbed-{}", &fingerprint::of(&format!("{} {}", sharded.id(), folder.display()))[..12]);
    let submission = ShardSubmission { sharded, args, folder, mark, missing, term };
    let (calls, left) = match args.to {
        Scheduler::Slurm => submission.slurm()?,
        Scheduler::Kubernetes if submission.has_running_job() => (Vec::new(), 0),
        Scheduler::Kubernetes => (vec![submission.kubernetes()], 0),
        Scheduler::Parallel => (vec![submission.parallel()?], 0),
    };
    for call in calls {
        if args.print {
            term.data(&(call.manifest.unwrap_or_else(|| command_line(&call.words)) + "\n"));
            continue;
        }
        call.run().map_err(|error| {
            let help = match error.kind() {
                io::ErrorKind::NotFound => "install it, or add --print and submit from another machine",
                _ => "fix the cause and submit again; shards that are done are skipped",
            };
            Problem::refused(format!("{}: {error}", call.words[0]), help)
        })?;
    }
    if left > 0 {
        submission.note(&format!("Slurm's MaxJobCount leaves no room for {}", counted(left, "more shard")));
        submission.note("submit again when some jobs have ended");
    }
    if args.print {
        return Ok(Exit::Holds);
    }
    term.write(OutputStream::Stdout, &format!("next: {}\n", subcommand_line(sharded, "status")));
    Ok(if left > 0 { Exit::Interrupted } else { Exit::Holds })
}

impl ShardSubmission<'_> {
    fn note(&self, text: &str) {
        self.term.write(OutputStream::Stderr, &format!("{text}\n"));
    }

    /// Decides whether to go on without the answer of one of Slurm's programs.
    fn do_without(&self, program: &str, error: &io::Error, assumption: &str) -> Result<(), Problem> {
        // `--print` must work on a machine that is not part of the cluster.
        if !self.args.print && error.kind() != io::ErrorKind::NotFound {
            let help = "nothing was submitted; fix the cause and submit again";
            return Err(Problem::refused(format!("{program}: {error}"), help));
        }
        self.note(&format!("no answer from {program}; assuming {assumption}"));
        Ok(())
    }

    /// The command of a task that sees the sweep in `folder`. The index must follow.
    fn task(&self, folder: &str) -> Vec<String> {
        let (program, jobs) = (format!("{folder}/{}", self.sharded.program()), self.args.jobs.to_string());
        [&program, "sweep", "shard", folder, "--jobs", &jobs, "--index"].map(str::to_owned).to_vec()
    }

    fn memory_mib(&self) -> u64 {
        PROGRAM_MIB
            + u64::from(self.args.jobs)
                * self.sharded.memory().map_or(RUN_MIB, |bytes| bytes.div_ceil(1 << 20))
    }

    /// The folder's path, unless the scheduler would expand part of it.
    fn path_without(&self, special: &[char]) -> Result<&str, Problem> {
        self.folder.to_str().filter(|path| !path.contains(special)).ok_or_else(|| {
            let what = format!("{}: the engine cannot take this path", self.folder.display());
            Problem::refused(what, format!("move the folder to a UTF-8 path without {special:?}"))
        })
    }

    /// Job arrays for the missing shards that Slurm does not hold yet, and the number of shards that do not fit.
    fn slurm(&self) -> Result<(Vec<SchedulerCall>, u64), Problem> {
        let limits = SlurmLimits::ask().or_else(|error| {
            self.do_without("scontrol", &error, "Slurm's default limits").map(|()| SlurmLimits::default())
        })?;
        if limits.array_size == 0 {
            let help = "run `sweep shard` once for each index";
            return Err(Problem::refused("Slurm has no job arrays here: MaxArraySize is 0", help));
        }
        let queue = SlurmQueue::ask(&self.mark).or_else(|error| {
            self.do_without("squeue", &error, "an empty queue").map(|()| SlurmQueue::default())
        })?;
        let mut shards = self.missing.clone();
        shards.retain(|shard| queue.shards.binary_search(shard).is_err());
        let (missing, wanted) = (self.missing.len() as u64, shards.len() as u64);
        if wanted < missing {
            self.note(&format!(
                "already in Slurm's queue: {} of {}",
                count(missing - wanted),
                counted(missing, "missing shard")
            ));
        }
        // A full controller refuses the jobs of every user, so leave a tenth free.
        let room = (limits.jobs - limits.jobs / 10).saturating_sub(queue.jobs).min(wanted);
        Ok((self.arrays(&shards[..room as usize], limits.array_size.min(ARRAY_MAX))?, wanted - room))
    }

    /// The user's last `--comment` for sbatch.
    fn own_comment(&self) -> Option<&str> {
        let more = &self.args.more;
        (0..more.len()).rev().find_map(|index| match more[index].strip_prefix("--comment")? {
            "" => more.get(index + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        })
    }

    /// Job arrays, as in sbatch(1). The user's arguments come later, so they override ours.
    fn arrays(&self, shards: &[u64], size: u64) -> Result<Vec<SchedulerCall>, Problem> {
        let (folder, logs) = (self.path_without(&['%', '\\'])?, self.folder.join("logs"));
        fs::create_dir_all(&logs).map_err(|error| Problem::Write(logs, error))?;
        let array = |shards: &[u64]| {
            let offset = shards[0] / size * size;
            let mut words = ["sbatch", "--job-name=seedbed", "--requeue", "--output=logs/%A_%a.log"]
                .map(str::to_owned)
                .to_vec();
            words.push(format!("--chdir={folder}"));
            words.push(format!(
                "--array={}",
                ranges(&Vec::from_iter(shards.iter().map(|shard| shard - offset)))
            ));
            words.push(format!("--cpus-per-task={}", self.args.jobs));
            // Without a memory request, Slurm may reserve all of a node's memory for one task. So pass `--mem`,
            // unless the user passed a `--mem-per-*` option: sbatch rejects the two together.
            if !self.args.more.iter().any(|word| word.starts_with("--mem-per-")) {
                words.push(format!("--mem={}M", self.memory_mib()));
            }
            words.extend(self.args.more.clone());
            // The next submission finds this array by its comment. So ours comes last, and includes the user's.
            let own = self.own_comment().map_or(String::new(), |own| format!(" {own}"));
            words.push(format!("--comment={}{own}", SlurmQueue::comment(&self.mark, offset)));
            words.push(format!("--wrap=exec {} auto --offset {offset}", command_line(&self.task("."))));
            SchedulerCall { words, manifest: None }
        };
        Ok(shards.chunk_by(|one, next| one / size == next / size).map(array).collect())
    }

    /// Whether an earlier Job of this sweep has not ended. It covers every shard.
    fn has_running_job(&self) -> bool {
        if self.args.print {
            return false;
        }
        match running_job(&format!("{LABEL}={}", self.mark), &self.args.more) {
            Ok(None) => false,
            Ok(Some(name)) => {
                self.note(&format!("the Job {name} has not ended; nothing was submitted"));
                true
            }
            // A user may create Jobs without the right to list them, or pass a flag that only `create` takes.
            Err(_) => {
                self.note("no answer from `kubectl get`; assuming that no earlier Job runs");
                false
            }
        }
    }

    /// An Indexed Job. It has no list of indexes, so pods for shards that are done start and exit at once.
    fn kubernetes(&self) -> SchedulerCall {
        let SubmitArgs { image, claim, sub_path, pods, jobs, more, .. } = self.args;
        let name = self.folder.file_name().unwrap_or_default().to_string_lossy();
        let container = json!({
            "name": "shard",
            "image": image,
            "command": self.task(MOUNT),
            "args": ["auto"],
            "resources": { "requests": { "cpu": jobs.to_string(), "memory": format!("{}Mi", self.memory_mib()) } },
            "volumeMounts": [{ "name": "sweep", "mountPath": MOUNT, "subPath": sub_path.as_deref().unwrap_or(&name) }],
        });
        // A Job that has ended keeps its name, so each attempt needs a new one. `kubectl apply` refuses `generateName`.
        let attempt = RandomState::new().hash_one(0_u8) as u32;
        let job = json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": { "name": format!("{}-{attempt:08x}", self.mark), "labels": { LABEL: self.mark } },
            "spec": {
                "completionMode": "Indexed",
                "completions": self.sharded.shards(),
                "parallelism": self.sharded.shards().min(*pods),
                "backoffLimitPerIndex": RETRIES,
                // Do not count the eviction of a pod against its shard's retry limit.
                "podFailurePolicy": { "rules": [
                    { "action": "Ignore", "onPodConditions": [{ "type": "DisruptionTarget", "status": "True" }] },
                ] },
                "template": { "spec": {
                    "restartPolicy": "Never",
                    "containers": [container],
                    "volumes": [{ "name": "sweep", "persistentVolumeClaim": { "claimName": claim } }],
                } },
            },
        });
        let words = [&["kubectl", "create", "--filename=-"].map(str::to_owned)[..], more].concat();
        SchedulerCall { words, manifest: Some(format!("{job:#}")) }
    }

    /// parallel(1) appends each index to the command. A percentage in `--jobs` refers to each machine's cores.
    fn parallel(&self) -> Result<SchedulerCall, Problem> {
        let mut words = vec!["parallel".to_owned(), format!("--jobs={}%", (100 / self.args.jobs).max(1))];
        words.extend(self.args.more.clone());
        words.extend([command_line(&self.task(self.path_without(&['{'])?)), ":::".to_owned()]);
        words.extend(self.missing.iter().map(u64::to_string));
        Ok(SchedulerCall { words, manifest: None })
    }
}

impl SchedulerCall {
    fn run(&self) -> io::Result<()> {
        let mut child = Command::new(&self.words[0]).args(&self.words[1..]).stdin(Stdio::piped()).spawn()?;
        let input = self.manifest.as_deref().unwrap_or_default();
        let written =
            child.stdin.take().expect("the child's stdin should be piped").write_all(input.as_bytes());
        let status = child.wait()?;
        if status.success() { written } else { Err(io::Error::other(status.to_string())) }
    }
}
