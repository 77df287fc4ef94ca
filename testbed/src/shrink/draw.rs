//! Draws: small random specs built from the faults that struck in the failing run.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use contract::{NodeId, Seed, Time};
use rand::Rng;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand_chacha::ChaCha8Rng;
use sim::config::{Latency, NetConfig};
use sim::rng::{Keys, Purpose};

use super::fault_reductions::{isolated, with_nodes};
use super::reductions::{PLAIN_LATENCY, with_clients};
use super::search::FailingRun;
use super::weight::ideal_disk;
use crate::plan::{Action, Cause, Draw, Event, Kind, PlannedFault, Predicate, Target, Targets, Trigger};
use crate::plan::{nano, origin};
use crate::report::Fired;
use crate::spec::RunSpec;

const PURPOSE: Purpose = Purpose::new("shrink");
/// The maximum number of faults in a drawn spec.
const FAULTS: usize = 3;
/// The share of draws without any fault.
const WITHOUT_FAULTS: f64 = 0.05;
/// When the first fault strikes, in milliseconds: around the first elections.
const BEGIN: Range<u64> = 100..1_200;
/// How long a spec goes on after its faults, in milliseconds.
const TAIL: Range<u64> = 200..1_500;

/// Generates small specs from the original spec and every fault that struck.
pub(super) struct SpecGenerator {
    original: RunSpec,
    struck: Vec<FiredAction>,
    keys: Keys,
}

type FiredAction = (Fired, Action);

impl SpecGenerator {
    pub(super) fn new(best: &FailingRun) -> Self {
        Self { original: best.spec.clone(), struck: struck(best), keys: Keys::new(best.spec.seed) }
    }

    /// Generates small specs. Each depends only on its number, the original spec and the best spec so far.
    pub(super) fn small<'a>(
        &'a self,
        best: &FailingRun,
        numbers: Range<u64>,
    ) -> impl Iterator<Item = RunSpec> + use<'a> {
        let (spec, since) = (best.spec.clone(), struck(best));
        numbers.map(move |number| {
            let rng = &mut self.keys.stream(PURPOSE, number);
            let base = if rng.random_bool(0.5) { &self.original } else { &spec };
            let struck = if rng.random_bool(0.5) { &self.struck } else { &since };
            let most = if struck.is_empty() { 0 } else { spec.schedule.len().min(FAULTS) };
            let mut small = small(base, struck, most, rng);
            // Shrinking adds both, and the faults of the best spec need them in the original one too.
            small.fault_details.extend(spec.fault_details.clone());
            small.busy_loops.clone_from(&spec.busy_loops);
            small
        })
    }
}

fn struck(best: &FailingRun) -> Vec<FiredAction> {
    let struck = best.report.fired.iter();
    struck
        .filter_map(|fired| {
            Some((fired.clone(), fired.action.clone().filter(|action| action.kind != Kind::Branch)?))
        })
        .collect()
}

fn small(base: &RunSpec, struck: &[FiredAction], most: usize, rng: &mut ChaCha8Rng) -> RunSpec {
    let mut spec = base.clone();
    (spec.schedule, spec.only) = (Vec::new(), None);
    spec.world.seed = Seed(spec.seed.0.wrapping_add(rng.random::<u32>().into()));
    spec.checks.liveness = None;
    simplify_world(&mut spec, rng);
    let mut at = Time::ZERO + Duration::from_millis(rng.random_range(BEGIN));
    let mut end = at;
    let none = most == 0 || rng.random_bool(WITHOUT_FAULTS);
    let number = if none { 0 } else { rng.random_range(1..=most) };
    for id in 0..number as u32 {
        let (fired, action) = draw_strike(struck, rng);
        let fault = draw_fault(fired, action, at, spec.world.nodes, rng);
        end = end.max(fault.action.lasts.as_ref().map_or(at, |lasts| at + lasts.max()));
        spec.schedule.push(PlannedFault { id, ..fault }.into());
        at = at + draw_gap(rng);
    }
    let until = end.max(at) + Duration::from_millis(rng.random_range(TAIL));
    (spec.until, spec.quiet_from) = (until, until);
    draw_operations(&mut spec, rng);
    spec.sort_schedule();
    spec
}

/// Picks a strike. All faults of the scenario are equally likely, however often each struck.
fn draw_strike<'a>(struck: &'a [FiredAction], rng: &mut ChaCha8Rng) -> &'a FiredAction {
    let origin = |(fired, _): &FiredAction| origin(&fired.name).to_owned();
    let origins: BTreeSet<String> = struck.iter().map(origin).collect();
    let drawn = origins.iter().choose(rng).expect("cannot pick a fault from a run in which no fault fired");
    struck
        .iter()
        .filter(|strike| origin(strike) == *drawn)
        .choose(rng)
        .expect("at least one fired fault has the name that was just picked")
}

fn draw_fault(fired: &Fired, action: &Action, at: Time, nodes: u16, rng: &mut ChaCha8Rng) -> PlannedFault {
    let mut action = action.clone();
    action.aim = draw_aim(&action.aim, nodes, rng);
    if let Some(Draw::Fixed(lasts)) = &mut action.lasts {
        *lasts = draw_length(*lasts, rng);
    }
    // A `Chance` fault enables a fault injection point in a user's program. Such a fault can start only at a fixed
    // time, not on a condition.
    let is_point = action.kind == Kind::Chance;
    let trigger = if is_point { Trigger::At(at) } else { draw_trigger(fired, at, nodes, rng) };
    // If a node's state triggers the fault, aim the fault at that same node 80 % of the time.
    if let (Trigger::Nth(cause), Targets::Nodes(targets)) = (&trigger, &action.aim)
        && targets.len() == 1
        && *targets != [Target::Rest]
        && rng.random_bool(0.8)
    {
        action.aim = Targets::Nodes(vec![Target::Node(cause.node)]);
    }
    PlannedFault { id: 0, name: fired.name.clone(), trigger, action }
}

fn simplify_world(spec: &mut RunSpec, rng: &mut ChaCha8Rng) {
    if rng.random_bool(0.7)
        && spec.world.nodes > 3
        && let Some(few) = with_nodes(spec, 3)
    {
        *spec = few;
    }
    let latency = spec.world.net.latency;
    spec.world.net = match rng.random_range(0..10) {
        0..5 => spec.world.net,
        5..7 => NetConfig::with_latency(latency),
        _ => NetConfig::with_latency(Latency::Constant(PLAIN_LATENCY)),
    };
    if rng.random_bool(0.2) {
        spec.world.disk = ideal_disk(&spec.world.disk).unwrap_or(spec.world.disk);
    }
}

fn draw_gap(rng: &mut ChaCha8Rng) -> Duration {
    match rng.random_range(0..3) {
        0 => Duration::ZERO,
        1 => Duration::from_millis(rng.random_range(1..50)),
        _ => Duration::from_millis(rng.random_range(50..700)),
    }
}

fn draw_length(was: Duration, rng: &mut ChaCha8Rng) -> Duration {
    match rng.random_range(0..3) {
        0 => was.min(Duration::from_secs(2)),
        1 => Duration::from_millis(rng.random_range(1..30)),
        _ => Duration::from_millis(rng.random_range(30..1_000)),
    }
}

/// Draws targets: the original ones if those nodes exist, or random ones.
pub(super) fn draw_aim(aim: &Targets, nodes: u16, rng: &mut ChaCha8Rng) -> Targets {
    let there = aim.targets().iter().all(|target| !matches!(target, Target::Node(node) if node.0 > nodes));
    if there && rng.random_bool(0.4) {
        return aim.clone();
    }
    match aim {
        // A fault without nodes strikes only clients.
        Targets::Nodes(targets) if targets.is_empty() || targets == &[Target::Rest] => aim.clone(),
        Targets::Nodes(_) => {
            let number = *[1, 1, 1, usize::from(nodes / 2 + 1), usize::from(nodes)]
                .choose(rng)
                .expect("the list of counts is not empty");
            let all: Vec<u16> = (1..=nodes).collect();
            let mut some: Vec<u16> = all.choose_multiple(rng, number).copied().collect();
            some.sort();
            Targets::Nodes(some.into_iter().map(|node| Target::Node(NodeId(node))).collect())
        }
        Targets::Groups(_) | Targets::Shape(..) => isolated(NodeId(rng.random_range(1..=nodes)), nodes),
    }
}

/// Draws a trigger: a time, the state that originally triggered the fault, or a common state.
fn draw_trigger(fired: &Fired, at: Time, nodes: u16, rng: &mut ChaCha8Rng) -> Trigger {
    const STATES: [Event; 3] =
        [Event::LeaderElected, Event::HardStateWritePending, Event::LeaderAboutToCommit];
    let node = NodeId(rng.random_range(1..=nodes));
    let nth = if rng.random_bool(0.6) { 1 } else { rng.random_range(2..=4) };
    match &fired.cause {
        Some(cause) if rng.random_bool(0.7) => {
            Trigger::Nth(Cause { condition: cause.condition.clone(), node, nth })
        }
        _ if rng.random_bool(0.3) => {
            let condition = Predicate::Event(*STATES.choose(rng).expect("STATES is not empty"));
            Trigger::Nth(Cause { condition, node, nth })
        }
        _ => Trigger::At(at),
    }
}

/// Draws a light load for the spec's duration, possibly with no operations.
fn draw_operations(spec: &mut RunSpec, rng: &mut ChaCha8Rng) {
    let seconds = spec.until.as_secs_f64();
    let number = match rng.random_range(0..3) {
        0 => {
            spec.only = Some(Vec::new());
            return;
        }
        1 => rng.random_range(2..12),
        _ => rng.random_range(12..60),
    };
    let workloads = spec.workloads.len();
    for workload in &mut spec.workloads {
        workload.rate = nano(f64::from(number) / seconds / workloads as f64);
        if rng.random_bool(0.5) {
            workload.keys = 1;
        }
    }
    let clients = rng.random_range(1..=3).max(workloads as u16);
    if clients < spec.world.clients {
        let rates: Vec<f64> = spec.workloads.iter().map(|workload| workload.rate).collect();
        *spec = with_clients(spec, clients);
        for (workload, rate) in spec.workloads.iter_mut().zip(rates) {
            workload.rate = rate;
        }
    }
}
