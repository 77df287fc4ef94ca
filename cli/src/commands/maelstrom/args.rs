//! The flags of Maelstrom's `core.clj` and of `jepsen.cli`, and a few of our own.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum, ValueHint};
use testbed::checker::isolation::IsolationLevel;
use testbed::plan::KINDS;
use testbed::scenario::{Seeds, suggest};
use testbed::spec::{MaelstromWorkload, Topology};

use super::settings::CHALLENGES;
use crate::args::LimitArgs;
use crate::views::HtmlReportArgs;

/// The faults of `--nemesis` that stand for Seedbed's kinds. Each kind is accepted by its own name too.
const FAULT_GROUPS: [(&str, &[&str]); 2] = [("power", &["crash"]), ("clock", &["clock-jump", "clock-drift"])];

#[derive(Debug, Subcommand)]
pub(crate) enum MaelstromCommand {
    /// Run a workload on a node's program
    Test(Box<TestArgs>),
    /// Open the report of the latest test
    Serve(ServeArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    #[arg(long, short = 'b', hide = true)]
    host: Option<String>,
    #[arg(long, short, hide = true)]
    port: Option<u16>,
}

#[derive(Debug, Args)]
#[command(args_override_self = true, after_help = EXIT_CODES)]
pub(crate) struct TestArgs {
    /// The node's program
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) bin: PathBuf,
    /// Arguments for that program
    #[arg(value_name = "ARGUMENT")]
    pub(super) arguments: Vec<String>,
    /// The workload [default: lin-kv]
    #[arg(long, short, value_name = "NAME", value_parser = workload())]
    pub(super) workload: Option<MaelstromWorkload>,
    /// Take the flags and the thresholds of a Gossip Glomers challenge
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(CHALLENGES.map(|it| it.name)))]
    pub(super) challenge: Option<String>,
    /// Run this many nodes, from n0 on
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) node_count: Option<u16>,
    /// The names of the nodes instead [default: n1,n2,n3,n4,n5]
    #[arg(long, value_name = "A,B")]
    pub(super) nodes: Option<String>,
    /// The name of one more node
    #[arg(long, short, value_name = "NAME")]
    pub(super) node: Vec<String>,
    /// A file with one more name on each line
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) nodes_file: Option<PathBuf>,
    /// The number of clients; 2n is two for each node [default: 1n]
    #[arg(long, value_name = "N", value_parser = concurrency)]
    pub(super) concurrency: Option<Concurrency>,
    /// Operations per second, over all clients [default: 5]
    #[arg(long, value_name = "N", value_parser = not_negative)]
    pub(super) rate: Option<f64>,
    /// Seconds of load [default: 60]
    #[arg(long, value_name = "SECONDS", value_parser = positive)]
    pub(super) time_limit: Option<f64>,
    /// The mean latency between nodes [default: 0]
    #[arg(long, value_name = "MILLIS")]
    pub(super) latency: Option<u32>,
    /// The distribution of that latency
    #[arg(long, value_name = "TYPE", default_value = "constant")]
    pub(super) latency_dist: LatencyDistribution,
    /// The neighbours that broadcast suggests
    #[arg(long, value_name = "NAME", default_value = "grid")]
    #[arg(value_parser = PossibleValuesParser::new(Topology::ALL.map(|(name, _)| name)))]
    pub(super) topology: String,
    /// Faults: partition, kill, pause, power, loss, duplicate, clock, or others of `seedbed list faults`
    #[arg(long, value_name = "A,B", value_parser = faults)]
    pub(super) nemesis: Option<FaultKinds>,
    /// The mean time between two faults of a kind
    #[arg(long, value_name = "SECONDS", default_value_t = 10.0, value_parser = positive)]
    pub(super) nemesis_interval: f64,
    /// The least share of operations that must succeed: 0 to 1, or total
    #[arg(long, value_name = "SHARE", value_parser = availability)]
    pub(super) availability: Option<f64>,
    /// The isolation levels of transactions [default: strict-serializable]
    #[arg(long, value_name = "A,B", value_delimiter = ',', value_parser = level)]
    pub(super) consistency_models: Vec<IsolationLevel>,
    /// The keys in use at a time [default: 10; for lin-kv, one for 2n clients]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) key_count: Option<u32>,
    /// The most actions in a transaction
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) max_txn_length: u32,
    /// Writes after which a key retires
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) max_writes_per_key: u32,
    /// Print the nodes' standard error after the run
    #[arg(long)]
    pub(super) log_stderr: bool,
    /// Run this many seeds in turn, up to the first failure
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) test_count: u32,
    /// The seed for every random choice
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(super) seed: u64,
    /// Sweep these seeds on all cores instead: 0..100
    #[arg(long, value_name = "A..B", conflicts_with_all = ["seed", "test_count"])]
    pub(super) seeds: Option<Seeds>,
    /// Print the scenario that these flags stand for, and run nothing
    #[arg(long, conflicts_with = "set")]
    pub(super) print_scenario: bool,
    /// Override a key of that scenario: net.loss=0.1
    #[arg(long, value_name = "KEY=VALUE")]
    pub(super) set: Vec<String>,
    #[command(flatten)]
    pub(super) limits: LimitArgs,
    #[command(flatten)]
    pub(super) ignored: IgnoredArgs,
    #[command(flatten)]
    pub(super) page: HtmlReportArgs,
}

const EXIT_CODES: &str = "Exit codes, as Maelstrom's:
  0    valid
  1    invalid
  2    unknown
  254  bad input or usage
  255  a node crashed or broke the protocol";

#[derive(Debug, Args)]
pub(crate) struct IgnoredArgs {
    #[arg(long, hide = true)]
    log_net_send: bool,
    #[arg(long, hide = true)]
    log_net_recv: bool,
    #[arg(long, hide = true)]
    logging_json: bool,
    #[arg(long, hide = true)]
    leave_db_running: bool,
    #[arg(long, hide = true)]
    no_ssh: bool,
    #[arg(long, hide = true)]
    strict_host_key_checking: bool,
    #[arg(long, hide = true)]
    username: Option<String>,
    #[arg(long, hide = true)]
    password: Option<String>,
    #[arg(long, hide = true)]
    ssh_private_key: Option<String>,
}

impl IgnoredArgs {
    /// The given flags, each with the reason why it is ignored.
    pub(super) fn notes(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let (messages, ssh) = ("the report shows the messages", "no node is reached by SSH");
        let all = [
            (self.log_net_send, "log-net-send", messages),
            (self.log_net_recv, "log-net-recv", messages),
            (self.logging_json, "logging-json", "`seedbed run --json` prints JSON"),
            (self.leave_db_running, "leave-db-running", "nodes exist only within the run"),
            (self.no_ssh, "no-ssh", ssh),
            (self.strict_host_key_checking, "strict-host-key-checking", ssh),
            (self.username.is_some(), "username", ssh),
            (self.password.is_some(), "password", ssh),
            (self.ssh_private_key.is_some(), "ssh-private-key", ssh),
        ];
        all.into_iter().filter(|(is_given, ..)| *is_given).map(|(_, flag, why)| (flag, why))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LatencyDistribution {
    Constant,
    Uniform,
    Exponential,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Concurrency {
    Total(u16),
    PerNode(u16),
}

/// Names of Seedbed's faults.
#[derive(Clone, Debug)]
pub(crate) struct FaultKinds(pub(super) Vec<&'static str>);

fn workload() -> impl TypedValueParser<Value = MaelstromWorkload> {
    PossibleValuesParser::new(MaelstromWorkload::ALL.map(|(name, _)| name))
        .map(|name| MaelstromWorkload::named(&name).expect("clap accepts only known workloads"))
}

fn concurrency(text: &str) -> Result<Concurrency, &'static str> {
    let count = text.strip_suffix('n').unwrap_or(text).parse().ok().filter(|count| *count > 0);
    let kind = if text.ends_with('n') { Concurrency::PerNode } else { Concurrency::Total };
    count.map(kind).ok_or("give a number of clients from 1 to 65535, such as 10, or 2n for two on each node")
}

fn not_negative(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|number| (0.0..=1e6).contains(number)).ok_or("give a number from 0 to 1000000")
}

fn positive(text: &str) -> Result<f64, &'static str> {
    not_negative(text).ok().filter(|number| *number >= 0.001).ok_or("give a number from 0.001 to 1000000")
}

fn availability(text: &str) -> Result<f64, &'static str> {
    let share = if text == "total" { Some(1.0) } else { text.parse().ok() };
    share.filter(|share| (0.0..=1.0).contains(share)).ok_or("give total, or a number from 0 to 1")
}

fn level(text: &str) -> Result<IsolationLevel, String> {
    let known = || suggest(text, IsolationLevel::ALL.iter().map(|level| level.name()));
    IsolationLevel::named(text.trim())
        .ok_or_else(|| format!("Seedbed does not check this level; {}", known()))
}

fn faults(text: &str) -> Result<FaultKinds, String> {
    let mut kinds = Vec::new();
    for name in text.split(',').map(str::trim) {
        match (
            FAULT_GROUPS.iter().find(|(group, _)| *group == name),
            KINDS.iter().find(|kind| kind.name == name),
        ) {
            (Some((_, members)), _) => kinds.extend(*members),
            (None, Some(kind)) => kinds.push(kind.name),
            (None, None) => {
                let usual = ["partition", "kill", "pause", "power", "loss", "duplicate", "clock"];
                return Err(format!("there is no fault `{name}`; {}", suggest(name, usual)));
            }
        }
    }
    kinds.sort_unstable();
    kinds.dedup();
    Ok(FaultKinds(kinds))
}
