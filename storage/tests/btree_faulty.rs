//! B-trees whose page reads fail or are dropped, and the flushes that concurrent writers share.

use std::pin::pin;
use std::time::Duration;

use contract::{Batch, Durability, Engine, EngineError, Env, Family, FsError, Range, ReadStore};
use sim::fault::IoError;
use sim::{Fault, World};
use storage::{BTree, BTreeOptions, Mode};

use crate::engines::{SOUND, btree};
use crate::faulty::{Disk, disk};
use crate::harness::{NODE, run, world};

fn batch(i: u32) -> Batch {
    let mut batch = Batch::default();
    batch.put(format!("key{i:03}"), vec![i as u8; 40]);
    batch
}

/// A store of 300 keys, none of which is in the buffer pool or the page cache.
fn cold_store(world: &World<()>) -> BTree<Disk> {
    let options = btree(Mode::Wal, SOUND);
    let fs = disk(world);
    run(world, async move {
        let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
        for i in 0..300 {
            store.write(batch(i), Durability::Lazy).await.expect("the write should succeed");
        }
        store.sync().await.expect("the sync should succeed");
    });
    // Crash and reopen twice, so that every later read has to go to the data file. The first recovery copies the
    // write-ahead logs into that file. The second crash drops the copied pages from the page cache.
    for _ in 0..2 {
        world.crash(NODE);
        world.restart(NODE);
        let fs = disk(world);
        run(world, async move {
            BTree::open(&fs, "store", &options).await.map(|_| ()).expect("the store should open")
        });
    }
    let fs = disk(world);
    run(world, async move { BTree::open(&fs, "store", &options).await.expect("the store should open") })
}

fn batch_touching_all_pages() -> Batch {
    let mut batch = batch(900);
    batch.delete_range(Family::DEFAULT, "key", None);
    batch
}

/// Checks that a failed `batch_touching_all_pages` changed nothing, and that a retry succeeds.
async fn assert_unchanged_and_writable(store: BTree<Disk>) {
    assert_eq!(store.scan(Range::all(), usize::MAX).await.expect("the read should succeed").len(), 300);
    store.verify().await.expect("the store should pass verification");
    store.write(batch_touching_all_pages(), Durability::Synced).await.expect("the write should succeed");
    store.verify().await.expect("the store should pass verification");
    assert_eq!(store.scan(Range::all(), usize::MAX).await.expect("the read should succeed").len(), 0);
}

/// A batch that is dropped while it waits for a page leaves nothing, and the engine goes on.
#[test]
fn write_cancelled_while_it_loads_a_page_changes_nothing() {
    let world = world(1, "nvme");
    let store = cold_store(&world);
    let env = world.env(NODE);
    run(&world, async move {
        for micros in [0, 60, 60, 60] {
            let mut write = pin!(store.write(batch_touching_all_pages(), Durability::Lazy));
            let mut timeout = pin!(env.sleep(Duration::from_micros(micros)));
            let ended = futures::future::select(write.as_mut(), timeout.as_mut()).await;
            assert!(
                matches!(ended, futures::future::Either::Right(_)),
                "the write should still be waiting for the disk"
            );
        }
        assert_unchanged_and_writable(store).await;
    });
}

/// A batch whose page read fails is not applied, but a later batch is.
#[test]
fn page_read_error_fails_the_write_but_leaves_the_store_usable() {
    let world = world(1, "ideal");
    let store = cold_store(&world);
    let fault = world.inject(&Fault::IoError(IoError { node: NODE, read_ppm: 1_000_000, write_ppm: 0 }));
    let one = store.clone();
    run(&world, async move {
        let refused = one.write(batch_touching_all_pages(), Durability::Lazy).await;
        assert!(
            matches!(refused, Err(EngineError::Fs(FsError::Io { action: "read", .. }))),
            "expected an I/O error, got {refused:?}"
        );
    });
    world.recover(fault);
    run(&world, assert_unchanged_and_writable(store));
}

/// Writers that wait at the same time share a flush.
#[test]
fn concurrent_btree_writers_share_flushes() {
    for mode in [Mode::Wal, Mode::Rollback] {
        let world = world(1, "nvme");
        let (fs, env) = (disk(&world), world.env(NODE));
        let store = run(&world, async move {
            // The default buffer pool holds all dirty pages, so only a sync triggers a commit.
            let options = BTreeOptions { mode, ..BTreeOptions::default() };
            let store = BTree::open(&fs, "store", &options).await.expect("the store should open");
            let writer = |writer: u32| {
                let store = store.clone();
                async move {
                    for i in 0..10 {
                        store
                            .write(batch(writer * 10 + i), Durability::Synced)
                            .await
                            .expect("the write should succeed");
                    }
                }
            };
            let begin = Env::<()>::now(&env);
            futures::future::join_all((0..32).map(writer)).await;
            let took = Env::<()>::now(&env) - begin;
            assert!(
                took.as_millis() < 500,
                "{mode:?}: 320 synced writes should take under 500 ms, took {took:?}"
            );
            store
        });
        let groups = store.stats().flushes;
        assert!(
            (10..=40).contains(&groups),
            "{mode:?}: 320 synced writes should share 10 to 40 commits, got {groups}"
        );
    }
}
