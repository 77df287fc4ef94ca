//! Every image that a power loss may leave, at every moment of small runs.
//!
//! A run goes through once. Before each of its disk operations, and again with that operation under
//! way, the disk's crash states are enumerated: each un-flushed sector and change of names or sizes kept or
//! dropped in every combination, then each sector torn and each fresh one full of garbage in turn. From
//! each image a store must recover to what its [`Workload`] may have been left as, go on, and find that
//! again after one more power loss that keeps nothing. The same enumeration must find a loss where a
//! sync is skipped.
//!
//! A run may have at most 12 unflushed sectors and changes of names or sizes at once, which gives at most 4 096
//! combinations per moment. `cargo test --release -p seedbed-storage --test storage crash_states` recovers twice from
//! each of 18 302 journal images and 26 447 LSM images.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::rc::Rc;

use contract::{Batch, Durability, Engine, Env, NodeId, Range, ReadStore, Seed, Time};
use sim::{DiskConfig, Event, Image, Persistence, SimEnv, World, WorldConfig, disk_profile};
use storage::any::AnyOptions;
use storage::{BTreeOptions, Journal, JournalOptions, LogStoreOptions, LsmOptions, Mode};

use crate::engines::{self, SOUND, Store};
use crate::faulty::{Disk, Faults, disk};

const NODE: NodeId = NodeId(1);
/// The most unflushed sectors and changes of names or sizes that a run may have at once.
const UNFLUSHED_MAX: usize = 12;

/// Describes a failed check.
type FailureMessage = String;

/// A workload that writes to a store, and checks the store after a crash.
///
/// To put another engine to this test, implement it, or call [`EngineWorkload`] with its options.
trait Workload: Clone + 'static {
    /// The writes that were begun and acknowledged so far.
    type Ledger: Clone + Default + 'static;

    /// A small run: at no moment more than [`UNFLUSHED_MAX`] things may be un-flushed.
    fn work(self, fs: Disk, env: SimEnv<()>, ledger: Rc<RefCell<Self::Ledger>>) -> impl Future<Output = ()>;

    /// Recovers the store after a power loss, checks it against the ledger, and returns a summary of its content.
    fn recover(self, fs: Disk, ledger: Self::Ledger)
    -> impl Future<Output = Result<Vec<u8>, FailureMessage>>;
}

/// Counts the crashes that were tried.
#[derive(Clone, Copy, Debug, Default)]
struct CrashEnumerationStats {
    moments: u64,
    images: u64,
    spoiled: u64,
    widest: usize,
}

fn world(disk: DiskConfig) -> World<()> {
    World::new(&WorldConfig { seed: Seed(1), nodes: 1, disk, ..WorldConfig::default() })
}

/// Sectors are torn at any byte, which is more than drives admit, and names survive in any subset, which is
/// more than file systems with a journal do.
fn slow_disk() -> DiskConfig {
    DiskConfig {
        slow_ppm: 0,
        torn_unit: 1,
        persistence: Persistence::PosixWeak,
        ..disk_profile("nvme").expect("the disk profile should exist")
    }
}

fn with_faults(fs: Disk, set: fn(&Faults)) -> Disk {
    set(&fs.faults);
    fs
}

/// Opens an image on a machine where nothing takes time.
fn recover<S: Workload>(
    workload: &S,
    ledger: &S::Ledger,
    image: Image,
    set: fn(&Faults),
) -> Result<Vec<u8>, FailureMessage> {
    let machine = world(disk_profile("ideal").expect("the disk profile should exist"));
    machine.put_disk(NODE, image);
    let first = run(&machine, workload.clone().recover(with_faults(disk(&machine), set), ledger.clone()))?;
    // Recovery must make its result durable: a second crash that drops all unflushed data must change nothing.
    let states = machine.crash_states(NODE);
    let barest = states.choices().next().expect("a disk has at least one crash image");
    let machine = world(disk_profile("ideal").expect("the disk profile should exist"));
    machine.put_disk(NODE, states.image(&barest));
    let again = run(&machine, workload.clone().recover(with_faults(disk(&machine), set), ledger.clone()))?;
    if again == first { Ok(first) } else { Err("a second power loss undid the recovery".to_owned()) }
}

/// Runs a future on a machine where nothing takes time.
fn run<T: 'static>(machine: &World<()>, future: impl Future<Output = T> + 'static) -> T {
    let result = Rc::new(RefCell::new(None));
    let out = Rc::clone(&result);
    machine.env(NODE).spawn(async move {
        let done = future.await;
        *out.borrow_mut() = Some(done);
    });
    while machine.next(Time::FAR).is_some() {}
    result.take().expect("the future should have finished once the world is idle")
}

/// Tries all images of all moments of a run; the first loss, if there is one.
fn enumerate<S: Workload>(workload: &S, set: fn(&Faults)) -> Result<CrashEnumerationStats, FailureMessage> {
    let world = world(slow_disk());
    let ledger = Rc::new(RefCell::new(S::Ledger::default()));
    let env = world.env(NODE);
    let fs = with_faults(disk(&world), set);
    env.spawn(workload.clone().work(fs, env.clone(), Rc::clone(&ledger)));
    let mut tried = CrashEnumerationStats::default();
    for n in 1.. {
        world.break_at_disk_op(NODE, n);
        let event = world.next(Time::FAR);
        tried
            .moment(&world, workload, &ledger, set)
            .map_err(|loss| format!("before operation {n}: {loss}"))?;
        if event.is_none() {
            break;
        }
        assert_eq!(
            event,
            Some(Event::DiskOp { node: NODE, n }),
            "the only event should be the disk breakpoint"
        );
        world.break_at_disk_op(NODE, n + 1);
        world.run_tasks();
        tried.moment(&world, workload, &ledger, set).map_err(|loss| format!("in operation {n}: {loss}"))?;
    }
    Ok(tried)
}

impl CrashEnumerationStats {
    /// Tries all images of this moment.
    fn moment<S: Workload>(
        &mut self,
        world: &World<()>,
        workload: &S,
        ledger: &Rc<RefCell<S::Ledger>>,
        set: fn(&Faults),
    ) -> Result<(), FailureMessage> {
        let states = world.crash_states(NODE);
        self.moments += 1;
        self.widest = self.widest.max(states.open());
        let ledger = ledger.borrow().clone();
        let attempt = |choices: &sim::Choices| {
            let found = recover(workload, &ledger, states.image(choices), set);
            found.map_err(|loss| format!("{loss}: survived {}", states.describe(choices)))
        };
        for choices in states.choices() {
            attempt(&choices)?;
            self.images += 1;
        }
        for choices in states.spoiled() {
            attempt(&choices)?;
            self.spoiled += 1;
        }
        Ok(())
    }
}

/// A journal with small segments, written by several tasks, one of which purges.
#[derive(Clone, Copy)]
struct JournalWorkload {
    writers: usize,
    appends: usize,
    /// The largest payload, in bytes.
    payload: usize,
    options: JournalOptions,
}

/// Payloads in the order of the calls, and which were acknowledged.
#[derive(Clone, Default)]
struct AppendHistory {
    payloads: Vec<Vec<u8>>,
    acknowledged: BTreeMap<usize, storage::SegmentId>,
    purged: usize,
}

impl JournalWorkload {
    async fn writer(self, journal: Journal<Disk>, purges: bool, records: Rc<RefCell<AppendHistory>>) {
        for _ in 0..self.appends {
            let number = {
                let records = &mut *records.borrow_mut();
                let number = records.payloads.len();
                records.payloads.push(vec![number as u8 + 1; 20 + number * 97 % self.payload]);
                number
            };
            let payload = records.borrow().payloads[number].clone();
            let segment =
                journal.append(1, vec![payload]).await.expect("I/O should succeed on a disk without faults");
            records.borrow_mut().acknowledged.insert(number, segment);
            if purges && number % 4 == 3 {
                // Record the purged range before calling `purge`, because a crash in the middle of the purge may
                // already have removed those records.
                let first =
                    records.borrow().acknowledged.iter().find(|(_, s)| **s == segment).map(|(n, _)| *n);
                let first = first.expect("the segment should hold the record just acknowledged");
                let safe = records.borrow().payloads.len().min(first);
                records.borrow_mut().purged = safe;
                journal.purge(segment).await.expect("I/O should succeed on a disk without faults");
            }
        }
    }
}

impl Workload for JournalWorkload {
    type Ledger = AppendHistory;

    async fn work(self, fs: Disk, env: SimEnv<()>, records: Rc<RefCell<AppendHistory>>) {
        let (journal, _) =
            Journal::open(fs, "j", self.options).await.expect("I/O should succeed on a disk without faults");
        for writer in 0..self.writers {
            env.spawn(self.writer(journal.clone(), writer == 0, Rc::clone(&records)));
        }
    }

    async fn recover(self, fs: Disk, records: AppendHistory) -> Result<Vec<u8>, FailureMessage> {
        let opened = Journal::open(fs, "j", self.options).await.map_err(|error| error.to_string())?;
        let entries = opened.1.entries;
        let is = |entry: &storage::JournalEntry, number: usize| {
            records.payloads.get(number) == Some(&entry.payload)
        };
        let first =
            entries.first().map_or(Some(0), |entry| (0..records.payloads.len()).find(|n| is(entry, *n)));
        let first = first.ok_or("the first record was never appended")?;
        for (entry, number) in entries.iter().zip(first..) {
            if !is(entry, number) {
                return Err(format!("record {number} differs from the appended record"));
            }
        }
        if first > records.purged {
            return Err(format!("record {} is gone from the beginning", records.purged));
        }
        match records.acknowledged.last_key_value() {
            Some((last, _)) if *last >= first + entries.len() => {
                Err(format!("acknowledged record {last} is gone"))
            }
            _ => Ok(entries.iter().flat_map(|entry| entry.payload.clone()).collect()),
        }
    }
}

/// A run of batches on any engine.
#[derive(Clone, Copy)]
struct EngineWorkload {
    options: AnyOptions,
    batches: usize,
    /// The interval between synced batches.
    syncs_every: usize,
    /// The number of batches between rounds of maintenance.
    maintains_every: usize,
}

/// How many batches were begun, and how many of them are promised.
#[derive(Clone, Copy, Default)]
struct BatchCounts {
    begun: usize,
    promised: usize,
}

/// Every batch also writes its own number, which identifies the recovered prefix.
fn batch(number: usize) -> Batch {
    let mut batch = Batch::default();
    batch.put("number", (number as u64).to_le_bytes());
    for i in 0..number % 3 {
        let key = format!("key{}", (number * 5 + i * 3) % 7);
        match (number + i) % 4 {
            0 => batch.delete(key),
            _ => batch.put(key, vec![number as u8; number * 13 % 40]),
        }
    }
    batch
}

/// The content after a number of batches.
fn content(batches: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut content = BTreeMap::new();
    for change in (0..batches).flat_map(|number| batch(number).changes) {
        match change {
            contract::Change::Put { key, value, .. } => drop(content.insert(key, value)),
            contract::Change::Delete { key, .. } => drop(content.remove(&key)),
            contract::Change::DeleteRange { .. } => unreachable!("these batches contain no range deletion"),
        }
    }
    content.into_iter().collect()
}

impl Workload for EngineWorkload {
    type Ledger = BatchCounts;

    async fn work(self, fs: Disk, _: SimEnv<()>, batches: Rc<RefCell<BatchCounts>>) {
        let store =
            Store::open(&fs, "s", &self.options).await.expect("I/O should succeed on a disk without faults");
        for number in 0..self.batches {
            batches.borrow_mut().begun = number + 1;
            let synced = number % self.syncs_every == self.syncs_every - 1;
            let durability = if synced { Durability::Synced } else { Durability::Lazy };
            store
                .write(batch(number), durability)
                .await
                .expect("I/O should succeed on a disk without faults");
            if synced {
                batches.borrow_mut().promised = number + 1;
            }
            if number % self.maintains_every == self.maintains_every - 1 {
                while store.needs_maintenance()
                    && store.maintain().await.expect("I/O should succeed on a disk without faults")
                {
                }
            }
        }
    }

    async fn recover(self, fs: Disk, batches: BatchCounts) -> Result<Vec<u8>, FailureMessage> {
        let text = |error: contract::EngineError| error.to_string();
        let store = Store::open(&fs, "s", &self.options).await.map_err(text)?;
        store.verify().await.map_err(text)?;
        let number = store.get(b"number").await.map_err(text)?;
        let found = number.map_or(0, |n| {
            u64::from_le_bytes(n.try_into().expect("the stored number should have 8 bytes")) as usize + 1
        });
        if !(batches.promised..=batches.begun).contains(&found) {
            let BatchCounts { begun, promised } = batches;
            return Err(format!("{found} batches are there, of {begun} begun and {promised} promised"));
        }
        if store.scan(Range::all(), usize::MAX).await.map_err(text)? != content(found) {
            return Err(format!("the content is not that after {found} batches"));
        }
        Ok(found.to_le_bytes().to_vec())
    }
}

fn healthy(_: &Faults) {}

fn journals() -> impl Iterator<Item = JournalWorkload> {
    let options = |segment_bytes| JournalOptions { segment_bytes, ..JournalOptions::default() };
    let runs =
        [(1, 12, 300, 512), (1, 9, 300, 2048), (2, 5, 300, 1024), (3, 4, 300, 4096), (6, 3, 1500, 16384)];
    runs.into_iter().map(move |(writers, appends, payload, bytes)| JournalWorkload {
        writers,
        appends,
        payload,
        options: options(bytes),
    })
}

fn lsms() -> impl Iterator<Item = EngineWorkload> {
    let options = |memtable_bytes| LsmOptions {
        memtable_bytes,
        block_bytes: 128,
        l0_tables: 2,
        level_bytes: 512,
        table_bytes: 256,
        block_cache_bytes: 1024,
        ..LsmOptions::default()
    };
    let runs = [(12, 128, 3, 2), (14, 256, 3, 3), (9, 4096, 3, 4), (150, 16384, 75, 150)];
    runs.into_iter().map(move |(batches, bytes, syncs_every, maintains_every)| EngineWorkload {
        options: AnyOptions::Lsm(options(bytes)),
        batches,
        syncs_every,
        maintains_every,
    })
}

fn logstores() -> impl Iterator<Item = EngineWorkload> {
    let runs = [(12, 256, 3, 2), (14, 512, 3, 3), (9, 4096, 3, 4)];
    runs.into_iter().map(|(batches, segment_bytes, syncs_every, maintains_every)| EngineWorkload {
        options: AnyOptions::LogStore(LogStoreOptions {
            segment_bytes,
            step_bytes: 128,
            ..LogStoreOptions::default()
        }),
        batches,
        syncs_every,
        maintains_every,
    })
}

fn btrees(mode: Mode) -> impl Iterator<Item = EngineWorkload> {
    let runs = [(12, 4096, 2, 3), (9, 16384, 3, 4)];
    runs.into_iter().map(move |(batches, wal_bytes, syncs_every, maintains_every)| EngineWorkload {
        options: AnyOptions::BTree(BTreeOptions { wal_bytes, ..engines::btree(mode, SOUND) }),
        batches,
        syncs_every,
        maintains_every,
    })
}

/// All images of all runs are recovered from, and no run is too wide to try them all.
fn survives<S: Workload>(runs: impl Iterator<Item = S>, images_least: u64) {
    let mut images = 0;
    for (number, workload) in runs.enumerate() {
        let tried = enumerate(&workload, healthy).unwrap_or_else(|loss| panic!("run {number}: {loss}"));
        println!("run {number}: {tried:?}");
        assert!(
            tried.widest <= UNFLUSHED_MAX,
            "run {number} has {} unflushed changes at once, too many to enumerate",
            tried.widest
        );
        images += tried.images + tried.spoiled;
    }
    assert!(images >= images_least, "only {images} crash images were tried");
}

#[test]
fn journal_recovers_from_every_crash_image() {
    survives(journals(), 15_000);
}

#[test]
fn lsm_recovers_from_every_crash_image() {
    survives(lsms(), 10_000);
}

#[test]
fn log_store_recovers_from_every_crash_image() {
    survives(logstores(), 1_000);
}

#[test]
fn wal_btree_recovers_from_every_crash_image() {
    survives(btrees(Mode::Wal), 1_000);
}

#[test]
fn rollback_btree_recovers_from_every_crash_image() {
    survives(btrees(Mode::Rollback), 1_000);
}

/// The enumeration finds a loss if file syncs or directory syncs do nothing.
#[test]
fn crash_enumeration_detects_ignored_syncs() {
    let no_file_syncs: fn(&Faults) = |faults| faults.ignores_file_syncs.set(true);
    let no_dir_syncs: fn(&Faults) = |faults| faults.ignores_dir_syncs.set(true);
    for set in [no_file_syncs, no_dir_syncs] {
        for journal in journals() {
            enumerate(&journal, set).expect_err("ignoring syncs should make the journal lose data");
        }
        for lsm in lsms() {
            enumerate(&lsm, set).expect_err("ignoring syncs should make the engine lose data");
        }
        for logstore in logstores() {
            enumerate(&logstore, set).expect_err("ignoring syncs should make the engine lose data");
        }
        for btree in btrees(Mode::Wal).chain(btrees(Mode::Rollback)) {
            enumerate(&btree, set).expect_err("ignoring syncs should make the engine lose data");
        }
    }
}
