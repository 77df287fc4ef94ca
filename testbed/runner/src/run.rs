//! Runs a plan with the servers and clients of a protocol.

use std::cell::RefCell;
use std::rc::Rc;

use contract::{
    Address, Cluster, Control, GroupId, Membership, NodeId, OpId, Packet, ProtocolOptions, Replica, Role,
    Seed, Time,
};
use node::{HostOptions, HostStats, Setup};
use sim::fault::Fault;
use sim::{Event, Injected, SimEnv, World, WorldConfig};
use storage::journal::JournalOptions;

use crate::clients::AnyClient;
use crate::conduct::{Population, conduct, strike, takes_down, watch_over};
use crate::engine::{self, AnyEngine, AnyOptions};
use crate::judge::Judge;
use crate::limit::{Ask, Unfinished};
use crate::measure::{Gauges, Moment, Sample};
use crate::minority::Minority;
use crate::nemesis::{Ground, Nemesis, SharedAlarms, Stop, Wake};
use crate::panics::Caught;
use crate::plan::{self, Plan};
use crate::records::{Records, SharedRecords};
use crate::replica::{self, AnyReplica};
use crate::report::{Finding, Operations, Storage, Verdict};
use crate::service::AnyService;
use crate::stability::{self, Phase};
use crate::transaction::operator::chores;
use crate::watch::{Seen, Watch};
use crate::{coverage, observe};

pub use crate::conduct::{Run, RunOptions, TraceSink};

/// A packet between a protocol's servers and clients.
type PacketOf<R> = node::PacketOf<R, AnyService>;
type Env<R> = SimEnv<PacketOf<R>>;
type Server<R> = node::Server<R, AnyService, AnyEngine, Env<R>>;

/// The size of one segment of a node's journal, unless the plan says.
const SEGMENT_BYTES: usize = 256 * 1024;
/// How many entries a node applies before it flushes its engine, unless the plan says.
const FLUSH_EVERY: usize = 256;
/// The size of one part of a snapshot.
const CHUNK_BYTES: usize = 64 * 1024;
/// How many requests may wait at one node.
const WAITING_REQUESTS: usize = 10_000;

/// The monitor whose findings are about a message.
const LAWS: &str = "protocol-laws";

/// The nodes of a run and the world they live in.
struct Arena<R: Replica> {
    plan: Plan,
    options: R::Options,
    engine: AnyOptions,
    world: World<PacketOf<R>>,
    /// One for each group.
    watches: Vec<Rc<Watch<R>>>,
    servers: Vec<Option<Server<R>>>,
    minority: Minority,
    /// The statistics of hosts that have crashed.
    past: HostStats,
    clients: Vec<AnyClient<R::Message>>,
    /// Whether the protocol deduplicates retried requests.
    retries_are_safe: bool,
    must_be_stable: bool,
    /// Whether a finding names the message that broke a law. That costs a copy of every message.
    names_input: bool,
    /// That message and its sender.
    input: Option<String>,
    records: SharedRecords,
}

impl<R: Replica> Arena<R> {
    fn start_server(&mut self, node: NodeId) {
        let groups = (0..).map(GroupId).zip(&self.watches);
        let groups: Vec<_> = groups.map(|(group, watch)| self.group(node, group, watch)).collect();
        let report_every =
            self.plan.transactions.as_ref().and_then(|transactions| transactions.balance_every);
        self.servers[node.slot()] = Some(node::Server::start(groups.into_iter(), report_every));
    }

    /// Returns the setup and the service of a server's replica in a group.
    fn group(
        &self,
        node: NodeId,
        group: GroupId,
        watch: &Rc<Watch<R>>,
    ) -> (Setup<R, AnyEngine, Env<R>>, AnyService) {
        let (bugs, sizes) = (self.plan.bugs, engine::sizes(&self.plan));
        let mut cluster = Cluster::new(node, self.plan.world.nodes, self.options.clone());
        cluster.group = group;
        cluster.founders = self.plan.founders();
        cluster.bugs = bugs;
        let setup = Setup {
            cluster,
            env: self.world.env(node),
            fs: self.world.fs(node),
            engine: self.engine,
            options: HostOptions {
                journal: JournalOptions {
                    segment_bytes: sizes.journal.unwrap_or(SEGMENT_BYTES) as u64,
                    bugs,
                },
                flush_every: sizes.flush_every.unwrap_or(FLUSH_EVERY) as u64,
                chunk_bytes: CHUNK_BYTES,
                waiting_requests: WAITING_REQUESTS,
            },
            observer: Rc::<Watch<R>>::clone(watch),
        };
        (setup, AnyService::of(&self.plan, group))
    }

    #[cold]
    fn deliver_and_name(&mut self, node: NodeId, from: Address, message: PacketOf<R>) {
        let Some(server) = &self.servers[node.slot()] else { return };
        let was_lawful = self.finding().is_none();
        server.on_packet(from, message.clone());
        if was_lawful && self.finding().is_some_and(|finding| finding.check == LAWS) {
            self.input = Some(format!("; {from} sent it: {message}"));
        }
    }

    /// The replica counters of all groups.
    fn seen(&self) -> Seen {
        self.watches.iter().map(|watch| watch.seen()).reduce(Seen::and).expect("a run has a group")
    }

    fn gauges(&self) -> Gauges {
        let up = (1..).map(NodeId).zip(&self.servers);
        let up: Vec<_> = up.filter_map(|(node, server)| Some((node, server.as_ref()?))).collect();
        let membership = Ground::membership(self);
        let mut gauges = Gauges { voters: membership.voters.len() as u64, ..Gauges::default() };
        for (group, watch) in (0..).map(GroupId).zip(&self.watches) {
            let (mut least, mut most) = (u64::MAX, 0);
            for (node, view) in up.iter().filter_map(|(node, server)| Some((*node, server.view(group)?))) {
                let (applied, entries) = watch.log_of(node, view.last.index);
                (least, most) = (least.min(applied.0), most.max(applied.0));
                gauges.leaders += u64::from(view.role == Role::Leader);
                gauges.epoch = gauges.epoch.max(view.epoch.0);
                gauges.log_entries = gauges.log_entries.max(entries);
            }
            gauges.leaders_apart = gauges.leaders_apart.max(self.lead_of(group).unwrap_or(0) as u64);
            gauges.lag = gauges.lag.max(most.saturating_sub(least));
        }
        gauges
    }

    /// How many more groups a group's leader leads than the idlest node that could replace it. Groups may have different
    /// members, because a membership change can fail in some of them.
    fn lead_of(&self, group: GroupId) -> Option<usize> {
        let server =
            |node: &NodeId| self.servers[node.slot()].as_ref().filter(|server| server.failure().is_none());
        let led = |server: &Server<R>| server.views().filter(|(_, view)| view.role == Role::Leader).count();
        let leader = server(&self.leader_of(group)?)?;
        let members = leader.membership(group)?;
        led(leader)
            .checked_sub(members.voters.difference(&members.witnesses).filter_map(server).map(led).min()?)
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

impl<R: Replica> Population for Arena<R> {
    type Message = PacketOf<R>;

    fn start(&mut self) {
        for node in (1..=self.plan.world.nodes).map(NodeId) {
            self.start_server(node);
        }
        let env = |client| self.world.env(client);
        self.clients = AnyClient::start_all(&self.plan, env, self.retries_are_safe, &self.records);
    }

    #[inline(always)]
    fn next(&mut self, world: &World<PacketOf<R>>, until: Time) -> Option<Event<PacketOf<R>>> {
        world.next(until)
    }

    // An event is large: it is not to be moved once more.
    #[inline(always)]
    fn take(&mut self, event: Event<PacketOf<R>>) {
        match event {
            Event::Message { to: Address::Node(node), from, message } => {
                if let Packet::Request { request, .. } = &message {
                    self.minority.asked(node, request.client, request.seq);
                }
                if self.names_input {
                    self.deliver_and_name(node, from, message);
                } else if let Some(server) = &self.servers[node.slot()] {
                    server.on_packet(from, message);
                }
            }
            Event::Message { to: Address::Client(client), from, message } => {
                let Packet::Response { response, .. } = message else {
                    unreachable!("servers only answer clients")
                };
                if let (Address::Node(server), Ok(_)) = (from, &response.result) {
                    self.minority.answered(server, client, response.seq);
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
            Event::Disconnect { .. } => unreachable!("only servers open streams, to each other"),
            Event::Control(_) | Event::DiskOp { .. } => {
                unreachable!("it is no affair of servers and clients")
            }
        }
    }

    /// The nemesis may have cut links, or mended some.
    fn look_around(&mut self, nemesis: &Nemesis) {
        let members = Ground::membership(self);
        let reaches = |from: NodeId, to: NodeId| !self.world.is_cut(from, to);
        self.minority.look(self.plan.world.nodes, &members, reaches);
        if self.must_be_stable {
            let reaches = |from, to| self.is_up(from) && self.is_up(to) && (from == to || reaches(from, to));
            let nodes = || (1..=self.plan.world.nodes).map(NodeId);
            let links: Vec<bool> =
                nodes().flat_map(|from| nodes().map(move |to| reaches(from, to))).collect();
            let reaches = |from: NodeId, to: NodeId| links[from.slot() * self.servers.len() + to.slot()];
            self.watches[0].enter(Phase::of(nemesis, self.plan.world.nodes, reaches));
        }
    }

    fn finding(&self) -> Option<Finding> {
        let mut finding = self.watches.iter().find_map(|watch| watch.finding())?;
        finding.message.extend(self.input.clone());
        Some(finding)
    }

    fn sample(&self, records: &Records) -> Sample {
        let moment = Moment {
            at: self.world.now(),
            world: self.world.stats(),
            seen: self.seen(),
            operations: Operations::of(records),
            storage: Storage::of(self.stats()),
            transactions: records.counts,
            gauges: self.gauges(),
        };
        Sample {
            moment,
            availability: records.availability(self.world.now()),
            minority: self.minority.counts,
            leader: Ground::leader(self).map_or(0, |leader| leader.0.into()),
            swaps: records.swaps,
            locks: records.visitors.counts,
            disk_bytes: (1..=self.plan.world.nodes)
                .map(|node| self.world.disk_bytes(NodeId(node)))
                .max()
                .unwrap_or(0),
        }
    }

    fn state_of_nodes(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut up = 0;
        for (node, server) in (1..).map(NodeId).zip(&self.servers) {
            let state = match server {
                None => "down".to_owned(),
                Some(server) => match (server.view(GroupId(0)), server.failure()) {
                    (Some(view), _) => {
                        up += 1;
                        let leader = view.leader.map_or("nobody".to_owned(), |leader| leader.to_string());
                        let members = server.membership(GroupId(0)).unwrap_or_default();
                        format!(
                            "{} of term {}, follows {leader}, its log ends at {}, committed up to {}, members {members}",
                            view.role, view.epoch.0, view.last.index.0, view.commit.0
                        )
                    }
                    (None, Some(failure)) => format!("stopped: {failure}"),
                    (None, None) => "still recovering".to_owned(),
                },
            };
            lines.push(format!("{node} is {state}"));
        }
        let membership = Ground::membership(self);
        let is_up =
            |node: NodeId| self.servers[node.slot()].as_ref().is_some_and(|s| s.view(GroupId(0)).is_some());
        let whether = if membership.is_quorum(is_up) { "a quorum" } else { "no quorum" };
        let nodes = self.servers.len();
        lines.push(format!("{up} of {nodes} nodes are up, {whether} of those who vote: {membership}"));
        let leader = Ground::leader(self).map_or("nobody leads".to_owned(), |node| format!("{node} leads"));
        lines.push(format!("{leader}, after {} elections", self.seen().elections));
        let others = (0..).map(GroupId).zip(&self.watches).skip(1);
        lines.extend(others.map(|(group, _)| match self.leader_of(group) {
            Some(node) => format!("{node} leads {group}"),
            None => format!("nobody leads {group}"),
        }));
        lines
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
        self.options.ignores_outsiders() || !(0..self.watches.len() as u32).map(GroupId).any(is_disrupted)
    }

    fn close(&mut self) {
        self.watches.iter().for_each(|watch| watch.close());
    }

    fn explain(&self, panic: &Caught) -> Finding {
        panic.finding(self.world.acting().map(|who| who.to_string()), self.world.now())
    }

    fn losses(&self) -> Vec<String> {
        self.watches.iter().flat_map(|watch| watch.losses()).collect()
    }

    fn order(&self, records: &Records) -> Vec<OpId> {
        self.watches[0].take_order().map_or_else(Vec::new, |order| order.operations(records))
    }
}

impl<R: Replica> Ground for Arena<R> {
    fn now(&self) -> Time {
        self.world.now()
    }

    fn wake_at(&self, at: Time, wake: Wake) {
        self.world.schedule(at, wake.encode());
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader_of(GroupId(0))
    }

    fn is_up(&self, node: NodeId) -> bool {
        self.servers[node.slot()].is_some()
    }

    fn remembers(&self, node: NodeId) -> bool {
        let server = self.servers[node.slot()].as_ref();
        let Some(server) = server else { return false };
        let recovered = server.views().filter(|(_, view)| view.role != Role::Recovering);
        recovered.count() == self.watches.len()
    }

    fn stop(&self, node: NodeId) -> Option<Stop> {
        let failure = self.servers[node.slot()].as_ref()?.failure()?;
        Some(Stop { why: failure.to_string(), corrupt: failure.is_corruption() })
    }

    fn inject(&mut self, fault: &Fault) -> (Injected, Option<String>) {
        let down = takes_down(fault);
        if let Some(server) = down.and_then(|node| self.servers[node.slot()].take()) {
            self.past += server.stats();
        }
        let struck = strike(&self.world, fault);
        if let Some(node) = down {
            self.watches.iter().for_each(|watch| watch.went_down(node));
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

    fn membership(&self) -> Membership {
        let leader = Ground::leader(self).and_then(|node| self.servers[node.slot()].as_ref());
        let known = leader.and_then(|leader| leader.membership(GroupId(0)));
        known.unwrap_or_else(|| self.plan.founders())
    }

    fn steps(&self, node: NodeId, to: &Membership) -> Vec<Membership> {
        // An earlier change may have failed in some groups, so they may start from other members.
        let others = (1..self.watches.len() as u32).map(GroupId);
        let others = others.filter_map(|group| self.servers[node.slot()].as_ref()?.membership(group));
        let starts = [Ground::membership(self)].into_iter().chain(others);
        starts.flat_map(|from| self.options.steps(node, &from, to)).collect()
    }

    fn control(&mut self, node: NodeId, control: Control) {
        // An election on request is no instability.
        self.watches[0].enter(Phase::default());
        if let Some(server) = &self.servers[node.slot()] {
            server.control(&control);
        }
    }

    fn reseed(&mut self, seed: Seed) {
        self.world.reseed(seed);
    }

    fn note(&self, text: &str) {
        self.world.note(&[], || text.to_owned());
    }
}

/// [`run_within`] with one of this project's protocols.
///
/// # Errors
/// If a limit was reached.
pub fn run_built_in_within(
    plan: &Plan,
    protocol: replica::AnyOptions,
    options: RunOptions,
    exceeded: &mut Ask<'_>,
) -> Result<Run, Unfinished> {
    run_within::<AnyReplica>(plan, protocol, options, exceeded)
}

/// Runs a plan with a protocol. A panic inside the run becomes a finding, because assertions state laws. If `exceeded`
/// returns a limit, the run ends and frees its memory.
///
/// `exceeded` is polled every few hundred events, and during the check of a whole history. It does not interrupt a call
/// to the transaction checker or to the on-the-fly checker.
///
/// # Errors
/// If a limit was reached.
pub fn run_within<R: Replica>(
    plan: &Plan,
    protocol: R::Options,
    options: RunOptions,
    exceeded: &mut Ask<'_>,
) -> Result<Run, Unfinished> {
    // Most runs break no law. So a run copies messages only if it is watched, or when it is repeated for its finding.
    let is_watched = options.trace.is_some() || observe::is_on();
    let again = RunOptions { trace: None, keep_history: options.keep_history };
    let run = run_once::<R>(plan, protocol.clone(), options, is_watched, exceeded)?;
    let broke_law = matches!(&run.report.verdict, Verdict::Violation(finding) if finding.check == LAWS);
    if !broke_law || is_watched || coverage::interest().is_some() {
        return Ok(run);
    }
    let named = run_once::<R>(plan, protocol, again, true, exceeded).ok();
    Ok(named.filter(|named| named.report.digest == run.report.digest).unwrap_or(run))
}

/// Alerts the nemesis when an engine's flush reaches a condition.
fn watch_flushes<R: Replica>(world: &World<PacketOf<R>>, watch: Rc<Watch<R>>, alarms: SharedAlarms) {
    world.set_flush_alarm(move |node, path| {
        if path.starts_with(node::JOURNAL_DIR) {
            return None;
        }
        let reached = &mut alarms.borrow_mut().reached;
        reached.extend(watch.reached_by(node, plan::Event::EngineFlushPending).map(|place| (place, node)));
        (!reached.is_empty()).then(|| Wake::Alarm.encode())
    });
}

fn run_once<R: Replica>(
    plan: &Plan,
    protocol: R::Options,
    options: RunOptions,
    names_input: bool,
    exceeded: &mut Ask<'_>,
) -> Result<Run, Unfinished> {
    let profile = R::profile(&protocol);
    let operators = u16::try_from(chores(plan).len()).expect("a database has a few chores");
    let world = World::new(&WorldConfig { clients: plan.world.clients + operators, ..plan.world.clone() });
    if let Some(machine) = plan.machine() {
        world.share(machine);
    }
    if let Some(trace) = options.trace {
        world.set_trace(trace);
    }
    observe::begin(&world, || None);
    let alarms = SharedAlarms::default();
    let records = Rc::new(RefCell::new(Records::new(plan.quiet_from)));
    let groups = plan.transactions.as_ref().map_or(1, |transactions| 1 + transactions.groups());
    let watches = (0..groups)
        .map(GroupId)
        .map(|group| Rc::new(watch_over((group, profile.log), plan, &world, &alarms, &records)));
    let watches: Vec<_> = watches.collect();
    if plan.conditions().iter().any(|condition| condition.mentions(plan::Event::EngineFlushPending)) {
        watch_flushes(&world, Rc::clone(&watches[0]), Rc::clone(&alarms));
    }
    let judge = Judge::new(plan, options.keep_history);
    if judge.takes_order() {
        records.borrow_mut().history.reserve(2 * plan.expected_operations());
    } else {
        // It would grow with the run.
        watches.iter().for_each(|watch| drop(watch.take_order()));
    }
    let retries_are_safe = profile.retries_are_safe;
    let arena = Arena::<R> {
        plan: plan.clone(),
        must_be_stable: protocol.is_stable()
            && plan.checks.monitors.iter().any(|name| name == stability::NAME),
        names_input,
        input: None,
        options: protocol,
        engine: engine::options(plan),
        world: world.clone(),
        watches,
        servers: (0..plan.world.nodes).map(|_| None).collect(),
        minority: Minority::default(),
        past: HostStats::default(),
        clients: Vec::new(),
        retries_are_safe,
        records: Rc::clone(&records),
    };
    let nemesis = Nemesis::new(plan, profile.failures, arena.options.clock_drift_bound(), alarms, &arena);

    conduct(world, plan, arena, nemesis, &records, judge, exceeded)
}
