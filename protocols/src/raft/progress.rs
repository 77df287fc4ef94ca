//! A leader's replication state and flow control for one follower.
//!
//! - *Probe*: the match point is unknown. The leader sends one append at a time until one is accepted.
//! - *Replicate*: the logs match. Appends are pipelined within a window of appends and bytes, so `next` runs ahead of
//!   the acknowledgements. A rejection means that an append was lost or reordered, and probing resumes.
//! - *Snapshot*: the follower needs compacted entries. The leader sends a snapshot one part at a time, from the offset
//!   that the follower reports.

use std::collections::VecDeque;

use contract::{Bugs, Index, Mark, NodeId};

use super::{Options, bugs};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FollowerProgress {
    pub(super) peer: NodeId,
    /// The follower durably holds the log up to here (`matchIndex`). It never decreases.
    pub(super) matched: Index,
    /// The first entry of the next append (`nextIndex`).
    pub(super) next: Index,
    pub(super) mode: ReplicationMode,
    /// The latest read round that the follower has echoed.
    pub(super) round: u64,
    /// Whether the follower has answered since the last quorum check.
    pub(super) active: bool,
    /// If the follower lacks service state, the minimum index that a snapshot must reach.
    pub(super) lacks: Option<Index>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum ReplicationMode {
    Probe {
        /// An append is in flight. If it is lost, the next heartbeat replaces it.
        waiting: bool,
    },
    Replicate(InflightWindow),
    Snapshot(SnapshotTransfer),
}

/// The appends in flight to a follower that keeps up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct InflightWindow {
    /// The last index and the size of each append, oldest first.
    appends: VecDeque<(Index, u64)>,
    bytes: u64,
    /// How many appends the window has grown beyond [`FIRST_WINDOW`].
    grown: usize,
}

/// A window starts with this many appends, and grows with each acknowledged one, like TCP's slow start. Every rejection
/// makes a leader send its window again. On a link that reorders, a large window would cause ever more rejections.
const FIRST_WINDOW: usize = 8;

impl InflightWindow {
    fn is_full(&self, options: &Options) -> bool {
        self.appends.len() >= options.max_inflight.min(FIRST_WINDOW + self.grown)
            || self.bytes >= options.max_inflight_bytes
    }

    fn add(&mut self, last: Index, bytes: u64) {
        self.appends.push_back((last, bytes));
        self.bytes += bytes;
    }

    fn free_up_to(&mut self, matched: Index) {
        // Grow the window only under load. A few appends in flight do not show that the link can carry more.
        let is_used = self.appends.len() >= FIRST_WINDOW;
        while let Some((_, bytes)) = self.appends.pop_front_if(|(last, _)| *last <= matched) {
            self.bytes -= bytes;
            self.grown += usize::from(is_used);
        }
        assert!(
            !self.appends.is_empty() || self.bytes == 0,
            "the in-flight byte count must be zero when no append is in flight"
        );
    }
}

/// A snapshot being sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SnapshotTransfer {
    /// The snapshot, or `None` until its first part is read.
    pub(super) snapshot: Option<Mark>,
    /// The first byte that the follower lacks.
    pub(super) offset: u64,
    /// A lower offset that the follower has reported since the last progress. It has restarted, or the report is late.
    pub(super) setback: Option<u64>,
    /// The snapshot's length, known once its last part has been sent.
    pub(super) end: Option<u64>,
    /// Heartbeats without progress. After two, the part is read and sent again.
    pub(super) idle_heartbeats: u8,
}

impl SnapshotTransfer {
    pub(super) fn new(snapshot: Option<Mark>) -> Self {
        Self { snapshot, offset: 0, setback: None, end: None, idle_heartbeats: 0 }
    }
}

impl FollowerProgress {
    /// Starts by probing at the end of the leader's log (Fig. 2).
    pub(super) fn new(peer: NodeId, last: Index) -> Self {
        let mode = ReplicationMode::Probe { waiting: false };
        Self { peer, matched: Index::ZERO, next: last.next(), mode, round: 0, active: true, lacks: None }
    }

    pub(super) fn heard(&mut self, round: u64) {
        self.active = true;
        // Answers may be reordered, so keep the highest round.
        self.round = self.round.max(round);
    }

    /// Whether an append may be sent, given the leader's last index.
    pub(super) fn may_send(&self, last: Index, options: &Options) -> bool {
        assert!(self.next <= last.next(), "the follower's next index is past the end of the leader's log");
        match &self.mode {
            // Send one probe at a time: until the match point is known, more appends would probably be rejected too.
            ReplicationMode::Probe { waiting } => !waiting,
            ReplicationMode::Replicate(window) => self.next <= last && !window.is_full(options),
            ReplicationMode::Snapshot(_) => false,
        }
    }

    /// Records a sent append that ends at `last` and holds `bytes` bytes of entries.
    pub(super) fn sent(&mut self, last: Index, bytes: u64) {
        match &mut self.mode {
            ReplicationMode::Probe { waiting } => *waiting = true,
            ReplicationMode::Replicate(window) => {
                assert!(last >= self.next, "a pipelined append must hold at least one entry");
                window.add(last, bytes);
                // Pipeline: advance `next` without waiting for the acknowledgement (dissertation §10.2.2).
                self.next = last.next();
            }
            ReplicationMode::Snapshot(_) => panic!("entries must not be sent during a snapshot transfer"),
        }
    }

    /// Records an acknowledgement up to `matched`, which may be stale. Returns whether it is new.
    pub(super) fn acknowledged(&mut self, matched: Index, log_start: Index, bugs: Bugs) -> bool {
        let (before, advanced) = (self.matched, matched > self.matched);
        // Acknowledgements may be reordered, so keep the highest index.
        self.matched = bugs::matched_index(bugs, self.matched.max(matched), matched);
        assert!(self.matched >= before, "a follower's match index must not decrease");
        // A rejection may have moved `next` back before this delayed acknowledgement arrived.
        self.next = self.next.max(self.matched.next());
        match &mut self.mode {
            // An acknowledgement gives a match point, so start pipelining from there.
            ReplicationMode::Probe { .. } => self.replicate(),
            ReplicationMode::Replicate(window) => window.free_up_to(matched),
            ReplicationMode::Snapshot(transfer) => {
                // End the snapshot transfer once the follower has the service state and appends can take over.
                // Appends can take over when the match index reaches the snapshot's index or the leader's log start.
                let arrived = transfer.snapshot.map_or(log_start, |mark| mark.index.min(log_start));
                if self.matched >= arrived && self.lacks.is_none() {
                    self.replicate();
                }
            }
        }
        assert!(self.next > self.matched, "the next index must exceed the match index");
        advanced
    }

    fn replicate(&mut self) {
        self.mode = ReplicationMode::Replicate(InflightWindow::default());
        self.next = self.matched.next();
    }

    /// Records the rejection of the append after `rejected`, and returns whether it was current. `match_point` is the
    /// last index at which the logs may match.
    pub(super) fn rejected(&mut self, rejected: Index, match_point: Index) -> bool {
        match self.mode {
            // A pipelined append was lost or reordered. Resume after the last acknowledged entry.
            ReplicationMode::Replicate(_) if rejected > self.matched => self.next = self.matched.next(),
            ReplicationMode::Probe { .. } if rejected.next() == self.next && rejected > self.matched => {
                // Move `next` back to just after the follower's suggested match point. Go back by at least one entry,
                // but never into the acknowledged prefix.
                self.next = match_point.next().min(rejected).max(self.matched.next());
            }
            // The rejection is stale: a later acknowledgement, probe or snapshot has superseded that append.
            ReplicationMode::Probe { .. } | ReplicationMode::Replicate(_) | ReplicationMode::Snapshot(_) => {
                return false;
            }
        }
        assert!(self.next <= rejected.next(), "a rejection must not move the next index forward");
        self.mode = ReplicationMode::Probe { waiting: false };
        true
    }

    pub(super) fn begin_snapshot(&mut self) {
        let transfer = SnapshotTransfer::new(None);
        self.mode = ReplicationMode::Snapshot(transfer);
    }
}
