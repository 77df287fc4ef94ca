//! Replicas have the same state at the same applied index.
//!
//! The first node to apply an entry defines its changes, and with them the hash of the state. Every other node must make
//! the same changes. Every snapshot must have the hash of its index. The monitor reads no disk, since that would change
//! the run. So a wrong state shows once an entry or a snapshot reads it.

use std::collections::{BTreeMap, VecDeque};

use contract::{Batch, Change, Entry, Family, Index, NodeId, Replica};

use super::{Broken, Monitor};
use crate::hash::{self, mix, mix_bytes};

/// How many of the latest indices are kept. A node that lags further is not compared.
const KEPT: usize = 4096;

pub(super) struct StatesEqualMonitor {
    /// The hash of each pair at the index `latest`, by family and key.
    pairs: Vec<BTreeMap<Vec<u8>, u64>>,
    latest: Index,
    /// The newest first.
    firsts: VecDeque<ExpectedHashes>,
    /// The hash of the changes that each node is writing.
    writing: Vec<Option<u64>>,
}

/// The first application of an entry.
struct ExpectedHashes {
    node: NodeId,
    changes: u64,
    /// The exclusive or of all pairs' hashes afterwards.
    state: u64,
}

fn of_pair(family: Family, key: &[u8], value: &[u8]) -> u64 {
    mix_bytes(mix_bytes(hash::of([family.0.into()]), key), value)
}

fn of_change(change: &Change) -> u64 {
    match change {
        Change::Put { family, key, value } => of_pair(*family, key, value),
        Change::Delete { family, key } => mix(of_pair(*family, key, &[]), 1),
        Change::DeleteRange { family, from, to } => {
            mix(of_pair(*family, from, to.as_deref().unwrap_or_default()), 2)
        }
    }
}

impl StatesEqualMonitor {
    pub(super) fn new(nodes: usize) -> Self {
        Self { pairs: Vec::new(), latest: Index::ZERO, firsts: VecDeque::new(), writing: vec![None; nodes] }
    }

    fn first(&self, index: Index) -> Option<&ExpectedHashes> {
        self.firsts.get(self.latest.0.checked_sub(index.0)?.try_into().ok()?)
    }

    /// Returns the difference that a change makes to the state's hash.
    fn apply(&mut self, change: &Change) -> u64 {
        let (Change::Put { family, .. } | Change::Delete { family, .. } | Change::DeleteRange { family, .. }) =
            change;
        self.pairs.resize_with(self.pairs.len().max(usize::from(family.0) + 1), BTreeMap::new);
        let pairs = &mut self.pairs[usize::from(family.0)];
        match change {
            Change::Put { key, .. } => {
                let new = of_change(change);
                let old = pairs.get_mut(key).map(|old| std::mem::replace(old, new));
                new ^ old.or_else(|| pairs.insert(key.clone(), new)).unwrap_or(0)
            }
            Change::Delete { key, .. } => pairs.remove(key).unwrap_or(0),
            Change::DeleteRange { from, to, .. } => {
                let gone = pairs.extract_if(from.clone().., |key, _| to.as_ref().is_none_or(|to| key < to));
                gone.fold(0, |all, (_, pair)| all ^ pair)
            }
        }
    }
}

impl<R: Replica> Monitor<R> for StatesEqualMonitor {
    fn writes(&mut self, node: NodeId, index: Index, batch: &Batch) {
        let changes = batch.changes.iter().map(of_change).fold(0, mix);
        self.writing[node.slot()] = Some(changes);
        if index == self.latest.next() {
            let before = self.firsts.front().map_or(0, |first| first.state);
            let state = batch.changes.iter().fold(before, |state, change| state ^ self.apply(change));
            self.firsts.truncate(KEPT - 1);
            self.firsts.push_front(ExpectedHashes { node, changes, state });
            self.latest = index;
        }
    }

    /// Compares here and not in `writes`, so that `state-machine-safety` reports first if the entries differ.
    fn applied(&mut self, node: NodeId, entry: &Entry) -> Result<(), Broken> {
        match (self.writing[node.slot()].take(), self.first(entry.mark.index)) {
            (Some(changes), Some(first)) if changes != first.changes => Err(format!(
                "{node} made other changes at index {} than {} had made there",
                entry.mark.index, first.node
            )),
            _ => Ok(()),
        }
    }

    fn holds(
        &mut self,
        node: NodeId,
        index: Index,
        families: &[Vec<(Vec<u8>, Vec<u8>)>],
    ) -> Result<(), Broken> {
        let mut state = 0;
        for (family, pairs) in (0..).map(Family).zip(families) {
            // Skip keys that begin with a zero byte: they hold the node's own metadata, not the service's data.
            let own = pairs.iter().filter(|(key, _)| family != Family::DEFAULT || !key.starts_with(&[0]));
            state = own.fold(state, |state, (key, value)| state ^ of_pair(family, key, value));
        }
        match self.first(index) {
            Some(first) if first.state != state => Err(format!(
                "{node} took a snapshot at index {index} that differs from what the entries up to there wrote"
            )),
            _ => Ok(()),
        }
    }
}
