//! Clocks, pauses, computing and the end of processes.

use std::time::Duration;

use contract::{Address, Env, File, Fs, NodeId, OpenMode, Seed, Time, TimerId, WireSize};
use seedbed_sim::config::{CpuConfig, Latency, NetConfig};
use seedbed_sim::fault::{ClockDrift, ClockJump, Kill, LostFile, Pause, Rollback, SlowCpu, Wipe};
use seedbed_sim::{Event, Fault, Injected, World, WorldConfig, disk_profile};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NumberMessage(u64);

impl WireSize for NumberMessage {
    fn wire_size(&self) -> usize {
        1000
    }
}

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

fn ms(number: u64) -> Duration {
    Duration::from_millis(number)
}

fn world(cpu: CpuConfig) -> World<NumberMessage> {
    World::new(&WorldConfig {
        seed: Seed(3),
        nodes: 2,
        net: NetConfig::with_latency(Latency::Constant(ms(1))),
        disk: disk_profile("nvme").expect("the built-in profile should exist"),
        cpu,
        ..WorldConfig::default()
    })
}

fn free() -> World<NumberMessage> {
    world(CpuConfig::default())
}

#[test]
fn clock_drift_also_affects_timers() {
    let world = free();
    let injected = world.inject(&Fault::ClockDrift(ClockDrift { node: ONE, ppm: 200 }));
    world.env(ONE).set_timer(TimerId(0), ms(10_000)..=ms(10_000));
    assert!(matches!(world.next(Time::FAR), Some(Event::Timer { .. })));
    assert_eq!(
        world.now().0,
        9_998_000_399,
        "a 10 s timer should fire 2 ms early on a clock that is 200 ppm fast"
    );
    let hour = Time(3_600_000_000_000);
    assert_eq!(world.next(hour), None);
    assert_eq!(world.env(ONE).now(), hour + ms(720));
    world.recover(injected);
    assert_eq!(world.next(hour + ms(1000)), None);
    assert_eq!(
        world.env(ONE).now(),
        hour + ms(1720),
        "after the fault, the clock should keep its offset and stop drifting"
    );
    assert_eq!(world.env(TWO).now(), hour + ms(1000));
}

#[test]
fn each_node_gets_its_own_random_clock_drift() {
    let config = WorldConfig { seed: Seed(1), nodes: 50, clock_drift_ppm: 100, ..WorldConfig::default() };
    let world = World::<NumberMessage>::new(&config);
    assert_eq!(world.next(Time(1_000_000_000)), None);
    let shown: Vec<u64> = (1..=50).map(|node| world.env(NodeId(node)).now().0).collect();
    assert!(shown.iter().all(|shown| shown.abs_diff(1_000_000_000) <= 100_000));
    let (min, max) = (shown.iter().min(), shown.iter().max());
    assert!(
        min < Some(&999_930_000) && max > Some(&1_000_070_000),
        "clocks should drift both ways, but range from {min:?} to {max:?}"
    );
}

#[test]
fn clock_jumps_in_either_direction_do_not_affect_timers() {
    let world = free();
    assert_eq!(world.next(Time(5_000_000_000)), None);
    for (by_ns, shown) in [(2_000_000_000, 7_000_000_000), (-3_000_000_000, 4_000_000_000)] {
        assert_eq!(world.inject(&Fault::ClockJump(ClockJump { node: ONE, by_ns })), Injected::Nothing);
        assert_eq!(world.env(ONE).now(), Time(shown));
    }
    world.env(ONE).set_timer(TimerId(0), ms(1)..=ms(1));
    assert!(world.next(Time(5_001_000_000)).is_some(), "a clock jump should not affect timers");
}

/// After the pause, timers fire first. The other events follow in order.
#[test]
fn pause_defers_messages_timers_and_wake_ups() {
    for clock_stops in [false, true] {
        let world = free();
        let env = world.env(ONE);
        let sleeper = env.clone();
        env.spawn(async move {
            sleeper.sleep(ms(50)).await;
            sleeper.send(TWO.into(), NumberMessage(99));
        });
        env.set_timer(TimerId(7), ms(60)..=ms(60));
        world.run_tasks();
        assert_eq!(world.next(Time(10_000_000)), None);
        let paused = world.inject(&Fault::Pause(Pause { node: ONE, clock_stops }));
        for i in 0..3 {
            world.env(TWO).send(ONE.into(), NumberMessage(i));
            assert_eq!(world.next(Time(20_000_000 + i)), None);
        }
        assert_eq!(world.next(Time(100_000_000)), None);
        world.recover(paused);
        let mut seen = Vec::new();
        while let Some(event) = world.next(Time::FAR) {
            let what = match event {
                Event::Timer { timer, .. } => format!("timer {}", timer.0),
                Event::Message { message, .. } => message.0.to_string(),
                other => unreachable!("unexpected event {other:?}"),
            };
            seen.push((what, world.now().0 / 1_000_000));
        }
        let expected: &[(&str, u64)] = match clock_stops {
            false => &[("timer 7", 100), ("0", 100), ("1", 100), ("2", 100), ("99", 101)],
            true => &[("0", 100), ("1", 100), ("2", 100), ("99", 141), ("timer 7", 150)],
        };
        let expected: Vec<(String, u64)> =
            expected.iter().map(|(what, at)| ((*what).to_owned(), *at)).collect();
        assert_eq!(seen, expected);
        let behind = world.now().0 - world.env(ONE).now().0;
        assert_eq!(
            behind,
            if clock_stops { 90_000_000 } else { 0 },
            "the node's clock should lag only if the pause had `clock_stops` set"
        );
    }
}

#[test]
fn crashing_a_paused_node_ends_the_pause() {
    let world = free();
    let paused = world.inject(&Fault::Pause(Pause { node: ONE, clock_stops: false }));
    world.env(TWO).send(ONE.into(), NumberMessage(0));
    assert_eq!(world.next(Time(5_000_000)), None);
    world.crash(ONE);
    world.restart(ONE);
    world.env(TWO).send(ONE.into(), NumberMessage(1));
    world.recover(paused);
    assert!(matches!(world.next(Time::FAR), Some(Event::Message { message: NumberMessage(1), .. })));
    assert_eq!(world.next(Time::FAR), None);
}

/// One message keeps a node busy for 1 ms and 1 µs per byte: 2 ms each, one after the other.
#[test]
fn cpu_cost_delays_each_message() {
    let cpu = CpuConfig { per_message: ms(1), ps_per_byte: 1_000_000 };
    let arrivals = |world: &World<NumberMessage>| -> Vec<u64> {
        let start = world.now();
        for i in 0..3 {
            world.env(TWO).send(ONE.into(), NumberMessage(i));
        }
        let arrived =
            std::iter::from_fn(|| world.next(Time::FAR).map(|_| world.now().since(start).as_millis() as u64));
        arrived.collect()
    };
    assert_eq!(arrivals(&free()), [1, 1, 1]);
    assert_eq!(arrivals(&world(cpu)), [3, 5, 7], "the sender should also pay CPU time for each message");
    let slow = free();
    let slowed = slow.inject(&Fault::SlowCpu(SlowCpu { node: ONE, permille: 1000, per_message: ms(5) }));
    assert_eq!(arrivals(&slow), [1, 6, 11]);
    assert_eq!(slow.next(slow.now() + ms(10)), None);
    slow.recover(slowed);
    assert_eq!(arrivals(&slow), [1, 1, 1]);
}

/// While two faults of one kind overlap, the later one applies. When both have ended, the node is back to normal.
#[test]
fn overlapping_faults_can_end_in_either_order() {
    let slow = |extra| Fault::SlowCpu(SlowCpu { node: ONE, permille: 1000, per_message: ms(extra) });
    let drift = |ppm| Fault::ClockDrift(ClockDrift { node: ONE, ppm });
    // Two probes: `computing` returns node 1's CPU time per message, and `rate` returns how far node 1's clock advances
    // in one simulated second.
    let computing = |world: &World<NumberMessage>| {
        world.env(TWO).send(ONE.into(), NumberMessage(0));
        world.env(TWO).send(ONE.into(), NumberMessage(1));
        let arrived = [(); 2].map(|()| world.next(Time::FAR).map(|_| world.now().0));
        let [Some(first), Some(second)] = arrived else { panic!("both messages should arrive") };
        assert_eq!(world.next(world.now() + ms(50)), None);
        (second - first) / 1_000_000
    };
    let rate = |world: &World<NumberMessage>| {
        let before = world.env(ONE).now();
        assert_eq!(world.next(world.now() + ms(1000)), None);
        world.env(ONE).now().since(before).as_millis() as u64
    };
    type Probe<'a> = &'a dyn Fn(&World<NumberMessage>) -> u64;
    let kinds: [(_, _, Probe<'_>, _); 2] = [
        (slow(5), slow(9), &computing, [0, 5, 9]),
        (drift(100_000), drift(-50_000), &rate, [1000, 1100, 950]),
    ];
    for (first, second, measure, [none, of_first, of_second]) in kinds {
        for first_ends_first in [true, false] {
            let world = free();
            let one = world.inject(&first);
            let two = world.inject(&second);
            assert_eq!(
                measure(&world),
                of_second,
                "while both faults are active, the newer one, `{second}`, should be in effect"
            );
            let (sooner, later, left) =
                if first_ends_first { (one, two, of_second) } else { (two, one, of_first) };
            world.recover(sooner);
            assert_eq!(measure(&world), left, "after one fault has ended, the other should be in effect");
            world.recover(later);
            assert_eq!(
                measure(&world),
                none,
                "neither `{first}` nor `{second}` should apply after both have ended"
            );
        }
    }
}

/// Writes something without a sync, and ends the node in some way; whether it is there afterwards.
fn survives(seed: u64, end: impl Fn(&World<NumberMessage>)) -> bool {
    let world = World::<NumberMessage>::new(&WorldConfig {
        seed: Seed(seed),
        nodes: 1,
        disk: disk_profile("nvme").expect("the built-in profile should exist"),
        ..WorldConfig::default()
    });
    let fs = world.fs(ONE);
    world.env(ONE).spawn(async move {
        let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
        file.write_at(0, vec![7; 40_000]).await.0.expect("file I/O should succeed without disk faults");
    });
    assert_eq!(world.next(Time::FAR), None);
    end(&world);
    world.restart(ONE);
    let fs = world.fs(ONE);
    let all = std::rc::Rc::new(std::cell::Cell::new(false));
    let found = std::rc::Rc::clone(&all);
    world.env(ONE).spawn(async move {
        let Ok(file) = fs.open("f", OpenMode::Existing).await else { return };
        let (read, buf) = file.read_at(0, vec![0; 40_000]).await;
        found.set(read == Ok(40_000) && buf.iter().all(|byte| *byte == 7));
    });
    assert_eq!(world.next(Time::FAR), None);
    all.get()
}

#[test]
fn page_cache_survives_a_process_kill() {
    let kill = |world: &World<NumberMessage>| {
        assert_eq!(world.inject(&Fault::Kill(Kill { node: ONE })), Injected::Crash(ONE));
    };
    assert!((0..20).all(|seed| survives(seed, kill)));
    let crash = |world: &World<NumberMessage>| drop(world.crash(ONE).to_string());
    assert!((0..20).filter(|seed| survives(*seed, crash)).count() < 10);
    let wipe = |world: &World<NumberMessage>| {
        assert_eq!(world.inject(&Fault::Wipe(Wipe { node: ONE })), Injected::Crash(ONE));
    };
    assert!((0..20).all(|seed| !survives(seed, wipe)));
}

/// Creates a durable file, and returns the names in the root afterwards.
fn create(world: &World<NumberMessage>, name: &'static str) -> Vec<String> {
    let (fs, (sender, names)) = (world.fs(ONE), std::sync::mpsc::channel());
    world.env(ONE).spawn(async move {
        fs.open(name, OpenMode::Create).await.expect("the root directory should exist");
        fs.sync_dir("").await.expect("file I/O should succeed without disk faults");
        sender.send(fs.list("").await).expect("the receiver is open");
    });
    assert_eq!(world.next(Time::FAR), None);
    names.recv().expect("the task should have ended").expect("the root directory should exist")
}

#[test]
fn rollback_restarts_a_node_on_its_earlier_files() {
    let world = free();
    create(&world, "early");
    let rollback = world.inject(&Fault::Rollback(Rollback::new(ONE)));
    assert_eq!(create(&world, "late"), ["early", "late"]);
    assert_eq!(world.recover(rollback), Some(ONE));
    assert_eq!(create(&world, "next"), ["early", "next"]);
}

#[test]
fn lost_file_takes_one_file_and_names_it() {
    let (world, fault) = (free(), LostFile::new(ONE));
    create(&world, "a");
    create(&world, "b");
    assert_eq!(world.recover(world.inject(&fault.clone().into())), Some(ONE));
    let left = if &*fault.path(&world).expect("the disk had files") == "a" { "b" } else { "a" };
    assert_eq!(create(&world, "c"), [left, "c"]);
}

#[test]
fn write_in_flight_completes_after_a_kill() {
    let world = free();
    let fs = world.fs(ONE);
    world.env(ONE).spawn(async move {
        let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
        file.write_at(0, vec![7; 4096]).await.0.expect("file I/O should succeed without disk faults");
        unreachable!("the process should have been killed before its write completed");
    });
    assert_eq!(world.next(Time(1_000)), None);
    world.kill(ONE);
    assert_eq!(world.next(Time::FAR), None);
    world.restart(ONE);
    let (fs, env) = (world.fs(ONE), world.env(ONE));
    env.clone().spawn(async move {
        let file = fs.open("f", OpenMode::Existing).await.expect("the file should survive the kill");
        env.send(
            Address::Node(TWO),
            NumberMessage(file.len().await.expect("file I/O should succeed without disk faults")),
        );
    });
    assert!(matches!(world.next(Time::FAR), Some(Event::Message { message: NumberMessage(4096), .. })));
}
