//! Replicas have the same state at the same applied index.
//!
//! The first node to apply an entry defines its changes, and with them the hash of the state. Every other node must make
//! the same changes. Every snapshot must have the hash of its index. The monitor reads no disk, since that would change
//! the run. So a wrong state shows once an entry or a snapshot reads it.

use std::collections::VecDeque;

use contract::{Batch, Change, Entry, Family, Index, NodeId, Replica};

use super::{Breach, Monitor};
use crate::hash::{self, KeyMap, mix, mix_bytes};

/// How many of the latest indices are kept. A node that lags further is not compared.
const KEPT: usize = 4096;

pub(super) struct StatesEqualMonitor {
    /// The hash of each pair at the index `latest`, and the index that wrote it, by family and key.
    pairs: Vec<KeyMap<(u64, Index)>>,
    latest: Index,
    /// The newest first.
    firsts: VecDeque<ExpectedHashes>,
    /// How the changes that each node is writing differ from the first ones.
    differences: Vec<Option<Breach>>,
}

/// The first application of an entry.
struct ExpectedHashes {
    node: NodeId,
    changes: u64,
    /// One bit for each change, chosen by its hash. A change without its bit is not among them.
    sketch: u64,
    /// The exclusive or of all pairs' hashes afterwards.
    state: u64,
}

#[inline]
fn of_pair(family: Family, key: &[u8], value: &[u8]) -> u64 {
    mix_bytes(mix_bytes(hash::of([family.0.into()]), key), value)
}

#[inline]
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
        Self {
            pairs: Vec::new(),
            latest: Index::ZERO,
            firsts: VecDeque::new(),
            differences: vec![None; nodes],
        }
    }

    #[inline]
    fn first(&self, index: Index) -> Option<&ExpectedHashes> {
        self.firsts.get(self.latest.0.checked_sub(index.0)?.try_into().ok()?)
    }

    /// Returns the difference that a change at `index` makes to the state's hash.
    #[inline]
    fn apply(&mut self, change: &Change, index: Index) -> u64 {
        let (Change::Put { family, .. } | Change::Delete { family, .. } | Change::DeleteRange { family, .. }) =
            change;
        self.pairs.resize_with(self.pairs.len().max(usize::from(family.0) + 1), KeyMap::default);
        let pairs = &mut self.pairs[usize::from(family.0)];
        match change {
            Change::Put { key, .. } => {
                let new = (of_change(change), index);
                new.0 ^ pairs.insert(key, new).map_or(0, |(old, _)| old)
            }
            Change::Delete { key, .. } => pairs.remove(key).map_or(0, |(old, _)| old),
            Change::DeleteRange { from, to, .. } => {
                pairs.remove_range(from, to.as_deref()).fold(0, |all, (_, (pair, _))| all ^ pair)
            }
        }
    }

    /// Names a key in which a snapshot at `index` is wrong. `difference` is that between its hash and the right one.
    fn wrong_key(
        &self,
        index: Index,
        families: &[Vec<(Vec<u8>, Vec<u8>)>],
        difference: u64,
    ) -> Option<String> {
        (0..).map(Family).zip(families).zip(&self.pairs).find_map(|((family, held), known)| {
            // A key that was written since may rightly differ.
            let settled = known.iter().filter(|(_, (_, written))| *written <= index);
            let wrong =
                settled.filter_map(|(key, (hash, _))| match held.binary_search_by(|(it, _)| it.cmp(key)) {
                    Ok(at) => {
                        (of_pair(family, key, &held[at].1) != *hash).then_some(("has another value for", key))
                    }
                    Err(_) => Some(("lacks", key)),
                });
            let surplus = || held.iter().find(|(key, value)| of_pair(family, key, value) == difference);
            let (what, key) =
                wrong.min_by_key(|(_, key)| *key).or_else(|| Some(("still has", &surplus()?.0)))?;
            Some(format!(": it {what} the key `{}`", key.escape_ascii()))
        })
    }
}

fn bit_of(change: u64) -> u64 {
    1 << (change % 64)
}

/// Describes the changes of a node that differ from the first ones at their index.
#[cold]
fn other_changes(node: NodeId, index: Index, batch: &Batch, first: &ExpectedHashes) -> Breach {
    let surplus = batch.changes.iter().find(|change| first.sketch & bit_of(of_change(change)) == 0);
    let what = match surplus.or(batch.changes.first()) {
        Some(Change::Put { key, .. }) => format!("it writes the key `{}`", key.escape_ascii()),
        Some(Change::Delete { key, .. }) => format!("it deletes the key `{}`", key.escape_ascii()),
        Some(Change::DeleteRange { from, .. }) => {
            format!("it deletes the keys from `{}` on", from.escape_ascii())
        }
        None => "it changes nothing".to_owned(),
    };
    let message =
        format!("{node} made other changes at index {index} than {} had made there: {what}", first.node);
    Breach::new([node, first.node], message)
}

impl<R: Replica> Monitor<R, Breach> for StatesEqualMonitor {
    fn writes(&mut self, node: NodeId, index: Index, batch: &Batch) {
        let hashes = batch.changes.iter().map(of_change);
        let (changes, sketch) =
            hashes.fold((0, 0), |(all, sketch), hash| (mix(all, hash), sketch | bit_of(hash)));
        let first = self.first(index).filter(|first| first.changes != changes);
        self.differences[node.slot()] = first.map(|first| other_changes(node, index, batch, first));
        if index == self.latest.next() {
            let before = self.firsts.front().map_or(0, |first| first.state);
            let state = batch.changes.iter().fold(before, |state, change| state ^ self.apply(change, index));
            self.firsts.truncate(KEPT - 1);
            self.firsts.push_front(ExpectedHashes { node, changes, sketch, state });
            self.latest = index;
        }
    }

    /// Reports here and not in `writes`, so that `state-machine-safety` reports first if the entries differ.
    fn applied(&mut self, node: NodeId, _entry: &Entry) -> Result<(), Breach> {
        self.differences[node.slot()].take().map_or(Ok(()), Err)
    }

    fn holds(
        &mut self,
        node: NodeId,
        index: Index,
        families: &[Vec<(Vec<u8>, Vec<u8>)>],
    ) -> Result<(), Breach> {
        let mut state = 0;
        for (family, pairs) in (0..).map(Family).zip(families) {
            // Skip keys that begin with a zero byte: they hold the node's own metadata, not the service's data.
            let own = pairs.iter().filter(|(key, _)| family != Family::DEFAULT || !key.starts_with(&[0]));
            state = own.fold(state, |state, (key, value)| state ^ of_pair(family, key, value));
        }
        match self.first(index) {
            Some(first) if first.state != state => {
                let message = format!(
                    "{node} took a snapshot at index {index} that differs from what the entries up to there wrote{}",
                    self.wrong_key(index, families, first.state ^ state).unwrap_or_default()
                );
                Err(Breach::new([node], message))
            }
            _ => Ok(()),
        }
    }
}
