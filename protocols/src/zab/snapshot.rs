//! SNAP and compaction: the service's state replaces a compacted history.
//!
//! A leader reads one part at a time from its host and sends it. The learner reports its first missing byte. After the
//! last part it installs the state, and its history restarts at the snapshot's mark. The leader's later transactions
//! follow as a DIFF, and then NEWLEADER. A learner that reconnects to the *same* leader reports its staged bytes, and
//! the transfer resumes. Another leader may encode the state differently.
//!
//! A snapshot is the leader's applied state, so all of it is committed. Unlike ZooKeeper's it is not fuzzy: it holds
//! exactly the transactions up to its mark, and none is applied twice.

use contract::{Effect, Effects, Epoch, Index, Mark, Membership, NodeId, SnapshotChunk, Token};

use super::learner::{LearnerState, SnapshotTransfer};
use super::message::Message;
use super::record::Record;
use super::{Law, LearnerPhase, NextRole, RoleState, Zab};

/// A snapshot that is being received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IncomingSnapshot {
    /// The epoch of its sender.
    epoch: Epoch,
    snapshot: Mark,
    /// The membership as of the snapshot.
    membership: Membership,
    /// The first byte that is not staged.
    next: u64,
    progress: InstallPhase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum InstallPhase {
    Staging,
    /// All parts are staged. The snapshot's membership is written before the state is replaced.
    Recording(Token),
    Installing(Token),
}

/// The leader's side.
impl Zab {
    pub(super) fn begin_snapshot(
        &mut self,
        node: NodeId,
        staged: Option<(Mark, u64)>,
        fx: &mut Effects<Self>,
    ) {
        let snapshot = staged.map(|(mark, _)| mark);
        let offset = staged.map_or(0, |(_, offset)| offset);
        self.learner_mut(node).state =
            LearnerState::Receiving(SnapshotTransfer { snapshot, offset, complete: false });
        fx.push(Effect::ReadChunk { to: node, snapshot, offset });
    }

    pub(super) fn send_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        let start = self.log.start();
        // While the host read the chunk, this server may have stepped down, or the learner may have disconnected or
        // reconnected.
        let RoleState::Leading(leading) = &mut self.role else { return };
        let Some(learner) = leading.learners.get_mut(to) else { return };
        let LearnerState::Receiving(transfer) = &mut learner.state else { return };
        // A read for an earlier connection may have completed the transfer. The learner is then installing.
        if transfer.complete {
            return;
        }
        if chunk.snapshot.index < start.index {
            // The log has been compacted beyond this snapshot, so the learner could not catch up from it. Ask the host
            // for a newer snapshot.
            *transfer = SnapshotTransfer { snapshot: None, offset: 0, complete: false };
            return fx.push(Effect::ReadChunk { to, snapshot: None, offset: 0 });
        }
        // Drop a chunk that does not continue the current transfer, unless it is at offset 0 and so starts a new one.
        let continues = transfer.snapshot == Some(chunk.snapshot) && transfer.offset == chunk.offset;
        if !continues && chunk.offset > 0 {
            return;
        }
        assert!(chunk.snapshot.index <= self.commit, "a snapshot includes uncommitted entries");
        *transfer =
            SnapshotTransfer { snapshot: Some(chunk.snapshot), offset: chunk.offset, complete: chunk.last };
        let membership = self.log.membership_at(chunk.snapshot.index).clone();
        fx.send(to, Message::Snap { chunk, membership }, None);
    }

    pub(super) fn on_snap_ack(&mut self, from: NodeId, snapshot: Mark, offset: u64, fx: &mut Effects<Self>) {
        let LearnerState::Receiving(transfer) = &mut self.learner_mut(from).state else { return };
        // Ignore a repeated ack. After the last chunk, accept only a request to restart from offset 0.
        let moves = transfer.offset != offset && (!transfer.complete || offset == 0);
        if transfer.snapshot == Some(snapshot) && moves {
            (transfer.offset, transfer.complete) = (offset, false);
            fx.push(Effect::ReadChunk { to: from, snapshot: Some(snapshot), offset });
        }
    }

    /// The learner's history now starts after the snapshot.
    pub(super) fn on_learner_installed(&mut self, from: NodeId, snapshot: Mark, fx: &mut Effects<Self>) {
        match self.learner_mut(from).state {
            LearnerState::Receiving(SnapshotTransfer { snapshot: Some(sent), .. }) if sent == snapshot => {
                assert!(self.log.start() <= snapshot, "the log was compacted past a snapshot in transit");
                self.send_history(from, snapshot, fx);
            }
            _ => self.record_violation(Law::Integrity),
        }
    }
}

/// The learner's side.
impl Zab {
    /// The partly staged snapshot from the leader of `epoch`, and its next offset.
    pub(super) fn resumable(&mut self, epoch: Epoch) -> Option<(Mark, u64)> {
        // Resume the transfer only with the same leader. Another leader may encode the snapshot as different bytes.
        self.incoming = self.incoming.take().filter(|incoming| incoming.epoch == epoch);
        self.incoming.as_ref().map(|incoming| (incoming.snapshot, incoming.next))
    }

    pub(super) fn on_snap(
        &mut self,
        from: NodeId,
        chunk: SnapshotChunk,
        membership: Membership,
        fx: &mut Effects<Self>,
    ) {
        let following = self.following_mut();
        let (epoch, snapshot) = (following.epoch, chunk.snapshot);
        if following.phase != LearnerPhase::Synchronisation || self.is_installing() {
            return self.record_violation(Law::PrimaryOrder);
        }
        // A snapshot at or below the commit index would roll back committed transactions.
        if snapshot.index <= self.commit {
            return self.record_violation(Law::Agreement);
        }
        let fresh =
            IncomingSnapshot { epoch, snapshot, membership, next: 0, progress: InstallPhase::Staging };
        let known = self.incoming.take().filter(|known| known.snapshot == snapshot && chunk.offset > 0);
        let incoming = self.incoming.insert(known.unwrap_or(fresh));
        if chunk.offset == incoming.next {
            incoming.next += chunk.data.len() as u64;
            let last = chunk.last;
            fx.push(Effect::Stage(chunk));
            if last {
                // Persist the snapshot's membership before installing the snapshot. Otherwise a crash could leave the
                // new state with an outdated membership.
                let membership = incoming.membership.clone();
                let token = fx.persist(vec![Record::Installing { mark: snapshot, membership }]);
                incoming.progress = InstallPhase::Recording(token);
                return;
            }
        }
        fx.send(from, Message::SnapAck { snapshot, offset: incoming.next }, None);
    }

    pub(super) fn is_installing(&self) -> bool {
        self.incoming.as_ref().is_some_and(|incoming| incoming.progress != InstallPhase::Staging)
    }

    /// Advances a snapshot installation that was waiting for `token`.
    pub(super) fn continue_installation(&mut self, token: Token, fx: &mut Effects<Self>) {
        let Some(incoming) = &mut self.incoming else { return };
        match incoming.progress {
            InstallPhase::Recording(recording) if recording == token => {
                let token = fx.token();
                incoming.progress = InstallPhase::Installing(token);
                fx.push(Effect::Install { token, snapshot: incoming.snapshot });
            }
            InstallPhase::Installing(installing) if installing == token => self.on_installed(fx),
            _ => {}
        }
    }

    /// The service's state was durably replaced. The old history is dropped whole, because it did not reach the
    /// leader's log.
    fn on_installed(&mut self, fx: &mut Effects<Self>) {
        let IncomingSnapshot { snapshot: mark, membership, .. } =
            self.incoming.take().expect("on_installed called without an incoming snapshot");
        assert!(mark.index > self.commit, "an installed snapshot must be past the commit index");
        assert!(mark.epoch <= self.accepted, "the snapshot's epoch is above acceptedEpoch");
        self.log.reset(mark, membership.clone());
        (self.commit, self.delivered, self.durable) = (mark.index, mark.index, mark);
        self.persist_log_start(Record::Reset { mark, membership }, fx);
        self.update_membership();
        match &self.role {
            RoleState::Following(following) => {
                fx.send(following.leader, Message::Installed { snapshot: mark }, None);
            }
            // The server stayed out of elections during the installation, and can join them now.
            RoleState::Looking(_) | RoleState::Resting => self.begin(NextRole::Look, fx),
            RoleState::Leading(_) => unreachable!("a leader never installs a snapshot"),
        }
    }

    /// Writes the log's new start and purges earlier records. The epochs are written first, so a torn write cannot keep
    /// the start and lose the epochs.
    pub(super) fn persist_log_start(&mut self, record: Record, fx: &mut Effects<Self>) {
        let (accepted, current) = (self.accepted, self.current);
        fx.persist(vec![Record::Epochs { accepted, current }, record]);
        fx.push(Effect::Purge { below: self.log.start().index.next() });
    }

    /// Drops durably applied entries. Keeps `keep` of them for lagging followers, and all entries after a snapshot in
    /// transit.
    pub(super) fn compact(&mut self, keep: u64, fx: &mut Effects<Self>) {
        let kept = Index(self.durable.index.0.saturating_sub(keep));
        let in_transit = match &self.role {
            RoleState::Leading(leading) => leading
                .learners
                .values()
                .filter_map(|learner| match learner.state {
                    LearnerState::Receiving(transfer) => transfer.snapshot.map(|mark| mark.index),
                    _ => None,
                })
                .min(),
            _ => None,
        };
        let index = in_transit.map_or(kept, |mark| mark.min(kept));
        if index > self.log.start().index {
            let mark = self.log.mark_at(index);
            self.log.compact(mark);
            let membership = self.log.membership_at(index).clone();
            self.persist_log_start(Record::Compacted { mark, membership }, fx);
        }
    }
}
