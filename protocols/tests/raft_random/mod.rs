//! Runs Raft under random schedules. Messages are reordered, duplicated and lost. Writes and applies take any time.
//! Replicas crash and lose their non-durable writes. Operators change the membership and the leader. The safety
//! properties of Fig. 3 are checked throughout. Then all faults end, and the cluster must make progress.

mod checker;
mod cluster;
mod swarm;

use checker::Violation;
use cluster::{RunConfig, TestCluster};
use contract::{Bug, Payload};
use seedbed_protocols::Raft;

type Host = script::by_hand::Host<Raft>;
type RaftEffects = script::by_hand::Fx<Raft>;

/// Runs one seed, and returns the final cluster or the violation.
fn run(seed: u64, config: RunConfig) -> Result<TestCluster, Violation> {
    let nodes = match seed % 4 {
        0 | 2 => 3,
        1 => 5,
        _ if config.with_operator => 4,
        _ => 5,
    };
    let mut cluster = TestCluster::new(seed, nodes, config);
    for _ in 0..config.actions {
        cluster.random_action()?;
    }
    cluster.heal().inspect_err(|_| cluster.show())?;
    Ok(cluster)
}

const DEFAULT_RUN: RunConfig =
    RunConfig { bug: None, lying_disk: false, checked: true, with_operator: false, actions: 20_000 };
const OPERATOR_RUN: RunConfig = RunConfig { with_operator: true, ..DEFAULT_RUN };

#[test]
fn cluster_stays_safe_under_random_schedules_and_recovers_after_faults() {
    let (mut terms, mut committed, mut snapshots) = (0, 0, 0);
    for seed in 0..500 {
        let cluster = run(seed, DEFAULT_RUN).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
        terms += cluster.checker.leaders.len();
        committed += cluster.checker.committed.len();
        snapshots += cluster.stats.snapshots;
    }
    // Check that the runs exercised elections, commits and snapshots.
    println!("{terms} leaders, {committed} entries committed, {snapshots} snapshots installed");
    assert!(
        terms > 3000 && committed > 10_000 && snapshots > 300,
        "too little coverage: {terms} leaders, {committed} commits, {snapshots} snapshots"
    );
}

#[test]
fn invariants_hold_during_membership_changes() {
    let mut all = cluster::RunStats::default();
    let (mut committed, mut memberships) = (0, 0);
    for seed in 0..1000 {
        let TestCluster { stats, checker, .. } =
            run(seed, OPERATOR_RUN).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
        committed += checker.committed.len();
        let is_membership = |entry: &contract::Entry| matches!(entry.payload, Payload::Membership(_));
        memberships += checker.committed.iter().filter(|(entry, _)| is_membership(entry)).count();
        all.snapshots += stats.snapshots;
        all.controlled += stats.controlled;
        all.rejected += stats.rejected;
        all.read_at_once += stats.read_at_once;
        all.stateless_leader_events += stats.stateless_leader_events;
    }
    println!("{committed} entries committed, {memberships} with a membership, {all:?}");
    let progressed = committed > 10_000 && memberships > 1000 && all.snapshots > 300;
    assert!(
        progressed && all.read_at_once > 1000 && all.stateless_leader_events > 1000,
        "too little coverage: {committed} commits, {memberships} memberships, {all:?}"
    );
}

/// Whether any of the first `seeds` seeds ends in a violation or a panic.
fn is_found(config: RunConfig, seeds: u64) -> bool {
    (0..seeds).any(|seed| match std::panic::catch_unwind(|| run(seed, config)) {
        Ok(outcome) => outcome.is_err(),
        Err(_) => true,
    })
}

#[test]
fn random_schedules_find_planted_bugs() {
    let in_any_group = [
        Bug::VoteNotDurable,
        Bug::ReadWithoutQuorum,
        Bug::StaleAppendTruncates,
        Bug::MatchedGoesBack,
        Bug::SnapshotBoundaryMissed,
        Bug::SnapshotLowersTerm,
        Bug::AckBeyondAppend,
        Bug::ReadBeforeOwnCommit,
        Bug::ReadQuorumTooSmall,
        Bug::QuorumOfUnsorted,
        Bug::PurgedLogNoSnapshot,
        Bug::AckBeforeDurable,
    ];
    for bug in in_any_group {
        assert!(is_found(RunConfig { bug: Some(bug), ..DEFAULT_RUN }, 300), "300 seeds should expose {bug}");
    }
    assert!(is_found(RunConfig { bug: Some(Bug::AutoLeaveLost), ..OPERATOR_RUN }, 300));
}

#[test]
fn random_schedules_detect_a_disk_that_loses_acknowledged_writes() {
    assert!(is_found(RunConfig { lying_disk: true, ..DEFAULT_RUN }, 300));
}

/// A replica asserts only its local invariants. A faulty peer or a lying disk must not make it panic.
#[test]
fn faulty_peers_and_disks_cause_no_panic() {
    let planted = [
        Bug::VoteNotDurable,
        Bug::StaleAppendTruncates,
        Bug::ReadWithoutQuorum,
        Bug::AckBeyondAppend,
        Bug::AckBeforeDurable,
        Bug::QuorumOfUnsorted,
    ];
    let planted = planted.map(|bug| RunConfig { bug: Some(bug), checked: false, ..DEFAULT_RUN });
    let lying = RunConfig { lying_disk: true, checked: false, ..DEFAULT_RUN };
    let mut noticed = 0;
    for config in planted.into_iter().chain([lying]) {
        for seed in 0..60 {
            let mut cluster = TestCluster::new(seed, 3, config);
            for _ in 0..config.actions {
                cluster
                    .random_action()
                    .expect("a run with invariant checks disabled cannot report a violation");
            }
            noticed +=
                cluster.hosts.iter().flatten().filter(|host| host.replica().broken_law().is_some()).count();
        }
    }
    println!("{noticed} replicas noticed");
    assert!(noticed > 20, "only {noticed} replicas reported a broken invariant");
}
