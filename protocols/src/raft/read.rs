//! Linearizable reads that bypass the log: ReadIndex (dissertation §6.4).
//!
//! A partitioned leader may not know that it was deposed. So it notes its commit index, and serves the read at that
//! index once a quorum has answered a message sent *after* the read arrived. This proves that no other leader was
//! elected before the read. Reads share rounds. Every append carries the latest round number and every answer echoes
//! it, so a lost heartbeat only delays a read until the next one.
//!
//! A leader does not know its predecessors' commit index until an entry of its own term commits, so reads wait for
//! that. A leader that holds a lease (`lease.rs`) needs no round.

use std::collections::VecDeque;

use contract::{Effect, Effects, Index, RequestId};

use super::{Raft, RoleState, bugs};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ReadQueue {
    /// The number of the latest round.
    pub(super) round: u64,
    /// Reads whose round has begun, in order of rounds.
    pending: VecDeque<PendingRead>,
    /// Reads that join the next round.
    queued: Vec<RequestId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRead {
    request: RequestId,
    round: u64,
    /// The commit index when its round began.
    index: Index,
}

impl ReadQueue {
    /// Starts a round and returns its number, which later messages carry.
    pub(super) fn next_round(&mut self) -> u64 {
        self.round += 1;
        self.round
    }

    /// Whether reads wait for a round to be echoed.
    pub(super) fn has_pending_round(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The earliest round that a read waits for.
    pub(super) fn awaited_round(&self) -> Option<u64> {
        self.pending.front().map(|read| read.round)
    }

    fn begin_round(&mut self, commit: Index) {
        assert!(!self.queued.is_empty(), "a read round needs at least one queued read");
        let round = self.next_round();
        self.pending.extend(self.queued.drain(..).map(|request| PendingRead {
            request,
            round,
            index: commit,
        }));
    }

    /// All reads that were not served, in order of arrival.
    pub(super) fn into_requests(self) -> impl Iterator<Item = RequestId> {
        self.pending.into_iter().map(|read| read.request).chain(self.queued)
    }
}

impl Raft {
    pub(super) fn serve_read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal() {
            return fx.push(Effect::Reject { request, reason });
        }
        // No other leader can exist during the lease, so serve the read without confirming leadership with a quorum
        // (dissertation §6.4.1).
        let under_lease = self.knows_commit() && self.leading().lease.is_held();
        if under_lease || bugs::reads_without_quorum(self) {
            return fx.push(Effect::ReadAt { request, index: self.commit });
        }
        // Queue the read for the next heartbeat round. A round already in flight was sent before the read arrived, so
        // it cannot prove that this replica still leads.
        self.leading_mut().reads.queued.push(request);
        self.begin_reads(fx);
    }

    /// Whether the commit index covers every entry that earlier leaders committed.
    fn knows_commit(&self) -> bool {
        // A new leader learns the true commit index only by committing an entry of its own term (§8).
        self.commit >= self.leading().first || bugs::reads_before_own_commit(self)
    }

    /// Starts a round for the queued reads, unless a round is in flight or the commit index may be stale.
    pub(super) fn begin_reads(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Leader(leading) = &self.role else { return };
        if leading.reads.queued.is_empty() || leading.reads.has_pending_round() || !self.knows_commit() {
            return;
        }
        let commit = self.commit;
        self.leading_mut().reads.begin_round(commit);
        self.broadcast_heartbeat(fx);
        // A single-voter group gets no heartbeat replies, so check for a quorum right away.
        self.confirm_rounds(fx);
    }

    /// Serves the reads whose rounds a quorum has echoed.
    pub(super) fn finish_reads(&mut self, echoed: u64, fx: &mut Effects<Self>) {
        let echoed = bugs::echoed_by_members(self, bugs::echoed_round(self, echoed));
        let commit = self.commit;
        let reads = &mut self.leading_mut().reads;
        // A quorum confirmed this leader after these reads arrived, so each read can be served at the commit index
        // recorded for it.
        while let Some(read) = reads.pending.pop_front_if(|read| read.round <= echoed) {
            assert!(read.index <= commit, "a read's index exceeds the commit index");
            fx.push(Effect::ReadAt { request: read.request, index: read.index });
        }
        // Start the next heartbeat round for the reads that were queued in the meantime.
        self.begin_reads(fx);
    }
}
