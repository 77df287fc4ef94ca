//! What holds for the log-structured merge tree alone: which files it keeps, and how deep it goes.

use contract::{Batch, Durability, Engine, Fs};
use storage::Lsm;

use crate::engines::{self, SOUND};
use crate::faulty::disk;
use crate::harness::{run, world};
use crate::model::settle;

async fn count(fs: &impl Fs, suffix: &str) -> usize {
    let names = fs.list("store").await.expect("listing the folder should succeed");
    names.iter().filter(|name| name.ends_with(suffix)).count()
}

/// Maintenance removes all obsolete files.
#[test]
fn maintenance_removes_all_obsolete_files() {
    for seed in 0..20 {
        let world = world(seed, "ideal");
        let fs = disk(&world);
        run(&world, async move {
            let engine = Lsm::open(&fs, "store", &engines::lsm(SOUND)).await.expect("the store should open");
            for i in 0..100 * (seed as u32 + 1) {
                let mut batch = Batch::default();
                batch.put((i * 7919 % 200).to_be_bytes(), vec![i as u8; 30]);
                engine.write(batch, Durability::Lazy).await.expect("the write should succeed");
                if i.is_multiple_of(seed as u32 + 2) {
                    engine.maintain().await.expect("maintenance should succeed");
                }
            }
            settle(&engine).await;
            // Up to two write-ahead logs may remain: the active log and the last flushed memtable's log. The latter is
            // deleted only after the next manifest edit.
            assert!(count(&fs, ".manifest").await == 1 && count(&fs, ".wal").await <= 2);
            // Check that maintenance left no orphan tables. Reopening would delete them, so the table count must not
            // drop. It may rise by one, because recovery writes the log's content to a new table.
            let tables = count(&fs, ".table").await;
            engine.sync().await.expect("the sync should succeed");
            drop(engine);
            drop(Lsm::open(&fs, "store", &engines::lsm(SOUND)).await.expect("the store should reopen"));
            let named = count(&fs, ".table").await;
            assert!(
                tables <= named && named <= tables + 1,
                "reopening should add at most one table file and remove none: {tables} before, {named} after"
            );
        });
    }
}

/// The options of the other suites do reach every level of the machinery.
#[test]
fn lsm_with_tiny_size_limits_compacts_many_times() {
    let world = world(1, "ideal");
    let fs = disk(&world);
    let stats = run(&world, async move {
        let engine = Lsm::open(&fs, "store", &engines::lsm(SOUND)).await.expect("the store should open");
        for i in 0..2000u32 {
            let mut batch = Batch::default();
            batch.put((i * 7919 % 400).to_be_bytes(), vec![i as u8; 40]);
            engine.write(batch, Durability::Lazy).await.expect("the write should succeed");
            if engine.needs_maintenance() {
                engine.maintain().await.expect("maintenance should succeed");
            }
        }
        engine.stats()
    });
    assert!(stats.flushes > 100 && stats.compactions > 100, "too few flushes or compactions: {stats:?}");
    let amplification = stats.bytes_written_to_files / stats.bytes_written_by_callers;
    assert!(
        (3..40).contains(&amplification),
        "write amplification {amplification} is outside the expected range"
    );
}
