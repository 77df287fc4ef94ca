//! Follows the applied entries of a group: the size of its live data, and the time that restarted nodes need to catch up.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::{Batch, Change, Family, Index, NodeId, Time};

use crate::hash::KeyMap;

#[derive(Default)]
pub(crate) struct GroupProgress {
    /// The highest index that any node has applied.
    pub(crate) applied: Index,
    /// The size of each value at that index, by family and key.
    sizes: Vec<KeyMap<usize>>,
    /// The sum of those sizes, and of their keys.
    pub(crate) live_bytes: usize,
    /// The restarted nodes that are still behind, each with the time of its restart and the index to reach.
    behind: BTreeMap<NodeId, (Time, Index)>,
    longest_catch_up: Duration,
}

impl GroupProgress {
    /// A node is about to write the effects of an entry. Returns whether it is the first.
    #[inline]
    pub(crate) fn writes(&mut self, index: Index, batch: &Batch) -> bool {
        if index <= self.applied {
            return false;
        }
        self.applied = index;
        for change in &batch.changes {
            match change {
                Change::Put { family, key, value } => self.put(*family, key, value.len()),
                Change::Delete { family, key } => {
                    let size = self.sizes_of(*family).remove(key);
                    self.live_bytes -= size.map_or(0, |size| key.len() + size);
                }
                Change::DeleteRange { family, from, to } => {
                    let removed = self.sizes_of(*family).remove_range(from, to.as_deref());
                    self.live_bytes -= removed.map(|(key, size)| key.len() + size).sum::<usize>();
                }
            }
        }
        true
    }

    #[inline]
    fn sizes_of(&mut self, family: Family) -> &mut KeyMap<usize> {
        let index = usize::from(family.0);
        if self.sizes.len() <= index {
            self.sizes.resize_with(index + 1, KeyMap::default);
        }
        &mut self.sizes[index]
    }

    #[inline]
    fn put(&mut self, family: Family, key: &[u8], size: usize) {
        self.live_bytes += key.len() + size;
        self.live_bytes -= self.sizes_of(family).insert(key, size).map_or(0, |old| key.len() + old);
    }

    pub(crate) fn restarts(&mut self, node: NodeId, now: Time) {
        if self.applied > Index::ZERO {
            self.behind.insert(node, (now, self.applied));
        }
    }

    /// A node's state has reached an index.
    #[inline]
    pub(crate) fn reaches(&mut self, node: NodeId, index: Index, now: impl FnOnce() -> Time) {
        if self.behind.get(&node).is_some_and(|(_, target)| index >= *target) {
            self.ends_catch_up(node, now());
        }
    }

    /// A node has caught up, or has gone down on the way.
    pub(crate) fn ends_catch_up(&mut self, node: NodeId, now: Time) {
        let took = self.behind.remove(&node).map(|(since, _)| now.since(since));
        self.longest_catch_up = self.longest_catch_up.max(took.unwrap_or_default());
    }

    /// A node that is still behind counts with its time so far.
    pub(crate) fn longest_catch_up(&self, now: Time) -> Duration {
        self.behind.values().map(|(since, _)| now.since(*since)).fold(self.longest_catch_up, Duration::max)
    }
}
