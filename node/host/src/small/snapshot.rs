//! The transfer of snapshots.
//!
//! A leader reads and sends one chunk at a time. The peer replies with the first byte it lacks, and the leader sends
//! the chunk at that offset. Lost chunks are resent after a timeout. This one rule handles a lost chunk, a duplicate
//! reply, a peer that restarted with nothing, and a leader whose host holds only a newer snapshot.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Effect, Epoch, Index, Mark, NodeId, SnapshotChunk, Token};

use super::{Message, Out, Protocol, Timer};

/// The interval between checks for chunks to resend.
const RESEND_CHECK_INTERVAL: RangeInclusive<Duration> =
    Duration::from_millis(200)..=Duration::from_millis(300);
/// A transfer is abandoned after this many checks without progress from the peer.
const MAX_SILENT_CHECKS: u8 = 10;

/// The snapshot that is being received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IncomingSnapshot {
    from: NodeId,
    /// The sender's epoch. Another leader may encode the same state differently.
    epoch: Epoch,
    snapshot: Mark,
    /// The first byte that is not staged.
    next: u64,
    phase: InstallPhase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum InstallPhase {
    Receiving,
    /// All chunks are staged. Earlier writes must be durable first, so that a restarted node knows the epochs in its
    /// log.
    Waiting(Token),
    /// The service's state is being replaced.
    Installing(Token),
}

/// The snapshots that are being sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OutgoingTransfers {
    transfers: BTreeMap<NodeId, SnapshotTransfer>,
    /// The timer is armed.
    watched: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct SnapshotTransfer {
    /// Which snapshot, once that is known.
    snapshot: Option<Mark>,
    /// The first byte that the peer lacks.
    offset: u64,
    /// The number of checks since the peer last reported progress.
    silence: u8,
}

/// The leader's side.
impl<P: Protocol> Out<P> {
    /// On the leader, sends a snapshot of the service's state to a peer that lacks compacted entries.
    /// [`Protocol::on_snapshot_arrived`] reports completion.
    ///
    /// A transfer in progress continues, unless the entries after its snapshot were compacted too. Then a newer
    /// snapshot replaces it. The peer accepts a snapshot only while it is in the sender's epoch. The transfer is
    /// abandoned if the peer is silent for a few seconds: call this again when the peer responds.
    pub fn send_snapshot(&mut self, to: NodeId) {
        let start = self.log().start().index;
        let continues =
            |transfer: &SnapshotTransfer| transfer.snapshot.is_none_or(|snapshot| snapshot.index >= start);
        if !self.adapter.outgoing.transfers.get(&to).is_some_and(continues) {
            self.begin_transfer(to);
        }
    }

    fn begin_transfer(&mut self, to: NodeId) {
        self.adapter.outgoing.transfers.insert(to, SnapshotTransfer::default());
        self.fx.push(Effect::ReadChunk { to, snapshot: None, offset: 0 });
        self.watch_transfers();
    }

    fn watch_transfers(&mut self) {
        if !self.adapter.outgoing.watched && !self.adapter.outgoing.transfers.is_empty() {
            self.adapter.outgoing.watched = true;
            self.fx.push(Effect::SetTimer { timer: Timer::Snapshots, within: RESEND_CHECK_INTERVAL });
        }
    }

    /// Abandons all transfers, because this node no longer leads.
    pub(super) fn forget_transfers(&mut self) {
        self.adapter.outgoing.transfers.clear();
    }

    /// Resends chunks that may have been lost.
    pub(super) fn repeat_parts(&mut self) {
        self.adapter.outgoing.watched = false;
        self.adapter.outgoing.transfers.retain(|_, transfer| transfer.silence < MAX_SILENT_CHECKS);
        for (to, transfer) in &mut self.adapter.outgoing.transfers {
            transfer.silence += 1;
            // Resend the chunk only after two timer ticks without progress. After one tick, the chunk may still be in
            // flight.
            if transfer.silence > 1 {
                let SnapshotTransfer { snapshot, offset, .. } = *transfer;
                self.fx.push(Effect::ReadChunk { to: *to, snapshot, offset });
            }
        }
        self.watch_transfers();
    }

    /// Sends a chunk that the host has read.
    pub(super) fn send_part(&mut self, to: NodeId, epoch: Epoch, chunk: SnapshotChunk) {
        // While the host read the chunk, the transfer may have finished or this node may have stepped down.
        let Some(transfer) = self.adapter.outgoing.transfers.get_mut(&to) else { return };
        if chunk.snapshot.index < self.adapter.log.start().index {
            // The log no longer has the entries that follow this snapshot, so the peer could not catch up from it.
            // Restart the transfer with a newer snapshot.
            return self.begin_transfer(to);
        }
        if chunk.offset == 0 && transfer.snapshot.is_none_or(|held| held < chunk.snapshot) {
            (transfer.snapshot, transfer.offset) = (Some(chunk.snapshot), 0);
        }
        // The peer may have asked for another offset while this chunk was read. Send the chunk only if it is still the
        // one that the peer needs.
        if (transfer.snapshot, transfer.offset) == (Some(chunk.snapshot), chunk.offset) {
            self.fx.send(to, Message::Part { epoch, chunk }, None);
        }
    }

    /// A peer reports the first byte of a snapshot that it lacks.
    pub(super) fn on_lacks(&mut self, from: NodeId, snapshot: Mark, offset: u64) {
        let Some(transfer) = self.adapter.outgoing.transfers.get_mut(&from) else { return };
        // Ignore a repeated request for the same offset. If that chunk was lost, the timer resends it.
        if transfer.snapshot == Some(snapshot) && transfer.offset != offset {
            (transfer.offset, transfer.silence) = (offset, 0);
            self.fx.push(Effect::ReadChunk { to: from, snapshot: Some(snapshot), offset });
        }
    }

    /// A peer has everything that a snapshot includes.
    pub(super) fn on_has(&mut self, from: NodeId, snapshot: Mark) {
        let has = |transfer: &SnapshotTransfer| transfer.snapshot.is_some_and(|held| held <= snapshot);
        if self.adapter.outgoing.transfers.get(&from).is_some_and(has) {
            self.adapter.outgoing.transfers.remove(&from);
        }
    }
}

/// The follower's side.
impl<P: Protocol> Out<P> {
    /// Whether all chunks have arrived.
    pub(super) fn is_installing(&self) -> bool {
        self.adapter.incoming.as_ref().is_some_and(|incoming| incoming.phase != InstallPhase::Receiving)
    }

    /// A chunk arrived from the leader of this epoch.
    pub(super) fn on_part(&mut self, from: NodeId, epoch: Epoch, chunk: SnapshotChunk) {
        let SnapshotChunk { snapshot, offset, last, .. } = chunk;
        if self.is_installing() {
            return;
        }
        if snapshot.index <= self.adapter.delivered {
            return self.fx.send(from, Message::Has { snapshot }, None);
        }
        if self.adapter.incoming.as_ref().is_some_and(|held| held.epoch == epoch && held.snapshot > snapshot)
        {
            // Ignore a late chunk of a snapshot that the leader has replaced with a newer one.
            return;
        }
        let is_this =
            |held: &IncomingSnapshot| (held.from, held.epoch, held.snapshot) == (from, epoch, snapshot);
        let known = self.adapter.incoming.take().filter(is_this);
        let fresh = IncomingSnapshot { from, epoch, snapshot, next: 0, phase: InstallPhase::Receiving };
        let incoming = self.adapter.incoming.insert(known.unwrap_or(fresh));
        let is_next = offset == incoming.next;
        if is_next {
            incoming.next += chunk.data.len() as u64;
            self.fx.push(Effect::Stage(chunk));
        }
        match self.adapter.writing {
            _ if !(is_next && last) => {
                self.fx.send(from, Message::Lacks { snapshot, offset: incoming.next }, None);
            }
            Some(token) => incoming.phase = InstallPhase::Waiting(token),
            None => self.install(),
        }
    }

    /// A write is durable: an installation may have waited for it.
    pub(super) fn install_after(&mut self, token: Token) {
        let waits = |phase| matches!(phase, InstallPhase::Waiting(write) if write <= token);
        if self.adapter.incoming.as_ref().is_some_and(|incoming| waits(incoming.phase)) {
            self.install();
        }
    }

    fn install(&mut self) {
        let incoming = self.adapter.incoming.as_mut().expect("install called without an incoming snapshot");
        let IncomingSnapshot { from, snapshot, .. } = *incoming;
        if snapshot.index <= self.adapter.delivered {
            // This node has already committed the log up to the snapshot's index, so it does not need the snapshot.
            self.adapter.incoming = None;
            return self.fx.send(from, Message::Has { snapshot }, None);
        }
        let token = self.fx.token();
        incoming.phase = InstallPhase::Installing(token);
        self.adapter.delivered = snapshot.index;
        self.fx.push(Effect::Install { token, snapshot });
    }

    /// Completes the installation that `token` identifies, if any. The service's state was durably replaced, so the log
    /// now begins after the snapshot.
    pub(super) fn installed(&mut self, token: Token) -> Option<Mark> {
        let incoming =
            self.adapter.incoming.take_if(|incoming| incoming.phase == InstallPhase::Installing(token))?;
        let snapshot = incoming.snapshot;
        self.adapter.reported_commit = self.adapter.reported_commit.max(snapshot.index);
        self.persist_log_start(snapshot, !self.adapter.log.holds(snapshot));
        self.fx.send(incoming.from, Message::Has { snapshot }, None);
        Some(snapshot)
    }
}

impl<P: Protocol> Out<P> {
    /// Drops durably applied entries from the log, except the last `keep`. Returns the new start mark.
    pub(super) fn compact(&mut self, durable: Mark, keep: u64) -> Option<Mark> {
        let (log, reported_commit) = (&self.adapter.log, self.adapter.reported_commit);
        let cut = log.mark_at(Index(durable.index.0.saturating_sub(keep)))?;
        // After a restart, the protocol's commit index can be lower than the state machine's applied index. Never
        // compact past the commit index.
        if cut.index <= log.start().index || cut.index > reported_commit || self.is_installing() {
            return None;
        }
        self.persist_log_start(cut, false);
        Some(cut)
    }
}
