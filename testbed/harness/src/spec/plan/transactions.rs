//! How a sharded store is laid out, and how its clients commit.

use std::time::Duration;

use contract::region::{Region, Span};
use contract::{Bytes, GroupId};
use rand::Rng;
use serde::{Deserialize, Serialize};

use super::{Drawable, key_name};

/// The layout of the store and the behaviour of its clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TransactionPlan {
    /// Regions at first, each in a group of its own.
    pub shards: u32,
    /// Groups that hold no region at first.
    pub spares: u32,
    /// How many keys there are.
    pub keys: u32,
    /// How transactions commit.
    pub mode: CommitMode,
    /// The isolation level.
    pub isolation: Isolation,
    /// The time to live of a lock.
    pub lock_ttl: Duration,
    /// The mean time between one mover's region moves. `None` disables them.
    pub move_every: Option<Duration>,
    /// The interval of servers' reports to the scheduler, and the mean time between balancing rounds. `None` disables
    /// both.
    pub balance_every: Option<Duration>,
    /// The balancer splits a region that has more pairs than this.
    pub split_above: Option<u64>,
    /// The mean time between garbage collections. `None` disables them.
    pub collect_every: Option<Duration>,
    /// The share of clients that go away in the middle of a commit, 0 to 1.
    pub leaves: f64,
}

/// How transactions commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CommitMode {
    /// Two phases; conflicts are seen in the first.
    Optimistic,
    /// Keys are locked before they are read.
    Pessimistic,
    /// Committed once all keys are locked.
    AsyncCommit,
    /// Like async commit, but in one step if one region holds all keys.
    OnePhase,
}

impl CommitMode {
    /// Every mode with its name.
    pub const ALL: [(&str, Self); 4] = [
        ("optimistic", Self::Optimistic),
        ("pessimistic", Self::Pessimistic),
        ("async-commit", Self::AsyncCommit),
        ("one-phase", Self::OnePhase),
    ];

    /// Whether the data groups choose commit timestamps. They must then record the timestamps of reads.
    pub fn shards_choose(self) -> bool {
        matches!(self, Self::AsyncCommit | Self::OnePhase)
    }
}

/// The isolation level of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// Each reads one snapshot, and no update is lost.
    Snapshot,
    /// A transaction's reads are still valid when it commits, as in a serial execution.
    Serializable,
}

impl Isolation {
    /// Every level with its name.
    pub const ALL: [(&str, Self); 2] = [("snapshot", Self::Snapshot), ("serializable", Self::Serializable)];

    /// The history check that such a store promises to pass.
    pub fn promises(self) -> &'static str {
        match self {
            Self::Snapshot => "strong-snapshot-isolation",
            Self::Serializable => "strict-serializable",
        }
    }
}

macro_rules! drawable {
    ($($choice:ident)*) => {$(
        impl Drawable for $choice {
            fn between(min: Self, max: Self, rng: &mut impl Rng) -> Self {
                if rng.random_bool(0.5) { min } else { max }
            }
        }
    )*};
}

drawable!(CommitMode Isolation);

impl TransactionPlan {
    /// How many groups hold data, now or later.
    pub fn groups(&self) -> u32 {
        self.shards + self.spares
    }

    /// Whether reads must still be valid at the commit.
    pub fn serializable(&self) -> bool {
        self.isolation == Isolation::Serializable
    }

    /// The id of a data group, given its number from 0. Group 0 is the scheduler.
    pub fn shard(&self, number: u32) -> GroupId {
        assert!(number < self.groups(), "data group {number} is out of range");
        GroupId(number + 1)
    }

    /// The ids of all data groups.
    pub fn all_shards(&self) -> impl Iterator<Item = GroupId> + use<'_> {
        (0..self.groups()).map(|number| self.shard(number))
    }

    /// The name of a key.
    pub fn key(&self, index: u32) -> Bytes {
        assert!(index < self.keys, "key {index} is out of range");
        key_name(index)
    }

    /// The initial regions, which divide the keys evenly.
    pub fn regions(&self) -> Vec<Region> {
        let start = |number: u32| {
            let index = u64::from(number) * u64::from(self.keys) / u64::from(self.shards);
            let index = u32::try_from(index).expect("a key index should fit in u32");
            if number == 0 { Bytes::default() } else { key_name(index) }
        };
        // Key names sort as strings, and beyond 100 keys that differs from numeric order. Sort the region boundaries
        // by name.
        let mut starts: Vec<Bytes> = (0..self.shards).map(start).collect();
        starts.sort();
        let region = |number: u32| {
            let index = number as usize;
            let span = Span { start: starts[index].clone(), end: starts.get(index + 1).cloned() };
            Region { span, version: 1, group: self.shard(number), moving_from: None }
        };
        (0..self.shards).map(region).collect()
    }
}
