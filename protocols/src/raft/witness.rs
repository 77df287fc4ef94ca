//! Witnesses: voters that keep a log but no service state.
//!
//! A witness completes a quorum for the cost of storing a log. It persists, acknowledges and votes like any voter, but
//! applies nothing. As a result:
//!
//! - **It leads only briefly.** It may have to lead, because it may hold the only surviving copy of a committed entry.
//!   It stands later than other voters and takes no requests. It brings a full voter up to date and appoints it.
//! - **It drops entries only when no replica can need them.** Other replicas drop applied entries and offer a snapshot
//!   instead. A witness has none, unless it was recently a full voter and its log still continues from that state. The
//!   leader reports the index that *all* full voters hold ([`Message::Trim`]). So a witness's log grows while a full
//!   voter is down.
//! - **It keeps an old state durably, or not at all.** Its log never starts within the entries that it applied only in
//!   memory. So a crash never turns a replica that has the state into one that lacks it.
//! - **It seldom needs a snapshot.** It skips missing entries that the leader has compacted ([`Message::SkipTo`]), if
//!   all full voters hold them. Otherwise it gets a snapshot, which it can pass on as the leader.
//! - **It lacks the state when it becomes a full voter.** Its log is intact, so it still votes and acknowledges. Each
//!   acknowledgement names the index that a snapshot must reach. Until it installs one, it does not count as keeping
//!   state.
//!
//! Witnesses can complete a quorum without holding the data. So the leader removes a voter that has a copy only if
//! enough up-to-date copies remain. At least half of the remaining voters must have one. If fewer than half store data
//! at all, each of those must be up to date.

use std::sync::Arc;

use contract::{Effect, Effects, Index, Mark, Membership, NodeId};

use super::message::Message;
use super::progress::ReplicationMode;
use super::{Raft, RoleState, bugs};

/// The voters that keep the service state.
pub(super) fn full_voters(membership: &Membership) -> impl Iterator<Item = NodeId> {
    membership.all().filter(|node| membership.votes(*node) && !membership.is_witness(*node))
}

/// Any replica.
impl Raft {
    pub(super) fn is_witness(&self) -> bool {
        self.log.membership().is_witness(self.cluster.me)
    }

    /// Whether there is a gap between the service's state and the log, as on a former witness.
    pub(super) fn lacks_state(&self) -> bool {
        self.handed < self.log.start().index
    }

    /// Whether this replica has no service state to serve clients from.
    pub(super) fn keeps_no_state(&self) -> bool {
        self.lacks_state() || self.is_witness()
    }

    /// Hands the committed entries to the service, in order.
    pub(super) fn apply_committed(&mut self, fx: &mut Effects<Self>) {
        let installing = bugs::installing(self, self.is_installing());
        let to = self.log.apply_limit(self.commit);
        // Apply nothing on a replica without service state, such as a witness. Also apply nothing while a snapshot is
        // about to replace the service state.
        if self.handed >= to || self.keeps_no_state() || installing {
            return;
        }
        fx.push(Effect::Commit(self.log.between(self.handed, to)));
        self.handed = to;
        // Drop a partly received snapshot once the applied entries reach its index. Installing it would roll the
        // service back.
        let outdated = self.incoming.as_ref().is_some_and(|incoming| incoming.snapshot.index <= to);
        if outdated && !bugs::keeps_outdated_snapshot(self) {
            self.incoming = None;
        }
    }
}

/// The leader's side.
impl Raft {
    /// The last index that every full voter has acknowledged.
    fn held_by_full_voters(&self) -> Index {
        let leading = self.leading();
        let held = |node: NodeId| match leading.slot_of(node) {
            Some(slot) => leading.peers[slot].matched,
            // The leader is the only member without a progress record.
            None => self.log.durable(),
        };
        full_voters(self.log.membership()).map(held).min().unwrap_or_default()
    }

    /// Whether a witness may skip the compacted entries. If a full voter lacks them, the witness may later have to
    /// supply them as a snapshot. A leader without state can offer nothing better.
    pub(super) fn lets_witness_skip(&self) -> bool {
        self.held_by_full_voters() >= self.log.start().index || self.lacks_state()
    }

    /// Lets a witness skip compacted entries.
    pub(super) fn send_skip_to(&mut self, slot: usize, fx: &mut Effects<Self>) {
        let (term, mark) = (self.term, self.log.start());
        let membership = Arc::clone(self.log.membership_at(mark.index));
        let RoleState::Leader(leading) = &mut self.role else {
            panic!("send_skip_to called on a non-leader")
        };
        let peer = &mut leading.peers[slot];
        // Send no appends until the witness answers.
        peer.mode = ReplicationMode::Probe { waiting: true };
        let round = leading.reads.round;
        fx.send(peer.peer, Message::SkipTo { term, mark, membership, round }, None);
    }

    /// Periodically tells witnesses which entries they may drop.
    pub(super) fn trim_witnesses(&mut self, fx: &mut Effects<Self>) {
        let membership = self.log.membership();
        if membership.witnesses.is_empty() {
            return;
        }
        let (term, every) = (self.term, self.cluster.options.snapshot_entries);
        // A witness may have no snapshot to send, so it must keep each entry until all full voters have it.
        let index = self.held_by_full_voters().min(self.applied);
        // Trim witness logs only once every `snapshot_entries` entries, which is how often other voters compact.
        if index.0 < self.leading().trimmed.0 + every {
            return;
        }
        for witness in membership.witnesses.iter().filter(|witness| **witness != self.cluster.me) {
            fx.send(*witness, Message::Trim { term, index }, None);
        }
        self.leading_mut().trimmed = index;
    }

    /// Sends a snapshot to a follower that has the log but lacks service state.
    pub(super) fn send_state_to(&mut self, follower: NodeId, fx: &mut Effects<Self>) {
        let offers = !self.lacks_state() && !self.log.membership().is_witness(follower);
        let RoleState::Leader(leading) = &mut self.role else { return };
        let Some(slot) = leading.slot_of(follower).filter(|_| offers) else { return };
        let peer = &mut leading.peers[slot];
        // A follower without service state needs a snapshot that covers everything before its log's start. Wait until
        // the leader has applied that far.
        let Some(state) = peer.lacks.filter(|state| *state <= self.applied) else { return };
        // Leave a running snapshot transfer alone, unless its snapshot ends before the follower's log starts.
        let under_way = match &peer.mode {
            ReplicationMode::Snapshot(transfer) => transfer.snapshot.is_none_or(|mark| mark.index >= state),
            ReplicationMode::Probe { .. } | ReplicationMode::Replicate(_) => false,
        };
        if !under_way {
            peer.begin_snapshot();
            fx.push(Effect::ReadChunk { to: follower, snapshot: None, offset: 0 });
        }
    }
}

/// The follower's side.
impl Raft {
    pub(super) fn on_skip_to(
        &mut self,
        from: NodeId,
        mark: Mark,
        membership: Arc<Membership>,
        round: u64,
        fx: &mut Effects<Self>,
    ) {
        // The log must not change during a snapshot installation.
        if self.is_installing() {
            return;
        }
        // A leader sends `SkipTo` only to witnesses. Obey it even if the membership entry that makes this node a
        // witness has not arrived yet.
        if mark.index > self.commit {
            // `mark` is the start of the leader's compacted log, so every entry up to it is committed.
            self.commit = mark.index;
            self.move_log_to(mark, membership, fx);
        }
        self.acknowledge(from, self.commit, round, fx);
    }

    /// Trims a witness's log, since all full voters hold it up to `index`.
    pub(super) fn on_trim(&mut self, index: Index, fx: &mut Effects<Self>) {
        // Trim only if the latest membership is committed. An uncommitted one could be rolled back, and this node might
        // then stop being a witness.
        let settled = self.log.membership_index() <= self.commit;
        // Entries after the local commit index may still differ from the leader's, so keep them.
        let index = index.min(self.commit);
        // A node that recently became a witness may have applied entries whose effects are not durable yet.
        // Keep those entries. The leader assumes that this node has their effects, so a restart must replay them.
        let start = Index(index.0.saturating_sub(self.cluster.options.keep_entries));
        let is_premature = self.durable.index < start && start <= self.handed;
        let is_free = self.is_witness() && settled && !self.is_installing();
        if is_free && !is_premature && index > self.log.start().index {
            self.compact(self.log.mark_at(index), fx);
        }
    }
}
