//! What holds for the log-structured store alone: merges, hints, and which files it keeps.

use contract::{Batch, Durability, Engine, File, Fs, OpenMode, Range, ReadStore};
use storage::any::AnyOptions;
use storage::{LogStore, LogStoreOptions};

use crate::crash::power_cycle;
use crate::engines::{self, SOUND, Store};
use crate::faulty::{Disk, disk};
use crate::harness::{run, world};
use crate::model::settle;
use crate::script::{BatchScript, batch};

async fn names(fs: &Disk, suffix: &str) -> Vec<String> {
    let mut names = fs.list("store").await.expect("listing the folder should succeed");
    names.retain(|name| name.ends_with(suffix));
    names
}

/// A merge may drop an overwritten value only once the overwriting batch is durable.
#[test]
fn segment_merge_makes_newer_writes_durable_before_dropping_old_values() {
    for seed in 0..20 {
        let world = world(seed, "nvme");
        let fs = disk(&world);
        let batches: Vec<_> = (0..149).map(batch).collect();
        let (count, written) = (batches.len(), batches.clone());
        let script = BatchScript::new(count);
        run(&world, async move {
            let store =
                LogStore::open(&fs, "store", &engines::logstore(SOUND)).await.expect("the store should open");
            let (last, synced) = written.split_last().expect("the test should have batches");
            for batch in synced {
                store.write(batch.clone(), Durability::Lazy).await.expect("the write should succeed");
            }
            store.sync().await.expect("the sync should succeed");
            // The last batch is small enough to stay in the write buffer. It overwrites the key "number", whose old
            // value is in a sealed segment.
            store.write(last.clone(), Durability::Lazy).await.expect("the write should succeed");
            settle(&store).await;
            assert!(store.stats().compactions > 0, "maintenance should have run a merge");
        });
        let fs = power_cycle(&world);
        run(&world, async move {
            let store = Store::open(&fs, "store", &AnyOptions::LogStore(engines::logstore(SOUND)))
                .await
                .expect("the store should open");
            let held = script.held(&store).await;
            assert_eq!(
                held,
                Ok(count),
                "seed {seed}: a merge must flush the batches that overwrote values in its input segments"
            );
        });
    }
}

/// Opening reads the hint, not the values; without it, the values.
#[test]
fn recovery_does_not_read_values_when_a_hint_file_exists() {
    let world = world(1, "ideal");
    let fs = disk(&world);
    run(&world, async move {
        let options =
            LogStoreOptions { segment_bytes: 16 << 10, step_bytes: 4096, ..LogStoreOptions::default() };
        let store = LogStore::open(&fs, "store", &options).await.expect("the store should open");
        for i in 0..400u32 {
            let mut batch = Batch::default();
            batch.put((i % 100).to_be_bytes(), vec![i as u8; 500]);
            store.write(batch, Durability::Lazy).await.expect("the write should succeed");
        }
        store.sync().await.expect("the sync should succeed");
        settle(&store).await;
        let all = store.scan(Range::all(), usize::MAX).await.expect("the read should succeed");
        drop(store);
        let mut read = Vec::new();
        for _ in 0..2 {
            let store = LogStore::open(&fs, "store", &options).await.expect("the store should reopen");
            read.push(store.stats().bytes_read_from_files);
            assert_eq!(store.scan(Range::all(), usize::MAX).await.as_ref(), Ok(&all));
            let hints = names(&fs, ".hint").await;
            assert!(hints.len() <= 1, "a store must keep at most one hint file");
            for hint in hints {
                fs.remove(&format!("store/{hint}")).await.expect("the removal should succeed");
            }
        }
        let values: usize = all.iter().map(|(_, value)| value.len()).sum();
        assert!(
            read[0] + values as u64 / 2 < read[1],
            "the hint file should reduce the bytes read on open; with and without it: {read:?}"
        );
    });
}

/// A hint of another merge of the same number, as a crash may leave one behind, is not believed.
#[test]
fn hint_file_from_another_merge_is_ignored() {
    async fn build(fs: Disk, first: u32) -> (Vec<contract::Pair>, String, Vec<u8>) {
        let store =
            LogStore::open(&fs, "store", &engines::logstore(SOUND)).await.expect("the store should open");
        for i in 0..200u32 {
            let mut batch = Batch::default();
            batch.put((first + i % 20).to_be_bytes(), vec![i as u8; 40]);
            store.write(batch, Durability::Lazy).await.expect("the write should succeed");
        }
        store.sync().await.expect("the sync should succeed");
        settle(&store).await;
        let all = store.scan(Range::all(), usize::MAX).await.expect("the read should succeed");
        let hint = format!(
            "store/{}",
            names(&fs, ".hint").await.pop().expect("the merge should have written a hint file")
        );
        let file = fs.open(&hint, OpenMode::Existing).await.expect("the file should exist");
        let bytes = file
            .read_at(0, vec![0; file.len().await.expect("the file's length should be readable") as usize])
            .await
            .1;
        (all, hint, bytes)
    }
    let (here, there) = (world(1, "ideal"), world(1, "ideal"));
    let (all, hint, ours) = run(&here, build(disk(&here), 0));
    let (_, same, theirs) = run(&there, build(disk(&there), 1000));
    assert!(
        hint == same && ours != theirs,
        "the two hint files should have the same name and different content"
    );
    let fs = disk(&here);
    run(&here, async move {
        let file = fs.open(&hint, OpenMode::Truncate).await.expect("the file should exist");
        file.write_at(0, theirs).await.0.expect("the write should succeed");
        let store =
            LogStore::open(&fs, "store", &engines::logstore(SOUND)).await.expect("the store should reopen");
        assert_eq!(store.scan(Range::all(), usize::MAX).await, Ok(all));
    });
}

/// Files that a snapshot reads stay as long as it lives, and no longer.
async fn snapshot_keeps(fs: Disk, options: AnyOptions, suffix: &'static str) {
    let store = Store::open(&fs, "store", &options).await.expect("the store should open");
    let write = async |value: u8| {
        for i in 0..60u8 {
            let mut batch = Batch::default();
            batch.put([i], [value; 40]);
            store.write(batch, Durability::Lazy).await.expect("the write should succeed");
        }
        settle(&store).await;
    };
    write(1).await;
    let before = names(&fs, suffix).await;
    let snapshot = store.snapshot();
    for value in 2..9 {
        write(value).await;
    }
    let during = names(&fs, suffix).await;
    assert!(
        before.iter().all(|name| during.contains(name)),
        "a snapshot's files were removed: {before:?} became {during:?}"
    );
    assert_eq!(snapshot.get(&[7]).await, Ok(Some(vec![1; 40])));
    drop(snapshot);
    settle(&store).await;
    let after = names(&fs, suffix).await;
    // Require only that some of the snapshot's files are deleted: the store may still be using the others.
    assert!(
        !before.iter().all(|name| after.contains(name)),
        "dropping the snapshot should delete some of its files: had {before:?}, still has {after:?}"
    );
}

#[test]
fn snapshot_pins_its_files_until_dropped() {
    let here = world(1, "ideal");
    run(&here, snapshot_keeps(disk(&here), AnyOptions::LogStore(engines::logstore(SOUND)), ".segment"));
    let here = world(1, "ideal");
    run(&here, snapshot_keeps(disk(&here), AnyOptions::Lsm(engines::lsm(SOUND)), ".table"));
}
