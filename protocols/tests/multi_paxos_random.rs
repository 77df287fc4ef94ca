//! Runs Multi-Paxos under random schedules, and checks its invariants from the outside.

use std::collections::BTreeMap;

use crate::random::{
    DEFAULT_RUN, Fx, Host, InvariantChecker, Random, RunConfig, TestCluster, TestedProtocol, run,
};
use contract::{Bug, Effect, Epoch, JournalRecord, Mark, Payload};
use seedbed_protocols::MultiPaxos;
use seedbed_protocols::multi_paxos::{Options, Timer};

impl TestedProtocol for MultiPaxos {
    fn options(random: &mut Random) -> Options {
        let snapshot_entries = 4 + random.below(16) as u64;
        Options {
            window: 1 + random.below(6) as u64,
            max_batch: 1 + random.below(4),
            max_uncommitted: 20,
            snapshot_entries,
            keep_entries: random.below(snapshot_entries as usize) as u64,
            ..Options::default()
        }
    }

    const ELECTIONS: &'static [Timer] = &[Timer::Election, Timer::Trust];
    const OTHERS: &'static [Timer] = &[Timer::Heartbeat, Timer::Ask];
}

/// Checks that acceptors keep their promises, and that a ballot proposes one value per slot.
#[derive(Default)]
struct AcceptorChecker {
    values: BTreeMap<Mark, Payload>,
}

impl InvariantChecker<MultiPaxos> for AcceptorChecker {
    fn check(&mut self, host: &Host<MultiPaxos>, effects: &Fx<MultiPaxos>) -> Result<(), &'static str> {
        let durable = host.segments.iter().flatten().filter_map(promise_of).max().unwrap_or_default();
        for effect in effects {
            let Effect::Persist { records, .. } = effect else { continue };
            for record in records {
                if record.accepted().is_some_and(|mark| mark.epoch < durable) {
                    return Err("an acceptor accepted below its promise");
                }
                if let (Some(mark), Some(entry)) = (record.accepted(), record.entry())
                    && *self.values.entry(mark).or_insert_with(|| entry.payload.clone()) != entry.payload
                {
                    return Err("a ballot proposed two values in a slot");
                }
            }
        }
        Ok(())
    }
}

fn promise_of(record: &impl JournalRecord) -> Option<Epoch> {
    record.promised().max(record.accepted().map(|mark| mark.epoch))
}

fn run_seed(seed: u64, config: RunConfig) -> Result<TestCluster<MultiPaxos, AcceptorChecker>, &'static str> {
    run(seed, config)
}

#[test]
fn cluster_stays_safe_under_random_schedules_and_recovers_after_faults() {
    let (mut ballots, mut committed, mut snapshots, mut changes, mut served) = (0, 0, 0, 0, 0);
    for seed in 0..500 {
        let cluster =
            run_seed(seed, DEFAULT_RUN).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        ballots += cluster.log_checker.leaders.len();
        committed += cluster.log_checker.committed.len();
        snapshots += cluster.log_checker.snapshots;
        changes += cluster.log_checker.changes;
        served += cluster.log_checker.served;
    }
    // Print the totals, to show how much of the protocol the runs exercised.
    println!(
        "{ballots} leaders, {committed} committed, {snapshots} snapshots, {changes} changes, {served} reads"
    );
}

/// The first seed that exposes a planted bug, with its violation.
fn first_violation(bug: Bug, seeds: u64) -> Option<(u64, &'static str)> {
    let config = RunConfig { bug: Some(bug), ..DEFAULT_RUN };
    let found = (0..seeds).find_map(|seed| run_seed(seed, config).err().map(|violation| (seed, violation)));
    println!("{bug}: {found:?}");
    found
}

#[test]
fn random_schedules_find_planted_bugs() {
    // Random schedules find these bugs quickly. `PromiseForgotten` is left out: it needs about a thousand seeds.
    let bugs = [
        Bug::PhaseQuorumsDisjoint,
        Bug::AnyAcceptedAdopted,
        Bug::HoleSkipped,
        Bug::PhaseOneUnfinished,
        Bug::AcceptBelowPromise,
        Bug::ReadWithoutQuorum,
    ];
    let found = bugs.map(|bug| (bug, first_violation(bug, 3000)));
    for (bug, found) in found {
        assert!(
            found.is_some_and(|(_, violation)| violation != "no progress"),
            "{bug} should cause a safety violation, got {found:?}"
        );
    }
}

/// A replica asserts only its local invariants. A faulty peer or a lying disk must not make it panic.
#[test]
fn faulty_peers_and_disks_cause_no_panic() {
    let bugs = [Bug::PromiseForgotten, Bug::AnyAcceptedAdopted, Bug::HoleSkipped, Bug::PhaseQuorumsDisjoint];
    let planted = bugs.map(|bug| RunConfig { bug: Some(bug), checked: false, ..DEFAULT_RUN });
    let lying = RunConfig { lying_disk: true, checked: false, ..DEFAULT_RUN };
    let mut noticed = 0;
    for config in planted.into_iter().chain([lying]) {
        for seed in 0..60 {
            let mut cluster = TestCluster::<MultiPaxos, AcceptorChecker>::new(seed, config);
            for _ in 0..config.actions {
                cluster
                    .random_action()
                    .expect("a run with invariant checks disabled cannot report a violation");
            }
            let broken = |host: &&Host<MultiPaxos>| host.replica().broken_law().is_some();
            noticed += cluster.hosts.iter().flatten().filter(broken).count();
        }
    }
    println!("{noticed} replicas noticed");
    assert!(noticed > 0, "some replica should have reported a broken invariant");
}

#[test]
fn random_schedules_detect_a_disk_that_loses_acknowledged_writes() {
    let config = RunConfig { lying_disk: true, ..DEFAULT_RUN };
    let found = (0..300).find_map(|seed| run_seed(seed, config).err().map(|violation| (seed, violation)));
    println!("{found:?}");
    assert!(
        found.is_some_and(|(_, violation)| violation != "no progress"),
        "a lying disk should cause a safety violation, got {found:?}"
    );
}
