//! Reconfiguration (§7): epochs, each with a group of its own.
//!
//! A reconfiguration is ordered like any operation, and ends its epoch's log. A replica that learns of its commit
//! enters the next epoch, whose first view starts with that log. New members, and members that missed the commit, hear
//! of the epoch from others and fetch a checkpoint. Replaced replicas keep announcing the epoch until enough new
//! members have started.
//!
//! The group is in the journal, and the state is in the engine. The group must be durable first. Otherwise a crash
//! leaves a state that has passed the end of the epoch which the journal names.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use contract::{Effect, Effects, Epoch, Index, Membership, NodeId, Payload, Rejection, RequestId};

use super::group::{Group, epoch_of};
use super::message::Message;
use super::{EpochHandover, Record, Status, Vr};

impl Vr {
    /// Whether this replica takes part in the current epoch, with its memory intact.
    pub(super) fn takes_part(&self) -> bool {
        !matches!(self.status, Status::Outside(_) | Status::Recovering(_))
    }

    /// An operator asks for another group.
    pub(super) fn reconfigure(&mut self, request: RequestId, to: &Membership, fx: &mut Effects<Self>) {
        let voters_alone = *to == Membership::of(to.voters.iter().copied()) && !to.voters.is_empty();
        if let Some(reason) = self.refusal() {
            fx.push(Effect::Reject { request, reason });
        } else if !voters_alone {
            fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
        } else if *to == self.group.members {
            fx.push(Effect::Controlled { request });
        } else {
            self.order(request, Payload::Membership(to.clone()), fx);
        }
    }

    /// Whether the last operation of the epoch is in the log.
    pub(super) fn is_ending_epoch(&self) -> bool {
        let last = self.log.last_entry().filter(|last| last.mark.index > self.group.since);
        last.is_some_and(|last| matches!(last.payload, Payload::Membership(_)))
    }

    /// The last operation of the epoch is committed.
    pub(super) fn end_epoch(&mut self, members: Membership, since: Index, fx: &mut Effects<Self>) {
        assert_eq!(self.log.last().index, since, "the reconfiguration must be the last entry of its epoch");
        if matches!(self.status, Status::Primary(_)) {
            // Broadcast the commit before leaving the old epoch. Backups that hold the reconfiguration entry can then
            // enter the new epoch without fetching a checkpoint.
            self.broadcast_commit(fx);
        }
        let group = self.group.followed_by(members, since);
        let first = group.first;
        self.enter_epoch(group, first, fx);
    }

    /// Enters a later epoch, which has reached `view`. The replica cannot have taken part in it before, or its journal
    /// would say so.
    pub(super) fn enter_epoch(&mut self, group: Group, view: Epoch, fx: &mut Effects<Self>) {
        assert!(
            group.first > self.group.first && group.since <= self.commit,
            "a new epoch must be later than the current one, and start at a committed entry"
        );
        let was_member = self.group.contains(self.cluster.me);
        let (first, is_member) = (group.first, group.contains(self.cluster.me));
        self.saving = Some(fx.persist(vec![Record::Group(group.clone())]));
        self.rotation = group.rotation();
        self.group = group;
        (self.view, self.last_normal) = (first, first);
        if is_member && view > first {
            // The new epoch is already past its first view, and this replica lacks the current view's log. Start a view
            // change to the current view in order to get that log.
            self.enter(Status::Backup, fx);
            self.start_view_change(view, fx);
        } else if is_member {
            self.enter_view(first, fx);
        } else {
            // This replica is not in the new group. If it was in the old group, it keeps announcing the new epoch until
            // the new members have started (§7.1.2).
            self.view = view;
            let handover = EpochHandover { begun: BTreeSet::new(), forgot: false };
            self.enter(Status::Outside(was_member.then_some(handover)), fx);
        }
        match self.status {
            Status::Primary(_) => self.broadcast_commit(fx),
            Status::Outside(Some(_)) => {
                self.arm_heartbeat_timer(fx);
                self.hand_over(fx);
            }
            _ => {}
        }
    }

    /// Whether a message belongs to the current epoch. A lagging sender is told of this epoch. A sender that is ahead
    /// is asked for a checkpoint, unless it is recovering.
    pub(super) fn is_of_this_epoch(
        &mut self,
        from: NodeId,
        message: &Message,
        fx: &mut Effects<Self>,
    ) -> bool {
        let Some(view) = message.view() else { return true };
        match epoch_of(view).cmp(&epoch_of(self.group.first)) {
            Ordering::Equal => return true,
            Ordering::Less => self.send(from, Message::StartEpoch { view: self.group.first }, fx),
            Ordering::Greater if matches!(message, Message::Recovery { .. }) => {}
            Ordering::Greater => self.fetch_snapshot(from, fx),
        }
        false
    }

    /// Announces the new epoch to the members that have not started it.
    pub(super) fn hand_over(&mut self, fx: &mut Effects<Self>) {
        let Status::Outside(Some(handover)) = &self.status else { return };
        for member in self.group.members.voters.difference(&handover.begun) {
            self.send(*member, Message::StartEpoch { view: self.group.first }, fx);
        }
    }

    pub(super) fn on_start_epoch(&mut self, from: NodeId, view: Epoch, fx: &mut Effects<Self>) {
        if self.takes_part() {
            self.send(from, Message::EpochStarted { view }, fx);
        }
    }

    pub(super) fn on_epoch_started(&mut self, from: NodeId) {
        let Status::Outside(Some(handover)) = &mut self.status else { return };
        handover.begun.insert(from);
        // A quorum of the new group has the state, so the replaced replica can stop (§7.1.2).
        if handover.begun.len() >= self.group.quorum() {
            self.status = Status::Outside(None);
        }
    }
}
