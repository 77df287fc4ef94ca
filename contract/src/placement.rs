//! Replicas that a scheduler places on servers: their ids, the servers' heartbeats, and the scheduler's orders.
//!
//! A deleted replica has forgotten its votes. So a server that joins a group again does so under a new id, as in TiKV.
//! That id is a [`NodeId`] with a *generation* in its hundreds: `n203` is the third replica of its group on server `n3`.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Control, Epoch, GroupId, Index, Membership, NodeId};

/// The highest number of a server.
pub const SERVERS_MAX: u16 = 99;
/// The most groups, with the scheduler's.
pub const GROUPS_MAX: u32 = 256;
/// The voters of each group.
pub const REPLICAS: usize = 3;

/// The id of a server's replica in a generation.
pub fn replica_id(server: NodeId, generation: u8) -> NodeId {
    NodeId(server.0 + (SERVERS_MAX + 1) * u16::from(generation))
}

/// The server of a replica.
pub fn server_of(replica: NodeId) -> NodeId {
    NodeId(replica.0 % (SERVERS_MAX + 1))
}

/// The generation of a replica.
pub fn generation_of(replica: NodeId) -> u8 {
    (replica.0 / (SERVERS_MAX + 1)) as u8
}

/// The link between two replicas of a group. Packets and streams carry it in place of their group.
///
/// The route between two first generations equals the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    group: u16,
    /// That of the lower server comes first.
    generations: [u8; 2],
}

impl Route {
    /// The route in either direction.
    pub fn between(group: GroupId, mut replicas: [NodeId; 2]) -> Self {
        replicas.sort_unstable_by_key(|replica| server_of(*replica));
        let group = group.0.try_into().expect("a placed group is below GROUPS_MAX");
        Self { group, generations: replicas.map(generation_of) }
    }

    /// The group.
    pub fn group(self) -> GroupId {
        GroupId(self.group.into())
    }

    /// The replica at the end on `server`, if the other end is on `other`.
    pub fn end(self, server: NodeId, other: NodeId) -> NodeId {
        replica_id(server, self.generations[usize::from(server > other)])
    }
}

impl From<Route> for GroupId {
    fn from(Route { group, generations: [lower, higher] }: Route) -> Self {
        Self(u32::from(group) | u32::from(lower) << 16 | u32::from(higher) << 24)
    }
}

impl From<GroupId> for Route {
    fn from(GroupId(bits): GroupId) -> Self {
        Self { group: bits as u16, generations: [(bits >> 16) as u8, (bits >> 24) as u8] }
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("g")?;
        f.write_str(itoa::Buffer::new().format(self.group))?;
        match self.generations {
            [0, 0] => Ok(()),
            [lower, higher] => write!(f, "/{lower}-{higher}"),
        }
    }
}

/// A membership, and the entry that made it. The founders have index 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AppliedMembership {
    /// The index of the entry.
    pub since: Index,
    /// The replicas.
    pub members: Membership,
}

impl AppliedMembership {
    /// The membership of the entry at `since`.
    pub fn new(since: Index, members: Membership) -> Self {
        Self { since, members }
    }
}

/// The state of one running replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplicaReport {
    /// Its group.
    pub group: GroupId,
    /// Its id.
    pub replica: NodeId,
    /// The latest membership that it has applied.
    pub applied: AppliedMembership,
    /// The last entry that it has applied durably.
    pub durable: Index,
    /// Its epoch, if it leads.
    pub leads: Option<Epoch>,
    /// The bytes of its keys and values, if it leads and has counted them.
    pub bytes: Option<u64>,
}

/// A server's periodic report to the scheduler.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Heartbeat {
    /// The sender.
    pub server: NodeId,
    /// Its running replicas.
    pub replicas: Vec<ReplicaReport>,
}

impl Heartbeat {
    /// The heartbeat of a server.
    pub fn new(server: NodeId, replicas: Vec<ReplicaReport>) -> Self {
        Self { server, replicas }
    }
}

/// A replica that a server is to run.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Assignment {
    /// Its group.
    pub group: GroupId,
    /// Its id.
    pub replica: NodeId,
    /// The group's first membership.
    pub founders: Membership,
}

impl Assignment {
    /// The assignment of a replica.
    pub fn new(group: GroupId, replica: NodeId, founders: Membership) -> Self {
        Self { group, replica, founders }
    }
}

/// All replicas of one server. The server deletes any other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Roster {
    /// A later roster has a higher version.
    pub version: u64,
    /// In the order of their groups.
    pub replicas: Vec<Assignment>,
}

/// A request to the leader of a group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Step {
    /// The group.
    pub group: GroupId,
    /// The step is void unless the membership of this entry is still the latest.
    pub since: Index,
    /// The request.
    pub control: Control,
}

impl Step {
    /// A step from the membership of the entry at `since`.
    pub fn new(group: GroupId, since: Index, control: Control) -> Self {
        Self { group, since, control }
    }
}

/// The scheduler's answer to a heartbeat. It may arrive late, or twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Orders {
    /// The server's replicas.
    pub roster: Roster,
    /// For the groups that it leads.
    pub steps: Vec<Step>,
    /// The server that leads each group, to which clients are sent.
    pub leaders: Vec<(GroupId, NodeId)>,
}
