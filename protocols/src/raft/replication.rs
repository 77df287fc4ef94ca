//! Log replication (§5.3) and commitment (§5.4.2).

use std::sync::Arc;

use contract::{Bugs, Effects, Entry, Index, Mark, NodeId, Payload, WireSize};

use super::message::Message;
use super::record::Record;
use super::{Law, LeaderState, Raft, RoleState, bugs};
use crate::quorum::quorum_value;

/// Sends an append without waiting for the leader's own write (dissertation §10.2.1).
#[inline]
fn send_append(to: NodeId, append: Message, bugs: Bugs, fx: &mut Effects<Raft>) {
    bugs::send_duplicate(bugs, to, &append, fx);
    fx.send(to, append, None);
}

/// The leader's side.
impl Raft {
    /// Appends an entry to the leader's log and replicates it. Like a follower, the leader counts towards the quorum
    /// once its write is durable.
    pub(super) fn append_own(&mut self, payload: Payload, fx: &mut Effects<Self>) -> Mark {
        assert!(self.is_leader(), "only a leader may create log entries");
        let mark = Mark { epoch: self.term, index: self.log.last().index.next() };
        let entry = Entry { mark, payload };
        let token = self.write(vec![Record::Entry(entry.clone())], fx);
        self.leading_mut().uncommitted_bytes += entry.wire_size() as u64;
        let before =
            matches!(entry.payload, Payload::Membership(_)).then(|| Arc::clone(self.log.membership()));
        self.log.append(entry, token);
        if let Some(before) = before {
            // A membership takes effect when it is appended, not when it commits (§6).
            self.update_peers(&before);
        }
        self.assert_peers_match_membership();
        self.replicate(fx);
        mark
    }

    /// Sends each follower as many entries as its window allows.
    fn replicate(&mut self, fx: &mut Effects<Self>) {
        for slot in 0..self.leading().peers.len() {
            self.replicate_to(slot, fx);
        }
    }

    fn replicate_to(&mut self, slot: usize, fx: &mut Effects<Self>) {
        let start = self.log.start().index;
        let Self { cluster, term, log, commit, role: RoleState::Leader(leading), .. } = self else {
            panic!("replicate_to called on a non-leader");
        };
        let (options, round) = (&cluster.options, leading.reads.round);
        if bugs::skips_follower(cluster.bugs, slot, leading.peers.len()) {
            return;
        }
        let peer = &mut leading.peers[slot];
        // The follower's next entry has been compacted, so appends cannot catch it up (§7).
        if peer.next <= start {
            if peer.may_send(log.last().index, options) {
                self.catch_up_from_log_start(slot, fx);
            }
            return;
        }
        while peer.may_send(log.last().index, options) {
            // The follower accepts the entries only if it holds `prev`: the consistency check of §5.3.
            let prev = log.mark_at(peer.next.prev());
            let (entries, bytes) = log.batch(peer.next, options.max_append_entries, options.max_append_bytes);
            peer.sent(entries.last().map_or(prev, |entry| entry.mark).index, bytes);
            let message = Message::Append { term: *term, prev, entries, commit: *commit, round };
            send_append(peer.peer, message, cluster.bugs, fx);
        }
    }

    /// Catches up a follower whose next entry was compacted.
    pub(super) fn catch_up_from_log_start(&mut self, slot: usize, fx: &mut Effects<Self>) {
        if bugs::sends_empty_append(self, slot, fx) {
            return;
        }
        if self.log.membership().is_witness(self.leading().peers[slot].peer) && self.lets_witness_skip() {
            self.send_skip_to(slot, fx);
        } else if !self.lacks_state() {
            // Send a snapshot only if this leader has the service state itself. A witness or former witness may lack
            // it.
            self.begin_snapshot(slot, fx);
        }
    }

    /// Sends heartbeats. Each follows the last entry sent, so a rejection reveals a lost append.
    pub(super) fn broadcast_heartbeat(&mut self, fx: &mut Effects<Self>) {
        let Self { cluster, term, log, commit, role: RoleState::Leader(leading), .. } = self else {
            panic!("broadcast_heartbeat called on a non-leader");
        };
        let (start, round) = (log.start(), leading.reads.round);
        for peer in &leading.peers {
            // The terms of compacted entries are unknown, so `prev` cannot precede the log's start.
            let prev = if peer.next <= start.index { start } else { log.mark_at(peer.next.prev()) };
            let message = Message::Append { term: *term, prev, entries: Vec::new(), commit: *commit, round };
            send_append(peer.peer, message, cluster.bugs, fx);
        }
    }

    pub(super) fn on_heartbeat_timer(&mut self, fx: &mut Effects<Self>) {
        if !self.is_leader() {
            return;
        }
        self.assert_peers_match_membership();
        self.arm_heartbeat_timer(fx);
        // Start the lease timer before sending the heartbeats. The lease then expires before any follower becomes free
        // to vote for another candidate.
        self.begin_lease_round(fx);
        self.tick_snapshots(fx);
        self.broadcast_heartbeat(fx);
        self.trim_witnesses(fx);
        // A single-node group gets no acks, so confirm reads and leases here.
        self.confirm_rounds(fx);
        // Retry a membership change that was waiting for a voter to receive the service state.
        self.advance_change(fx);
    }

    pub(super) fn on_ack(
        &mut self,
        from: NodeId,
        matched: Index,
        round: u64,
        lacks: Option<Index>,
        fx: &mut Effects<Self>,
    ) {
        let (last, start, bugs) = (self.log.last().index, self.log.start().index, self.cluster.bugs);
        let Some((slot, leading)) = self.heard_from(from, round) else { return };
        // A leader never shortens its log, so no correct follower acknowledges past its end.
        if matched > last {
            return self.report_violation(Law::LeaderAppendOnly);
        }
        leading.peers[slot].lacks = lacks;
        // Only a higher match index can move the commit index.
        if leading.peers[slot].acknowledged(matched, start, bugs) {
            self.advance_commit(fx);
        }
        // Even a stale acknowledgement may complete a quorum for a read round.
        self.confirm_rounds(fx);
        // This acknowledgement may show that a successor has caught up.
        self.hand_over_to(from, fx);
        self.send_state_to(from, fx);
        // The acknowledgement may have freed room in the follower's window.
        self.continue_replication(from, fx);
    }

    /// Continues replication to a follower, unless its answer has led to its removal.
    pub(super) fn continue_replication(&mut self, follower: NodeId, fx: &mut Effects<Self>) {
        let RoleState::Leader(leading) = &self.role else { return };
        if let Some(slot) = leading.slot_of(follower) {
            self.replicate_to(slot, fx);
        }
    }

    pub(super) fn on_reject(
        &mut self,
        from: NodeId,
        rejected: Index,
        hint: Mark,
        round: u64,
        fx: &mut Effects<Self>,
    ) {
        let match_point = self.log.match_point(hint).map(|mark| mark.index);
        if bugs::probes_instead_of_snapshot(self, from, match_point, round, fx) {
            return;
        }
        // There is no match point if the two logs can agree only on entries that this leader has compacted.
        // In that case, move `next` back to the log's start, so that the follower gets a snapshot.
        let match_point = match_point.unwrap_or(Index(self.log.start().index.0.saturating_sub(1)));
        let Some((slot, leading)) = self.heard_from(from, round) else { return };
        leading.peers[slot].rejected(rejected, match_point);
        // A rejection also shows that the follower accepts this leader's term, so it counts for reads and leases.
        self.confirm_rounds(fx);
        self.continue_replication(from, fx);
    }

    /// Notes that a follower answered in the current term. Returns `None` if the answer must be ignored.
    pub(super) fn heard_from(&mut self, from: NodeId, round: u64) -> Option<(usize, &mut LeaderState)> {
        // This replica may have stepped down within the same term after a failed quorum check. Ignore replies that
        // still arrive.
        let RoleState::Leader(leading) = &mut self.role else { return None };
        // The reply names a heartbeat round that this leader never sent, so another leader must exist in the same term.
        if round > leading.reads.round {
            self.broken.get_or_insert(Law::LeaderAppendOnly);
            return None;
        }
        // A removed member may still answer. Ignore it.
        let slot = leading.slot_of(from)?;
        leading.peers[slot].heard(bugs::round_of_answer(self.cluster.bugs, round, leading.reads.round));
        Some((slot, leading))
    }

    /// Commits the entries that a quorum holds durably (§5.3).
    pub(super) fn advance_commit(&mut self, fx: &mut Effects<Self>) {
        let (leading, me) = (self.leading(), self.cluster.me);
        // The acks after a quorum's have nothing left to commit.
        if self.commit == self.log.last().index {
            return;
        }
        // The leader counts only its durable entries, because it writes in parallel with its followers.
        let own = bugs::own_match_index(self, self.log.durable());
        let held = |voter| if voter == me { own } else { leading.peer(voter).matched };
        let membership = self.log.membership();
        // Most acks leave too few replicas past the commit index to move it.
        let may_move = leading.may_have_quorum(membership, |peer| peer.matched > self.commit);
        let reached = if may_move { quorum_value(membership, held) } else { self.commit };
        let reached = bugs::quorum_index(self, reached, held);
        // Commit by counting replicas only if the entry is from the current term. An older entry can still be
        // overwritten even when a quorum holds it (§5.4.2, Fig. 8), so it commits only along with a later entry.
        let is_of_term = self.log.epoch_at(reached) == Some(self.term);
        if reached > self.commit && (is_of_term || bugs::commits_old_terms(self)) {
            self.commit_to(reached, fx);
            // Membership changes and reads may have been waiting for this commit.
            self.advance_change(fx);
            self.begin_reads(fx);
        }
    }
}

/// The follower's side.
impl Raft {
    pub(super) fn on_append(
        &mut self,
        from: NodeId,
        prev: Mark,
        entries: Vec<Entry>,
        commit: Index,
        round: u64,
        fx: &mut Effects<Self>,
    ) {
        let installing = bugs::installing(self, self.is_installing());
        if installing && let Some(incoming) = &self.incoming {
            // The snapshot is about to replace the log, so drop the append. Still answer, to show that this follower is
            // alive.
            let message = incoming.ack(self.term, round);
            return fx.send(from, message, None);
        }
        let term = self.term;
        // The leader must hold every committed entry (§5.4.3). An append that conflicts with a committed entry is a
        // safety violation.
        if self.contradicts_commit(prev, &entries) {
            return self.report_violation(Law::LeaderCompleteness);
        }
        // Reject the append unless this log holds `prev` (§5.3). A committed `prev` needs no check, because committed
        // entries always match the leader's log (§5.4.3). It may also have been compacted here.
        if prev.index > self.commit && !self.log.holds(prev) {
            // The hint lets the leader skip whole terms instead of one entry per round trip.
            let hint = self.log.match_point(prev).unwrap_or(self.log.start());
            // The logs match at least up to the commit index.
            let hint = hint.max(self.log.mark_at(self.commit));
            let message = Message::AppendReject { term, rejected: prev.index, hint, round };
            return fx.send(from, message, None);
        }
        // This log matches the leader's up to the end of the append or the local commit index, whichever is higher.
        let reached = entries.last().map_or(prev, |entry| entry.mark).index.max(self.commit);
        let is_heartbeat = entries.is_empty();
        self.store(prev, entries, fx);
        bugs::truncate_after_append(self, reached, fx);
        // Commit only entries that are known to match the leader's (Fig. 2, AppendEntries rule 5).
        if commit.min(reached) > self.commit {
            self.commit_to(commit.min(reached), fx);
        }
        // Acknowledge only the matching prefix: later entries may come from another leader.
        let matched = bugs::acked_index(self, reached);
        if bugs::answers_at_once(self, is_heartbeat) {
            return fx.send(from, self.acknowledgement(matched, round), None);
        }
        self.acknowledge(from, matched, round, fx);
    }

    /// Whether an append conflicts with an entry that this replica has committed.
    fn contradicts_commit(&self, prev: Mark, entries: &[Entry]) -> bool {
        // Two entries with the same index and term are identical (§5.3), so comparing terms is enough.
        let differs = |mark: Mark| self.log.epoch_at(mark.index).is_some_and(|epoch| epoch != mark.epoch);
        let mut committed =
            entries.iter().map(|entry| entry.mark).take_while(|mark| mark.index <= self.commit);
        prev.index <= self.commit && (differs(prev) || committed.any(differs))
    }

    /// Stores the missing entries. Only a conflict truncates the log, because later appends may have overtaken this
    /// one.
    fn store(&mut self, prev: Mark, mut entries: Vec<Entry>, fx: &mut Effects<Self>) {
        // Treat committed entries as present without looking them up. They always match the leader's, and may have been
        // compacted here.
        let lacks = |entry: &Entry| {
            entry.mark.index > self.commit && !self.log.holds(entry.mark)
                || bugs::lacks_compacted(self, entry.mark.index)
        };
        // A duplicate or delayed append holds no new entry, and must leave the log unchanged.
        let Some(first) = entries.iter().position(lacks) else { return };
        assert_eq!(
            entries[0].mark.index,
            prev.index.next(),
            "an append's first entry must directly follow prev"
        );
        entries.drain(..first);
        let before = entries[0].mark.index.prev();
        assert!(before >= self.commit, "a committed entry must not be overwritten");
        // The first new entry conflicts with an existing one. Delete that entry and all that follow it (§5.3).
        if before < self.log.last().index {
            self.log.truncate(before, self.cluster.bugs);
        }
        let token = self.write(entries.iter().cloned().map(Record::Entry).collect(), fx);
        for entry in entries {
            assert!(entry.mark.epoch <= self.term, "an appended entry's term exceeds the current term");
            self.log.append(entry, token);
        }
    }

    /// Acknowledges the log up to `matched`, once that and the term are durable.
    pub(super) fn acknowledge(&mut self, to: NodeId, matched: Index, round: u64, fx: &mut Effects<Self>) {
        assert!(matched <= self.log.last().index, "cannot acknowledge past the end of the log");
        self.save(fx);
        // The leader may commit as soon as it gets this acknowledgement. So send it only once the entries and the term
        // are durable (Fig. 2).
        let after = self.log.write_of(matched).max(self.saving);
        let after = bugs::ack_waits_for(self, after);
        fx.send(to, self.acknowledgement(matched, round), after);
    }

    fn acknowledgement(&self, matched: Index, round: u64) -> Message {
        // A former witness has a log but lacks the service state. It reports its log's start index, so that the leader
        // sends a snapshot that covers at least that index.
        let lacks = self.lacks_state().then_some(self.log.start().index);
        Message::AppendAck { term: self.term, matched, round, lacks }
    }
}

impl Raft {
    /// Commits entries and hands them to the service.
    pub(super) fn commit_to(&mut self, index: Index, fx: &mut Effects<Self>) {
        assert!(index > self.commit, "the commit index must increase");
        assert!(index <= self.log.last().index, "cannot commit past the end of the log");
        let installing = bugs::installing(self, self.is_installing());
        assert!(!installing, "cannot commit while installing a snapshot");
        if let RoleState::Leader(leading) = &mut self.role {
            let bytes = self.log.bytes_between(self.commit, index);
            leading.uncommitted_bytes -=
                bugs::committed_bytes(self.cluster.bugs, bytes, index.0 - self.commit.0);
        }
        self.commit = index;
        self.apply_committed(fx);
    }
}
