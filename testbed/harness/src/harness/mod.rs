//! The event loop of a run, for any system under test.

pub(crate) mod context;
mod expectations;
mod liveness;
mod outcome;
mod phases;
pub(crate) mod recording;
pub(crate) mod started;
pub(crate) mod system;
pub(crate) mod vacuity;

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::hash::Hash;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use contract::{Address, GroupId, LogShape, NodeId, Replica, Time, WireSize};
use program::{Activity, WatchedRun};
use sim::{Event, World, WorldConfig};
use timeline::Recorder;

use self::context::{RunContext, RunResult};
use self::expectations::MetricSnapshots;
use self::system::System;
use crate::client::needs_overtime;
use crate::history::judge::HistoryCheck;
use crate::history::records::{Records, SharedRecords};
use crate::measure::Sample;
use crate::measure::counts::Operations;
use crate::nemesis::{AppliedEntry, CallTraps, Nemesis, SharedAlarms, StepTraps, Wake};
use crate::observe;
use crate::report::limit::{self, Ask, Exceeded, Unfinished};
use crate::report::{Ending, Violation};
use crate::spec::{RunSpec, ScheduleEntry};
use crate::watch::coverage::Coverage;
use crate::watch::{Alert, Step, StepListener, Surroundings, Watch};

/// How often a system is asked whether it still [needs overtime](system::Phases::needs_overtime).
const OVERTIME_STEP: Duration = Duration::from_millis(10);

/// How often a run that [may end early](liveness::earliest_end) asks whether it has recovered.
const RECOVERY_STEP: Duration = Duration::from_millis(100);

/// A search asks once in so many events whether a healed cluster has recovered in full.
const SETTLED_EVERY: u64 = 8;

/// The parts of a run that are the same for every system under test. `M` is the system's message type.
#[non_exhaustive]
pub struct Harness<M> {
    /// The description of the run.
    pub spec: Rc<RunSpec>,
    /// The simulated network, disks and clocks.
    pub world: World<M>,
    /// The clients record their operations here.
    pub records: SharedRecords,
    /// The alerts that wait for the nemesis.
    pub alarms: SharedAlarms,
    /// The faults that wait for a system call.
    pub traps: Rc<RefCell<CallTraps>>,
    /// The faults that wait for a step.
    steps: Rc<RefCell<StepTraps>>,
    /// The clients of the world, with the operators.
    pub clients: u16,
    /// Records the timeline.
    pub recorder: Recorder,
    /// Collects the abstract states.
    pub coverage: Coverage,
    /// The check of the history. A system with a model of its own replaces it.
    pub judge: HistoryCheck,
    /// Whether the run writes a trace.
    pub is_traced: bool,
    activity: Arc<Activity>,
    keep_disks: bool,
    stop_at: Time,
    reached: Rc<Cell<Time>>,
    /// The sample at the end of the warm-up.
    warm: Option<Sample>,
    /// The sample at the first fault after the warm-up, unless faults recur.
    calm_until: Option<Box<Sample>>,
    /// The sample at the start of the overtime, which measurements leave out.
    loaded: Option<Sample>,
}

const STOPPED: &str = "the run was stopped before its end";

/// The reason why a run ended before its time.
enum EarlyStopReason {
    /// The outcome is certain.
    Ending(Ending),
    /// A limit of the real machine was reached.
    Limit(Exceeded),
    /// The cluster answers again, and a search needs no more of the run.
    Recovered,
}

impl EarlyStopReason {
    fn undecided(what: impl Into<String>) -> Self {
        Self::Ending(Ending::Undecided(what.into()))
    }
}

impl From<Violation> for EarlyStopReason {
    fn from(violation: Violation) -> Self {
        Self::Ending(Ending::Violation(violation))
    }
}

impl<M: Clone + Display + Hash + WireSize + 'static> Harness<M> {
    /// Creates the world of a run, with `operators` more clients than the spec names.
    ///
    /// `running` names the node or client whose code runs now, if the world cannot know that. Log lines show it.
    pub fn new(
        spec: &RunSpec,
        context: RunContext,
        operators: u16,
        running: fn() -> Option<Address>,
    ) -> Self {
        let RunContext {
            trace,
            traces_only_content,
            recorder,
            coverage,
            keep_history,
            keep_disks,
            cores: _,
            shell: _,
            functions: _,
            stop_at,
            reached,
            activities: _,
            earlier_digest: _,
        } = context;
        let config = WorldConfig { clients: spec.world.clients + operators, ..spec.world.clone() };
        let world = World::with_settings(&config, &spec.settings);
        let is_traced = trace.is_some();
        let activity = Arc::<Activity>::default();
        if let Some(mut trace) = trace {
            // The reader of a trace may hold a run up for any time.
            let activity = Arc::clone(&activity);
            world.set_trace(Box::new(move |line: &str| activity.unwatched(|| trace(line))));
        }
        if traces_only_content {
            world.trace_only_content();
        }
        recorder.with(|timeline| timeline.names = spec.node_names());
        observe::begin(&recorder, &world, running);
        let records = Rc::new(RefCell::new(Records::with_recorder(spec.quiet_from, &recorder)));
        records.borrow_mut().timings.preloads = spec.preloaded_keys() as usize;
        let (judge, alarms) = (HistoryCheck::new(spec, keep_history), SharedAlarms::default());
        Self {
            spec: Rc::new(spec.clone()),
            world,
            records,
            alarms,
            traps: Rc::default(),
            steps: Rc::default(),
            clients: config.clients,
            recorder,
            coverage,
            judge,
            is_traced,
            activity,
            keep_disks,
            stop_at: stop_at.unwrap_or(Time::FAR),
            reached,
            warm: None,
            calm_until: None,
            loaded: None,
        }
    }

    /// Creates the watch of a replica group, which alerts the nemesis. The system must [close](Watch::close) it, because
    /// the watch holds the world.
    pub fn watch<R: Replica>(&self, group: GroupId, log: LogShape) -> Watch<R> {
        self.watches(log)(group)
    }

    /// Returns a function that creates the [watch](Harness::watch) of a group. It holds the world too.
    pub fn watches<R: Replica>(&self, log: LogShape) -> impl Fn(GroupId) -> Watch<R> + use<R, M> {
        let (spec, world, records, alarms) =
            (Rc::clone(&self.spec), self.world.clone(), Rc::clone(&self.records), Rc::clone(&self.alarms));
        let (recorder, coverage) = (self.recorder.clone(), self.coverage.clone());
        let steps = Rc::clone(&self.steps);
        let awaits_steps = spec.schedule.iter().any(|entry| matches!(entry, ScheduleEntry::AfterStep(_)));
        move |group| {
            let on_step = awaits_steps.then(|| step_listener(&steps, &world));
            let (alarms, clock, world) = (Rc::clone(&alarms), world.clone(), world.clone());
            let alarm = Box::new(move |alert| {
                match alert {
                    Alert::Reached(condition, node) => {
                        alarms.borrow_mut().reached.push_back((condition, node))
                    }
                    Alert::Stopped(node) => alarms.borrow_mut().stopped.push_back(node),
                }
                world.schedule(world.now(), Wake::Alarm.encode());
            });
            let callbacks = Surroundings { alarm, clock: Box::new(move || clock.now()) };
            let (monitors, nodes) = (&spec.checks.monitors, usize::from(spec.world.nodes));
            let watch = Watch::with_log_shape(
                (group, log),
                monitors,
                nodes,
                spec.conditions(),
                Rc::clone(&records),
                callbacks,
            )
            .observed_by(&recorder, &coverage);
            watch.cover(|replicas| replicas.founded_by(spec.founders()));
            if let Some(listener) = on_step {
                watch.on_step(listener);
            }
            watch
        }
    }

    /// Whether the checker uses [`Remains::order`](system::Remains::order). Otherwise the system should not collect the order,
    /// which grows with the run.
    pub fn uses_operation_order(&self) -> bool {
        self.judge.uses_order()
    }

    /// Runs the system to its verdict. A panic becomes a finding, because assertions state invariants.
    ///
    /// `exceeded` is polled every few hundred events, and during the check of a whole history. It does not interrupt a
    /// call to the transaction checker or to the on-the-fly checker. If it returns a limit, the run ends and frees its
    /// memory.
    ///
    /// # Errors
    /// If a limit was reached.
    pub fn run_system<S: System<Message = M>>(
        self,
        system: S,
        exceeded: &mut Ask<'_>,
    ) -> Result<RunResult, Unfinished> {
        let spec = Rc::clone(&self.spec);
        self.start_up(system, exceeded).finish(spec, exceeded)
    }

    fn start_watchdog(&self) -> WatchedRun {
        // The seed alone does not repeat a run that a hunt has branched.
        let origin = if self.spec.branches().next().is_some() { "a branch of " } else { "" };
        self.activity.note_event(self.world.now());
        self.activity.watch(&format!("{origin}{}", self.spec.scenario), self.spec.seed)
    }

    fn simulate<S: System<Message = M>>(
        &mut self,
        system: &mut S,
        nemesis: &mut Nemesis,
        expectations: &mut MetricSnapshots,
        exceeded: &mut Ask<'_>,
    ) -> Option<EarlyStopReason> {
        let world = &self.world.clone();
        let records = &*Rc::clone(&self.records);
        system.on_faults_changed(nemesis);
        let interest = self.coverage.interest();
        let measured_from = self.spec.measured_from();
        let has_slow_events = system.profile().has_slow_events;
        let mut awaits_first_fault = !self.spec.has_recurring_faults();
        let mut events = 0;
        let mut until = self.spec.until.min(liveness::earliest_end(&self.spec));
        loop {
            if system.phases().is_some_and(|phases| phases.has_load_ended()) && world.now() < self.spec.until
            {
                self.end_load_early(system, nemesis);
                until = world.now();
            }
            let spec = &*self.spec;
            let Some(event) = system.next_event(world, until.min(self.stop_at)) else {
                if self.stop_at < until {
                    return Some(EarlyStopReason::undecided(STOPPED));
                }
                if until < spec.until {
                    if !may_end_tail(spec, world, &records.borrow(), system, expectations) {
                        until = spec.until.min(until + RECOVERY_STEP);
                    } else if spec.has_overtime() {
                        self.end_tail_early(until);
                    } else {
                        return None;
                    }
                    continue;
                }
                let is_checking = system.advance_last_checks(spec, until);
                let phases = system.phases();
                if let Some(phases) = phases {
                    phases.end_load();
                }
                let repairs = end_of_repairs(spec, nemesis, &records.borrow()).filter(|end| *end > until);
                let goes_on = is_checking
                    || needs_overtime(spec, &records.borrow(), until)
                    || phases.is_some_and(|phases| phases.needs_overtime(until));
                until = repairs.or_else(|| goes_on.then(|| until + OVERTIME_STEP))?;
                if repairs.is_none() && self.loaded.is_none() {
                    self.loaded =
                        Some(Sample { at: spec.until, ..sample(spec, world, &records.borrow(), system) });
                    // The answers and the time of the read-back must not help a cluster that recovers too late.
                    if spec.has_overtime_for_read_back()
                        && liveness::is_progress_owed(system)
                        && let Some(violation) = liveness::violation(spec, world, &records.borrow(), system)
                    {
                        return Some(violation.into());
                    }
                }
                continue;
            };
            // A wake-up of its own would be an event, and so change the digest.
            if self.warm.is_none() && world.now() >= measured_from {
                let is_whole = measured_from == Time::ZERO;
                self.warm = Some(if is_whole {
                    Sample::default()
                } else {
                    sample(spec, world, &records.borrow(), system)
                });
            }
            self.activity.note_event(world.now());
            match event {
                Event::Control(number) => match Wake::decode(number) {
                    Wake::Measure => expectations.measure(sample(spec, world, &records.borrow(), system)),
                    wake => {
                        let fault_counts =
                            |nemesis: &Nemesis| (nemesis.faults().len(), world.stats().crashes);
                        let before = fault_counts(nemesis);
                        nemesis.wake(wake, system);
                        if awaits_first_fault && self.warm.is_some() && fault_counts(nemesis) != before {
                            awaits_first_fault = false;
                            self.calm_until = Some(Box::new(sample(spec, world, &records.borrow(), system)));
                        }
                        if spec.read_back.after_restarts {
                            observe_restarts(spec, world, &mut records.borrow_mut());
                        }
                        // An alarm makes the nemesis check its fault triggers, and usually no fault fires. After an
                        // alarm, notify the system only if a fault fired or a node crashed.
                        if wake != Wake::Alarm || fault_counts(nemesis) != before {
                            system.on_faults_changed(nemesis);
                        }
                    }
                },
                event => system.deliver(event),
            }
            if let Some(ending) = system.ending() {
                return Some(EarlyStopReason::Ending(ending));
            }
            let found = self.activity.unwatched(|| self.judge.check_new_events(&mut records.borrow_mut()));
            if let Some(violation) = found.or_else(|| self.unexplained_stop(nemesis)) {
                return Some(violation.into());
            }
            events += 1;
            if limit::is_due(events) || has_slow_events {
                self.reached.set(world.now());
                if let Some(limit) = exceeded() {
                    return Some(EarlyStopReason::Limit(limit));
                }
                if spec.read_back.after_failovers
                    && let Some(leader) = system.leader()
                {
                    records.borrow_mut().restarts.observe_leader(world.now(), leader);
                }
            }
            let spec_time = || Time::ZERO + world.now().since(spec.load_start);
            if limit::is_due(events) && interest.as_ref().is_some_and(|it| it.within.contains(&spec_time())) {
                self.coverage.count_measures(&sample(spec, world, &records.borrow(), system));
            }
            if interest
                .as_ref()
                .is_some_and(|interest| interest.is_over(world.now(), spec, &records.borrow()))
                && events % SETTLED_EVERY == 0
                && liveness::is_settled(spec, &records.borrow(), system)
            {
                return Some(EarlyStopReason::Recovered);
            }
            if events > spec.events {
                let what = format!("the budget of {} events ended at {}", spec.events, world.now());
                return Some(EarlyStopReason::Ending(Ending::Undecided(what)));
            }
        }
    }
}

/// An early end must not fail a run. A longer tail may yet bring a cost within its budget.
fn may_end_tail<S: System>(
    spec: &RunSpec,
    world: &World<S::Message>,
    records: &Records,
    system: &S,
    expectations: &MetricSnapshots,
) -> bool {
    liveness::has_recovered(spec, world, records, system)
        && expectations.unmet(spec, &records.timings, &sample(spec, world, records, system)).is_none()
}

/// Wakes the nemesis for a fault that waits for a step.
fn step_listener<M: Clone + Hash + WireSize + 'static>(
    traps: &Rc<RefCell<StepTraps>>,
    world: &World<M>,
) -> StepListener {
    let traps = Rc::clone(traps);
    let world = world.clone();
    Box::new(move |step| {
        let Step { node, group, index, .. } = *step;
        if let Some(fault) = traps.borrow_mut().on_step(AppliedEntry { node, group, index }, step.shape()) {
            world.schedule(world.now(), Wake::Fault(fault).encode());
        }
    })
}

/// The time by which a scheduler must have replaced the last server that stopped. Old damage on a disk can stop a server
/// just before the planned end. The extra time does not help a run that has failed the liveness check.
fn end_of_repairs(spec: &RunSpec, nemesis: &Nemesis, records: &Records) -> Option<Time> {
    let check = spec.placement.and(spec.checks.liveness)?;
    (records.answered_in_quiet >= check.operations).then(|| nemesis.last_stop() + check.after_heal)
}

fn observe_restarts<M: Clone + Hash + WireSize>(spec: &RunSpec, world: &World<M>, records: &mut Records) {
    let stats = world.stats();
    let down = (1..=spec.world.nodes).map(NodeId).filter(|node| !world.is_up(*node));
    records.restarts.observe(world.now(), stats.crashes + stats.kills, down.collect());
}

/// Takes the current measurements.
fn sample<S: System>(spec: &RunSpec, world: &World<S::Message>, records: &Records, system: &S) -> Sample {
    let disks = (1..=spec.world.nodes).map(|node| world.disk_bytes(NodeId(node)));
    let mut sample = Sample {
        at: world.now(),
        world: world.stats(),
        operations: Operations::of(records),
        transactions: records.counts,
        leader: system.leader().map_or(0, |leader| spec.place_of(leader).listed_as.0.into()),
        disks: world.disk_activity(),
        ended: records.timings.len(),
        waiting_since: records.outages.since(world.now()),
        swaps: records.swaps,
        index_builds: records.index_builds,
        locks: records.lock_holders.counts,
        disk_bytes: disks.max().unwrap_or(0),
        ..Sample::default()
    };
    system.measure(&mut sample);
    sample
}
