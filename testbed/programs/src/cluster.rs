//! The nodes and clients of a run of programs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use contract::{Control, FailureModel, Membership, NodeId, Role, Seed, Time};
use futures::future::LocalBoxFuture;
use harness::history::records::Records;
use harness::measure::Sample;
use harness::nemesis::{Calendar, Capabilities, Durability, Files, Nodes, Requests, Stop};
use harness::report::panics::Caught;
use harness::report::{Ending, Violation};
use harness::spec::RunSpec;
use harness::spec::plan::Kind;
use harness::{Harness, Recovery, Remains, System, SystemProfile, inject_fault, node_taken_down};
use program::{Machine, Packet, Runtime, Shared, WatchedRun};
use sim::fault::Fault;
use sim::{Event, Injected, World};
use timeline::{Sentence, sentence};

use super::machines::LiveMachines;
use super::messages::PacketNames;
use super::points::FaultPoints;
use super::reports::ReportInbox;
use super::versions::ServerVersions;
use super::{ClientProgram, Testbed};

const NO_TOKIO_NET: [&str; 2] = [
    "Use `seedbed::net`. Clients of hyper and tonic take `seedbed::net::Connector`.",
    "If a dependency opens the socket, run the binary with `bed.command(…)`.",
];

/// The machines of a run and their programs. A system whose nodes own more than a program can be built around one.
pub struct ProgramCluster {
    spec: Rc<RunSpec>,
    failure_model: FailureModel,
    world: World<Packet>,
    shared: Rc<Shared>,
    versions: ServerVersions,
    program_of_clients: Option<ClientProgram>,
    machines: Rc<LiveMachines>,
    /// With those beyond the spec's, which run the same program.
    client_count: u16,
    /// The errors that the programs of live nodes returned.
    stopped: Rc<RefCell<BTreeMap<NodeId, String>>>,
    reports: Rc<ReportInbox>,
    watched: Option<Arc<WatchedRun>>,
    points: Rc<FaultPoints>,
    packet_names: Option<PacketNames>,
    /// Runs the programs, if they are written for tokio.
    runtime: Option<Runtime>,
}

impl ProgramCluster {
    /// Calls a setup, and gives the harness the check of its clients' history.
    ///
    /// # Panics
    /// If the setup names no servers.
    pub fn new(
        harness: &mut Harness<Packet>,
        setup: &dyn Fn(&mut Testbed),
        failure_model: FailureModel,
    ) -> Self {
        let spec = Rc::clone(&harness.spec);
        let world = harness.world.clone();
        let config = &spec.world;
        let Testbed { servers, first, later, clients, on_tokio, properties, leaks, message_namer, .. } =
            Testbed::set_up(setup, &spec.system.options);
        let mut program_of_clients = None;
        if let Some(join) = clients {
            let (clients, judge) = join(&spec, &harness.records);
            harness.judge = judge;
            program_of_clients = Some(clients);
        }
        let packet_names = message_namer.map(|namer| PacketNames::install(&world, namer));
        let servers = servers.expect("the testbed setup must call `bed.servers(…)`");
        let versions = ServerVersions::new((first, servers), later, config.nodes);
        let (shared, runtime) = if on_tokio {
            let (shared, runtime) = Shared::on_tokio(spec.seed, config.nodes, harness.clients, &world);
            (shared, Some(runtime))
        } else {
            (Shared::new(spec.seed, config.nodes, harness.clients), None)
        };
        let machines = Rc::new(LiveMachines::default());
        if let Some(runtime) = &runtime
            && spec.settings.message_batches
        {
            let machines = Rc::clone(&machines);
            runtime.deliver_batches(move |event| machines.deliver(event));
        }
        let reports = ReportInbox::open(harness, &shared, properties, leaks);
        let points = Rc::new(FaultPoints::new(harness));
        shared.decide(Some(Rc::<FaultPoints>::clone(&points)));
        Self {
            shared,
            reports,
            watched: None,
            points,
            packet_names,
            versions,
            program_of_clients,
            machines,
            client_count: harness.clients,
            stopped: Rc::default(),
            world,
            spec,
            runtime,
            failure_model,
        }
    }

    pub(super) fn watch_for_spins(&mut self) {
        self.watched = Some(self.shared.watch(&self.spec.scenario, self.spec.seed));
    }

    /// Starts the program of every node.
    pub fn start_nodes(&mut self) {
        for node in self.node_ids() {
            self.start_node(node);
        }
    }

    fn start_node(&mut self, node: NodeId) {
        let machine =
            Machine::start(&self.shared, node.into(), self.world.env(node), Some(self.world.fs(node)));
        let program = self.versions.program(node)(machine.node());
        // The inbox holds the world. A strong reference in a task would keep the world, and its guests, after the run.
        let (stopped, reports) = (Rc::clone(&self.stopped), Rc::downgrade(&self.reports));
        self.machines.by_address.borrow_mut().insert(node.into(), machine.clone());
        machine.run(async move {
            if let Err(error) = program.await {
                stopped.borrow_mut().insert(node, error);
                if let Some(reports) = reports.upgrade() {
                    reports.stopped(node);
                }
            }
        });
    }

    /// Starts the clients. The times of this spec count from the start of the run.
    pub fn start_load(&self, spec: &Rc<RunSpec>) {
        self.reports.begin_load(spec);
        for client in (1..=self.client_count).map(contract::ClientId) {
            let machine = Machine::start(&self.shared, client.into(), self.world.env(client), None);
            if let Some(program) = &self.program_of_clients {
                machine.run(program(machine.node(), spec));
            }
            self.machines.by_address.borrow_mut().insert(client.into(), machine);
        }
    }

    /// Runs a further task on a node that is up. A crash of the node ends it.
    pub fn spawn_on(&self, node: NodeId, task: LocalBoxFuture<'static, ()>) {
        self.machines.by_address.borrow()[&node.into()].run(task);
    }

    /// Runs a task to its end, while its node gets only its own packets. A node that is down or paused never starts it.
    pub fn run_in_isolation(&self, node: NodeId, task: LocalBoxFuture<'static, ()>) {
        self.machines.run_in_isolation(&self.world, node.into(), task);
    }

    /// Ends the tasks of a node that a fault is about to take down.
    pub fn end_node(&self, node: NodeId) {
        let machine = self.machines.by_address.borrow_mut().remove(&node.into());
        if let Some(machine) = machine {
            machine.end();
        }
        self.stopped.borrow_mut().remove(&node);
        self.reports.went_down(node);
    }

    fn node_ids(&self) -> impl Iterator<Item = NodeId> + Clone + use<> {
        (1..=self.spec.world.nodes).map(NodeId)
    }

    /// The words that follow a node's name if there are several versions.
    fn version_suffix(&self, node: NodeId) -> String {
        self.versions.name(node).map_or(String::new(), |version| format!(" as {version}"))
    }
}

impl System for ProgramCluster {
    type Message = Packet;

    fn profile(&self) -> SystemProfile {
        let mut profile = SystemProfile::new(self.failure_model);
        profile.has_own_watchdog = true;
        profile
    }

    fn start(&mut self) {
        self.start_nodes();
        self.start_load(&self.spec);
    }

    fn deliver(&mut self, event: Event<Packet>) {
        self.machines.deliver(event);
    }

    fn next_event(&mut self, world: &World<Packet>, until: Time) -> Option<Event<Packet>> {
        match &self.runtime {
            Some(runtime) => runtime.next(until),
            None => world.next(until),
        }
    }

    fn ending(&self) -> Option<Ending> {
        self.reports.violation().map(Ending::Violation)
    }

    fn violation_of_panic(&self, panic: &Caught) -> Violation {
        if let Some(leak) = self.reports.leak() {
            return leak;
        }
        let machine = program::who_panicked();
        let node = machine.as_ref().and_then(|machine| machine.id());
        let who = match node {
            Some(node) => Some(sentence!("{node}{suffix}", node, suffix = self.version_suffix(node))),
            None => machine.map(|client| client.to_string().into()),
        };
        let now = self.world.now();
        if !panic.message.contains("`enable_io`") {
            return panic.violation_by(who, now).with_nodes(node);
        }
        // Tokio advises to call `enable_io`. But the runtime is ours, and real sockets would leave the simulation.
        let message = "`tokio::net` has only real sockets".to_owned();
        let mut violation = Caught { message, place: panic.place.clone() }.violation_by(who, now);
        violation.signature = panic.signature();
        violation.with_nodes(node).with_facts(NO_TOKIO_NET)
    }

    fn measure(&self, sample: &mut Sample) {
        sample.seen = self.reports.watch.seen();
        sample.gauges = self.reports.gauges(self.node_ids().filter(|node| self.is_up(*node)));
        sample.seen.peer_messages = self.machines.peer_messages.get();
        sample.seen.peer_bytes = self.machines.peer_bytes.get();
        for control in &self.shared.carried_out() {
            sample.seen.count_done(control);
        }
    }

    fn recovery(&self) -> Option<&dyn Recovery> {
        Some(self)
    }

    fn close(&mut self) {
        // `shared` holds callbacks that point back to the simulated world. Clear them to break the `Rc` cycles.
        self.reports.close(&self.shared);
        self.shared.decide(None);
        self.watched = None;
        if let Some(names) = self.packet_names.take() {
            names.resolve();
        }
    }

    fn remains(&self, _: &Records) -> Remains {
        let mut remains = Remains::default();
        remains.faults = self.points.log();
        remains
    }
}

impl Recovery for ProgramCluster {
    fn describe_nodes(&self) -> Vec<Sentence> {
        let stopped = self.stopped.borrow();
        let state = |node| {
            let version = self.version_suffix(node);
            match (self.is_up(node), stopped.get(&node)) {
                (false, _) => sentence!("{node} is down", node),
                (true, Some(why)) => sentence!("{node} has stopped{version}: {why}", node),
                (true, None) => sentence!("{node} is up{version}", node),
            }
        };
        self.node_ids().map(state).collect()
    }

    fn last_ending(&self) -> Option<Ending> {
        self.reports.last_ending()
    }
}

impl Nodes for ProgramCluster {
    fn calendar(&self) -> &dyn Calendar {
        &self.world
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.machines.by_address.borrow().contains_key(&node.into())
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<Sentence>) {
        if let Some(node) = node_taken_down(fault) {
            self.end_node(node);
        }
        inject_fault(&self.world, fault)
    }

    fn recover(&mut self, injected: Injected) {
        if let Some(node) = self.world.recover(injected) {
            self.start_node(node);
        }
        self.machines.by_address.borrow().values().for_each(Machine::resume);
    }

    fn restart(&mut self, node: NodeId) {
        self.world.restart(node);
        self.start_node(node);
    }

    fn reseed(&mut self, seed: Seed) {
        self.world.reseed(seed);
        self.shared.reseed(seed);
        self.points.reseed(seed);
    }

    fn stop(&self, node: NodeId) -> Option<Stop> {
        Some(Stop { why: self.stopped.borrow().get(&node)?.clone(), corrupt: false })
    }

    fn leader(&self) -> Option<NodeId> {
        let up = self.node_ids().filter(|node| self.is_up(*node));
        let views = up.map(|node| (self.shared.view(node), node));
        let leading = views.filter(|(view, _)| view.role == Role::Leader);
        leading.map(|(view, node)| (view.epoch, node)).max().map(|(_, node)| node)
    }

    fn capabilities(&self) -> Capabilities<'_> {
        let mut capabilities = Capabilities::default();
        capabilities.requests = Some(self);
        capabilities.durability = Some(self);
        capabilities.files = Some(self);
        capabilities.upgrades = Some(&self.versions);
        capabilities
    }
}

impl Requests for ProgramCluster {
    fn membership(&self) -> Membership {
        let latest = self.shared.carried_out().into_iter().rev().find_map(|control| match control {
            Control::Reconfigure { to } => Some(to),
            _ => None,
        });
        latest.unwrap_or_else(|| self.spec.founders())
    }

    fn control(&self, node: NodeId, control: Control) {
        if !self.machines.by_address.borrow().get(&node.into()).is_some_and(|machine| machine.ask(&control)) {
            self.calendar().note(&format!("{node} is a program, which nobody can ask to {control}"));
        }
    }
}

impl Durability for ProgramCluster {
    fn is_loading_log(&self, node: NodeId, _: Kind) -> bool {
        self.is_up(node) && self.reports.is_recovering(node)
    }
}

impl Files for ProgramCluster {
    fn paths(&self, node: NodeId) -> Vec<Rc<str>> {
        self.world.disk_entries(node).into_iter().map(|entry| entry.path).collect()
    }

    fn confine_damage(&self, node: NodeId, paths: Option<Vec<Rc<str>>>) {
        self.world.confine_damage(node, paths);
    }
}
