//! The monitor `placement`: a group never has fewer voters than at its start, and a deleted replica never returns.
//!
//! Either breach does harm only after further faults. The monitor does not wait for those.

use std::collections::BTreeSet;

use contract::placement::{Assignment, ReplicaReport, server_of};
use contract::{Entry, GroupId, Index, Membership, NodeId, Payload, Time};

use super::monitor::Breach;

pub(crate) const NAME: &str = "placement";

pub(crate) struct PlacementMonitor {
    group: GroupId,
    voters: usize,
    /// The latest membership that any replica has applied.
    members: Membership,
    changed_at: Time,
    /// The indices of all applied memberships, in order.
    changes: Vec<Index>,
    deleted: BTreeSet<NodeId>,
    /// Whether any replica has applied a command.
    pub(crate) has_served: bool,
}

impl PlacementMonitor {
    pub(crate) fn new(first: &Assignment) -> Self {
        Self {
            group: first.group,
            voters: first.founders.voters.len(),
            members: first.founders.clone(),
            changed_at: Time::ZERO,
            changes: Vec::new(),
            deleted: BTreeSet::new(),
            has_served: false,
        }
    }

    pub(crate) fn assigned(&self, replica: NodeId) -> Result<(), Breach> {
        match self.deleted.contains(&replica) {
            true => {
                let message = format!(
                    "replica {replica} of {} starts again, without the state that was deleted",
                    self.group
                );
                Err(Breach::new([replica], message))
            }
            false => Ok(()),
        }
    }

    pub(crate) fn applied(&mut self, entry: &Entry) -> Result<(), Breach> {
        self.has_served |= entry.command().is_some();
        match &entry.payload {
            Payload::Membership(members) if members.voters.len() < self.voters => {
                let message =
                    format!("{} began with {} voters, and now has only {members}", self.group, self.voters);
                Err(Breach::new(members.all(), message))
            }
            _ => Ok(()),
        }
    }

    /// The first replica has applied a membership.
    pub(crate) fn changed(&mut self, now: Time, index: Index, members: &Membership) {
        self.members.clone_from(members);
        self.changed_at = now;
        self.changes.push(index);
    }

    pub(crate) fn reported(&self, report: &ReplicaReport) -> Result<(), Breach> {
        let ReplicaReport { group, replica, durable, applied, .. } = report;
        let Some(index) =
            self.changes.iter().rfind(|index| (applied.since.next()..=*durable).contains(index))
        else {
            return Ok(());
        };
        let message = format!(
            "replica {replica} of {group} reports the membership of index {}, but has applied that of index {index}",
            applied.since
        );
        Err(Breach::new([server_of(*replica)], message))
    }

    /// Describes a move that has not advanced since a time.
    pub(crate) fn stalled_move(&self, since: Time) -> Option<String> {
        let Self { group, members, changed_at, .. } = self;
        let is_moving =
            members.is_joint() || !members.learners.is_empty() || members.voters.len() > self.voters;
        (self.has_served && is_moving && *changed_at < since).then(|| {
            format!("{group} has had the members {members} since {changed_at}, in the middle of a move")
        })
    }

    pub(crate) fn deleted(&mut self, replica: NodeId) -> Result<(), Breach> {
        self.deleted.insert(replica);
        let Self { group, members, .. } = self;
        // The scheduler may give up a whole group that has no data yet.
        if !self.has_served || !members.votes(replica) {
            return Ok(());
        }
        let message = format!("replica {replica} of {group} is deleted, but it still votes among {members}");
        Err(Breach::new([server_of(replica)], message))
    }

    pub(crate) fn deletions(&self) -> usize {
        self.deleted.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group of n1 to n3 that has taken the learner n4 at index 7.
    fn moving_group() -> PlacementMonitor {
        let mut members = Membership::of([1, 2, 3].map(NodeId));
        let mut monitor = PlacementMonitor::new(&Assignment::new(GroupId(1), NodeId(1), members.clone()));
        members.learners.insert(NodeId(4));
        monitor.changed(Time(10), Index(7), &members);
        monitor.has_served = true;
        monitor
    }

    #[test]
    fn only_a_replica_without_a_vote_may_be_deleted() {
        assert_eq!([3, 4].map(|replica| moving_group().deleted(NodeId(replica)).is_ok()), [false, true]);
    }

    #[test]
    fn report_must_have_the_memberships_that_its_replica_has_applied() {
        let is_true = |(since, durable)| {
            let mut report = ReplicaReport::default();
            report.replica = NodeId(1);
            report.applied.since = Index(since);
            report.durable = Index(durable);
            moving_group().reported(&report).is_ok()
        };
        assert_eq!([(0, 6), (0, 7), (7, 9)].map(is_true), [true, false, true]);
    }

    #[test]
    fn move_is_stalled_while_its_membership_stays() {
        let mut monitor = moving_group();
        assert_eq!([10, 11].map(|since| monitor.stalled_move(Time(since)).is_some()), [false, true]);
        monitor.changed(Time(10), Index(8), &Membership::of([1, 2, 4].map(NodeId)));
        assert_eq!(monitor.stalled_move(Time(11)), None);
    }
}
