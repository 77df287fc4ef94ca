//! Log compaction, and the transfer of snapshots.
//!
//! A replica pulls a snapshot, one part at a time, from the peer that reported its log as compacted. Each request names
//! the first missing byte. So a lost part, a duplicate part and a sender with only a newer snapshot are all the same
//! case. The snapshot's membership is sent with it, and is written to the journal before the state is replaced. So
//! state and membership match after any crash.
//!
//! Accepted entries after the snapshot are kept, because a proposer may have counted those acceptances.

use contract::{Effect, Effects, Index, Mark, NodeId, SnapshotChunk, Token};

use super::config::Config;
use super::message::Message;
use super::record::Record;
use super::{Law, MultiPaxos, RoleState, Timer};

/// Unanswered requests before a sender is abandoned.
const UNANSWERED_MAX: u8 = 3;

/// A snapshot that is being received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IncomingSnapshot {
    peer: NodeId,
    /// The snapshot and its membership, or `None` until a part arrives.
    snapshot: Option<(Mark, Config)>,
    /// The first byte that is not staged.
    next: u64,
    /// Requests since the last part arrived.
    unanswered: u8,
    stage: InstallStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum InstallStage {
    /// Parts are missing.
    Receiving,
    /// All parts are staged, and the snapshot's membership is being written.
    WritingMembership(Token),
    /// The service's state is being replaced.
    Installing(Token),
}

/// The receiver's side.
impl MultiPaxos {
    pub(super) fn begin_pull(&mut self, peer: NodeId, fx: &mut Effects<Self>) {
        assert!(
            !matches!(self.role, RoleState::Proposer(_)),
            "a proposer must step down before it pulls a snapshot"
        );
        self.catch_up = None;
        let stage = InstallStage::Receiving;
        self.incoming = Some(IncomingSnapshot { peer, snapshot: None, next: 0, unanswered: 0, stage });
        self.pull(fx);
    }

    fn pull(&mut self, fx: &mut Effects<Self>) {
        let incoming = self
            .incoming
            .as_ref()
            .expect("cannot request a snapshot chunk without a snapshot transfer in progress");
        let snapshot = incoming.snapshot.as_ref().map(|(mark, _)| *mark);
        fx.send(incoming.peer, Message::Pull { snapshot, offset: incoming.next }, None);
        self.arm_ask_timer(fx);
    }

    /// Repeats an unanswered request for a part, or abandons the sender.
    pub(super) fn pull_again(&mut self, fx: &mut Effects<Self>) {
        let incoming = self
            .incoming
            .as_mut()
            .expect("cannot request a snapshot chunk without a snapshot transfer in progress");
        if incoming.stage != InstallStage::Receiving {
            return;
        }
        incoming.unanswered += 1;
        if incoming.unanswered < UNANSWERED_MAX {
            return self.pull(fx);
        }
        // The sender has stopped answering, so abandon the snapshot transfer. Catch-up restarts when any peer next
        // reports a higher commit index.
        self.incoming = None;
    }

    pub(super) fn on_part(
        &mut self,
        from: NodeId,
        chunk: SnapshotChunk,
        config: Config,
        fx: &mut Effects<Self>,
    ) {
        let commit = self.commit;
        let receives = |incoming: &&mut IncomingSnapshot| {
            incoming.stage == InstallStage::Receiving
                && incoming.peer == from
                && chunk.snapshot.index > commit
        };
        let Some(incoming) = self.incoming.as_mut().filter(receives) else { return };
        let held = incoming.snapshot.as_ref().map(|(mark, _)| *mark);
        if chunk.offset == 0 && held.is_none_or(|held| held.index < chunk.snapshot.index) {
            // This is the first part, or the sender has moved on to a newer snapshot. Start from the beginning.
            (incoming.snapshot, incoming.next) = (Some((chunk.snapshot, config.clone())), 0);
        } else if held != Some(chunk.snapshot) {
            // This is a delayed part of an abandoned snapshot.
            return;
        }
        if chunk.offset != incoming.next {
            return;
        }
        incoming.next += chunk.data.len() as u64;
        incoming.unanswered = 0;
        let (last, mark) = (chunk.last, chunk.snapshot);
        fx.push(Effect::Stage(chunk));
        if !last {
            return self.pull(fx);
        }
        fx.push(Effect::CancelTimer(Timer::Ask));
        // Persist the snapshot's membership before installing the snapshot. Otherwise a crash could leave the new state
        // with an outdated membership.
        let token = self.write(vec![Record::Snapshot { mark, config }], fx);
        self.incoming
            .as_mut()
            .expect("cannot store a snapshot chunk without a snapshot transfer in progress")
            .stage = InstallStage::WritingMembership(token);
    }

    /// Whether a snapshot is replacing the service's state.
    pub(super) fn is_installing(&self) -> bool {
        self.incoming.as_ref().is_some_and(|incoming| matches!(incoming.stage, InstallStage::Installing(_)))
    }

    /// Whether `token` belongs to the installation in progress.
    pub(super) fn installs(&self, token: Token) -> bool {
        self.incoming.as_ref().is_some_and(|incoming| incoming.stage == InstallStage::Installing(token))
    }

    /// Drops an incoming snapshot that the commit index has caught up with.
    pub(super) fn drop_outdated_snapshot(&mut self, fx: &mut Effects<Self>) {
        let commit = self.commit;
        let is_outdated = |incoming: &IncomingSnapshot| {
            incoming.snapshot.as_ref().is_some_and(|(mark, _)| mark.index <= commit)
        };
        if self.incoming.take_if(|incoming| is_outdated(incoming)).is_some() {
            fx.push(Effect::CancelTimer(Timer::Ask));
        }
    }

    /// Installs the snapshot once its membership is durable.
    pub(super) fn install_if_ready(&mut self, written: Token, fx: &mut Effects<Self>) {
        let Some(incoming) = &mut self.incoming else { return };
        let InstallStage::WritingMembership(token) = incoming.stage else { return };
        if token <= written {
            let token = fx.token();
            incoming.stage = InstallStage::Installing(token);
            let (snapshot, _) = *incoming
                .snapshot
                .as_ref()
                .expect("a fully received snapshot must have a mark and a membership");
            fx.push(Effect::Install { token, snapshot });
        }
    }

    /// Updates the log once the snapshot has durably replaced the service's state.
    pub(super) fn on_installed(&mut self, fx: &mut Effects<Self>) {
        let incoming = self.incoming.take().expect("on_installed called without an incoming snapshot");
        let (mark, config) =
            incoming.snapshot.expect("a fully received snapshot must have a mark and a membership");
        assert!(mark.index > self.commit, "an installed snapshot must be past the commit index");
        if config.since < self.config.since {
            // The snapshot covers every slot committed here, yet it lacks the latest membership change committed here.
            // So the sender and this replica decided different values in that change's slot.
            self.report_violation(Law::Agreement);
        }
        self.slots.start_after(mark);
        self.promise_decided_ballot(mark.epoch);
        (self.commit, self.durable, self.pending_membership) = (mark.index, mark, None);
        let changes = config != self.config;
        (self.base, self.config) = (config.clone(), config);
        self.persist_log_start(fx);
        if changes {
            self.enter_membership(fx);
        }
        self.advance(fx);
    }
}

/// The sender's side, which is stateless.
impl MultiPaxos {
    pub(super) fn on_pull(
        &mut self,
        from: NodeId,
        snapshot: Option<Mark>,
        offset: u64,
        fx: &mut Effects<Self>,
    ) {
        fx.push(Effect::ReadChunk { to: from, snapshot, offset });
    }

    pub(super) fn send_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        let index = chunk.snapshot.index;
        if index < self.slots.start().index {
            // The log has been compacted beyond this snapshot, so the receiver could not catch up from it. Read a newer
            // snapshot instead.
            return fx.push(Effect::ReadChunk { to, snapshot: None, offset: 0 });
        }
        if index > Index::ZERO && index <= self.commit {
            let config = self.config_at(index);
            fx.send(to, Message::Part { chunk, config }, None);
        }
    }
}

/// Log compaction.
impl MultiPaxos {
    /// The membership as of a slot.
    fn config_at(&self, index: Index) -> Config {
        assert!(
            index >= self.slots.start().index && index <= self.commit,
            "membership requested for a compacted or uncommitted slot"
        );
        let mut config = self.base.clone();
        let slots = self.slots.from(self.slots.start().index.next());
        slots.take_while(|slot| slot.entry.mark.index <= index).for_each(|slot| config.apply(&slot.entry));
        config
    }

    /// Drops durably applied entries, except the last `keep`.
    pub(super) fn compact(&mut self, keep: u64, fx: &mut Effects<Self>) {
        let index = Index(self.durable.index.0.saturating_sub(keep));
        if index <= self.slots.start().index || self.is_installing() {
            return;
        }
        self.base = self.config_at(index);
        let mark = self.slots.get(index).expect("the compaction point must be in the log").entry.mark;
        self.slots.start_after(mark);
        self.persist_log_start(fx);
    }

    /// Writes the log's new start and purges earlier records. The promise is written first, so a torn write cannot keep
    /// the start and lose the promise.
    pub(super) fn persist_log_start(&mut self, fx: &mut Effects<Self>) {
        let mark = self.slots.start();
        let (promise, config) = (Record::Promise { ballot: self.promised }, self.base.clone());
        self.write(vec![promise, Record::Compacted { mark, config }], fx);
        fx.push(Effect::Purge { below: mark.index.next() });
    }
}
