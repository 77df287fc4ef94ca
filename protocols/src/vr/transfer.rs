//! State transfer (§5): a replica fetches its missing entries, or a checkpoint if they were compacted.
//!
//! A checkpoint is requested in parts, each from the first missing byte. So a lost part, a duplicate part and a sender
//! with only a newer checkpoint are all the same case. A checkpoint holds only committed operations, so any replica may
//! send or install it, in any view. It comes with its group and the sender's view. It may hold operations committed in
//! that view, so the receiver must not continue in an earlier one.

use contract::{Effect, Effects, Epoch, Index, Mark, NodeId, SnapshotChunk, Token};

use super::group::Group;
use super::log::{Log, Suffix};
use super::message::Message;
use super::{Law, Record, Status, Vr, bugs};

/// Heartbeats without progress before a part is requested again, and before the transfer is abandoned.
const IDLE_HEARTBEATS: (u8, u8) = (2, 7);

/// A checkpoint that is being received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CheckpointFetch {
    /// The sender, whose encoding of the state this is.
    from: NodeId,
    /// The other replicas that were asked because `from` stayed silent. The first to answer becomes the sender.
    others: Vec<NodeId>,
    /// The checkpoint, or `None` until its first part arrives.
    snapshot: Option<Mark>,
    /// The first byte that is not staged.
    next: u64,
    /// Heartbeats since the last part arrived.
    idle: u8,
    /// Set once all parts are staged, while the service's state is being replaced.
    installing: Option<CheckpointInstallation>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct CheckpointInstallation {
    token: Token,
    /// Whether `token` is that of the new group's record. The installation follows it.
    saves_group: bool,
    snapshot: Mark,
    /// The sender's view and its group.
    view: Epoch,
    group: Group,
}

impl CheckpointFetch {
    /// Whether the checkpoint may reach past `index`.
    pub(super) fn is_beyond(&self, index: Index) -> bool {
        self.snapshot.is_none_or(|snapshot| snapshot.index > index)
    }
}

/// The log.
impl Vr {
    /// Requests the missing entries of a view's log.
    pub(super) fn catch_up(&mut self, from: NodeId, view: Epoch, fx: &mut Effects<Self>) {
        if self.fetch.is_some() {
            return;
        }
        bugs::truncate_before_transfer(self, view);
        // If the local log is from an earlier view, its uncommitted entries may differ from those of `view`.
        // So request everything after the commit-number (§5.2). Keep the uncommitted entries until the reply arrives:
        // this replica has acknowledged them, and a view change may need them.
        let after = if self.last_normal == view { self.log.last().index } else { self.commit };
        self.send(from, Message::GetState { view, after }, fx);
    }

    pub(super) fn on_get_state(&mut self, from: NodeId, after: Index, fx: &mut Effects<Self>) {
        if self.is_normal() {
            let (view, log, commit) = (self.view, self.log.suffix(after), self.commit);
            self.send(from, Message::NewState { view, log, commit }, fx);
        }
    }

    /// Handles a view's log from a replica in normal operation. Until then this replica keeps its own log, with all
    /// acknowledged entries, and its `last_normal`.
    pub(super) fn on_log(
        &mut self,
        from: NodeId,
        view: Epoch,
        log: &Suffix,
        commit: Index,
        fx: &mut Effects<Self>,
    ) {
        if view < self.view || !self.takes_part() {
            return;
        }
        if view > self.view || matches!(self.status, Status::Changing(_)) {
            if log.last().index < self.log.start().index {
                // Ignore a delayed message: its log ends before this replica's checkpoint.
                return;
            }
            if self.rotation.primary(view) == self.cluster.me {
                // This replica is the designated primary of the sender's view, but never started that view.
                // The view is running nonetheless, so another replica must have acted as its primary.
                return self.record_violation(Law::OnePrimary);
            }
            if !self.adopt(from, log, fx) {
                return;
            }
            self.enter_view(view, fx);
        } else if matches!(self.status, Status::Backup) {
            // The sender has compacted the entries that this backup lacks, so only a checkpoint can fill the gap.
            if log.start.index > self.log.last().index {
                return self.fetch_snapshot(from, fx);
            }
            for entry in &log.entries {
                if entry.mark.index > self.log.last().index {
                    self.log.append(entry.clone());
                }
            }
        } else {
            return;
        }
        self.acknowledge(0, fx);
        self.commit_to(commit, fx);
    }
}

/// Checkpoints: the receiver's side.
impl Vr {
    pub(super) fn fetch_snapshot(&mut self, from: NodeId, fx: &mut Effects<Self>) {
        if let Some(fetch) = &mut self.fetch {
            // A replica without a checkpoint stays silent, though it may be the first to announce a later epoch each
            // time. So ask every other candidate too, once the first part is overdue.
            let is_overdue = fetch.snapshot.is_none() && fetch.idle >= IDLE_HEARTBEATS.0;
            if is_overdue && from != fetch.from && !fetch.others.contains(&from) {
                fetch.others.push(from);
                self.send(from, Message::GetSnapshot { snapshot: None, offset: 0 }, fx);
            }
            return;
        }
        let others = Vec::new();
        self.fetch =
            Some(CheckpointFetch { from, others, snapshot: None, next: 0, idle: 0, installing: None });
        self.ask_for_part(fx);
        self.arm_heartbeat_timer(fx);
    }

    fn ask_for_part(&self, fx: &mut Effects<Self>) {
        let Some(CheckpointFetch { from, snapshot, next, .. }) = &self.fetch else { return };
        self.send(*from, Message::GetSnapshot { snapshot: *snapshot, offset: *next }, fx);
    }

    pub(super) fn repeat_fetch(&mut self, fx: &mut Effects<Self>) {
        let Some(fetch) = &mut self.fetch else { return };
        fetch.idle += 1;
        let (again, enough) = IDLE_HEARTBEATS;
        if fetch.idle >= enough {
            // The sender seems to be down. Give up, so that the next message can start a fetch from another replica.
            self.fetch = None;
        } else if fetch.idle.is_multiple_of(again) {
            self.ask_for_part(fx);
        }
    }

    pub(super) fn on_snapshot(
        &mut self,
        from: NodeId,
        view: Epoch,
        chunk: SnapshotChunk,
        group: Group,
        fx: &mut Effects<Self>,
    ) {
        let Some(fetch) = &mut self.fetch else { return };
        // Replicas may encode one state differently, so the sender cannot change after the first part.
        if fetch.snapshot.is_none() && fetch.others.contains(&from) {
            fetch.from = from;
        }
        if fetch.from != from {
            return;
        }
        if chunk.snapshot.index <= self.commit {
            // This replica has already committed every operation in the checkpoint.
            self.fetch = None;
            return;
        }
        if !self.withheld.is_empty() {
            // Some committed entries are still waiting to be handed to the service, and must be applied before a
            // checkpoint is installed. Drop this chunk. The heartbeat timer requests it again.
            return;
        }
        // The sender may have replaced its checkpoint. Restart with the newer one at its first part.
        let newer = fetch.snapshot.is_none_or(|snapshot| snapshot < chunk.snapshot);
        if newer && chunk.offset == 0 {
            (fetch.snapshot, fetch.next) = (Some(chunk.snapshot), 0);
        }
        if fetch.snapshot != Some(chunk.snapshot) || fetch.next != chunk.offset {
            return;
        }
        fetch.next += chunk.data.len() as u64;
        fetch.idle = 0;
        let (last, snapshot) = (chunk.last, chunk.snapshot);
        fx.push(Effect::Stage(chunk));
        if !last {
            return self.ask_for_part(fx);
        }
        // If the checkpoint comes from a later epoch, persist that epoch's membership before installing the checkpoint.
        let saves_group = group.first > self.group.first;
        let token = if saves_group { fx.persist(vec![Record::Group(group.clone())]) } else { fx.token() };
        fetch.installing = Some(CheckpointInstallation { token, saves_group, snapshot, view, group });
        if matches!(self.status, Status::Primary(_)) {
            // Step down: a checkpoint past this primary's commit-number proves that a later view or epoch exists.
            self.start_view_change(self.view.next(), fx);
        }
        if !saves_group {
            fx.push(Effect::Install { token, snapshot });
        }
    }

    pub(super) fn is_installing(&self) -> bool {
        self.fetch.as_ref().is_some_and(|fetch| fetch.installing.is_some())
    }

    /// Whether `token` belongs to the installation in progress.
    pub(super) fn installs(&self, token: Token) -> bool {
        let installing = self.fetch.as_ref().and_then(|fetch| fetch.installing.as_ref());
        installing.is_some_and(|installing| installing.token == token)
    }

    /// Continues an installation once the new group's record, or after it the service's new state, is durable.
    pub(super) fn on_installed(&mut self, fx: &mut Effects<Self>) {
        let installing = self.fetch.as_mut().and_then(|fetch| fetch.installing.as_mut());
        if let Some(CheckpointInstallation { token, saves_group: saves_group @ true, snapshot, .. }) =
            installing
        {
            (*token, *saves_group) = (fx.token(), false);
            return fx.push(Effect::Install { token: *token, snapshot: *snapshot });
        }
        let installing = self.fetch.take().and_then(|fetch| fetch.installing);
        let CheckpointInstallation { snapshot: mark, view, group, .. } =
            installing.expect("on_installed called without an installation in progress");
        assert!(mark.index > self.commit, "an installed checkpoint must be past the commit-number");
        // Keep the entries after the checkpoint only if the log contains its last operation. Otherwise the log is
        // shorter or has diverged, and none of its later entries can have committed.
        match self.log.holds(mark) {
            true => self.log.compact(mark),
            false => self.log = Log::starting_after(mark),
        }
        (self.commit, self.hold) = (mark.index, None);
        if group.first > self.group.first {
            return self.enter_epoch(group, view, fx);
        }
        let ahead = view > self.view;
        match self.status {
            // The sender is in a later view, and its checkpoint may contain operations committed there. This replica
            // must therefore move to that view.
            Status::Backup | Status::Primary(_) | Status::Changing(_) if ahead => {
                self.start_view_change(view, fx);
            }
            Status::Outside(_) if ahead => self.view = view,
            Status::Recovering(_) => {
                self.view = self.view.max(mark.epoch);
                self.restart_recovery(fx);
            }
            _ => self.resend_log(fx),
        }
    }
}

/// Checkpoints: the sender's side.
impl Vr {
    /// Drops the entries up to `index`, except those that a hold keeps.
    pub(super) fn compact(&mut self, index: Index) {
        let index = self.hold.map_or(index, |hold| hold.min(index));
        if index > self.log.start().index {
            self.log.compact(self.log.mark_at(index));
        }
    }

    pub(super) fn on_get_snapshot(
        &mut self,
        from: NodeId,
        snapshot: Option<Mark>,
        offset: u64,
        fx: &mut Effects<Self>,
    ) {
        let has_none = match &self.status {
            Status::Recovering(_) => true,
            Status::Outside(handover) => handover.as_ref().is_some_and(|handover| handover.forgot),
            _ => false,
        };
        if !has_none {
            fx.push(Effect::ReadChunk { to: from, snapshot, offset });
        }
    }

    pub(super) fn send_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        // Each chunk is sent with the current membership, so a checkpoint from an earlier epoch is useless. So is one
        // that the log no longer reaches: the receiver may have all of it already. A transfer that has begun goes on.
        let index = chunk.snapshot.index;
        if index >= self.group.since && (chunk.offset > 0 || index >= self.log.start().index) {
            let (view, group) = (self.view, self.group.clone());
            return self.send(to, Message::Snapshot { view, chunk, group }, fx);
        }
        // Read a new checkpoint only once the service has been given enough entries. Otherwise the reads would repeat
        // without end. The receiver asks again meanwhile.
        if self.withheld.is_empty() && self.commit >= self.group.since {
            fx.push(Effect::ReadChunk { to, snapshot: None, offset: 0 });
        }
    }
}
