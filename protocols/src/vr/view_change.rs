//! View changes (§4.2).

use std::collections::BTreeMap;

use contract::{Effect, Effects, Epoch, Index, NodeId, Rejection, RequestId};

use super::log::Suffix;
use super::message::Message;
use super::starts::Starts;
use super::{Law, Status, Vr, bugs};

/// A view change, as one replica knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ViewChange {
    /// The replicas that have joined, with their start counts.
    joined: BTreeMap<NodeId, u64>,
    /// Whether a quorum has joined, so that this replica has sent its log.
    agreed: bool,
    /// On the new primary, the logs received.
    logs: BTreeMap<NodeId, ReportedLog>,
}

/// The state that a replica reported.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ReportedLog {
    /// The sender's start count.
    start: u64,
    last_normal: Epoch,
    log: Suffix,
    commit: Index,
}

impl Vr {
    /// Whether a node's message with this start count is still valid. A restart voids the node's earlier messages.
    pub(super) fn counts(&self, node: NodeId, start: u64) -> bool {
        start >= self.starts.of(node) || bugs::counts_dead_votes(self)
    }

    pub(super) fn on_view_change_timer(&mut self, fx: &mut Effects<Self>) {
        match &self.status {
            // A replica ignores messages while it installs a checkpoint, so this timeout does not mean that the primary
            // failed.
            _ if self.is_installing() => self.arm_view_change_timer(fx),
            Status::Backup => self.start_view_change(self.view.next(), fx),
            // A quorum joined, but the new primary has not started the view. Try the next primary (§4.2).
            Status::Changing(change) if change.agreed => self.start_view_change(self.view.next(), fx),
            // No quorum has joined this view change. Keep waiting, so that an isolated replica does not keep raising
            // its view number.
            Status::Changing(_) => self.arm_view_change_timer(fx),
            Status::Outside(_) | Status::Primary(_) | Status::Recovering(_) => {}
        }
    }

    /// Leaves normal operation for another view.
    pub(super) fn start_view_change(&mut self, view: Epoch, fx: &mut Effects<Self>) {
        tracing::info!(target: "vr", %view, "starts a view change");
        assert!(view > self.view, "a view change must move to a later view");
        assert!(self.takes_part(), "a recovering replica or non-member cannot start a view change");
        self.view = view;
        let me = self.cluster.me;
        let joined = std::iter::once((me, self.starts.of(me))).collect();
        self.enter(Status::Changing(ViewChange { joined, ..ViewChange::default() }), fx);
        self.arm_heartbeat_timer(fx);
        self.call_for_view(fx);
        self.try_agree(fx);
    }

    fn call_for_view(&self, fx: &mut Effects<Self>) {
        self.broadcast(&Message::StartViewChange { view: self.view, starts: self.starts.clone() }, fx);
    }

    pub(super) fn repeat_view_change(&mut self, fx: &mut Effects<Self>) {
        self.call_for_view(fx);
        self.resend_log(fx);
    }

    pub(super) fn on_start_view_change(
        &mut self,
        from: NodeId,
        view: Epoch,
        starts: &Starts,
        fx: &mut Effects<Self>,
    ) {
        if self.join(from, view, starts, fx) {
            self.try_agree(fx);
        }
    }

    /// Joins another replica's view change. Returns whether that change is in progress here.
    fn join(&mut self, from: NodeId, view: Epoch, starts: &Starts, fx: &mut Effects<Self>) -> bool {
        let start = starts.of(from);
        if view < self.view || !self.takes_part() || !self.counts(from, start) {
            return false;
        }
        assert!(self.group.contains(from), "{from} is not a member");
        // Another replica has started a view change to a later view. Join it at once, without waiting for a timeout
        // (§4.2).
        if view > self.view {
            self.start_view_change(view, fx);
        }
        match &mut self.status {
            Status::Changing(change) => {
                change.joined.insert(from, start);
                true
            }
            Status::Primary(_) => {
                // The view has already started, so the sender missed StartView. Send it again.
                let log = self.log.suffix(self.log.start().index);
                self.send(from, Message::StartView { view, log, commit: self.commit }, fx);
                false
            }
            _ => false,
        }
    }

    /// Sends this replica's log to the new primary, once a quorum has joined.
    fn try_agree(&mut self, fx: &mut Effects<Self>) {
        let Status::Changing(change) = &self.status else { return };
        // Every member calls for the view, so look for voided calls only once there are enough calls.
        if change.agreed || change.joined.len() < self.group.quorum() {
            return;
        }
        let joined = change.joined.iter().filter(|(node, start)| self.counts(**node, **start)).count();
        if joined < self.group.quorum() {
            return;
        }
        let Status::Changing(change) = &mut self.status else { return };
        change.agreed = true;
        self.send_log(fx);
    }

    fn send_log(&mut self, fx: &mut Effects<Self>) {
        let (view, last_normal, commit) = (self.view, self.last_normal, self.commit);
        let log = self.log.suffix(self.log.start().index);
        let (me, primary) = (self.cluster.me, self.primary());
        if primary != me {
            let starts = self.starts.clone();
            let message = Message::DoViewChange { view, last_normal, log, commit, starts };
            return self.send(primary, message, fx);
        }
        let start = self.starts.of(me);
        let Status::Changing(change) = &mut self.status else { return };
        change.logs.insert(me, ReportedLog { start, last_normal, log, commit });
        self.try_start_view(fx);
    }

    /// Resends the log to the new primary, if a quorum has joined the view change.
    pub(super) fn resend_log(&mut self, fx: &mut Effects<Self>) {
        if matches!(&self.status, Status::Changing(change) if change.agreed) {
            self.send_log(fx);
        }
    }

    pub(super) fn on_do_view_change(
        &mut self,
        from: NodeId,
        view: Epoch,
        starts: &Starts,
        (last_normal, log, commit): (Epoch, Suffix, Index),
        fx: &mut Effects<Self>,
    ) {
        if !self.join(from, view, starts, fx) || self.primary() != self.cluster.me {
            return;
        }
        let start = starts.of(from);
        if let Status::Changing(change) = &mut self.status {
            change.logs.insert(from, ReportedLog { start, last_normal, log, commit });
        }
        self.try_agree(fx);
        self.try_start_view(fx);
    }

    /// Starts the view once a quorum that includes this replica has sent its logs.
    pub(super) fn try_start_view(&mut self, fx: &mut Effects<Self>) {
        let Status::Changing(change) = &self.status else { return };
        let logs = || change.logs.iter().filter(|(node, report)| self.counts(**node, report.start));
        if logs().count() < self.group.quorum() || !change.logs.contains_key(&self.cluster.me) {
            return;
        }
        // Choose the longest log from the latest view that reached normal status. That log holds every
        // operation that may have committed (§4.2).
        let best = logs().max_by_key(|(_, report)| (report.last_normal, report.log.last().index));
        let (node, ReportedLog { log, .. }) =
            best.expect("a view change quorum must have reported at least one log");
        let commit = logs()
            .map(|(_, report)| report.commit)
            .max()
            .expect("a view change quorum must have reported at least one log");
        let (node, log) = (*node, log.clone());
        if commit > log.last().index {
            return self.record_violation(Law::CommittedStays);
        }
        if !self.adopt(node, &log, fx) {
            return;
        }
        self.enter_view(self.view, fx);
        let log = self.log.suffix(self.log.start().index);
        self.broadcast(&Message::StartView { view: self.view, log, commit }, fx);
        self.commit_to(commit, fx);
    }
}

/// An operator's requests.
impl Vr {
    /// Starts a change to the next view in which this replica is primary.
    pub(super) fn campaign(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        match self.status {
            Status::Primary(_) => {}
            Status::Backup | Status::Changing(_) => {
                self.start_view_change(self.rotation.next_view_of(self.cluster.me, self.view), fx);
            }
            Status::Outside(_) | Status::Recovering(_) => {
                let reason = Rejection::NotLeader { leader: self.leader() };
                return fx.push(Effect::Reject { request, reason });
            }
        }
        fx.push(Effect::Controlled { request });
    }

    /// Starts a change to the next view in which `to` is primary. A view change keeps every entry that may be
    /// committed.
    pub(super) fn transfer(&mut self, request: RequestId, to: NodeId, fx: &mut Effects<Self>) {
        let reason = match self.status {
            Status::Primary(_) if !self.group.contains(to) => Rejection::Unsupported,
            Status::Primary(_) => {
                if to != self.cluster.me {
                    self.start_view_change(self.rotation.next_view_of(to, self.view), fx);
                }
                return fx.push(Effect::Controlled { request });
            }
            _ => Rejection::NotLeader { leader: self.leader() },
        };
        fx.push(Effect::Reject { request, reason });
    }
}
