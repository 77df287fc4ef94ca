//! The nemesis fires a spec's faults at their time or on their condition, and heals them. It also acts as the cluster's
//! operator, who requests elections and membership changes.
//!
//! # From a scenario to the world
//!
//! `sim/src/lib.rs` describes the fault model, and `plan/kind.rs` lists the kinds of faults.
//!
//! 1. `testbed/src/scenario/fault.rs` checks a fault's keys against its kind and builds an `Action` (`plan/fault.rs`).
//!    `testbed/src/planning/schedule.rs` draws the open choices from the seed. A swarm becomes ordinary planned faults
//!    too. A timed fault may then wait for a system call of a command (`traps.rs`), or for an applied entry
//!    (`steps.rs`).
//! 2. `plan/target.rs` resolves targets to nodes. Random targets of timed faults are drawn with the spec. Roles such as
//!    `@leader` are resolved when the fault strikes. `clients.rs` resolves the clients among the targets.
//! 3. `fault_limit.rs` withholds faults that exceed what the protocol declares to survive.
//! 4. `execution.rs` carries the action out. `strike.rs` turns most into faults of the world, `stops.rs` follows
//!    graceful stops, and `stalls.rs` stalls the threads of commands.
//!
//! The trace and the report record each fired fault with its time, targets and cause, so it can be planned again. Every
//! draw is keyed by (fault, number of chances so far), so one fault does not shift another's draws. Fault points in
//! programs fire without the nemesis (`programs/points.rs`).
//!
//! # Nodes that stop
//!
//! A node stops by itself on a disk error. The nemesis reboots it after a delay, unless it is written off or has read
//! corrupt data. The reboot drops the page cache, which may hold unwritten data after a failed fsync. A stop or a
//! corruption that no disk fault explains is a finding.

mod clients;
mod execution;
mod fault_limit;
mod requests;
mod stalls;
mod steps;
mod stops;
mod strike;
mod target;
mod timed;
mod traps;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use contract::{FailureModel, Membership, NodeId, Time};
use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use sim::config::Links;
use sim::fault::{self, Fault};
use sim::rng::{Keys, Purpose};
use sim::{Blocking, Injected};
use timeline::{NodeNames, Recorder};

use crate::observe;
use crate::report::{Extent, Fired};
use crate::spec::plan::{
    Action, Branch, Cast, Cause, Core, Draw, Event, Kind, Limits, PlannedFault, Predicate, Roles, Scope,
    Target, Targets, Trigger,
};
use crate::spec::{Exposure, RunSpec, ScheduleEntry};
use clients::{ClientResolver, LockHolderQuery};
use fault_limit::FaultLimiter;
use stalls::ActiveStalls;
pub(crate) use steps::{AppliedEntry, StepTraps};
use stops::GracefulStops;
pub use target::{Alarms, FaultTarget, FaultTarget as Ground, SharedAlarms, Stop, Wake};
pub use traps::CallTraps;

/// How long an operator takes to reboot a node that stopped by itself.
const REBOOT_AFTER: std::ops::RangeInclusive<u64> = 100..=1_500;

/// Why an entry has fired: in words, and as the state that a node has reached, if that is the reason.
type Reason<'a> = (String, Option<&'a Cause>);

/// An active fault of the world.
struct ActiveFault {
    kind: Kind,
    fault: Fault,
    /// The affected node, if the fault targets one.
    node: Option<NodeId>,
    injected: Injected,
}

/// Fires a spec's faults.
pub struct Nemesis {
    schedule: Vec<ScheduleEntry>,
    conditions: Vec<Predicate>,
    nodes: u16,
    names: NodeNames,
    zones: Vec<Vec<NodeId>>,
    exposure: Exposure,
    clients: ClientResolver,
    keys: Keys,
    /// The time of the last branch.
    branched_at: Time,
    quiet_from: Time,
    quiet: bool,
    /// Whether the load has ended before its time. The faults that are still planned then lapse.
    has_ended_early: bool,
    core: Core,
    in_force: BTreeMap<u32, Vec<ActiveFault>>,
    /// These share the numbers of `in_force`.
    stalls: BTreeMap<u32, ActiveStalls>,
    begun: u32,
    alarms: SharedAlarms,
    traps: Rc<RefCell<CallTraps>>,
    steps: Rc<RefCell<StepTraps>>,
    /// Per fault: how many chances it had, and how often it fired.
    chances: BTreeMap<u32, (u64, u32)>,
    /// Per condition and node: how often it was reached.
    reached: BTreeMap<(usize, NodeId), u32>,
    reboots: u64,
    stops: GracefulStops,
    /// When a node last stopped by itself.
    pub(crate) last_stop: Time,
    limiter: FaultLimiter,
    limits: Limits,
    fired: Vec<Fired>,
    unexplained: Option<(NodeId, Stop)>,
    recorder: Recorder,
}

/// The state that the system under test updates, and the nemesis reads.
pub(crate) struct SystemFeeds {
    pub(crate) alarms: SharedAlarms,
    pub(crate) traps: Rc<RefCell<CallTraps>>,
    pub(crate) steps: Rc<RefCell<StepTraps>>,
    pub(crate) lock_holders: LockHolderQuery,
}

impl Nemesis {
    /// Creates the nemesis of a run, given the system's failure model and clock drift bound. It fires nothing until it
    /// [begins](Self::begin).
    pub(crate) fn of_spec(
        spec: &RunSpec,
        model: FailureModel,
        drift_bound: Option<u32>,
        SystemFeeds { alarms, traps, steps, lock_holders }: SystemFeeds,
        recorder: Recorder,
        system: &dyn FaultTarget,
    ) -> Self {
        let mut limiter =
            FaultLimiter::new(spec.limits, model, spec.replica_groups()).with_clocks(drift_bound);
        limiter.detects_lost_files = system.detects_lost_files();
        limiter.replaced = spec.placement.map(|_| 0);
        Self {
            schedule: Vec::new(),
            conditions: spec.conditions(),
            nodes: spec.world.nodes,
            names: spec.node_names(),
            zones: spec.zones.clone(),
            exposure: Exposure::of(spec),
            clients: ClientResolver::new(spec, lock_holders),
            keys: Keys::new(spec.seed),
            branched_at: Time::ZERO,
            quiet_from: Time::FAR,
            quiet: false,
            has_ended_early: false,
            core: spec.checks.liveness.map_or(Core::All, |liveness| liveness.core),
            in_force: BTreeMap::new(),
            stalls: BTreeMap::new(),
            begun: 0,
            alarms,
            traps,
            steps,
            chances: BTreeMap::new(),
            reached: BTreeMap::new(),
            reboots: 0,
            stops: GracefulStops::default(),
            last_stop: Time::ZERO,
            limiter,
            limits: spec.limits,
            fired: Vec::new(),
            unexplained: None,
            recorder,
        }
    }

    /// Takes the faults of a load that starts now, and schedules a wake-up for each timed entry.
    pub(crate) fn begin(&mut self, spec: &RunSpec, system: &dyn FaultTarget) {
        self.schedule.clone_from(&spec.schedule);
        // The nemesis does not inject `Chance` faults. `FaultPoints` fires them, at hooks in the code under test (like
        // FoundationDB's BUGGIFY).
        self.schedule.retain(|entry| entry.fault().is_none_or(|fault| fault.action.kind != Kind::Chance));
        for entry in &self.schedule {
            if let Some(time) = entry.time() {
                system.wake_at(time, Wake::Fault(entry.id()));
            }
        }
        system.wake_at(spec.quiet_from, Wake::Quiet);
        self.quiet_from = spec.quiet_from;
        self.branched_at = spec.branches().next_back().map_or(Time::ZERO, |branch| branch.at);
    }

    /// Heals all faults, and fires no more.
    pub(crate) fn end_early(&mut self, system: &mut dyn FaultTarget) {
        self.has_ended_early = true;
        self.quiet_from = system.now();
        self.end(system);
    }

    /// The faults fired so far, in order.
    pub fn fired(&self) -> &[Fired] {
        &self.fired
    }

    /// The faults that are in force, each with its kind.
    pub(crate) fn in_force(&self) -> impl Iterator<Item = (Kind, &Fault)> {
        self.in_force.values().flatten().map(|active| (active.kind, &active.fault))
    }

    /// Every membership that may be in force.
    pub(crate) fn memberships(&self) -> &[Membership] {
        self.limiter.memberships()
    }

    /// How the faults compare with the fault limit.
    pub fn extent(&self) -> Extent {
        Extent {
            limits: self.limits,
            withheld: self.limiter.withheld(),
            damaged: self.limiter.damaged(),
            reboots: self.reboots,
        }
    }

    /// A node that stopped by itself with no disk fault to explain it.
    #[inline]
    pub fn unexplained(&self) -> Option<&(NodeId, Stop)> {
        self.unexplained.as_ref()
    }

    /// Handles a wake-up from the world.
    pub fn on_wake(&mut self, wake: Wake, system: &mut impl FaultTarget) {
        // Faults are rare, so all systems share one compiled nemesis.
        self.wake(wake, system);
    }

    fn wake(&mut self, wake: Wake, system: &mut dyn FaultTarget) {
        match wake {
            Wake::Fault(_) | Wake::Quiet if self.has_ended_early => {}
            Wake::Fault(id) => self.on_due(id, system),
            Wake::End(number) => {
                self.end_stalls(number, system);
                for ActiveFault { fault, injected, .. } in self.in_force.remove(&number).unwrap_or_default() {
                    self.heal(&fault, injected, system);
                }
            }
            Wake::Restart(node) => self.start(node, system),
            Wake::Alarm => {
                self.on_stopped(system);
                self.on_reached(system);
                self.continue_roll(system);
            }
            Wake::Quiet => self.end(system),
            Wake::Measure => unreachable!("Wake::Measure is handled by the harness, not the nemesis"),
        }
    }

    fn heal(&self, fault: &Fault, injected: Injected, system: &mut dyn FaultTarget) {
        match (fault, injected) {
            (_, Injected::Nothing) => {}
            (_, Injected::Crash(node)) => self.start(node, system),
            // The world would restart the node by itself, even one that is written off.
            (Fault::Rollback(fault::Rollback { node, .. }), _) if system.is_up(*node) => {
                let _ = system.inject(&Fault::Crash(fault::Crash { node: *node }));
                system.recover(injected);
                self.start(*node, system);
            }
            _ => system.recover(injected),
        }
    }

    fn start(&self, node: NodeId, system: &mut dyn FaultTarget) {
        if !system.is_up(node) && !self.limiter.is_written_off(node) {
            system.restart(node);
        }
    }

    /// Stops firing, and heals the faults of all nodes or of a core.
    fn end(&mut self, system: &mut dyn FaultTarget) {
        self.quiet = true;
        for number in Vec::from_iter(self.stalls.keys().copied()) {
            self.end_stalls(number, system);
        }
        let core = self.draw_core();
        for faults in std::mem::take(&mut self.in_force).into_values() {
            for ActiveFault { fault, node, injected, .. } in faults {
                // A fault on a node outside `core` lasts until the run ends. Its scheduled `Wake::End` will not heal
                // it, because `in_force` is now empty.
                if node.is_some_and(|node| !core.contains(&node)) {
                    continue;
                }
                self.heal(&fault, injected, system);
                if let Some(rest) = cut_outside_core(&fault, self.nodes, &core) {
                    let _ = system.inject(&rest);
                }
            }
        }
        for node in core {
            self.start(node, system);
        }
    }

    /// Draws the nodes whose faults end.
    fn draw_core(&self) -> BTreeSet<NodeId> {
        let all = (1..=self.nodes).map(NodeId);
        // The voters are unknown if a membership change was requested or a scheduler places them. So heal all nodes.
        if self.core == Core::All || self.memberships().len() > 1 || self.limiter.replaced.is_some() {
            return all.collect();
        }
        let mut healthy: Vec<NodeId> = all.filter(|node| !self.limiter.may_stay_down(*node)).collect();
        healthy.shuffle(&mut self.keys.stream(Purpose::new("core"), 0));
        healthy.truncate(usize::from(self.nodes / 2 + 1));
        healthy.into_iter().collect()
    }

    /// Handles nodes that stopped by themselves. A stop that no disk fault explains is a finding.
    fn on_stopped(&mut self, system: &mut dyn FaultTarget) {
        loop {
            let Some(node) = self.alarms.borrow_mut().stopped.pop_front() else { return };
            if !system.is_up(node) {
                continue;
            }
            let Some(stop) = system.stop(node) else { continue };
            if system.is_stopping(node) {
                self.finish_stop(node, system);
                continue;
            }
            if !self.limiter.explains(node, stop.corrupt) {
                self.unexplained.get_or_insert((node, stop));
                return;
            }
            self.last_stop = system.now();
            let written_off = self.limiter.is_written_off(node);
            let then = if written_off || stop.corrupt { "it stays down" } else { "it is rebooted" };
            observe::prompt(&self.recorder, system.now(), node, || format!("stops by itself: {}", stop.why));
            system.note(&format!("{node} stopped by itself, {then}: {}", stop.why));
            let _ = system.inject(&Fault::Crash(fault::Crash { node }));
            if !written_off && !stop.corrupt {
                self.reboots += 1;
                let mut draws = self.keys.stream(Purpose::new("reboot"), self.reboots);
                let after = Duration::from_millis(draws.random_range(REBOOT_AFTER));
                system.wake_at(system.now() + after, Wake::Restart(node));
            }
        }
    }

    fn on_reached(&mut self, system: &mut dyn FaultTarget) {
        loop {
            let Some((which, node)) = self.alarms.borrow_mut().reached.pop_front() else { return };
            let nth = self.reached.entry((which, node)).or_default();
            *nth += 1;
            let cause = Cause { condition: self.conditions[which].clone(), node, nth: *nth };
            // Do not trigger faults for a node that is down. The exception is a condition on `NodeStopped`, because
            // the node is always down by the time that event is handled.
            let is_gone = !system.is_up(node) && !cause.condition.mentions(Event::NodeStopped);
            if self.quiet || is_gone || system.is_being_set_up() {
                continue;
            }
            for index in 0..self.schedule.len() {
                if let Some((fault, draws)) = self.take_chance(index, &cause, system) {
                    self.fire(&fault, Some(&cause), draws, system);
                }
            }
        }
    }

    /// Returns the fault at an index of the schedule with its draws, if `cause` makes it fire.
    fn take_chance(
        &mut self,
        index: usize,
        cause: &Cause,
        system: &dyn FaultTarget,
    ) -> Option<(PlannedFault, ChaCha8Rng)> {
        let fault = self.schedule[index].fault()?;
        match &fault.trigger {
            Trigger::Nth(awaited) if awaited == cause => Some((fault.clone(), self.draws(fault, 0))),
            Trigger::When { condition, probability, at_most }
                if *condition == cause.condition && system.now() >= self.branched_at =>
            {
                let (chance, times) = self.chances.get(&fault.id).copied().unwrap_or_default();
                let mut draws = (times < *at_most).then(|| self.draws(fault, chance))?;
                let fires = draws.random_bool(*probability);
                self.chances.insert(fault.id, (chance + 1, times + u32::from(fires)));
                fires.then(|| (fault.clone(), draws))
            }
            _ => None,
        }
    }

    /// The nodes that lack their in-memory state, or may lose it at any moment.
    fn stateless(&self, system: &dyn FaultTarget) -> BTreeSet<NodeId> {
        let troubled = self.in_force.values().flatten().filter(|fault| fault.kind.troubles_disk());
        let nodes = (1..=self.nodes).map(NodeId).filter(|node| !system.remembers(*node));
        nodes.chain(troubled.filter_map(|fault| fault.node)).collect()
    }

    fn draws(&self, fault: &PlannedFault, chance: u64) -> ChaCha8Rng {
        self.keys.stream(Purpose::new("nemesis"), u64::from(fault.id) << 32 | chance)
    }

    fn fire(
        &mut self,
        fault: &PlannedFault,
        cause: Option<&Cause>,
        mut draws: ChaCha8Rng,
        system: &mut dyn FaultTarget,
    ) {
        let action = self.resolve(fault, cause.map(|cause| cause.node), &mut draws, system);
        let because = cause.map_or_else(|| format!("at {}", system.now()), Cause::to_string);
        self.execute(fault, action, (because, cause), system);
    }

    fn execute(
        &mut self,
        fault: &PlannedFault,
        mut action: Action,
        why: Reason<'_>,
        system: &mut dyn FaultTarget,
    ) {
        let clients = self.clients.resolve(fault, &self.keys, system.now());
        match self.strike(&fault.name, &mut action, &clients, system) {
            Ok(what) => self.report(fault.name.clone(), why, what, Some(action), system),
            Err(what) => self.report(fault.name.clone(), why, what, None, system),
        }
    }

    /// Continues the run with a branch's seed.
    fn branch(&mut self, branch: Branch, system: &mut dyn FaultTarget) {
        self.keys = Keys::new(branch.seed);
        system.reseed(branch.seed);
        let what = format!("another seed; clients at {:.0} % of their rate", 100.0 * branch.pace);
        self.report(
            branch.label(),
            (format!("at {}", system.now()), None),
            what,
            Some(branch.action()),
            system,
        );
    }

    /// Writes an entry that has fired into the trace and the report.
    fn report(
        &mut self,
        name: String,
        (because, cause): Reason<'_>,
        what: String,
        action: Option<Action>,
        system: &dyn FaultTarget,
    ) {
        let at = system.now();
        system.note(&format!("nemesis {name} ({because}): {what}"));
        let because = self.names.reword(&because);
        self.fired.push(Fired {
            at,
            name,
            because,
            what: self.names.reword(&what),
            action,
            cause: cause.cloned(),
        });
    }

    /// The action with roles resolved and everything drawn.
    fn resolve(
        &self,
        fault: &PlannedFault,
        subject: Option<NodeId>,
        draws: &mut ChaCha8Rng,
        system: &dyn FaultTarget,
    ) -> Action {
        let mut action = fault.action.drawn(draws);
        if let Some(Draw::Fixed(lasts)) = &mut action.lasts {
            *lasts = (*lasts).min(self.quiet_from.since(system.now()));
        }
        let candidates = self.exposure.candidates(&fault.name, action.kind);
        let all_links = action.kind.info().scope == Scope::Links
            && action.aim == Targets::Nodes(vec![Target::Rest])
            && candidates.len() == usize::from(self.nodes);
        if !all_links {
            let now = Roles {
                leader: system.leader(),
                up: (1..=self.nodes).map(NodeId).filter(|node| system.is_up(*node)).collect(),
                subject,
            };
            let cast = Cast { nodes: self.nodes, zones: &self.zones, now: Some(&now) };
            action.aim = action.aim.resolved_among(&candidates, cast, draws);
        }
        action
    }
}

/// Returns the part of a cut that remains after the links within a core are healed.
fn cut_outside_core(fault: &Fault, nodes: u16, core: &BTreeSet<NodeId>) -> Option<Fault> {
    let (cut, blocking) = match fault {
        Fault::Partition(partition) => (Links::between_groups(&partition.groups), Blocking::Drop),
        Fault::Cut(cut) => (cut.links.clone(), cut.blocking),
        _ => return None,
    };
    let all = || (1..=nodes).map(NodeId);
    let pairs = all().flat_map(|from| all().map(move |to| (from, to)));
    let stays = pairs.filter(|(from, to)| {
        let within = core.contains(from) && core.contains(to);
        !within && cut.iter().any(|links| links.covers((*from).into(), (*to).into()))
    });
    let links: Vec<Links> = stays.map(|(from, to)| Links::one_way(from, to)).collect();
    (!links.is_empty()).then_some(Fault::Cut(fault::Cut { links, blocking }))
}
