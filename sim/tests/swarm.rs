//! A run stays deterministic under a random mix of all faults.

use std::time::Duration;

use contract::{Address, Env, File, Fs, NodeId, OpenMode, Seed, Time, TimerId, WireSize};
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use seedbed_sim::config::{CpuConfig, Links, NetConfig};
use seedbed_sim::fault::{FAULTS, Measure, Parameters, Planned, Row, Scope, Setting, Struck, Word};
use seedbed_sim::{
    Digest, Event, Injected, Persistence, World, WorldConfig, WorldStats, disk_profile, net_profile,
};

#[derive(Clone, Debug, Hash)]
struct NumberMessage(u64);

impl std::fmt::Display for NumberMessage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl WireSize for NumberMessage {
    fn wire_size(&self) -> usize {
        100
    }
}

const NODES: u16 = 5;

/// Parameters within the ranges of the fault table.
struct RandomFaultParameters<'a> {
    kind: &'a Row,
    unit: f64,
    word: usize,
    lasts: Duration,
}

impl Parameters for RandomFaultParameters<'_> {
    fn measure(&self, measure: Measure) -> f64 {
        // This test's messages are small, so only a tiny bandwidth and queue make a link overflow.
        if let Measure::Bandwidth | Measure::Queue = measure {
            return 2e3;
        }
        let range = self.kind.measures.iter().find(|(known, ..)| *known == measure);
        let (_, least, most) =
            range.expect("a fault should request only the numeric parameters that its kind declares");
        least + self.unit * (most - least)
    }

    fn setting(&self, setting: Setting) -> Word {
        let words = self.kind.settings.iter().find(|(known, _)| *known == setting);
        let (_, words) = words.expect("a fault should request only the settings that its kind declares");
        words[self.word % words.len()]
    }

    fn lasts(&self) -> Duration {
        self.lasts
    }
}

fn faults(kind: &Row, rng: &mut ChaCha8Rng) -> Planned {
    let node = NodeId(rng.random_range(1..=NODES));
    let other = NodeId(node.0 % NODES + 1);
    let links = [Links::all(), Links::at(node), Links::one_way(node, other)];
    let struck = match kind.scope {
        Scope::Nodes => Struck::Nodes(vec![node]),
        Scope::Links => Struck::Links(links.choose(rng).expect("the list of link sets is not empty").clone()),
        Scope::Groups if rng.random() => Struck::Shape(vec![Links::one_way(node, other)]),
        Scope::Groups => Struck::Groups(vec![vec![node], vec![other]]),
    };
    let lasts = Duration::from_millis(rng.random_range(0..100));
    kind.faults(
        struck,
        &RandomFaultParameters { kind, unit: rng.random(), word: rng.random_range(0..100), lasts },
    )
}

/// Gossip over datagrams and streams, and files that are written, synced and read, whatever fails.
fn start(world: &World<NumberMessage>, node: NodeId) {
    let env = world.env(node);
    env.set_timer(TimerId(0), Duration::from_millis(5)..=Duration::from_millis(10));
    for task in 0..2_u64 {
        let (env, fs) = (env.clone(), world.fs(node));
        env.clone().spawn(async move {
            for i in 0_u64.. {
                if let Ok(file) = fs.open(&format!("f{task}"), OpenMode::Create).await {
                    let _ = file.write_at(i * 331 % 20_000, vec![i as u8; 1000]).await;
                    let _ = file.sync_data().await;
                    let (_, buf) = file.read_at(0, vec![0; 30_000]).await;
                    env.send_stream(NodeId(node.0 % NODES + 1).into(), NumberMessage(u64::from(buf[9])));
                    let _ = fs.rename(&format!("f{task}"), &format!("g{task}")).await;
                }
                env.sleep(Duration::from_millis(2)).await;
            }
        });
    }
}

fn run(seed: u64, traced: bool) -> (Digest, WorldStats) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let persistence = [
        Persistence::Journalled,
        Persistence::PosixWeak,
        Persistence::Ext4Ordered,
        Persistence::Xfs,
        Persistence::Btrfs,
    ][seed as usize % 5];
    let disk = disk_profile(["nvme", "hdd", "ebs-gp3", "sata-ssd", "ideal"][seed as usize / 5 % 5]);
    let mut disk = disk.expect("the built-in profile should exist");
    disk.persistence = persistence;
    let world = World::new(&WorldConfig {
        seed: Seed(seed),
        nodes: NODES,
        net: NetConfig { loss: 0.01, ..net_profile("lan").expect("the built-in profile should exist") },
        disk,
        clock_skew: Duration::from_millis(100),
        clock_drift_ppm: 100,
        cpu: CpuConfig { per_message: Duration::from_micros(seed % 2 * 5), ps_per_byte: 0 },
        ..WorldConfig::default()
    });
    if traced {
        world.set_trace(Box::new(|line| assert!(!line.contains('\n'))));
    }
    (1..=NODES).for_each(|node| start(&world, NodeId(node)));
    let mut in_force: Vec<Injected> = Vec::new();
    for round in 1..=60_u64 {
        while let Some(event) = world.next(Time(round * 20_000_000)) {
            match event {
                Event::Timer { at, timer } => {
                    let env = world.env(at);
                    env.set_timer(timer, Duration::from_millis(5)..=Duration::from_millis(10));
                    for to in (1..=NODES).map(|node| Address::Node(NodeId(node))).filter(|to| *to != at) {
                        env.send(to, NumberMessage(env.now().0));
                    }
                }
                Event::Message { .. } | Event::Disconnect { .. } => {}
                other => unreachable!("unexpected event {other:?}"),
            }
        }
        let kind = &FAULTS[(round * 7 + seed) as usize % FAULTS.len()];
        in_force.extend(faults(kind, &mut rng).iter().map(|(fault, _)| world.inject(fault)));
        if in_force.len() > 4 {
            let over = in_force.remove(rng.random_range(0..in_force.len()));
            if let Some(node) = world.recover(over) {
                start(&world, node);
            }
        }
    }
    (world.digest(), world.stats())
}

#[test]
fn run_with_all_faults_is_deterministic() {
    let runs: Vec<_> = (0..50).map(|seed| run(seed, false)).collect();
    for (seed, found) in runs.iter().enumerate().rev() {
        assert_eq!(run(seed as u64, true), *found, "seed {seed}");
    }
    let sum = |what: fn(&WorldStats) -> u64| runs.iter().map(|(_, stats)| what(stats)).sum::<u64>();
    let seen = [
        sum(|stats| stats.messages_lost),
        sum(|stats| stats.messages_corrupted),
        sum(|stats| stats.messages_overflowed),
        sum(|stats| stats.messages_duplicated),
        sum(|stats| stats.messages_partitioned),
        sum(|stats| stats.segments_resent),
        sum(|stats| stats.disconnects),
        sum(|stats| stats.disk_troubles),
        sum(|stats| stats.kills),
        sum(|stats| stats.lost.sectors_garbage),
    ];
    assert!(seen.iter().all(|count| *count > 0), "every fault counter should be above zero: {seen:?}");
}
