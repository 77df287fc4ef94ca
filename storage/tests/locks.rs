//! A store that is open cannot be opened again: not in its own process, not in another, and not until that is gone.
//!
//! The other process is this very program, which runs one of its tests again: `another_process`.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use contract::{Batch, Bug, Durability, Engine, EngineError, Range, ReadStore};
use storage::any::AnyOptions;
use storage::{Journal, JournalOptions, Lsm, Mode, StdFs, verify};

use crate::engines::{self, SOUND, Store, on_every_engine, with};
use crate::faulty::{Disk, disk};
use crate::ground::{Folder, NODE, block_on, run, world};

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

/// Opens a store twice and writes to it from each side that could open it. What comes of it, if not what was
/// promised.
pub(crate) fn opened_twice(options: AnyOptions) -> Result<(), String> {
    let world = world(1, "ideal");
    let fs = disk(&world);
    run(&world, async move {
        let first = Store::open(&fs, "store", &options).await.expect("nobody has it open");
        let second = match Store::open(&fs, "store", &options).await {
            Err(refused) if refused.is_locked() => None,
            second => Some(second.expect("it is as a crash would have left it")),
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

/// Whoever still refers to a store of a node that went down keeps nobody out.
#[test]
fn a_crash_ends_a_lock() {
    for power in [false, true] {
        let world = world(1, "ideal");
        let open = |fs: Disk| async move { Lsm::open(&fs, "store", &engines::lsm(SOUND)).await };
        let before = run(&world, open(disk(&world))).expect("nobody has it open");
        assert!(run(&world, open(disk(&world))).is_err_and(|refused| refused.is_locked()));
        if power {
            world.crash(NODE);
        } else {
            world.kill(NODE);
        }
        world.restart(NODE);
        let after = run(&world, open(disk(&world))).expect("who had it open is gone");
        drop(before);
        assert!(
            run(&world, open(disk(&world))).is_err_and(|refused| refused.is_locked()),
            "not its own lock"
        );
        drop(after);
        run(&world, open(disk(&world))).expect("it was closed");
    }
}

/// Every kind of store, by a name.
const STORES: [&str; 5] = ["journal", "lsm", "log", "btree", "btree-rollback"];

/// Opens a store of a real folder, writes to it, and does something before it is closed. The error is that of the
/// opening.
fn with_store(folder: &Path, name: &str, bug: Option<Bug>, then: fn()) -> Result<(), EngineError> {
    async fn fill(fs: Disk, options: AnyOptions, then: fn()) -> Result<(), EngineError> {
        let store = Store::open(&fs, "store", &options).await?;
        let before = store.get(&[1, 0]).await?;
        assert!(before.is_none_or(|value| value == [0; 40]), "what is there was written here");
        write(&store, 1).await.expect("writes");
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
                journal.append(1, vec![vec![1; 40]]).await.expect("appends");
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

/// Not a test by itself: what the other process does. It has a store open until it is killed.
#[test]
fn another_process() {
    let Some(folder) = std::env::var_os(FOLDER) else { return };
    let store = std::env::var(STORE).expect("it comes with the folder");
    let opened = with_store(&PathBuf::from(folder), &store, None, || {
        println!("\nopen");
        let _ = std::io::stdin().read(&mut [0]);
    });
    opened.expect("nobody has it open");
}

/// Another process that has a store open.
struct Other(Child);

impl Other {
    fn open(folder: &Path, store: &str) -> Self {
        let mut child = Command::new(std::env::current_exe().expect("a program"))
            .args(["--exact", "locks::another_process", "--nocapture"])
            .envs([(FOLDER, folder.as_os_str()), (STORE, store.as_ref())])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("this program runs");
        let mut said = BufReader::new(child.stdout.take().expect("a pipe")).lines();
        assert!(said.any(|line| line.expect("text") == "open"), "it opens the store");
        Self(child)
    }

    /// Ends it as `kill -9` does.
    fn kill(mut self) {
        self.0.kill().expect("it runs");
        self.0.wait().expect("it is ours");
    }
}

#[test]
fn a_store_belongs_to_one_process_until_that_is_gone() {
    for store in STORES {
        let folder = Folder::new();
        let path = folder.path();
        let other = Other::open(path, store);
        let number = other.0.id();
        let refused = with_store(path, store, None, || ()).expect_err("another process has it open");
        assert!(refused.is_locked(), "{refused}");
        let place = path.join("store");
        let told = format!(
            "{}: the store in this folder is open in process {number}; close it there first",
            place.display()
        );
        assert_eq!(refused.to_string(), told);
        assert_eq!(
            verify::holder(&place).map(|holder| holder.to_string()),
            Some(format!("process {number}"))
        );
        other.kill();
        assert_eq!(verify::holder(&place), None, "{store}");
        with_store(path, store, None, || ()).expect("who had it open is gone");
    }
}

/// Versions that know no locks are what a planted bug makes of this one.
#[test]
fn a_lock_file_disturbs_no_older_version() {
    for store in STORES {
        let folder = Folder::new();
        let path = folder.path();
        let lock_files = || {
            let names = std::fs::read_dir(path.join("store")).expect("a store");
            let names = names.map(|entry| entry.expect("an entry").file_name().into_string().expect("text"));
            names.filter(|name| name.starts_with("0000000000.")).count()
        };
        for _ in 0..2 {
            with_store(path, store, None, || ()).expect("a store of an older version, or none");
            assert_eq!(lock_files(), 1, "{store}");
            with_store(path, store, Some(Bug::StoreNotLocked), || ()).expect("a store of this version");
            assert_eq!(lock_files(), 0, "{store}: it went as something that was not completed");
        }
    }
}

/// Who mistakes a store for one of another engine leaves nothing in it that its own engine would refuse.
#[test]
fn a_mistaken_engine_leaves_no_lock_file() {
    let folder = Folder::new();
    with_store(folder.path(), "lsm", None, || ()).expect("an empty folder");
    let mistaken = with_store(folder.path(), "btree", None, || ()).expect_err("it is none of its own");
    assert!(!mistaken.is_locked(), "{mistaken}");
    with_store(folder.path(), "lsm", None, || ()).expect("it is as it was");
}
