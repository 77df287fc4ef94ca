//! Normal operation (§4.1): the primary orders operations and replicates them to the backups.

use contract::{Effect, Effects, Entry, Epoch, Index, Mark, NodeId, Payload, Rejection, RequestId};

use super::message::Message;
use super::read::ReadQueue;
use super::{Law, Status, Vr};
use crate::node_map::NodeMap;

/// A primary's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PrimaryState {
    /// What each backup has acknowledged in this view.
    pub(super) acks: NodeMap<BackupAck>,
    pub(super) reads: ReadQueue,
    /// The last entry inherited from earlier views, which may have committed entries up to it.
    pub(super) inherited: Index,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct BackupAck {
    pub(super) op: Index,
    pub(super) round: u64,
}

impl PrimaryState {
    pub(super) fn new(inherited: Index) -> Self {
        Self { acks: NodeMap::new(), reads: ReadQueue::default(), inherited }
    }

    /// Whether the primary and the backups whose acks satisfy `counts` are a quorum.
    pub(super) fn has_quorum(&self, quorum: usize, counts: impl Fn(&BackupAck) -> bool) -> bool {
        1 + self.acks.count(counts) >= quorum
    }

    /// The last op-number that a quorum holds, given the primary's own. Enough backups for a quorum must have acked.
    fn agreed(&self, own: Index, quorum: usize) -> Index {
        let mut held: Vec<Index> = self.acks.values().map(|ack| ack.op).chain([own]).collect();
        held.sort_unstable();
        held[held.len() - quorum]
    }
}

/// The primary's side.
impl Vr {
    /// Why a proposal cannot be taken now.
    pub(super) fn refusal(&self) -> Option<Rejection> {
        let uncommitted = self.log.last().index.0 - self.commit.0;
        match self.status {
            _ if self.failed => Some(Rejection::Stopped),
            // A reconfiguration is the last operation of its epoch (§7.1), and the next epoch has no primary yet.
            Status::Primary(_) if self.is_ending_epoch() => Some(Rejection::NotLeader { leader: None }),
            Status::Primary(_) if uncommitted >= self.cluster.options.max_uncommitted => {
                Some(Rejection::Overloaded)
            }
            Status::Primary(_) => None,
            _ => Some(Rejection::NotLeader { leader: self.leader() }),
        }
    }

    /// Gives an operation the next op-number and sends it to the backups.
    pub(super) fn order(&mut self, request: RequestId, payload: Payload, fx: &mut Effects<Self>) {
        let prev = self.log.last().index;
        let mark = Mark { epoch: self.view, index: prev.next() };
        let entry = Entry { mark, payload };
        self.log.append(entry.clone());
        fx.push(Effect::Proposed { request, mark });
        let message = self.prepare(prev, vec![entry]);
        self.broadcast(&message, fx);
        self.advance_commit(fx);
    }

    fn prepare(&self, prev: Index, entries: Vec<Entry>) -> Message {
        let Status::Primary(leading) = &self.status else { panic!("prepare called on a non-primary") };
        let (view, commit, round) = (self.view, self.commit, leading.reads.round);
        Message::Prepare { view, prev, entries, commit, round }
    }

    /// Sends the commit-number and the latest read round to the backups.
    pub(super) fn broadcast_commit(&self, fx: &mut Effects<Self>) {
        self.broadcast(&self.prepare(self.log.last().index, Vec::new()), fx);
    }

    /// Resends each backup's unacknowledged entries.
    pub(super) fn repeat_prepares(&self, fx: &mut Effects<Self>) {
        let Status::Primary(leading) = &self.status else { return };
        let last = self.log.last().index;
        for backup in self.group.others(self.cluster.me) {
            let acked = leading.acks.get(backup).map_or(Index::ZERO, |ack| ack.op);
            let limit = self.cluster.options.max_prepare_entries as u64;
            // Send only a heartbeat to a backup that has not acked in this view, or that needs compacted entries. The
            // backup then notices its gap and starts a state transfer.
            let message = match leading.acks.contains_key(backup) && acked >= self.log.start().index {
                true => self.prepare(acked, self.log.between(acked, last.min(Index(acked.0 + limit)))),
                false => self.prepare(last, Vec::new()),
            };
            self.send(backup, message, fx);
        }
    }

    pub(super) fn on_prepare_ok(
        &mut self,
        from: NodeId,
        view: Epoch,
        op: Index,
        round: u64,
        fx: &mut Effects<Self>,
    ) {
        let last = self.log.last().index;
        let Status::Primary(leading) = &mut self.status else { return };
        // An ack from another view describes a different log.
        if view != self.view {
            return;
        }
        // A backup cannot ack an op-number or a read round that this primary has not issued.
        if op > last || round > leading.reads.round {
            return self.record_violation(Law::OnePrimary);
        }
        let ack = leading.acks.get_or_default(from);
        // Acks may be reordered, so keep the highest values.
        *ack = BackupAck { op: ack.op.max(op), round: ack.round.max(round) };
        self.advance_commit(fx);
        self.finish_reads(fx);
    }

    /// Commits the entries that a quorum holds. Entries of earlier views count too, because a view change chooses a log
    /// by `last_normal`, not by the views of its entries.
    fn advance_commit(&mut self, fx: &mut Effects<Self>) {
        let Status::Primary(leading) = &self.status else { return };
        let (quorum, last) = (self.group.quorum(), self.log.last().index);
        // Most acks commit nothing, and counting is cheaper than sorting.
        if last > self.commit && leading.has_quorum(quorum, |ack| ack.op > self.commit) {
            self.commit_to(leading.agreed(last, quorum), fx);
        }
        self.begin_reads(fx);
    }
}

/// The backup's side.
impl Vr {
    #[expect(clippy::too_many_arguments, reason = "they are the message's fields")]
    pub(super) fn on_prepare(
        &mut self,
        from: NodeId,
        view: Epoch,
        prev: Index,
        entries: Vec<Entry>,
        commit: Index,
        round: u64,
        fx: &mut Effects<Self>,
    ) {
        let lags = view > self.view || matches!(self.status, Status::Changing(_));
        // Ignore a deposed primary. A recovering replica must not ack, because it has lost its earlier state (§4.3).
        if view < self.view || !self.takes_part() {
            return;
        }
        if from != self.rotation.primary(view) {
            return self.record_violation(Law::OnePrimary);
        }
        // A lagging replica waits too. Its checkpoint may take longer than the timeout, and the primary is alive.
        self.arm_view_change_timer(fx);
        // If the view started without this replica, it needs the view's log (§5.2). Backups accept entries in op-number
        // order, so they fetch missing ones first (§4.1).
        if lags || prev > self.log.last().index {
            return self.catch_up(from, view, fx);
        }
        for entry in entries {
            // Skip duplicates: within a view, each op-number has only one entry.
            if entry.mark.index > self.log.last().index {
                self.log.append(entry);
            }
        }
        self.acknowledge(round, fx);
        self.commit_to(commit, fx);
    }

    /// Acknowledges this replica's whole log to the primary.
    pub(super) fn acknowledge(&self, round: u64, fx: &mut Effects<Self>) {
        assert!(self.is_normal(), "a replica may acknowledge only in normal operation");
        let message = Message::PrepareOk { view: self.view, op: self.log.last().index, round };
        self.send(self.primary(), message, fx);
    }
}

impl Vr {
    /// Hands entries to the service, in order, as far as the log holds them.
    pub(super) fn commit_to(&mut self, index: Index, fx: &mut Effects<Self>) {
        let index = index.min(self.log.last().index);
        if index <= self.commit {
            return;
        }
        assert!(!self.is_installing(), "cannot commit while a checkpoint is being installed");
        let entries = self.log.between(self.commit, index);
        let ends = entries.iter().find_map(|entry| match &entry.payload {
            Payload::Membership(to) if entry.mark.index > self.group.since => {
                Some((to.clone(), entry.mark.index))
            }
            _ => None,
        });
        // Do not pass a reconfiguration or any later entry to the service until the new membership is durable.
        if ends.is_none() && self.withheld.is_empty() {
            fx.push(Effect::Commit(entries));
        } else {
            self.withheld.extend(entries);
        }
        self.commit = index;
        // Cancel a checkpoint transfer once this replica has committed everything that the checkpoint covers.
        self.fetch = self.fetch.take().filter(|fetch| fetch.is_beyond(index));
        if let Some((members, since)) = ends {
            self.end_epoch(members, since, fx);
        }
    }
}
