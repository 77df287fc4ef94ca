//! The nemesis fires a spec's faults at their time or on their condition, and heals them. It also acts as the cluster's
//! operator, who requests elections and membership changes.
//!
//! # From a scenario to the world
//!
//! `sim/src/lib.rs` describes the fault model, and `plan/kind.rs` lists the kinds of faults.
//!
//! 1. `testbed/src/scenario/fault.rs` checks a fault's keys against its kind and builds an `Action` (`plan/fault.rs`).
//!    `testbed/src/planning/schedule.rs` draws the open choices from the seed. A swarm becomes ordinary planned faults
//!    too.
//! 2. `triggers.rs` decides when a fault fires, and resolves roles such as `@leader` then. A timed fault may wait for a
//!    system call (`traps.rs`), or for an applied entry (`steps.rs`). `clients.rs` resolves the clients among the targets.
//! 3. `fault_limit.rs` withholds faults that exceed what the system declares to survive.
//! 4. `execution.rs` carries the action out. `strike.rs` turns most into faults of the world, which every system's
//!    [`Nodes`] take. The others need one of its [`Capabilities`]: see `stops.rs`, `stalls.rs` and `own.rs`.
//! 5. `healing.rs` ends the fault, and `reboots.rs` brings back a node that it has stopped.
//!
//! # Invariants
//!
//! - Every draw is keyed by the fault and its number of chances so far, so one fault does not shift another's draws.
//! - The trace and the report record each fired fault with its time, targets and cause, so it can be planned again.
//! - No fault of the world lasts into the quiet tail, except on the nodes outside a core.
//! - No fault is in force during a quiet period that the system has asked for.
//! - A node that is written off never starts again.

mod capabilities;
mod clients;
mod context;
mod execution;
mod fault_limit;
mod healing;
mod own;
mod reboots;
mod requests;
mod stalls;
mod steps;
mod stops;
pub(crate) mod strike;
mod target;
mod traps;
mod triggers;

use std::cell::RefCell;
use std::rc::Rc;

use contract::{FailureModel, Membership, NodeId, Time};
use sim::fault::Fault;
use sim::rng::Keys;
use timeline::{NodeNames, Recorder};

pub use self::capabilities::{
    Capabilities, Durability, Files, GracefulStop, OwnFault, OwnFaults, QuietRequests, Requests, SetUp,
    Stalls, Upgrades,
};
use self::clients::{ClientResolver, LockHolderQuery};
use self::context::{FaultContext, QuietTail};
use self::execution::Executor;
use self::reboots::Reboots;
pub(crate) use self::steps::{AppliedEntry, StepTraps};
pub use self::target::{Alarms, Calendar, Nodes, SharedAlarms, Stop, Wake};
pub use self::traps::CallTraps;
use self::triggers::{AimedFaultQuery, DueEntry, Firing, Triggers};
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::{FaultTarget, FaultTarget as Ground};
use crate::report::{Extent, Fired, FiredFault};
use crate::spec::plan::{Branch, Kind, Limits};
use crate::spec::{Exposure, RunSpec};

/// Fires a spec's faults.
pub struct Nemesis {
    triggers: Triggers,
    clients: ClientResolver,
    executor: Executor,
    reboots: Reboots,
    alarms: SharedAlarms,
    keys: Keys,
    tail: QuietTail,
    /// The end of the latest quiet period that the system has asked for.
    quiet_until: Time,
    /// Whether the load has ended before its time. The faults that are still planned then lapse.
    has_ended_early: bool,
    limits: Limits,
    faults: Vec<FiredFault>,
    /// The released form of `faults`.
    entries: Vec<Fired>,
    names: NodeNames,
    recorder: Recorder,
}

/// The state that the system under test updates, and the nemesis reads.
pub(crate) struct SystemFeeds {
    pub(crate) alarms: SharedAlarms,
    pub(crate) traps: Rc<RefCell<CallTraps>>,
    pub(crate) steps: Rc<RefCell<StepTraps>>,
    pub(crate) lock_holders: LockHolderQuery,
    pub(crate) aimed_faults: AimedFaultQuery,
}

impl Nemesis {
    /// Creates the nemesis of a run, given the system's failure model and clock drift bound. It fires nothing until it
    /// [begins](Self::begin).
    pub(crate) fn of_spec(
        spec: &RunSpec,
        model: FailureModel,
        drift_bound: Option<u32>,
        SystemFeeds { alarms, traps, steps, lock_holders, aimed_faults }: SystemFeeds,
        recorder: Recorder,
        system: &dyn Nodes,
    ) -> Self {
        Self {
            triggers: Triggers::new(spec, traps, steps, aimed_faults),
            clients: ClientResolver::new(spec, lock_holders),
            executor: Executor::new(spec, model, drift_bound, system),
            reboots: Reboots::default(),
            alarms,
            keys: Keys::new(spec.seed),
            tail: QuietTail { from: Time::FAR, has_begun: false },
            quiet_until: Time::ZERO,
            has_ended_early: false,
            limits: spec.limits,
            faults: Vec::new(),
            entries: Vec::new(),
            names: spec.node_names(),
            recorder,
        }
    }

    /// Takes the parts of a spec that its [start-up](RunSpec::without_load) has lacked.
    pub(crate) fn adopt(&mut self, spec: &RunSpec) {
        self.keys = Keys::new(spec.seed);
        self.triggers.exposure = Exposure::of(spec);
        self.clients.targets.clone_from(&spec.client_targets);
        self.executor.adopt(spec);
    }

    /// Takes the faults of a load that starts now.
    pub(crate) fn begin(&mut self, spec: &RunSpec, calendar: &dyn Calendar) {
        self.triggers.begin(spec, calendar);
        calendar.wake_at(spec.quiet_from, Wake::Quiet);
        self.tail.from = spec.quiet_from;
    }

    /// Heals all faults, and fires no more.
    pub(crate) fn end_early(&mut self, system: &mut dyn Nodes) {
        assert!(!self.has_ended_early, "the load of a run ends only once");
        self.tail.from = system.calendar().now();
        self.wake(Wake::Quiet, system);
        self.has_ended_early = true;
    }

    /// The faults fired so far, in order.
    pub fn fired(&self) -> &[Fired] {
        &self.entries
    }

    /// The same, with their sentences.
    pub fn faults(&self) -> &[FiredFault] {
        &self.faults
    }

    /// The faults of the world that are in force, each with its kind.
    pub(crate) fn in_force(&self) -> impl Iterator<Item = (Kind, &Fault)> {
        self.executor.in_force.of_world().map(|active| (active.kind, &active.fault))
    }

    /// Every membership that may be in force.
    pub(crate) fn memberships(&self) -> &[Membership] {
        self.executor.limiter.memberships()
    }

    /// When a disk fault last stopped a node.
    pub(crate) fn last_stop(&self) -> Time {
        self.reboots.last_stop
    }

    /// How the faults compare with the fault limit.
    pub fn extent(&self) -> Extent {
        Extent {
            limits: self.limits,
            withheld: self.executor.limiter.withheld(),
            damaged: self.executor.limiter.damaged(),
            reboots: self.reboots.count,
        }
    }

    /// A node that stopped by itself with no disk fault to explain it.
    #[inline]
    pub fn unexplained(&self) -> Option<&(NodeId, Stop)> {
        self.reboots.unexplained.as_ref()
    }

    /// Handles a wake-up from the world. Faults are rare, so all systems share one compiled nemesis.
    pub(crate) fn wake(&mut self, wake: Wake, system: &mut dyn Nodes) {
        let context =
            &mut FaultContext { system, keys: self.keys, tail: self.tail, recorder: self.recorder.clone() };
        self.grant_quiet(context);
        match wake {
            Wake::Fault(_) | Wake::Quiet if self.has_ended_early => {}
            Wake::Fault(id) => match self.triggers.on_due(id, context) {
                Some(DueEntry::Branch(branch)) => self.branch(branch, context),
                Some(DueEntry::Fault(firing)) => self.fire(firing, context),
                Some(DueEntry::Lapsed(fault)) => self.record(fault, context),
                None => {}
            },
            Wake::End(number) => self.executor.in_force.end(number, &self.executor.limiter, context),
            Wake::Restart(node) => healing::start(node, &self.executor.limiter, context),
            Wake::Alarm => {
                self.on_stopped(context);
                self.on_reached(context);
                self.executor.stops.continue_roll(&self.executor.limiter, context);
            }
            Wake::Quiet => {
                self.tail.has_begun = true;
                context.tail = self.tail;
                self.executor.end_all(context);
            }
            Wake::Measure => unreachable!("Wake::Measure is handled by the harness, not the nemesis"),
        }
    }

    /// Heals all faults at a new request for quiet. During that period, all parts act as in the quiet tail.
    fn grant_quiet(&mut self, context: &mut FaultContext<'_>) {
        let Some(until) = context.system.capabilities().quiet.map(QuietRequests::quiet_until) else { return };
        let now = context.now();
        if until <= now || self.tail.has_begun {
            return;
        }
        context.tail = QuietTail { from: now, has_begun: true };
        if self.quiet_until <= now {
            self.executor.heal_every_node(context);
        }
        self.quiet_until = until;
    }

    fn on_stopped(&mut self, context: &mut FaultContext<'_>) {
        loop {
            let Some(node) = self.alarms.borrow_mut().stopped.pop_front() else { return };
            if !context.is_up(node) {
                continue;
            }
            let Some(stop) = context.system.stop(node) else { continue };
            if context.is_stopping(node) {
                self.executor.stops.finish(node, context);
            } else if !self.reboots.on_stop(node, stop, &self.executor.limiter, context) {
                // The run ends with that finding, so the other nodes stay as they are.
                return;
            }
        }
    }

    fn on_reached(&mut self, context: &mut FaultContext<'_>) {
        loop {
            let Some((condition, node)) = self.alarms.borrow_mut().reached.pop_front() else { return };
            let Some(cause) = self.triggers.on_reached(condition, node, context) else { continue };
            // Each fault resolves its roles only after the one before it has struck.
            for index in 0..self.triggers.entries() {
                if let Some(firing) = self.triggers.take_chance(index, &cause, context) {
                    self.fire(firing, context);
                }
            }
        }
    }

    fn fire(&mut self, mut firing: Firing, context: &mut FaultContext<'_>) {
        let clients = self.clients.resolve(&firing.name, &self.keys, context.now());
        let effect = if context.now() < self.quiet_until {
            Err("withheld: the test has asked for quiet".into())
        } else {
            self.executor.strike(&mut firing, &clients, context)
        };
        let Firing { name, action, trigger, cause } = firing;
        let action = effect.is_ok().then_some(action);
        let (Ok(effect) | Err(effect)) = effect;
        self.record(FiredFault { at: context.now(), name, trigger, effect, action, cause }, context);
    }

    /// Continues the run with a branch's seed.
    fn branch(&mut self, branch: Branch, context: &mut FaultContext<'_>) {
        self.keys = Keys::new(branch.seed);
        context.system.reseed(branch.seed);
        let effect = format!("another seed; clients at {:.0} % of their rate", 100.0 * branch.pace);
        let mut fired = FiredFault::new(context.now(), branch.label(), effect.into());
        fired.action = Some(branch.action());
        self.record(fired, context);
    }

    /// Writes an entry that has fired into the trace and the report.
    fn record(&mut self, fault: FiredFault, context: &FaultContext<'_>) {
        assert!(
            self.faults.last().is_none_or(|last| last.at <= fault.at),
            "faults must fire in order of time"
        );
        context.system.calendar().note(&format!(
            "nemesis {} ({}): {}",
            fault.name,
            fault.because(),
            fault.effect
        ));
        self.entries.push(fault.entry(&self.names));
        self.faults.push(fault);
    }
}
