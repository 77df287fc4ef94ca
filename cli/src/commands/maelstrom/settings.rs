//! The settings of a test. Each comes from its flag, or else from the challenge, or else from Maelstrom's default.

use testbed::checker::formats::text;
use testbed::checker::isolation::IsolationLevel::{self, ReadCommitted, ReadUncommitted, StrictSerializable};
use testbed::spec::MaelstromWorkload::{
    self, Broadcast, Echo, GCounter, Kafka, LinKv, TxnRwRegister, UniqueIds,
};

use super::args::{Concurrency, TestArgs};
use crate::problem::Problem;

/// The limits on server messages for each operation, and on the median and the longest stable latency in milliseconds.
pub(super) type Thresholds = (u32, u32, u32);

/// A challenge of Gossip Glomers (fly.io/dist-sys).
#[derive(Clone, Copy)]
pub(super) struct Challenge {
    pub(super) name: &'static str,
    workload: MaelstromWorkload,
    nodes: Option<u16>,
    clients_per_node: u16,
    rate: f64,
    seconds: f64,
    latency: u32,
    has_partitions: bool,
    is_totally_available: bool,
    level: IsolationLevel,
    thresholds: Option<Thresholds>,
}

const DEFAULTS: Challenge = Challenge {
    name: "",
    workload: LinKv,
    nodes: None,
    clients_per_node: 1,
    rate: 5.0,
    seconds: 60.0,
    latency: 0,
    has_partitions: false,
    is_totally_available: false,
    level: StrictSerializable,
    thresholds: None,
};

const fn basic(name: &'static str, workload: MaelstromWorkload, nodes: u16, rate: f64) -> Challenge {
    Challenge { name, workload, nodes: Some(nodes), rate, seconds: 20.0, ..DEFAULTS }
}

const fn efficient(name: &'static str, thresholds: Thresholds) -> Challenge {
    Challenge { latency: 100, thresholds: Some(thresholds), ..basic(name, Broadcast, 25, 100.0) }
}

const fn busy(name: &'static str, workload: MaelstromWorkload, nodes: u16) -> Challenge {
    Challenge { clients_per_node: 2, ..basic(name, workload, nodes, 1000.0) }
}

const fn transactions(name: &'static str, nodes: u16, level: IsolationLevel) -> Challenge {
    Challenge {
        has_partitions: nodes > 1,
        is_totally_available: true,
        level,
        ..busy(name, TxnRwRegister, nodes)
    }
}

pub(super) const CHALLENGES: [Challenge; 14] = [
    Challenge { seconds: 10.0, ..basic("1", Echo, 1, 5.0) },
    Challenge {
        seconds: 30.0,
        has_partitions: true,
        is_totally_available: true,
        ..basic("2", UniqueIds, 3, 1000.0)
    },
    basic("3a", Broadcast, 1, 10.0),
    basic("3b", Broadcast, 5, 10.0),
    Challenge { has_partitions: true, ..basic("3c", Broadcast, 5, 10.0) },
    efficient("3d", (30, 400, 600)),
    efficient("3e", (20, 1000, 2000)),
    Challenge { has_partitions: true, ..basic("4", GCounter, 3, 100.0) },
    busy("5a", Kafka, 1),
    busy("5b", Kafka, 2),
    busy("5c", Kafka, 2),
    transactions("6a", 1, ReadUncommitted),
    transactions("6b", 2, ReadUncommitted),
    transactions("6c", 2, ReadCommitted),
];

pub(super) struct Settings<'a> {
    /// The flags that no challenge sets.
    pub(super) args: &'a TestArgs,
    pub(super) workload: MaelstromWorkload,
    pub(super) nodes: usize,
    /// Empty if they count from `n0`.
    pub(super) names: Vec<String>,
    pub(super) clients: usize,
    pub(super) rate: f64,
    pub(super) seconds: f64,
    /// In milliseconds.
    pub(super) latency: u32,
    pub(super) faults: Vec<&'static str>,
    pub(super) availability: Option<f64>,
    pub(super) levels: Vec<IsolationLevel>,
    pub(super) thresholds: Option<Thresholds>,
}

impl<'a> Settings<'a> {
    pub(super) fn of(args: &'a TestArgs) -> Result<Self, Problem> {
        let base =
            CHALLENGES.into_iter().find(|it| Some(it.name) == args.challenge.as_deref()).unwrap_or(DEFAULTS);
        let mut names = names(args)?;
        // As in Maelstrom, a count overrides all names.
        let count = args.node_count.or(base.nodes.filter(|_| names.is_empty()));
        match count {
            Some(_) => names.clear(),
            None if names.is_empty() => names.extend((1..=5).map(|number| format!("n{number}"))),
            None => {}
        }
        let (nodes, partitions) =
            (count.map_or(names.len(), usize::from), base.has_partitions.then_some("partition"));
        let levels = &args.consistency_models;
        Ok(Self {
            args,
            workload: args.workload.unwrap_or(base.workload),
            nodes,
            names,
            clients: match args.concurrency.unwrap_or(Concurrency::PerNode(base.clients_per_node)) {
                Concurrency::Total(clients) => clients.into(),
                Concurrency::PerNode(clients) => usize::from(clients) * nodes,
            },
            rate: args.rate.unwrap_or(base.rate),
            seconds: args.time_limit.unwrap_or(base.seconds),
            latency: args.latency.unwrap_or(base.latency),
            faults: args.nemesis.clone().map_or_else(|| Vec::from_iter(partitions), |kinds| kinds.0),
            availability: args.availability.or(base.is_totally_available.then_some(1.0)),
            levels: if levels.is_empty() { vec![base.level] } else { levels.clone() },
            thresholds: base.thresholds,
        })
    }
}

/// The names that the flags give.
fn names(args: &TestArgs) -> Result<Vec<String>, Problem> {
    let read =
        |path: &std::path::PathBuf| text::read(path).map_err(|error| Problem::Read(path.clone(), error));
    let of_file = args.nodes_file.as_ref().map(read).transpose()?.unwrap_or_default();
    let listed = of_file.lines().chain(args.nodes.iter().flat_map(|list| list.split(',')));
    let all = listed.chain(args.node.iter().map(String::as_str)).map(str::trim);
    Ok(all.filter(|name| !name.is_empty()).map(str::to_owned).collect())
}
