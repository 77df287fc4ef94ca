//! Enumerated crash states and random crashes must produce the same set of disk images.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;

use contract::{Env, File, Fs, NodeId, OpenMode, Seed, Time};
use seedbed_sim::{DiskConfig, Event, Image, Latency, Persistence, SimFs, World, WorldConfig, disk_profile};

const NODE: NodeId = NodeId(1);

/// All files with their contents.
type FileContents = BTreeMap<String, Vec<u8>>;

fn world(seed: u64, disk: DiskConfig) -> World<()> {
    World::new(&WorldConfig { seed: Seed(seed), nodes: 1, disk, ..WorldConfig::default() })
}

/// A slow disk: each write and flush takes a millisecond.
fn disk(persistence: Persistence, torn_unit: u16) -> DiskConfig {
    let slow = Latency::Constant(std::time::Duration::from_millis(1));
    let ideal = disk_profile("ideal").expect("the built-in profile should exist");
    DiskConfig { write: slow, flush: slow, flush_metadata: slow, persistence, torn_unit, ..ideal }
}

fn files(world: &World<()>) -> FileContents {
    let fs = world.fs(NODE);
    let found = std::rc::Rc::new(std::cell::RefCell::new(FileContents::new()));
    let out = std::rc::Rc::clone(&found);
    world.env(NODE).spawn(async move {
        for name in fs.list("").await.expect("the root directory should exist") {
            let file = fs.open(&name, OpenMode::Existing).await.expect("a listed file should open");
            let len = file.len().await.expect("file I/O should succeed without disk faults") as usize;
            let (read, buf) = file.read_at(0, vec![0; len]).await;
            assert_eq!(read, Ok(len));
            out.borrow_mut().insert(name, buf);
        }
    });
    while world.next(Time::FAR).is_some() {}
    found.take()
}

fn boot(image: Image) -> FileContents {
    let world = world(0, disk_profile("ideal").expect("the built-in profile should exist"));
    world.put_disk(NODE, image);
    files(&world)
}

/// Runs until just before a disk operation, or with that under way.
fn run_to<W: Future<Output = ()> + 'static>(
    world: &World<()>,
    work: fn(SimFs) -> W,
    n: u64,
    in_flight: bool,
) {
    world.break_at_disk_op(NODE, n);
    world.env(NODE).spawn(work(world.fs(NODE)));
    assert!(
        matches!(world.next(Time::FAR), Some(Event::DiskOp { .. })),
        "the workload should reach disk operation {n}"
    );
    if in_flight {
        world.run_tasks();
    }
}

/// A file that is overwritten, cut and grown after a sync, and renamed over another; ten operations.
async fn work(fs: SimFs) {
    let file = fs.open("new", OpenMode::Create).await.expect("the root directory should exist");
    let old = fs.open("old", OpenMode::Create).await.expect("the root directory should exist");
    old.write_at(0, vec![9; 100]).await.0.expect("file I/O should succeed without disk faults");
    old.sync_data().await.expect("file I/O should succeed without disk faults");
    fs.sync_dir("").await.expect("the root directory should exist");
    file.write_at(0, vec![1; 700]).await.0.expect("file I/O should succeed without disk faults");
    file.sync_data().await.expect("file I/O should succeed without disk faults");
    file.write_at(512, vec![2; 512]).await.0.expect("file I/O should succeed without disk faults");
    file.set_len(600).await.expect("file I/O should succeed without disk faults");
    file.write_at(0, vec![3; 612]).await.0.expect("file I/O should succeed without disk faults");
    fs.rename("new", "old").await.expect("renaming over an existing file should succeed");
    fs.remove("old").await.expect("the test file should exist");
}

/// The images of all crash states, and those of real crashes at the same operation with many seeds.
fn enumerated_and_drawn(
    disk: DiskConfig,
    n: u64,
    in_flight: bool,
    seeds: u64,
) -> (BTreeSet<FileContents>, BTreeSet<FileContents>) {
    let frozen = world(0, disk);
    run_to(&frozen, work, n, in_flight);
    let before = frozen.digest();
    let states = frozen.crash_states(NODE);
    let all: Vec<FileContents> = states.choices().map(|choices| boot(states.image(&choices))).collect();
    assert_eq!(frozen.digest(), before, "building crash images should not change the digest");
    assert_eq!(all.len() as u64, states.count());
    let drawn = (0..seeds).map(|seed| {
        let world = world(seed, disk);
        run_to(&world, work, n, in_flight);
        world.crash(NODE);
        world.restart(NODE);
        files(&world)
    });
    (all.into_iter().collect(), drawn.collect())
}

/// The images that are drawn of one moment.
fn drawn_images(disk: DiskConfig, n: u64, in_flight: bool, numbers: u64) -> BTreeSet<FileContents> {
    let frozen = world(0, disk);
    run_to(&frozen, work, n, in_flight);
    let before = frozen.digest();
    let images = (0..numbers).map(|number| boot(frozen.image_after_crash(NODE, number))).collect();
    assert_eq!(frozen.digest(), before, "building crash images should not change the digest");
    images
}

/// A kill keeps the page cache. Its unflushed data is still exposed to the next power loss.
#[test]
fn process_kill_keeps_cached_data_but_does_not_make_it_durable() {
    let calm = disk(Persistence::Journalled, 512);
    let mut lost = 0;
    for (n, in_flight) in (4..=10).flat_map(|n| [(n, false), (n, true)]) {
        let frozen = world(0, calm);
        run_to(&frozen, work, n, in_flight);
        let machine = |image| {
            let machine = world(0, calm);
            machine.put_disk(NODE, image);
            machine
        };
        let killed = world(0, calm);
        run_to(&killed, work, n, in_flight);
        killed.kill(NODE);
        while killed.next(Time::FAR).is_some() {}
        killed.restart(NODE);
        assert_eq!(files(&machine(frozen.image_after_kill(NODE))), files(&killed), "operation {n}");
        // Killing the process must not make cached data durable: a power loss after the kill can lose as much as a
        // power loss before it.
        let again = machine(frozen.image_after_kill(NODE));
        let barest = |states: seedbed_sim::CrashStates| {
            let barest = states.choices().next().expect("there is always at least one crash state");
            boot(states.image(&barest))
        };
        let (then, now) = (barest(frozen.crash_states(NODE)), barest(again.crash_states(NODE)));
        assert_eq!(then, now, "operation {n}");
        lost += u32::from(then != files(&again));
    }
    assert!(lost > 5, "more than 5 crash points should have unflushed data, but {lost} had");
}

#[test]
fn enumerated_crash_states_match_random_crashes() {
    let journalled =
        [Persistence::Journalled, Persistence::Ext4Ordered, Persistence::Xfs, Persistence::Btrfs];
    let mut most = 0;
    for (persistence, torn_unit) in
        journalled.map(|p| (p, 512)).into_iter().chain([(Persistence::Journalled, 4096)])
    {
        for (n, in_flight) in (1..=10).flat_map(|n| [(n, false), (n, true)]) {
            let (all, drawn) = enumerated_and_drawn(disk(persistence, torn_unit), n, in_flight, 2000);
            let images = drawn_images(disk(persistence, torn_unit), n, in_flight, 2000);
            assert_eq!(
                images, drawn,
                "{persistence:?}, operation {n}: image_after_crash should match real crashes"
            );
            let strange = drawn.difference(&all).next();
            assert_eq!(
                strange, None,
                "{persistence:?}: a crash at operation {n} left an image that is not among {all:?}"
            );
            let missed = all.difference(&drawn).count();
            assert_eq!(
                missed,
                0,
                "{persistence:?}, operation {n}: random crashes never produced {missed} of {} possible images",
                all.len()
            );
            most = most.max(all.len());
        }
    }
    assert!(
        most > 10,
        "some crash point should have more than 10 possible disk images, but the maximum is {most}"
    );
}

/// The files have no data, so no image contains garbage.
#[test]
fn weak_posix_model_lets_any_subset_of_directory_changes_survive() {
    async fn names(fs: SimFs) {
        for name in ["a", "b"] {
            fs.open(name, OpenMode::Create).await.expect("the root directory should exist");
        }
        fs.rename("a", "c").await.expect("the test file should exist");
        fs.sync_dir("").await.expect("the root directory should exist");
    }
    let disk = disk(Persistence::PosixWeak, 512);
    let frozen = world(0, disk);
    run_to(&frozen, names, 2, false);
    let states = frozen.crash_states(NODE);
    let all: BTreeSet<Vec<String>> =
        states.choices().map(|choices| boot(states.image(&choices)).into_keys().collect()).collect();
    assert_eq!(
        all.len(),
        8,
        "any subset of the files a, b and c should be able to survive the crash: {all:?}"
    );
}

#[test]
fn writes_tear_only_at_multiples_of_the_atomic_write_size() {
    async fn overwrite(fs: SimFs) {
        let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
        file.write_at(0, vec![1; 8192]).await.0.expect("file I/O should succeed without disk faults");
        file.sync_data().await.expect("file I/O should succeed without disk faults");
        fs.sync_dir("").await.expect("the root directory should exist");
        file.write_at(0, vec![2; 8192]).await.0.expect("file I/O should succeed without disk faults");
    }
    for (torn_unit, whole_units) in [(1, 0), (512, 16), (4096, 2)] {
        let frozen = world(0, disk(Persistence::Journalled, torn_unit));
        run_to(&frozen, overwrite, 4, true);
        let torn = |content: &[u8]| {
            let unit = usize::from(torn_unit).max(2);
            content.chunks(unit).any(|unit| unit.iter().any(|byte| *byte != unit[0]))
        };
        let (mut some, mut inside) = (false, false);
        for seed in 0..200 {
            let world = world(seed, disk(Persistence::Journalled, torn_unit));
            run_to(&world, overwrite, 4, true);
            world.crash(NODE);
            world.restart(NODE);
            let content =
                files(&world).remove("f").expect("a file in a synced directory should survive the crash");
            some |= content.iter().any(|byte| *byte != content[0]);
            inside |= torn(&content);
        }
        assert!(some, "some crash should tear the write at a multiple of {torn_unit} bytes");
        assert_eq!(
            inside,
            torn_unit == 1,
            "writes should tear inside a sector if and only if torn_unit is 1 (it is {torn_unit})"
        );
        let states = frozen.crash_states(NODE);
        assert_eq!(states.count(), 1 << if torn_unit == 1 { 16 } else { whole_units });
        let spoiled = states.spoiled().count();
        assert_eq!(
            spoiled > 0,
            torn_unit == 1,
            "disk images with torn sectors should exist if and only if torn_unit is 1 (found {spoiled})"
        );
    }
}
