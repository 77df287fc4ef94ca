//! Reductions: each makes one thing about a spec simpler.

use std::time::Duration;

use contract::Time;
use sim::config::{CpuConfig, Latency, NetConfig};

use super::cut::ending;
use super::fault_reductions::{fault_reductions, with_nodes};
use super::search::FailingRun;
use super::timing::{first_strike, sooner};
use super::weight::{ideal_disk, least};
use crate::plan::nano;
use crate::plan::{CommitMode, Isolation, KvMix, TransactionPlan};
use crate::registry;
use crate::spec::RunSpec;

/// How many pieces of the list of operations are left out in turn.
const PIECES: usize = 32;
/// How long a cluster is given before the first fault.
const WARM_UP: Duration = Duration::from_millis(100);
/// How long a message takes in a plain world.
pub(super) const PLAIN_LATENCY: Duration = Duration::from_millis(1);

/// All specs that are simpler in one way, largest gains first. For a liveness failure, the clients and the quiet tail
/// stay unchanged.
pub(super) fn reductions(best: &FailingRun, liveness: bool) -> Vec<RunSpec> {
    let mut reductions = fault_reductions(best);
    if !liveness {
        reductions.extend(operations(best));
        reductions.extend(times(best));
        reductions.extend(clients(best));
    }
    reductions.extend(store(&best.spec));
    reductions.extend(cluster(&best.spec));
    reductions.extend(world(&best.spec));
    reductions.retain(|spec| *spec != best.spec);
    reductions
}

/// The spec with all reductions of its world.
pub(super) fn plainest(spec: &RunSpec) -> RunSpec {
    let mut plain = spec.clone();
    while let Some(plainer) = world(&plain).into_iter().find(|it| least(it) < least(&plain)) {
        plain = plainer;
    }
    plain
}

fn changed(spec: &RunSpec, change: impl FnOnce(&mut RunSpec)) -> RunSpec {
    let mut spec = spec.clone();
    change(&mut spec);
    spec
}

fn operations(best: &FailingRun) -> Vec<RunSpec> {
    let (spec, invoked) = (&best.spec, &best.invoked);
    let only = |only| changed(spec, |spec| spec.only = Some(only));
    let slower = |factor: f64| {
        changed(spec, |spec| {
            spec.workloads.iter_mut().for_each(|workload| workload.rate = nano(workload.rate * factor))
        })
    };
    let mut reductions = vec![only(Vec::new())];
    if spec.only.is_none() {
        reductions.extend([slower(0.25), slower(0.5), slower(0.8)]);
    }
    let piece = invoked.len().div_ceil(PIECES).max(1);
    for start in (0..invoked.len()).step_by(piece) {
        let mut rest = invoked.clone();
        rest.drain(start..(start + piece).min(invoked.len()));
        reductions.push(only(rest));
    }
    reductions.push(only(invoked.clone()));
    reductions
}

fn times(best: &FailingRun) -> Vec<RunSpec> {
    let (spec, end) = (&best.spec, best.end);
    let mut reductions = vec![ending(spec, end + Duration::from_nanos(1))];
    for eighths in [4, 6, 7] {
        reductions.push(ending(spec, Time(spec.until.0 / 8 * eighths)));
    }
    if let Some(first) = first_strike(spec) {
        let most = first.since(Time::ZERO + WARM_UP);
        reductions.extend([most, most / 2, most / 4].map(|by| sooner(spec, by)));
    }
    reductions
}

fn clients(best: &FailingRun) -> Vec<RunSpec> {
    let spec = &best.spec;
    let mut reductions = Vec::new();
    let needed = best.invoked.iter().map(|(client, _)| client.0).max().unwrap_or(1);
    for clients in [1, needed, needed.saturating_sub(1)] {
        if clients >= 1 && clients < spec.world.clients && usize::from(clients) >= spec.workloads.len() {
            reductions.push(with_clients(spec, clients));
        }
    }
    for index in 0..spec.workloads.len() {
        let workload = &spec.workloads[index];
        for keys in [1, workload.keys / 2, workload.keys - 1] {
            if keys >= 1 && keys < workload.keys {
                reductions.push(changed(spec, |spec| spec.workloads[index].keys = keys));
            }
        }
        for mix in simpler_mixes(&workload.mix) {
            reductions.push(changed(spec, |spec| spec.workloads[index].mix = mix));
        }
        reductions.push(changed(spec, |spec| spec.workloads[index].value_size = 1));
    }
    reductions
}

/// The spec with fewer clients, each at its previous rate.
pub(super) fn with_clients(spec: &RunSpec, clients: u16) -> RunSpec {
    let mut few = spec.clone();
    few.world.clients = clients;
    for index in 0..spec.workloads.len() {
        let share = few.clients_of(index) as f64 / spec.clients_of(index) as f64;
        few.workloads[index].rate = nano(spec.workloads[index].rate * share);
    }
    few
}

/// The mixes with one kind of operation removed.
fn simpler_mixes(mix: &KvMix) -> Vec<KvMix> {
    let shares = mix.shares();
    let without = |index: usize| {
        let mut shares = shares;
        shares[index] = 0.0;
        let sum: f64 = shares.iter().sum();
        (sum > 0.0).then(|| KvMix::of(shares.map(|share| nano(share / sum))))
    };
    (0..shares.len()).filter(|index| shares[*index] > 0.0).filter_map(without).collect()
}

/// Specs with fewer shards or keys, or simpler transaction settings.
fn store(spec: &RunSpec) -> Vec<RunSpec> {
    let Some(store) = &spec.transactions else { return Vec::new() };
    if registry::is_program(&spec.system.name) {
        // A user's program implements its own transactional store, so simplifying the built-in store's settings would
        // have no effect.
        return Vec::new();
    }
    let keys = [store.keys / 2, store.keys - 1].into_iter().filter(|keys| *keys >= store.shards.max(1));
    let fewer_keys = keys.map(|keys| TransactionPlan { keys, ..store.clone() });
    let fewer_shards =
        (store.shards > 1).then(|| TransactionPlan { shards: store.shards - 1, ..store.clone() });
    let plainer = [
        TransactionPlan { move_every: None, ..store.clone() },
        TransactionPlan { balance_every: None, split_above: None, ..store.clone() },
        TransactionPlan { collect_every: None, ..store.clone() },
        TransactionPlan { leaves: 0.0, ..store.clone() },
        TransactionPlan { spares: 0, ..store.clone() },
        TransactionPlan { spares: store.spares.saturating_sub(1), ..store.clone() },
        TransactionPlan { isolation: Isolation::Snapshot, ..store.clone() },
        TransactionPlan { mode: CommitMode::Optimistic, ..store.clone() },
    ];
    let plainer = plainer.into_iter().chain(fewer_shards).chain(fewer_keys);
    let with = |store: TransactionPlan| {
        changed(spec, |spec| {
            // Check the history against the isolation level that the new settings guarantee.
            spec.checks.history = store.isolation.promises().to_owned();
            spec.transactions = Some(store);
        })
    };
    plainer.map(with).collect()
}

fn cluster(spec: &RunSpec) -> Vec<RunSpec> {
    let fewer = [3, 5].into_iter().filter(|nodes| *nodes < spec.world.nodes);
    let mut reductions: Vec<RunSpec> = fewer.filter_map(|nodes| with_nodes(spec, nodes)).collect();
    let options =
        spec.system.options.as_object().map_or(Vec::new(), |options| options.keys().cloned().collect());
    for name in options {
        let mut plain = spec.clone();
        plain
            .system
            .options
            .as_object_mut()
            .expect("the protocol options contain a key, so they must be a JSON object")
            .remove(&name);
        let voters = plain.founders().voters.len();
        if registry::check_system(&plain.system, Some(voters)).is_ok() {
            reductions.push(plain);
        }
    }
    reductions
}

fn world(spec: &RunSpec) -> Vec<RunSpec> {
    let net = spec.world.net;
    let plain = Latency::Constant(PLAIN_LATENCY);
    let nets = [
        NetConfig::with_latency(plain),
        NetConfig { latency: plain, ..net },
        NetConfig { loss: 0.0, ..net },
        NetConfig { duplicate: 0.0, ..net },
        NetConfig { corrupt: 0.0, ..net },
        NetConfig { reorder: 0.0, ..net },
        NetConfig { bandwidth: None, ..net },
        NetConfig { weather: None, ..net },
    ];
    let mut reductions: Vec<RunSpec> = nets.map(|net| changed(spec, |spec| spec.world.net = net)).into();
    reductions.extend(ideal_disk(&spec.world.disk).map(|disk| changed(spec, |spec| spec.world.disk = disk)));
    reductions.push(changed(spec, |spec| spec.settings.node_disks.clear()));
    reductions.push(changed(spec, |spec| spec.settings.head_start = None));
    reductions.push(changed(spec, |spec| (spec.zones, spec.world.links) = (Vec::new(), Vec::new())));
    reductions.push(changed(spec, |spec| spec.world.clock_skew = Duration::ZERO));
    reductions.push(changed(spec, |spec| spec.world.clock_drift_ppm = 0));
    reductions.push(changed(spec, |spec| spec.world.cpu = CpuConfig::default()));
    reductions.push(changed(spec, |spec| spec.settings.machine = None));
    reductions
}
