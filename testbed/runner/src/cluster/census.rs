//! Gauges of the servers and their replicas. They read the servers themselves, not the scheduler's records.

use std::collections::BTreeSet;

use contract::placement::{REPLICAS, server_of};
use contract::{GroupId, Membership, NodeId, Replica, Role};
use harness::measure::{Gauges, PlacementCensus};
use harness::nemesis::Requests;
use node::inventory::replica_prefix;

use super::{ProtocolCluster, Server};
use crate::service::first_layout;

impl<R: Replica> ProtocolCluster<R> {
    pub(super) fn gauges(&self) -> Gauges {
        let up = (1..).map(NodeId).zip(&self.servers);
        let up: Vec<_> = up.filter_map(|(node, server)| Some((node, server.as_ref()?))).collect();
        let membership = self.membership();
        let mut gauges = Gauges { voters: membership.voters.len() as u64, ..Gauges::default() };
        for (group, watch) in (0..).map(GroupId).zip(self.watches.all().iter()) {
            let (mut least, mut most) = (u64::MAX, 0);
            for (node, view) in up.iter().filter_map(|(node, server)| Some((*node, server.view(group)?))) {
                let (applied, entries) = watch.applied_and_log_length(node, view.last.index);
                (least, most) = (least.min(applied.0), most.max(applied.0));
                gauges.leaders += u64::from(view.role == Role::Leader);
                gauges.epoch = gauges.epoch.max(view.epoch.0);
                gauges.log_entries = gauges.log_entries.max(entries);
            }
            gauges.leaders_apart =
                gauges.leaders_apart.max(self.leadership_surplus(group).unwrap_or(0) as u64);
            gauges.lag = gauges.lag.max(most.saturating_sub(least));
        }
        gauges
    }

    /// How many more groups a group's leader leads than the idlest node that could replace it. Groups may have different
    /// members, because a membership change can fail in some of them.
    fn leadership_surplus(&self, group: GroupId) -> Option<usize> {
        let server =
            |node: &NodeId| self.servers[node.slot()].as_ref().filter(|server| server.failure().is_none());
        let led = |server: &Server<R>| server.views().filter(|(_, view)| view.role == Role::Leader).count();
        let leader = server(&self.leader_of(group)?)?;
        let members = leader.membership(group)?;
        let server_of_voter =
            |voter: &NodeId| server(&self.spec.placement.map_or(*voter, |_| server_of(*voter)));
        led(leader).checked_sub(
            members.voters.difference(&members.witnesses).filter_map(server_of_voter).map(led).min()?,
        )
    }

    pub(super) fn live_servers(&self) -> impl Iterator<Item = (NodeId, &Server<R>)> {
        (1..).map(NodeId).zip(&self.servers).filter_map(|(node, server)| Some((node, server.as_ref()?)))
    }

    fn groups(&self) -> impl Iterator<Item = GroupId> + use<R> {
        (0..self.watches.all().len() as u32).map(GroupId)
    }

    /// A group's membership, as the replica with the highest commit index knows it.
    pub(super) fn members(&self, group: GroupId) -> Membership {
        let known =
            self.live_servers().filter_map(|(_, it)| Some((it.view(group)?.commit, it.membership(group)?)));
        known.max().map(|(_, members)| members).unwrap_or_default()
    }

    fn runs(&self, group: GroupId, replica: NodeId) -> bool {
        let server = self.servers[server_of(replica).slot()].as_ref();
        server.is_some_and(|server| server.replica(group) == Some(replica) && server.view(group).is_some())
    }

    /// Whether the scheduler has given a spare group up before it held any data. Its replicas may never have started.
    fn is_abandoned(&self, group: GroupId) -> bool {
        let is_spare =
            first_layout(&self.spec).is_some_and(|first| group.0 as usize >= first.groups().count());
        is_spare && !self.watches.of(group).has_served() && self.members(group).voters.is_empty()
    }

    /// Whether any running replica counts on a server.
    pub(super) fn is_member(&self, node: NodeId) -> bool {
        let all = self
            .live_servers()
            .flat_map(|(_, server)| self.groups().filter_map(|group| server.membership(group)));
        all.into_iter().any(|members| members.all().any(|replica| server_of(replica) == node))
    }

    pub(super) fn census(&self) -> PlacementCensus {
        let (mut census, mut replicas) = (PlacementCensus::default(), vec![0; self.servers.len()]);
        for group in self.groups().filter(|group| !self.is_abandoned(*group)) {
            let members = self.members(group);
            let running: BTreeSet<_> = members.all().filter(|replica| self.runs(group, *replica)).collect();
            running.iter().for_each(|replica| replicas[server_of(*replica).slot()] += 1);
            let voters = members.voters.intersection(&running).count();
            census.under_replicated += u64::from(voters < REPLICAS.min(self.servers.len()));
            census.groups += 1;
        }
        for (node, server) in self.live_servers().filter(|(_, server)| !server.is_deleting()) {
            let entries = self.world.disk_entries(node);
            let owners: BTreeSet<_> =
                entries.iter().filter_map(|entry| replica_prefix(&entry.path)).collect();
            census.strays +=
                owners.len().saturating_sub(self.groups().filter_map(|it| server.replica(it)).count()) as u64;
        }
        let counts = || self.live_servers().map(|(node, _)| replicas[node.slot()]);
        census.apart = counts().max().unwrap_or(0) - counts().min().unwrap_or(0);
        census.deleted = self.watches.all().iter().map(|watch| watch.replicas_deleted() as u64).sum();
        census
    }

    /// One line for each placed group, and for each server that does not run.
    pub(super) fn describe_groups(&self) -> Vec<String> {
        let group = |group| {
            let replica = |(_, server): (NodeId, &Server<R>)| {
                let (replica, view) = (server.replica(group)?, server.view(group)?);
                Some(format!("{replica} is {view}, members {}", server.membership(group)?))
            };
            format!("{group}: {}", Vec::from_iter(self.live_servers().filter_map(replica)).join("; "))
        };
        let servers = (1..).map(NodeId).zip(&self.servers).filter_map(|(node, server)| match server {
            None => Some(format!("{node} is down")),
            Some(server) => server.failure().map(|failure| format!("{node} is stopped: {failure}")),
        });
        servers.chain(self.groups().map(group)).collect()
    }
}
