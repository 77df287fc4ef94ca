//! Fault points and situations in the code of programs, and their entries in the report.
//!
//! The spec has a fault for each point that may fire, or one for all points. These faults do not wake the nemesis. It
//! would act too late for code that reaches a point at the same instant, and it would change the runs of programs
//! without points.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use contract::{NodeId, Seed, Time};
use program::Packet;
use rand::Rng;
use sim::World;
use sim::rng::{Keys, Purpose, philox};
use timeline::{Recorder, sentence};

use harness::Harness;
use harness::observe;
use harness::report::{FaultLog, FiredFault, SituationCount};
use harness::spec::plan::{Action, Draw, Kind, Measure, PlannedFault, Settings, Target, Targets, Trigger};
use harness::watch::coverage::Coverage;

/// The share of all points that are active in a run: that of FoundationDB's BUGGIFY (`flow/include/flow/Buggify.h`).
const ACTIVE: f64 = 0.25;

const MILLISECOND: u64 = 1_000_000;

/// The points of a run's programs.
pub(super) struct FaultPoints {
    world: World<Packet>,
    recorder: Recorder,
    coverage: Coverage,
    keys: Keys,
    /// Changes the draws of visits after a branch. Points stay active or inactive.
    salt: Cell<u64>,
    /// The spec's faults of the kind `chance`.
    faults: Vec<PlannedFault>,
    visited: RefCell<BTreeMap<(&'static str, NodeId), FaultPointState>>,
    /// When each situation was first reached, and how often.
    reached: RefCell<BTreeMap<&'static str, (Time, u64)>>,
}

/// A point on a node.
struct FaultPointState {
    key: u64,
    /// The millisecond of the latest visit, and the number of earlier visits in that millisecond.
    latest: (u64, u64),
    windows: Vec<FaultPointWindow>,
}

/// A time in which a point is active.
struct FaultPointWindow {
    /// The fault's name.
    name: String,
    when: Range<Time>,
    share: f64,
    visits: u64,
    fires: u64,
    /// From the first time that it fired to the last.
    fired: Option<(Time, Time)>,
}

impl FaultPoints {
    pub(super) fn new(harness: &Harness<Packet>) -> Self {
        let spec = &harness.spec;
        let keys = Keys::new(spec.world.seed);
        let of_points = spec.faults().filter(|fault| fault.action.kind == Kind::Chance);
        Self {
            // Each fault point gets a random stream keyed by its name. Derive a separate seed, so that a point's name
            // cannot collide with the name of one of the simulator's own streams.
            keys: Keys::new(Seed(keys.key(Purpose::new("points"), 0))),
            salt: Cell::new(0),
            faults: of_points.cloned().collect(),
            visited: RefCell::default(),
            reached: RefCell::default(),
            world: harness.world.clone(),
            recorder: harness.recorder.clone(),
            coverage: harness.coverage.clone(),
        }
    }

    pub(super) fn reseed(&self, seed: Seed) {
        self.salt.set(Keys::new(seed).key(Purpose::new("points"), 0));
    }

    /// Returns an entry for each fault, point and node that fired, and for each situation.
    pub(super) fn log(&self) -> FaultLog {
        let mut log = FaultLog::default();
        for ((_, node), point) in self.visited.borrow().iter() {
            log.faults.extend(point.windows.iter().filter_map(|window| window.report_entry(*node)));
        }
        for (name, (first, times)) in self.reached.borrow().iter() {
            log.situations.push(SituationCount::new(name, *first, *times));
        }
        log
    }

    fn point(&self, name: &'static str, node: NodeId) -> FaultPointState {
        let is_aimed = |fault: &&PlannedFault| {
            let targets = fault.action.aim.targets();
            fault.is_of_point(name) && targets.iter().any(|at| *at == Target::Rest || at.node() == Some(node))
        };
        let window = |fault: &PlannedFault| {
            let Trigger::At(from) = fault.trigger else { return None };
            // Every node draws the same numbers from this stream, so a fault point is enabled on all targeted nodes or
            // on none.
            let mut draws = self.keys.stream(Purpose::new(name), 0);
            let is_all = fault.is_all_points();
            if is_all && !draws.random_bool(ACTIVE) {
                return None;
            }
            let action = fault.action.drawn(&mut draws);
            let lasts = action.lasts.as_ref().map_or(Duration::ZERO, Draw::max);
            Some(FaultPointWindow {
                name: if is_all { name.to_owned() } else { fault.name.clone() },
                when: from..from + lasts,
                share: action.measure(Measure::Share),
                visits: 0,
                fires: 0,
                fired: None,
            })
        };
        FaultPointState {
            key: self.keys.key(Purpose::new(name), node.0.into()),
            latest: (0, 0),
            windows: self.faults.iter().filter(is_aimed).filter_map(window).collect(),
        }
    }
}

impl program::Points for FaultPoints {
    /// A draw is keyed by the millisecond and the visit's ordinal in it. Removing a visit therefore does not change the
    /// draws of later milliseconds.
    fn fires(&self, point: &'static str, node: NodeId) -> bool {
        if self.faults.is_empty() {
            return false;
        }
        let now = self.world.now();
        let visited = &mut *self.visited.borrow_mut();
        let here = visited.entry((point, node)).or_insert_with(|| self.point(point, node));
        let millisecond = now.0 / MILLISECOND;
        here.latest = match here.latest {
            (latest, before) if latest == millisecond => (latest, before + 1),
            _ => (millisecond, 0),
        };
        let active = here.windows.iter_mut().filter(|window| window.when.contains(&now));
        let Some(window) = active.max_by(|one, other| one.share.total_cmp(&other.share)) else {
            return false;
        };
        window.visits += 1;
        let [draw, ..] = philox(here.key ^ self.salt.get(), here.latest.0, here.latest.1);
        let fires = f64::from(draw) < window.share * 2_f64.powi(32);
        if fires {
            window.fires += 1;
            self.coverage.count(point, window.fires, Some(node));
            window.fired = Some((window.fired.map_or(now, |(first, _)| first), now));
            self.world.note(&[here.key], || format!("{point} fires on {node}"));
            observe::prompt(&self.recorder, self.world.now(), node, || {
                format!("takes the fault point {point}")
            });
        }
        fires
    }

    /// Counts a situation. This does not affect the digest.
    fn reached(&self, situation: &'static str) {
        let now = self.world.now();
        let reached = &mut *self.reached.borrow_mut();
        let (_, times) = reached.entry(situation).or_insert((now, 0));
        *times += 1;
        self.coverage.count(situation, *times, None);
    }
}

impl FaultPointWindow {
    /// Returns the report entry, if the point fired. Its action makes the same visits fire again.
    fn report_entry(&self, node: NodeId) -> Option<FiredFault> {
        let (first, last) = self.fired?;
        // Widen the reported interval to whole milliseconds for readability. The fault point did not fire in the
        // added time, so a replay is unaffected.
        let from = Time(first.0 / MILLISECOND * MILLISECOND).max(self.when.start);
        let until = Time((last.0 / MILLISECOND + 1) * MILLISECOND).min(self.when.end);
        let Self { fires, visits, .. } = self;
        let effect = sentence!("fires in {fires} of {visits} visits; until {until}", until);
        let mut fired = FiredFault::new(from, self.name.clone(), effect);
        fired.trigger = Some(sentence!("{node} came there", node));
        fired.action = Some(Action {
            kind: Kind::Chance,
            aim: Targets::Nodes(vec![Target::Node(node)]),
            measures: [(Measure::Share, Draw::Fixed(self.share))].into(),
            settings: Settings::new(),
            lasts: Some(Draw::Fixed(until.since(from))),
        });
        Some(fired)
    }
}
