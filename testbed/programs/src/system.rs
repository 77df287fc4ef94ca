//! The nodes and clients of a run of programs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use contract::{Control, FailureModel, Membership, NodeId, Role, Seed, Time};
use program::{Machine, Packet, Runtime, Shared, WatchedRun};
use sim::code::StallRule;
use sim::fault::Fault;
use sim::{Event, Injected, World};

use super::machines::LiveMachines;
use super::messages::PacketNames;
use super::points::FaultPoints;
use super::reports::ReportInbox;
use super::versions::ServerVersions;
use super::{ClientProgram, Supervisor, Testbed};
use harness::Harness;
use harness::measure::Sample;
use harness::nemesis::{FaultTarget, Nemesis, Stop, Wake};
use harness::report::panics::Caught;
use harness::report::{Ending, Fired, Verdict, Violation};
use harness::spec::RunSpec;
use harness::{SystemUnderTest, inject, node_taken_down};

const NO_TOKIO_NET: [&str; 2] = [
    "Use `seedbed::net`. Clients of hyper and tonic take `seedbed::net::Connector`.",
    "If a dependency opens the socket, run the binary with `bed.command(…)`.",
];

/// The machines of a run and their programs.
pub(super) struct ProgramCluster {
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
    supervisor: Option<Rc<dyn Supervisor>>,
}

impl ProgramCluster {
    pub(super) fn new(
        harness: &Harness<Packet>,
        bed: Testbed,
        program_of_clients: Option<ClientProgram>,
        failure_model: FailureModel,
    ) -> Self {
        let (spec, world) = (Rc::clone(&harness.spec), harness.world.clone());
        let config = &spec.world;
        let Testbed { servers, first, later, on_tokio, supervisor, properties, leaks, message_namer, .. } =
            bed;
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
        if let Some(runtime) = runtime.as_ref().filter(|_| spec.settings.message_batches) {
            let machines = Rc::clone(&machines);
            runtime.deliver_batches(move |event| machines.deliver(event));
        }
        let reports = ReportInbox::open(harness, &shared, properties, leaks);
        // A supervisor notices a spinning command itself. The reader of a trace may hold a run up for any time.
        let watched =
            (supervisor.is_none() && !harness.is_traced).then(|| shared.watch(&spec.scenario, spec.seed));
        let points = Rc::new(FaultPoints::new(harness));
        shared.decide(Some(Rc::<FaultPoints>::clone(&points)));
        Self {
            shared,
            reports,
            watched,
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
            supervisor,
            failure_model,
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
                reports.upgrade().iter().for_each(|reports| reports.stopped(node));
            }
        });
    }

    fn start_clients(&self, spec: &Rc<RunSpec>) {
        for client in (1..=self.client_count).map(contract::ClientId) {
            let machine = Machine::start(&self.shared, client.into(), self.world.env(client), None);
            if let Some(program) = &self.program_of_clients {
                machine.run(program(machine.node(), spec));
            }
            self.machines.by_address.borrow_mut().insert(client.into(), machine);
        }
    }

    fn node_ids(&self) -> impl Iterator<Item = NodeId> + Clone + use<> {
        (1..=self.spec.world.nodes).map(NodeId)
    }
}

impl SystemUnderTest for ProgramCluster {
    type Message = Packet;

    fn failure_model(&self) -> FailureModel {
        self.failure_model
    }

    fn start(&mut self) {
        for node in self.node_ids() {
            self.start_node(node);
        }
        if !self.spec.has_start_up() {
            self.start_clients(&self.spec);
        }
    }

    fn is_ready_for_load(&self) -> bool {
        self.supervisor.as_ref().is_none_or(|supervisor| supervisor.is_ready_for_load())
    }

    fn begin_load(&mut self, spec: &Rc<RunSpec>) {
        self.reports.begin_load(spec);
        self.start_clients(spec);
        if let Some(supervisor) = &self.supervisor {
            supervisor.begin_load();
        }
    }

    fn has_load_ended(&self) -> bool {
        self.supervisor.as_ref().is_some_and(|supervisor| supervisor.has_load_ended())
    }

    fn end_load(&mut self) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.end_load();
        }
    }

    fn needs_overtime(&self, _: Time) -> bool {
        self.supervisor.as_ref().is_some_and(|supervisor| supervisor.needs_overtime())
    }

    fn on_faults_changed(&mut self, nemesis: &Nemesis) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.note_damage(&nemesis.extent().damaged);
        }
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
        match self.supervisor.as_ref().and_then(|supervisor| supervisor.ending()) {
            // After a limit or bad input, the nodes' reports prove nothing.
            Some(ending) if ending.violation().is_none() => Some(ending),
            other => self.reports.violation().map(Ending::Violation).or(other),
        }
    }

    fn last_verdict(&self) -> Option<Verdict> {
        self.reports.last_verdict()
    }

    fn has_slow_events(&self) -> bool {
        self.supervisor.is_some()
    }

    fn measure(&self, sample: &mut Sample) {
        sample.seen = self.reports.watch.seen();
        sample.gauges = self.reports.gauges(self.node_ids().filter(|node| self.is_up(*node)));
        sample.seen.peer_messages = self.machines.peer_messages.get();
        sample.seen.peer_bytes = self.machines.peer_bytes.get();
        self.shared.carried_out().iter().for_each(|control| sample.seen.count_done(control));
    }

    fn describe_nodes(&self) -> Vec<String> {
        let stopped = self.stopped.borrow();
        let names = self.spec.node_names();
        let state = |node| {
            let name = names.of(node);
            let version = self.versions.name(node).map_or(String::new(), |version| format!(" as {version}"));
            match (self.is_up(node), stopped.get(&node)) {
                (false, _) => format!("{name} is down"),
                (true, Some(why)) => format!("{name} has stopped{version}: {why}"),
                (true, None) => format!("{name} is up{version}"),
            }
        };
        self.node_ids().map(state).collect()
    }

    fn run_shell(&mut self) -> bool {
        let Some((node, task)) = self.supervisor.as_ref().and_then(|supervisor| supervisor.shell()) else {
            return false;
        };
        self.machines.run_in_isolation(&self.world, node.into(), task);
        true
    }

    fn close(&mut self) {
        self.supervisor.iter().for_each(|supervisor| supervisor.close());
        // `shared` holds callbacks that point back to the simulated world. Clear them to break the `Rc` cycles.
        self.reports.close(&self.shared);
        self.shared.decide(None);
        self.watched = None;
        if let Some(names) = self.packet_names.take() {
            names.resolve();
        }
    }

    fn violation_of_panic(&self, panic: &Caught) -> Violation {
        let machine = program::who_panicked();
        let node = machine.as_ref().and_then(|machine| machine.id());
        let who = machine.map(|machine| match node.and_then(|node| self.versions.name(node)) {
            Some(version) => format!("{machine} as {version}"),
            None => machine.to_string(),
        });
        let mut finding = Violation::from(panic.finding(who, self.world.now())).with_nodes(node);
        // Tokio advises to call `enable_io`. But the runtime is ours, and real sockets would leave the simulation.
        if panic.message.contains("`enable_io`") {
            finding.message.truncate(finding.message.len() - panic.message.len());
            finding.message += "`tokio::net` has only real sockets";
            finding.evidence = NO_TOKIO_NET.map(str::to_owned).into();
        }
        self.reports.leak().unwrap_or(finding)
    }

    fn fired(&self) -> Vec<Fired> {
        self.points.fired()
    }
}

impl FaultTarget for ProgramCluster {
    fn now(&self) -> Time {
        self.world.now()
    }

    fn wake_at(&self, at: Time, wake: Wake) {
        self.world.schedule(at, wake.encode());
    }

    fn leader(&self) -> Option<NodeId> {
        let up = self.node_ids().filter(|node| self.is_up(*node));
        let views = up.map(|node| (self.shared.view(node), node));
        let leading = views.filter(|(view, _)| view.role == Role::Leader);
        leading.map(|(view, node)| (view.epoch, node)).max().map(|(_, node)| node)
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.machines.by_address.borrow().contains_key(&node.into())
    }

    fn remembers(&self, node: NodeId) -> bool {
        self.is_up(node)
    }

    fn is_loading_log(&self, node: NodeId, _damage: harness::spec::plan::Kind) -> bool {
        self.is_up(node) && self.reports.is_recovering(node)
    }

    fn is_being_set_up(&self) -> bool {
        let Some(supervisor) = self.supervisor.as_ref().filter(|_| self.spec.spares_set_up) else {
            return false;
        };
        self.node_ids().any(|node| self.is_up(node) && supervisor.awaits_set_up(node))
    }

    fn stop(&self, node: NodeId) -> Option<Stop> {
        let why = self.stopped.borrow().get(&node)?.clone();
        let corrupt =
            self.supervisor.as_ref().is_some_and(|supervisor| supervisor.stopped_on_working_disk(node));
        Some(Stop { why, corrupt })
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<String>) {
        let Some(node) = node_taken_down(fault) else { return inject(&self.world, fault) };
        let machine = self.machines.by_address.borrow_mut().remove(&node.into());
        machine.into_iter().for_each(|machine| machine.end());
        self.stopped.borrow_mut().remove(&node);
        self.reports.went_down(node);
        self.supervisor.iter().for_each(|supervisor| supervisor.before_down(node));
        let injected = inject(&self.world, fault);
        self.supervisor.iter().for_each(|supervisor| supervisor.after_down(node, fault));
        injected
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

    fn upgrade(&mut self, node: NodeId) -> Option<String> {
        self.versions.upgrade(node).map(str::to_owned)
    }

    fn begin_stop(&mut self, node: NodeId) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.begin_stop(node);
        }
    }

    fn is_stopping(&self, node: NodeId) -> bool {
        self.supervisor.as_ref().is_some_and(|supervisor| supervisor.is_stopping(node))
    }

    fn is_ready(&self, node: NodeId) -> bool {
        self.is_up(node) && self.supervisor.as_ref().is_none_or(|supervisor| supervisor.is_ready(node))
    }

    fn operate(&mut self, node: NodeId, operator: &str) {
        if let Some(supervisor) = &self.supervisor {
            self.machines.by_address.borrow()[&node.into()].run(supervisor.operate(node, operator));
        }
    }

    fn is_operating(&self, operator: &str) -> bool {
        self.supervisor.as_ref().is_some_and(|supervisor| supervisor.is_operating(operator))
    }

    fn begin_stalls(&mut self, node: NodeId, id: u32, rule: &StallRule, key: u64) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.begin_stalls(node, id, rule, key);
        }
    }

    fn end_stalls(&mut self, node: NodeId, id: u32) {
        if let Some(supervisor) = &self.supervisor {
            supervisor.end_stalls(node, id);
        }
    }

    fn paths(&self, node: NodeId) -> Vec<Rc<str>> {
        self.world.disk_entries(node).into_iter().map(|entry| entry.path).collect()
    }

    fn confine_damage(&mut self, node: NodeId, paths: Option<Vec<Rc<str>>>) {
        self.world.confine_damage(node, paths);
    }

    fn membership(&self) -> Membership {
        let latest = self.shared.carried_out().into_iter().rev().find_map(|control| match control {
            Control::Reconfigure { to } => Some(to),
            _ => None,
        });
        latest.unwrap_or_else(|| self.spec.founders())
    }

    fn steps(&self, _: NodeId, to: &Membership) -> Vec<Membership> {
        vec![to.clone()]
    }

    fn control(&mut self, node: NodeId, control: Control) {
        if !self.machines.by_address.borrow().get(&node.into()).is_some_and(|machine| machine.ask(&control)) {
            self.note(&format!("{node} is a program, which nobody can ask to {control}"));
        }
    }

    fn reseed(&mut self, seed: Seed) {
        self.world.reseed(seed);
        self.shared.reseed(seed);
        self.points.reseed(seed);
    }

    fn note(&self, text: &str) {
        self.world.note(&[], || text.to_owned());
    }
}
