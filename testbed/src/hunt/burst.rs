//! A burst: the faults of a swarm after a branch.
//!
//! A swarm spreads many kinds thinly over a run. A deep bug needs few kinds, close together and often on one node. So a
//! burst picks a few kinds and chooses its own times. It keeps to the swarm's kinds, magnitudes, durations and
//! `at-once`.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{NodeId, Seed, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use crate::plan::{
    Action, Draw, Drawable, Event, Kind, Length, Measure, PlannedFault, Predicate, Settings, Target, Targets,
    Trigger, is_of_swarm, swarm_name,
};
use crate::planning::branch::FiredScheduleEntry;
use crate::planning::fit::spread;
use crate::planning::schedule::{MOMENTS, make_extreme, open, thinned, usual};
use crate::scenario::fault::SwarmSpec;
use crate::spec::RunSpec;

/// Faults that change which nodes participate, each with an optional triggering event. Most replication bugs need one.
const DISRUPTIONS: &[(Kind, Option<Event>)] = &[
    (Kind::Crash, None),
    (Kind::Crash, None),
    (Kind::Crash, Some(Event::HardStateWritePending)),
    (Kind::Crash, Some(Event::HardStateWritePending)),
    (Kind::Crash, Some(Event::LeaderElected)),
    (Kind::Crash, Some(Event::LeaderAboutToCommit)),
    (Kind::Partition, None),
    (Kind::Partition, None),
    (Kind::Partition, Some(Event::LeaderElected)),
    (Kind::Partition, Some(Event::LeaderAboutToCommit)),
    (Kind::Campaign, None),
    (Kind::Campaign, None),
    (Kind::Reorder, None),
    (Kind::Redeliver, Some(Event::HardStateWritePending)),
    (Kind::Clog, None),
    (Kind::SlowDisk, None),
    (Kind::Transfer, None),
    (Kind::Reconfigure, None),
    (Kind::Reconfigure, Some(Event::LeaderElected)),
];
/// The faults that may follow a rare state at once.
const REFLEXES: [Kind; 5] = [Kind::Crash, Kind::Crash, Kind::Partition, Kind::Partition, Kind::Campaign];
/// How many tactics a burst has.
const TACTICS: RangeInclusive<usize> = 3..=6;
/// The chance that a tactic is inherited.
const INHERITED: f64 = 0.7;
/// The share of tactics that are drawn from [`DISRUPTIONS`].
const DISRUPTIVE: f64 = 0.8;
/// The share of the other tactics that wait for an event instead of a time.
const WAITING: f64 = 0.4;
/// How often a tactic that waits strikes at most.
const STRIKES_MAX: u32 = 40;
/// How many faults a relapse has at most.
const RELAPSE_FAULTS_MAX: usize = 16;

pub(super) struct FaultBurstPlanner<'a> {
    pub(super) swarm: &'a SwarmSpec,
    pub(super) spec: &'a RunSpec,
    pub(super) at: Time,
    /// The node that has just reached a rare state.
    pub(super) node: Option<NodeId>,
}

/// The seeds of a burst's tactics. A trial inherits some from the run that it branches from, and draws others. So
/// tactics spread if they reach rare states.
pub(super) fn tactics(inherited: &[u32], rng: &mut ChaCha8Rng) -> Vec<u32> {
    let mut tactics: Vec<u32> = inherited.iter().copied().filter(|_| rng.random_bool(INHERITED)).collect();
    let count = rng.random_range(TACTICS);
    tactics.resize_with(count.max(tactics.len()), || rng.random());
    tactics
}

impl FaultBurstPlanner<'_> {
    /// Draws the faults to come. Those of the past that are still in force may end sooner.
    pub(super) fn draw(
        &self,
        tactics: &[u32],
        past: &mut [FiredScheduleEntry],
        rng: &mut ChaCha8Rng,
    ) -> Vec<PlannedFault> {
        let node = self.focus(rng);
        let mut faults: Vec<_> = tactics.iter().flat_map(|tactic| self.follow(*tactic, node, rng)).collect();
        for _ in 0..self.node.map_or(0, |_| rng.random_range(0..3)) {
            let kind = *REFLEXES.choose(rng).expect("REFLEXES is not empty");
            let lasts = spread(self.shortest(kind == Kind::Crash), self.swarm.lasts.max(), rng);
            faults.extend(self.reflex(kind, lasts, node, rng));
        }
        thinned(faults, self.heal(past, rng), self.swarm.at_once.draw(rng))
    }

    /// Draws a siege instead: one long partition and nothing else. Instability shows only while the faults stay the
    /// same.
    pub(super) fn siege(&self, past: &mut [FiredScheduleEntry], rng: &mut ChaCha8Rng) -> Vec<PlannedFault> {
        let partition = self.reflex(Kind::Partition, self.swarm.lasts.max(), self.focus(rng), rng);
        thinned(Vec::from_iter(partition), self.heal(past, rng), self.swarm.at_once.draw(rng))
    }

    /// Draws a relapse instead: one node restarts again and again, while its disk is in one kind of trouble. Some data
    /// is read only during recovery, and a swarm's faults rarely overlap a recovery.
    pub(super) fn relapse(&self, past: &mut [FiredScheduleEntry], rng: &mut ChaCha8Rng) -> Vec<PlannedFault> {
        let (node, left) = (self.focus(rng), self.spec.quiet_from.since(self.at));
        // Exclude faults that destroy durable data, because the node would then stay down.
        let is_trouble = |kind: &&Kind| kind.troubles_disk() && !kind.takes_durable(&Settings::new());
        let troubles: Vec<_> = self.swarm.kinds.iter().filter(is_trouble).collect();
        // Pick one disk fault. With probability 0.5, add a slow disk, so that more writes are in flight at each crash.
        let lasting = troubles.choose(rng).map(|kind| **kind).into_iter();
        let lasting = lasting.chain(rng.random_bool(0.5).then_some(Kind::SlowDisk));
        let mut planned: Vec<_> = lasting.map(|kind| (kind, self.at, self.swarm.lasts.max())).collect();
        let mut at = self.at + spread(Duration::ZERO, left / 2, rng);
        while at < self.spec.quiet_from && planned.len() < RELAPSE_FAULTS_MAX {
            let lasts = spread(self.shortest(true), self.shortest(false), rng);
            planned.push((if rng.random_bool(0.8) { Kind::Crash } else { Kind::Kill }, at, lasts));
            at = at + lasts + spread(left / 32, left / 8, rng);
        }
        let strike = |(kind, at, lasts)| {
            let mut action = usual(kind, &Draw::Fixed(lasts), false, rng);
            if rng.random_bool(self.swarm.extreme.max().0) {
                make_extreme(&mut action);
            }
            // Make the fault hit as large a fraction of disk operations as its range allows. Recovery does little I/O,
            // so a small fraction would rarely affect it.
            action.measures.entry(Measure::Share).and_modify(|share| *share = Draw::Fixed(share.max()));
            action.aim = Targets::Nodes(vec![Target::Node(node)]);
            fault(Trigger::At(at), action.drawn(rng))
        };
        let faults = planned.into_iter().filter(|(kind, ..)| self.allows(*kind)).map(strike).collect();
        thinned(faults, self.heal(past, rng), self.swarm.at_once.draw(rng))
    }

    /// Draws brief restarts of nodes whose engines flush. A timed fault rarely falls between two steps of a flush.
    pub(super) fn interrupted_flushes(&self, rng: &mut ChaCha8Rng) -> Vec<PlannedFault> {
        let lasts = Draw::Range { min: self.shortest(true), max: self.shortest(false) };
        let strike = |kind| {
            let action =
                Action { aim: Targets::Nodes(vec![Target::Subject]), ..usual(kind, &lasts, true, rng) };
            // Recovery also flushes, so a node that went down at most flushes would never recover.
            let (condition, probability) =
                (Predicate::Event(Event::EngineFlushPending), f64::between(0.01, 0.15, rng));
            fault(Trigger::When { condition, probability, at_most: STRIKES_MAX }, action)
        };
        [Kind::Crash, Kind::Kill].into_iter().filter(|kind| self.allows(*kind)).map(strike).collect()
    }

    fn focus(&self, rng: &mut ChaCha8Rng) -> NodeId {
        self.node.unwrap_or_else(|| NodeId(rng.random_range(1..=self.spec.world.nodes)))
    }

    fn allows(&self, kind: Kind) -> bool {
        // The cores are fixed before the branch.
        let has_cores = !kind.stalls_threads() || self.spec.settings.guest_cores.is_some();
        kind != Kind::Chance && has_cores && self.swarm.kinds.contains(&kind) && self.swarm.on.max().0 > 0.0
    }

    /// The minimum duration of a fault. A brief outage still forces a restart, but a brief slowdown or partition has no
    /// effect.
    fn shortest(&self, is_restart: bool) -> Duration {
        let (min, max) = (self.swarm.lasts.min(), self.swarm.lasts.max());
        if is_restart { min } else { min.max(max / 32) }
    }

    /// A single fault just after the branch, while the rare state still lasts.
    fn reflex(
        &self,
        kind: Kind,
        lasts: Duration,
        node: NodeId,
        rng: &mut ChaCha8Rng,
    ) -> Option<PlannedFault> {
        let mut action = open(usual(kind, &Draw::Fixed(lasts), false, rng), self.spec.world.nodes).drawn(rng);
        if rng.random_bool(0.4) {
            aim_at(&mut action.aim, node);
        }
        let at = self.at + spread(Duration::ZERO, self.swarm.every.min() / 8, rng);
        (self.allows(kind) && at < self.spec.quiet_from).then(|| fault(Trigger::At(at), action))
    }

    /// A tactic fixes a kind of fault, its targets, how long it lasts, and its tempo or trigger. `rng` draws the rest.
    fn follow(&self, tactic: u32, node: NodeId, rng: &mut ChaCha8Rng) -> Vec<PlannedFault> {
        let habit = &mut Keys::new(Seed(tactic.into())).stream(Purpose::new("tactic"), 0);
        let Some((kind, moment)) = self.kind(habit) else { return Vec::new() };
        let awaits_flush = moment == Some(Event::EngineFlushPending);
        let lasts = match self.swarm.lasts {
            Draw::Range { min, max } => {
                let is_restart =
                    kind.info().length == Length::Restart && (awaits_flush || habit.random_bool(0.5));
                let max = spread(self.shortest(is_restart), max, habit);
                Draw::Range { min: min.max(max / 4), max }
            }
            ref other => other.clone(),
        };
        let mut action = open(usual(kind, &lasts, moment.is_some(), habit), self.spec.world.nodes);
        let mut name = swarm_name(kind);
        if let Some(operator) = (kind == Kind::Operator).then(|| self.swarm.operators.choose(habit)).flatten()
        {
            action = operator.action();
            name.clone_from(&operator.name);
        }
        let fault = |trigger, action| PlannedFault { name: name.clone(), ..fault(trigger, action) };
        if habit.random_bool(self.swarm.extreme.max().0) {
            make_extreme(&mut action);
        }
        if let Some(moment) = moment {
            // Use a lower probability if the trigger is a storage engine flush. Recovery also flushes, so a node that
            // crashed on most flushes would never recover.
            let probability = f64::between(0.025, 0.225, habit) * if awaits_flush { 1.0 } else { 4.0 };
            let condition = Predicate::Event(moment);
            return vec![fault(
                Trigger::When { condition, probability, at_most: habit.random_range(1..=STRIKES_MAX) },
                action,
            )];
        }
        let every = self.swarm.every.min();
        let gap =
            spread(every / 16, every * 2, habit).max(action.lasts.as_ref().map_or(Duration::ZERO, Draw::max));
        let focus = if habit.random_bool(0.3) { 0.8 } else { 0.0 };
        let mut at = self.at
            + if rng.random_bool(0.5) {
                spread(Duration::ZERO, gap, rng)
            } else {
                Duration::between(Duration::ZERO, gap, rng)
            };
        let mut faults = Vec::new();
        while at < self.spec.quiet_from {
            let mut action = action.drawn(rng);
            // The scenario has chosen the target of an operator's command.
            if rng.random_bool(if faults.is_empty() { 0.5 } else { focus }) && kind != Kind::Operator {
                aim_at(&mut action.aim, node);
            }
            faults.push(fault(Trigger::At(at), action));
            at = at + Duration::between(gap / 100, gap * 3 / 2, rng);
        }
        faults
    }

    /// A kind of the swarm, and the event that it waits for.
    fn kind(&self, habit: &mut ChaCha8Rng) -> Option<(Kind, Option<Event>)> {
        let mut disruption = *DISRUPTIONS.choose(habit)?;
        // Commands hear no request, so the operator's commands take that place.
        if disruption.0.is_request() && self.allows(Kind::Operator) {
            disruption = (Kind::Operator, None);
        }
        let is_taken = habit.random_bool(DISRUPTIVE) && self.allows(disruption.0);
        let moment = MOMENTS.choose(habit).copied().filter(|_| habit.random_bool(WAITING));
        let any = (*self.swarm.kinds.choose(habit)?, moment);
        Some(if is_taken { disruption } else { any }).filter(|(kind, _)| self.allows(*kind))
    }

    /// Shortens some faults in force, and returns when each ends.
    fn heal(&self, past: &mut [FiredScheduleEntry], rng: &mut ChaCha8Rng) -> Vec<Time> {
        let end = |FiredScheduleEntry { at, entry }: &mut FiredScheduleEntry| {
            let fault = entry.fault_mut().filter(|fault| is_of_swarm(fault))?;
            let (begun, lasts) = (*at, fault.action.lasts.as_mut()?);
            let least = (self.at.since(begun) + Duration::from_nanos(1)).max(self.swarm.lasts.min());
            // Never shorten a swizzle fault. It blocks and unblocks links at times derived from its duration, so a new
            // duration would change events before the branch point.
            if least < lasts.max() && fault.action.kind != Kind::Swizzle && rng.random_bool(0.5) {
                *lasts = Draw::Fixed(least);
            }
            Some(begun + lasts.max())
        };
        past.iter_mut().filter_map(end).collect()
    }
}

fn fault(trigger: Trigger, action: Action) -> PlannedFault {
    PlannedFault { id: 0, name: swarm_name(action.kind), trigger, action }
}

/// Retargets a single-node fault at `node`.
fn aim_at(aim: &mut Targets, node: NodeId) {
    let first = match aim {
        Targets::Nodes(targets) | Targets::Shape(_, targets) => targets.first_mut(),
        Targets::Groups(groups) => groups.first_mut().and_then(|group| group.first_mut()),
    };
    if let Some(target @ (Target::Random | Target::Leader | Target::Follower)) = first {
        *target = Target::Node(node);
    }
}
