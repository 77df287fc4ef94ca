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

use super::{Raft, Standing, bugs};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Reads {
    /// The latest round that began.
    pub(super) round: u64,
    /// Reads whose round has begun, in order of rounds.
    begun: VecDeque<Read>,
    /// Reads that join the next round.
    queued: Vec<RequestId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Read {
    request: RequestId,
    round: u64,
    /// The commit index when its round began.
    index: Index,
}

impl Reads {
    /// Starts a round and returns its number, which later messages carry.
    pub(super) fn next_round(&mut self) -> u64 {
        self.round += 1;
        self.round
    }

    /// Whether reads wait for a round to be echoed.
    pub(super) fn is_begun(&self) -> bool {
        !self.begun.is_empty()
    }

    fn begin_round(&mut self, commit: Index) {
        assert!(!self.queued.is_empty(), "a round is begun for a read");
        let round = self.next_round();
        self.begun.extend(self.queued.drain(..).map(|request| Read { request, round, index: commit }));
    }

    /// All reads that were not served, in order of arrival.
    pub(super) fn into_requests(self) -> impl Iterator<Item = RequestId> {
        self.begun.into_iter().map(|read| read.request).chain(self.queued)
    }
}

impl Raft {
    pub(super) fn serve_read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal() {
            return fx.push(Effect::Reject { request, reason });
        }
        let under_lease = self.knows_commit() && self.leading().lease.is_held();
        if under_lease || bugs::reads_without_quorum(self) {
            return fx.push(Effect::ReadAt { request, index: self.commit });
        }
        self.leading_mut().reads.queued.push(request);
        self.begin_reads(fx);
    }

    /// Whether the commit index includes all that predecessors committed.
    fn knows_commit(&self) -> bool {
        self.commit >= self.leading().first || bugs::reads_before_own_commit(self)
    }

    /// Begins a round for the reads that wait for one, unless one is in flight or the commit index
    /// cannot be trusted yet.
    pub(super) fn begin_reads(&mut self, fx: &mut Effects<Self>) {
        let Standing::Leader(leading) = &self.standing else { return };
        if leading.reads.queued.is_empty() || leading.reads.is_begun() || !self.knows_commit() {
            return;
        }
        let commit = self.commit;
        self.leading_mut().reads.begin_round(commit);
        self.broadcast_heartbeat(fx);
        self.confirm_rounds(fx);
    }

    /// Serves the reads whose rounds a quorum has echoed.
    pub(super) fn finish_reads(&mut self, echoed: u64, fx: &mut Effects<Self>) {
        let echoed = bugs::echoed_round(self, echoed);
        let commit = self.commit;
        let reads = &mut self.leading_mut().reads;
        while let Some(read) = reads.begun.pop_front_if(|read| read.round <= echoed) {
            assert!(read.index <= commit, "a commit index never falls");
            fx.push(Effect::ReadAt { request: read.request, index: read.index });
        }
        self.begin_reads(fx);
    }
}
