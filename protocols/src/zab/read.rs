//! Linearizable reads that bypass the log: `sync` before a read.
//!
//! A leader that has lost its quorum may not know that it was replaced. So it notes its commit index, and serves the
//! read at that index once a quorum has answered a ping sent *after* the read arrived. This proves that no member of
//! that quorum had promised a later leader before the read. Reads share rounds.
//!
//! A learner that serves reads asks its leader, which confirms an index in the same way. The commits up to that index
//! precede the answer in the stream.

use std::collections::VecDeque;

use contract::{Effect, Effects, Index, NodeId, Rejection, RequestId};

use super::message::Message;
use super::{Law, LearnerPhase, RoleState, Zab, bugs};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ReadQueue {
    /// The latest round that began.
    pub(super) round: u64,
    /// Reads whose round has begun, in order of rounds.
    begun: VecDeque<PendingRead>,
    /// Readers that join the next round.
    queued: Vec<ReadOrigin>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRead {
    reader: ReadOrigin,
    round: u64,
    /// The commit index when its round began.
    index: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ReadOrigin {
    Client(RequestId),
    /// A learner, by its number for the read.
    Learner(NodeId, u64),
}

impl ReadQueue {
    /// Drops a learner's pending reads.
    pub(super) fn forget(&mut self, learner: NodeId) {
        let is_from_learner =
            |reader: &ReadOrigin| matches!(reader, ReadOrigin::Learner(node, _) if *node == learner);
        self.begun.retain(|read| !is_from_learner(&read.reader));
        self.queued.retain(|reader| !is_from_learner(reader));
    }

    /// The clients whose reads were not served, in order of arrival.
    pub(super) fn into_requests(self) -> impl Iterator<Item = RequestId> {
        let readers = self.begun.into_iter().map(|read| read.reader).chain(self.queued);
        readers.filter_map(|reader| match reader {
            ReadOrigin::Client(request) => Some(request),
            ReadOrigin::Learner(..) => None,
        })
    }
}

impl Zab {
    pub(super) fn serve_read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        if self.serves_as_leader() {
            return self.queue_read(ReadOrigin::Client(request), fx);
        }
        let leader = self.serving_leader();
        let shared = self.cluster.options.follower_reads;
        match &mut self.role {
            RoleState::Following(following) if shared && following.phase == LearnerPhase::Broadcast => {
                following.last_sync += 1;
                following.syncs.push_back((following.last_sync, request));
                fx.send(following.leader, Message::Sync { number: following.last_sync }, None);
            }
            _ => fx.push(Effect::Reject { request, reason: Rejection::NotLeader { leader } }),
        }
    }

    /// Handles a learner's `sync`. A learner sends none before its leader is established, so an earlier one is a
    /// violation.
    pub(super) fn on_sync(&mut self, from: NodeId, number: u64, fx: &mut Effects<Self>) {
        if !self.serves_as_leader() {
            return self.record_violation(Law::Integrity);
        }
        self.queue_read(ReadOrigin::Learner(from, number), fx);
    }

    fn queue_read(&mut self, reader: ReadOrigin, fx: &mut Effects<Self>) {
        self.leading_mut().reads.queued.push(reader);
        self.begin_reads(fx);
    }

    /// Begins a round for the reads that wait for one, unless one is in flight.
    fn begin_reads(&mut self, fx: &mut Effects<Self>) {
        let index = self.commit;
        let reads = &mut self.leading_mut().reads;
        // A read cannot join a round in flight: that round's pings were sent before the read arrived.
        if reads.queued.is_empty() || !reads.begun.is_empty() {
            return;
        }
        reads.round += 1;
        let round = reads.round;
        reads.begun.extend(reads.queued.drain(..).map(|reader| PendingRead { reader, round, index }));
        self.ping(fx);
        self.finish_reads(fx);
    }

    /// Serves the reads whose rounds a quorum has echoed.
    pub(super) fn finish_reads(&mut self, fx: &mut Effects<Self>) {
        while let Some(round) = self.leading().reads.begun.front().map(|read| read.round) {
            let is_echoed = self.has_quorum(|learner| learner.is_synced() && learner.round >= round);
            if !bugs::is_read_confirmed(self, is_echoed) {
                return;
            }
            let read = self
                .leading_mut()
                .reads
                .begun
                .pop_front()
                .expect("the read queue must not be empty after its first read was confirmed");
            assert!(read.index <= self.commit, "a read's index is above the commit index");
            match read.reader {
                ReadOrigin::Client(request) => fx.push(Effect::ReadAt { request, index: read.index }),
                ReadOrigin::Learner(node, number) => {
                    // Skip a learner that has disconnected: it rejects its own pending reads.
                    if self.leading().learners.get(node).is_some_and(super::Learner::is_synced) {
                        fx.send(node, Message::Synced { number, index: read.index }, None);
                    }
                }
            }
        }
        self.begin_reads(fx);
    }

    pub(super) fn ping(&self, fx: &mut Effects<Self>) {
        let round = self.leading().reads.round;
        for (node, learner) in self.leading().learners.iter() {
            if learner.state != super::learner::LearnerState::Connected {
                fx.send(node, Message::Ping { round }, None);
            }
        }
    }

    pub(super) fn on_pong(&mut self, from: NodeId, round: u64, fx: &mut Effects<Self>) {
        // A learner cannot echo a round that has not begun.
        if round > self.leading().reads.round {
            return self.record_violation(Law::Integrity);
        }
        let learner = self.learner_mut(from);
        learner.round = round.max(learner.round);
        if self.serves_as_leader() {
            self.finish_reads(fx);
        }
    }

    /// Handles the leader's answer to a `sync`. The commits that the read needs have already arrived.
    pub(super) fn on_synced(&mut self, number: u64, index: Index, fx: &mut Effects<Self>) {
        let commit = self.commit;
        let following = self.following_mut();
        match following.syncs.pop_front() {
            // The connection is FIFO, so the leader's replies must arrive in request order. Each reply must also arrive
            // after the commit message for its read index.
            Some((asked, request)) if asked == number && index <= commit => {
                fx.push(Effect::ReadAt { request, index });
            }
            _ => self.record_violation(Law::Integrity),
        }
    }
}
