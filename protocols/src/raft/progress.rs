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
pub(super) struct Progress {
    pub(super) peer: NodeId,
    /// The follower durably holds the log up to here (`matchIndex`); never falls.
    pub(super) matched: Index,
    /// The first entry of the next append (`nextIndex`).
    pub(super) next: Index,
    pub(super) mode: Mode,
    /// The latest round of reads that it has echoed.
    pub(super) round: u64,
    /// Whether it has answered since the last quorum check.
    pub(super) active: bool,
    /// If the follower lacks service state, the minimum index that a snapshot must reach.
    pub(super) lacks: Option<Index>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Mode {
    Probe {
        /// An append is in flight. If it is lost, the next heartbeat replaces it.
        waiting: bool,
    },
    Replicate(Window),
    Snapshot(Transfer),
}

/// The appends in flight to a follower that keeps up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Window {
    /// The last index of each, in order, and its bytes.
    appends: VecDeque<(Index, u64)>,
    bytes: u64,
    /// By how many appends it has grown beyond [`FIRST_WINDOW`].
    grown: usize,
}

/// A window starts with this many appends, and grows with each acknowledged one, like TCP's slow start. Every rejection
/// makes a leader send its window again. On a link that reorders, a large window would cause ever more rejections.
const FIRST_WINDOW: usize = 8;

impl Window {
    fn is_full(&self, options: &Options) -> bool {
        self.appends.len() >= options.max_inflight.min(FIRST_WINDOW + self.grown)
            || self.bytes >= options.max_inflight_bytes
    }

    fn add(&mut self, last: Index, bytes: u64) {
        self.appends.push_back((last, bytes));
        self.bytes += bytes;
    }

    fn free_up_to(&mut self, matched: Index) {
        // Only a window that is in use grows.
        let is_used = self.appends.len() >= FIRST_WINDOW;
        while let Some((_, bytes)) = self.appends.pop_front_if(|(last, _)| *last <= matched) {
            self.bytes -= bytes;
            self.grown += usize::from(is_used);
        }
        assert!(!self.appends.is_empty() || self.bytes == 0, "an empty window holds no bytes");
    }
}

/// A snapshot being sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    /// The snapshot, or `None` until its first part is read.
    pub(super) snapshot: Option<Mark>,
    /// The first byte that the follower lacks.
    pub(super) offset: u64,
    /// The length of the whole, known when its last part was sent.
    pub(super) end: Option<u64>,
    /// Heartbeats without progress. After two, the part is read and sent again.
    pub(super) idle_heartbeats: u8,
}

impl Progress {
    /// At the start of a term a follower is taken to hold all that the leader does (Fig. 2).
    pub(super) fn new(peer: NodeId, last: Index) -> Self {
        let mode = Mode::Probe { waiting: false };
        Self { peer, matched: Index::ZERO, next: last.next(), mode, round: 0, active: true, lacks: None }
    }

    pub(super) fn heard(&mut self, round: u64) {
        self.active = true;
        self.round = self.round.max(round);
    }

    /// Whether an append may be sent, given the leader's last index.
    pub(super) fn may_send(&self, last: Index, options: &Options) -> bool {
        assert!(self.next <= last.next(), "nothing is sent before it exists");
        match &self.mode {
            Mode::Probe { waiting } => !waiting,
            Mode::Replicate(window) => self.next <= last && !window.is_full(options),
            Mode::Snapshot(_) => false,
        }
    }

    /// Records a sent append that ends at `last` and holds `bytes` bytes of entries.
    pub(super) fn sent(&mut self, last: Index, bytes: u64) {
        match &mut self.mode {
            Mode::Probe { waiting } => *waiting = true,
            Mode::Replicate(window) => {
                assert!(last >= self.next, "a follower that keeps up is sent entries or nothing");
                window.add(last, bytes);
                self.next = last.next();
            }
            Mode::Snapshot(_) => panic!("a follower that is sent a snapshot is not sent entries"),
        }
    }

    /// Records an acknowledgement up to `matched`, which may be stale. Returns whether it is new.
    pub(super) fn acknowledged(&mut self, matched: Index, log_start: Index, bugs: Bugs) -> bool {
        let (before, news) = (self.matched, matched > self.matched);
        self.matched = bugs::matched_index(bugs, self.matched.max(matched), matched);
        assert!(self.matched >= before, "what a follower holds durably it holds for good");
        self.next = self.next.max(self.matched.next());
        match &mut self.mode {
            Mode::Probe { .. } => self.replicate(),
            Mode::Replicate(window) => window.free_up_to(matched),
            Mode::Snapshot(transfer) => {
                let arrived = transfer.snapshot.map_or(log_start, |mark| mark.index.min(log_start));
                if self.matched >= arrived && self.lacks.is_none() {
                    self.replicate();
                }
            }
        }
        assert!(self.next > self.matched, "what is acknowledged is not sent again");
        news
    }

    fn replicate(&mut self) {
        self.mode = Mode::Replicate(Window::default());
        self.next = self.matched.next();
    }

    /// Records the rejection of the append after `rejected`, and returns whether it was current. `agreement` is the
    /// last index at which the logs may match.
    pub(super) fn rejected(&mut self, rejected: Index, agreement: Index) -> bool {
        match self.mode {
            Mode::Replicate(_) if rejected > self.matched => self.next = self.matched.next(),
            Mode::Probe { .. } if rejected.next() == self.next && rejected > self.matched => {
                self.next = agreement.next().min(rejected).max(self.matched.next());
            }
            Mode::Probe { .. } | Mode::Replicate(_) | Mode::Snapshot(_) => return false,
        }
        assert!(self.next <= rejected.next(), "a rejection never moves a probe forward");
        self.mode = Mode::Probe { waiting: false };
        true
    }

    pub(super) fn begin_snapshot(&mut self) {
        let transfer = Transfer { snapshot: None, offset: 0, end: None, idle_heartbeats: 0 };
        self.mode = Mode::Snapshot(transfer);
    }
}
