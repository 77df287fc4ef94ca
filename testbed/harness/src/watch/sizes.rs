//! Tells whether the wire sizes of a protocol's messages can be true.

use contract::{Entry, Index, NodeId};

/// Compares the bytes that a group has sent with the commands that it has copied.
pub(super) struct SizeCheck {
    /// Whether the protocol has given the size of any message itself.
    pub(super) has_own_size: bool,
    /// The highest index that each node has ever applied. A restart applies entries again without receiving them.
    applied: Vec<Index>,
    highest: Index,
    /// The bytes of commands that nodes have applied, without the first copy of each.
    copied_bytes: u64,
}

impl SizeCheck {
    pub(super) fn new(nodes: usize) -> Self {
        Self { has_own_size: false, applied: vec![Index::ZERO; nodes], highest: Index::ZERO, copied_bytes: 0 }
    }

    #[inline]
    pub(super) fn applied(&mut self, node: NodeId, entry: &Entry) {
        let index = entry.mark.index;
        let of_node = &mut self.applied[node.slot()];
        if index > *of_node && index <= self.highest {
            self.copied_bytes += entry.command().map_or(0, |command| command.data.len() as u64);
        }
        *of_node = index.max(*of_node);
        self.highest = index.max(self.highest);
    }

    pub(super) fn is_false(&self, sent_bytes: u64) -> bool {
        sent_bytes < self.copied_bytes || (sent_bytes > 0 && !self.has_own_size)
    }
}
