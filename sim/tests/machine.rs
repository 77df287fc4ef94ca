//! Nodes and clients on one machine. Only the cost that a test names takes time.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, ClientId, Env, File, Fs, NodeId, OpenMode, Seed, Time, WireSize};
use seedbed_sim::config::{DiskConfig, Latency, Machine, NetConfig};
use seedbed_sim::fault::Pause;
use seedbed_sim::{Event, Fault, World, WorldConfig, WorldSettings};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NumberMessage(u64);

impl WireSize for NumberMessage {
    fn wire_size(&self) -> usize {
        8
    }
}

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const CLIENTS: [ClientId; 2] = [ClientId(1), ClientId(2)];
const MS: Duration = Duration::from_millis(1);
const SCATTERED: Latency = Latency::Uniform { min: MS, max: Duration::from_millis(40) };

fn world_of(config: WorldConfig, cores: u16, costs: impl FnOnce(&mut Machine)) -> World<NumberMessage> {
    let mut machine = Machine::new(cores);
    costs(&mut machine);
    World::with_settings(&WorldConfig { nodes: 3, clients: 2, ..config }, &settings(machine))
}

fn settings(machine: Machine) -> WorldSettings {
    let mut settings = WorldSettings::default();
    settings.machine = Some(machine);
    settings
}

fn world(cores: u16, costs: impl FnOnce(&mut Machine)) -> World<NumberMessage> {
    world_of(WorldConfig::default(), cores, costs)
}

/// Runs to the end. Returns the numbers that arrive, each with its millisecond.
fn arrivals(world: &World<NumberMessage>) -> Vec<(u64, u64)> {
    let number = |event| match event {
        Event::Message { message: NumberMessage(number), .. } => (number, world.now().0 / 1_000_000),
        other => panic!("expected a message, but got {other:?}"),
    };
    std::iter::from_fn(|| world.next(Time::FAR).map(number)).collect()
}

/// Each node writes its share of `kibs` and flushes it. Returns the nanoseconds at which the flushes end.
fn flushes(world: &World<NumberMessage>, kibs: &[u64], allocates: bool) -> Vec<u64> {
    let ends = Rc::<RefCell<Vec<u64>>>::default();
    for (node, kib) in NODES.into_iter().zip(kibs.iter().copied()) {
        let (env, fs, ends) = (world.env(node), world.fs(node), Rc::clone(&ends));
        world.env(node).spawn(async move {
            let file =
                fs.open("file", OpenMode::Create).await.expect("creating the test file should succeed");
            let written = match allocates {
                true => file.allocate(kib << 10).await,
                false => file.write_at(0, vec![1; (kib << 10) as usize]).await.0,
            };
            written.and(file.sync_data().await).expect("file I/O should succeed without disk faults");
            ends.borrow_mut().push(env.now().0);
        });
    }
    arrivals(world);
    ends.take()
}

#[test]
fn threads_queue_when_cores_are_scarce() {
    let last = |cores| {
        let world = world(cores, |machine| machine.per_packet = MS);
        NODES.into_iter().for_each(|node| world.env(node).send(CLIENTS[0].into(), NumberMessage(0)));
        arrivals(&world)[2].1
    };
    assert_eq!([1, 2, 3].map(last), [3, 2, 1]);
}

#[test]
fn all_clients_share_one_thread() {
    let world = world(8, |machine| machine.per_packet = MS);
    CLIENTS
        .into_iter()
        .for_each(|client| world.env(client).send(NODES[0].into(), NumberMessage(client.0.into())));
    assert_eq!(arrivals(&world), [(1, 1), (2, 2)]);
}

#[test]
fn messages_sent_together_share_one_packet_per_receiver() {
    let world = world(8, |machine| machine.per_packet = MS);
    (0..4).for_each(|number| {
        world.env(NODES[0]).send(NODES[1 + number % 2].into(), NumberMessage(number as u64))
    });
    assert_eq!(arrivals(&world), [(0, 1), (2, 1), (1, 2), (3, 2)]);
}

#[test]
fn packets_on_one_link_arrive_in_order() {
    let world = world_of(
        WorldConfig { net: NetConfig::with_latency(SCATTERED), ..WorldConfig::default() },
        2,
        |_| {},
    );
    for number in 0..50 {
        world.env(NODES[0]).send(NODES[1].into(), NumberMessage(number));
        assert_eq!(world.next(world.now() + MS / 100), None);
    }
    assert!(arrivals(&world).iter().map(|(number, _)| *number).eq(0..50));
}

#[test]
fn tasks_run_after_pending_events_and_send_only_after_computing() {
    let world = world(2, |machine| machine.per_entry = MS);
    (0..5).for_each(|number| world.env(NODES[0]).send(NODES[1].into(), NumberMessage(number)));
    let handled = Rc::new(RefCell::new(0));
    for _ in 0..5 {
        world.next(Time::FAR).expect("a sent message should arrive");
        *handled.borrow_mut() += 1;
        let (env, handled) = (world.env(NODES[1]), Rc::clone(&handled));
        world.env(NODES[1]).spawn(async move {
            env.computed(0).await;
            env.send(NODES[0].into(), NumberMessage(*handled.borrow()));
        });
    }
    assert_eq!(arrivals(&world), [(5, 5); 5]);
}

#[test]
fn a_busy_thread_does_not_starve_another() {
    let world = world(1, |machine| machine.per_packet = MS);
    let [busy, other, _] = NODES.map(|node| world.env(node));
    busy.send(NODES[0].into(), NumberMessage(0));
    other.send(NODES[2].into(), NumberMessage(1));
    while let Some(Event::Message { to, .. }) = world.next(Time::ZERO + 100 * MS) {
        if to == Address::from(NODES[2]) {
            return;
        }
        busy.send(to, NumberMessage(0));
    }
    panic!("the busy thread starved the other thread");
}

#[test]
fn wake_up_latency_applies_only_when_the_cpu_core_was_asleep() {
    let world = world(1, |machine| (machine.wake_up, machine.per_switch) = (Latency::Constant(10 * MS), MS));
    let took = |idle: Duration| {
        assert_eq!(world.next(world.now() + idle), None);
        let sent = world.now().0 / 1_000_000;
        world.env(NODES[0]).send(NODES[1].into(), NumberMessage(0));
        arrivals(&world)[0].1 - sent
    };
    assert_eq!([Duration::ZERO, MS, Duration::ZERO].map(took), [2, 12, 2]);
}

#[test]
fn cpu_slowdown_matches_configured_median_and_p99() {
    let world = world(2, |machine| (machine.per_packet, machine.slowdown) = (MS, 4.0));
    let took = |spell: u32| {
        let sent = Time::ZERO + 50 * spell * MS;
        assert_eq!(world.next(sent), None);
        world.env(NODES[0]).send(NODES[1].into(), NumberMessage(0));
        world.next(Time::FAR).expect("a sent message should arrive");
        world.now().since(sent).as_secs_f64() * 1e3
    };
    let mut factors = Vec::from_iter((0..4000).map(took));
    factors.sort_by(f64::total_cmp);
    assert!(
        (0.95..1.05).contains(&factors[2000]) && (3.5..4.5).contains(&factors[3960]),
        "the slowdown should have median 1 and p99 4, but has {} and {}",
        factors[2000],
        factors[3960]
    );
}

#[test]
fn file_writes_cost_cpu_time_and_flushes_queue_for_the_shared_disk() {
    let millis = |ends: Vec<u64>| Vec::from_iter(ends.into_iter().map(|end| end / 1_000_000));
    for allocates in [false, true] {
        let ends = |costs: fn(&mut Machine)| millis(flushes(&world(8, costs), &[4, 4], allocates));
        assert_eq!(ends(|machine| machine.per_file_kib = MS), [4, 4]);
        assert_eq!(ends(|machine| machine.per_flushed_kib = MS), [4, 8]);
        assert_eq!(ends(|machine| (machine.per_flushed_kib, machine.per_flush) = (MS, 3 * MS)), [7, 11]);
    }
}

#[test]
fn overlapping_flushes_finish_together() {
    let config = |seed| {
        let usual = WorldConfig::default();
        WorldConfig { seed: Seed(seed), disk: DiskConfig { flush: SCATTERED, ..usual.disk }, ..usual }
    };
    let ends =
        (0..20).map(|seed| BTreeSet::from_iter(flushes(&world_of(config(seed), 8, |_| {}), &[0; 3], true)));
    let ends = BTreeSet::from_iter(ends);
    assert!(
        ends.len() == 20 && ends.iter().all(|ends| ends.len() == 1),
        "all flushes of a run should end at the same time, and that time should differ between seeds: {ends:?}"
    );
}

#[test]
fn paused_node_does_not_occupy_a_core() {
    let world = world(1, |machine| machine.per_packet = MS);
    let pause = world.inject(&Fault::Pause(Pause { node: NODES[1], clock_stops: false }));
    [1, 2].into_iter().for_each(|to| world.env(NODES[0]).send(NODES[to].into(), NumberMessage(to as u64)));
    assert_eq!(arrivals(&world), [(2, 2)]);
    world.recover(pause);
    assert_eq!(arrivals(&world), [(1, 2)]);
}

#[test]
fn share_method_and_world_settings_configure_the_same_machine() {
    let config = WorldConfig { nodes: 3, ..WorldConfig::default() };
    let mut machine = Machine::new(1);
    (machine.per_packet, machine.slowdown) = (MS, 4.0);
    let shared = World::new(&config);
    shared.share(machine);
    let worlds = [shared, World::with_settings(&config, &settings(machine)), World::new(&config)];
    let [shared, configured, plain] = worlds.map(|world| {
        NODES.into_iter().for_each(|node| world.env(node).send(NODES[0].into(), NumberMessage(0)));
        (arrivals(&world), world.digest())
    });
    assert_eq!(shared, configured);
    assert_ne!(shared, plain);
}

#[test]
fn world_settings_omit_disabled_options_when_serialized() {
    let write = |settings| serde_json::to_string(&settings).expect("settings should serialize");
    let read = |json: &str| serde_json::from_str::<WorldSettings>(json).ok();
    assert_eq!(write(WorldSettings::default()), "{}");
    assert_eq!(read("{}"), Some(WorldSettings::default()));
    assert_eq!(read(&write(settings(Machine::new(2)))), Some(settings(Machine::new(2))));
    assert_eq!(read(r#"{"unknown-setting": 1}"#), None);
}
