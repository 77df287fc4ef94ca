//! The writes of a run's workloads, and how far they were read back.

use std::collections::BTreeMap;

use contract::{Bytes, NodeId, Time};

/// A key in the form that its family of operations uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WrittenKey {
    Name(Bytes),
    Number(u64),
    List(u32),
    Register(u32),
}

#[derive(Debug, Default)]
pub(crate) struct Written {
    /// The operations that may change data.
    pub(crate) invoked: u64,
    pub(crate) answered: u64,
    /// Why the latest of them failed, if its client says so.
    pub(crate) last_failure: Option<String>,
    /// The [epoch](super::restarts::Restarts::epoch) in which each key was first written, or last read back.
    pub(crate) epochs: BTreeMap<WrittenKey, u64>,
    /// The number of those keys for which some node has answered a final read.
    pub(crate) read_at_end: usize,
    /// The nodes that final reads have named, and whether each has answered one.
    pub(crate) final_answers: BTreeMap<NodeId, bool>,
    /// The writes that have failed since the latest answer to one.
    pub(crate) failures_in_a_row: u64,
    pub(crate) latest_answer: Time,
    pub(crate) latest_end: Time,
    /// Whether a key was to be read back, but its workload has no reads.
    pub(crate) lacks_reads: bool,
}

impl Written {
    pub(crate) fn end_write(&mut self, is_answered: bool, now: Time) {
        if is_answered {
            self.answered += 1;
            self.failures_in_a_row = 0;
            self.latest_answer = now;
        } else {
            self.failures_in_a_row += 1;
        }
        self.latest_end = now;
    }
}
