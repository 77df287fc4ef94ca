//! The cluster in the quiet tail: the members that stay behind, the requests that are refused, and each server's state.

use contract::{GroupId, Index, NodeId, Rejection, Replica, Time};
use harness::audit::AuditCheck;
use harness::nemesis::{Nodes, Requests};

use super::ProtocolCluster;

/// How many reasons for refusals a finding lists.
const REFUSALS_MAX: usize = 2;

#[derive(Default)]
pub(super) struct QuietTail {
    /// The highest index that each group had applied when the faults ended. `None` until then.
    pub(super) targets: Option<Vec<Index>>,
    /// How often each server has refused a request since then, by reason.
    refusals: Vec<((NodeId, Rejection), u64)>,
}

impl QuietTail {
    pub(super) fn refused(&mut self, server: NodeId, reason: Rejection) {
        match self.refusals.iter_mut().find(|(known, _)| *known == (server, reason)) {
            Some((_, times)) => *times += 1,
            None => self.refusals.extend(self.targets.as_ref().map(|_| ((server, reason), 1))),
        }
    }

    /// The most frequent refusals.
    pub(super) fn describe_refusals(&self) -> impl Iterator<Item = String> {
        let mut refusals = self.refusals.clone();
        refusals.sort_by_key(|(_, times)| std::cmp::Reverse(*times));
        let line = |((server, reason), times)| {
            format!("{server} has refused {times} of the requests since: {reason}")
        };
        refusals.into_iter().take(REFUSALS_MAX).map(line)
    }
}

/// A member or a membership change that is behind.
pub(super) struct Laggard {
    /// `None` for a membership change or a move.
    pub(super) node: Option<NodeId>,
    pub(super) description: String,
}

impl<R: Replica> ProtocolCluster<R> {
    pub(super) fn first_laggard(&self) -> Option<Laggard> {
        let targets = self.tail.targets.iter().flatten();
        let laggard =
            (0..).map(GroupId).zip(targets).find_map(|(group, target)| self.laggard_of(group, *target));
        laggard.or_else(|| Some(Laggard { node: None, description: self.unfinished_move()? }))
    }

    /// A scheduler may begin a move of a replica at any time. So a move only has to advance in the second half of the tail.
    fn stalled_move(&self, group: GroupId) -> Option<String> {
        let patience = self.spec.checks.liveness?.after_heal / 2;
        let since = Time::ZERO + self.world.now().since(Time::ZERO + patience);
        self.watches.of(group).stalled_move(since).filter(|_| since >= self.spec.quiet_from)
    }

    fn unfinished_move(&self) -> Option<String> {
        let audits_moves = AuditCheck::ReplicaMoves.is_among(&self.spec.checks.monitors);
        let mut groups = (0..self.watches.all().len() as u32).map(GroupId).filter(|_| audits_moves);
        let of_region = || self.store.as_ref()?.monitor.as_ref()?.unfinished_move();
        of_region().or_else(|| groups.find_map(|group| self.stalled_move(group)))
    }

    fn laggard_of(&self, group: GroupId, target: Index) -> Option<Laggard> {
        let members = self.members(group);
        // A move that began just before the end has had no time to fill its learner, or to end its change.
        let excuses_move = self.spec.placement.is_some() && self.stalled_move(group).is_none();
        let is_due = |replica: &NodeId| match excuses_move {
            true => members.votes(*replica),
            false => members.contains(*replica),
        };
        if members.is_joint() && !excuses_move {
            let description = format!("{group} is still changing its members to {members}");
            return Some(Laggard { node: None, description });
        }
        self.live_servers().filter(|(_, server)| server.failure().is_none()).find_map(|(node, server)| {
            let replica = server.replica(group).filter(is_due)?;
            let laggard = |description| Laggard { node: Some(node), description };
            let Some(view) = server.view(group) else {
                return Some(laggard(format!("{node} is still reading its disk")));
            };
            // A witness applies nothing.
            let reached = match members.is_witness(replica) {
                true => view.commit,
                false => self.watches.of(group).applied_and_log_length(node, view.last.index).0,
            };
            (reached < target)
                .then(|| laggard(format!("{node} has reached only index {reached} of {target} in {group}")))
        })
    }

    pub(super) fn describe_servers(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut up = 0;
        for (node, server) in (1..).map(NodeId).zip(&self.servers) {
            let state = match server {
                None => "down".to_owned(),
                Some(server) => match (server.view(GroupId(0)), server.failure()) {
                    (Some(view), _) => {
                        up += 1;
                        let leader = view.leader.map_or("nobody".to_owned(), |leader| leader.to_string());
                        let members = server.membership(GroupId(0)).unwrap_or_default();
                        format!(
                            "{} of {}, follows {leader}, its log ends at {}, committed up to {}, members {members}",
                            view.role, view.epoch, view.last.index.0, view.commit.0
                        )
                    }
                    (None, Some(failure)) => format!("stopped: {failure}"),
                    (None, None) => "still recovering".to_owned(),
                },
            };
            lines.push(format!("{node} is {state}"));
        }
        let membership = self.membership();
        let is_up =
            |node: NodeId| self.servers[node.slot()].as_ref().is_some_and(|s| s.view(GroupId(0)).is_some());
        let whether = if membership.is_quorum(is_up) { "a quorum" } else { "no quorum" };
        let nodes = self.servers.len();
        lines.push(format!("{up} of {nodes} nodes are up, {whether} of those who vote: {membership}"));
        let leader = self.leader().map_or("nobody leads".to_owned(), |node| format!("{node} leads"));
        lines.push(format!("{leader}, after {} elections", self.seen().elections));
        let others = (1..self.watches.all().len() as u32).map(GroupId);
        lines.extend(others.map(|group| match self.leader_of(group) {
            Some(node) => format!("{node} leads {group}"),
            None => format!("nobody leads {group}"),
        }));
        lines
    }
}
