//! The places of services and the test among a run's nodes.
//!
//! The replicas of each service follow those of the one before it. The machine of the test comes last.

use contract::{Membership, NodeId};
use timeline::NodeNames;

use super::{ClientProtocol, CommandSpec, ServiceSpec, TestSpec};
use crate::spec::plan::Kind;
use crate::spec::{FaultDetails, Layout, RunSpec};

impl CommandSpec {
    /// Each service with its nodes.
    pub fn placed_services(&self) -> impl Iterator<Item = (&ServiceSpec, Vec<NodeId>)> {
        let mut free = (1..=u16::MAX).map(NodeId);
        self.services.iter().map(move |it| (it, free.by_ref().take(it.replicas.into()).collect()))
    }

    /// The nodes of the service with this name.
    pub fn nodes_of(&self, name: &str) -> Option<Vec<NodeId>> {
        self.placed_services().find(|(service, _)| service.name == name).map(|(_, nodes)| nodes)
    }

    /// The service of a node, and the node's number among its replicas.
    pub fn replica(&self, node: NodeId) -> Option<(&ServiceSpec, u16)> {
        let (service, nodes) = self.placed_services().find(|(_, nodes)| nodes.contains(&node))?;
        Some((service, node.0 - nodes[0].0 + 1))
    }

    /// The test, if this node is its machine.
    pub fn test_on(&self, node: NodeId) -> Option<&TestSpec> {
        self.test.as_ref().filter(|test| test.node == node)
    }

    /// The number of nodes, if services or a test decide it.
    pub fn fixed_nodes(&self) -> Option<u16> {
        let last_replica = || self.placed_services().last().and_then(|(_, nodes)| nodes.last().copied());
        self.test.as_ref().map(|test| test.node).or_else(last_replica).map(|node| node.0)
    }

    /// The names of the nodes.
    pub fn node_names(&self) -> NodeNames {
        let name = |node: NodeId| match (self.replica(node), self.test_on(node)) {
            (Some((service, number)), _) => format!("{}-{number}", service.name),
            (None, Some(_)) => TestSpec::NAME.to_owned(),
            (None, None) => node.to_string(),
        };
        NodeNames::new((1..=self.fixed_nodes().unwrap_or(0)).map(NodeId).map(name).collect())
    }

    /// The nodes of the same service as this one, or else those of the cluster, of `all` nodes.
    pub fn peers(&self, node: NodeId, all: u16) -> Vec<NodeId> {
        let own = self.placed_services().map(|(_, nodes)| nodes).find(|nodes| nodes.contains(&node));
        own.unwrap_or_else(|| (1..=all).map(NodeId).filter(|node| self.test_on(*node).is_none()).collect())
    }
}

impl Layout for CommandSpec {
    fn names(&self) -> NodeNames {
        self.node_names()
    }

    fn title(&self, versions: &[&str]) -> String {
        let Some(command) = self.usual.versions.first() else {
            let services = self.services.iter().map(|service| service.name.as_str());
            return Vec::from_iter(services.chain(self.test.as_ref().map(|_| TestSpec::NAME))).join(", ");
        };
        let mut names = versions.to_vec();
        if let Some(program) = command.split_whitespace().next().and_then(|path| path.rsplit('/').next()) {
            names[0] = program;
        }
        names.join(", ")
    }

    fn has_start_up(&self) -> bool {
        self.awaits_servers() || self.test.is_some()
    }

    fn compares_states(&self) -> bool {
        self.state.is_some() || self.services.iter().any(|service| service.state.is_some())
    }

    fn wire_protocol(&self) -> Option<ClientProtocol> {
        Some(self.client.speaks)
    }

    fn served_nodes(&self, all: u16) -> Vec<NodeId> {
        let named = self.client.service.as_deref().and_then(|name| self.nodes_of(name));
        named.unwrap_or_else(|| self.peers(NodeId(1), all))
    }

    fn replica_groups(&self, all: u16) -> Option<Vec<Membership>> {
        // A plain `[cluster]` is one group.
        self.fixed_nodes()?;
        let mut groups = Vec::new();
        for node in (1..=all).map(NodeId) {
            let is_alone = match self.replica(node) {
                Some((service, _)) => !service.is_replicated,
                None => self.test_on(node).is_some(),
            };
            let group = Membership::of(if is_alone { vec![node] } else { self.peers(node, all) });
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        Some(groups)
    }

    fn spares(&self, node: NodeId, kind: Kind, details: &FaultDetails) -> bool {
        match self.test_on(node) {
            // An operator's command may run there, but no fault is wasted on a machine that runs nothing.
            Some(test) if test.is_idle() && !details.is_of_operator(kind) => true,
            Some(test) => test.is_spared && !kind.is_of_network(),
            None => self.replica(node).is_some_and(|(service, _)| service.is_spared_from(kind, details)),
        }
    }
}

impl RunSpec {
    /// Whether the services, the test and the operators fit the rest of the spec. Those of a scenario always do.
    pub fn agrees_on_services(&self) -> bool {
        let mut operators = self.fault_details.values().filter_map(|details| details.operator.as_ref());
        let Some(commands) = &self.system.commands else { return operators.next().is_none() };
        let replicas: u32 = commands.services.iter().map(|service| u32::from(service.replicas)).sum();
        let machines = replicas + u32::from(commands.test.is_some());
        let awaited = commands.services.iter().flat_map(|it| it.after.iter().chain(&it.after_start));
        let mut named = awaited.chain(&commands.client.service);
        commands.services.iter().all(|service| service.replicas > 0)
            && (replicas == 0 || machines == u32::from(self.world.nodes))
            && commands.fixed_nodes().is_none_or(|nodes| nodes == self.world.nodes)
            && (self.world.clients == 0 || !self.workloads.is_empty() && !self.served_nodes().is_empty())
            && named.all(|name| commands.nodes_of(name).is_some())
            && operators.all(|name| commands.operators.contains_key(name))
    }
}
