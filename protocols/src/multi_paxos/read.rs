//! Reads that take no slot.
//!
//! **By a quorum.** A partitioned leader may not know that it was replaced. It notes its commit index, and serves the
//! read at that index once a Phase 2 quorum has answered a message sent *after* the read arrived. None of these voters
//! had promised a higher ballot, and every Phase 1 quorum includes one of them. So no later leader had started before
//! the read. Earlier leaders' decisions reach at most the last slot inherited in Phase 1, so reads wait until that slot
//! is decided again. Reads share rounds. Each message carries the latest round number, and each answer echoes it.
//!
//! **By a lease** (Paxos Made Live, §5.2; off by default). An acceptor that hears from the leader promises no other
//! proposer for the minimum election timeout. So once a Phase 2 quorum has answered, the leader is unique for that
//! time, counted from when it *asked*, less the allowed clock drift. It needs no clock: it arms a timer when it asks.
//! Two timers alternate, one for the current lease and one for the next.

use std::collections::VecDeque;

use contract::{Effect, Effects, Index, NodeId, Rejection, RequestId};

use super::{MultiPaxos, RoleState, Timer, bugs};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ReadQueue {
    /// The number of the latest round.
    pub(super) round: u64,
    /// Reads whose round has begun, in order of rounds.
    begun: VecDeque<PendingRead>,
    /// Reads that join the next round.
    queued: Vec<RequestId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct PendingRead {
    request: RequestId,
    round: u64,
    /// The commit index when its round began.
    index: Index,
}

impl ReadQueue {
    /// All reads that were not served, in order of arrival.
    pub(super) fn into_requests(self) -> impl Iterator<Item = RequestId> {
        self.begun.into_iter().map(|read| read.request).chain(self.queued)
    }
}

/// One of the two lease timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Half {
    /// The first.
    A,
    /// The second.
    B,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Lease {
    /// The timer of the current lease.
    holds: Option<Half>,
    /// The timer of the requested lease, and the round whose echoes grant it.
    asked: Option<(Half, u64)>,
    /// The leader has appointed a successor, which may ignore leases. It holds none for the rest of this ballot.
    pub(super) given_up: bool,
}

impl Lease {
    pub(super) fn is_held(&self) -> bool {
        self.holds.is_some()
    }

    /// Drops the lease, because the new membership has not granted it.
    pub(super) fn drop_lease(&mut self) {
        (self.holds, self.asked) = (None, None);
    }
}

impl MultiPaxos {
    pub(super) fn serve_read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        if !self.leads() {
            let reason = Rejection::NotLeader { leader: self.leader() };
            return fx.push(Effect::Reject { request, reason });
        }
        let index = self.commit;
        // No other leader can exist during the lease, so serve the read without confirming leadership with a quorum.
        let under_lease = self.proposer().lease.is_held() && self.knows_commit();
        if bugs::reads_locally(self, under_lease) {
            return fx.push(Effect::ReadAt { request, index });
        }
        // Queue the read for the next heartbeat round. A round already in flight was sent before the read arrived, so
        // it cannot prove that this replica still leads.
        self.proposer().reads.queued.push(request);
        self.begin_reads(fx);
    }

    /// Whether the commit index covers all earlier leaders' decisions.
    fn knows_commit(&self) -> bool {
        let RoleState::Proposer(proposer) = &self.role else { return false };
        proposer.leads && self.has_phase_one() && self.commit >= proposer.inherited
    }

    /// Starts a round for the queued reads, unless a round is in flight or the commit index may be stale.
    pub(super) fn begin_reads(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &self.role else { return };
        let waits = proposer.reads.queued.is_empty() || !proposer.reads.begun.is_empty();
        if waits || !self.knows_commit() {
            return;
        }
        let index = self.commit;
        let reads = &mut self.proposer().reads;
        reads.round += 1;
        let round = reads.round;
        reads.begun.extend(reads.queued.drain(..).map(|request| PendingRead { request, round, index }));
        self.broadcast(fx);
        // If the leader alone forms a Phase 2 quorum, the new read round is confirmed without any replies.
        self.finish_reads(fx);
    }

    /// Whether a Phase 2 quorum has echoed `round` or a later round.
    fn is_echoed(&self, round: u64) -> bool {
        let RoleState::Proposer(proposer) = &self.role else {
            panic!("read quorum checked on a non-proposer")
        };
        assert!(round <= proposer.reads.round, "checked a read round that was never sent");
        let echoes = |node: NodeId| {
            node == self.cluster.me || proposer.peers.get(node).is_some_and(|peer| peer.round >= round)
        };
        let second = self.quorums().second;
        // Every answer leads here, so look the voters up only once enough peers have echoed.
        1 + proposer.peers.count(|peer| peer.round >= round) >= second && self.count_voters(echoes) >= second
    }

    /// Serves the reads whose rounds a quorum has echoed.
    pub(super) fn finish_reads(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &self.role else { return };
        let Some(first) = proposer.reads.begun.front().copied() else { return };
        if !self.is_echoed(first.round) {
            return;
        }
        let commit = self.commit;
        for read in std::mem::take(&mut self.proposer().reads.begun) {
            assert_eq!(read.round, first.round, "all pending reads must share one round");
            assert!(read.index <= commit, "a read's index exceeds the commit index");
            fx.push(Effect::ReadAt { request: read.request, index: read.index });
        }
        self.begin_reads(fx);
    }

    /// Requests the next lease, unless a request is pending. The next heartbeat carries its round.
    pub(super) fn ask_for_lease(&mut self, fx: &mut Effects<Self>) {
        let within = self.cluster.options.lease();
        let wanted = self.cluster.options.lease_reads && self.has_phase_one();
        let RoleState::Proposer(proposer) = &mut self.role else { return };
        let (reads, lease) = (&mut proposer.reads, &mut proposer.lease);
        if !wanted || lease.given_up || lease.asked.is_some() {
            return;
        }
        reads.round += 1;
        let half = if lease.holds == Some(Half::A) { Half::B } else { Half::A };
        lease.asked = Some((half, reads.round));
        // Start the lease timer before sending the heartbeats. The lease then expires before any follower becomes free
        // to promise another ballot.
        fx.push(Effect::SetTimer { timer: Timer::Lease(half), within: within..=within });
        self.renew_lease(fx);
    }

    /// Takes the requested lease if a quorum has granted it.
    pub(super) fn renew_lease(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &self.role else { return };
        if let Some((half, round)) = proposer.lease.asked
            && self.is_echoed(round)
        {
            let lease = &mut self.proposer().lease;
            (lease.holds, lease.asked) = (Some(half), None);
            bugs::restart_lease_timer(self, half, fx);
        }
    }

    /// Ends the lease or the lease request that uses this timer.
    pub(super) fn on_lease_end(&mut self, half: Half) {
        let RoleState::Proposer(proposer) = &mut self.role else { return };
        let lease = &mut proposer.lease;
        lease.holds.take_if(|holds| *holds == half);
        lease.asked.take_if(|(asked, _)| *asked == half);
    }
}
