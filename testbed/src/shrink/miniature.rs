//! Miniatures: the last faults of a run, around a few early operations on one key.
//!
//! A lost write may need a crash within a millisecond of its request. Moving the crash alone would miss that, so a
//! miniature keeps about the same distance between the last fault and the operation before it.

use std::time::Duration;

use contract::{ClientId, Seed, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::spec::arrivals::Arrivals;
use sim::rng::{Keys, Purpose};

use super::cut::ending;
use super::draw::draw_aim;
use super::fault_reductions::with_nodes;
use super::reductions::with_clients;
use super::search::FailingRun;
use super::timing::{first_strike, last_strike, starting_at};
use crate::plan::KvMix;
use crate::spec::RunSpec;

const PURPOSE: Purpose = Purpose::new("miniature");
/// The operations begin with one of this many first arrivals. A server may take longer to start in another timing.
const STARTS: usize = 12;
/// How many operations come before the last fault, and how many after it.
const BEFORE: [usize; 5] = [1, 1, 2, 2, 3];
const AFTER: [usize; 4] = [0, 1, 1, 2];
/// A request within a data centre reaches the disk after about this time.
const REQUEST_TIME: Duration = Duration::from_millis(1);
/// The time that the last operation gets.
const TAIL: Duration = Duration::from_millis(200);

/// An operation of a workload, with the time at which it is due.
type Arrival = (Time, (ClientId, u64));

/// In the order of their times.
fn arrivals(spec: &RunSpec, until: Time) -> Vec<Arrival> {
    let of_client = |client| {
        let times = Arrivals::new(spec, client).times().take_while(move |at| *at < until);
        times.zip((0..).map(move |number| (client, number)))
    };
    let mut all = Vec::from_iter((1..=spec.world.clients).map(ClientId).flat_map(of_client));
    all.sort();
    all
}

/// Draws one for each number. A run without a workload has none.
pub(super) fn miniatures(best: &FailingRun, numbers: impl Iterator<Item = u64>) -> Vec<RunSpec> {
    let last = last_strike(&best.spec).unwrap_or(best.spec.until);
    let mut invoked = arrivals(&best.spec, best.spec.until);
    invoked.retain(|(_, operation)| best.invoked.contains(operation));
    if invoked.iter().any(|(_, operation)| best.witnesses.contains(operation)) {
        invoked.retain(|(_, operation)| best.witnesses.contains(operation));
    }
    let Some((latest, _)) = invoked.last() else { return Vec::new() };
    let pattern = Pattern {
        gap: invoked.iter().rfind(|(at, _)| *at <= last).map(|(at, _)| last.since(*at)),
        has_later_operations: *latest > last,
    };
    let keys = Keys::new(best.spec.seed);
    numbers.filter_map(|number| pattern.draw(best, &mut keys.stream(PURPOSE, number))).collect()
}

/// The place of the last fault among the operations.
struct Pattern {
    /// The time since the operation before it.
    gap: Option<Duration>,
    has_later_operations: bool,
}

impl Pattern {
    fn draw(&self, best: &FailingRun, rng: &mut ChaCha8Rng) -> Option<RunSpec> {
        let mut spec = small_system(&best.spec, rng);
        let last = last_strike(&spec).unwrap_or(spec.until);
        let span = last.since(first_strike(&spec).unwrap_or(last));
        let mut early = arrivals(&spec, spec.until + Duration::from_secs(5));
        early.retain(|(at, _)| *at > best.serves_from + span);

        let after = if self.has_later_operations { *AFTER.choose(rng)? } else { 0 };
        let before = if after > 0 && rng.random_bool(0.4) { 0 } else { *BEFORE.choose(rng)? };
        let kept = early.get(rng.random_range(0..STARTS)..)?.get(..before + after)?;
        // The original operation may have waited in a queue, and its gap is then too long.
        let gap = self.gap.filter(|_| rng.random_bool(0.5)).unwrap_or(REQUEST_TIME);
        let strike = match kept[..before].last() {
            Some((at, _)) => *at + gap.mul_f64(rng.random_range(0.5..2.0)),
            None => Time(kept[0].0.0 - 1),
        };
        let tail = if after > 0 { TAIL } else { Duration::ZERO };
        let end = (strike + spec.until.since(last)).max(kept.last()?.0 + tail);
        spec = ending(&starting_at(&spec, Time::ZERO + strike.since(Time::ZERO + span)), end);
        spec.only = Some(kept.iter().map(|(_, operation)| *operation).collect());
        Some(spec)
    }
}

/// A spec with few clients, nodes and faults, and a new world seed.
fn small_system(spec: &RunSpec, rng: &mut ChaCha8Rng) -> RunSpec {
    let clients = if rng.random_bool(0.8) { 1 } else { 2 };
    let mut small = with_clients(spec, clients.max(spec.workloads.len() as u16).min(spec.world.clients));
    small.world.seed = Seed(rng.random::<u32>().into());
    for workload in &mut small.workloads {
        workload.keys = 1;
        // Each put has an effect, and the final reads then look for it. A workload without gets has none.
        if spec.read_back.at_end && workload.mix.put.min(workload.mix.get) > 0.0 && rng.random_bool(0.7) {
            workload.mix = KvMix { put: 0.99, get: 0.01, ..KvMix::of(Default::default()) };
        }
    }
    if rng.random_bool(0.7) {
        small.schedule.drain(..spec.schedule.len().saturating_sub(1));
    }
    // The nodes of a cluster are alike, and the remaining client may talk to another one.
    if !spec.has_start_up() {
        let nodes = spec.world.nodes.min(3);
        for fault in small.faults_mut() {
            fault.action.aim = draw_aim(&fault.action.aim, nodes, rng);
        }
        small = with_nodes(&small, nodes).unwrap_or(small);
    }
    small
}
