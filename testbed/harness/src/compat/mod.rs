//! The released types and functions that have successors, and the conversions between them.
//!
//! Programs may construct these types, so their fields are fixed. Each is also exported at its released path. Only this
//! module packs data into strings or passes observers through the current thread.
//!
//! | Released | Successor |
//! |---|---|
//! | [`Plan`], [`EnginePlan`] | [`RunSpec`], [`EngineSpec`] |
//! | [`RunOptions`], [`record`], [`collect`] | [`RunContext`] |
//! | [`Run`] | [`RunResult`] |
//! | [`SystemUnderTest`], [`FaultTarget`] | [`System`](crate::System), [`Nodes`](crate::nemesis::Nodes) |
//! | [`Moment`], [`Measure`] | [`Sample`] |

#![expect(deprecated, reason = "this module implements the deprecated items")]

mod adapter;
mod sentences;
mod system;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::rc::Rc;

use checker::formats::Recording;
use contract::kv::{Op, Ret};
use contract::{
    Bugs, ClientId, FailureModel, GroupId, History, Membership, NodeId, OpId, Replica, Seed, Time,
};
use serde::{Deserialize, Serialize};
use sim::WorldStats;
use sim::config::{Machine, WorldConfig, WorldSettings};
use timeline::{Recorder, Timeline};

use self::adapter::{Access, Adapter};
pub use self::system::{FaultTarget, SystemUnderTest};
use crate::harness::context::{RunContext, RunResult, TraceSink};
use crate::harness::recording::{NotRecorded, recording};
use crate::history::records::{Recorded, Records, TransactionHistory};
use crate::measure::counts::{Operations, Seen, Storage, TransactionCounts};
use crate::measure::{Claim, Expectation, Gauges, MEASURES, Sample, TimingLog, Window};
use crate::nemesis::{Nemesis, SharedAlarms};
use crate::observe::Logging;
use crate::report::{Fired, Report};
use crate::spec::plan::{
    self, Branch, Checks, Draw, Kind, Limits, PlannedFault, Predicate, TransactionPlan, Trigger, WorkloadPlan,
};
use crate::spec::{EngineSpec, RunSpec, ScheduleEntry, SystemSpec};
use crate::watch::coverage::{Coverage, Interest, Visit};
use crate::watch::{Surroundings, Watch};

/// Separates the versions of a program in [`Plan::protocol`].
const VERSION_SEPARATOR: &str = ", ";
/// Precedes the JSON of a shared machine in [`Plan::engine`].
const MACHINE_PREFIX: &str = " machine=";

/// A scenario with every choice made. Replays of format 2 hold one.
#[deprecated(note = "use `RunSpec`")]
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The scenario's name.
    pub scenario: String,
    /// The seed of every choice.
    pub seed: Seed,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The protocol's name, or the names of a program's versions, separated by commas.
    pub protocol: String,
    /// The storage engine's name, followed by its sizes if any are set: see [`EnginePlan`].
    pub engine: String,
    /// The protocol's own options.
    pub options: serde_json::Value,
    /// How much a node keeps in memory before it writes a table, in bytes.
    pub memtable_bytes: usize,
    /// Network, disks and clocks.
    pub world: WorldConfig,
    /// The workloads: at least one.
    pub workloads: Vec<WorkloadPlan>,
    /// The store's layout and commit mode, if clients run transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<TransactionPlan>,
    /// If given, only these operations are invoked. Each is a client and an arrival number, from 0. The others still
    /// arrive and are skipped, so the listed ones do not change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Vec<(ClientId, u64)>>,
    /// The faults and the branches. Timed faults come first, in order of time.
    pub faults: Vec<PlannedFault>,
    /// The fault limit.
    #[serde(default)]
    pub limits: Limits,
    /// The nodes of each zone. An unlisted node forms its own zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<Vec<NodeId>>,
    /// The initial membership. By default all nodes vote.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founders: Option<Membership>,
    /// The checks.
    pub checks: Checks,
    /// The expectations about the run's measures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expectations: Vec<Expectation>,
    /// The end of the run.
    pub until: Time,
    /// No fault strikes or lasts beyond this moment.
    pub quiet_from: Time,
    /// How many events the run may take.
    pub events: u64,
}

impl From<&Plan> for RunSpec {
    /// An engine's text that does not parse becomes its name, and a malformed branch stays a fault. Loading a replay
    /// refuses both.
    fn from(plan: &Plan) -> Self {
        let plan = plan.clone();
        let engine = EnginePlan::parse(&plan.engine);
        let engine = engine.unwrap_or(EnginePlan { name: &plan.engine, ..EnginePlan::default() });
        let mut settings = WorldSettings::default();
        settings.machine = engine.machine;
        let has_fault = |kind| plan.faults.iter().any(|fault| fault.action.kind == kind);
        settings.old_datagrams = has_fault(Kind::Redeliver);
        let lists_files = has_fault(Kind::LostFile);
        let entry = |fault: PlannedFault| match fault.branch() {
            Some(branch) => ScheduleEntry::Branch { id: fault.id, branch },
            None => ScheduleEntry::Fault(fault),
        };
        Self {
            passed_over: BTreeSet::new(),
            scenario: plan.scenario,
            seed: plan.seed,
            bugs: plan.bugs,
            system: system_of(&plan.protocol, plan.options),
            engine: EngineSpec { lists_files, ..engine.to_spec(plan.memtable_bytes) },
            world: plan.world,
            settings,
            workloads: plan.workloads,
            key_accesses: Vec::new(),
            transactions: plan.transactions,
            placement: None,
            lost_answers: 0.0,
            batch_keys: None,
            sql: None,
            maelstrom: None,
            only: plan.only,
            schedule: plan.faults.into_iter().map(entry).collect(),
            client_targets: BTreeMap::new(),
            fault_details: BTreeMap::new(),
            busy_loops: Vec::new(),
            takes_assertions: false,
            extends_path: false,
            load_start: Time::ZERO,
            limits: plan.limits,
            spares_recovery: false,
            keeps_first_requests: false,
            spares_set_up: false,
            shares_set_up: false,
            start_up_seed: None,
            spares_quiet_tail: false,
            read_back: Default::default(),
            all_nodes_serve: false,
            zones: plan.zones,
            places: Vec::new(),
            founders: plan.founders,
            checks: plan.checks,
            recovery: Default::default(),
            expectations: plan.expectations,
            until: plan.until,
            warm_up: None,
            staleness: None,
            quiet_from: plan.quiet_from,
            events: plan.events,
        }
    }
}

/// The system that [`Plan::protocol`] and [`Plan::options`] stand for.
pub fn system_of(protocol: &str, options: serde_json::Value) -> SystemSpec {
    let mut names = protocol.split(VERSION_SEPARATOR).map(str::to_owned);
    SystemSpec {
        service: Default::default(),
        name: names.next().unwrap_or_default(),
        later_versions: names.collect(),
        options,
        commands: None,
    }
}

impl From<RunSpec> for Plan {
    /// A plan cannot hold the newer fields, such as [`RunSpec::client_targets`].
    fn from(spec: RunSpec) -> Self {
        let engine = EnginePlan {
            name: &spec.engine.name,
            page: spec.engine.page_bytes,
            level: spec.engine.level_bytes,
            cache: spec.engine.cache_bytes,
            flush_every: spec.engine.flush_every,
            journal: spec.engine.journal_bytes,
            machine: spec.settings.machine,
        };
        let fault = |entry| match entry {
            // The faults of a plan cannot wait, so they strike at their time.
            ScheduleEntry::Fault(fault)
            | ScheduleEntry::BeforeCall { fault, .. }
            | ScheduleEntry::AfterStep(fault) => fault,
            ScheduleEntry::Branch { id, branch } => PlannedFault { id, ..branch.into() },
        };
        Self {
            scenario: spec.scenario,
            seed: spec.seed,
            bugs: spec.bugs,
            protocol: Vec::from_iter(spec.system.names()).join(VERSION_SEPARATOR),
            engine: engine.to_string(),
            options: spec.system.options,
            memtable_bytes: spec.engine.memtable_bytes,
            world: spec.world,
            workloads: spec.workloads,
            transactions: spec.transactions,
            only: spec.only,
            faults: spec.schedule.into_iter().map(fault).collect(),
            limits: spec.limits,
            zones: spec.zones,
            founders: spec.founders,
            checks: spec.checks,
            expectations: spec.expectations,
            until: spec.until,
            quiet_from: spec.quiet_from,
            events: spec.events,
        }
    }
}

impl Plan {
    /// See [`RunSpec::conditions`].
    pub fn conditions(&self) -> Vec<Predicate> {
        RunSpec::from(self).conditions()
    }

    /// See [`RunSpec::founders()`].
    pub fn founders(&self) -> Membership {
        RunSpec::from(self).founders()
    }

    /// See [`RunSpec::clients_of`].
    pub fn clients_of(&self, workload: usize) -> usize {
        RunSpec::from(self).clients_of(workload)
    }

    /// See [`RunSpec::arrivals_after`].
    pub fn arrivals_after(&self, from: Time) -> Vec<(ClientId, u64)> {
        RunSpec::from(self).arrivals_after(from)
    }

    /// See [`RunSpec::recorded`].
    ///
    /// # Errors
    /// If there is nothing to record, or two kinds.
    pub fn recorded(&self) -> Result<Recorded, NotRecorded> {
        RunSpec::from(self).recorded()
    }

    /// The branches, in order of time.
    pub fn branches(&self) -> impl DoubleEndedIterator<Item = Branch> {
        self.faults.iter().filter_map(PlannedFault::branch)
    }

    /// The engine's name and sizes, without the machine.
    pub fn engine_alone(&self) -> &str {
        self.engine.split_once(MACHINE_PREFIX).map_or(&self.engine, |(engine, _)| engine)
    }

    /// The machine that all nodes and clients share, if they do.
    pub fn machine(&self) -> Option<Machine> {
        EnginePlan::parse(&self.engine)?.machine
    }
}

/// The content of [`Plan::engine`], such as `lsm page=512 machine={…}`. Sizes are in bytes. `None` leaves the default.
#[deprecated(note = "use `EngineSpec`")]
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct EnginePlan<'a> {
    /// The engine's name.
    pub name: &'a str,
    /// See [`EngineSpec::page_bytes`].
    pub page: Option<usize>,
    /// See [`EngineSpec::level_bytes`].
    pub level: Option<usize>,
    /// See [`EngineSpec::cache_bytes`].
    pub cache: Option<usize>,
    /// See [`EngineSpec::flush_every`].
    pub flush_every: Option<usize>,
    /// See [`EngineSpec::journal_bytes`].
    pub journal: Option<usize>,
    /// The machine that all nodes and clients share.
    pub machine: Option<Machine>,
}

impl<'a> EnginePlan<'a> {
    /// See [`EngineSpec::PAGES`].
    pub const PAGES: RangeInclusive<usize> = EngineSpec::PAGES;
    /// See [`EngineSpec::SMALLEST`].
    pub const SMALLEST: usize = EngineSpec::SMALLEST;
    /// See [`EngineSpec::JOURNALS`].
    pub const JOURNALS: RangeInclusive<usize> = EngineSpec::JOURNALS;

    /// Reads the text. `None` if a size is unknown or out of range.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (text, machine) = match text.split_once(MACHINE_PREFIX) {
            Some((text, json)) => (text, Some(serde_json::from_str(json).ok().filter(Machine::is_valid)?)),
            None => (text, None),
        };
        let mut words = text.split(' ');
        let mut plan = Self { name: words.next()?, machine, ..Self::default() };
        for word in words {
            let (key, size) = word.split_once('=')?;
            let field = match key {
                "page" => &mut plan.page,
                "level" => &mut plan.level,
                "cache" => &mut plan.cache,
                "flush-every" => &mut plan.flush_every,
                "journal" => &mut plan.journal,
                _ => return None,
            };
            *field = Some(size.parse().ok()?);
        }
        plan.to_spec(0).invalid_field().is_none().then_some(plan)
    }

    fn to_spec(self, memtable_bytes: usize) -> EngineSpec {
        EngineSpec {
            name: self.name.to_owned(),
            memtable_bytes,
            page_bytes: self.page,
            level_bytes: self.level,
            cache_bytes: self.cache,
            flush_every: self.flush_every,
            journal_bytes: self.journal,
            chunk_bytes: None,
            compresses: false,
            filter_bits: None,
            lists_files: false,
            is_stressed: false,
        }
    }
}

impl fmt::Display for EnginePlan<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_spec(0).fmt(f)?;
        let json = |machine| {
            serde_json::to_string(&machine).expect("serialising a machine description to JSON cannot fail")
        };
        self.machine.map_or(Ok(()), |machine| write!(f, "{MACHINE_PREFIX}{}", json(machine)))
    }
}

impl From<Branch> for PlannedFault {
    /// A plan lists a branch as a fault that is named after the branch's seed.
    fn from(branch: Branch) -> Self {
        Self { id: 0, name: branch.label(), trigger: Trigger::At(branch.at), action: branch.action() }
    }
}

impl PlannedFault {
    /// The branch that this entry of a [`Plan`] stands for. `None` for a fault, or for a malformed branch.
    pub fn branch(&self) -> Option<Branch> {
        let Trigger::At(at) = self.trigger else { return None };
        parse_branch(at, &self.name, &self.action)
    }
}

/// The branches that a report lists, for callers that have no spec of its run.
pub fn branches_of(fired: &[Fired]) -> impl Iterator<Item = Branch> {
    fired.iter().filter_map(|fired| parse_branch(fired.at, &fired.name, fired.action.as_ref()?))
}

fn parse_branch(at: Time, name: &str, action: &plan::Action) -> Option<Branch> {
    let (Kind::Branch, Draw::Fixed(pace)) = (action.kind, action.measures.get(&plan::Measure::Share)?) else {
        return None;
    };
    let seed = Seed(name.strip_prefix("branch#")?.parse().ok()?);
    Branch::PACES.contains(pace).then_some(Branch { at, seed, pace: *pace })
}

/// The parts of a run to keep beside its report.
#[deprecated(note = "use `RunContext`")]
#[derive(Default)]
pub struct RunOptions {
    /// Gets one line for each event.
    pub trace: Option<TraceSink>,
    /// Whether to keep [`Run::history`] even if it is checked during the run.
    pub keep_history: bool,
}

thread_local! {
    /// The recorder of the enclosing call of [`record`].
    static RECORDER: RefCell<Recorder> = RefCell::default();
    /// The coverage of the enclosing call of [`collect`].
    static COVERAGE: RefCell<Coverage> = RefCell::default();
}

impl From<RunOptions> for RunContext {
    /// The context also gets the observers of enclosing calls of [`record`] and [`collect`].
    fn from(RunOptions { trace, keep_history }: RunOptions) -> Self {
        let (recorder, coverage) = (RECORDER.with_borrow(Clone::clone), COVERAGE.with_borrow(Clone::clone));
        Self { trace, recorder, coverage, keep_history, ..Self::default() }
    }
}

/// Calls its function when it is dropped, even by a panic.
struct ResetGuard(fn());

impl Drop for ResetGuard {
    fn drop(&mut self) {
        self.0();
    }
}

/// Does `work`, which carries out one plan, and records that run in `timeline`.
#[deprecated(note = "use `RunContext::recorder`")]
pub fn record<T>(timeline: Timeline, logging: Option<Logging>, work: impl FnOnce() -> T) -> (T, Timeline) {
    let recorder = Recorder::new(timeline);
    RECORDER.set(recorder.clone());
    let _guard = ResetGuard(|| drop(RECORDER.take()));
    let result = match logging {
        Some(logging) => logging.during(work),
        None => work(),
    };
    (result, recorder.take())
}

/// Does `work`, which carries out one plan, and returns that run's visits.
#[deprecated(note = "use `RunContext::coverage`")]
pub fn collect<T>(interest: Interest, work: impl FnOnce() -> T) -> (T, Vec<Visit>) {
    let coverage = Coverage::new(interest);
    COVERAGE.set(coverage.clone());
    let _guard = ResetGuard(|| drop(COVERAGE.take()));
    (work(), coverage.take())
}

/// A finished run of a [`Plan`].
#[deprecated(note = "use `RunResult`")]
pub struct Run {
    /// See [`RunResult::report`].
    pub report: Report,
    /// See [`RunResult::history`].
    pub history: History<Op, Ret>,
    /// See [`RunResult::transactions`].
    pub transactions: TransactionHistory,
    /// See [`RunResult::order`].
    pub order: Vec<OpId>,
    /// See [`RunResult::invoked`].
    pub invoked: Vec<(ClientId, u64)>,
}

impl From<RunResult> for Run {
    fn from(RunResult { report, history, transactions, order, invoked, .. }: RunResult) -> Self {
        Self { report, history, transactions, order, invoked }
    }
}

impl Run {
    /// Returns the history of the kind given by [`Plan::recorded`].
    pub fn recording(&self, of: Recorded) -> Recording {
        recording(of, &self.history, &self.transactions)
    }
}

/// The measurements at one moment. All except the gauges are monotonic.
#[deprecated(note = "use `Sample`")]
#[derive(Clone, Copy, Debug, Default)]
pub struct Moment {
    /// The simulated time.
    pub at: Time,
    /// Counters of the world.
    pub world: WorldStats,
    /// Counters of replicas.
    pub seen: Seen,
    /// Counters of operations.
    pub operations: Operations,
    /// Counters of storage.
    pub storage: Storage,
    /// Counters of transactions.
    pub transactions: TransactionCounts,
    /// The gauges.
    pub gauges: Gauges,
}

impl From<&Moment> for Sample {
    fn from(&Moment { at, world, seen, operations, storage, transactions, gauges }: &Moment) -> Self {
        Self { at, world, seen, operations, storage, transactions, gauges, ..Self::default() }
    }
}

/// A named number of a [`Moment`].
#[deprecated(note = "use `SAMPLE_MEASURES`")]
#[derive(Clone, Copy, Debug)]
pub struct Measure {
    /// Its name in `[[expect]]`.
    pub name: &'static str,
    /// One line about it.
    pub about: &'static str,
    /// Whether it is a gauge rather than a counter.
    pub is_gauge: bool,
    /// Its value.
    pub of: fn(&Moment) -> u64,
}

impl Measure {
    /// Looks up a measure by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        MEASURES.iter().find(|measure| measure.name == name)
    }

    /// Returns the value between two moments.
    pub fn between(&self, from: &Moment, until: &Moment) -> u64 {
        let before = if self.is_gauge { 0 } else { (self.of)(from) };
        (self.of)(until) - before
    }
}

impl Claim {
    /// Returns whether the claim holds between two moments, and the measured value. A measure that moments lack counts
    /// as 0.
    pub fn judge(&self, from: &Moment, until: &Moment) -> (bool, f64) {
        let (from, until, log) = (&from.into(), &until.into(), &TimingLog::default());
        self.judge_window(&Window { from, until, log, arrivals: &|_, _| 0 })
    }
}

impl Nemesis {
    /// Creates the nemesis for a plan, given the protocol's failure model and clock drift bound. Schedules a wake-up
    /// for each timed fault.
    pub fn new(
        plan: &Plan,
        model: FailureModel,
        drift_bound: Option<u32>,
        alarms: SharedAlarms,
        ground: &impl FaultTarget,
    ) -> Self {
        let recorder = RECORDER.with_borrow(Clone::clone);
        let feeds = crate::nemesis::SystemFeeds {
            aimed_faults: Box::new(|_| None),
            alarms,
            traps: Default::default(),
            steps: Default::default(),
            lock_holders: Box::new(Vec::new),
        };
        let spec = plan.into();
        let system = Adapter(RefCell::new(Access::Shared(ground)));
        let mut nemesis = Self::of_spec(&spec, model, drift_bound, feeds, recorder, &system);
        nemesis.begin(&spec, &system);
        nemesis
    }
}

impl<R: Replica> Watch<R> {
    /// Creates a watch with the named monitors from the registry.
    pub fn new(
        monitors: &[String],
        nodes: usize,
        awaited: Vec<Predicate>,
        records: Rc<RefCell<Records>>,
        world: Surroundings,
    ) -> Self {
        let RunContext { recorder, coverage, .. } = RunOptions::default().into();
        Self::with_log_shape((GroupId(0), R::LOG), monitors, nodes, awaited, records, world)
            .observed_by(&recorder, &coverage)
    }
}
