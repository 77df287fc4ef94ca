//! A plan: a scenario with every choice about the world made from a seed.
//!
//! A plan is plain data, built by the testbed, and it fully determines a run. Only the world's draws (keyed by the same
//! seed) and the times of state-aware faults are decided at run time.

mod branch;
mod draw;
mod engine;
mod fault;
mod kind;
mod points;
mod predicate;
mod target;
mod transactions;

use std::time::Duration;

use contract::{Bugs, Bytes, ClientId, Membership, NodeId, Seed, Time};
use serde::{Deserialize, Serialize};
use sim::config::WorldConfig;

use crate::measure::Expectation;

pub use self::branch::Branch;
pub use self::draw::{Draw, Drawable, nano};
pub use self::engine::EnginePlan;
pub use self::fault::{Action, Cause, Measures, PlannedFault, Settings, Trigger};
pub use self::kind::{KINDS, Kind, KindInfo, Length, Measure, Scope, Setting, Unit, Word};
pub use self::predicate::{Event, Field, Predicate};
pub use self::target::{Cast, Roles, Shape, Target, Targets};
pub use self::transactions::{CommitMode, Isolation, TransactionPlan};
pub use crate::words::{Compare, NoPredicate, words};

/// A deprecated alias of [`Targets`].
#[deprecated(note = "it is called `Targets`")]
pub type Aim = Targets;

/// A scenario with every choice made.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The scenario's name.
    pub scenario: String,
    /// The seed of every choice.
    pub seed: Seed,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The replication protocol's name.
    pub protocol: String,
    /// The storage engine's name, followed by its sizes if any are set: see [`EnginePlan`].
    pub engine: String,
    /// The protocol's own options.
    pub options: serde_json::Value,
    /// How much a node keeps in memory before it writes a table, in bytes.
    pub memtable_bytes: usize,
    /// Network, disks and clocks.
    pub world: WorldConfig,
    /// The workloads: at least one.
    pub workloads: Vec<WorkloadPlan>,
    /// The store's layout and commit mode, if clients run transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<TransactionPlan>,
    /// If given, only these operations are invoked. Each is a client and an arrival number, from 0. The others still
    /// arrive and are skipped, so the listed ones do not change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Vec<(ClientId, u64)>>,
    /// The faults. Timed faults come first, in order of time.
    pub faults: Vec<PlannedFault>,
    /// The fault budget.
    #[serde(default)]
    pub limits: Limits,
    /// The nodes of each zone. An unlisted node forms its own zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<Vec<NodeId>>,
    /// The initial membership. By default all nodes vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founders: Option<Membership>,
    /// The checks.
    pub checks: Checks,
    /// The expectations about the run's measures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expectations: Vec<Expectation>,
    /// The end of the run.
    pub until: Time,
    /// No fault strikes or lasts beyond this moment.
    pub quiet_from: Time,
    /// How many events the run may take.
    pub events: u64,
}

/// A client workload.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WorkloadPlan {
    /// The workload's name.
    pub kind: String,
    /// Operations per second, over all clients.
    pub rate: f64,
    /// How many keys are used.
    pub keys: u32,
    /// The share of each operation.
    pub mix: KvMix,
    /// The timeout of an operation.
    pub timeout: Duration,
    /// The shortest and the longest wait for a server before a client tries the next one.
    #[serde(default = "WorkloadPlan::usual_retry_after")]
    pub retry_after: (Duration, Duration),
    /// The minimum size of a written value, in bytes.
    pub value_size: usize,
    /// The minimum and maximum number of lists that a transaction touches.
    #[serde(default, skip_serializing_if = "is_default")]
    pub actions: (u32, u32),
    /// The share of read-only transactions, or the share of reads within a transaction.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reads: f64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The share of each operation in a key-value workload. The shares sum to 1, up to rounding.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct KvMix {
    /// Reads of a key.
    pub get: f64,
    /// Writes of a key.
    pub put: f64,
    /// Appends to a key's value.
    pub append: f64,
    /// Compare-and-sets.
    pub cas: f64,
    /// Removals.
    pub delete: f64,
    /// Reads of a range of keys.
    pub scan: f64,
    /// Write-once writes.
    #[serde(default)]
    pub decide: f64,
}

impl WorkloadPlan {
    fn usual_retry_after() -> (Duration, Duration) {
        (Duration::from_millis(200), Duration::from_millis(300))
    }
}

impl KvMix {
    /// The mix of these shares, in the order of [`contract::kv::Op::NAMES`].
    pub fn of([get, put, append, cas, delete, scan, decide]: [f64; 7]) -> Self {
        Self { get, put, append, cas, delete, scan, decide }
    }

    /// The shares, in the order of [`contract::kv::Op::NAMES`].
    pub fn shares(&self) -> [f64; 7] {
        [self.get, self.put, self.append, self.cas, self.delete, self.scan, self.decide]
    }
}

/// The checks of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Checks {
    /// The name of the history check.
    pub history: String,
    /// How many steps that check may take before it gives up.
    pub steps: u64,
    /// The monitors that watch the run, by name.
    pub monitors: Vec<String>,
    /// The progress required in the quiet tail, if any.
    pub liveness: Option<Liveness>,
    /// The situations that some seeds of a sweep must reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sometimes: Vec<Sometimes>,
    /// Whether the run ends as soon as its history is seen to be wrong.
    #[serde(default)]
    pub stop_at_first: bool,
}

/// A situation that a sweep must reach.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sometimes {
    /// Its name, as in [`crate::report::SITUATIONS`].
    pub situation: String,
    /// The minimum share of seeds, 0 to 1. 0 means at least one seed.
    pub share: f64,
}

/// How far the nemesis may go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Limits {
    /// Only faults that the protocol promises to survive. A durable record that may count towards a quorum is never
    /// lost silently. A node whose disk may have lost one is written off: once it goes down it stays down. At most a
    /// minority is written off.
    #[default]
    Survivable,
    /// No limit.
    Any,
}

/// Progress once the faults are over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Liveness {
    /// The length of the quiet tail.
    pub after_heal: Duration,
    /// How many operations must be answered in it at least.
    pub operations: u64,
    /// The nodes whose faults end.
    #[serde(default)]
    pub core: Core,
}

/// The nodes whose faults end when the quiet tail begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Core {
    /// All nodes.
    #[default]
    All,
    /// A majority, drawn per seed, and the links within it. The other nodes stay down, cut off or faulty.
    Majority,
}

impl Plan {
    /// About how many operations clients will invoke; at most a million, since a run's budget of events may end it early.
    pub(crate) fn expected_operations(&self) -> usize {
        let seconds = self.until.since(Time::ZERO).as_secs_f64();
        let operations: f64 = self.workloads.iter().map(|workload| workload.rate * seconds).sum();
        operations.min(1e6) as usize
    }

    /// The states that faults of this plan wait for, each once.
    pub fn conditions(&self) -> Vec<Predicate> {
        let mut conditions: Vec<Predicate> = Vec::new();
        for fault in &self.faults {
            let condition = match &fault.trigger {
                Trigger::When { condition, .. } | Trigger::Nth(Cause { condition, .. }) => condition,
                Trigger::At(_) => continue,
            };
            if !conditions.contains(condition) {
                conditions.push(condition.clone());
            }
        }
        conditions
    }

    /// The initial membership.
    pub fn founders(&self) -> Membership {
        let all = || Membership::of((1..=self.world.nodes).map(NodeId));
        self.founders.clone().unwrap_or_else(all)
    }

    /// How many clients share the workload at an index. Workloads are assigned round-robin.
    pub fn clients_of(&self, workload: usize) -> usize {
        let clients = usize::from(self.world.clients);
        (0..clients).filter(|client| client % self.workloads.len() == workload).count()
    }
}

/// The first hundred keys sort by their number: `k00`, `k01` …
pub(crate) fn key_name(place: u32) -> Bytes {
    format!("k{place:02}").into_bytes().into()
}
