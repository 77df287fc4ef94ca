//! The nodes and clients of a run that speak Maelstrom's protocol. `docs/guides/maelstrom.md` describes it.

use std::time::Duration;

use checker::isolation::IsolationLevel;
use checker::models::AnyModel;
use contract::NodeId;
use serde::{Deserialize, Serialize};

use crate::spec::RunSpec;

/// The settings of Maelstrom's workloads, beyond those of any workload.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MaelstromSpec {
    /// The names by which the nodes know each other. If there are none, they count from `n0`.
    pub names: Vec<String>,
    /// The neighbours that `broadcast` suggests.
    pub topology: Topology,
    /// The levels that transactions must keep.
    pub levels: Vec<IsolationLevel>,
    /// A key of transactions or of `kafka` retires after this many writes.
    pub writes_per_key: u32,
    /// The least share of operations that succeed.
    pub availability: Option<f64>,
    /// The messages between servers, for each operation, must stay below this.
    pub messages_per_operation: Option<f64>,
    /// The median of a set's stable latencies must stay below this.
    pub median_latency: Option<Duration>,
    /// All of them must stay below this.
    pub max_latency: Option<Duration>,
    /// Each node gets a message `tick` at this interval.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tick: Option<Duration>,
    /// A run ends once a node sends more messages in one simulated second. Each request of a client raises this limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storm_limit: Option<u64>,
}

impl MaelstromSpec {
    /// The nodes that Maelstrom itself provides, and Seedbed's own `slow-kv`.
    pub const SERVICES: [&str; 5] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso", "slow-kv"];

    /// The one workload of the built-in cluster that such nodes can serve.
    pub const OWN_WORKLOAD: &str = "kv";
    /// The shortest interval between ticks.
    pub const TICK_MIN: Duration = Duration::from_millis(1);

    /// The names of so many nodes, in the order of `node_ids`, each with its id.
    ///
    /// Ids count from 1. So `n0` gets the last id, and every other name agrees with its id.
    pub fn nodes(&self, count: u16) -> Vec<(String, NodeId)> {
        match self.names.is_empty() {
            true => {
                (0..count).map(|it| (format!("n{it}"), NodeId(if it == 0 { count } else { it }))).collect()
            }
            false => self.names.iter().cloned().zip((1..=count).map(NodeId)).collect(),
        }
    }

    /// Why these cannot be the names of nodes. `None` if they can.
    pub fn refuse_names(names: &[String]) -> Option<String> {
        names.iter().enumerate().find_map(|(index, name)| {
            let why = match name.strip_prefix('c').map(str::parse::<u16>) {
                _ if name.is_empty() => "it is empty",
                _ if names[..index].contains(name) => "it is given twice",
                _ if Self::SERVICES.contains(&name.as_str()) => "a service has it",
                Some(Ok(_)) => "a client has it",
                _ => return None,
            };
            Some(format!("`{name}` cannot be the name of a node: {why}"))
        })
    }
}

/// A map of neighbours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Topology {
    /// Rows of ⌈√n⌉ nodes, each with up to four neighbours.
    #[default]
    Grid,
    /// One row.
    Line,
    /// Each node is a neighbour of all others.
    Total,
    /// A tree that is filled level by level, with this many children for each node.
    Tree(std::num::NonZeroU8),
}

impl Topology {
    const fn tree(children: u8) -> Self {
        Self::Tree(std::num::NonZeroU8::new(children).expect("a tree has children"))
    }

    /// Maelstrom's names.
    pub const ALL: [(&str, Self); 7] = [
        ("grid", Self::Grid),
        ("line", Self::Line),
        ("total", Self::Total),
        ("tree", Self::tree(2)),
        ("tree2", Self::tree(2)),
        ("tree3", Self::tree(3)),
        ("tree4", Self::tree(4)),
    ];

    /// The neighbours of a node among `count`, in the order of Maelstrom's `broadcast.clj`. Nodes count from 0.
    pub fn neighbours(self, node: usize, count: usize) -> Vec<usize> {
        let candidates = match self {
            Self::Grid => {
                let side = (count - 1).isqrt() + 1;
                let right = Some(node + 1).filter(|next| !next.is_multiple_of(side));
                let left = (!node.is_multiple_of(side)).then(|| node - 1);
                vec![Some(node + side), node.checked_sub(side), right, left]
            }
            Self::Line => vec![node.checked_sub(1), Some(node + 1)],
            Self::Total => (0..count).map(|other| (other != node).then_some(other)).collect(),
            Self::Tree(children) => {
                let children = usize::from(children.get());
                let parent = node.checked_sub(1).map(|earlier| earlier / children);
                [parent]
                    .into_iter()
                    .chain((1..=children).map(|child| Some(node * children + child)))
                    .collect()
            }
        };
        candidates.into_iter().flatten().filter(|other| *other < count).collect()
    }
}

/// A workload of Maelstrom, or `word-count`, whose clients behave in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "`seedbed list workloads` describes each")]
pub enum MaelstromWorkload {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    LinKv,
    TxnListAppend,
    TxnRwRegister,
    Kafka,
    WordCount,
}

impl MaelstromWorkload {
    /// All of them, with their names.
    pub const ALL: [(&str, Self); 11] = [
        ("echo", Self::Echo),
        ("unique-ids", Self::UniqueIds),
        ("broadcast", Self::Broadcast),
        ("g-set", Self::GSet),
        ("g-counter", Self::GCounter),
        ("pn-counter", Self::PnCounter),
        ("lin-kv", Self::LinKv),
        ("txn-list-append", Self::TxnListAppend),
        ("txn-rw-register", Self::TxnRwRegister),
        ("kafka", Self::Kafka),
        ("word-count", Self::WordCount),
    ];

    /// Looks one up by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(known, _)| *known == name).map(|(_, workload)| *workload)
    }

    /// Its name.
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, known)| *known == self).expect("ALL lists every workload").0
    }

    /// The model that judges its histories.
    pub fn model(self) -> AnyModel {
        AnyModel::named(self.name()).expect("the checker knows each workload by its name")
    }
}

impl RunSpec {
    /// The workload, if it is one of Maelstrom's. Such a run is judged by final reads after its end.
    pub fn maelstrom_workload(&self) -> Option<MaelstromWorkload> {
        MaelstromWorkload::named(&self.workloads.first()?.kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topologies_have_the_neighbours_that_maelstrom_gives() {
        let all =
            |topology: Topology, count| Vec::from_iter((0..count).map(|it| topology.neighbours(it, count)));
        assert_eq!(all(Topology::Grid, 5), [vec![3, 1], vec![4, 2, 0], vec![1], vec![0, 4], vec![1, 3]]);
        assert_eq!(all(Topology::Grid, 4), [[2, 1], [3, 0], [0, 3], [1, 2]]);
        assert_eq!(all(Topology::Line, 3), [vec![1], vec![0, 2], vec![1]]);
        assert_eq!(all(Topology::Total, 3), [[1, 2], [0, 2], [0, 1]]);
        assert_eq!(all(Topology::tree(3), 5), [vec![1, 2, 3], vec![0, 4], vec![0], vec![0], vec![1]]);
    }
}
