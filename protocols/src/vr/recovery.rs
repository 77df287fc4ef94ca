//! Recovery of a replica that lost its memory (§4.3, §8.2).

use std::collections::BTreeMap;

use contract::{Effects, Epoch, Index, NodeId};

use super::log::Suffix;
use super::message::Message;
use super::starts::Starts;
use super::{Status, Vr, bugs};

/// The answers that a recovering replica has received.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RecoveryState {
    /// The replica never started before, and has nothing to recover.
    fresh: bool,
    /// The replica has installed a checkpoint since it first asked.
    has_checkpoint: bool,
    answers: BTreeMap<NodeId, RecoveryAnswer>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RecoveryAnswer {
    /// The sender's start count.
    start: u64,
    view: Epoch,
    /// From the primary: the log and the commit-number.
    pub(super) log: Option<(Suffix, Index)>,
}

impl RecoveryState {
    pub(super) fn new(fresh: bool) -> Self {
        Self { fresh, has_checkpoint: false, answers: BTreeMap::new() }
    }
}

/// The side of the replica that recovers.
impl Vr {
    /// Continues once the start count or the group is durable.
    pub(super) fn on_saved(&mut self, fx: &mut Effects<Self>) {
        match &self.status {
            Status::Recovering(RecoveryState { fresh: true, .. }) => self.enter_view(self.view, fx),
            Status::Recovering(_) => {
                self.ask_for_recovery(fx);
                self.arm_heartbeat_timer(fx);
            }
            Status::Outside(Some(_)) => self.arm_heartbeat_timer(fx),
            _ => {}
        }
    }

    /// Restarts recovery, because the earlier answers no longer match this replica's state.
    pub(super) fn restart_recovery(&mut self, fx: &mut Effects<Self>) {
        if let Status::Recovering(recovery) = &mut self.status {
            recovery.has_checkpoint = true;
            recovery.answers.clear();
            self.ask_for_recovery(fx);
        }
    }

    pub(super) fn ask_for_recovery(&self, fx: &mut Effects<Self>) {
        tracing::debug!(target: "vr", "asks the others for its state");
        let nonce = self.starts.of(self.cluster.me);
        let (view, after, starts) = (self.group.first, self.commit, self.starts.clone());
        self.broadcast(&Message::Recovery { view, nonce, after, starts }, fx);
    }

    pub(super) fn on_recovery_response(
        &mut self,
        from: NodeId,
        view: Epoch,
        nonce: u64,
        log: Option<(Suffix, Index)>,
        starts: &Starts,
        fx: &mut Effects<Self>,
    ) {
        let (asked, nonce) = (self.starts.of(self.cluster.me), bugs::nonce_of_answer(self, nonce));
        let Status::Recovering(recovery) = &mut self.status else { return };
        // Ignore a reply to a recovery request from before the latest restart (§4.3). Also ignore a reply with an older
        // view than the same sender's previous reply.
        if nonce != asked || recovery.answers.get(&from).is_some_and(|answer| answer.view > view) {
            return;
        }
        // Ignore a delayed reply whose log is older than the checkpoint that this recovery has already installed.
        if recovery.has_checkpoint
            && log.as_ref().is_some_and(|(log, _)| view < self.view || log.last().index < self.commit)
        {
            return;
        }
        recovery.answers.insert(from, RecoveryAnswer { start: starts.of(from), view, log });
        self.try_recover(fx);
    }

    /// Rejoins once enough replicas have answered, including the primary of the latest reported view.
    fn try_recover(&mut self, fx: &mut Effects<Self>) {
        let Status::Recovering(recovery) = &self.status else { return };
        let answers = || recovery.answers.iter().filter(|(node, answer)| self.counts(**node, answer.start));
        let latest = answers().map(|(_, answer)| answer.view).max();
        // Only a primary sends a log. The latest view's primary holds every committed operation (§4.3).
        let from_primary = answers().find(|(_, answer)| Some(answer.view) == latest && answer.log.is_some());
        // Wait for enough replies to intersect every quorum. Otherwise this replica could miss a later view that it
        // joined before the crash (§8.2).
        let source = from_primary.filter(|_| answers().count() >= self.group.answers());
        let Some((&primary, answer)) = bugs::recovery_source(self, source, answers()) else { return };
        let view = answer.view;
        let (log, commit) =
            answer.log.clone().expect("the recovery reply chosen as the source must contain a log");
        if self.adopt(primary, &log, fx) {
            self.enter_view(view, fx);
            self.acknowledge(0, fx);
            self.commit_to(commit, fx);
        }
    }
}

/// The side of the others.
impl Vr {
    pub(super) fn on_recovery(&mut self, from: NodeId, nonce: u64, after: Index, fx: &mut Effects<Self>) {
        // Answer only in normal operation (§4.3), and ignore a delayed request from before the sender's latest restart.
        if !self.is_normal() || self.starts.of(from) != nonce {
            return;
        }
        let is_primary = matches!(self.status, Status::Primary(_));
        let log = is_primary.then(|| (self.log.suffix(after), self.commit));
        let (view, starts) = (self.view, self.starts.clone());
        self.send(from, Message::RecoveryResponse { view, nonce, log, starts }, fx);
    }
}
