//! The nemesis fires a plan's faults at their time or on their condition, and heals them. It also acts as the cluster's
//! operator, who requests elections and membership changes.
//!
//! # From a scenario to the world
//!
//! `sim/src/lib.rs` describes the fault model, and `plan/kind.rs` lists the kinds of faults.
//!
//! 1. `testbed/src/scenario/fault.rs` checks a fault's keys against its kind and builds an `Action` (`plan/fault.rs`).
//!    `testbed/src/planning/schedule.rs` draws the open choices from the seed. A swarm becomes ordinary planned faults
//!    too.
//! 2. `plan/target.rs` resolves targets to nodes. Random targets of timed faults are drawn with the plan. Roles such as
//!    `@leader` are resolved when the fault strikes.
//! 3. `budget.rs` withholds faults that exceed what the protocol declares to survive.
//! 4. `strike.rs` turns the action into faults of the world.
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

mod budget;
mod ground;
mod requests;
mod strike;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{Control, FailureModel, Membership, NodeId, Time};
use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use sim::config::Links;
use sim::fault::{self, Fault};
use sim::rng::{Keys, Purpose};
use sim::{Blocking, Injected};

use crate::observe;
use crate::plan::{
    Action, Branch, Cast, Cause, Core, Draw, Event, Kind, Length, Limits, Plan, PlannedFault, Predicate,
    Roles, Scope, Target, Targets, Trigger,
};
use crate::report::{Extent, Fired};
use budget::{Budget, Withheld};
pub use ground::{Alarms, Ground, SharedAlarms, Stop, Wake};

/// How long an operator takes to reboot a node that stopped by itself.
const REBOOT_AFTER: std::ops::RangeInclusive<u64> = 100..=1_500;

/// An active fault of the world.
struct InForce {
    kind: Kind,
    fault: Fault,
    /// The affected node, if the fault targets one.
    node: Option<NodeId>,
    injected: Injected,
}

/// Fires a plan's faults.
pub struct Nemesis {
    faults: Vec<PlannedFault>,
    conditions: Vec<Predicate>,
    nodes: u16,
    zones: Vec<Vec<NodeId>>,
    keys: Keys,
    /// The time of the last branch.
    branched_at: Time,
    quiet_from: Time,
    quiet: bool,
    core: Core,
    in_force: BTreeMap<u32, Vec<InForce>>,
    begun: u32,
    alarms: SharedAlarms,
    /// Per fault: how many chances it had, and how often it fired.
    chances: BTreeMap<u32, (u64, u32)>,
    /// Per condition and node: how often it was reached.
    reached: BTreeMap<(usize, NodeId), u32>,
    reboots: u64,
    budget: Budget,
    limits: Limits,
    fired: Vec<Fired>,
    unexplained: Option<(NodeId, Stop)>,
}

impl Nemesis {
    /// Creates the nemesis for a plan, given the protocol's failure model and clock drift bound. Schedules a wake-up
    /// for each timed fault.
    pub fn new(
        plan: &Plan,
        model: FailureModel,
        drift_bound: Option<u32>,
        alarms: SharedAlarms,
        ground: &impl Ground,
    ) -> Self {
        // Points in programs fire without it.
        let faults = plan.faults.iter().filter(|fault| fault.action.kind != Kind::Chance);
        let faults: Vec<PlannedFault> = faults.cloned().collect();
        for fault in &faults {
            if let Trigger::At(time) = fault.trigger {
                ground.wake_at(time, Wake::Fault(fault.id));
            }
        }
        ground.wake_at(plan.quiet_from, Wake::Quiet);
        Self {
            faults,
            conditions: plan.conditions(),
            nodes: plan.world.nodes,
            zones: plan.zones.clone(),
            keys: Keys::new(plan.seed),
            branched_at: plan.branches().next_back().map_or(Time::ZERO, |branch| branch.at),
            quiet_from: plan.quiet_from,
            quiet: false,
            core: plan.checks.liveness.map_or(Core::All, |liveness| liveness.core),
            in_force: BTreeMap::new(),
            begun: 0,
            alarms,
            chances: BTreeMap::new(),
            reached: BTreeMap::new(),
            reboots: 0,
            budget: Budget::new(plan.limits, model, plan.founders()).with_clocks(drift_bound),
            limits: plan.limits,
            fired: Vec::new(),
            unexplained: None,
        }
    }

    /// The faults fired so far, in order.
    pub fn fired(&self) -> &[Fired] {
        &self.fired
    }

    /// The kinds of the faults that are in force.
    pub(crate) fn in_force(&self) -> impl Iterator<Item = Kind> {
        self.in_force.values().flatten().map(|fault| fault.kind)
    }

    /// Every membership that may be in force.
    pub(crate) fn memberships(&self) -> &[Membership] {
        self.budget.memberships()
    }

    /// How the faults compare with the fault budget.
    pub fn extent(&self) -> Extent {
        Extent {
            limits: self.limits,
            withheld: self.budget.withheld(),
            damaged: self.budget.damaged(),
            reboots: self.reboots,
        }
    }

    /// A node that stopped by itself with no disk fault to explain it.
    pub fn unexplained(&self) -> Option<&(NodeId, Stop)> {
        self.unexplained.as_ref()
    }

    /// The world woke the nemesis.
    pub fn on_wake(&mut self, wake: Wake, ground: &mut impl Ground) {
        match wake {
            Wake::Fault(id) => {
                let fault = self.faults.iter().find(|fault| fault.id == id).expect("a plan's fault").clone();
                let draws = self.draws(&fault, 0);
                self.fire(&fault, None, draws, ground);
            }
            Wake::End(number) => {
                for InForce { injected, .. } in self.in_force.remove(&number).unwrap_or_default() {
                    self.take_back(injected, ground);
                }
            }
            Wake::Restart(node) => self.start(node, ground),
            Wake::Alarm => {
                self.on_stopped(ground);
                self.on_reached(ground);
            }
            Wake::Quiet => self.end(ground),
            Wake::Measure => unreachable!("a run measures by itself"),
        }
    }

    fn take_back(&self, injected: Injected, ground: &mut impl Ground) {
        match injected {
            Injected::Nothing => {}
            Injected::Crash(node) => self.start(node, ground),
            other => ground.recover(other),
        }
    }

    fn start(&self, node: NodeId, ground: &mut impl Ground) {
        if !ground.is_up(node) && !self.budget.is_written_off(node) {
            ground.restart(node);
        }
    }

    /// Stops firing, and heals the faults of all nodes or of a core.
    fn end(&mut self, ground: &mut impl Ground) {
        self.quiet = true;
        let core = self.draw_core();
        for faults in std::mem::take(&mut self.in_force).into_values() {
            for InForce { fault, node, injected, .. } in faults {
                // What stays is forgotten, so that it does not end by its own time.
                if node.is_some_and(|node| !core.contains(&node)) {
                    continue;
                }
                self.take_back(injected, ground);
                if let Some(rest) = outside(&fault, self.nodes, &core) {
                    let _ = ground.inject(&rest);
                }
            }
        }
        for node in core {
            self.start(node, ground);
        }
    }

    /// Draws the nodes whose faults end.
    fn draw_core(&self) -> BTreeSet<NodeId> {
        let all = (1..=self.nodes).map(NodeId);
        // Which majority counts is not known for sure once a membership was to change.
        if self.core == Core::All || self.memberships().len() > 1 {
            return all.collect();
        }
        let mut whole: Vec<NodeId> = all.filter(|node| !self.budget.is_written_off(*node)).collect();
        whole.shuffle(&mut self.keys.stream(Purpose::new("core"), 0));
        whole.truncate(usize::from(self.nodes / 2 + 1));
        whole.into_iter().collect()
    }

    /// Handles nodes that stopped by themselves. A stop that no disk fault explains is a finding.
    fn on_stopped(&mut self, ground: &mut impl Ground) {
        loop {
            let Some(node) = self.alarms.borrow_mut().stopped.pop_front() else { return };
            if !ground.is_up(node) {
                continue;
            }
            let Some(stop) = ground.stop(node) else { continue };
            if !self.budget.explains(node, stop.corrupt) {
                self.unexplained.get_or_insert((node, stop));
                return;
            }
            let written_off = self.budget.is_written_off(node);
            let then = if written_off || stop.corrupt { "it stays down" } else { "it is rebooted" };
            observe::prompt(ground.now(), node, || format!("stops by itself: {}", stop.why));
            ground.note(&format!("{node} stopped by itself, {then}: {}", stop.why));
            let _ = ground.inject(&Fault::Crash(fault::Crash { node }));
            if !written_off && !stop.corrupt {
                self.reboots += 1;
                let mut draws = self.keys.stream(Purpose::new("reboot"), self.reboots);
                let after = Duration::from_millis(draws.random_range(REBOOT_AFTER));
                ground.wake_at(ground.now() + after, Wake::Restart(node));
            }
        }
    }

    fn on_reached(&mut self, ground: &mut impl Ground) {
        loop {
            let Some((which, node)) = self.alarms.borrow_mut().reached.pop_front() else { return };
            let nth = self.reached.entry((which, node)).or_default();
            *nth += 1;
            let cause = Cause { condition: self.conditions[which].clone(), node, nth: *nth };
            // A node that stopped has been taken down by now.
            let is_gone = !ground.is_up(node) && !cause.condition.mentions(Event::NodeStopped);
            if self.quiet || is_gone {
                continue;
            }
            let waiting = self.faults.iter().filter(|fault| match &fault.trigger {
                Trigger::At(_) => false,
                Trigger::Nth(awaited) => *awaited == cause,
                Trigger::When { condition, .. } => {
                    *condition == cause.condition && ground.now() >= self.branched_at
                }
            });
            for fault in Vec::from_iter(waiting.cloned()) {
                match &fault.trigger {
                    Trigger::At(_) => unreachable!("a timed fault waits for no condition"),
                    Trigger::Nth(_) => {
                        let draws = self.draws(&fault, 0);
                        self.fire(&fault, Some(&cause), draws, ground);
                    }
                    Trigger::When { probability, at_most, .. } => {
                        let (chance, times) = *self.chances.entry(fault.id).or_default();
                        let mut draws = self.draws(&fault, chance);
                        let lucky = draws.random_bool(*probability);
                        let fires = lucky && times < *at_most;
                        self.chances.insert(fault.id, (chance + 1, times + u32::from(fires)));
                        if fires {
                            self.fire(&fault, Some(&cause), draws, ground);
                        }
                    }
                }
            }
        }
    }

    /// The nodes that lack their in-memory state, or may lose it at any moment.
    fn forgetful(&self, ground: &impl Ground) -> BTreeSet<NodeId> {
        let troubled = self.in_force.values().flatten().filter(|fault| fault.kind.troubles_disk());
        let nodes = (1..=self.nodes).map(NodeId).filter(|node| !ground.remembers(*node));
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
        ground: &mut impl Ground,
    ) {
        let (what, action) = match fault.branch() {
            Some(Branch { seed, pace, .. }) => {
                self.keys = Keys::new(seed);
                ground.reseed(seed);
                (
                    format!("another seed; clients at {:.0} % of their rate", 100.0 * pace),
                    Some(fault.action.clone()),
                )
            }
            None => self.strike(self.resolve(&fault.action, cause, &mut draws, ground), ground),
        };
        let at = ground.now();
        let because = cause.map_or_else(|| format!("at {at}"), Cause::to_string);
        ground.note(&format!("nemesis {} ({because}): {what}", fault.name));
        self.fired.push(Fired { at, name: fault.name.clone(), because, what, action, cause: cause.cloned() });
    }

    /// The action with roles resolved and everything drawn.
    fn resolve(
        &self,
        action: &Action,
        cause: Option<&Cause>,
        draws: &mut ChaCha8Rng,
        ground: &impl Ground,
    ) -> Action {
        let mut action = action.drawn(draws);
        if let Some(Draw::Fixed(lasts)) = &mut action.lasts {
            *lasts = (*lasts).min(self.quiet_from.since(ground.now()));
        }
        let all_links =
            action.kind.info().scope == Scope::Links && action.aim == Targets::Nodes(vec![Target::Rest]);
        if !all_links {
            let now = Roles {
                leader: ground.leader(),
                up: (1..=self.nodes).map(NodeId).filter(|node| ground.is_up(*node)).collect(),
                subject: cause.map(|cause| cause.node),
            };
            let cast = Cast { nodes: self.nodes, zones: &self.zones, now: Some(&now) };
            action.aim = action.aim.resolved(cast, draws);
        }
        action
    }

    /// Executes a resolved action. Returns its effect as text and as data.
    fn strike(&mut self, mut action: Action, ground: &mut impl Ground) -> (String, Option<Action>) {
        let goes_down = action.kind.info().length == Length::Restart;
        let mut forgetful = self.forgetful(ground);
        let (mut not, mut versions) = (None, Vec::new());
        if !self.budget.admits_clock(&action) {
            return ("withheld: promises rest on clocks".to_owned(), None);
        }
        if let Targets::Nodes(targets) = &mut action.aim {
            targets.retain(|target| {
                let Target::Node(node) = *target else { return true };
                if goes_down && !ground.is_up(node) {
                    not = Some(format!("nothing: {node} is down already"));
                    return false;
                }
                match self.budget.admits(action.kind, &action.settings, node, &forgetful) {
                    Ok(()) => {
                        if action.kind == Kind::Upgrade {
                            let Some(version) = ground.upgrade(node) else {
                                not = Some("nothing: there is no other version".to_owned());
                                return false;
                            };
                            versions.push(format!("{node} comes back as {version}"));
                        }
                        if action.kind.may_stop(&action.settings) {
                            forgetful.insert(node);
                        }
                        return true;
                    }
                    Err(Withheld::Disk) => {
                        not = Some(format!("withheld: it would take the disk of {node} too"));
                    }
                    Err(Withheld::Memory) => {
                        not = Some(format!("withheld: it could take the memory of {node} too"));
                    }
                }
                false
            });
        }
        if action.kind.is_request() {
            return self.request(action, ground);
        }
        let faults = strike::faults(&action);
        if faults.is_empty() {
            return (not.unwrap_or_else(|| "nothing: there is no such node now".to_owned()), None);
        }
        let mut texts = Vec::new();
        let mut in_force = Vec::new();
        for (fault, node) in faults {
            let (injected, more) = ground.inject(&fault);
            texts.push(more.map_or_else(|| fault.to_string(), |more| format!("{fault}, {more}")));
            in_force.push(InForce { kind: action.kind, fault, node, injected });
        }
        texts.extend(versions);
        let mut what = texts.join("; ");
        if let Some(Draw::Fixed(lasts)) = &action.lasts {
            let until = ground.now() + *lasts;
            what = format!("{what}; until {until}");
            self.in_force.insert(self.begun, in_force);
            ground.wake_at(until, Wake::End(self.begun));
            self.begun += 1;
        }
        (what, Some(action))
    }

    /// Sends an operator's request. Returns a description, and the action if it was sent.
    fn request(&mut self, action: Action, ground: &mut impl Ground) -> (String, Option<Action>) {
        let Some(leader) =
            ground.leader().or_else(|| (1..=self.nodes).map(NodeId).find(|n| ground.is_up(*n)))
        else {
            return ("nothing: there is nobody to ask".to_owned(), None);
        };
        let forgetful = self.forgetful(ground);
        let requests = requests::requests(&action, leader, &ground.membership());
        if requests.is_empty() {
            return ("nothing: there is no such node now".to_owned(), None);
        }
        let mut texts = Vec::new();
        for (node, control) in requests {
            if let Control::Reconfigure { to } = &control
                && !self.budget.admits_memberships(&ground.steps(node, to), &forgetful)
            {
                return (format!("withheld: too many of {to} may have lost something"), None);
            }
            texts.push(format!("asks {node} to {control}"));
            observe::prompt(ground.now(), node, || format!("is asked to {control}"));
            ground.control(node, control);
        }
        (texts.join("; "), Some(action))
    }
}

/// Returns the part of a cut that remains after the links within a core are healed.
fn outside(fault: &Fault, nodes: u16, core: &BTreeSet<NodeId>) -> Option<Fault> {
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
