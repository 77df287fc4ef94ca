//! `seedbed storage` on real folders: intact stores, damaged stores, and folders without a store.

use std::fs;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::Command;
use std::task::{Context, Poll, Waker};

use contract::{Batch, Durability, Engine, Holder};
use testbed::storage::{
    BTree, BTreeOptions, Journal, JournalOptions, LogStore, LogStoreOptions, Lsm, LsmOptions, Mode, StdFs,
};

fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("storage-{name}"));
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("the test folder should be writable");
    folder
}

/// Polls a future to completion. Real file operations are always ready, but a group commit yields once.
fn ready<T>(future: impl Future<Output = T>) -> T {
    let (mut future, mut context) = (pin!(future), Context::from_waker(Waker::noop()));
    loop {
        if let Poll::Ready(done) = future.as_mut().poll(&mut context) {
            return done;
        }
    }
}

async fn fill<E: Engine<Fs = StdFs>>(folder: &Path, options: &E::Options) {
    let store = E::open(&StdFs::new(folder), "store", options).await.expect("the store should open");
    for i in 0..200u32 {
        let mut batch = Batch::default();
        batch.put(format!("key{i:03}"), vec![i as u8; 50]);
        // Sync regularly. A corrupt record looks like a torn write, unless a later record proves that the corrupt one
        // had been synced.
        let durability = if i % 20 == 0 { Durability::Synced } else { Durability::Lazy };
        store.write(batch, durability).await.expect("the write should succeed");
    }
    store.sync().await.expect("the sync should succeed");
    while store.maintain().await.expect("maintenance should succeed") {}
}

fn seedbed(args: &[&str]) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_seedbed")).args(args).env("NO_COLOR", "1").output();
    let output = output.expect("the seedbed binary should start");
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.code().expect("the command should exit with a code, not a signal"),
        String::from_utf8(text).expect("the bytes should be UTF-8"),
    )
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder.join("store")).expect("the store's folder should be readable");
    let mut files: Vec<_> =
        entries.map(|entry| entry.expect("the folder entry should be readable").path()).collect();
    files.sort();
    files
}

/// Verifies and dumps an intact store. Then flips a bit in its largest file, and expects both commands to report it.
fn assert_readable_and_damage_detected(folder: &Path, kind: &str) {
    let path = folder.display().to_string();
    let (code, text) = seedbed(&["storage", "verify", &path]);
    assert_eq!(code, 0, "{text}");
    assert!(text.contains(&format!("{kind}, intact")), "{text}");
    let before: Vec<_> = files(folder)
        .iter()
        .map(|file| fs::read(file).expect("the store's file should be readable"))
        .collect();
    for file in files(folder) {
        let (code, text) = seedbed(&["storage", "dump", &file.display().to_string()]);
        assert_eq!(code, 0, "{text}");
        assert!(text.lines().count() > 1, "{text}");
    }
    let after: Vec<_> = files(folder)
        .iter()
        .map(|file| fs::read(file).expect("the store's file should be readable"))
        .collect();
    assert!(before == after, "dumping must not change the store's files");

    let largest = files(folder).into_iter().max_by_key(|file| {
        let bytes = fs::read(file).expect("the store's file should be readable");
        bytes.iter().filter(|byte| **byte != 0).count()
    });
    let largest = largest.expect("the store should have files");
    let mut bytes = fs::read(&largest).expect("the store's file should be readable");
    bytes[100] ^= 1;
    fs::write(&largest, bytes).expect("the store's file should be writable");
    let (code, text) = seedbed(&["storage", "verify", &path]);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("damaged: store/"), "{text}");
    let (code, text) = seedbed(&["storage", "dump", &largest.display().to_string()]);
    assert_eq!(code, 1, "{text}");
    assert!(text.contains("bad at byte"), "{text}");
}

#[test]
fn storage_commands_detect_corruption_in_an_lsm_tree() {
    let folder = folder("lsm");
    ready(fill::<Lsm<StdFs>>(&folder, &LsmOptions { memtable_bytes: 4096, ..LsmOptions::default() }));
    assert_readable_and_damage_detected(&folder, "LSM");
}

#[test]
fn storage_commands_detect_corruption_in_a_btree() {
    for mode in [Mode::Wal, Mode::Rollback] {
        let folder = folder(&format!("btree-{mode:?}"));
        ready(fill::<BTree<StdFs>>(&folder, &BTreeOptions { mode, ..BTreeOptions::default() }));
        assert_readable_and_damage_detected(&folder, "B-tree");
    }
}

#[test]
fn storage_commands_detect_corruption_in_a_journal() {
    let folder = folder("journal");
    ready(async {
        let options = JournalOptions { segment_bytes: 2048, ..JournalOptions::default() };
        let (journal, _) =
            Journal::open(StdFs::new(&folder), "store", options).await.expect("the journal should open");
        for i in 0..100u8 {
            journal.append(u32::from(i % 3), vec![vec![i; 40]]).await.expect("the append should succeed");
        }
    });
    assert_readable_and_damage_detected(&folder, "journal");
}

/// Damage at the end of a log looks like an unfinished flush, so the verdict is inconclusive.
#[test]
fn verifying_a_log_with_a_torn_tail_is_inconclusive() {
    async fn write<E: Engine<Fs = StdFs>>(folder: &Path, options: E::Options) {
        let store = E::open(&StdFs::new(folder), "store", &options).await.expect("the store should open");
        for i in 0..5u8 {
            let mut batch = Batch::default();
            batch.put([i], [i; 40]);
            store.write(batch, Durability::Synced).await.expect("the write should succeed");
        }
    }
    let is_cut = |folder: PathBuf, log: &str| {
        let path = folder.display().to_string();
        let (code, text) = seedbed(&["storage", "verify", &path]);
        assert_eq!(code, 0, "{text}");
        let log = files(&folder).into_iter().rfind(|file| file.display().to_string().ends_with(log));
        let log = log.expect("the store should have a log file");
        let mut bytes = fs::read(&log).expect("the store's file should be readable");
        let last = bytes.iter().rposition(|byte| *byte != 0).expect("the log should have non-zero bytes");
        bytes[last] ^= 1;
        fs::write(&log, bytes).expect("the store's file should be writable");
        let (code, text) = seedbed(&["storage", "verify", &path]);
        assert_eq!(code, 3, "{text}");
        let name = log.file_name().expect("the log's path should have a file name").display().to_string();
        assert!(text.contains("intact up to a cut: store/") && text.contains(&name), "{text}");
        let (code, text) = seedbed(&["storage", "verify", "--json", &path]);
        assert_eq!(code, 3, "{text}");
        assert!(text.contains("\"intact up to a cut\""), "{text}");
    };
    let lsm = folder("cut-lsm");
    ready(write::<Lsm<StdFs>>(&lsm, LsmOptions::default()));
    is_cut(lsm, ".wal");
    let log = folder("cut-log");
    ready(write::<LogStore<StdFs>>(&log, LogStoreOptions::default()));
    is_cut(log, ".segment");
    let btree = folder("cut-btree");
    ready(write::<BTree<StdFs>>(&btree, BTreeOptions::default()));
    is_cut(btree, ".wal");
    let journal = folder("cut-journal");
    ready(async {
        let (store, _) = Journal::open(StdFs::new(&journal), "store", JournalOptions::default())
            .await
            .expect("the journal should open");
        store.append(1, vec![vec![7; 40]]).await.expect("the append should succeed");
    });
    is_cut(journal, ".journal");
}

#[test]
fn storage_commands_detect_corruption_in_a_log_structured_store() {
    let folder = folder("log");
    ready(fill::<LogStore<StdFs>>(
        &folder,
        &LogStoreOptions { segment_bytes: 4096, ..LogStoreOptions::default() },
    ));
    assert_readable_and_damage_detected(&folder, "log-structured store");
}

/// Inspecting an open store does not disturb its writer, and names the process that has it open.
#[test]
fn inspecting_a_locked_store_reports_the_process_that_holds_it() {
    let folder = folder("open");
    let path = folder.display().to_string();
    // Windows lets nobody read a locked file, which names the holder.
    let holder = if cfg!(windows) { Holder::Unknown } else { Holder::Process(std::process::id()) };
    let here = format!("open in {holder}");
    ready(async {
        let options = LsmOptions::default();
        let store = Lsm::open(&StdFs::new(&folder), "store", &options).await.expect("the store should open");
        for i in 0..5u8 {
            let mut batch = Batch::default();
            batch.put([i], [i; 40]);
            store.write(batch, Durability::Synced).await.expect("the write should succeed");
            let (code, text) = seedbed(&["storage", "verify", &path]);
            assert_eq!(code, 0, "{text}");
            assert!(text.contains(&format!("LSM, intact: {here}\n")), "{text}");
        }
        let log = files(&folder).into_iter().rfind(|file| file.extension().is_some_and(|end| end == "wal"));
        let log = log.expect("the store should have a log file");
        let (code, text) = seedbed(&["storage", "dump", &log.display().to_string()]);
        assert_eq!(code, 0, "{text}");
        assert!(text.contains(&format!("write-ahead log of an LSM, {here}\n")), "{text}");

        // While a process has the store open, a truncated file may be a write in progress. So the verdict is
        // inconclusive.
        let half = log.with_file_name("0000000099.wal");
        fs::write(&half, &fs::read(&log).expect("the store's file should be readable")[..20])
            .expect("the test folder should be writable");
        assert_eq!(seedbed(&["storage", "dump", &half.display().to_string()]).0, 3);
        drop(store);
        assert_eq!(seedbed(&["storage", "dump", &half.display().to_string()]).0, 1);
        fs::remove_file(half).expect("the test folder should be writable");
        let (code, text) = seedbed(&["storage", "verify", &path]);
        assert!(code == 0 && text.ends_with("LSM, intact\n"), "{text}");
    });
}

/// Versions without locking leave no lock file, and `verify` must not create one.
#[test]
fn verifying_a_store_does_not_create_a_lock_file() {
    let folder = folder("older");
    ready(fill::<BTree<StdFs>>(&folder, &BTreeOptions::default()));
    let is_lock = |file: &PathBuf| file.ends_with("0000000000.wal.new");
    let lock = files(&folder).into_iter().find(is_lock).expect("the store should have a lock file");
    fs::remove_file(lock).expect("the test folder should be writable");
    let (code, text) = seedbed(&["storage", "verify", &folder.display().to_string()]);
    assert!(code == 0 && text.ends_with("B-tree, intact\n"), "{text}");
    assert!(!files(&folder).iter().any(is_lock));
}

#[test]
fn verifying_a_folder_without_a_store_is_an_error() {
    let folder = folder("none");
    let (code, text) = seedbed(&["storage", "verify", &folder.display().to_string()]);
    assert_eq!(code, 2, "{text}");
    assert!(text.contains("there is no store in it or below it"), "{text}");
}
