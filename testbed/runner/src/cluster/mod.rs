//! The servers and clients of a protocol, as a system under test.

mod census;
mod evidence;
mod factory;
mod faults;
mod tail;

use std::rc::Rc;

use contract::{Address, FailureModel, GroupId, NodeId, Packet, ProtocolOptions, Replica, Role};
use harness::audit::AuditCheck;
use harness::limit::{Ask, Unfinished};
use harness::measure::Sample;
use harness::nemesis::{Nemesis, Nodes, Requests, SharedAlarms, Wake};
use harness::panics::Caught;
use harness::plan::Event as NodeEvent;
use harness::records::{Records, SharedRecords};
use harness::report::{Ending, Fact, FindingKind, Storage, Violation};
use harness::stability::{self, Connectivity};
use harness::watch::{Seen, Step, StepEffect, Watch};
use harness::{Harness, Laggard, Recovery, Remains, RunContext, RunResult, RunSpec, System, SystemProfile};
use node::HostStats;
use protocols::any::{self, AnyReplica};
use sim::{Event, SimEnv, World};
use timeline::Sentence;

use self::factory::{ServerFactory, WatchFactory, Watches};
use self::tail::QuietTail;
use crate::client_env;
use crate::clients::AnyClient;
use crate::engine;
use crate::minority::RequestsToMinority;
use crate::notes;
use crate::service::AnyService;
use crate::sql::SqlTier;
use crate::stress::{StressOptions, StressedEngine};
use crate::transaction::StoreMetadata;
use crate::transaction::monitor::StoreMonitor;
use crate::transaction::operator::maintenance_tasks;

/// A packet between a protocol's servers and clients.
type PacketOf<R> = node::PacketOf<R, AnyService>;
type Env<R> = SimEnv<PacketOf<R>>;
type Server<R> = node::Server<R, AnyService, StressedEngine, Env<R>>;

/// The servers and clients of a run.
struct ProtocolCluster<R: Replica> {
    spec: Rc<RunSpec>,
    factory: Rc<ServerFactory<R>>,
    failure_model: FailureModel,
    world: World<PacketOf<R>>,
    watches: Rc<Watches<R>>,
    servers: Vec<Option<Server<R>>>,
    minority: RequestsToMinority,
    tail: QuietTail,
    /// The statistics of hosts that have crashed.
    past: HostStats,
    past_write_stalls: u64,
    clients: Vec<AnyClient>,
    store: Option<Rc<StoreMetadata>>,
    sql: Option<SqlTier>,
    /// Whether the protocol deduplicates retried requests.
    retries_are_safe: bool,
    must_be_stable: bool,
    /// Whether a finding names the message that broke an invariant. That costs a copy of every message.
    names_input: bool,
    /// That message and its sender.
    input: Option<evidence::ForbiddenInput>,
    records: SharedRecords,
}

impl<R: Replica> ProtocolCluster<R> {
    fn start_server(&mut self, node: NodeId) {
        self.servers[node.slot()] = Some(self.factory.start(node));
        self.sql.iter_mut().for_each(|sql| sql.start_server(&self.world, node));
    }

    #[cold]
    fn deliver_and_name(&mut self, node: NodeId, from: Address, message: PacketOf<R>) {
        let Some(server) = &self.servers[node.slot()] else { return };
        let had_no_finding = self.ending().is_none();
        server.on_packet(from, message.clone());
        if had_no_finding && self.ending().as_ref().is_some_and(is_about_input) {
            self.input = Some(evidence::ForbiddenInput::new::<R>(node, from, &message, |group| {
                server.view(group)?.broken
            }));
        }
    }

    #[cold]
    fn ending_of(&self, watch: &Watch<R>) -> Option<Ending> {
        let mut violation = watch.violation()?;
        if let Some(input) = &self.input {
            input.complete(&mut violation);
        }
        Some(Ending::Violation(violation))
    }

    /// The replica counters of all groups.
    fn seen(&self) -> Seen {
        self.watches
            .all()
            .iter()
            .map(|watch| watch.seen())
            .reduce(Seen::merge)
            .expect("a run should have at least one group")
    }

    fn leader_of(&self, group: GroupId) -> Option<NodeId> {
        let views = (1..).map(NodeId).zip(&self.servers).filter_map(|(node, server)| {
            let view = server.as_ref()?.view(group)?;
            (view.role == Role::Leader).then_some((view.epoch, node))
        });
        views.max().map(|(_, node)| node)
    }

    fn stats(&self) -> HostStats {
        self.servers.iter().flatten().map(Server::stats).chain([self.past]).sum()
    }
}

impl<R: Replica> System for ProtocolCluster<R> {
    type Message = PacketOf<R>;

    fn profile(&self) -> SystemProfile {
        let mut profile = SystemProfile::new(self.failure_model);
        profile.clock_drift_bound = self.factory.options.clock_drift_bound();
        profile
    }

    fn start(&mut self) {
        for node in (1..=self.spec.world.nodes).map(NodeId) {
            self.start_server(node);
        }
        if self.spec.keeps_first_requests {
            self.servers.iter().flatten().for_each(Server::keep_early_requests);
        }
        let env = |client| client_env::of_protocol::<R>(self.world.env(client));
        self.clients =
            AnyClient::start_all(&self.spec, &env, self.retries_are_safe, self.store.as_ref(), &self.records);
        self.sql.iter_mut().for_each(|sql| sql.start_clients(&self.world));
    }

    fn begin_load(&mut self, spec: &Rc<RunSpec>) {
        self.spec = Rc::clone(spec);
        self.clients.iter_mut().for_each(|client| client.begin_load(spec));
    }

    // Inlining avoids another copy of the event, which is large.
    #[inline(always)]
    fn deliver(&mut self, event: Event<PacketOf<R>>) {
        if self.sql.as_ref().is_some_and(|sql| sql.intercept(&event)) {
            return;
        }
        match event {
            Event::Message { to: Address::Node(node), from, message } => {
                if let Packet::Request { request, .. } = &message {
                    self.minority.asked(node, request.client, request.seq);
                    for report in request.op.replica_reports() {
                        self.watches.of(report.group).reported(report);
                    }
                }
                if self.names_input {
                    self.deliver_and_name(node, from, message);
                } else if let Some(server) = &self.servers[node.slot()] {
                    server.on_packet(from, message);
                }
            }
            Event::Message { to: Address::Client(client), from, message } => {
                let Packet::Response { response, .. } = message else {
                    unreachable!("a client received a packet that is not a response")
                };
                match (from, &response.result) {
                    (Address::Node(server), Ok(_)) => self.minority.answered(server, client, response.seq),
                    (Address::Node(server), Err(reason)) => {
                        self.tail.refused(server, *reason);
                        if *reason == contract::Rejection::Overloaded {
                            self.records.borrow_mut().shed(client);
                        }
                    }
                    (Address::Client(_), _) => {}
                }
                self.clients[client.slot()].on_response(from, response);
            }
            Event::Timer { at: Address::Node(node), timer } => {
                if let Some(server) = &self.servers[node.slot()] {
                    server.on_timer(timer);
                }
            }
            Event::Timer { at: Address::Client(client), timer } => {
                self.clients[client.slot()].on_timer(timer)
            }
            Event::Disconnect { at: Address::Node(node), peer: Address::Node(peer), stream } => {
                if let Some(server) = &self.servers[node.slot()] {
                    server.on_disconnect(peer, stream);
                }
            }
            Event::Disconnect { .. } => {
                unreachable!("a Disconnect event should only occur between two servers")
            }
            Event::Control(_) | Event::DiskOp { .. } => {
                unreachable!(
                    "the simulator should never deliver Control or DiskOp events to a server or a client"
                )
            }
        }
    }

    /// Notes the start of the quiet tail, and recomputes which servers reach a quorum.
    fn on_faults_changed(&mut self, nemesis: &Nemesis) {
        if self.world.now() >= self.spec.quiet_from {
            let targets = || self.watches.all().iter().map(|watch| watch.highest_applied()).collect();
            self.tail.targets.get_or_insert_with(targets);
        }
        let members = self.membership();
        let reaches = |from: NodeId, to: NodeId| !self.world.is_cut(from, to);
        self.minority.update_links(self.spec.world.nodes, &members, reaches);
        if self.must_be_stable {
            let reaches = |from, to| self.is_up(from) && self.is_up(to) && (from == to || reaches(from, to));
            let nodes = || (1..=self.spec.world.nodes).map(NodeId);
            let links: Vec<bool> =
                nodes().flat_map(|from| nodes().map(move |to| reaches(from, to))).collect();
            let reaches = |from: NodeId, to: NodeId| links[from.slot() * self.servers.len() + to.slot()];
            let connectivity =
                match self.spec.checks.monitors.iter().any(|name| name == stability::UNDER_LOSS) {
                    true => Connectivity::under_loss(nemesis, self.spec.world.nodes, reaches),
                    false => Connectivity::under_faults(nemesis, self.spec.world.nodes, reaches),
                };
            self.watches.of(GroupId(0)).set_connectivity(connectivity);
        }
    }

    #[inline(always)]
    fn ending(&self) -> Option<Ending> {
        self.ending_of(self.watches.all().iter().find(|watch| watch.has_finding())?)
    }

    fn measure(&self, sample: &mut Sample) {
        let HostStats { journal, engine, .. } = self.stats();
        sample.storage = Storage {
            journal_flushes: journal.flushes,
            journal_records: journal.records,
            engine_flushes: engine.flushes,
            engine_compactions: engine.compactions,
        };
        (sample.seen, sample.gauges, sample.minority) = (self.seen(), self.gauges(), self.minority.counts);
        sample.catch_up =
            self.watches.all().iter().map(|watch| watch.longest_catch_up()).max().unwrap_or_default();
        sample.failed_transfers = self.watches.all().iter().map(|watch| watch.failed_transfers()).sum();
        sample.has_false_sizes = self.watches.all().iter().any(|watch| watch.has_false_sizes());
        sample.placement = self.spec.placement.map_or_else(Default::default, |_| self.census());
        let nodes = (1..=self.spec.world.nodes).map(NodeId);
        let engines = &mut sample.engines;
        engines.stats = engine;
        engines.write_stalls =
            self.past_write_stalls + self.servers.iter().flatten().map(Server::write_stalls).sum::<u64>();
        for disk in nodes.map(|node| self.world.disk_entries(node)) {
            engines.file_bytes = engines.file_bytes.max(engine::file_bytes(&disk));
            engines.files =
                engines.files.max(disk.iter().filter(|entry| entry.file.is_some()).count() as u64);
        }
        engines.live_bytes = self.watches.all().iter().map(|watch| watch.live_bytes()).sum();
    }

    fn recovery(&self) -> Option<&dyn Recovery> {
        Some(self)
    }

    fn close(&mut self) {
        self.watches.close();
    }

    fn violation_of_panic(&self, panic: &Caught) -> Violation {
        panic.violation(self.world.acting(), self.world.now())
    }

    fn remains(&self, records: &Records) -> Remains {
        let mut remains = Remains::default();
        remains.order = self.watches.of(GroupId(0)).take_order(records);
        remains.facts = self.watches.all().iter().flat_map(|watch| watch.losses()).map(Fact::from).collect();
        remains.elections = self.watches.all().iter().map(|watch| watch.elections()).collect();
        remains
    }
}

impl<R: Replica> Recovery for ProtocolCluster<R> {
    fn describe_nodes(&self) -> Vec<Sentence> {
        let states =
            if self.spec.placement.is_some() { self.describe_groups() } else { self.describe_servers() };
        self.tail.describe_refusals().chain(states).map(Sentence::from).collect()
    }

    fn laggard(&self) -> Option<Laggard> {
        self.first_laggard().map(|laggard| Laggard::new(laggard.description, laggard.node))
    }

    fn owes_progress(&self) -> bool {
        let is_disrupted = |group| {
            let servers =
                (1..).map(NodeId).zip(&self.servers).filter_map(|(node, it)| Some((node, it.as_ref()?)));
            let states: Vec<_> = servers
                .filter_map(|(node, it)| Some((node, it.view(group)?, it.membership(group)?)))
                .collect();
            states.iter().max_by_key(|(_, view, _)| view.last).is_some_and(|(.., members)| {
                states.iter().any(|(node, view, own)| {
                    !members.votes(*node) && (own.votes(*node) || view.role == Role::Candidate)
                })
            })
        };
        // The scheduler deletes a removed replica, so that cannot disrupt its group for long.
        self.spec.placement.is_some()
            || self.factory.options.ignores_outsiders()
            || !(0..self.watches.all().len() as u32).map(GroupId).any(is_disrupted)
    }
}

/// [`run()`] with one of this project's protocols. All of them share one compiled copy of the cluster.
///
/// # Errors
/// If a limit was reached.
pub fn run_built_in(
    spec: &RunSpec,
    protocol: any::AnyOptions,
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    run::<AnyReplica>(spec, protocol, context, exceeded)
}

/// Carries out a run with the servers of a protocol. [`Harness::run_system`] says when `exceeded` is polled.
///
/// # Errors
/// If a limit was reached.
pub fn run<R: Replica>(
    spec: &RunSpec,
    protocol: R::Options,
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    // To name the message that caused a violation, a run must clone every message. To show the past of an anomaly's keys,
    // it must follow the store. Both are slow, so only a traced or recorded run does them. Another run is repeated for its
    // violation, unless it is part of a hunt.
    let (is_watched, is_hunted) = (context.is_watched(), context.coverage.is_on());
    let mut repeat = RunContext::default();
    repeat.keep_history = context.keep_history;
    let result = run_once::<R>(spec, protocol.clone(), context, is_watched, exceeded)?;
    let lacks_keys = result.ending.violation().is_some_and(|it| it.subjects.contested.is_some())
        && !AuditCheck::StoredTransactions.is_among(&spec.checks.monitors);
    if !(is_about_input(&result.ending) || lacks_keys) || is_watched || is_hunted {
        return Ok(result);
    }
    let named = run_once::<R>(spec, protocol, repeat, true, exceeded).ok();
    Ok(named.filter(|named| named.report.digest == result.report.digest).unwrap_or(result))
}

/// Whether a run ended because of a message that a replica received.
fn is_about_input(ending: &Ending) -> bool {
    ending.violation().is_some_and(|violation| violation.kind == FindingKind::ForbiddenInput)
}

/// Alerts the nemesis when an engine's flush reaches a condition.
fn watch_flushes<R: Replica>(world: &World<PacketOf<R>>, watch: Rc<Watch<R>>, alarms: SharedAlarms) {
    world.set_flush_alarm(move |node, path| {
        if path.starts_with(node::JOURNAL_DIR) {
            return None;
        }
        let reached = &mut alarms.borrow_mut().reached;
        reached.extend(
            watch.conditions_reached_by(node, NodeEvent::EngineFlushPending).map(|index| (index, node)),
        );
        (!reached.is_empty()).then(|| Wake::Alarm.encode())
    });
}

fn watch_factory<R: Replica>(
    harness: &Harness<PacketOf<R>>,
    protocol: &R::Options,
    monitor: Option<Rc<StoreMonitor>>,
) -> WatchFactory<R> {
    let profile = R::profile(protocol);
    let create = harness.watches(profile.log);
    let spec = Rc::clone(&harness.spec);
    let world = harness.world.clone();
    // Only a protocol with leases relies on its clocks.
    let suspicion = protocol.suspicion().filter(|_| protocol.clock_drift_bound().is_some());
    Box::new(move |group| {
        let watch = create(group).audited(&spec, &profile);
        suspicion.iter().for_each(|silence| watch.audit_leases(*silence.start()));
        if let Some(monitor) = monitor.clone() {
            let world = world.clone();
            watch.on_step(Box::new(move |step: &Step<'_>| {
                if let StepEffect::Changes(batch) = step.effect {
                    monitor.on_changes(world.now(), group, batch);
                }
            }));
        }
        watch
    })
}

fn run_once<R: Replica>(
    spec: &RunSpec,
    protocol: R::Options,
    context: RunContext,
    explains: bool,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let profile = R::profile(&protocol);
    let operators = u16::try_from(maintenance_tasks(spec).len())
        .expect("the number of maintenance tasks should fit in 16 bits");
    let recorder = context.recorder.clone();
    let harness = Harness::new(spec, context, operators, || None);
    notes::begin::<R>(recorder, &harness.world, spec);
    let groups = spec.transactions.as_ref().map_or(1, |transactions| 1 + transactions.groups());
    let monitor = StoreMonitor::new(spec, explains, SqlTier::table_layout(spec), &harness.records);
    let watches = Rc::new(Watches::new(groups, watch_factory::<R>(&harness, &protocol, monitor.clone())));
    if spec.conditions().iter().any(|condition| condition.mentions(NodeEvent::EngineFlushPending)) {
        watch_flushes(&harness.world, watches.of(GroupId(0)), Rc::clone(&harness.alarms));
    }
    if harness.uses_operation_order() {
        harness.records.borrow_mut().history.reserve(2 * spec.expected_operations());
        watches.of(GroupId(0)).collect_order(crate::service::sender_of);
    }
    if !profile.retries_are_safe {
        harness.world.exclude_old_requests();
    }
    let store = spec.transactions.clone().map(|layout| StoreMetadata::new(layout, monitor.clone()));
    let cluster = ProtocolCluster::<R> {
        sql: SqlTier::new(&harness.spec, store.as_ref(), &harness.records),
        store,
        spec: Rc::clone(&harness.spec),
        must_be_stable: protocol.is_stable()
            && spec.checks.monitors.iter().any(|name| name == stability::NAME),
        names_input: explains,
        input: None,
        factory: Rc::new(ServerFactory {
            spec: Rc::clone(&harness.spec),
            options: protocol,
            engine: StressOptions::new(spec, &harness.records),
            world: harness.world.clone(),
            watches: Rc::clone(&watches),
        }),
        failure_model: profile.failures,
        world: harness.world.clone(),
        watches: Rc::clone(&watches),
        servers: (0..spec.world.nodes).map(|_| None).collect(),
        minority: RequestsToMinority::default(),
        tail: QuietTail::default(),
        past: HostStats::default(),
        past_write_stalls: 0,
        clients: Vec::new(),
        retries_are_safe: profile.retries_are_safe,
        records: Rc::clone(&harness.records),
    };
    let mut result = harness.run_system(cluster, exceeded)?;
    if let Some(violation) = result.ending.violation() {
        result.add_facts(evidence::of(violation, &watches, monitor.as_deref()));
    }
    Ok(result)
}
