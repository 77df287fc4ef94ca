//! Chooses the servers of each group: for a new group, for a repair, and to balance sizes.

use std::collections::BTreeMap;

use contract::placement::{GROUPS_MAX, REPLICAS, replica_id, server_of};
use contract::{Bugs, GroupId, NodeId};

use super::{GroupRecord, Layout, bugs};

/// A replica weighs this much more than its data, so that empty groups are spread too.
const EMPTY_BYTES: u64 = 1 << 10;
/// No move for balance begins while this many groups are on the move.
const MOVES_MAX: usize = 2;

/// The weight of the targets on each usable server.
type Loads = BTreeMap<NodeId, u64>;

impl GroupRecord {
    fn weight(&self) -> u64 {
        self.bytes + EMPTY_BYTES
    }

    /// The emptiest server that can take a new replica.
    fn emptiest(&self, loads: &Loads) -> Option<NodeId> {
        let is_free = |server: &NodeId| {
            self.replica_on(*server).is_none() && self.generations.get(server) != Some(&u8::MAX)
        };
        loads.keys().copied().filter(is_free).min_by_key(|server| loads[server])
    }
}

impl Layout {
    fn loads(&self) -> Loads {
        let usable = self.servers.keys().filter(|server| self.is_usable(**server));
        let mut loads: Loads = usable.map(|server| (*server, 0)).collect();
        for record in &self.groups {
            for replica in &record.target {
                loads.entry(server_of(*replica)).and_modify(|load| *load += record.weight());
            }
        }
        loads
    }

    pub(super) fn update_targets(&mut self, bugs: Bugs) {
        self.abandon_spare();
        for group in 0..self.groups.len() {
            self.retire(group);
            self.repair(group, bugs);
        }
        self.balance(bugs);
    }

    /// Gives up a spare group that has lost its quorum. It has no data, and would block all later splits.
    fn abandon_spare(&mut self) {
        let Some(spare) = self.spare.map(|group| group.0 as usize) else { return };
        if !self.groups[spare].applied.members.is_quorum(|voter| self.is_up(server_of(voter))) {
            (self.groups[spare], self.spare) = (GroupRecord::default(), None);
            self.version += 1;
        }
    }

    /// Takes the replicas out of the rosters that the group no longer needs.
    fn retire(&mut self, group: usize) {
        let record = &self.groups[group];
        let members = &record.applied.members;
        let is_needed = |replica: NodeId| members.contains(replica) || record.target.contains(&replica);
        let retired = Vec::from_iter(record.replicas.keys().copied().filter(|replica| !is_needed(*replica)));
        let is_durable = || {
            members.is_quorum(|voter| record.is_current(voter))
                && members
                    .voters
                    .iter()
                    .all(|voter| record.is_current(*voter) || !self.is_up(server_of(*voter)))
        };
        if !retired.is_empty() && is_durable() {
            self.groups[group].replicas.retain(|replica, _| !retired.contains(replica));
            self.version += 1;
        }
    }

    /// Replaces one replica of the target whose server is down or drained.
    fn repair(&mut self, group: usize, bugs: Bugs) {
        let record = &self.groups[group];
        let is_lost = |replica: &NodeId| !self.is_usable(server_of(*replica));
        let Some(lost) = record.target.iter().copied().find(is_lost) else { return };
        // A voter that was about to leave has the data already.
        match record.applied.members.voters.difference(&record.target).copied().find(|it| !is_lost(it)) {
            Some(voter) => self.retarget(group, lost, voter),
            None => {
                if let Some(server) = record.emptiest(&self.loads()) {
                    self.begin_move(group, lost, server, bugs);
                }
            }
        }
    }

    /// Begins the move that spans the widest gap between two servers. The gap must be twice the group's weight, or the
    /// move would make its new server the fuller one.
    fn balance(&mut self, bugs: Bugs) {
        if self.groups.iter().filter(|record| !record.is_settled()).count() >= MOVES_MAX {
            return;
        }
        let loads = self.loads();
        // The scheduler is so small that every gap would move it, and each move would delay all transactions.
        let moves = self.groups.iter().enumerate().skip(1).filter_map(|(group, record)| {
            let to = record.leader.filter(|_| record.is_settled()).and_then(|_| record.emptiest(&loads))?;
            let load = |replica: &NodeId| Some((*loads.get(&server_of(*replica))?, *replica));
            let (most, from) = record.target.iter().filter_map(load).max()?;
            let gap = most.checked_sub(loads[&to]).filter(|gap| *gap >= 2 * record.weight())?;
            Some((gap, record.weight(), group, from, to))
        });
        if let Some((.., group, from, to)) = moves.max() {
            self.begin_move(group, from, to, bugs);
        }
    }

    fn begin_move(&mut self, group: usize, from: NodeId, server: NodeId, bugs: Bugs) {
        let record = &mut self.groups[group];
        let generation = record.generations.get(&server).map_or(0, |last| bugs::next_generation(bugs, *last));
        record.generations.insert(server, generation);
        record.replicas.insert(replica_id(server, generation), None);
        self.version += 1;
        self.retarget(group, from, replica_id(server, generation));
    }

    fn retarget(&mut self, group: usize, from: NodeId, to: NodeId) {
        let target = &mut self.groups[group].target;
        target.remove(&from);
        target.insert(to);
    }

    /// The group for the next split, once it has a leader and all its voters run. The first call founds it on the emptiest servers.
    pub(in crate::percolator) fn ready_spare(&mut self) -> Option<GroupId> {
        if let Some(spare) = self.spare {
            let record = &self.groups[spare.0 as usize];
            // A founder may have died unnoticed. The region would then begin with too few copies.
            let runs = |voter: &NodeId| record.is_current(*voter) && self.is_up(server_of(*voter));
            return record.leader.filter(|_| record.applied.members.voters.iter().all(runs)).map(|_| spare);
        }
        let mut servers = Vec::from_iter(self.loads().into_iter().map(|(server, load)| (load, server)));
        servers.sort();
        let emptiest = servers.get(..REPLICAS.min(self.groups[0].target.len()))?;
        self.spare = Some(GroupId(self.groups.len() as u32)).filter(|group| group.0 < GROUPS_MAX);
        if self.spare.is_some() {
            self.groups.push(GroupRecord::founded_on(emptiest.iter().map(|(_, server)| *server).collect()));
            self.version += 1;
        }
        None
    }

    /// The spare group takes half of a group's data.
    pub(in crate::percolator) fn split(&mut self, from: GroupId) {
        let half = self.groups[from.0 as usize].bytes / 2;
        for group in [from].into_iter().chain(self.spare.take()) {
            self.groups[group.0 as usize].bytes = half;
        }
    }
}
