//! Places each region's group on three of many servers, as PD does for TiKV.
//!
//! ```text
//!  heartbeat ─▶ Layout ─▶ retire, repair, balance ─▶ each group's target ─▶ orders: roster, steps
//! ```
//!
//! The scheduler keeps a *target* for each group: the replicas that should vote. It changes the target when a server
//! stays down or is drained, or when loads are uneven (`targets.rs`). Each heartbeat of a leader is answered with the
//! next step from the group's membership towards that target (`steps.rs`). So a lost order needs no retry, and a new
//! scheduler resumes every move.
//!
//! **Invariant:** a group never has fewer voters than at its start. A move adds a learner, promotes it once it has
//! caught up, and only then removes the old voter.
//!
//! **Invariant:** a replica's id is never used again. The replica is deleted only after its removal is durable on the
//! live voters. Until then Multi-Paxos and ZAB may need it to recover the old membership's decisions.
//!
//! Failure detection uses no clock. A *round* has as many heartbeats as there are live servers. So a scheduler that was
//! itself cut off suspects nobody.
//!
//! The scheduler is itself replicated, as group 0, and places its own replicas too.
//!
//! A split moves no data until all three replicas of the new group are running. If the new group loses its majority
//! during this wait, the scheduler creates a replacement group.

mod bugs;
mod steps;
mod targets;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

use contract::placement::{
    AppliedMembership, Assignment, Heartbeat, Orders, REPLICAS, ReplicaReport, Roster, server_of,
};
use contract::{Bugs, Bytes, Epoch, GroupId, Index, Membership, NodeId};
use serde::{Deserialize, Serialize};

/// A request about placement, to the scheduler.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PlacementOp {
    /// Answered with [`Orders`].
    Heartbeat(Heartbeat),
    /// Reads the [`Layout`].
    Layout,
    /// Gives a region's keys from `at` on to a new group. Answered with the region map.
    ///
    /// The first request only founds that group. A repeat splits once the group has a leader, so that the keys are
    /// not unavailable during its election.
    Split {
        /// The first key of the upper half.
        at: Bytes,
        /// The region's version. A request with another changes nothing.
        version: u64,
    },
    /// Moves all replicas off a server for good. Answered with the [`Layout`].
    Drain(NodeId),
}

impl Display for PlacementOp {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Heartbeat(beat) => {
                write!(f, "heartbeat of {} with {} replicas", beat.server, beat.replicas.len())
            }
            Self::Layout => f.write_str("layout"),
            Self::Split { at, version } => write!(f, "split v{version} at {at}"),
            Self::Drain(server) => write!(f, "drain {server}"),
        }
    }
}

/// The scheduler's record of servers and groups.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Layout {
    /// The version of all rosters.
    version: u64,
    round: u64,
    /// The heartbeats in this round so far.
    heard: usize,
    /// A server is down once it has missed more rounds than this.
    down_after: u64,
    /// The round of each server's latest heartbeat.
    servers: BTreeMap<NodeId, u64>,
    draining: BTreeSet<NodeId>,
    /// By the number of the group.
    groups: Vec<GroupRecord>,
    /// The group that waits for the next split.
    spare: Option<GroupId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct GroupRecord {
    founders: Membership,
    /// The latest membership that any replica has applied.
    applied: AppliedMembership,
    target: BTreeSet<NodeId>,
    /// The replicas in rosters, with the last entry that each has applied durably. A server has at most one.
    replicas: BTreeMap<NodeId, Option<Index>>,
    /// The generation of each server's latest replica.
    generations: BTreeMap<NodeId, u8>,
    leader: Option<(Epoch, NodeId)>,
    /// The round and the target of the latest transfer for balance.
    transfer: Option<(u64, NodeId)>,
    bytes: u64,
}

impl GroupRecord {
    fn founded_on(servers: BTreeSet<NodeId>) -> Self {
        let founders = Membership::of(servers.iter().copied());
        Self {
            applied: AppliedMembership::new(Index::ZERO, founders.clone()),
            founders,
            replicas: servers.iter().map(|server| (*server, None)).collect(),
            generations: servers.iter().map(|server| (*server, 0)).collect(),
            target: servers,
            ..Self::default()
        }
    }

    fn on_report(&mut self, report: &ReplicaReport) {
        let Some(durable) = self.replicas.get_mut(&report.replica) else { return };
        // Heartbeats may be reordered, so only newer facts count.
        *durable = Some(report.durable).max(*durable);
        if report.applied.since > self.applied.since {
            self.applied = report.applied.clone();
        }
        if let Some(epoch) = report.leads.filter(|epoch| self.leader.is_none_or(|(known, _)| known <= *epoch))
        {
            self.leader = Some((epoch, report.replica));
            self.bytes = report.bytes.unwrap_or(self.bytes);
        }
    }

    /// Whether a replica has applied the latest membership durably.
    fn is_current(&self, replica: NodeId) -> bool {
        self.replicas.get(&replica).is_some_and(|durable| *durable >= Some(self.applied.since))
    }

    /// Whether the group has reached its target, and has no other replica.
    fn is_settled(&self) -> bool {
        self.applied.members == Membership::of(self.target.iter().copied())
            && self.replicas.len() == self.target.len()
    }

    fn replica_on(&self, server: NodeId) -> Option<NodeId> {
        self.replicas.keys().copied().find(|replica| server_of(*replica) == server)
    }
}

impl Layout {
    /// The first layout of servers 1 to `servers`. It deals them in turn to `groups` groups, the scheduler's first. A
    /// server counts as down once it has missed more than `down_after` heartbeats.
    pub fn new(servers: u16, groups: u32, down_after: u64) -> Self {
        let all = || (1..=servers).map(NodeId);
        let (mut turns, replicas) = (all().cycle(), REPLICAS.min(servers.into()));
        Self {
            version: 0,
            round: 0,
            heard: 0,
            down_after,
            servers: all().map(|server| (server, 0)).collect(),
            draining: BTreeSet::new(),
            groups: (0..groups)
                .map(|_| GroupRecord::founded_on(turns.by_ref().take(replicas).collect()))
                .collect(),
            spare: None,
        }
    }

    fn records(&self) -> impl Iterator<Item = (GroupId, &GroupRecord)> {
        (0..).map(GroupId).zip(&self.groups)
    }

    /// The replicas of a server.
    pub fn roster(&self, server: NodeId) -> Roster {
        let assignment = |(group, record): (GroupId, &GroupRecord)| {
            Some(Assignment::new(group, record.replica_on(server)?, record.founders.clone()))
        };
        let mut roster = Roster::default();
        (roster.version, roster.replicas) = (self.version, self.records().filter_map(assignment).collect());
        roster
    }

    /// Each group's latest membership, and the size of its state in bytes. An abandoned group has no members.
    pub fn groups(&self) -> impl Iterator<Item = (GroupId, &Membership, u64)> {
        self.records().map(|(group, record)| (group, &record.applied.members, record.bytes))
    }

    /// Whether a server has sent a heartbeat lately.
    pub fn is_up(&self, server: NodeId) -> bool {
        self.servers.get(&server).is_some_and(|heard| self.round - heard <= self.down_after + 1)
    }

    /// Whether a server may keep and take replicas.
    fn is_usable(&self, server: NodeId) -> bool {
        self.is_up(server) && !self.draining.contains(&server)
    }

    pub(super) fn drain(&mut self, server: NodeId) {
        self.draining.insert(server);
    }

    pub(super) fn on_heartbeat(&mut self, heartbeat: &Heartbeat, bugs: Bugs) -> Orders {
        let server = heartbeat.server;
        self.servers.insert(server, self.round);
        self.heard += 1;
        if self.heard >= self.servers.keys().filter(|server| self.is_up(**server)).count() {
            (self.round, self.heard) = (self.round + 1, 0);
        }
        for report in &heartbeat.replicas {
            if let Some(record) = self.groups.get_mut(report.group.0 as usize) {
                record.on_report(report);
            }
        }
        self.update_targets(bugs);
        let mut orders = Orders::default();
        (orders.roster, orders.steps) = (self.roster(server), self.steps(heartbeat, bugs));
        orders.leaders =
            self.records().filter_map(|(group, it)| Some((group, server_of(it.leader?.1)))).collect();
        orders
    }
}
