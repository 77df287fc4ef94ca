//! The B-tree's space use, flush counts, buffer pool and checkpoints.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use contract::{Batch, Durability, Engine, File, Fs, OpenMode, Range, ReadStore};
use storage::{BTree, BTreeOptions, Mode};

use crate::engines::{self, SOUND};
use crate::faulty::disk;
use crate::harness::{NODE, run, world};
use crate::model::{FAMILIES, StoreModel};

const MODES: [Mode; 2] = [Mode::Wal, Mode::Rollback];

async fn data_bytes(fs: &impl Fs) -> u64 {
    fs.open("store/data", OpenMode::Existing)
        .await
        .expect("the file should exist")
        .len()
        .await
        .expect("the file's length should be readable")
}

fn one(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Batch {
    let mut batch = Batch::default();
    batch.put(key, value);
    batch
}

/// A store that has few keys left gives its pages back, in bounded steps, and keeps what is left.
#[test]
fn vacuum_shrinks_the_data_file() {
    for mode in MODES {
        let world = world(1, "ideal");
        let fs = disk(&world);
        run(&world, async move {
            let options = BTreeOptions { wal_bytes: 4 << 10, ..engines::btree(mode, SOUND) };
            let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
            let mut model = StoreModel::default();
            for i in 0..1500u32 {
                let mut batch = one((i * 7919 % 1500).to_be_bytes(), vec![i as u8; 60]);
                if i.is_multiple_of(50) {
                    batch.put_in(
                        FAMILIES[1],
                        [vec![b'k'; 400], i.to_be_bytes().to_vec()].concat(),
                        vec![1; 900],
                    );
                }
                model.apply(&batch);
                store.write(batch, Durability::Lazy).await.expect("the write should succeed");
            }
            store.sync().await.expect("the sync should succeed");
            while store.maintain().await.expect("maintenance should succeed") {}
            let before = data_bytes(&fs).await;
            let snapshot = store.snapshot();
            let then = model.clone();
            let mut batch = Batch::default();
            for i in (0..1500u32).filter(|i| i % 8 != 3) {
                batch.delete(i.to_be_bytes());
            }
            batch.delete_range(FAMILIES[1], vec![b'k'; 400], Some([vec![b'k'; 400], vec![0, 0, 4]].concat()));
            model.apply(&batch);
            store.write(batch, Durability::Synced).await.expect("the write should succeed");
            assert!(store.needs_maintenance(), "a vacuum should be due after deleting most keys");
            let mut steps = 0;
            while store.maintain().await.expect("maintenance should succeed") {
                steps += 1;
                assert!(steps < 1000, "the vacuum did not finish in 1000 steps");
                if steps % 8 == 0 {
                    store.verify().await.expect("the store should pass verification during the vacuum");
                }
            }
            assert!(steps >= 5, "{mode:?}: the vacuum should take at least 5 steps, took {steps}");
            assert!(store.stats().compactions >= 3, "too few vacuum steps: {:?}", store.stats());
            // Commit more batches, so that the write-ahead log with the vacuum's changes fills up and is copied into
            // the data file. Only then is the data file truncated.
            for i in 0..40u32 {
                let batch = one("again", i.to_be_bytes());
                model.apply(&batch);
                store.write(batch, Durability::Synced).await.expect("the write should succeed");
                while store.maintain().await.expect("maintenance should succeed") {}
            }
            let after = data_bytes(&fs).await;
            assert!(after * 3 < before, "{mode:?}: the data file only shrank from {before} to {after} bytes");
            store.verify().await.expect("the store should pass verification");
            assert_eq!(model.difference(&store).await, None);
            assert_eq!(
                then.difference(&snapshot).await,
                None,
                "the vacuum must not change an older snapshot"
            );
            drop((snapshot, store));
            let again = BTree::open(&fs, "store", &options).await.expect("the store should reopen");
            again.verify().await.expect("the store should pass verification");
            assert_eq!(model.difference(&again).await, None);
        });
    }
}

/// A large batch is sorted by key before it is applied. The last change to a key must still win, and a range deletion
/// must not affect later changes.
#[test]
fn large_batch_gives_the_same_result_as_applying_its_changes_in_order() {
    let world = world(1, "ideal");
    let fs = disk(&world);
    run(&world, async move {
        let options = engines::btree(Mode::Wal, SOUND);
        let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
        let mut model = StoreModel::default();
        for round in 0..3u32 {
            let mut batch = Batch::default();
            for i in 0..4000u32 {
                let key = (i * 7919 % 1000).to_be_bytes();
                match i % 5 {
                    3 => batch.delete_in(FAMILIES[1], key),
                    4 => batch.put_in(FAMILIES[1], key, (i + round).to_be_bytes()),
                    _ => batch.put(key, (i + round).to_be_bytes()),
                }
                if i == 2000 {
                    batch.delete_range(FAMILIES[0], 100u32.to_be_bytes(), Some(900u32.to_be_bytes().into()));
                }
            }
            model.apply(&batch);
            store.write(batch, Durability::Lazy).await.expect("the write should succeed");
            assert_eq!(model.difference(&store).await, None);
        }
        store.verify().await.expect("the store should pass verification");
    });
}

/// Lazy batches do not flush in mode `Wal`, and not before memory is half full in the other.
#[test]
fn unsynced_writes_do_not_flush_the_disk() {
    for (mode, batches) in [(Mode::Wal, 3000u32), (Mode::Rollback, 60)] {
        let world = world(1, "ideal");
        let fs = disk(&world);
        let options = BTreeOptions { wal_bytes: 1 << 24, pool_bytes: 64 << 9, ..engines::btree(mode, SOUND) };
        let store =
            run(
                &world,
                async move { BTree::open(&fs, "store", &options).await.expect("the store should open") },
            );
        let before = world.stats().disk_flushes;
        let writer = store.clone();
        run(&world, async move {
            for i in 0..batches {
                let batch = one((i * 7919 % 3000).to_be_bytes(), [i as u8; 40]);
                writer.write(batch, Durability::Lazy).await.expect("the write should succeed");
            }
        });
        assert_eq!(world.stats().disk_flushes, before, "{mode:?}: lazy writes must not flush");
        assert_eq!(
            store.stats().flushes > 10,
            mode == Mode::Wal,
            "{mode:?}: lazy writes should cause more than 10 commits in WAL mode only: {:?}",
            store.stats()
        );
    }
}

/// A commit of one batch takes one flush with a log, and three with a journal.
#[test]
fn commit_takes_the_documented_number_of_flushes() {
    for (mode, flushes) in [(Mode::Wal, 1), (Mode::Rollback, 3)] {
        let world = world(1, "ideal");
        let fs = disk(&world);
        let options = BTreeOptions { wal_bytes: 1 << 24, ..engines::btree(mode, SOUND) };
        let store = run(&world, async move {
            let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
            store.write(one("a", "b"), Durability::Synced).await.expect("the write should succeed");
            store
        });
        let before = world.stats().disk_flushes;
        run(&world, async move {
            for i in 0..100u32 {
                store
                    .write(one("key", i.to_be_bytes()), Durability::Synced)
                    .await
                    .expect("the write should succeed");
            }
        });
        assert_eq!(
            world.stats().disk_flushes - before,
            100 * flushes,
            "{mode:?}: wrong flush count for 100 commits"
        );
    }
}

/// With a pool far smaller than the store, evicted pages are read again and have the right content.
#[test]
fn small_buffer_pool_rereads_evicted_pages() {
    let world = world(1, "ideal");
    let fs = disk(&world);
    run(&world, async move {
        let options = BTreeOptions { pool_bytes: 0, ..engines::btree(Mode::Wal, SOUND) };
        let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
        for i in 0..2000u32 {
            store
                .write(one(i.to_be_bytes(), [i as u8; 40]), Durability::Lazy)
                .await
                .expect("the write should succeed");
            while store.needs_maintenance() {
                store.maintain().await.expect("maintenance should succeed");
            }
        }
        let before = store.stats();
        for i in 0..2000u32 {
            let i = i * 7919 % 2000;
            assert_eq!(
                store.get(&i.to_be_bytes()).await.expect("the read should succeed"),
                Some(vec![i as u8; 40])
            );
        }
        let after = store.stats();
        assert!(after.cache_misses - before.cache_misses > 1000, "too few cache misses: {after:?}");
        assert!(after.cache_hits - before.cache_hits > 2000, "too few cache hits: {after:?}");
        assert_eq!(
            after.bytes_read_from_files - before.bytes_read_from_files,
            (after.cache_misses - before.cache_misses) * 512,
            "each cache miss must read exactly one page"
        );
    });
}

/// Ascending keys fill pages completely. Scattered keys fill about two thirds of each page.
#[test]
fn inserts_keep_pages_well_filled() {
    for (step, most_pages) in [(1u64, 1.1), (7919, 1.6)] {
        let world = world(1, "ideal");
        let fs = disk(&world);
        run(&world, async move {
            let options = BTreeOptions { page_bytes: 4096, ..BTreeOptions::default() };
            let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
            for i in 0..20_000u64 {
                let batch = one((i * step % 20_000).to_be_bytes(), [1; 92]);
                store.write(batch, Durability::Lazy).await.expect("the write should succeed");
            }
            store.sync().await.expect("the sync should succeed");
            drop(store);
            drop(
                BTree::open(&fs, "store", &options)
                    .await
                    .expect("reopening should copy the log into the data file"),
            );
            let share = data_bytes(&fs).await as f64 / (20_000.0 * 104.0);
            assert!(
                share < most_pages * 1.07,
                "key stride {step}: the data file is too large, at {share:.2} bytes per byte written"
            );
        });
    }
}

/// A page is changed, written and evicted while a read of its old content is in flight. That read must not put the old
/// content back. In mode `Wal`, its log may even be gone by then.
#[test]
fn slow_read_does_not_put_a_stale_page_into_the_cache() {
    for mode in MODES {
        let world = world(1, "ideal");
        let fs = disk(&world);
        run(&world, async move {
            let options = BTreeOptions { pool_bytes: 0, wal_bytes: 2 << 10, ..engines::btree(mode, SOUND) };
            let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
            for i in 0..400u32 {
                store
                    .write(one(i.to_be_bytes(), [1; 40]), Durability::Lazy)
                    .await
                    .expect("the write should succeed");
            }
            store.sync().await.expect("the sync should succeed");
            let mut late = 0;
            for i in (0..400u32).step_by(8) {
                let key = i.to_be_bytes();
                let mut read = pin!(store.get(&key));
                fs.faults.read_yields.set(1);
                let begun = poll_fn(|cx| Poll::Ready(read.as_mut().poll(cx))).await;
                fs.faults.read_yields.set(0);
                store.write(one(key, [2; 40]), Durability::Synced).await.expect("the write should succeed");
                while store.maintain().await.expect("maintenance should succeed") {}
                assert_eq!(
                    store.scan(Range::all(), usize::MAX).await.expect("the read should succeed").len(),
                    400
                );
                if begun.is_pending() {
                    late += 1;
                    let then = read.await.expect("the read should succeed").expect("the key should exist");
                    assert!(
                        then == [1; 40] || then == [2; 40],
                        "a concurrent read must return the old or the new value"
                    );
                }
                assert_eq!(
                    store.get(&key).await.expect("the read should succeed"),
                    Some(vec![2; 40]),
                    "{mode:?}: key {i} should have its new value"
                );
            }
            store.verify().await.expect("the store should pass verification");
            assert!(late > 10, "{mode:?}: only {late} reads overlapped a write");
        });
    }
}

/// A checkpoint ignores concurrent writes, and can be opened as a separate store.
#[test]
fn checkpoint_excludes_writes_made_after_it_started() {
    for mode in MODES {
        let world = world(1, "nvme");
        let (fs, env) = (disk(&world), world.env(NODE));
        let model = Rc::new(RefCell::new(StoreModel::default()));
        let written = Rc::clone(&model);
        run(&world, async move {
            let store =
                BTree::open(&fs, "store", &engines::btree(mode, SOUND)).await.expect("the store should open");
            for i in 0..500u32 {
                let batch = one((i * 7919 % 500).to_be_bytes(), vec![i as u8; 80]);
                written.borrow_mut().apply(&batch);
                store.write(batch, Durability::Lazy).await.expect("the write should succeed");
            }
            let writing = async {
                for i in 0..300u32 {
                    store
                        .write(one(i.to_be_bytes(), "later"), Durability::Lazy)
                        .await
                        .expect("the write should succeed");
                    env.sleep(Duration::from_micros(20)).await;
                }
            };
            let (copied, ()) = futures::future::join(store.checkpoint("copy"), writing).await;
            copied.expect("the checkpoint should succeed");
        });
        world.crash(NODE);
        world.restart(NODE);
        let fs = disk(&world);
        run(&world, async move {
            let copy = BTree::open(&fs, "copy", &engines::btree(mode, SOUND))
                .await
                .expect("the checkpoint should open");
            copy.verify().await.expect("the store should pass verification");
            assert_eq!(model.take().difference(&copy).await, None);
            copy.write(one("own", "life"), Durability::Synced).await.expect("the write should succeed");
            copy.verify().await.expect("the store should pass verification");
        });
    }
}
