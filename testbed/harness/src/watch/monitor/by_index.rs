//! A value for each log index. Values below the start of every log are discarded, to bound the memory of long runs.

use std::collections::VecDeque;

use contract::{Index, NodeId};

pub(super) struct LogIndexMap<T> {
    values: VecDeque<T>,
    /// The index of the first value.
    from: u64,
    /// Where each node's log begins.
    starts: Vec<Index>,
}

impl<T: Default> LogIndexMap<T> {
    pub(super) fn new(nodes: usize) -> Self {
        Self { values: VecDeque::new(), from: 0, starts: vec![Index::ZERO; nodes] }
    }

    /// Returns the value at an index, unless it was discarded. A power loss may move a log's start back to such an
    /// index.
    pub(super) fn at(&mut self, index: Index) -> Option<&mut T> {
        let offset = index.0.checked_sub(self.from)?;
        let offset = usize::try_from(offset).expect("a log offset should fit in usize");
        if self.values.len() <= offset {
            self.values.resize_with(offset + 1, T::default);
        }
        self.values.get_mut(offset)
    }

    /// Records where a node's log begins.
    pub(super) fn set_start(&mut self, node: NodeId, start: Index) {
        self.starts[node.slot()] = start;
        let lowest = self.starts.iter().min().map_or(0, |start| start.0);
        while self.from < lowest && self.values.pop_front().is_some() {
            self.from += 1;
        }
    }
}
