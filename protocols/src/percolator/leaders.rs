//! Leader balancing, as in PD.
//!
//! A leader does most of its group's work. Groups elect independently, so after some crashes one server may lead most
//! of them. The scheduler cannot move a leader; it can only ask one to hand over.
//!
//! Failure detection uses no clock, since clocks jump. All servers report equally often. A server counts as down if it
//! stays silent while the others report more than once each.

use std::collections::{BTreeMap, BTreeSet};

use contract::{Bugs, Epoch, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use super::bugs;

/// The servers' reported liveness and leaderships.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LeaderTable {
    /// How many reports of other servers were heard since a server's last one.
    silent_for: BTreeMap<NodeId, u32>,
    /// Each group's epoch and leader.
    of: BTreeMap<GroupId, (Epoch, NodeId)>,
}

impl LeaderTable {
    /// Records that a server is alive.
    pub(super) fn lives(&mut self, server: NodeId) {
        self.silent_for.values_mut().for_each(|reports| *reports = reports.saturating_add(1));
        self.silent_for.insert(server, 0);
    }

    fn is_alive(&self, server: NodeId) -> bool {
        let servers = u32::try_from(self.silent_for.len()).expect("the number of servers fits in u32");
        self.silent_for.get(&server).is_some_and(|reports| *reports <= servers)
    }

    /// Records a leader's report. Returns the live candidate that leads the fewest groups, if this leader leads at
    /// least two more. Ties go to the lowest id.
    pub(super) fn on_report(
        &mut self,
        group: GroupId,
        (epoch, leader): (Epoch, NodeId),
        candidates: &BTreeSet<NodeId>,
        bugs: Bugs,
    ) -> Option<NodeId> {
        // Ignore a deposed leader's report.
        let is_stale = self.of.get(&group).is_some_and(|(known, _)| *known > epoch);
        if is_stale && !bugs::believes_old_leader(bugs) {
            return None;
        }
        // When the scheduler requests a leadership transfer, it records the target as leader in advance.
        // A report from the old leader in the same epoch therefore means that the transfer failed.
        // Treat the target as down until its next report.
        let noted = self.of.insert(group, (epoch, leader));
        if let Some((_, target)) = noted.filter(|(noted, target)| *noted == epoch && *target != leader) {
            self.silent_for.remove(&target);
        }
        let led = |server: NodeId| self.of.values().filter(|(_, leader)| *leader == server).count();
        let lives = |server: &&NodeId| self.is_alive(**server) || bugs::hands_over_to_dead(bugs);
        let to = candidates.iter().filter(lives).copied().min_by_key(|server| (led(*server), *server))?;
        // Transfer leadership only if the current server leads at least two more groups than the target server does.
        // With a difference of one, a transfer would only reverse the imbalance.
        if led(leader) < led(to) + 2 || bugs::never_balances_leaders(bugs) {
            return None;
        }
        // Record the target as the group's leader before the transfer happens. Otherwise several groups could all pick
        // the same least loaded server.
        if !bugs::forgets_handover(bugs) {
            self.of.insert(group, (epoch, to));
        }
        Some(to)
    }
}
