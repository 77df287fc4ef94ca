//! The data that a power loss may and may not destroy.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

use contract::{Env, File, Fs, NodeId, OpenMode, Seed, Time};
use seedbed_sim::config::WorldSettings;
use seedbed_sim::fault::DiskStall;
use seedbed_sim::{
    CrashReport, DiskConfig, Event, Fault, Latency, World, WorldConfig, disk_profile, net_profile,
};

pub(crate) const NODE: NodeId = NodeId(1);

fn world_with(seed: u64, disk: DiskConfig) -> World<()> {
    let net = net_profile("ideal").expect("the built-in profile should exist");
    let config = WorldConfig { seed: Seed(seed), nodes: 1, net, disk, ..WorldConfig::default() };
    World::new(&config)
}

pub(crate) fn world(seed: u64, disk: &str) -> World<()> {
    world_with(seed, disk_profile(disk).expect("the built-in profile should exist"))
}

/// Starts a future on the node. The cell receives its result.
fn start<T: 'static>(world: &World<()>, future: impl Future<Output = T> + 'static) -> Rc<RefCell<Option<T>>> {
    let cell = Rc::new(RefCell::new(None));
    let result = Rc::clone(&cell);
    world.env(NODE).spawn(async move {
        let value = future.await;
        *result.borrow_mut() = Some(value);
    });
    cell
}

/// Runs a future on the node to its end.
pub(crate) fn run<T: 'static>(world: &World<()>, future: impl Future<Output = T> + 'static) -> T {
    let result = start(world, future);
    assert_eq!(world.next(Time::FAR), None);
    result.take().expect("the task should have finished")
}

pub(crate) fn cycle_power(world: &World<()>) -> CrashReport {
    let report = world.crash(NODE);
    world.restart(NODE);
    report
}

/// All of a file, or `None` if it is gone.
pub(crate) fn content(world: &World<()>, path: &'static str) -> Option<Vec<u8>> {
    let fs = world.fs(NODE);
    run(world, async move {
        let file = fs.open(path, OpenMode::Existing).await.ok()?;
        let len = file.len().await.expect("file I/O should succeed without disk faults") as usize;
        let (read, buf) = file.read_at(0, vec![0; len]).await;
        assert_eq!(read, Ok(len));
        Some(buf)
    })
}

#[test]
fn flush_covers_only_writes_completed_before_it() {
    let (mut lost, mut survived) = (0, 0);
    for seed in 0..100 {
        let write = Latency::Constant(Duration::from_micros(20));
        let flush = Latency::Constant(Duration::from_millis(1));
        let nvme = disk_profile("nvme").expect("the built-in profile should exist");
        let world = world_with(seed, DiskConfig { write, flush, flush_metadata: flush, ..nvme });
        let fs = world.fs(NODE);
        let file = run(&world, async move {
            let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
            file.allocate(8192).await.expect("file I/O should succeed without disk faults");
            file.write_at(0, vec![1; 4096]).await.0.expect("file I/O should succeed without disk faults");
            fs.sync_dir("").await.expect("the root directory should exist");
            file
        });
        // Two writes complete while a flush is running. The write through `early` begins before the flush. The write
        // through `late` begins during the flush and overwrites the page being flushed.
        let (early, syncing, late) = (file.clone(), file.clone(), file);
        let env = world.env(NODE);
        start(&world, async move { early.write_at(4096, vec![2; 4096]).await });
        world.run_tasks();
        let synced = start(&world, async move { syncing.sync_data().await });
        world.run_tasks();
        start(&world, async move {
            env.sleep(Duration::from_micros(100)).await;
            late.write_at(512, vec![3; 512]).await
        });
        assert_eq!(world.next(Time::FAR), None);
        assert_eq!(synced.take(), Some(Ok(())));
        let report = cycle_power(&world);
        assert_eq!(report.sectors_kept + report.sectors_dropped + report.sectors_torn, 9);
        let found = content(&world, "f").expect("a file in a synced directory should survive the crash");
        assert_eq!(found.len(), 8192);
        assert!(
            found[..512].iter().chain(&found[1024..4096]).all(|byte| *byte == 1),
            "flushed bytes should survive"
        );
        assert!(
            found[512..1024].iter().all(|byte| [1, 3].contains(byte)),
            "a rewritten sector should hold its flushed or its new bytes"
        );
        assert!(
            found[4096..].iter().all(|byte| [0, 2].contains(byte)),
            "a write in flight should leave zeros or its own bytes"
        );
        lost += u32::from(found[4096..].contains(&0) && found[512..1024].contains(&1));
        survived += u32::from(found[4096..].contains(&2) && found[512..1024].contains(&3));
    }
    assert!(
        lost > 20 && survived > 20,
        "both outcomes should be common: {lost} seeds lost unflushed data, {survived} kept some"
    );
}

#[test]
fn write_in_flight_may_survive_partially() {
    let (mut nothing, mut all, mut parts) = (0, 0, 0);
    for seed in 0..100 {
        let world = world(seed, "hdd");
        let fs = world.fs(NODE);
        let file = run(&world, async move {
            let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
            file.allocate(4096).await.expect("file I/O should succeed without disk faults");
            file.sync_data().await.expect("file I/O should succeed without disk faults");
            fs.sync_dir("").await.expect("the root directory should exist");
            file
        });
        let write = start(&world, async move { file.write_at(0, vec![1; 4096]).await });
        let half_way = world.now() + Duration::from_micros(50);
        assert_eq!(world.next(half_way), None);
        assert_eq!(write.take(), None);
        cycle_power(&world);
        let found = content(&world, "f").expect("a file in a synced directory should survive the crash");
        *match found.iter().filter(|byte| **byte == 1).count() {
            0 => &mut nothing,
            4096 => &mut all,
            _ => &mut parts,
        } += 1;
    }
    assert!(
        nothing > 0 && all > 0 && parts > 50,
        "all outcomes should occur: {nothing} writes lost, {all} whole, {parts} partial"
    );
}

/// A crash keeps a prefix of the name changes since the last sync. So it can leave each past state, and no other.
#[test]
fn crash_keeps_a_prefix_of_the_unsynced_directory_changes() {
    let states = |synced: bool| -> BTreeSet<Vec<String>> {
        let state = |seed| {
            let world = world(seed, "ideal");
            let fs = world.fs(NODE);
            run(&world, async move {
                fs.create_dir("dir").await.expect("the root directory should exist");
                fs.sync_dir("").await.expect("the root directory should exist");
                fs.open("dir/a", OpenMode::Create).await.expect("`dir` should exist");
                fs.rename("dir/a", "dir/b").await.expect("`dir/a` should exist");
                fs.open("dir/c", OpenMode::Create).await.expect("`dir` should exist");
                fs.remove("dir/b").await.expect("`dir/b` should exist");
                if synced {
                    fs.sync_dir("dir").await.expect("`dir` should exist");
                }
            });
            cycle_power(&world);
            let fs = world.fs(NODE);
            run(&world, async move {
                fs.list("dir").await.expect("the synced directory should survive the crash")
            })
        };
        (0..64).map(state).collect()
    };
    let set = |names: &[&str]| -> Vec<String> { names.iter().map(|name| (*name).to_owned()).collect() };
    assert_eq!(
        states(false),
        BTreeSet::from([set(&[]), set(&["a"]), set(&["b"]), set(&["b", "c"]), set(&["c"])])
    );
    assert_eq!(states(true), BTreeSet::from([set(&["c"])]));
}

/// A sync of one directory promises nothing about later changes in another, but all before its own.
#[test]
fn syncing_a_directory_also_persists_earlier_changes_to_other_directories() {
    let found = |synced: &'static str| -> BTreeSet<(bool, bool)> {
        let after_crash = |seed| {
            let world = world(seed, "nvme");
            let fs = world.fs(NODE);
            run(&world, async move {
                fs.create_dir("first").await.expect("the root directory should exist");
                fs.create_dir("second").await.expect("the root directory should exist");
                fs.sync_dir("").await.expect("the root directory should exist");
                fs.open("first/a", OpenMode::Create).await.expect("the directory `first` should exist");
                fs.open("second/b", OpenMode::Create).await.expect("the directory `second` should exist");
                fs.sync_dir(synced).await.expect("syncing an existing directory should succeed");
            });
            cycle_power(&world);
            (content(&world, "first/a").is_some(), content(&world, "second/b").is_some())
        };
        (0..32).map(after_crash).collect()
    };
    assert_eq!(found("first"), BTreeSet::from([(true, false), (true, true)]));
    assert_eq!(found("second"), BTreeSet::from([(true, true)]));
    assert_eq!(found(""), BTreeSet::from([(false, false), (true, false), (true, true)]));
}

#[test]
fn rename_undone_by_a_crash_restores_source_and_target() {
    let found: BTreeSet<_> = (0..32)
        .map(|seed| {
            let world = world(seed, "nvme");
            let fs = world.fs(NODE);
            run(&world, async move {
                for (path, byte) in [("old", 1), ("new", 2)] {
                    let file =
                        fs.open(path, OpenMode::Create).await.expect("the root directory should exist");
                    file.write_at(0, vec![byte; 3])
                        .await
                        .0
                        .expect("file I/O should succeed without disk faults");
                    file.sync_data().await.expect("file I/O should succeed without disk faults");
                }
                fs.sync_dir("/").await.expect("the root directory should exist");
                fs.rename("new", "old").await.expect("renaming over an existing file should succeed");
            });
            cycle_power(&world);
            (content(&world, "old"), content(&world, "new"))
        })
        .collect();
    let (one, two) = (Some(vec![1; 3]), Some(vec![2; 3]));
    assert_eq!(found, BTreeSet::from([(one, two.clone()), (two, None)]));
}

#[test]
fn operations_on_missing_paths_fail() {
    let world = world(1, "ideal");
    let fs = world.fs(NODE);
    run(&world, async move {
        assert!(fs.open("no", OpenMode::Existing).await.is_err());
        assert!(fs.open("no/file", OpenMode::Create).await.is_err());
        assert!(fs.list("no").await.is_err() && fs.sync_dir("no").await.is_err());
        assert!(fs.remove("no").await.is_err() && fs.rename("no", "yes").await.is_err());
        assert_eq!(fs.remove_dir("no").await, Ok(()));
        fs.create_dir("a/b/c").await.expect("creating nested directories should succeed");
        fs.open("a/b/file", OpenMode::Create).await.expect("the directory `a/b` should exist");
        assert_eq!(fs.list("a/b").await, Ok(vec!["c".to_owned(), "file".to_owned()]));
        assert_eq!(fs.list("").await, Ok(vec!["a".to_owned()]));
        fs.remove_dir("a").await.expect("file I/O should succeed without disk faults");
        assert_eq!(fs.exists("a").await, Ok(false));
        assert_eq!(fs.list("").await, Ok(Vec::new()));
    });
}

/// Reads are free, except for the first read of each page after a power loss.
#[test]
fn power_loss_empties_the_page_cache() {
    let world = world(1, "nvme");
    let fs = world.fs(NODE);
    run(&world, async move {
        let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
        file.write_at(0, vec![1; 8192]).await.0.expect("file I/O should succeed without disk faults");
        file.sync_data().await.expect("file I/O should succeed without disk faults");
        fs.sync_dir("").await.expect("the root directory should exist");
    });
    content(&world, "f");
    assert_eq!(world.stats().disk_reads, 0);
    cycle_power(&world);
    for takes_time in [true, false] {
        let before = world.now();
        content(&world, "f");
        assert_eq!(world.now() > before, takes_time);
    }
    assert_eq!(world.stats().disk_reads, 1);
    assert_eq!(world.stats().disk_bytes_read, 8192);
}

#[test]
fn direct_reads_bypass_the_page_cache() {
    let world = world(1, "nvme");
    let fs = world.fs(NODE);
    run(&world, async move {
        let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
        file.write_at(0, vec![1; 4096]).await.0.expect("file I/O should succeed without disk faults");
    });
    content(&world, "f");
    assert_eq!(world.stats().disk_reads, 0);
    world.read_directly(NODE);
    for reads in 1..3 {
        content(&world, "f");
        assert_eq!(world.stats().disk_reads, reads);
    }
}

#[test]
fn flush_takes_longer_when_the_file_size_has_changed() {
    let at = |micros| Latency::Constant(Duration::from_micros(micros));
    let (read, write, flush, flush_metadata) = (at(1), at(10), at(100), at(1000));
    let disk = DiskConfig {
        read,
        write,
        flush,
        flush_metadata,
        transfer_ps_per_byte: 1000,
        parallel: 4,
        ..disk_profile("ideal").expect("the built-in profile should exist")
    };
    let world = world_with(1, disk);
    let (env, fs) = (world.env(NODE), world.fs(NODE));
    let took = run(&world, async move {
        let file = fs.open("f", OpenMode::Create).await.expect("the root directory should exist");
        let mut took = Vec::new();
        for offset in [0, 0, 1000] {
            let start = env.now();
            file.write_at(offset, vec![1; 1000])
                .await
                .0
                .expect("file I/O should succeed without disk faults");
            took.push(env.now().since(start).as_micros());
            let start = env.now();
            file.sync_data().await.expect("file I/O should succeed without disk faults");
            took.push(env.now().since(start).as_micros());
        }
        took
    });
    assert_eq!(took, [11, 1000, 11, 100, 11, 1000]);
}

/// Enumerates every point at which a small store could crash.
#[test]
fn disk_breakpoint_pauses_before_the_chosen_operation() {
    let commit = |fs: seedbed_sim::SimFs| async move {
        let file = fs.open("tmp", OpenMode::Create).await.expect("the root directory should exist");
        file.write_at(0, vec![1; 100]).await.0.expect("file I/O should succeed without disk faults");
        file.sync_data().await.expect("file I/O should succeed without disk faults");
        fs.rename("tmp", "done").await.expect("the file `tmp` should exist");
        fs.sync_dir("").await.expect("the root directory should exist");
    };
    for disk in ["ideal", "nvme"] {
        for n in 1..=4 {
            let world = world(n, disk);
            world.break_at_disk_op(NODE, n);
            let done = start(&world, commit(world.fs(NODE)));
            assert_eq!(world.next(Time::FAR), Some(Event::DiskOp { node: NODE, n }));
            assert_eq!(world.disk_ops(NODE), n - 1);
            let copy = done.take();
            assert_eq!(copy, None);
            if n % 2 == 0 {
                assert_eq!(
                    world.next(Time::FAR),
                    None,
                    "the disk operation should resume after the break point"
                );
                assert_eq!((done.take(), world.disk_ops(NODE)), (Some(()), 4));
                cycle_power(&world);
                assert_eq!(content(&world, "done"), Some(vec![1; 100]));
            } else {
                cycle_power(&world);
                assert_eq!(world.next(Time::FAR), None);
                assert_eq!(
                    (done.take(), world.disk_ops(NODE)),
                    (None, n - 1),
                    "a crash at the break point should cancel the operation"
                );
                assert_eq!(content(&world, "done"), None);
            }
        }
    }
}

#[test]
fn sync_of_a_file_covers_its_name_only_with_the_setting() {
    let survivors = |covers| {
        let mut settings = WorldSettings::default();
        settings.sync_covers_name = covers;
        let survives = |seed| {
            let config = WorldConfig { seed: Seed(seed), nodes: 1, ..WorldConfig::default() };
            let world = World::with_settings(&config, &settings);
            let fs = world.fs(NODE);
            run(&world, async move {
                let file = fs.open("synced", OpenMode::Create).await.expect("the file should be created");
                fs.open("later", OpenMode::Create).await.expect("the file should be created");
                file.sync_data().await.expect("the sync should succeed");
            });
            cycle_power(&world);
            ["synced", "later"].map(|name| content(&world, name).is_some())
        };
        BTreeSet::from_iter((0..40).map(survives))
    };
    assert_eq!(survivors(false), [[false, false], [true, false], [true, true]].into());
    assert_eq!(survivors(true), [[true, false], [true, true]].into());
}

#[test]
fn stalled_write_of_a_killed_process_never_lands_after_the_restart_on_linux() {
    let after_restart = |linux| {
        let mut settings = WorldSettings::default();
        settings.linux = linux;
        let world = World::with_settings(&WorldConfig { nodes: 1, ..WorldConfig::default() }, &settings);
        let (fs, stall) = (world.fs(NODE), world.inject(&Fault::DiskStall(DiskStall { node: NODE })));
        start(&world, async move {
            let file = fs.open("log", OpenMode::Create).await.expect("the file should be created");
            file.write_at(0, b"late".to_vec()).await
        });
        assert_eq!(world.next(world.now() + Duration::from_secs(1)), None);
        world.kill(NODE);
        world.restart(NODE);
        world.recover(stall);
        assert_eq!(world.next(Time::FAR), None);
        content(&world, "log").expect("the file should exist")
    };
    assert_eq!(after_restart(false), b"late");
    assert_eq!(after_restart(true), b"");
}
