//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args as ClapArgs, Parser, Subcommand, ValueEnum, ValueHint};
use clap_complete::Shell;
use testbed::Bug;
use testbed::checker::formats::Format;
use testbed::checker::isolation::IsolationLevel;
use testbed::checker::models::AnyModel;
use testbed::checker::{Budget, Consistency};
use testbed::compare::Axis;
use testbed::explore::Bounds;
use testbed::scenario::Seeds;

use crate::changes::ScenarioChanges;
use crate::commands::budget::BudgetArgs;
use crate::commands::compare;
use crate::commands::doctor::DoctorArgs;
use crate::commands::explain::ExplainArgs;
use crate::commands::grade::GradeArgs;
use crate::commands::hunt::HuntArgs;
use crate::commands::maelstrom::args::MaelstromCommand;
use crate::commands::nearby::NearbyArgs;
use crate::commands::new::NewArgs;
use crate::commands::pack::PackArgs;
use crate::commands::real::calibrate::CalibrateArgs;
use crate::commands::real::cluster::ClusterArgs;
use crate::commands::real::kv::KvArgs;
use crate::commands::real::serve::ServeArgs;
use crate::commands::real::torture::TortureArgs;
use crate::commands::sweep::args::SweepArgs;
use crate::guests::{CommandPermission, ReplayInputs};
use crate::values::{
    bug_parser, duration, format_parser, initial, model_parser, promise, protocol_parser, size, table,
};
use crate::version::VERSION;
use crate::views::{HtmlReportArgs, VisualizationArgs};

/// Deterministic simulation testbed for distributed protocols.
#[derive(Debug, Parser)]
#[command(name = "seedbed", version = VERSION, propagate_version = true, after_help = EXIT_CODES)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub(crate) command: Command,
}

const EXIT_CODES: &str = "Exit codes:
  0   all checks passed
  1   a violation
  2   bad input or usage
  3   inconclusive: a checker or a budget ran out
  4   not deterministic, or a replay that diverged
  70  a bug in Seedbed
  75  interrupted; resumable";

// `defer` builds the arguments of the chosen command only, which saves two million instructions at each start. A doc
// comment on a struct of arguments would then replace the command's description, so those structs have none.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Command {
    /// Test an application under faults, and explain each failure
    Test(Box<crate::commands::test::TestArgs>),
    /// Run a scenario with one seed
    Run(RunArgs),
    /// Run scenarios with many seeds on all cores
    Sweep(Box<SweepArgs>),
    /// Search for failures by aiming faults at rare steps and states
    Hunt(HuntArgs),
    /// Rerun saved failures and compare verdict and digest
    Replay(ReplayArgs),
    /// Show a replay, a counterexample or a script step by step
    Play(PlayArgs),
    /// Find the smallest plan that still fails in the same way
    Shrink(ShrinkArgs),
    /// Find the moment at which a failure became inevitable
    Explain(ExplainArgs),
    /// Put a replay and its Linux programs' files into one file
    Pack(PackArgs),
    /// Learn budgets for messages, bytes and flushes from many seeds
    Budget(BudgetArgs),
    /// Compare variants of a scenario under the same faults and clients
    Compare(CompareArgs),
    /// Check every reachable state of a protocol within bounds
    Explore(ExploreArgs),
    /// Test nodes that were written for Maelstrom, with its flags
    #[command(subcommand)]
    Maelstrom(MaelstromCommand),
    /// Grade your solution of a lab
    Grade(GradeArgs),
    /// Check histories recorded by `run --history` or by other tools
    Check(CheckArgs),
    /// Work with recorded histories
    #[command(subcommand)]
    History(HistoryCommand),
    /// Run one real server, which speaks the Redis protocol
    Serve(Box<ServeArgs>),
    /// Run a cluster of real servers on this machine
    Cluster(ClusterArgs),
    /// Get, set, remove and list keys in a cluster or a store
    Kv(KvArgs),
    /// Run SQL on a cluster, or on a database in a folder
    #[cfg(feature = "sql")]
    Sql(crate::commands::sql::SqlArgs),
    /// Kill and partition real servers, and check what clients saw
    Torture(Box<TortureArgs>),
    /// Measure this machine, and compare simulation with reality
    Calibrate(CalibrateArgs),
    /// Inspect the files of a store
    #[command(subcommand)]
    Storage(StorageCommand),
    /// List the names that scenarios and options accept
    List(ListArgs),
    /// Write a scenario or a crate to start from
    New(NewArgs),
    /// List and install real systems, such as etcd and SQLite
    Shelf(crate::commands::shelf::ShelfArgs),
    /// List, fill or clear the cache of container images
    #[cfg(feature = "images")]
    #[command(subcommand)]
    Images(crate::commands::images::ImagesCommand),
    /// Check whether this machine can run unmodified programs as nodes
    Doctor(DoctorArgs),
    /// Print the JSON schema of scenario files, for editors
    Schema,
    /// Print a shell completion script
    Completions(CompletionsArgs),
    /// Print the manual, or write all its pages to a folder
    Man(ManArgs),
}

// Resource limits for one run.
#[derive(Clone, Copy, Debug, Default, ClapArgs)]
pub(crate) struct LimitArgs {
    /// Wall-clock limit per run
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) timeout: Option<Duration>,
    /// Memory limit per run [default: its share of 90 % of what is free]
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(crate) memory: Option<u64>,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct RunArgs {
    /// The scenario: a file, or a name from `seedbed list scenarios`
    #[arg(value_hint = ValueHint::FilePath)]
    pub(crate) scenario: PathBuf,
    /// The seed for every random choice
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) seed: u64,
    #[command(flatten)]
    pub(crate) changes: ScenarioChanges,
    #[command(flatten)]
    pub(crate) limits: LimitArgs,
    /// Write every event of the run to a file, one per line
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) trace: Option<PathBuf>,
    /// Write the client history for `check`, one event per line: Jepsen's EDN if the name ends in .edn, otherwise JSON
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) history: Option<PathBuf>,
    /// Also list the situations that the run did not reach, and all faults of Linux programs
    #[arg(long, short)]
    pub(crate) verbose: bool,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) view: VisualizationArgs,
}

/// The limit on `--jobs`. It exceeds any machine's core count, and far more threads would exhaust memory.
pub(crate) const JOBS_MAX: i64 = 1024;

#[derive(Debug, ClapArgs)]
pub(crate) struct CompareArgs {
    /// A scenario, or a built-in comparison such as lsm-vs-btree
    #[arg(value_hint = ValueHint::FilePath)]
    pub(crate) scenario: PathBuf,
    /// A field and its values: cluster.protocol=raft,zab; repeat it to form a matrix
    #[arg(long, value_name = "KEY=V1,V2", value_parser = compare::axis)]
    pub(crate) vary: Vec<Axis>,
    /// Seeds to run [default: the scenario's, or 0..100]
    #[arg(long, value_name = "A..B", value_parser = compare::bounded)]
    pub(crate) seeds: Option<Seeds>,
    #[command(flatten)]
    pub(crate) changes: ScenarioChanges,
    /// Number of parallel runs; by default one per core
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    pub(crate) jobs: Option<u16>,
    /// Write every figure of every run to a file, one run per line
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) csv: Option<PathBuf>,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) page: HtmlReportArgs,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct ReplayArgs {
    /// The replays
    #[arg(required = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) files: Vec<PathBuf>,
    /// The expected result; use `pass` to confirm a fix
    #[arg(long, value_name = "WHAT", default_value = "same")]
    pub(crate) expect: ExpectedResult,
    /// Write every event of the run to a file, one per line; use with a single replay
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) trace: Option<PathBuf>,
    /// Compare with a trace of the same replay from another Seedbed version
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) against: Option<PathBuf>,
    /// If a replay diverges, replace it with a nearby run that has the same finding; the old file stays as FILE.old
    #[arg(long, conflicts_with_all = ["expect", "against"])]
    pub(crate) refresh: bool,
    #[command(flatten)]
    pub(crate) nearby: NearbyArgs,
    /// Stop at this simulated time, and compare nothing; use with a single replay
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with_all = ["expect", "against", "refresh", "json"])]
    pub(crate) until: Option<Duration>,
    /// Leave each node's folder and log in this new folder, as they are when the run stops
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, conflicts_with_all = ["expect", "against", "refresh", "json"])]
    pub(crate) keep: Option<PathBuf>,
    /// Add a core file of each process of a Linux program, for gdb
    #[arg(long, requires = "keep")]
    pub(crate) cores: bool,
    /// Open a shell on this node when the run stops
    #[arg(long, value_name = "NODE", conflicts_with_all = ["expect", "against", "refresh", "json", "keep", "trace"])]
    pub(crate) shell: Option<String>,
    /// Run only this command in that shell
    #[arg(long = "command", short = 'c', value_name = "COMMAND", requires = "shell")]
    pub(crate) shell_command: Option<String>,
    #[command(flatten)]
    pub(crate) commands: ReplayInputs,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) view: VisualizationArgs,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct PlayArgs {
    /// A replay, a counterexample of `explore`, or a script; `seedbed list scripts` shows the built-in ones
    #[arg(value_name = "SCRIPT|REPLAY", value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,
    /// Plant a known bug instead of the one in the file; `seedbed list bugs` shows them
    #[arg(long, value_name = "NAME", value_parser = bug_parser(), hide_possible_values = true)]
    pub(crate) bug: Option<Bug>,
    /// The protocol of a script that names none; by default the name of its folder
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Show every step, not only the ten to thirty that matter most
    #[arg(long)]
    pub(crate) all: bool,
    /// Draw the state after the steps of a script
    #[arg(long, value_name = "FILE.svg", value_parser = crate::views::svg, value_hint = ValueHint::FilePath)]
    pub(crate) picture: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) commands: ReplayInputs,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) view: VisualizationArgs,
}

/// The expected result of a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExpectedResult {
    /// The same verdict and the same digest
    Same,
    /// No violation; the digest may differ, and Linux programs must also pass nearby runs
    Pass,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct ExploreArgs {
    /// The protocol; `seedbed list protocols` shows them
    #[arg(value_parser = protocol_parser())]
    pub(crate) protocol: String,
    #[command(flatten, next_help_heading = "Bounds")]
    pub(crate) bounds: ExplorationBoundsArgs,
    /// The protocol's options, as in a scenario: '{ pre-vote = false }'
    #[arg(long, value_name = "TABLE", default_value = "{}", value_parser = table)]
    pub(crate) options: serde_json::Value,
    /// Plant a known bug; `seedbed list bugs` shows them
    #[arg(long, value_name = "NAME", value_parser = bug_parser(), hide_possible_values = true)]
    pub(crate) bug: Option<Bug>,
    /// Search order; only breadth guarantees a shortest counterexample
    #[arg(long, value_name = "ORDER", default_value = "breadth")]
    pub(crate) order: SearchOrder,
    /// Number of search threads; with more than one, the order is approximate
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    pub(crate) jobs: u16,
    /// Time limit for the search
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) time: Option<Duration>,
    /// Memory limit for the search
    #[arg(long, value_name = "SIZE", default_value = "16GiB", value_parser = size)]
    pub(crate) memory: u64,
    /// Where to save a counterexample for `replay`
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) out: Option<PathBuf>,
    /// Serve stateright's Explorer at this address instead, such as localhost:3000
    #[arg(long, value_name = "ADDR", conflicts_with_all = ["time", "out", "json", "report", "open"])]
    pub(crate) serve: Option<String>,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) page: HtmlReportArgs,
}

// The bounds of an exploration. Event counts are totals over all nodes.
#[derive(Debug, ClapArgs)]
pub(crate) struct ExplorationBoundsArgs {
    /// Nodes, all of them voters
    #[arg(long, value_name = "N", default_value_t = Bounds::default().nodes)]
    pub(crate) nodes: u16,
    /// The highest epoch: Raft's term, a ballot's number
    #[arg(long, value_name = "N")]
    pub(crate) epochs: Option<u64>,
    /// Maximum depth, in actions
    #[arg(long, value_name = "N")]
    pub(crate) depth: Option<u16>,
    /// Clients that write, each once
    #[arg(long, value_name = "N", default_value_t = Bounds::default().writes)]
    pub(crate) writes: u8,
    /// Clients that read, each once
    #[arg(long, value_name = "N", default_value_t = Bounds::default().reads)]
    pub(crate) reads: u8,
    /// Timers that fire
    #[arg(long, value_name = "N", default_value_t = Bounds::default().timers)]
    pub(crate) timers: u8,
    /// Crashes, each followed by a restart from durable state
    #[arg(long, value_name = "N", default_value_t = Bounds::default().crashes)]
    pub(crate) crashes: u8,
    /// Events that reach a node while one of its writes is in flight
    #[arg(long, value_name = "N", default_value_t = Bounds::default().overtakes)]
    pub(crate) overtakes: u8,
    /// Datagrams that arrive twice
    #[arg(long, value_name = "N", default_value_t = Bounds::default().duplicates)]
    pub(crate) duplicates: u8,
    /// Broken connections, for protocols that use streams
    #[arg(long, value_name = "N", default_value_t = Bounds::default().disconnects)]
    pub(crate) disconnects: u8,
    /// Flushes of the service's state, which allow log compaction
    #[arg(long, value_name = "N", default_value_t = Bounds::default().flushes)]
    pub(crate) flushes: u8,
    /// Requests that are resent while the answer may still arrive
    #[arg(long, value_name = "N", default_value_t = Bounds::default().retries)]
    pub(crate) retries: u8,
    /// Start the group with the first N nodes; the others may be added later [default: all]
    #[arg(long, value_name = "N")]
    pub(crate) founders: Option<u16>,
    /// Clients contact only the first N nodes [default: all]
    #[arg(long, value_name = "N")]
    pub(crate) asked: Option<u16>,
    /// An operator request, sent once to any node: campaign, compact, transfer=NODE, reconfigure=NODE,NODE
    #[arg(long, value_name = "CONTROL", value_parser = testbed::explore::control)]
    pub(crate) control: Vec<testbed::Control>,
    /// Make the service's apply, read and install steps separate actions
    #[arg(long)]
    pub(crate) slow_service: bool,
    /// Assume that nodes are interchangeable, so they take their first actions in id order (symmetry reduction)
    #[arg(long)]
    pub(crate) symmetric: bool,
    /// The size of a snapshot chunk
    #[arg(long, value_name = "SIZE", default_value = "1MiB", value_parser = size)]
    pub(crate) chunk: u64,
}

/// The order of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SearchOrder {
    /// Nearest states first
    Breadth,
    /// Follow each path to its end; uses the least memory
    Depth,
}

// Options for reading a history file.
#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct HistoryInputArgs {
    /// The model of the history; required if the file names none. `seedbed list models` shows each model's operations
    #[arg(long, value_name = "NAME", value_parser = model_parser())]
    pub(crate) model: Option<AnyModel>,
    /// The input format; by default detected from the file's name or content
    #[arg(long, value_name = "FORMAT", value_parser = format_parser())]
    pub(crate) format: Option<Format>,
    /// The initial state as JSON: 0, '[1, 2]'; by default taken from the file, otherwise empty
    #[arg(long, value_name = "VALUE", value_parser = initial, allow_hyphen_values = true)]
    pub(crate) initial: Option<serde_json::Value>,
}

#[derive(Clone, Debug, ClapArgs)]
pub(crate) struct CheckArgs {
    /// The histories; - is standard input
    #[arg(required = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) reading: HistoryInputArgs,
    /// The consistency to check: linearizable (default), sequential, monotonic-reads, monotonic-writes,
    /// read-your-writes, writes-follow-reads, eventual (for sets), or stale-bounded=DURATION; for transactions:
    /// strict-serializable (default), serializable, repeatable-read, strong-snapshot-isolation,
    /// strong-session-snapshot-isolation, snapshot-isolation, causal, read-atomic, monotonic-atomic-view,
    /// read-committed, read-uncommitted, or another of Elle's names
    #[arg(long, value_name = "PROMISE", value_parser = promise)]
    pub(crate) consistency: Option<Guarantee>,
    /// For transactions over registers: take a value that was read but never written for its key's initial value
    #[arg(long, conflicts_with = "initial")]
    pub(crate) infer_initial: bool,
    /// Step limit for the checker; a history that needs more is inconclusive
    #[arg(long, value_name = "N", default_value_t = Budget::default().steps)]
    pub(crate) steps: u64,
    /// Memory limit for reading and checking all histories; by default 90 % of free memory
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(crate) memory: Option<u64>,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) page: HtmlReportArgs,
}

/// The guarantee to check.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Guarantee {
    /// A consistency model for single operations.
    Consistency(Consistency),
    /// Eventual consistency of a set.
    Eventual,
    /// An isolation level for transactions.
    Level(IsolationLevel),
}

#[derive(Debug, Subcommand)]
pub(crate) enum HistoryCommand {
    /// Write a history in another format
    Convert(ConvertArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum StorageCommand {
    /// Check the integrity of every store in the given folders and their subfolders
    Verify(VerifyArgs),
    /// Print the contents of store files
    Dump(DumpArgs),
}

#[derive(Debug, ClapArgs)]
pub(crate) struct VerifyArgs {
    /// The folders
    #[arg(required = true, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) folders: Vec<PathBuf>,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct DumpArgs {
    /// The files
    #[arg(required = true, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) files: Vec<PathBuf>,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct ConvertArgs {
    /// The history; - is standard input
    #[arg(value_hint = ValueHint::FilePath)]
    pub(crate) file: PathBuf,
    /// The output format
    #[arg(long)]
    pub(crate) to: OutputFormat,
    #[command(flatten)]
    pub(crate) reading: HistoryInputArgs,
    /// The output file; stdout by default
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) out: Option<PathBuf>,
}

/// An output format for histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Seedbed's own format
    Jsonl,
    /// Jepsen's history.edn
    Edn,
    /// Data for Porcupine's viewer
    Porcupine,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct ShrinkArgs {
    /// A replay, or a scenario that fails with --seed
    #[arg(value_name = "REPLAY|SCENARIO", value_hint = ValueHint::FilePath)]
    pub(crate) target: PathBuf,
    /// The seed, when shrinking a scenario
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) seed: u64,
    #[command(flatten)]
    pub(crate) changes: ScenarioChanges,
    /// Number of parallel runs; by default one per core
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    pub(crate) jobs: Option<u16>,
    #[command(flatten)]
    pub(crate) commands: CommandPermission,
    /// Stop after about this many runs, and save the smallest failure so far
    #[arg(long, value_name = "N", default_value_t = testbed::shrink::Effort::default().runs)]
    pub(crate) max_runs: u64,
    /// Where to save the shrunk replay; by default beside the original, or in runs/ for a scenario
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) out: Option<PathBuf>,
    /// Print one JSON document on stdout; other output goes to stderr
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) view: VisualizationArgs,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct CompletionsArgs {
    /// The shell
    pub(crate) shell: Shell,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct ManArgs {
    /// Print the page of this command, such as `sweep` or `storage dump`
    #[arg(value_name = "COMMAND")]
    pub(crate) of: Vec<String>,
    /// Write the pages of all commands to a folder instead
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, conflicts_with = "of")]
    pub(crate) out: Option<PathBuf>,
}

#[derive(Debug, ClapArgs)]
pub(crate) struct ListArgs {
    /// What to list; everything by default
    pub(crate) what: Option<ListTopic>,
}

/// What can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ListTopic {
    Scenarios,
    Protocols,
    Engines,
    Faults,
    Conditions,
    Situations,
    Measures,
    Workloads,
    Checks,
    Models,
    Monitors,
    Profiles,
    Bugs,
    Labs,
    Scripts,
    Examples,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn building_deferred_arguments_keeps_each_description() {
        let (declared, mut built) = (Args::command(), Args::command());
        built.build();
        for command in declared.get_subcommands() {
            let built = built.find_subcommand(command.get_name()).expect("building keeps every command");
            assert_eq!(built.get_about(), command.get_about(), "{}", command.get_name());
        }
    }
}
