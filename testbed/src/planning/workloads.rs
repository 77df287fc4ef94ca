//! Draws the workloads of a run.

use std::num::NonZeroU32;
use std::time::Duration;

use contract::kv::Op;

use super::RandomStreams;
use crate::plan::{KvMix, WorkloadPlan, nano};
use crate::registry;
use crate::scenario::preload::Preload;
use crate::scenario::sections::Workload;
use crate::scenario::{Scenario, numbered};
use crate::spec::{KeyAccess, KeyDistribution};
use crate::workload::{RETIRING_KINDS, call_kinds, own_operations, transactions};

/// Some anomalies need a race on a new row, such as the G2 of PostgreSQL 12.3 (Jepsen's analysis of that version).
const SQL_WRITES_PER_KEY: u32 = 8;

impl Scenario {
    fn named_workloads(&self) -> impl Iterator<Item = (String, &Workload)> {
        let given = self.file.workloads.iter().map(|workload| &workload.value);
        numbered(given.clone().map(|workload| (None, workload.kind.value.text))).into_iter().zip(given)
    }

    pub(super) fn workloads(&self, choices: RandomStreams) -> Vec<WorkloadPlan> {
        let (_, usual) = registry::operations(self.file.cluster.protocol.text, self.commands());
        self.named_workloads().map(|(name, given)| workload(&name, given, &usual, choices)).collect()
    }

    /// Empty if all workloads have the default.
    pub(super) fn key_accesses(&self, is_sql: bool, choices: RandomStreams) -> Vec<KeyAccess> {
        let all = Vec::from_iter(
            self.named_workloads().map(|(name, given)| key_access(&name, given, is_sql, choices)),
        );
        if all.iter().all(|access| *access == KeyAccess::default()) { Vec::new() } else { all }
    }
}

fn key_access(name: &str, given: &Workload, is_sql: bool, choices: RandomStreams) -> KeyAccess {
    let path = |field: &str| format!("workload.{name}.{field}");
    let mut access = given.mix.as_ref().map(|mix| mix.value.key_access()).unwrap_or_default();
    if let Some(given) = &given.distribution {
        let known = KeyDistribution::ALL.iter().find(|(name, _)| *name == given.value.text);
        access.distribution = known.expect("the distribution was validated during parsing").1;
    }
    access.inserts = given.inserts.as_ref().map_or(access.inserts, |given| given.value);
    let scan_length =
        given.scan_length.as_ref().map(|given| choices.make(&path("scan-length"), &given.value));
    access.scan_length = scan_length.or(access.scan_length);
    access.preload = match &given.preload.value {
        Preload::Off => None,
        Preload::StartUp => Some(Duration::ZERO),
        Preload::Timed(length) => Some(choices.make(&path("preload"), length)),
    };
    access.starts_loaded = matches!(given.preload.value, Preload::StartUp);
    access.tide =
        given.tide.as_ref().and_then(|given| NonZeroU32::new(choices.make(&path("tide"), &given.value)));
    access.writes_per_key = NonZeroU32::new(match &given.writes_per_key {
        Some(given) => choices.make(&path("writes-per-key"), &given.value),
        None if is_sql && RETIRING_KINDS.contains(&given.kind.value.text) => SQL_WRITES_PER_KEY,
        None => 0,
    });
    access
}

/// The default weights of the operations that a protocol serves, in the order of [`Op::NAMES`].
fn usual_weights(serves: &[&str]) -> [f64; 7] {
    const USUAL: [f64; 7] = [0.4, 0.3, 0.1, 0.1, 0.05, 0.05, 0.0];
    let of = |weight: &dyn Fn(usize) -> f64| {
        std::array::from_fn(|index| if serves.contains(&Op::NAMES[index]) { weight(index) } else { 0.0 })
    };
    let usual: [f64; 7] = of(&|index| USUAL[index]);
    if usual.iter().sum::<f64>() > 0.0 { usual } else { of(&|_| 1.0) }
}

fn workload(name: &str, given: &Workload, serves: &[&str], choices: RandomStreams) -> WorkloadPlan {
    let path = |field: &str| format!("workload.{name}.{field}");
    let kind = given.kind.value.text;
    let has_actions = transactions::kind(kind).is_some() || call_kinds().contains(&kind);
    let weights = match &given.mix {
        Some(mix) => {
            mix.value.weights().map(|(name, draw)| choices.make(&path(&format!("mix.{name}")), &draw).0)
        }
        None => usual_weights(own_operations(given.kind.value.text).unwrap_or(serves)),
    };
    let sum: f64 = weights.iter().sum();
    assert!(sum > 0.0, "the weights of a workload mix must not sum to 0");
    let mix = KvMix::of(weights.map(|weight| nano(weight / sum)));
    let value_size = choices.make(&path("value-size"), &given.value_size.value).0;
    WorkloadPlan {
        kind: given.kind.value.text.to_owned(),
        rate: choices.make(&path("rate"), &given.rate).0,
        keys: choices.make(&path("keys"), &given.keys.value),
        mix,
        timeout: choices.make(&path("timeout"), &given.timeout.value),
        retry_after: (given.retry_after.value.min(), given.retry_after.value.max()),
        value_size: usize::try_from(value_size).expect("a validated value size fits in usize"),
        actions: if has_actions { (given.actions.value.min(), given.actions.value.max()) } else { (0, 0) },
        reads: if has_actions { choices.make(&path("reads"), &given.reads).0 } else { 0.0 },
    }
}
