//! From the faults of a scenario and a seed to a schedule.
//!
//! All random choices of a timed fault are drawn here. Roles are resolved when it strikes. A swarm also becomes plain
//! faults: each seed turns each kind on or off. Enabled kinds strike independently, with magnitudes drawn from their
//! default ranges.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::{RandomStreams, hash};
use crate::plan::{
    Action, AwaitedCall, Cast, Draw, Drawable, Event, Kind, Length, Measure, PlannedFault, Predicate, Scope,
    Shape, Target, Targets, Trigger, swarm_name,
};
use crate::registry;
use crate::scenario::fault::{FaultSpec, FaultTiming, SwarmFit, SwarmSpec};
use crate::scenario::fault_details::SwarmOperator;
use crate::spec::{Exposure, RunSpec, ScheduleEntry, SystemSpec};

/// The share of a swarm's kinds of faults that wait for a state instead of a time.
const STATE_AWARE: f64 = 0.2;

/// The events that they wait for.
pub(crate) const MOMENTS: [Event; 5] = [
    Event::LeaderElected,
    Event::HardStateWritePending,
    Event::LeaderAboutToCommit,
    Event::EngineFlushPending,
    Event::SnapshotInstalling,
];

/// The kinds of faults that `swarm.before-calls` lets wait for a system call.
const BEFORE_CALLS: [Kind; 5] = [Kind::Crash, Kind::Kill, Kind::IoError, Kind::SyncError, Kind::NoSpace];

/// The share of those that count calls, and the range of the count's size in bits.
const COUNTING: f64 = 1.0 / 3.0;
const COUNT_BITS: RangeInclusive<u32> = 3..=10;

/// The kinds of faults that `swarm.after-steps` lets wait for a step.
const AFTER_STEPS: [Kind; 5] = [Kind::Crash, Kind::Kill, Kind::Wipe, Kind::Pause, Kind::Partition];

/// How much the nodes show of their state. A swarm wastes no fault on a role or a moment that never shows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Visibility {
    Full,
    /// Commands whose output names the leader.
    Leader,
    /// Other commands.
    None,
}

impl Visibility {
    fn of(system: &SystemSpec) -> Self {
        match &system.commands {
            None => Self::Full,
            Some(commands) if commands.output.leader.is_some() => Self::Leader,
            Some(_) => Self::None,
        }
    }
}

/// The inputs for planning faults.
pub(super) struct FaultPlanner<'a> {
    pub(super) choices: RandomStreams,
    pub(super) nodes: u16,
    zones: &'a [Vec<NodeId>],
    exposure: Exposure,
    pub(super) quiet_from: Time,
    /// How many versions of their program nodes can run.
    versions: usize,
    visibility: Visibility,
}

impl<'a> FaultPlanner<'a> {
    pub(super) fn new(spec: &'a RunSpec, choices: RandomStreams) -> Self {
        Self {
            choices,
            nodes: spec.world.nodes,
            zones: &spec.zones,
            exposure: Exposure::of(spec),
            quiet_from: spec.quiet_from,
            versions: registry::versions(&spec.system),
            visibility: Visibility::of(&spec.system),
        }
    }

    /// The nodes that a swarm's faults of this kind may strike.
    pub(super) fn candidates(&self, kind: Kind) -> Vec<NodeId> {
        self.exposure.candidates(&swarm_name(kind), kind)
    }

    pub(super) fn knows_leader(&self) -> bool {
        self.visibility != Visibility::None
    }

    pub(super) fn plan(&self, specs: &[FaultSpec], swarm: Option<&SwarmSpec>) -> Vec<ScheduleEntry> {
        let entries = |spec: &FaultSpec| {
            let FaultSpec { before, awaits_step, .. } = *spec;
            self.occurrences(spec).into_iter().map(move |fault| match awaits_step {
                true => ScheduleEntry::AfterStep(fault),
                false => ScheduleEntry::of_fault(fault, before),
            })
        };
        let mut faults: Vec<ScheduleEntry> = specs.iter().flat_map(entries).collect();
        if let Some(swarm) = swarm {
            faults.extend(self.swarm(swarm));
        }
        // Sort by start time, and put faults that wait for a condition last. The sort is stable, so ties keep the
        // scenario's order.
        faults.sort_by_key(|entry| entry.time().unwrap_or(Time::FAR));
        let mut taken = BTreeSet::new();
        for fault in faults.iter_mut().filter_map(ScheduleEntry::fault_mut) {
            let hashed = hash(&fault.name);
            fault.id = (hashed ^ hashed >> 32) as u32;
            while !taken.insert(fault.id) {
                fault.id = fault.id.wrapping_add(1);
            }
        }
        faults
    }

    fn occurrences(&self, spec: &FaultSpec) -> Vec<PlannedFault> {
        let path = |field: &str| format!("fault.{}.{field}", spec.name);
        match &spec.schedule {
            FaultTiming::At(draw) => {
                let at = Time::ZERO + self.choices.make(&path("at"), draw);
                self.timed(&spec.name, &spec.action, spec.name.clone(), at, 0).into_iter().collect()
            }
            FaultTiming::Every { interval, from } => {
                let mut at = Time::ZERO + self.choices.make(&path("from"), from);
                let mut faults = Vec::new();
                for number in 1.. {
                    at = at + interval.draw(&mut self.choices.stream(&path("every"), number));
                    match self.timed(&spec.name, &spec.action, format!("{}#{number}", spec.name), at, number)
                    {
                        Some(fault) => faults.push(fault),
                        None => break,
                    }
                }
                faults
            }
            FaultTiming::When { condition, probability, at_most } => {
                let trigger = Trigger::When {
                    condition: condition.clone(),
                    probability: self.choices.make(&path("probability"), probability).0,
                    at_most: self.choices.make(&path("at-most"), at_most),
                };
                let action = open(spec.action.clone(), self.nodes);
                vec![PlannedFault { id: 0, name: spec.name.clone(), trigger, action }]
            }
        }
    }

    /// The occurrence of a fault at a moment; none once the quiet tail has begun.
    pub(super) fn timed(
        &self,
        of: &str,
        spec: &Action,
        name: String,
        at: Time,
        number: u64,
    ) -> Option<PlannedFault> {
        if at >= self.quiet_from {
            return None;
        }
        let stream = |field: &str| self.choices.stream(&format!("fault.{of}.{field}"), number);
        let length = if spec.kind.info().length == Length::Restart { "restart-after" } else { "for" };
        let cut =
            |draw: &Draw<Duration>| Draw::Fixed(draw.draw(&mut stream(length)).min(self.quiet_from - at));
        fn fixed<T: Drawable>(draw: &Draw<T>, rng: &mut impl Rng) -> Draw<T> {
            Draw::Fixed(draw.draw(rng))
        }
        let cast = Cast { nodes: self.nodes, zones: self.zones, now: None };
        let whom = if spec.kind.info().scope == Scope::Groups { "groups" } else { "target" };
        let measures = spec.measures.iter();
        let settings = spec.settings.iter();
        let action = Action {
            kind: spec.kind,
            aim: spec.aim.resolved_among(&self.exposure.candidates(of, spec.kind), cast, &mut stream(whom)),
            measures: measures.map(|(m, draw)| (*m, fixed(draw, &mut stream(m.name())))).collect(),
            settings: settings.map(|(s, draw)| (*s, fixed(draw, &mut stream(s.name())))).collect(),
            lasts: spec.lasts.as_ref().map(cut),
        };
        Some(PlannedFault { id: 0, name, trigger: Trigger::At(at), action })
    }

    fn swarm(&self, spec: &SwarmSpec) -> Vec<ScheduleEntry> {
        let on = self.choices.make("swarm.on", &spec.on).0;
        let extremes = self.choices.make("swarm.extreme", &spec.extreme).0;
        let several = self.choices.make("swarm.several", &spec.several).0;
        let at_once = self.choices.make("swarm.at-once", &spec.at_once);
        let before_calls = self.choices.make("swarm.before-calls", &spec.before_calls).0;
        let after_steps = self.choices.make("swarm.after-steps", &spec.after_steps).0;
        let (mut faults, mut waiting) = (Vec::new(), Vec::new());
        let strikes = |kind: &&Kind| match kind {
            Kind::Chance | Kind::Operator => false,
            _ if self.candidates(**kind).is_empty() => false,
            Kind::Upgrade => self.versions > 1,
            // Nobody passes an operator's request to a command.
            _ => self.visibility == Visibility::Full || !kind.is_request(),
        };
        for kind in spec.kinds.iter().filter(strikes) {
            let name = swarm_name(*kind);
            let stream = |field: &str, number| self.choices.stream(&format!("{name}.{field}"), number);
            if !stream("on", 0).random_bool(on) {
                continue;
            }
            let is_extreme = stream("extreme", 0).random_bool(extremes);
            if self.knows_leader() && stream("state-aware", 0).random_bool(STATE_AWARE) {
                faults.extend(self.state_aware(*kind, &name, spec));
                continue;
            }
            let mut at = Time::ZERO;
            for number in 1.. {
                let previous = at;
                at = at + spec.every.draw(&mut stream("every", number));
                let awaits_step =
                    AFTER_STEPS.contains(kind) && stream("after-step", number).random_bool(after_steps);
                let mut action = usual(*kind, &spec.lasts, awaits_step, &mut stream("action", number));
                if is_extreme {
                    make_extreme(&mut action);
                }
                let strikes_several = stream("several", number).random_bool(several);
                if strikes_several {
                    aim_at_several(&mut action);
                }
                if !self.knows_leader() {
                    aim_at_anyone(&mut action.aim);
                }
                let waits =
                    BEFORE_CALLS.contains(kind) && stream("before-call", number).random_bool(before_calls);
                if waits {
                    // The trap needs its node now, and a role may have none.
                    action.aim = Targets::Nodes(vec![Target::Random]);
                    fail_the_call(&mut action);
                }
                // The wait begins one interval earlier. So the first such fault can strike while a node creates its files.
                match self.timed(
                    &name,
                    &action,
                    format!("{name}#{number}"),
                    if waits { previous } else { at },
                    number,
                ) {
                    Some(fault) if waits => {
                        let call = awaited_call(spec, &mut stream("call", number));
                        waiting.push(ScheduleEntry::BeforeCall { call, fault });
                    }
                    Some(fault) if awaits_step => waiting.push(ScheduleEntry::AfterStep(fault)),
                    Some(fault) if strikes_several => {
                        faults.extend(self.longer_lag(&name, &fault, at));
                        faults.push(fault);
                    }
                    Some(fault) => faults.push(fault),
                    None => break,
                }
            }
        }
        let mut entries =
            Vec::from_iter(thinned(faults, Vec::new(), at_once).into_iter().map(ScheduleEntry::from));
        let mut faults = Vec::new();
        for operator in spec.operators.iter().filter(|_| spec.kinds.contains(&Kind::Operator)) {
            faults.extend(self.operations(operator, spec, on));
        }
        // A user's program marks fault injection points by calling `chance`. Plan a single fault that covers all such
        // points. The simulator decides during the run which points to enable.
        if on > 0.0 && spec.kinds.contains(&Kind::Chance) {
            faults.push(PlannedFault::all_points(self.quiet_from));
        }
        if spec.fit != SwarmFit::None {
            entries.append(&mut waiting);
            self.fit(spec, at_once, &mut entries);
        }
        entries.into_iter().chain(faults.into_iter().map(ScheduleEntry::from)).chain(waiting).collect()
    }

    /// Keeps one node of a partition's minority away for as long again. It may then catch up from a node that has lagged.
    fn longer_lag(&self, of: &str, partition: &PlannedFault, at: Time) -> Option<PlannedFault> {
        let Targets::Groups(groups) = &partition.action.aim else { return None };
        let aim = Targets::Groups(vec![vec![*groups.first()?.first()?], vec![Target::Rest]]);
        let action = Action { aim, ..partition.action.clone() };
        let end = at + action.lasts.as_ref()?.max();
        self.timed(of, &action, format!("{}+", partition.name), end, 0)
    }

    /// Each command of the operator is a kind of its own, which a share `on` of the seeds have.
    fn operations(&self, operator: &SwarmOperator, spec: &SwarmSpec, on: f64) -> Vec<PlannedFault> {
        let name = &operator.name;
        if !self.choices.stream(&format!("{name}.on"), 0).random_bool(on) {
            return Vec::new();
        }
        let action = operator.action();
        let mut at = Time::ZERO;
        let occurrence = |number| {
            at = at + spec.every.draw(&mut self.choices.stream(&format!("{name}.every"), number));
            self.timed(name, &action, format!("{name}#{number}"), at, number)
        };
        (1..).map_while(occurrence).collect()
    }

    fn state_aware(&self, kind: Kind, name: &str, spec: &SwarmSpec) -> Option<PlannedFault> {
        let rng = &mut self.choices.stream(&format!("{name}.when"), 0);
        // Trigger faults on an engine flush only if the scenario sets `swarm.extreme`. Version 0.1.0 had no such
        // trigger, and scenarios without that setting must still draw the same faults as in 0.1.0.
        let is_open = |moment: &Event| match moment {
            Event::LeaderElected => true,
            _ if self.visibility != Visibility::Full => false,
            Event::EngineFlushPending => spec.extreme.max().0 > 0.0,
            _ => true,
        };
        let moments: Vec<Event> = MOMENTS.into_iter().filter(is_open).collect();
        let trigger = Trigger::When {
            condition: Predicate::Event(*moments.choose(rng).expect("an election is always open")),
            probability: f64::between(0.05, 0.5, rng),
            at_most: rng.random_range(1..=5),
        };
        let action = open(usual(kind, &spec.lasts, true, rng), self.nodes);
        Some(PlannedFault { id: 0, name: name.to_owned(), trigger, action })
    }
}

/// A fault of this kind with default magnitudes and a random target.
pub(crate) fn usual(kind: Kind, lasts: &Draw<Duration>, state_aware: bool, rng: &mut ChaCha8Rng) -> Action {
    let info = kind.info();
    let one = if state_aware { Target::Subject } else { Target::Random };
    let someone =
        *[one, one, Target::Leader, Target::Follower].choose(rng).expect("the list of targets is not empty");
    let aim = match info.scope {
        Scope::Groups => match rng.random_range(0..10) {
            0..=2 => Targets::Groups(Vec::new()),
            3 | 4 => Targets::Groups(vec![vec![someone], vec![Target::Rest]]),
            _ => Targets::Shape(
                Shape::ALL.choose(rng).expect("Shape::ALL is not empty").1,
                vec![someone, Target::Rest],
            ),
        },
        Scope::Links if rng.random_bool(0.5) => Targets::Nodes(vec![Target::Rest]),
        Scope::Links => Targets::Nodes(vec![someone]),
        // Sometimes take several nodes down together, to model a rack that loses power.
        Scope::Nodes if info.length == Length::Restart && rng.random_bool(0.2) => Targets::Nodes(vec![
            *[Target::Minority, Target::Majority].choose(rng).expect("the list of targets is not empty"),
        ]),
        Scope::Nodes => Targets::Nodes(vec![someone]),
    };
    let word = |(setting, words): &(_, &'static [_])| (*setting, Draw::OneOf(words.to_vec()));
    let settings = info.settings.iter().map(word).collect();
    let lasts = (info.length != Length::Instant).then(|| lasts.clone());
    let mut action = Action { kind, aim, measures: kind.usual(), settings, lasts };
    kind.in_swarm(&mut action, rng);
    action
}

/// A rare step always springs a trap soon if a burst has many names. So some faults count calls instead.
fn awaited_call(swarm: &SwarmSpec, rng: &mut ChaCha8Rng) -> AwaitedCall {
    if swarm.fit == SwarmFit::None || !rng.random_bool(COUNTING) {
        return AwaitedCall::Rare;
    }
    let most = 1 << rng.random_range(COUNT_BITS);
    AwaitedCall::After(rng.random_range(0..most))
}

/// Makes a disk error certain and short, so that it fails the call for which it has waited, and few others.
pub(crate) fn fail_the_call(action: &mut Action) {
    let (measure, value) = match action.kind {
        Kind::IoError | Kind::SyncError => (Measure::Share, Draw::Fixed(1.0)),
        // A write that finds a little space is short, and leaves part of a record.
        Kind::NoSpace => (Measure::Left, Draw::OneOf(vec![0.0, 0.0, 10.0, 300.0, 5000.0])),
        _ => return,
    };
    action.measures.insert(measure, value);
    // A call reaches the disk within 2 µs.
    action.lasts = Some(Draw::OneOf([2, 2, 500, 20_000].map(Duration::from_micros).into()));
}

/// Lets a crash or a kill strike all nodes, and a partition cut off a minority. Other faults stay as they are.
///
/// `swarm.several` does not affect a fault that fires at a protocol event, or one that waits for a system call.
fn aim_at_several(action: &mut Action) {
    action.aim = match action.kind {
        Kind::Crash | Kind::Kill => Targets::Nodes(vec![Target::Rest]),
        Kind::Partition => Targets::Groups(vec![vec![Target::Minority], vec![Target::Rest]]),
        _ => return,
    };
}

/// Replaces the leader with a random node.
fn aim_at_anyone(aim: &mut Targets) {
    let lists = match aim {
        Targets::Nodes(targets) | Targets::Shape(_, targets) => std::slice::from_mut(targets),
        Targets::Groups(groups) => groups.as_mut_slice(),
    };
    lists
        .iter_mut()
        .flatten()
        .filter(|target| **target == Target::Leader)
        .for_each(|it| *it = Target::Random);
}

/// Takes a slowdown far beyond its usual range. Other faults stay as they are.
pub(crate) fn make_extreme(action: &mut Action) {
    let (measure, min, max) = match action.kind {
        // Delay messages long enough for a log to be compacted before they arrive.
        Kind::Reorder => (Measure::By, 0.2, 2.0),
        // Make the leader's disk very slow. The followers still form a quorum, so the leader's commit index runs far
        // ahead of its applied index.
        Kind::SlowDisk => (Measure::Factor, 50.0, 500.0),
        Kind::SlowCpu => (Measure::By, 0.001, 0.004),
        _ => return,
    };
    action.measures.insert(measure, Draw::Range { min, max });
    if action.kind != Kind::Reorder {
        action.aim = Targets::Nodes(vec![Target::Leader]);
    }
}

/// The action of a state-aware fault. Its choices are drawn each time it strikes.
pub(crate) fn open(mut action: Action, nodes: u16) -> Action {
    if action.aim == Targets::Groups(Vec::new()) {
        action.aim = Targets::random_halves(nodes);
    }
    action
}

/// Drops timed faults so that at most `at_once` overlap. `ends` are those of faults already in force.
pub(crate) fn thinned(mut faults: Vec<PlannedFault>, mut ends: Vec<Time>, at_once: u32) -> Vec<PlannedFault> {
    let begin = |fault: &PlannedFault| match fault.trigger {
        Trigger::At(at) => Some(at),
        Trigger::When { .. } | Trigger::Nth(_) => None,
    };
    faults.sort_by_key(|fault| begin(fault).unwrap_or(Time::FAR));
    faults.retain(|fault| {
        let (Some(at), Some(lasts)) = (begin(fault), &fault.action.lasts) else { return true };
        ends.retain(|end| *end > at);
        let fits = ends.len() < at_once as usize;
        if fits {
            ends.push(at + lasts.max());
        }
        fits
    });
    faults
}
