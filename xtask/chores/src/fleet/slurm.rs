//! A sweep under Slurm survives the loss of a task, a node and the controller.

use std::{fs, io};

use super::cluster::{self, Daemon, wait_until};
use super::{Sandbox, ensure};

const SHARDS: u64 = 200;
const SEEDS: u64 = 60_000;
const SUBMIT: &str = "seedbed sweep submit r --to slurm";

pub(super) fn run(sandbox: &Sandbox) -> io::Result<()> {
    let work = format!("election.toml --seeds 0..{SEEDS}");
    sandbox.output(&format!("seedbed sweep plan {work} --shard-seeds {} --out r", SEEDS / SHARDS))?;
    under_faults(sandbox)?;
    sandbox.check_rows("r", SHARDS, SEEDS)?;
    let (merged, alone) =
        (sandbox.json("seedbed sweep merge r")?, sandbox.json(&format!("seedbed sweep {work}"))?);
    let tally = &merged["scenarios"][0]["tally"];
    println!("each of {SEEDS} seeds has one row, and {} pass", tally["ok"]);
    println!("digest merged {}, alone {}", merged["digest"], alone["digest"]);
    ensure(tally["runs"] == SEEDS && *tally == alone["scenarios"][0]["tally"], "the results differ")
}

fn under_faults(sandbox: &Sandbox) -> io::Result<()> {
    let _munge = cluster::prepare(sandbox)?;
    let (controller, _w1, w2) =
        (Daemon::controller(sandbox)?, Daemon::node(sandbox, "w1")?, Daemon::node(sandbox, "w2")?);
    let lists = |line: &str| sandbox.output(line).map(|text| !text.is_empty());
    wait_until("both nodes are up", || {
        Ok(sandbox.output("sinfo -h -t idle -o %D").is_ok_and(|idle| idle == "2"))
    })?;
    sandbox.output(SUBMIT)?;

    // A task may finish before the signal arrives. So keep signalling tasks until one is killed before it has
    // written its results.
    wait_until("a task is killed", || {
        let killed = sandbox.output("squeue -h -r -t failed -o %K")?;
        let is_lost = killed.lines().any(|shard| !sandbox.path(&format!("r/rows/{shard}.jsonl")).exists());
        if !is_lost && let Some(task) = sandbox.output("squeue -h -t running -o %i")?.lines().last() {
            sandbox.command(&format!("scancel --batch --signal=USR1 {task}")).output()?;
        }
        Ok(is_lost)
    })?;

    wait_until("w2 is at work; killing it", || lists("squeue -h -t running -w w2"))?;
    drop(w2);
    let log = || fs::read_to_string(sandbox.path("controller.log"));
    wait_until("Slurm has requeued its tasks", || Ok(log()?.contains("due to failure of node w2")))?;
    let _w2 = Daemon::node(sandbox, "w2")?;

    wait_until("w2 is at work again; killing the controller", || lists("squeue -h -t running -w w2"))?;
    drop(controller);
    println!("missing: {}", sandbox.output("seedbed sweep missing r")?);
    let _controller = Daemon::controller(sandbox)?;
    // The restarted Slurm controller has lost its latest state, so it starts some tasks twice. Slurm reacts by
    // draining the affected nodes ("Duplicate jobid") and holding the tasks. Do what an operator would: resume the
    // nodes and release the tasks.
    let is_empty = || {
        for node in sandbox.output("sinfo -h -N -t drain -o %N").unwrap_or_default().lines() {
            println!("resuming {node}");
            sandbox.output(&format!("scontrol update nodename={node} state=resume"))?;
        }
        let pending = sandbox.output("squeue -h -r -t pending -o %Q,%i").unwrap_or_default();
        for task in pending.lines().filter_map(|line| line.strip_prefix("0,")) {
            println!("releasing {task}");
            sandbox.output(&format!("scontrol release {task}"))?;
        }
        Ok(lists("squeue -h").is_ok_and(|busy| !busy))
    };
    let finish = || wait_until("the queue is empty", is_empty);
    finish()?;

    // Slurm requeues the tasks of a lost node, but not a task that exited with an error. So submit the missing
    // shards again.
    println!("submitting again: {}", sandbox.output("seedbed sweep missing r")?);
    sandbox.output(SUBMIT)?;
    finish()
}
