//! Faults that wait for a durable step of an operation.
//!
//! A move, a split, a change of members or an index build takes several log entries, a few milliseconds apart. A fault at
//! a random time seldom falls between two of them. So these faults strike just after an entry is applied.
//!
//! Entries are counted by their `Step::shape`. A frequent shape is drawn less often, so that
//! ordinary writes do not take all faults.

use std::collections::BTreeMap;

use contract::{GroupId, Index, NodeId};

use super::traps::is_drawn;

/// The first application of an entry.
#[derive(Clone, Copy)]
pub(crate) struct AppliedEntry {
    pub(crate) node: NodeId,
    pub(crate) group: GroupId,
    pub(crate) index: Index,
}

/// The faults that wait, and the counts of a run's steps.
#[derive(Default)]
pub(crate) struct StepTraps {
    /// The id of each fault, and the key of its draws.
    waiting: Vec<(u32, u64)>,
    sprung: BTreeMap<u32, AppliedEntry>,
    counts: BTreeMap<u64, u64>,
    steps: u64,
}

impl StepTraps {
    pub(super) fn set(&mut self, fault: u32, key: u64) {
        self.waiting.push((fault, key));
    }

    pub(super) fn take_sprung(&mut self, fault: u32) -> Option<AppliedEntry> {
        self.sprung.remove(&fault)
    }

    /// Counts a step. Returns the fault that must strike now.
    pub(crate) fn on_step(&mut self, entry: AppliedEntry, shape: u64) -> Option<u32> {
        let count = self.counts.entry(shape).or_default();
        *count += 1;
        self.steps += 1;
        let position = self.waiting.iter().position(|(_, key)| is_drawn(*key, self.steps, *count))?;
        let (fault, _) = self.waiting.remove(position);
        self.sprung.insert(fault, entry);
        Some(fault)
    }
}
