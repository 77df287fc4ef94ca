//! The servers of a protocol, as the nemesis acts on them.

use contract::{Control, FsError, GroupId, Membership, NodeId, ProtocolOptions, Replica, Role, Seed};
use harness::nemesis::{Calendar, Capabilities, Durability, Nodes, Requests, Stop};
use harness::plan::Kind;
use harness::stability::Connectivity;
use harness::{inject_fault, node_taken_down};
use node::HostError;
use sim::Injected;
use sim::fault::Fault;
use timeline::Sentence;

use super::{ProtocolCluster, Server};

impl<R: Replica> Nodes for ProtocolCluster<R> {
    fn calendar(&self) -> &dyn Calendar {
        &self.world
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader_of(GroupId(0))
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.servers[node.slot()].is_some()
    }

    fn stop(&self, node: NodeId) -> Option<Stop> {
        let failure = self.servers[node.slot()].as_ref()?.failure()?;
        // A lost file stays lost, so a reboot would not help.
        let lost_a_file =
            self.detects_lost_files() && matches!(failure, HostError::Fs(FsError::NotFound { .. }));
        Some(Stop { why: failure.to_string(), corrupt: failure.is_corruption() || lost_a_file })
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<Sentence>) {
        let down = node_taken_down(fault);
        if let Some(server) = down.and_then(|node| self.servers[node.slot()].take()) {
            self.past += server.stats();
            self.past_write_stalls += server.write_stalls();
        }
        let struck = inject_fault(&self.world, fault);
        if let Some(node) = down {
            self.watches.all().iter().for_each(|watch| watch.went_down(node));
            self.sql.iter_mut().for_each(|sql| sql.stop_server(node));
        }
        struck
    }

    fn recover(&mut self, injected: Injected) {
        if let Some(node) = self.world.recover(injected) {
            self.start_server(node);
        }
    }

    fn restart(&mut self, node: NodeId) {
        self.world.restart(node);
        self.start_server(node);
    }

    fn reseed(&mut self, seed: Seed) {
        self.world.reseed(seed);
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut capabilities = Capabilities::default();
        capabilities.requests = Some(self);
        capabilities.durability = Some(self);
        capabilities
    }
}

impl<R: Replica> Durability for ProtocolCluster<R> {
    fn lacks_memory(&self, node: NodeId) -> bool {
        let Some(server) = &self.servers[node.slot()] else { return true };
        let recovered = server.views().filter(|(_, view)| view.role != Role::Recovering);
        // A disk error stops the server, even if the request outlasts its fault.
        recovered.count() != self.watches.all().len() || self.world.awaits_disk_error(node)
    }

    fn is_loading_log(&self, node: NodeId, damage: Kind) -> bool {
        // A flipped bit in a log's last records looks like a torn write. Other faults give an error, or strike later writes.
        self.spec.spares_recovery
            && damage == Kind::BitRot
            && self.servers[node.slot()].as_ref().is_some_and(Server::is_loading)
    }

    fn has_replaced(&self, nodes: &[NodeId]) -> bool {
        !nodes.iter().any(|node| self.is_up(*node) || self.is_member(*node))
            && self.census().under_replicated == 0
    }

    fn detects_lost_files(&self) -> bool {
        self.spec.engine.lists_files
    }
}

impl<R: Replica> Requests for ProtocolCluster<R> {
    fn membership(&self) -> Membership {
        // Placed groups have no membership in common, so all servers count.
        let leader = if self.spec.placement.is_some() { None } else { self.leader() };
        let leader = leader.and_then(|node| self.servers[node.slot()].as_ref());
        let known = leader.and_then(|leader| leader.membership(GroupId(0)));
        known.unwrap_or_else(|| self.spec.founders())
    }

    fn steps(&self, node: NodeId, to: &Membership) -> Vec<Membership> {
        // A placed server ignores the request.
        if self.spec.placement.is_some() {
            return Vec::new();
        }
        // An earlier membership change may have failed in some groups, so plan the change separately from each
        // group's current membership.
        let others = (1..self.watches.all().len() as u32).map(GroupId);
        let others = others.filter_map(|group| self.servers[node.slot()].as_ref()?.membership(group));
        let starts = [self.membership()].into_iter().chain(others);
        starts.flat_map(|from| self.factory.options.steps(node, &from, to)).collect()
    }

    fn control(&self, node: NodeId, control: Control) {
        // Reset the stability monitor: a requested election must not count as instability.
        self.watches.of(GroupId(0)).set_connectivity(Connectivity::default());
        if let Some(server) = &self.servers[node.slot()] {
            server.control(&control);
        }
    }
}
