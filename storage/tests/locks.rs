//! An open store cannot be opened again, by any process, until its holder closes it or dies.
//!
//! The other process is this test binary, running `child_process_holds_a_store_until_killed`.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use contract::{Batch, Bug, Durability, Engine, EngineError, Range, ReadStore};
use storage::any::AnyOptions;
use storage::{Journal, JournalOptions, Lsm, Mode, StdFs, verify};

use crate::engines::{self, SOUND, Store, on_every_engine, with};
use crate::faulty::{Disk, disk};
use crate::harness::{NODE, TempFolder, block_on, run, world};

/// Tells the other process in which folder to open which store.
const FOLDER: &str = "SEEDBED_TEST_LOCKED_FOLDER";
const STORE: &str = "SEEDBED_TEST_LOCKED_STORE";

/// How many keys each of two writers has promised.
const KEYS: u8 = 100;

async fn write(store: &Store, writer: u8) -> Result<(), EngineError> {
    for key in 0..KEYS {
        let mut batch = Batch::default();
        batch.put([writer, key], [key; 40]);
        store.write(batch, Durability::Synced).await?;
    }
    Ok(())
}

/// Tries to open a store twice, and writes through each handle that opened. Fails if an acknowledged key is lost.
pub(crate) fn opened_twice(options: AnyOptions) -> Result<(), String> {
    let world = world(1, "ideal");
    let fs = disk(&world);
    run(&world, async move {
        let first = Store::open(&fs, "store", &options).await.expect("an unlocked store should open");
        let second = match Store::open(&fs, "store", &options).await {
            Err(refused) if refused.is_locked() => None,
            second => Some(second.expect("the second open should either succeed or fail with a lock error")),
        };
        let writers = [Some(first), second];
        let mut promised = 0;
        for (store, writer) in writers.iter().flatten().zip(0..) {
            write(store, writer).await.map_err(|error| format!("writer {writer}: {error}"))?;
            promised += usize::from(KEYS);
        }
        drop(writers);
        let store = Store::open(&fs, "store", &options).await.map_err(|error| error.to_string())?;
        let left = store.scan(Range::all(), usize::MAX).await.map_err(|error| error.to_string())?.len();
        if left == promised { Ok(()) } else { Err(format!("{left} of {promised} keys are left")) }
    })
}

fn second_open_of_a_store_is_refused(options: AnyOptions, _: AnyOptions) {
    assert_eq!(opened_twice(options), Ok(()));
}

on_every_engine!(second_open_of_a_store_is_refused);

/// A handle from before a crash does not keep the store locked.
#[test]
fn crash_releases_the_store_lock() {
    for power in [false, true] {
        let world = world(1, "ideal");
        let open = |fs: Disk| async move { Lsm::open(&fs, "store", &engines::lsm(SOUND)).await };
        let before = run(&world, open(disk(&world))).expect("an unlocked store should open");
        assert!(run(&world, open(disk(&world))).is_err_and(|refused| refused.is_locked()));
        if power {
            world.crash(NODE);
        } else {
            world.kill(NODE);
        }
        world.restart(NODE);
        let after = run(&world, open(disk(&world)))
            .expect("the store should open after the process that locked it died");
        drop(before);
        assert!(
            run(&world, open(disk(&world))).is_err_and(|refused| refused.is_locked()),
            "dropping the old handle must not release the new lock"
        );
        drop(after);
        run(&world, open(disk(&world))).expect("a closed store should open again");
    }
}

/// Every kind of store, by a name.
const STORES: [&str; 5] = ["journal", "lsm", "log", "btree", "btree-rollback"];

/// Opens a store in a real folder, writes to it, and calls `then` before closing it. Returns any error from the open.
fn with_store(folder: &Path, name: &str, bug: Option<Bug>, then: fn()) -> Result<(), EngineError> {
    async fn fill(fs: Disk, options: AnyOptions, then: fn()) -> Result<(), EngineError> {
        let store = Store::open(&fs, "store", &options).await?;
        let before = store.get(&[1, 0]).await?;
        assert!(
            before.is_none_or(|value| value == [0; 40]),
            "if the key already exists, it must hold the value that this test writes"
        );
        write(&store, 1).await.expect("the write should succeed");
        then();
        Ok(())
    }
    let fs = Disk::folder(StdFs::new(folder));
    let bugs = bug.map_or(SOUND, with);
    block_on(async {
        match name {
            "journal" => {
                let options = JournalOptions { segment_bytes: 4096, bugs };
                let opened = Journal::open(fs, "store", options).await;
                let (journal, _) = opened.map_err(|error| match error {
                    storage::JournalError::Fs(error) => EngineError::Fs(error),
                    other => panic!("{other}"),
                })?;
                journal.append(1, vec![vec![1; 40]]).await.expect("the append should succeed");
                then();
                Ok(())
            }
            "lsm" => fill(fs, AnyOptions::Lsm(engines::lsm(bugs)), then).await,
            "log" => fill(fs, AnyOptions::LogStore(engines::logstore(bugs)), then).await,
            "btree" => fill(fs, AnyOptions::BTree(engines::btree(Mode::Wal, bugs)), then).await,
            _ => fill(fs, AnyOptions::BTree(engines::btree(Mode::Rollback, bugs)), then).await,
        }
    })
}

/// The body of the child process, not a test by itself. It keeps a store open until it is killed.
#[test]
fn child_process_holds_a_store_until_killed() {
    let Some(folder) = std::env::var_os(FOLDER) else { return };
    let store =
        std::env::var(STORE).expect("the parent process should pass the store's name in the environment");
    let opened = with_store(&PathBuf::from(folder), &store, None, || {
        println!("\nopen");
        let _ = std::io::stdin().read(&mut [0]);
    });
    opened.expect("an unlocked store should open");
}

/// Another process that has a store open.
struct LockHolderProcess(Child);

impl LockHolderProcess {
    fn open(folder: &Path, store: &str) -> Self {
        let mut child =
            Command::new(std::env::current_exe().expect("the test binary's path should be known"))
                .args(["--exact", "locks::child_process_holds_a_store_until_killed", "--nocapture"])
                .envs([(FOLDER, folder.as_os_str()), (STORE, store.as_ref())])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .expect("the test binary should start as a child process");
        let mut lines =
            BufReader::new(child.stdout.take().expect("the child's stdout should be piped")).lines();
        assert!(
            lines.any(|line| line.expect("the bytes should be UTF-8") == "open"),
            "the child process should report that the store is open"
        );
        Self(child)
    }

    /// Ends it as `kill -9` does.
    fn kill(mut self) {
        self.0.kill().expect("killing the child process should succeed");
        self.0.wait().expect("waiting for the child process should succeed");
    }
}

#[test]
fn store_stays_locked_until_its_process_dies() {
    for store in STORES {
        let folder = TempFolder::new();
        let path = folder.path();
        let other = LockHolderProcess::open(path, store);
        // Windows lets nobody read a locked file, which names the holder.
        let holder =
            if cfg!(windows) { "another process".to_owned() } else { format!("process {}", other.0.id()) };
        let refused = with_store(path, store, None, || ())
            .expect_err("a store that another process has open should be refused");
        assert!(refused.is_locked(), "expected a lock error, got: {refused}");
        let store_path = path.join("store");
        let expected = format!(
            "{}: the store in this folder is open in {holder}; close it there first",
            store_path.display()
        );
        assert_eq!(refused.to_string(), expected);
        assert_eq!(verify::holder(&store_path).map(|holder| holder.to_string()), Some(holder));
        other.kill();
        assert_eq!(verify::holder(&store_path), None, "{store}: a killed process must not hold the lock");
        with_store(path, store, None, || ())
            .expect("the store should open after the process that locked it died");
    }
}

/// The planted bug `StoreNotLocked` stands in for an older version without locking.
#[test]
fn lock_file_does_not_stop_older_releases_from_opening_the_store() {
    for store in STORES {
        let folder = TempFolder::new();
        let path = folder.path();
        let lock_files = || {
            let names = std::fs::read_dir(path.join("store")).expect("the store's folder should be readable");
            let names = names.map(|entry| {
                entry
                    .expect("the folder entry should be readable")
                    .file_name()
                    .into_string()
                    .expect("the bytes should be UTF-8")
            });
            names.filter(|name| name.starts_with("0000000000.")).count()
        };
        for _ in 0..2 {
            with_store(path, store, None, || ()).expect("a store without a lock file should open");
            assert_eq!(lock_files(), 1, "{store}: opening should create one lock file");
            with_store(path, store, Some(Bug::StoreNotLocked), || ())
                .expect("a release without file locking should open a store that has a lock file");
            assert_eq!(
                lock_files(),
                0,
                "{store}: a release without file locking should remove the lock file"
            );
        }
    }
}

/// Opening a store with the wrong engine must leave no file that the right engine would refuse.
#[test]
fn opening_with_wrong_engine_leaves_no_lock_file() {
    let folder = TempFolder::new();
    with_store(folder.path(), "lsm", None, || ()).expect("a new store should open in an empty folder");
    let mistaken = with_store(folder.path(), "btree", None, || ())
        .expect_err("the B-tree should refuse an LSM's folder");
    assert!(!mistaken.is_locked(), "the refusal should not be a lock error: {mistaken}");
    with_store(folder.path(), "lsm", None, || ())
        .expect("the LSM should still open after the wrong engine tried");
}
