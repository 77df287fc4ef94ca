//! The parts of a [`RunSpec`](crate::RunSpec): faults, workloads and checks.

mod awaited_call;
mod branch;
mod clients;
mod draw;
mod fault;
mod kind;
mod points;
mod predicate;
mod target;
mod transactions;

use std::time::Duration;

use contract::Bytes;
use serde::{Deserialize, Serialize};

pub use self::awaited_call::AwaitedCall;
pub use self::branch::Branch;
pub use self::clients::{ClientGroups, ClientTarget};
pub use self::draw::{Draw, Drawable, nano};
pub use self::fault::{
    Action, Cause, Measures, PlannedFault, Settings, Trigger, is_of_swarm, origin, swarm_name,
    swarm_name_of_operator,
};
pub use self::kind::{KINDS, Kind, KindInfo, Length, Measure, Scope, Setting, Unit, Word};
pub use self::predicate::{Event, Field, Predicate};
pub use self::target::{Cast, Roles, Shape, Target, Targets};
pub use self::transactions::{CommitMode, Isolation, TransactionPlan};
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::{EnginePlan, Plan};
pub use crate::measure::words::{Compare, NoPredicate, words};

/// A deprecated alias of [`Targets`].
#[deprecated(note = "it is called `Targets`")]
pub type Aim = Targets;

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

/// The first hundred keys sort by their number: `k00`, `k01` …
pub(crate) fn key_name(index: u32) -> Bytes {
    // Every operation names a key, and `format!` takes several times as long.
    match u8::try_from(index) {
        Ok(index @ ..100) => [b'k', b'0' + index / 10, b'0' + index % 10][..].into(),
        _ => ["k", itoa::Buffer::new().format(index)].concat().as_str().into(),
    }
}
