//! The order of one client's final reads: each of its keys through each node.
//!
//! A node may be recovering, serve only some keys, or serve none. So the reads go in rounds over the nodes, and a failed
//! read waits for the next round.
//!
//! If the other nodes have answered for every key, a silent node gives only a warning. A key that no node has served
//! makes the run inconclusive. Under models weaker than `stale-bounded`, a client reads through only one node, because
//! switching nodes could cause a false violation. A write-only workload is not read back, because its system may not
//! support reads.

use std::collections::VecDeque;
use std::time::Duration;

use contract::{NodeId, Time};

use crate::spec::RunSpec;
use crate::workload::FinalStep;

/// A node gets this long after the faults to serve keys that another node has served.
const NODE_PATIENCE: Duration = Duration::from_secs(5);
/// Keys that no node has served are given up after this long without an answer.
const KEY_PATIENCE: Duration = Duration::from_secs(30);
/// After this many failures in a row, it is the next node's turn.
const FAILURES_MAX: usize = 16;
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The time by which each node should serve the keys that another has served.
pub(super) fn patience_end(spec: &RunSpec) -> Time {
    let end = spec.quiet_from + NODE_PATIENCE;
    // A load that ends early must not take time from a node that lags.
    if spec.recovery.ends_load { end.max(spec.until) } else { end }
}

/// The read of a key, which is given by its position among the client's keys.
#[derive(Clone, Copy)]
pub(super) struct FinalRead {
    pub(super) node: Option<NodeId>,
    pub(super) key: usize,
}

pub(super) struct FinalReads {
    /// The reads that each node has yet to answer.
    pending: Vec<VecDeque<FinalRead>>,
    /// The position of the node whose turn it is.
    turn: usize,
    failures: usize,
    /// The start of the first of those failures, or else of the latest read.
    trying_since: Time,
    /// Whether any node has answered for each key.
    is_read: Vec<bool>,
    last_answer: Time,
    has_round_advanced: bool,
    patience_end: Time,
    timeout: Duration,
}

impl FinalReads {
    /// Without `nodes`, each key is read once, through any node.
    pub(super) fn new(
        nodes: &[NodeId],
        keys: usize,
        now: Time,
        patience_end: Time,
        timeout: Duration,
    ) -> Self {
        let reads = |node| (0..keys).map(|key| FinalRead { node, key }).collect();
        let pending = match nodes {
            [] => vec![reads(None)],
            _ => nodes.iter().map(|node| reads(Some(*node))).collect(),
        };
        Self {
            pending,
            turn: 0,
            failures: 0,
            trying_since: now,
            is_read: vec![false; keys],
            last_answer: now,
            has_round_advanced: false,
            patience_end,
            timeout,
        }
    }

    pub(super) fn next_step(&mut self, now: Time) -> Option<FinalStep<FinalRead>> {
        while let Some(reads) = self.pending.get_mut(self.turn) {
            if self.failures == 0 {
                self.trying_since = now;
            }
            // A silent node would otherwise cost a timeout for each key.
            let is_silent = self.failures > 0 && now.since(self.trying_since) >= self.timeout / 2;
            if !is_silent && self.failures < FAILURES_MAX.min(reads.len()) {
                return reads.pop_front().map(FinalStep::Perform);
            }
            self.turn += 1;
            self.failures = 0;
        }
        self.end_round(now).map(FinalStep::Pause)
    }

    /// The pause before the next round, if there is one.
    fn end_round(&mut self, now: Time) -> Option<Duration> {
        self.turn = 0;
        self.pending.retain(|reads| !reads.is_empty());
        if self.pending.is_empty() {
            return None;
        }
        if std::mem::take(&mut self.has_round_advanced) {
            return Some(Duration::ZERO);
        }
        let has_unread_key = self.is_read.contains(&false);
        let deadline = if has_unread_key { self.last_answer + KEY_PATIENCE } else { self.patience_end };
        // The pauses double, so that a node which refuses everything does not fill the history.
        (now < deadline).then(|| now.since(self.last_answer).max(PAUSE_MIN).min(deadline.since(now)))
    }

    /// Returns whether no node has answered for that key before.
    pub(super) fn answered(&mut self, read: FinalRead, now: Time) -> bool {
        self.failures = 0;
        self.last_answer = now;
        self.has_round_advanced = true;
        !std::mem::replace(&mut self.is_read[read.key], true)
    }

    pub(super) fn failed(&mut self, read: FinalRead) {
        self.failures += 1;
        self.pending[self.turn].push_back(read);
    }
}
