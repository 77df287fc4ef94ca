//! A run spec: a scenario with every choice about the world made from a seed.
//!
//! A spec is plain data, and it fully determines a run. Only the world's draws (keyed by the same seed) and the times of
//! state-aware faults are decided at run time. Replays of format 3 hold a spec as JSON, so a new field needs a default
//! that leaves old runs unchanged.
//!
//! Each kind of system has its own part: `built_in/`, `services/`, and the names and options in [`SystemSpec`] for Rust
//! programs. [`RunSpec`] is released, so it keeps some older settings of single kinds. Add no further one to it.

pub mod arrivals;
mod built_in;
mod exposure;
mod keys;
mod place;
pub mod plan;
mod read_back;
mod recovery;
pub mod saved;
mod schedule;
mod services;
mod sql;
mod system;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::Duration;

use checker::Consistency;
use contract::{Bugs, ClientId, Membership, NodeId, Seed, Time};
use serde::{Deserialize, Serialize};
use sim::code::BusyLoop;
use sim::config::{WorldConfig, WorldSettings};

pub use self::built_in::{EngineSpec, PlacementSpec, ServiceKind};
pub use self::exposure::{Exposure, FaultDetails, StallPlaces};
pub use self::keys::{KeyAccess, KeyDistribution};
pub use self::place::Place;
use self::plan::{
    Branch, Cause, Checks, ClientGroups, Limits, PlannedFault, Predicate, TransactionPlan, Trigger,
    WorkloadPlan,
};
pub use self::read_back::ReadBackSpec;
pub use self::recovery::RecoverySpec;
pub use self::schedule::ScheduleEntry;
pub use self::services::{
    ClientProtocol, ClientSpec, CommandSpec, ContainerSpec, ExitPolicy, HookSpec, HttpRequest, MaelstromSpec,
    MaelstromWorkload, MissingVariables, NodeCommands, OperatorSpec, OutputPatterns, Probe, ServiceSpec,
    ShelfSpec, SignalName, SparedPart, TestSpec, Topology, VariableSpec, VolumeSource, VolumeSpec, Withheld,
    WrittenVolume, protocols,
};
pub use self::sql::SqlSpec;
use self::system::Layout;
pub use self::system::SystemSpec;
use crate::measure::Expectation;

/// The most events of a shared start-up. It is the default of `budget.events`.
const SHARED_START_UP_EVENTS: u64 = 5_000_000;

/// The usual warm-up is a quarter of the run, but at most this long.
const WARM_UP_MAX: Duration = Duration::from_secs(1);

/// The description of one run.
///
/// With a [start-up](RunSpec::has_start_up), its times count from the start of the load. Those of a result always count
/// from the start of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunSpec {
    /// The scenario's name.
    pub scenario: String,
    /// The seed of every choice.
    pub seed: Seed,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The system under test.
    pub system: SystemSpec,
    /// The storage engine of a protocol's servers.
    pub engine: EngineSpec,
    /// Network, disks and clocks.
    pub world: WorldConfig,
    /// Further settings of the world, such as a shared machine.
    #[serde(default)]
    pub settings: WorldSettings,
    /// The workloads: at least one, unless the run has no clients.
    pub workloads: Vec<WorkloadPlan>,
    /// How each workload chooses its keys. A missing entry is the default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub key_accesses: Vec<KeyAccess>,
    /// The store's layout and commit mode, if clients run transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<TransactionPlan>,
    /// If given, each group of that store is on three of the servers. Otherwise every server has every group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<PlacementSpec>,
    /// The share of writes to that store whose answer is lost or whose request is repeated, 0 to 1.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lost_answers: f64,
    /// The most keys in one request, page or batch of that store's clients. By default they are large.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_keys: Option<NonZeroU32>,
    /// If given, clients run their transactions as SQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sql: Option<SqlSpec>,
    /// If given, nodes and clients speak Maelstrom's protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<MaelstromSpec>,
    /// If given, only these operations are invoked. Each is a client and an arrival number, from 0. The others still
    /// arrive and are skipped, so the listed ones do not change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Vec<(ClientId, u64)>>,
    /// The faults and the branches. Timed entries come first, in order of time. At equal times, they fire in this order.
    pub schedule: Vec<ScheduleEntry>,
    /// The clients that faults strike besides their nodes, by the faults' [`origin`](crate::spec::plan::origin).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub client_targets: BTreeMap<String, ClientGroups>,
    /// The further keys of faults, by their [`origin`](crate::spec::plan::origin).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fault_details: BTreeMap<String, FaultDetails>,
    /// The loops of commands in which other threads get to run. A run that meets a further one starts again with it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub busy_loops: Vec<BusyLoop>,
    /// The fault limit.
    #[serde(default)]
    pub limits: Limits,
    /// Whether that limit withholds `bit-rot` from a protocol's server until it has read its disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spares_recovery: bool,
    /// Whether a protocol's servers keep the requests that arrive during their first start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_first_requests: bool,
    /// Whether faults wait while a command's node is being set up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spares_set_up: bool,
    /// Whether a set-up that only writes files runs with a fixed seed, so that all runs can share its result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_set_up: bool,
    /// The seed of a slow [start-up](RunSpec::has_start_up), which other runs share. The run's own seeds and its
    /// [conditions](RunSpec::conditions) then count from the start of the load.
    ///
    /// A start-up that turns out to be quick ignores this seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_up_seed: Option<Seed>,
    /// Whether clients stop abandoning transactions when the quiet tail begins.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub spares_quiet_tail: bool,
    /// Whether commands get the variables that make Antithesis's SDKs report to the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub takes_assertions: bool,
    /// Whether the `PATH` of commands has the user's virtual environment, and the folders of the run's other programs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub extends_path: bool,
    /// The nodes of each zone. An unlisted node forms its own zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<Vec<NodeId>>,
    /// The place of each node, if the nodes were renumbered to put the first leader in a chosen place.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub places: Vec<Place>,
    /// The initial membership. By default all nodes vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founders: Option<Membership>,
    /// The checks.
    pub checks: Checks,
    /// The signatures of failed assertions that do not end the run. See
    /// [`Violation::spec_beyond`](crate::report::Violation::spec_beyond).
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub passed_over: BTreeSet<String>,
    /// Further demands on the quiet tail.
    #[serde(default, skip_serializing_if = "is_default")]
    pub recovery: RecoverySpec,
    /// When clients read their writes back.
    #[serde(default, skip_serializing_if = "is_default")]
    pub read_back: ReadBackSpec,
    /// Whether the run is inconclusive if clients try a node and it never answers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub all_nodes_serve: bool,
    /// The expectations about the run's measures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expectations: Vec<Expectation>,
    /// The end of the run. With [overtime](RunSpec::has_overtime) it is the end of the load, and the final reads follow.
    pub until: Time,
    /// The time after the preload that [measurements](crate::Measurements) leave out. It changes no event. By default a
    /// quarter of the remaining run, but at most a second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warm_up: Option<Duration>,
    /// The bound of the history check `stale-bounded`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staleness: Option<Duration>,
    /// No fault strikes or lasts beyond this moment.
    pub quiet_from: Time,
    /// The budget of events.
    pub events: u64,
    /// See [`RunSpec::starting_at`].
    #[serde(skip)]
    pub(crate) load_start: Time,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl RunSpec {
    /// A run with the required parts. It has no fault, no quiet tail and no budget of events, and its seed is the
    /// world's.
    pub fn new(
        scenario: String,
        system: SystemSpec,
        engine: EngineSpec,
        world: WorldConfig,
        workloads: Vec<WorkloadPlan>,
        checks: Checks,
        until: Time,
    ) -> Self {
        Self {
            scenario,
            seed: world.seed,
            bugs: Bugs::NONE,
            system,
            engine,
            world,
            settings: WorldSettings::default(),
            workloads,
            key_accesses: Vec::new(),
            transactions: None,
            placement: None,
            lost_answers: 0.0,
            batch_keys: None,
            sql: None,
            maelstrom: None,
            only: None,
            schedule: Vec::new(),
            client_targets: BTreeMap::new(),
            fault_details: BTreeMap::new(),
            busy_loops: Vec::new(),
            limits: Limits::default(),
            zones: Vec::new(),
            places: Vec::new(),
            founders: None,
            checks,
            passed_over: BTreeSet::new(),
            spares_recovery: false,
            keeps_first_requests: false,
            spares_set_up: false,
            shares_set_up: false,
            start_up_seed: None,
            spares_quiet_tail: false,
            takes_assertions: false,
            extends_path: false,
            recovery: RecoverySpec::default(),
            read_back: ReadBackSpec::default(),
            all_nodes_serve: false,
            expectations: Vec::new(),
            until,
            warm_up: None,
            staleness: None,
            quiet_from: until,
            events: u64::MAX,
            load_start: Time::ZERO,
        }
    }

    /// The faults of the schedule.
    pub fn faults(&self) -> impl Iterator<Item = &PlannedFault> {
        self.schedule.iter().filter_map(ScheduleEntry::fault)
    }

    /// Whether a longer run would have more faults.
    pub(crate) fn has_recurring_faults(&self) -> bool {
        self.faults().any(|fault| plan::origin(&fault.name) != fault.name || plan::is_of_swarm(fault))
    }

    /// The faults of the schedule, for changing them.
    pub fn faults_mut(&mut self) -> impl Iterator<Item = &mut PlannedFault> {
        self.schedule.iter_mut().filter_map(ScheduleEntry::fault_mut)
    }

    /// Confines the faults with this [`origin`](plan::origin) to some places.
    pub fn set_stall_places(&mut self, origin: &str, places: StallPlaces) {
        self.fault_details.entry(origin.to_owned()).or_default().places = Some(places);
    }

    /// The places to which a fault is confined.
    pub fn stall_places(&self, fault: &PlannedFault) -> Option<&StallPlaces> {
        self.fault_details.get(plan::origin(&fault.name))?.places.as_ref()
    }

    /// The branches, in order of time.
    pub fn branches(&self) -> impl DoubleEndedIterator<Item = Branch> {
        self.schedule.iter().filter_map(ScheduleEntry::branch)
    }

    /// Restores the order of the schedule after a change of times.
    pub fn sort_schedule(&mut self) {
        self.schedule.sort_by_key(|entry| entry.time().unwrap_or(Time::FAR));
    }

    /// Sorts the schedule, and gives its entries new ids in that order.
    pub fn renumber_schedule(&mut self) {
        self.sort_schedule();
        (0..).zip(&mut self.schedule).for_each(|(id, entry)| entry.set_id(id));
    }

    /// Whether only the load ends at [`RunSpec::until`]. The run then goes on until each client has finished.
    pub fn has_overtime(&self) -> bool {
        let layout = self.system.layout();
        let checks_replicas = self.recovery.redundancy || layout.compares_states();
        self.read_back.at_end || self.call_model().is_some() || layout.has_start_up() || checks_replicas
    }

    /// The spec without the parts that only its load reads. Runs with equal results have the same start-up.
    #[must_use]
    pub fn without_load(&self) -> Self {
        let is_shared = self.start_up_seed.is_some();
        // The watches of a run count its steps from the start, and so its conditions after a start-up of its own.
        let is_watched = |entry: &&ScheduleEntry| {
            matches!(entry, ScheduleEntry::AfterStep(_)) || entry.time().is_none() && !is_shared
        };
        Self {
            // A long run has a larger budget, which must not give it another start-up.
            events: if is_shared { self.events.min(SHARED_START_UP_EVENTS) } else { self.events },
            seed: self.start_up_seed.unwrap_or(self.seed),
            world: WorldConfig { seed: self.start_up_seed.unwrap_or(self.world.seed), ..self.world.clone() },
            only: None,
            schedule: self.schedule.iter().filter(is_watched).cloned().collect(),
            client_targets: BTreeMap::new(),
            fault_details: BTreeMap::new(),
            checks: Checks { liveness: None, ..self.checks.clone() },
            recovery: RecoverySpec { redundancy: false, ..self.recovery },
            read_back: ReadBackSpec::default(),
            expectations: Vec::new(),
            until: Time::ZERO,
            warm_up: None,
            quiet_from: Time::ZERO,
            ..self.clone()
        }
    }

    /// The spec in the time of a run whose load starts at `start`.
    pub(crate) fn starting_at(&self, start: Time) -> Self {
        let mut spec = Self { load_start: start, ..self.clone() };
        let of_faults = spec.schedule.iter_mut().filter_map(ScheduleEntry::time_mut);
        let of_windows = spec.expectations.iter_mut().flat_map(|it| [&mut it.from, &mut it.until]);
        for time in of_faults.chain(of_windows).chain([&mut spec.until, &mut spec.quiet_from]) {
            *time = start + time.since(Time::ZERO);
        }
        spec
    }

    /// The time after which clients take no more arrivals. Without overtime, the end of the run stops them instead.
    pub fn load_end(&self) -> Time {
        if self.has_overtime() { self.until } else { Time::FAR }
    }

    /// Whether the run would end with its load, but for the read-back.
    pub(crate) fn has_overtime_for_read_back(&self) -> bool {
        self.read_back.at_end && self.call_model().is_none()
    }

    /// About how many operations clients will invoke. The estimate is at most a million, because the budget of events may
    /// end the run early.
    pub fn expected_operations(&self) -> usize {
        let seconds = self.until.since(Time::ZERO).as_secs_f64();
        let operations: f64 = self.workloads.iter().map(|workload| workload.rate * seconds).sum();
        operations.min(1e6) as usize
    }

    /// The states that faults wait for, each once.
    pub fn conditions(&self) -> Vec<Predicate> {
        let mut conditions: Vec<Predicate> = Vec::new();
        for fault in self.faults() {
            let condition = match &fault.trigger {
                Trigger::When { condition, .. } | Trigger::Nth(Cause { condition, .. }) => condition,
                Trigger::At(_) => continue,
            };
            if !conditions.contains(condition) {
                conditions.push(condition.clone());
            }
        }
        conditions
    }

    /// The initial membership.
    pub fn founders(&self) -> Membership {
        let all = || Membership::of((1..=self.world.nodes).map(NodeId));
        self.founders.clone().unwrap_or_else(all)
    }

    /// The index of a client's workload. Workloads are assigned round-robin.
    pub fn workload_of(&self, client: ClientId) -> usize {
        client.slot() % self.workloads.len()
    }

    /// The settings of a client's workload.
    pub fn plan_of(&self, client: ClientId) -> &WorkloadPlan {
        &self.workloads[self.workload_of(client)]
    }

    /// How many clients share the workload at an index.
    pub fn clients_of(&self, workload: usize) -> usize {
        usize::from(self.world.clients).saturating_sub(workload).div_ceil(self.workloads.len())
    }

    /// How the workload at an index chooses its keys.
    pub fn key_access(&self, workload: usize) -> KeyAccess {
        self.key_accesses.get(workload).copied().unwrap_or_default()
    }

    /// The length of the longest preload. No workload begins before its end.
    pub fn preload(&self) -> Duration {
        self.key_accesses.iter().filter_map(|access| access.preload).max().unwrap_or_default()
    }

    /// Whether the load waits for the end of the preload.
    pub fn starts_loaded(&self) -> bool {
        self.key_accesses.iter().any(|access| access.starts_loaded)
    }

    /// How many keys a client preloads. The clients of a workload take its keys in turn.
    pub fn preloads_of(&self, client: ClientId) -> u64 {
        let (workload, place) = (self.workload_of(client), client.slot() / self.workloads.len());
        let keys = self.key_access(workload).preload.map_or(0, |_| self.workloads[workload].keys);
        (keys as usize).saturating_sub(place).div_ceil(self.clients_of(workload).max(1)) as u64
    }

    /// How many keys all clients preload.
    pub(crate) fn preloaded_keys(&self) -> u64 {
        (1..=self.world.clients).map(|client| self.preloads_of(ClientId(client))).sum()
    }

    /// The model that operations must keep. Transactions have an isolation level instead.
    pub fn consistency(&self) -> Consistency {
        let named =
            Consistency::NAMED.iter().find(|(_, name)| *name == self.checks.history).map(|(it, _)| *it);
        self.staleness.map(Consistency::StaleBounded).or(named).unwrap_or_default()
    }

    /// The end of the preload and the warm-up.
    pub fn measured_from(&self) -> Time {
        let start = (self.load_start + self.preload()).min(self.until);
        start + self.warm_up.unwrap_or_else(|| (self.until.since(start) / 4).min(WARM_UP_MAX))
    }
}
