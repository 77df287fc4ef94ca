//! Disk faults, the crash behaviour of each file system, and hard disk scheduling.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

use contract::{Env, File, Fs, FsError, NodeId, OpenMode, Seed, Time};
use seedbed_sim::config::{Arm, Mechanics, Schedule};
use seedbed_sim::fault::{
    BitRot, DiskStall, Garbage, IoError, LatentSector, LostWrite, LyingFlush, MisdirectedWrite, NoSpace,
    ShortRead, SlowDisk, SyncError,
};
use seedbed_sim::{DiskConfig, Fault, Persistence, SimFile, SyncFailure, World, WorldConfig, disk_profile};

const NODE: NodeId = NodeId(1);

fn world_with(seed: u64, disk: DiskConfig) -> World<()> {
    World::new(&WorldConfig { seed: Seed(seed), nodes: 1, disk, ..WorldConfig::default() })
}

fn world(seed: u64) -> World<()> {
    world_with(seed, disk_profile("nvme").expect("the built-in profile should exist"))
}

fn start<T: 'static>(world: &World<()>, future: impl Future<Output = T> + 'static) -> Rc<RefCell<Option<T>>> {
    let cell = Rc::new(RefCell::new(None));
    let result = Rc::clone(&cell);
    world.env(NODE).spawn(async move {
        let value = future.await;
        *result.borrow_mut() = Some(value);
    });
    cell
}

fn run<T: 'static>(world: &World<()>, future: impl Future<Output = T> + 'static) -> T {
    let result = start(world, future);
    assert_eq!(world.next(Time::FAR), None);
    result.take().expect("the task should have finished")
}

/// A file of flushed bytes, whose name is durable too.
fn file_of(world: &World<()>, path: &'static str, bytes: Vec<u8>) -> SimFile {
    let fs = world.fs(NODE);
    run(world, async move {
        let file = fs.open(path, OpenMode::Create).await.expect("the root directory should exist");
        file.write_at(0, bytes).await.0.expect("file I/O should succeed without disk faults");
        file.sync_data().await.expect("file I/O should succeed without disk faults");
        fs.sync_dir("").await.expect("file I/O should succeed without disk faults");
        file
    })
}

fn write(world: &World<()>, file: &SimFile, offset: u64, bytes: Vec<u8>) -> Result<(), FsError> {
    let file = file.clone();
    run(world, async move { file.write_at(offset, bytes).await.0 })
}

fn sync(world: &World<()>, file: &SimFile) -> Result<(), FsError> {
    let file = file.clone();
    run(world, async move { file.sync_data().await })
}

fn read(world: &World<()>, path: &'static str, len: usize) -> Result<Vec<u8>, FsError> {
    let fs = world.fs(NODE);
    run(world, async move {
        let file = fs.open(path, OpenMode::Existing).await?;
        let (read, mut buf) = file.read_at(0, vec![0; len]).await;
        buf.truncate(read?);
        Ok(buf)
    })
}

fn cycle_power(world: &World<()>) {
    world.crash(NODE);
    world.restart(NODE);
}

#[test]
fn io_errors_are_transient_and_can_be_retried() {
    let world = world(1);
    let file = file_of(&world, "f", vec![1; 4096]);
    let fault = Fault::IoError(IoError { node: NODE, read_ppm: 0, write_ppm: 300_000 });
    let injected = world.inject(&fault);
    let failed = (0..100).filter(|_| write(&world, &file, 0, vec![2; 4096]).is_err()).count();
    assert!((10..50).contains(&failed), "about 30 of 100 writes should fail, but {failed} did");
    world.recover(injected);
    assert_eq!(write(&world, &file, 0, vec![3; 4096]), Ok(()));
    assert_eq!(sync(&world, &file), Ok(()));
    cycle_power(&world);
    let injected = world.inject(&Fault::IoError(IoError { node: NODE, read_ppm: 500_000, write_ppm: 0 }));
    let tries = (0..30).take_while(|_| read(&world, "f", 4096).is_err()).count();
    assert!(tries < 30);
    world.recover(injected);
    assert_eq!(read(&world, "f", 4096), Ok(vec![3; 4096]));
    assert_eq!(world.stats().disk_troubles, failed as u64 + tries as u64);
}

#[test]
fn bad_sectors_stay_unreadable_until_rewritten() {
    let world = world(1);
    file_of(&world, "f", vec![1; 40_960]);
    let _ = world.inject(&Fault::LatentSector(LatentSector { node: NODE, clusters: 3, sectors: 4 }));
    for _ in 0..5 {
        assert!(matches!(read(&world, "f", 40_960), Err(FsError::Io { action: "read", .. })));
    }
    cycle_power(&world);
    assert!(read(&world, "f", 40_960).is_err());
    let fs = world.fs(NODE);
    let again =
        run(
            &world,
            async move { fs.open("f", OpenMode::Existing).await.expect("the test file should exist") },
        );
    assert_eq!(write(&world, &again, 0, vec![2; 40_960]), Ok(()));
    assert_eq!(read(&world, "f", 40_960), Ok(vec![2; 40_960]));
}

#[test]
fn bit_rot_is_clustered_and_survives_a_crash() {
    let world = world(2);
    file_of(&world, "f", vec![1; 409_600]);
    let _ = world.inject(&Fault::BitRot(BitRot { node: NODE, clusters: 2, sectors: 8 }));
    let rotten = read(&world, "f", 409_600).expect("bit rot should cause no read error");
    let sectors: BTreeSet<usize> =
        rotten.iter().enumerate().filter(|(_, byte)| **byte != 1).map(|(at, _)| at / 512).collect();
    assert!((2..=16).contains(&sectors.len()), "2 to 16 sectors should be corrupt: {sectors:?}");
    let (first, last) = (
        sectors.first().expect("a sector should be corrupt"),
        sectors.last().expect("a sector should be corrupt"),
    );
    assert!(sectors.len() == 2 || last - first >= sectors.len() - 1);
    cycle_power(&world);
    assert_eq!(read(&world, "f", 409_600), Ok(rotten));
}

#[test]
fn lost_and_misdirected_writes_report_no_error() {
    for is_misdirected in [false, true] {
        let world = world(3);
        let file = file_of(&world, "f", vec![1; 4096]);
        file_of(&world, "other", vec![9; 65_536]);
        let injected = world.inject(&match is_misdirected {
            false => Fault::LostWrite(LostWrite { node: NODE, ppm: 1_000_000 }),
            true => Fault::MisdirectedWrite(MisdirectedWrite { node: NODE, ppm: 1_000_000 }),
        });
        for _ in 0..4 {
            assert_eq!(write(&world, &file, 0, vec![2; 1024]), Ok(()));
        }
        assert_eq!(
            read(&world, "f", 1024),
            Ok(vec![2; 1024]),
            "the page cache should still hold the lost write"
        );
        assert_eq!(sync(&world, &file), Ok(()));
        assert_eq!(
            read(&world, "f", 1024),
            Ok(vec![1; 1024]),
            "after the flush, a read should return the old content, because the disk lost the write"
        );
        world.recover(injected);
        let elsewhere = read(&world, "other", 65_536).expect("the fault should cause no read error");
        assert_eq!(elsewhere.contains(&2), is_misdirected);
        assert_eq!(write(&world, &file, 0, vec![3; 1024]), Ok(()));
        assert_eq!(sync(&world, &file), Ok(()));
        cycle_power(&world);
        assert_eq!(read(&world, "f", 1024), Ok(vec![3; 1024]));
    }
}

#[test]
fn flush_that_falsely_reports_success_makes_nothing_durable() {
    let survived = |lies: bool| {
        let survives = |seed| {
            let world = world(seed);
            let file = file_of(&world, "f", vec![1; 4096]);
            if lies {
                let _ = world.inject(&Fault::LyingFlush(LyingFlush { node: NODE }));
            }
            assert_eq!(write(&world, &file, 0, vec![2; 4096]), Ok(()));
            assert_eq!(sync(&world, &file), Ok(()));
            cycle_power(&world);
            read(&world, "f", 4096) == Ok(vec![2; 4096])
        };
        (0..40).filter(|seed| survives(*seed)).count()
    };
    assert_eq!(survived(false), 40);
    assert!(survived(true) < 20);
}

#[test]
fn full_disk_refuses_file_growth() {
    let world = world(1);
    let file = file_of(&world, "f", vec![1; 4096]);
    let injected = world.inject(&Fault::NoSpace(NoSpace { node: NODE, left_bytes: 5000 }));
    assert_eq!(write(&world, &file, 4096, vec![2; 4096]), Ok(()));
    let full = Err(FsError::NoSpace { path: "f".into() });
    assert_eq!(write(&world, &file, 8192, vec![2; 4096]), full);
    let allocating = file.clone();
    assert_eq!(run(&world, async move { allocating.allocate(100_000).await }), full);
    assert_eq!(write(&world, &file, 0, vec![3; 8192]), Ok(()), "overwriting should need no free space");
    world.recover(injected);
    assert_eq!(write(&world, &file, 8192, vec![2; 4096]), Ok(()));
}

#[test]
fn short_read_fault_returns_fewer_bytes() {
    let world = world(1);
    file_of(&world, "f", vec![1; 4096]);
    let injected = world.inject(&Fault::ShortRead(ShortRead { node: NODE, ppm: 500_000 }));
    let lengths: Vec<usize> = (0..100)
        .map(|_| read(&world, "f", 4096).expect("the fault should cause no read error").len())
        .collect();
    let short = lengths.iter().filter(|len| **len < 4096).count();
    assert!((30..70).contains(&short), "about 50 of 100 reads should be short, but {short} were");
    world.recover(injected);
    assert_eq!(read(&world, "f", 4096), Ok(vec![1; 4096]));
}

#[test]
fn stalled_requests_complete_after_the_stall() {
    for disk in ["ideal", "nvme", "hdd"] {
        let world = world_with(1, disk_profile(disk).expect("the built-in profile should exist"));
        let file = file_of(&world, "f", vec![1; 4096]);
        let injected = world.inject(&Fault::DiskStall(DiskStall { node: NODE }));
        let syncing = file.clone();
        let done = start(&world, async move {
            syncing.write_at(0, vec![2; 4096]).await.0?;
            syncing.sync_data().await
        });
        assert_eq!(world.next(world.now() + Duration::from_secs(60)), None);
        assert_eq!(done.take(), None);
        world.recover(injected);
        assert_eq!(world.next(Time::FAR), None);
        assert_eq!(done.take(), Some(Ok(())), "{disk}: the write should finish after the stall");
        cycle_power(&world);
        assert_eq!(read(&world, "f", 4096), Ok(vec![2; 4096]));
    }
}

#[test]
fn slow_disk_fault_multiplies_latency() {
    for disk in ["nvme", "hdd", "ebs-gp3"] {
        let took = |fault: bool| {
            let world = world_with(1, disk_profile(disk).expect("the built-in profile should exist"));
            let file = file_of(&world, "f", vec![1; 4096]);
            if fault {
                let _ = world.inject(&Fault::SlowDisk(SlowDisk { node: NODE, permille: 10_000 }));
            }
            let before = world.now();
            for _ in 0..50 {
                assert_eq!((write(&world, &file, 0, vec![2; 4096]), sync(&world, &file)), (Ok(()), Ok(())));
            }
            world.now().since(before).as_nanos() as f64
        };
        let slower = took(true) / took(false);
        assert!((3.0..15.0).contains(&slower), "{disk}: the slowdown should be 3 to 15, but is {slower}");
    }
}

/// Requests in flight slow down when the fault begins. When it ends, they and the queued requests return to normal
/// speed, and each completes once.
#[test]
fn slow_disk_fault_also_affects_requests_already_in_flight() {
    for disk in ["nvme", "hdd"] {
        let world = world_with(1, disk_profile(disk).expect("the built-in profile should exist"));
        let file = file_of(&world, "f", vec![1; 4096]);
        let writes = |number: u8| {
            let file = file.clone();
            start(&world, async move {
                file.write_at(0, vec![number; 4096]).await.0?;
                file.sync_data().await
            })
        };
        let slow = || world.inject(&Fault::SlowDisk(SlowDisk { node: NODE, permille: 1_000_000_000 }));
        let early = writes(2);
        let injected = slow();
        let late = writes(3);
        assert_eq!(world.next(world.now() + Duration::from_secs(60)), None);
        assert_eq!(
            (early.take(), late.take()),
            (None, None),
            "{disk}: no write should finish during the fault"
        );
        world.recover(injected);
        assert_eq!(world.next(world.now() + Duration::from_secs(1)), None);
        assert_eq!(
            (early.take(), late.take()),
            (Some(Ok(())), Some(Ok(()))),
            "{disk}: both writes should finish after the fault"
        );
        let requests = world.stats().disk_writes + world.stats().disk_flushes;
        assert_eq!(world.next(Time::FAR), None);
        assert_eq!(world.stats().disk_writes + world.stats().disk_flushes, requests);
    }
}

/// After a sync that failed the pages are clean: a second sync succeeds, and writes nothing.
#[test]
fn retrying_a_failed_sync_does_not_persist_data() {
    use SyncFailure::{Btrfs, Ext4Data, Ext4Ordered};
    for (manner, errors, cached) in
        [(Ext4Ordered, [true, false], 2), (Ext4Data, [false, true], 2), (Btrfs, [true, false], 1)]
    {
        let mut survivors = 0;
        for seed in 0..40 {
            let world = world(seed);
            let file = file_of(&world, "f", vec![1; 4096]);
            let fs = world.fs(NODE);
            let second = run(&world, async move {
                fs.open("f", OpenMode::Existing).await.expect("the test file should exist")
            });
            let fault = Fault::SyncError(SyncError { node: NODE, ppm: 1_000_000, manner });
            let injected = world.inject(&fault);
            assert_eq!(write(&world, &file, 0, vec![2; 4096]), Ok(()));
            let now = sync(&world, &file).is_err();
            world.recover(injected);
            assert_eq!(
                [now, sync(&world, &file).is_err()],
                errors,
                "{manner:?}: the failure should be reported by the expected one of the two syncs"
            );
            assert_eq!(sync(&world, &file), Ok(()), "a handle should report a sync failure only once");
            assert!(sync(&world, &second).is_err(), "every open handle should report the sync failure");
            assert_eq!(
                read(&world, "f", 4096),
                Ok(vec![cached; 4096]),
                "{manner:?}: wrong cached content after the failed sync"
            );
            cycle_power(&world);
            survivors += usize::from(read(&world, "f", 4096) == Ok(vec![2; 4096]));
        }
        assert!(
            survivors < 20,
            "{manner:?}: the failed write should survive fewer than 20 of 40 crashes, but survived {survivors}"
        );
    }
}

#[test]
fn reopened_file_reports_an_earlier_sync_failure_once() {
    let world = world(1);
    let file = file_of(&world, "f", vec![1; 4096]);
    let manner = SyncFailure::Ext4Data;
    let injected = world.inject(&Fault::SyncError(SyncError { node: NODE, ppm: 1_000_000, manner }));
    assert_eq!(write(&world, &file, 0, vec![2; 4096]), Ok(()));
    assert_eq!(sync(&world, &file), Ok(()));
    world.recover(injected);
    drop(file);
    let fs = world.fs(NODE);
    let failed = run(&world, async move {
        let mut failed = Vec::new();
        for _ in 0..2 {
            let file = fs.open("f", OpenMode::Existing).await.expect("the test file should exist");
            failed.push(file.sync_data().await.is_err());
        }
        failed
    });
    assert_eq!(failed, [true, false]);
}

/// The contents of a file after a power loss, over seeds.
fn outcomes(persistence: Persistence, garbage: bool, play: impl Fn(&World<()>)) -> BTreeSet<Option<Vec<u8>>> {
    let outcome = |seed| {
        let nvme = disk_profile("nvme").expect("the built-in profile should exist");
        let world = world_with(seed, DiskConfig { persistence, ..nvme });
        if garbage {
            let _ = world.inject(&Fault::Garbage(Garbage { node: NODE, ppm: 500_000 }));
        }
        play(&world);
        cycle_power(&world);
        read(&world, "f", 1 << 16).ok()
    };
    (0..100).map(outcome).collect()
}

#[test]
fn garbage_fault_makes_a_crash_leave_bytes_that_were_never_written() {
    let overwrite = |world: &World<()>| {
        let file = file_of(world, "f", vec![1; 512]);
        assert_eq!(write(world, &file, 0, vec![2; 512]), Ok(()));
    };
    let garbage = |found: &BTreeSet<Option<Vec<u8>>>| {
        let strange = |content: &&Option<Vec<u8>>| {
            content.as_ref().is_some_and(|content| content.iter().any(|byte| ![1, 2].contains(byte)))
        };
        found.iter().filter(strange).count()
    };
    assert_eq!(garbage(&outcomes(Persistence::Journalled, false, overwrite)), 0);
    assert!(garbage(&outcomes(Persistence::Journalled, true, overwrite)) > 5);
}

/// An append without a sync: may its size survive without its data?
#[test]
fn unsynced_append_outcome_depends_on_the_file_system() {
    let append = |world: &World<()>| {
        let file = file_of(world, "f", vec![1; 512]);
        assert_eq!(write(world, &file, 512, vec![2; 512]), Ok(()));
    };
    for persistence in [Persistence::Ext4Ordered, Persistence::Xfs, Persistence::Btrfs] {
        let whole = [vec![1; 512], [vec![1; 512], vec![2; 512]].concat()].map(Some);
        assert_eq!(
            outcomes(persistence, false, append),
            BTreeSet::from(whole),
            "{persistence:?}: an append should survive whole or not at all"
        );
    }
    let tail = |content: &Option<Vec<u8>>, wanted: fn(&u8) -> bool| {
        content.as_ref().is_some_and(|content| content.len() == 1024 && content[512..].iter().all(wanted))
    };
    let zeros = |found: &BTreeSet<Option<Vec<u8>>>| found.iter().any(|found| tail(found, |byte| *byte == 0));
    let strange = |found: &BTreeSet<Option<Vec<u8>>>| {
        found.iter().flatten().any(|found| found.iter().any(|byte| ![0, 1, 2].contains(byte)))
    };
    let (journalled, weak) =
        (outcomes(Persistence::Journalled, false, append), outcomes(Persistence::PosixWeak, false, append));
    assert!(zeros(&journalled) && !strange(&journalled));
    assert!(zeros(&weak) && strange(&weak));
}

/// Replaces a file without syncing the new one: is the old or the new content there?
#[test]
fn unsynced_rename_outcome_depends_on_the_file_system() {
    let replace = |world: &World<()>| {
        file_of(world, "f", vec![1; 512]);
        let fs = world.fs(NODE);
        run(world, async move {
            let file = fs.open("new", OpenMode::Create).await.expect("the root directory should exist");
            file.write_at(0, vec![2; 512]).await.0.expect("file I/O should succeed without disk faults");
            fs.rename("new", "f").await.expect("renaming over an existing file should succeed");
        });
    };
    let (old, new) = (Some(vec![1; 512]), Some(vec![2; 512]));
    for persistence in [Persistence::Ext4Ordered, Persistence::Btrfs] {
        assert_eq!(outcomes(persistence, false, replace), BTreeSet::from([old.clone(), new.clone()]));
    }
    let xfs = outcomes(Persistence::Xfs, false, replace);
    assert_eq!(
        xfs,
        BTreeSet::from([Some(Vec::new()), old, new]),
        "on XFS a crash should leave the old content, the new content or an empty file"
    );
    let weak = outcomes(Persistence::PosixWeak, false, replace);
    assert!(
        weak.is_superset(&xfs),
        "the posix-weak model should allow every crash outcome that XFS allows: {weak:?}"
    );
}

#[test]
fn btrfs_never_tears_a_page() {
    let overwrite = |world: &World<()>| {
        let file = file_of(world, "f", vec![1; 8192]);
        assert_eq!(write(world, &file, 0, vec![2; 8192]), Ok(()));
    };
    let is_torn = |content: &Option<Vec<u8>>| {
        let pages = content.iter().flat_map(|content| content.chunks(4096));
        pages.into_iter().any(|page| page.iter().any(|byte| *byte != page[0]))
    };
    assert!(!outcomes(Persistence::Btrfs, false, overwrite).iter().any(is_torn));
    assert!(outcomes(Persistence::Ext4Ordered, false, overwrite).iter().any(is_torn));
}

/// The disk gets 64 writes at once.
#[test]
fn elevator_scheduling_is_faster_than_fifo() {
    let took = |schedule| {
        let hdd = disk_profile("hdd").expect("the built-in profile should exist");
        let Mechanics::Arm(arm) = hdd.mechanics else {
            unreachable!("the hdd profile should use `Mechanics::Arm`")
        };
        let mechanics = Mechanics::Arm(Arm { cache_bytes: 0, schedule, ..arm });
        let world = world_with(1, DiskConfig { mechanics, ..hdd });
        let before = world.now();
        for task in 0..64 {
            let fs = world.fs(NODE);
            world.env(NODE).spawn(async move {
                let file = fs
                    .open(&format!("f{task}"), OpenMode::Create)
                    .await
                    .expect("the root directory should exist");
                file.write_at(0, vec![1; 4096]).await.0.expect("file I/O should succeed without disk faults");
            });
        }
        assert_eq!(world.next(Time::FAR), None);
        world.now().since(before)
    };
    let (fifo, elevator) = (took(Schedule::Fifo), took(Schedule::Elevator));
    assert!(
        elevator * 3 < fifo * 2,
        "elevator scheduling ({elevator:?}) should take under two thirds of the time of FIFO ({fifo:?})"
    );
}

/// A disk fault that is over leaves times and contents as if it had never been.
#[test]
fn disk_fault_has_no_effect_after_it_ends() {
    let (node, ppm) = (NODE, 1_000_000);
    let run_all = |fault: Option<Fault>| {
        let world = world(7);
        if let Some(fault) = fault {
            let injected = world.inject(&fault);
            assert_eq!(world.next(Time(1_000_000)), None);
            world.recover(injected);
        }
        assert_eq!(world.next(Time(2_000_000)), None);
        let file = file_of(&world, "f", vec![1; 40_960]);
        let mut times = Vec::new();
        for i in 0..50 {
            assert_eq!(write(&world, &file, i * 512, vec![i as u8; 4096]), Ok(()));
            times.push(world.now());
            if i % 3 == 0 {
                assert_eq!(sync(&world, &file), Ok(()));
            }
        }
        cycle_power(&world);
        (times, read(&world, "f", 1 << 16), world.now())
    };
    let plain = run_all(None);
    let manner = SyncFailure::Btrfs;
    for fault in [
        Fault::IoError(IoError { node, read_ppm: ppm, write_ppm: ppm }),
        Fault::SyncError(SyncError { node, ppm, manner }),
        Fault::LatentSector(LatentSector { node, clusters: 1, sectors: 1 }),
        Fault::BitRot(BitRot { node, clusters: 1, sectors: 1 }),
        Fault::LostWrite(LostWrite { node, ppm }),
        Fault::MisdirectedWrite(MisdirectedWrite { node, ppm }),
        Fault::Garbage(Garbage { node, ppm }),
        Fault::LyingFlush(LyingFlush { node }),
        Fault::NoSpace(NoSpace { node, left_bytes: 0 }),
        Fault::ShortRead(ShortRead { node, ppm }),
        Fault::DiskStall(DiskStall { node }),
        Fault::SlowDisk(SlowDisk { node, permille: 5000 }),
    ] {
        assert!(run_all(Some(fault.clone())) == plain, "the ended fault `{fault}` changed the run");
    }
}
