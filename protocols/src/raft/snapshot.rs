//! Log compaction and the transfer of snapshots (§7, Fig. 13).
//!
//! A leader reads one part at a time from its host and sends it. The follower reports its first missing byte, and the
//! leader continues from there. This one rule handles a lost part, a lost or duplicate answer, a restarted follower,
//! and a host that has only a newer snapshot.

use std::sync::Arc;

use contract::{Effect, Effects, Epoch, Index, Mark, Membership, NodeId, SnapshotChunk, Token};

use super::message::Message;
use super::progress::{ReplicationMode, SnapshotTransfer};
use super::record::{Record, Start};
use super::{Raft, RoleState, bugs};

/// Heartbeats without progress before a part is resent.
const IDLE_HEARTBEATS: u8 = 2;

/// A snapshot that is being received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IncomingSnapshot {
    /// The sender's term. Another leader may encode the same state differently.
    term: Epoch,
    pub(super) snapshot: Mark,
    membership: Arc<Membership>,
    /// The first byte that is not staged.
    next: u64,
    stage: InstallStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum InstallStage {
    Receiving,
    /// All parts are staged. The membership is being written first, because the state is useless without it.
    WritingMembership(Token),
    /// The service's state is being replaced.
    Installing(Token),
}

impl IncomingSnapshot {
    pub(super) fn is_installing(&self) -> bool {
        self.stage != InstallStage::Receiving
    }

    pub(super) fn ack(&self, term: Epoch, round: u64) -> Message {
        Message::SnapshotAck { term, snapshot: self.snapshot, offset: self.next, round }
    }
}

/// The leader's side.
impl Raft {
    pub(super) fn begin_snapshot(&mut self, slot: usize, fx: &mut Effects<Self>) {
        let RoleState::Leader(leading) = &mut self.role else {
            panic!("begin_snapshot called on a non-leader")
        };
        let peer = &mut leading.peers[slot];
        assert!(
            peer.next <= self.log.start().index,
            "a snapshot was started although the follower's next entry is in the log"
        );
        peer.begin_snapshot();
        fx.push(Effect::ReadChunk { to: peer.peer, snapshot: None, offset: 0 });
    }

    /// At each heartbeat, starts the transfers that compaction made necessary and resends stalled parts. Skips inactive
    /// followers.
    pub(super) fn tick_snapshots(&mut self, fx: &mut Effects<Self>) {
        for slot in 0..self.leading().peers.len() {
            let start = self.log.start().index;
            let RoleState::Leader(leading) = &mut self.role else { return };
            let peer = &mut leading.peers[slot];
            match &mut peer.mode {
                // Reading a snapshot is costly, so skip a follower that may be down.
                _ if !peer.active => {}
                ReplicationMode::Snapshot(transfer) => {
                    // The latest chunk is unacknowledged. The chunk or its acknowledgement may be lost, or merely slow,
                    // so wait a few heartbeats before resending.
                    transfer.idle_heartbeats += 1;
                    if transfer.idle_heartbeats >= IDLE_HEARTBEATS {
                        transfer.idle_heartbeats = 0;
                        transfer.offset = transfer.setback.take().unwrap_or(transfer.offset);
                        let (snapshot, offset) = (transfer.snapshot, transfer.offset);
                        fx.push(Effect::ReadChunk { to: peer.peer, snapshot, offset });
                    }
                }
                ReplicationMode::Probe { .. } | ReplicationMode::Replicate(_) if peer.next <= start => {
                    self.catch_up_from_log_start(slot, fx)
                }
                ReplicationMode::Probe { .. } | ReplicationMode::Replicate(_) => {}
            }
        }
    }

    pub(super) fn send_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        let (term, start) = (self.term, self.log.start().index);
        // While the host read the chunk, this replica may have stepped down, or the follower may have been removed or
        // caught up.
        let RoleState::Leader(leading) = &mut self.role else { return };
        let Some(slot) = leading.slot_of(to) else { return };
        let peer = &mut leading.peers[slot];
        let ReplicationMode::Snapshot(transfer) = &mut peer.mode else { return };
        let is_too_old = |start: &Index| chunk.snapshot.index < *start && *start <= self.applied;
        if chunk.snapshot.index < start || peer.lacks.as_ref().is_some_and(is_too_old) {
            // This log, or that of a former witness, starts beyond the snapshot. The follower could not catch up from
            // it, so start again with a newer one.
            *transfer = SnapshotTransfer::new(None);
            return fx.push(Effect::ReadChunk { to, snapshot: None, offset: 0 });
        }
        // The host may have replaced its snapshot. The first part of a newer one restarts the transfer.
        let newer = chunk.offset == 0 && transfer.snapshot.is_none_or(|held| held < chunk.snapshot);
        if newer {
            *transfer = SnapshotTransfer::new(Some(chunk.snapshot));
        }
        // Drop the chunk unless it belongs to the current snapshot and starts at the offset that the follower needs
        // next.
        if transfer.snapshot != Some(chunk.snapshot) || transfer.offset != chunk.offset {
            return;
        }
        assert!(chunk.snapshot.index <= self.commit, "the snapshot is past the commit index");
        if chunk.last {
            transfer.end = Some(chunk.offset + chunk.data.len() as u64);
        }
        transfer.idle_heartbeats = 0;
        // The snapshot data does not include the membership. So each message carries the membership that applied at the
        // snapshot's last entry (§7).
        let membership = Arc::clone(self.log.membership_at(chunk.snapshot.index));
        let round = leading.reads.round;
        fx.send(to, Message::InstallSnapshot { term, chunk, membership, round }, None);
    }

    pub(super) fn on_snapshot_ack(
        &mut self,
        from: NodeId,
        snapshot: Mark,
        offset: u64,
        round: u64,
        fx: &mut Effects<Self>,
    ) {
        let bugs = self.cluster.bugs;
        let Some((slot, leading)) = self.heard_from(from, round) else { return };
        if let ReplicationMode::Snapshot(transfer) = &mut leading.peers[slot].mode
            && transfer.snapshot == Some(snapshot)
        {
            // Only progress triggers a part. If late or repeated acknowledgements did, a link that duplicates would
            // multiply the parts without bound. So a lower offset counts only once the transfer has stalled.
            if offset < transfer.offset && !bugs::ignores_lower_offset(bugs) {
                transfer.setback = Some(offset);
            } else if offset > transfer.offset {
                (transfer.offset, transfer.setback, transfer.idle_heartbeats) = (offset, None, 0);
                // After the last part, wait for the `AppendAck` that follows the installation.
                if transfer.end != Some(offset) {
                    fx.push(Effect::ReadChunk { to: from, snapshot: Some(snapshot), offset });
                }
            }
        }
        // A reply to a snapshot chunk also confirms this leader, so it counts towards the quorum for reads and leases.
        self.confirm_rounds(fx);
    }
}

/// The follower's side.
impl Raft {
    pub(super) fn on_chunk_received(
        &mut self,
        from: NodeId,
        chunk: SnapshotChunk,
        membership: Arc<Membership>,
        round: u64,
        fx: &mut Effects<Self>,
    ) {
        let term = self.term;
        if let Some(incoming) = self.incoming.as_ref().filter(|incoming| incoming.is_installing()) {
            // A snapshot is being installed, so accept no new chunks until that finishes.
            return fx.send(from, incoming.ack(term, round), None);
        }
        let is_outdated =
            chunk.snapshot.index <= self.handed || chunk.snapshot.index < self.log.start().index;
        if is_outdated && !bugs::installs_old_snapshot(self) {
            // The snapshot is already applied, or ends before this log starts. Acknowledge the commit index instead:
            // committed entries always match the leader's log (§5.4.3).
            return self.acknowledge(from, self.commit, round, fx);
        }
        let held = self.incoming.as_ref().filter(|incoming| incoming.term == term);
        if held.is_some_and(|incoming| incoming.snapshot > chunk.snapshot) {
            // This is a delayed part of an older snapshot, which the leader has abandoned.
            return;
        }
        let snapshot = chunk.snapshot;
        let fresh = IncomingSnapshot { term, snapshot, membership, next: 0, stage: InstallStage::Receiving };
        // Resume a partial transfer only if both the snapshot and the leader's term are the same. Another leader may
        // encode the same snapshot as different bytes.
        let known = self.incoming.take().filter(|held| (held.term, held.snapshot) == (term, snapshot));
        let mut incoming = known.unwrap_or(fresh);
        // Accept chunks only in order. The reply to an out-of-order chunk tells the leader which offset to resend from.
        if chunk.offset == incoming.next {
            incoming.next += chunk.data.len() as u64;
            let last = chunk.last;
            fx.push(Effect::Stage(chunk));
            if last {
                // Persist the snapshot's membership before installing the snapshot. Otherwise a crash could leave the
                // new state with an outdated membership.
                let membership = Membership::clone(&incoming.membership);
                incoming.stage = InstallStage::WritingMembership(
                    self.write(vec![Record::Installing { mark: snapshot, membership }], fx),
                );
            }
        }
        fx.send(from, incoming.ack(term, round), None);
        self.incoming = Some(incoming);
    }

    pub(super) fn is_installing(&self) -> bool {
        self.incoming.as_ref().is_some_and(IncomingSnapshot::is_installing)
    }

    /// Whether `token` belongs to the installation in progress.
    pub(super) fn installs(&self, token: Token) -> bool {
        self.incoming.as_ref().is_some_and(|incoming| incoming.stage == InstallStage::Installing(token))
    }

    /// Starts the installation if the durable write `token` held the snapshot's membership.
    pub(super) fn install_if_ready(&mut self, token: Token, fx: &mut Effects<Self>) {
        if let Some(incoming) =
            self.incoming.as_mut().filter(|incoming| incoming.stage == InstallStage::WritingMembership(token))
        {
            let install = fx.token();
            incoming.stage = InstallStage::Installing(install);
            fx.push(Effect::Install { token: install, snapshot: incoming.snapshot });
        }
    }

    /// Updates the log once the snapshot has durably replaced the service's state.
    pub(super) fn on_installed(&mut self, fx: &mut Effects<Self>) {
        tracing::info!(target: "raft", "has installed a snapshot");
        let IncomingSnapshot { snapshot: mark, membership, .. } =
            self.incoming.take().expect("on_installed called without an incoming snapshot");
        assert!(!self.is_leader(), "a leader must not install a snapshot");
        assert!(mark.index > self.handed, "an installed snapshot must be newer than the service's state");
        assert!(mark.epoch <= self.term, "the snapshot's term exceeds the current term");
        bugs::adopt_snapshot_term(self, mark);
        (self.handed, self.applied, self.durable) = (mark.index, mark.index, mark);
        // Every entry in a snapshot is committed. The commit index may already be higher on a former witness, which
        // committed entries without applying them.
        self.commit = self.commit.max(mark.index);
        let token = self.move_log_to(mark, membership, fx);
        // A former witness may have committed entries after the snapshot. The service can apply them now.
        self.apply_committed(fx);
        if let Some(leader) = self.leader() {
            // This acknowledgement is not a reply to a heartbeat. It carries round 0, so that the leader does not count
            // it towards confirming a read.
            let message = Message::AppendAck { term: self.term, matched: mark.index, round: 0, lacks: None };
            // Send the acknowledgement only once the record of the log's new start is durable.
            fx.send(leader, message, Some(token));
        }
    }

    /// Starts the log after `mark`. A suffix that follows that entry is kept (Fig. 13, rule 6).
    pub(super) fn move_log_to(
        &mut self,
        mark: Mark,
        membership: Arc<Membership>,
        fx: &mut Effects<Self>,
    ) -> Token {
        let keeps = self.log.holds(mark);
        match keeps {
            true if mark == self.log.start() => {}
            true => self.log.compact(mark),
            // The log conflicts with the snapshot or ends before it, so discard the whole log (Fig. 13).
            false => self.log.reset(mark, membership),
        }
        self.persist_log_start(if keeps { Record::Compacted } else { Record::Reset }, fx)
    }

    /// Writes the log's new start and purges earlier records. The hard state is written first, so a torn write cannot
    /// keep the start and lose the hard state.
    pub(super) fn persist_log_start(&mut self, record: fn(Start) -> Record, fx: &mut Effects<Self>) -> Token {
        let mark = self.log.start();
        let membership = Membership::clone(self.log.membership_at(mark.index));
        let served = self.durable.index >= mark.index;
        let start = Start { mark, membership, served };
        self.save(fx);
        // Write the term and vote again, because the purge below may remove the only record that holds them.
        let mut records = vec![Record::State { term: self.term, vote: self.vote }, record(start)];
        bugs::drop_hard_state(self, &mut records);
        let token = fx.persist(records);
        if !served {
            // A witness has no state that holds the dropped entries. So its acknowledgements must wait for this write.
            self.saving = Some(token);
        }
        // Purge only after the record of the log's new start has been written, so that recovery always finds that
        // record.
        fx.push(Effect::Purge { below: mark.index.next() });
        token
    }

    /// Drops the entries up to `mark`, except a margin that spares lagging followers a snapshot.
    pub(super) fn compact(&mut self, mark: Mark, fx: &mut Effects<Self>) {
        let options = &self.cluster.options;
        let held = mark.index.0.saturating_sub(self.log.start().index.0);
        // Each compaction costs a journal write, so wait until enough entries have accumulated.
        if held <= options.snapshot_entries || bugs::never_compacts(self) {
            return;
        }
        assert!(self.log.holds(mark), "the compaction point must be in the log");
        let mark = self.log.mark_at(Index(mark.index.0 - options.keep_entries));
        self.log.compact(mark);
        self.persist_log_start(Record::Compacted, fx);
    }

    /// Drops all durably applied entries, at an operator's request.
    pub(super) fn compact_now(&mut self, fx: &mut Effects<Self>) {
        if self.durable.index > self.log.start().index && !self.is_installing() {
            self.log.compact(self.durable);
            self.persist_log_start(Record::Compacted, fx);
        }
    }
}
