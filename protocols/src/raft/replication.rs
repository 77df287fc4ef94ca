//! Log replication (§5.3) and commitment (§5.4.2).

use std::sync::Arc;

use contract::{Bugs, Effects, Entry, Index, Mark, NodeId, Payload, WireSize};

use super::message::Message;
use super::quorum::agreed;
use super::record::Record;
use super::{Law, Leading, Raft, Standing, bugs};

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
        assert!(self.is_leader(), "only leaders append of their own accord");
        let mark = Mark { epoch: self.term, index: self.log.last().index.next() };
        let entry = Entry { mark, payload };
        let token = self.write(vec![Record::Entry(entry.clone())], fx);
        self.leading_mut().uncommitted_bytes += entry.wire_size() as u64;
        let before =
            matches!(entry.payload, Payload::Membership(_)).then(|| Arc::clone(self.log.membership()));
        self.log.append(entry, token);
        if let Some(before) = before {
            self.regroup(&before);
        }
        self.replicate(fx);
        mark
    }

    /// Sends every follower what its window admits.
    fn replicate(&mut self, fx: &mut Effects<Self>) {
        for slot in 0..self.leading().peers.len() {
            self.replicate_to(slot, fx);
        }
    }

    fn replicate_to(&mut self, slot: usize, fx: &mut Effects<Self>) {
        let start = self.log.start().index;
        let Self { cluster, term, log, commit, standing: Standing::Leader(leading), .. } = self else {
            panic!("only leaders replicate");
        };
        let (options, round) = (&cluster.options, leading.reads.round);
        if bugs::skips_follower(cluster.bugs, slot, leading.peers.len()) {
            return;
        }
        let peer = &mut leading.peers[slot];
        if peer.next <= start {
            if peer.may_send(log.last().index, options) {
                self.bring_forward(slot, fx);
            }
            return;
        }
        while peer.may_send(log.last().index, options) {
            let prev = log.mark_at(peer.next.prev());
            let (entries, bytes) = log.batch(peer.next, options.max_append_entries, options.max_append_bytes);
            peer.sent(entries.last().map_or(prev, |entry| entry.mark).index, bytes);
            let message = Message::Append { term: *term, prev, entries, commit: *commit, round };
            send_append(peer.peer, message, cluster.bugs, fx);
        }
    }

    /// Catches up a follower whose next entry was compacted.
    pub(super) fn bring_forward(&mut self, slot: usize, fx: &mut Effects<Self>) {
        if bugs::sends_empty_append(self, slot, fx) {
            return;
        }
        if self.log.membership().is_witness(self.leading().peers[slot].peer) {
            self.let_skip(slot, fx);
        } else if !self.lacks_state() {
            self.begin_snapshot(slot, fx);
        }
    }

    /// Sends heartbeats. Each follows the last entry sent, so a rejection reveals a lost append.
    pub(super) fn broadcast_heartbeat(&mut self, fx: &mut Effects<Self>) {
        let Self { cluster, term, log, commit, standing: Standing::Leader(leading), .. } = self else {
            panic!("only leaders send heartbeats");
        };
        let (start, round) = (log.start(), leading.reads.round);
        for peer in &leading.peers {
            let prev = if peer.next <= start.index { start } else { log.mark_at(peer.next.prev()) };
            let message = Message::Append { term: *term, prev, entries: Vec::new(), commit: *commit, round };
            send_append(peer.peer, message, cluster.bugs, fx);
        }
    }

    pub(super) fn on_heartbeat_timer(&mut self, fx: &mut Effects<Self>) {
        if !self.is_leader() {
            return;
        }
        self.arm_heartbeat_timer(fx);
        self.begin_lease_round(fx);
        self.nudge_snapshots(fx);
        self.broadcast_heartbeat(fx);
        self.trim_witnesses(fx);
        // Of a group of one nobody answers.
        self.confirm_rounds(fx);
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
        if matched > last {
            return self.breaks(Law::LeaderAppendOnly);
        }
        leading.peers[slot].lacks = lacks;
        if leading.peers[slot].acknowledged(matched, start, bugs) {
            self.advance_commit(fx);
        }
        self.confirm_rounds(fx);
        self.hand_over_to(from, fx);
        self.send_state_to(from, fx);
        self.go_on_with(from, fx);
    }

    /// Continues replication to a follower, unless its answer has led to its removal.
    pub(super) fn go_on_with(&mut self, follower: NodeId, fx: &mut Effects<Self>) {
        let Standing::Leader(leading) = &self.standing else { return };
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
        let agreement = self.log.agreement(hint).map(|mark| mark.index);
        if bugs::probes_instead_of_snapshot(self, from, agreement, round, fx) {
            return;
        }
        // If the logs can match only at compacted entries, move `next` back to the log's start. That triggers a snapshot.
        let agreement = agreement.unwrap_or(Index(self.log.start().index.0.saturating_sub(1)));
        let Some((slot, leading)) = self.heard_from(from, round) else { return };
        leading.peers[slot].rejected(rejected, agreement);
        self.confirm_rounds(fx);
        self.go_on_with(from, fx);
    }

    /// Notes that a follower answered in the current term. Returns `None` if the answer must be ignored.
    pub(super) fn heard_from(&mut self, from: NodeId, round: u64) -> Option<(usize, &mut Leading)> {
        // A leader that stepped down in doubt still gets answers.
        let Standing::Leader(leading) = &mut self.standing else { return None };
        if round > leading.reads.round {
            self.broken.get_or_insert(Law::LeaderAppendOnly);
            return None;
        }
        // Who was removed may still answer.
        let slot = leading.slot_of(from)?;
        leading.peers[slot].heard(round);
        Some((slot, leading))
    }

    /// Commits what a quorum holds durably: only entries of the own term are committed by counting
    /// (§5.4.2, Fig. 8); those before them follow by log matching.
    pub(super) fn advance_commit(&mut self, fx: &mut Effects<Self>) {
        let (leading, me) = (self.leading(), self.cluster.me);
        let held = |voter| if voter == me { self.log.durable() } else { leading.peer(voter).matched };
        let reached = agreed(self.log.membership(), held);
        let reached = bugs::quorum_index(self, reached, held);
        let own = self.log.epoch_at(reached) == Some(self.term);
        if reached > self.commit && (own || bugs::commits_old_terms(self)) {
            self.commit_to(reached, fx);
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
            // The log is about to begin elsewhere; the leader hears that the follower is alive.
            let message = incoming.ack(self.term, round);
            return fx.send(from, message, None);
        }
        let term = self.term;
        if self.contradicts_commit(prev, &entries) {
            return self.breaks(Law::LeaderCompleteness);
        }
        // What is committed here is in every later leader's log (§5.4.3): behind it, `prev` tells
        // nothing new, and may have left the log already.
        if prev.index > self.commit && !self.log.holds(prev) {
            let hint = self.log.agreement(prev).unwrap_or(self.log.start());
            let hint = hint.max(self.log.mark_at(self.commit));
            let message = Message::AppendReject { term, rejected: prev.index, hint, round };
            return fx.send(from, message, None);
        }
        let reached = entries.last().map_or(prev, |entry| entry.mark).index.max(self.commit);
        self.store(prev, entries, fx);
        bugs::truncate_after_append(self, reached, fx);
        if commit.min(reached) > self.commit {
            self.commit_to(commit.min(reached), fx);
        }
        // Not up to its own last entry: what stands behind this append may be another leader's.
        let matched = bugs::acked_index(self, reached);
        self.acknowledge(from, matched, round, fx);
    }

    /// Whether an append contradicts what is committed here.
    fn contradicts_commit(&self, prev: Mark, entries: &[Entry]) -> bool {
        let differs = |mark: Mark| self.log.epoch_at(mark.index).is_some_and(|epoch| epoch != mark.epoch);
        let mut committed =
            entries.iter().map(|entry| entry.mark).take_while(|mark| mark.index <= self.commit);
        prev.index <= self.commit && (differs(prev) || committed.any(differs))
    }

    /// Stores the missing entries. Only a conflict truncates the log, because later appends may have overtaken this
    /// one.
    fn store(&mut self, prev: Mark, mut entries: Vec<Entry>, fx: &mut Effects<Self>) {
        let lacks = |entry: &Entry| entry.mark.index > self.commit && !self.log.holds(entry.mark);
        let Some(first) = entries.iter().position(lacks) else { return };
        assert_eq!(entries[0].mark.index, prev.index.next(), "an append has no holes");
        entries.drain(..first);
        let before = entries[0].mark.index.prev();
        assert!(before >= self.commit, "what is committed is never replaced");
        if before < self.log.last().index {
            self.log.truncate(before);
        }
        let token = self.write(entries.iter().cloned().map(Record::Entry).collect(), fx);
        for entry in entries {
            assert!(entry.mark.epoch <= self.term, "no entry is of a term that has not begun");
            self.log.append(entry, token);
        }
    }

    /// Acknowledges the log up to `matched`, once that and the term are durable.
    pub(super) fn acknowledge(&mut self, to: NodeId, matched: Index, round: u64, fx: &mut Effects<Self>) {
        assert!(matched <= self.log.last().index, "only what is held is acknowledged");
        self.save(fx);
        let after = self.log.write_of(matched).max(self.saving);
        let after = bugs::ack_waits_for(self, after);
        let lacks = self.lacks_state().then_some(self.log.start().index);
        fx.send(to, Message::AppendAck { term: self.term, matched, round, lacks }, after);
    }
}

impl Raft {
    /// Commits entries and hands them to the service.
    pub(super) fn commit_to(&mut self, index: Index, fx: &mut Effects<Self>) {
        assert!(index > self.commit, "a commit index never falls");
        assert!(index <= self.log.last().index, "only entries that exist are committed");
        let installing = bugs::installing(self, self.is_installing());
        assert!(!installing, "the service's state is being replaced");
        if let Standing::Leader(leading) = &mut self.standing {
            leading.uncommitted_bytes -= self.log.bytes_between(self.commit, index);
        }
        self.commit = index;
        self.serve(fx);
    }
}
