//! A value for each log index. Values below the start of every log are discarded, to bound the memory of long runs.

use std::collections::VecDeque;

use contract::{Index, NodeId};

pub(super) struct ByIndex<T> {
    values: VecDeque<T>,
    /// The index of the first value.
    from: u64,
    /// Where each node's log begins.
    starts: Vec<Index>,
}

impl<T: Default> ByIndex<T> {
    pub(super) fn new(nodes: usize) -> Self {
        Self { values: VecDeque::new(), from: 0, starts: vec![Index::ZERO; nodes] }
    }

    /// Returns the value at an index, unless it was discarded. A power loss may move a log's start back to such an
    /// index.
    pub(super) fn at(&mut self, index: Index) -> Option<&mut T> {
        let place = index.0.checked_sub(self.from)?;
        let place = usize::try_from(place).expect("a run's log fits into memory");
        if self.values.len() <= place {
            self.values.resize_with(place + 1, T::default);
        }
        self.values.get_mut(place)
    }

    /// Records where a node's log begins.
    pub(super) fn begins(&mut self, node: NodeId, start: Index) {
        self.starts[node.slot()] = start;
        let lowest = self.starts.iter().min().map_or(0, |start| start.0);
        while self.from < lowest && self.values.pop_front().is_some() {
            self.from += 1;
        }
    }
}
