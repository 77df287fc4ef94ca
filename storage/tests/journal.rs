//! The journal: groups, segments, damage, failure.

use std::rc::Rc;
use std::time::Duration;

use contract::{Bug, Env, File, Fs, FsError, OpenMode};
use futures::future::join_all;
use sim::{DiskConfig, Latency, disk_profile};
use storage::{Journal, JournalEntry, JournalError, JournalOptions, SegmentId};

use crate::engines::with;
use crate::faulty::disk;
use crate::harness::{NODE, TempFolder, block_on, run, world, world_with};

fn small() -> JournalOptions {
    JournalOptions { segment_bytes: 256, ..JournalOptions::default() }
}

fn payload(i: u32) -> Vec<u8> {
    format!("record {i}").into_bytes()
}

async fn append_each<F: Fs>(journal: &Journal<F>, numbers: std::ops::Range<u32>) {
    for i in numbers {
        journal.append(i % 3, vec![payload(i)]).await.expect("the append should succeed");
    }
}

fn numbers(entries: &[JournalEntry]) -> Vec<u32> {
    let number = |entry: &JournalEntry| {
        let text = std::str::from_utf8(&entry.payload).expect("the bytes should be UTF-8");
        let number: u32 = text
            .strip_prefix("record ")
            .expect("the payload should start with `record `")
            .parse()
            .expect("the payload should end with a number");
        assert_eq!(entry.stream, number % 3);
        number
    };
    entries.iter().map(number).collect()
}

/// On a file system that is always ready a group can only form because its leader yields.
#[test]
fn concurrent_appends_share_flushes_on_the_real_file_system() {
    let folder = TempFolder::new();
    let (stats, order) = block_on(async {
        let (journal, _) = Journal::open(folder.fs(), "journal", JournalOptions::default())
            .await
            .expect("the journal should open");
        let writer = |i: u32| {
            let journal = journal.clone();
            async move {
                for round in 0..10 {
                    journal
                        .append(0, vec![payload(round * 64 + i)])
                        .await
                        .expect("the append should succeed");
                }
            }
        };
        join_all((0..64).map(writer)).await;
        let stats = journal.stats();
        drop(journal);
        let (_, recovery) = Journal::open(folder.fs(), "journal", JournalOptions::default())
            .await
            .expect("the journal should open");
        (stats, recovery.entries.len())
    });
    assert_eq!((stats.appends, order), (640, 640));
    assert_eq!(stats.largest_group, 64);
    assert!(
        stats.flushes <= 20,
        "640 appends by 64 writers should share at most 20 flushes, took {}",
        stats.flushes
    );
}

/// N closed-loop writers commit between N/(2f) and N/f times a second.
#[test]
fn each_writer_commits_at_least_once_per_two_flushes() {
    let flush = Duration::from_micros(1643);
    let nvme = DiskConfig {
        flush: Latency::Constant(flush),
        write: Latency::Constant(Duration::from_micros(20)),
        ..disk_profile("ideal").expect("the disk profile should exist")
    };
    let world = world_with(1, nvme);
    let (fs, env) = (disk(&world), world.env(NODE));
    let elapsed = run(&world, async move {
        let (journal, _) =
            Journal::open(fs, "journal", JournalOptions::default()).await.expect("the journal should open");
        let start = Env::<()>::now(&env);
        let writer = |_| {
            let journal = journal.clone();
            async move { append_each(&journal, 0..100).await }
        };
        join_all((0..64).map(writer)).await;
        Env::<()>::now(&env) - start
    });
    let rate = 6400.0 / elapsed.as_secs_f64();
    let most = 64.0 / flush.as_secs_f64();
    assert!(
        rate >= most / 2.0 && rate <= most,
        "got {rate:.0} commits/s, expected {:.0} to {most:.0}",
        most / 2.0
    );
}

/// Records are ordered by call, even if their futures are polled in reverse.
#[test]
fn records_are_stored_in_call_order() {
    let folder = TempFolder::new();
    block_on(async {
        let (journal, _) =
            Journal::open(folder.fs(), "journal", small()).await.expect("the journal should open");
        let mut calls: Vec<_> = (0..20).map(|i| journal.append(i % 3, vec![payload(i)])).collect();
        calls.reverse();
        for outcome in join_all(calls).await {
            outcome.expect("the append should succeed");
        }
        drop(journal);
        let (_, recovery) =
            Journal::open(folder.fs(), "journal", small()).await.expect("the journal should open");
        assert_eq!(numbers(&recovery.entries), (0..20).collect::<Vec<_>>());
    });
}

#[test]
fn purge_removes_whole_segments_oldest_first() {
    let world = world(1, "nvme");
    let fs = disk(&world);
    run(&world, async move {
        let (journal, _) =
            Journal::open(fs.clone(), "journal", small()).await.expect("the journal should open");
        append_each(&journal, 0..60).await;
        let active = journal.active_segment();
        assert!(
            active > SegmentId(5),
            "the appends should fill several segments, but the active one is {active}"
        );
        journal.purge(SegmentId(4)).await.expect("the purge should succeed");
        drop(journal);
        let (_, recovery) =
            Journal::open(fs.clone(), "journal", small()).await.expect("the journal should open");
        let kept = numbers(&recovery.entries);
        assert_eq!(recovery.entries[0].segment, SegmentId(4));
        assert_eq!(kept, (kept[0]..60).collect::<Vec<_>>());
    });
    // A purge never removes the active segment, even with the highest bound.
    let (fs, fs_again) = (disk(&world), disk(&world));
    run(&world, async move {
        let (journal, _) = Journal::open(fs, "journal", small()).await.expect("the journal should open");
        append_each(&journal, 60..61).await;
        journal.purge(SegmentId(u64::MAX)).await.expect("the purge should succeed");
        append_each(&journal, 61..62).await;
    });
    world.crash(NODE);
    world.restart(NODE);
    drop(fs_again);
    let fs = disk(&world);
    run(&world, async move {
        let (_, recovery) = Journal::open(fs, "journal", small()).await.expect("the journal should open");
        assert_eq!(numbers(&recovery.entries), [60, 61]);
    });
}

#[test]
fn append_larger_than_the_segment_size_gets_a_larger_segment() {
    let folder = TempFolder::new();
    block_on(async {
        let (journal, _) =
            Journal::open(folder.fs(), "journal", small()).await.expect("the journal should open");
        append_each(&journal, 0..1).await;
        journal.append(7, vec![vec![7; 1000], Vec::new()]).await.expect("the append should succeed");
        append_each(&journal, 1..2).await;
        drop(journal);
        let (_, recovery) =
            Journal::open(folder.fs(), "journal", small()).await.expect("the journal should open");
        let lengths: Vec<_> = recovery.entries.iter().map(|entry| entry.payload.len()).collect();
        assert_eq!(lengths, [8, 1000, 0, 8]);
    });
}

/// For any damaged byte, the journal reports corruption or recovers a prefix. Damage to data that a later record or
/// segment confirms is never taken for a torn tail.
#[test]
fn damaged_byte_is_reported_or_truncates_the_tail() {
    damage_every_byte(small());
}

#[test]
#[should_panic(expected = "more than the last record is gone")]
fn planted_bug_that_drops_records_after_a_damaged_one_is_caught() {
    damage_every_byte(JournalOptions { bugs: with(Bug::CorruptInteriorCut), ..small() });
}

fn damage_every_byte(options: JournalOptions) {
    const RECORDS: u32 = 20;
    let world = world(1, "ideal");
    let fs = disk(&world);
    run(&world, async move {
        let (journal, _) =
            Journal::open(fs.clone(), "journal", options).await.expect("the journal should open");
        append_each(&journal, 0..RECORDS).await;
        let last = journal.active_segment();
        drop(journal);
        let names = fs.list("journal").await.expect("listing the folder should succeed");
        assert_eq!(names.len() as u64, last.0);
        let mut torn = 0;
        for (index, name) in names.iter().enumerate() {
            let path = format!("journal/{name}");
            let file = fs.open(&path, OpenMode::Existing).await.expect("the file should exist");
            let len = file.len().await.expect("the file's length should be readable") as usize;
            let bytes = file.read_at(0, vec![0; len]).await.1;
            let used = len - bytes.iter().rev().take_while(|byte| **byte == 0).count();
            for (at, byte) in bytes[..used].iter().enumerate() {
                file.write_at(at as u64, vec![byte ^ 0x10]).await.0.expect("the write should succeed");
                let opened = Journal::open(fs.clone(), "journal", options).await;
                match opened {
                    Err(JournalError::Corrupt { file, offset, .. }) => {
                        assert_eq!(*file, *path);
                        assert!(
                            offset <= at as u64,
                            "{path}: damage at byte {at} was reported at the later offset {offset}"
                        );
                    }
                    Err(other) => panic!("{path}: byte {at}: {other}"),
                    Ok((_, recovery)) => {
                        assert_eq!(
                            index + 1,
                            names.len(),
                            "{path}: damage at byte {at} of a sealed segment was not reported"
                        );
                        let tail = recovery.torn.expect("the damage should be reported as a torn tail");
                        assert!(tail.offset <= at as u64);
                        let left = numbers(&recovery.entries);
                        assert!(left.into_iter().eq(0..RECORDS - 1), "more than the last record is gone");
                        torn += 1;
                        // Remove the segment that this open created, so that the next case starts from the same files.
                        fs.remove(&format!("journal/{:010}.journal", last.0 + 1))
                            .await
                            .expect("the removal should succeed");
                    }
                }
                file.write_at(at as u64, vec![*byte]).await.0.expect("the write should succeed");
            }
        }
        assert!(torn > 0, "damage to the journal's last record should be treated as a torn tail");
        fs.remove(&format!("journal/{}", names[1])).await.expect("the removal should succeed");
        let opened = Journal::open(fs.clone(), "journal", options).await.map(|_| ());
        assert!(
            matches!(opened, Err(JournalError::Corrupt { .. })),
            "a missing segment should be corruption, got {opened:?}"
        );
    });
}

#[test]
fn journal_rejects_appends_after_a_failed_flush() {
    let folder = TempFolder::new();
    let fs = folder.fs();
    let faults = Rc::clone(&fs.faults);
    block_on(async {
        let (journal, _) =
            Journal::open(fs, "journal", JournalOptions::default()).await.expect("the journal should open");
        append_each(&journal, 0..3).await;
        faults.file_syncs_left.set(Some(0));
        let failed = journal.append(0, vec![payload(3)]).await;
        assert!(
            matches!(failed, Err(JournalError::Fs(FsError::Io { action: "sync", .. }))),
            "expected the flush error, got {failed:?}"
        );
        faults.file_syncs_left.set(None);
        let later = journal.append(0, vec![payload(4)]).await;
        assert!(
            matches!(later, Err(JournalError::Stopped { .. })),
            "expected a stopped journal, got {later:?}"
        );
    });
}

#[test]
fn cancelled_append_stops_the_journal_only_if_its_commit_has_begun() {
    let world = world(1, "nvme");
    let (fs, env) = (disk(&world), world.env(NODE));
    run(&world, async move {
        let (journal, _) =
            Journal::open(fs, "journal", JournalOptions::default()).await.expect("the journal should open");
        // Calling `append` queues the record at once. The next group commit writes the record, even though this future
        // is dropped without being polled.
        drop(journal.append(0, vec![payload(0)]));
        append_each(&journal, 1..2).await;
        assert_eq!(journal.stats().records, 2);
        let mut first = Box::pin(journal.append(0, vec![payload(2)]));
        let mut second = Box::pin(journal.append(0, vec![payload(3)]));
        let tick = env.sleep(Duration::from_nanos(1));
        futures::future::select(futures::future::select(&mut first, &mut second), Box::pin(tick)).await;
        drop(first);
        assert_eq!(second.await, Err(JournalError::Abandoned));
        assert_eq!(journal.append(0, vec![payload(4)]).await, Err(JournalError::Abandoned));
    });
}
