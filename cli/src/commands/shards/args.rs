//! The subcommands of `sweep`, and their flags.

use std::env;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum, ValueHint, value_parser};

use crate::args::JOBS_MAX;
use crate::commands::sweep::args::{OutputArgs, RunSelectionArgs};

/// The variables with a task's index: sbatch(1), and Kubernetes's Indexed Jobs.
const INDEXES: [&str; 2] = ["SLURM_ARRAY_TASK_ID", "JOB_COMPLETION_INDEX"];

#[derive(Debug, Subcommand)]
pub(crate) enum ShardCommand {
    /// Divide a sweep into shards
    Plan(Box<PlanArgs>),
    /// Hand the missing shards to a batch engine
    Submit(SubmitArgs),
    /// Run one shard
    Shard(ShardArgs),
    /// Show how many shards are done
    Status {
        #[command(flatten)]
        of: SweepFolderArg,
        /// Print a JSON document
        #[arg(long)]
        json: bool,
    },
    /// Print the missing shards, as in 3,17-19
    Missing {
        #[command(flatten)]
        of: SweepFolderArg,
    },
    /// Add up the shards, and save replays
    Merge {
        #[command(flatten)]
        of: SweepFolderArg,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SweepFolderArg {
    /// The folder that `sweep plan` wrote
    #[arg(value_hint = ValueHint::DirPath)]
    pub(super) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct PlanArgs {
    #[command(flatten)]
    pub(super) work: RunSelectionArgs,
    /// Seeds per shard; aim for 30 s of work or more
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = value_parser!(u64).range(1..))]
    pub(super) shard_seeds: u64,
    /// A folder for this sweep, shared by all machines
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(super) out: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct ShardArgs {
    #[command(flatten)]
    pub(super) of: SweepFolderArg,
    /// The shard, from 0; `auto` takes it from Slurm or Kubernetes
    #[arg(long, value_name = "N|auto", value_parser = index)]
    pub(super) index: u64,
    /// Add this to the index
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(super) offset: u64,
    /// Parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=JOBS_MAX))]
    pub(super) jobs: Option<u16>,
    /// Run it even if it is done, and compare the digests
    #[arg(long)]
    pub(super) again: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SubmitArgs {
    #[command(flatten)]
    pub(super) of: SweepFolderArg,
    /// The batch engine
    #[arg(long, value_name = "ENGINE")]
    pub(super) to: Scheduler,
    /// Print the command or manifest, and submit nothing
    #[arg(long)]
    pub(super) print: bool,
    /// Cores per shard
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=JOBS_MAX))]
    pub(super) jobs: u16,
    /// More arguments for sbatch, kubectl or parallel
    #[arg(last = true, value_name = "ARG")]
    pub(super) more: Vec<String>,
    /// An image in which this program can run
    #[arg(long, default_value = "debian:stable-slim", help_heading = "Kubernetes")]
    pub(super) image: String,
    /// The persistent volume claim that holds the folder
    #[arg(long, value_name = "NAME", default_value = "seedbed", help_heading = "Kubernetes")]
    pub(super) claim: String,
    /// The folder's path within that volume [default: its name]
    #[arg(long, value_name = "PATH", help_heading = "Kubernetes")]
    pub(super) sub_path: Option<String>,
    /// The most pods at a time
    #[arg(long, value_name = "N", default_value_t = 100, help_heading = "Kubernetes")]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    pub(super) pods: u64,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Scheduler {
    Slurm,
    Kubernetes,
    Parallel,
}

fn index(text: &str) -> Result<u64, String> {
    if text != "auto" {
        return text.parse().map_err(|_| "give a number from 0, or `auto`".to_owned());
    }
    let found =
        INDEXES.iter().find_map(|name| Some((name, env::var(name).ok().filter(|value| !value.is_empty())?)));
    let (name, value) =
        found.ok_or_else(|| format!("neither {} is set; give a number", INDEXES.join(" nor ")))?;
    value.trim().parse().map_err(|_| format!("{name} is {value:?}, not a number"))
}
