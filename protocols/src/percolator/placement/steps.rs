//! The next step of each group towards its target, and the balance of leaders.

use contract::placement::{Heartbeat, Step, server_of};
use contract::{Bugs, Control, GroupId, NodeId};

use super::{GroupRecord, Layout, bugs};
use crate::percolator::SCHEDULER;

/// A transfer interrupts its group, so the next one for balance waits this long.
const TRANSFER_ROUNDS: u64 = 20;

/// The load of leading a group. The scheduler's leader takes part in every transaction.
fn leadership_weight(group: GroupId) -> usize {
    if group == SCHEDULER { 2 } else { 1 }
}

impl Layout {
    /// The steps for the groups that a heartbeat's server leads.
    pub(super) fn steps(&mut self, heartbeat: &Heartbeat, bugs: Bugs) -> Vec<Step> {
        let mut steps = Vec::new();
        for report in &heartbeat.replicas {
            let Some(record) = self.groups.get(report.group.0 as usize) else { continue };
            if report.leads.is_none() || record.leader != report.leads.zip(Some(report.replica)) {
                continue;
            }
            let (since, mut control) =
                (record.applied.since, self.next_control(record, report.replica, bugs));
            if let Some(to) = self.lighter_leader(report.group, record, report.replica) {
                self.groups[report.group.0 as usize].transfer = Some((self.round, to));
                control = Some(Control::Transfer { to });
            }
            steps.extend(control.map(|control| Step::new(report.group, since, control)));
        }
        steps
    }

    fn next_control(&self, record: &GroupRecord, leader: NodeId, bugs: Bugs) -> Option<Control> {
        let (members, target) = (&record.applied.members, &record.target);
        // The protocol leaves a joint membership by itself.
        let mut to = Some(members.clone()).filter(|members| !members.is_joint())?;
        // A dead voter leaves first, and the leader last.
        let leaving = members.voters.difference(target).copied();
        let leaving = leaving.min_by_key(|voter| (self.is_up(server_of(*voter)), *voter == leader));
        let joining = target
            .difference(&members.voters)
            .copied()
            .next()
            .filter(|_| !bugs::removes_first(bugs, leaving));
        let is_abandoned = |it: &&NodeId| !target.contains(it) || bugs::removes_new_learner(bugs);
        match (members.learners.iter().find(is_abandoned), joining, leaving) {
            // The move that added this learner was given up.
            (Some(abandoned), ..) => _ = to.learners.remove(abandoned),
            // The new replica must run first. It would miss the leader's first call, and the next may be late.
            (_, Some(new), _) if !members.contains(new) => {
                _ = to.learners.insert(record.replicas[&new].map(|_| new)?)
            }
            (_, Some(learner), _) if record.is_current(learner) => {
                to.learners.remove(&learner);
                to.voters.insert(learner);
            }
            (_, None, Some(old)) if old == leader => {
                return Some(Control::Transfer { to: self.successor(record, leader)? });
            }
            (_, None, Some(old)) => _ = to.voters.remove(&old),
            _ => return None,
        }
        Some(Control::Reconfigure { to })
    }

    fn recent_transfer(&self, record: &GroupRecord) -> Option<NodeId> {
        record.transfer.filter(|(round, _)| self.round < round + TRANSFER_ROUNDS).map(|(_, to)| to)
    }

    /// The leaderships of a replica's server. A transfer counts before it is reported, or several groups would choose
    /// the same server.
    fn led_by(&self, replica: NodeId) -> usize {
        let leader = |record: &GroupRecord| self.recent_transfer(record).or(record.leader.map(|(_, it)| it));
        let leads =
            |record: &GroupRecord| leader(record).is_some_and(|it| server_of(it) == server_of(replica));
        self.records().filter(|(_, record)| leads(record)).map(|(group, _)| leadership_weight(group)).sum()
    }

    /// The voter of the target that could take over, and whose server leads least.
    fn successor(&self, record: &GroupRecord, leader: NodeId) -> Option<NodeId> {
        let can_lead = |voter: &NodeId| {
            *voter != leader && record.is_current(*voter) && self.is_usable(server_of(*voter))
        };
        let voters = record.target.intersection(&record.applied.members.voters).copied();
        voters.filter(can_lead).min_by_key(|voter| self.led_by(*voter))
    }

    /// The successor, if a transfer narrows the gap between the two servers.
    fn lighter_leader(&self, group: GroupId, record: &GroupRecord, leader: NodeId) -> Option<NodeId> {
        self.successor(record, leader)
            .filter(|_| record.is_settled() && self.recent_transfer(record).is_none())
            .filter(|to| self.led_by(leader) > self.led_by(*to) + leadership_weight(group))
    }
}
