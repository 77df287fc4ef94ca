//! Crashes at every moment of long runs, and what must be there afterwards: a prefix of the batches, each
//! whole, with all that was promised; and every checkpoint that was completed.
//!
//! A run of 2 000 batches goes through once, with a writer, a task that flushes and one that maintains and
//! takes checkpoints. Before each of its disk operations, and again with that operation under way, images are
//! drawn of what a crash would leave of the disk. From each a store is opened, checked, and written to; then
//! the power fails again, and it is checked again. Every fourth time the power fails in the middle of the
//! recovery, too.
//!
//! `CRASHES=200000 cargo test --release -p seedbed-storage --test storage crash_cycles` spreads about that many crashes
//! (199 032) over five engines and four kinds of crash. It takes about 3 minutes of CPU time. The default is 6 000. The
//! same cycles must find a loss if a sync is skipped.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use contract::{Durability, Engine, EngineStats, Env, Fs, NodeId, ReadStore, Seed, Time};
use sim::fault::Garbage;
use sim::{DiskConfig, Event, Fault, Image, Persistence, SimEnv, World, WorldConfig, disk_profile};
use storage::any::AnyOptions;
use storage::{BTreeOptions, LogStoreOptions, LsmOptions, Mode};

use crate::engines::{self, SOUND, Store};
use crate::faulty::{Disk, Faults, disk};
use crate::script::{BatchScript, FailureMessage, batch, describe};

const NODE: NodeId = NodeId(1);

/// The kind of crash, and its effect on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CrashKind {
    /// Any subset of unflushed sectors survives, and a prefix of the changes to names and sizes.
    PowerLoss,
    /// Names survive in any subset, and sectors are torn at any byte.
    Unordered,
    /// Unflushed sectors may also hold garbage.
    Garbage,
    /// The process dies; the power fails only after the recovery.
    Kill,
}

pub(crate) const CRASH_KINDS: [CrashKind; 4] =
    [CrashKind::PowerLoss, CrashKind::Unordered, CrashKind::Garbage, CrashKind::Kill];

/// One engine under one kind of crash.
#[derive(Clone)]
pub(crate) struct CrashTrial {
    pub(crate) options: AnyOptions,
    pub(crate) end: CrashKind,
    pub(crate) batches: usize,
    /// Sets the disk's faults.
    pub(crate) set: fn(&Faults),
}

/// How many batches a run has begun, and how many of them must survive a crash.
#[derive(Clone, Default)]
struct WriteProgress {
    begun: usize,
    promised: usize,
    /// The number of writes that have returned.
    returned: usize,
    /// Completed checkpoints, each with the least and the largest number of batches it may hold.
    checkpoints: Vec<(String, usize, usize)>,
    stats: EngineStats,
}

/// Counts the crashes that were tried.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CrashTrialStats {
    pub(crate) operations: u64,
    pub(crate) crashes: u64,
    pub(crate) stats: EngineStats,
    pub(crate) checkpoints: usize,
    pub(crate) torn: u64,
}

/// Syncs the store, and records in the ledger which batches are then durable.
async fn sync(store: &Store, ledger: &RefCell<WriteProgress>) {
    let returned = ledger.borrow().returned;
    store.sync().await.expect("I/O should succeed on a disk without faults");
    let mut ledger = ledger.borrow_mut();
    ledger.promised = ledger.promised.max(returned);
}

async fn writer(store: Store, env: SimEnv<()>, batches: usize, ledger: Rc<RefCell<WriteProgress>>) {
    for number in 0..batches {
        ledger.borrow_mut().begun = number + 1;
        // Leave long stretches without a synced write, so that unflushed data reaches the files.
        let synced = number % 6 == 0 && number / 25 % 2 == 0;
        let durability = if synced { Durability::Synced } else { Durability::Lazy };
        store.write(batch(number), durability).await.expect("I/O should succeed on a disk without faults");
        {
            let mut ledger = ledger.borrow_mut();
            ledger.returned = number + 1;
            if synced {
                ledger.promised = ledger.promised.max(number + 1);
            }
        }
        if number % 50 == 49 {
            sync(&store, &ledger).await;
        }
        if number % 16 == 0 {
            env.sleep(Duration::from_micros(500)).await;
        }
    }
}

/// Flushes beside the writer, and holds snapshots meanwhile.
async fn syncer(store: Store, env: SimEnv<()>, batches: usize, ledger: Rc<RefCell<WriteProgress>>) {
    while ledger.borrow().returned < batches {
        let snapshot = store.snapshot();
        sync(&store, &ledger).await;
        env.sleep(Duration::from_micros(3700)).await;
        snapshot.get(b"number").await.expect("I/O should succeed on a disk without faults");
    }
}

async fn maintainer(
    store: Store,
    (fs, env): (Disk, SimEnv<()>),
    batches: usize,
    ledger: Rc<RefCell<WriteProgress>>,
) {
    let (mut copies, mut next) = (0, batches / 20);
    loop {
        let (returned, begun) = (ledger.borrow().returned, ledger.borrow().begun);
        if begun >= next {
            next += batches / 10;
            if copies >= 2 {
                ledger.borrow_mut().checkpoints.remove(0);
                fs.remove_dir(&format!("copy{}", copies - 2))
                    .await
                    .expect("I/O should succeed on a disk without faults");
            }
            let dir = format!("copy{copies}");
            copies += 1;
            store.checkpoint(&dir).await.expect("I/O should succeed on a disk without faults");
            let most = ledger.borrow().begun;
            ledger.borrow_mut().checkpoints.push((dir, returned, most));
        }
        if store.needs_maintenance() {
            store.maintain().await.expect("I/O should succeed on a disk without faults");
        } else if returned == batches {
            ledger.borrow_mut().stats = store.stats();
            return;
        } else {
            env.sleep(Duration::from_micros(300)).await;
        }
    }
}

impl CrashTrial {
    fn world(&self, profile: &str) -> World<()> {
        let (persistence, torn_unit) = match self.end {
            CrashKind::Unordered => (Persistence::PosixWeak, 1),
            _ => (Persistence::Journalled, 512),
        };
        let profile = disk_profile(profile).expect("the disk profile should exist");
        let disk = DiskConfig { slow_ppm: 0, persistence, torn_unit, ..profile };
        let world = World::new(&WorldConfig { seed: Seed(1), nodes: 1, disk, ..WorldConfig::default() });
        if self.end == CrashKind::Garbage {
            let _ = world.inject(&Fault::Garbage(Garbage { node: NODE, ppm: 500_000 }));
        }
        world
    }

    fn fs(&self, world: &World<()>) -> Disk {
        let fs = disk(world);
        (self.set)(&fs.faults);
        fs
    }

    /// A world in which the run has begun.
    fn begin(&self, ledger: &Rc<RefCell<WriteProgress>>) -> World<()> {
        let world = self.world("nvme");
        let (fs, env) = (self.fs(&world), world.env(NODE));
        let (ledger, options, batches) = (Rc::clone(ledger), self.options, self.batches);
        world.env(NODE).spawn(async move {
            let store = Store::open(&fs, "store", &options)
                .await
                .expect("I/O should succeed on a disk without faults");
            env.spawn(writer(store.clone(), env.clone(), batches, Rc::clone(&ledger)));
            env.spawn(syncer(store.clone(), env.clone(), batches, Rc::clone(&ledger)));
            env.spawn(maintainer(store, (fs, env.clone()), batches, ledger));
        });
        world
    }

    /// A world of the same kind that boots from an image.
    fn boot(&self, image: Image) -> World<()> {
        let machine = self.world("ideal");
        machine.put_disk(NODE, image);
        machine
    }

    fn image(&self, world: &World<()>, end: CrashKind, number: u64) -> Image {
        if end == CrashKind::Kill {
            world.image_after_kill(NODE)
        } else {
            world.image_after_crash(NODE, number)
        }
    }

    /// Spreads about `crashes` crashes over the disk operations of a run. Returns the first failure.
    pub(crate) fn tries(&self, crashes: u64) -> Result<CrashTrialStats, FailureMessage> {
        let script = Rc::new(BatchScript::new(self.batches + 8));
        let ledger = Rc::new(RefCell::new(WriteProgress::default()));
        let whole = self.begin(&ledger);
        assert_eq!(
            whole.next(Time::FAR),
            None,
            "the run without crashes should finish without a simulator event"
        );
        // `operations` only estimates the number of disk operations in the run with crashes below. That run pauses at
        // each disk operation, which changes how the tasks interleave.
        let operations = whole.disk_ops(NODE);
        let whole = ledger.take();
        assert_eq!(whole.returned, self.batches, "the run should write every batch");
        let (stats, checkpoints) = (whole.stats, whole.checkpoints.len());
        let mut tried = CrashTrialStats { operations, stats, checkpoints, ..CrashTrialStats::default() };
        let world = self.begin(&ledger);
        let moments = operations * 2;
        let mut moment = 0;
        let mut here = |world: &World<()>, n: u64, phase: &str| -> Result<(), FailureMessage> {
            let numbers = moment * crashes / moments..(moment + 1) * crashes / moments;
            moment += 1;
            for number in numbers {
                let image = self.image(world, self.end, number);
                let ledger = ledger.borrow().clone();
                tried.torn += u64::from(self.cycle(image, &script, ledger, number).map_err(|loss| {
                    format!("{:?}, {phase} operation {n} of {operations}, crash {number}: {loss}", self.end)
                })?);
                tried.crashes += 1;
            }
            Ok(())
        };
        for n in 1.. {
            world.break_at_disk_op(NODE, n);
            let event = world.next(Time::FAR);
            here(&world, n, "before")?;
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
            here(&world, n, "in")?;
        }
        assert_eq!(ledger.borrow().returned, self.batches, "the run should write every batch");
        Ok(tried)
    }

    /// Recovers from an image, writes on, loses power, and recovers again. Whether something was cut off.
    fn cycle(
        &self,
        image: Image,
        script: &Rc<BatchScript>,
        ledger: WriteProgress,
        number: u64,
    ) -> Result<bool, FailureMessage> {
        let mut machine = self.boot(image);
        if number % 4 == 3 {
            // In every fourth cycle, cut the power again in the middle of the recovery.
            machine.break_at_disk_op(NODE, 1 + number / 4 % 13);
            let (fs, options) = (self.fs(&machine), self.options);
            machine.env(NODE).spawn(async move { drop(Store::open(&fs, "store", &options).await) });
            let _ = machine.next(Time::FAR);
            machine = self.boot(machine.image_after_crash(NODE, number));
        }
        let found = Rc::new(Cell::new((0, false)));
        let (out, expected) = (Rc::clone(&found), Rc::clone(script));
        let (fs, options, copies) = (self.fs(&machine), self.options, number.is_multiple_of(3));
        run(&machine, async move {
            out.set(recover(&fs, options, &expected, &ledger, copies).await?);
            Ok(())
        })?;
        let (count, torn) = found.get();
        let again = self.boot(machine.image_after_crash(NODE, number));
        let (fs, options, script) = (self.fs(&again), self.options, Rc::clone(script));
        run(&again, async move {
            let store =
                Store::open(&fs, "store", &options).await.map_err(|e| format!("the second time: {e}"))?;
            match script.held(&store).await {
                Ok(held) if held == count => Ok(()),
                Ok(held) => Err(format!("{count} promised batches became {held} after a second crash")),
                Err(loss) => Err(format!("after a second crash: {loss}")),
            }
        })?;
        Ok(torn)
    }
}

/// Opens the store, checks it, and writes three more batches. Returns its batch count, and whether it had a torn tail.
async fn recover(
    fs: &Disk,
    options: AnyOptions,
    script: &BatchScript,
    ledger: &WriteProgress,
    copies: bool,
) -> Result<(usize, bool), FailureMessage> {
    let store = Store::open(fs, "store", &options).await.map_err(describe)?;
    let mut count = script.held(&store).await?;
    if count < ledger.promised || count > ledger.begun {
        let WriteProgress { begun, promised, .. } = ledger;
        return Err(format!("{count} batches are there, of {begun} begun and {promised} promised"));
    }
    if copies {
        for (dir, least, most) in &ledger.checkpoints {
            let copy = Store::open(fs, dir, &options).await.map_err(|error| format!("{dir}: {error}"))?;
            let held = script.held(&copy).await.map_err(|loss| format!("{dir}: {loss}"))?;
            if held < *least || held > *most {
                return Err(format!("{dir}: {held} batches instead of {least} to {most}"));
            }
        }
    }
    for _ in 0..3 {
        store.write(batch(count), Durability::Lazy).await.map_err(describe)?;
        count += 1;
    }
    store.sync().await.map_err(describe)?;
    store.maintain().await.map_err(describe)?;
    Ok((count, !store.torn_tails().is_empty()))
}

/// Runs a future on a machine where nothing takes time.
fn run(
    machine: &World<()>,
    future: impl Future<Output = Result<(), FailureMessage>> + 'static,
) -> Result<(), FailureMessage> {
    let result = Rc::new(RefCell::new(None));
    let out = Rc::clone(&result);
    machine.env(NODE).spawn(async move {
        let done = future.await;
        *out.borrow_mut() = Some(done);
    });
    while machine.next(Time::FAR).is_some() {}
    result.take().expect("the future should have finished once the world is idle")
}

pub(crate) fn no_faults(_: &Faults) {}

/// Batches of a run.
const BATCHES: usize = 2000;
/// Five engines times four kinds of crash.
const TRIALS: u64 = 5 * 4;

/// How many crashes each trial tries.
fn crashes() -> u64 {
    let all =
        std::env::var("CRASHES").map_or(6000, |crashes| crashes.parse().expect("CRASHES should be a number"));
    all / TRIALS
}

/// Tests an engine with every kind of crash.
fn survives(name: &str, options: AnyOptions) {
    for end in CRASH_KINDS {
        let trial = CrashTrial { options, end, batches: BATCHES, set: no_faults };
        let tried = trial.tries(crashes()).unwrap_or_else(|loss| panic!("{name}: {loss}"));
        println!("{name}, {end:?}: {tried:?}");
        let CrashTrialStats { stats, checkpoints, .. } = tried;
        assert!(
            stats.flushes > 20 && stats.compactions > 3,
            "{name}: too few flushes or compactions: {stats:?}"
        );
        assert!(checkpoints > 0, "{name}: the run took no checkpoint");
        assert!(
            tried.crashes.abs_diff(crashes()) <= 1 + crashes() / 20 && tried.operations > 300,
            "wrong number of crashes, or too few disk operations: {tried:?}"
        );
    }
}

pub(crate) fn lsm() -> LsmOptions {
    LsmOptions { memtable_bytes: 4096, level_bytes: 8192, table_bytes: 4096, ..engines::lsm(SOUND) }
}

pub(crate) fn lsm_tiered() -> LsmOptions {
    LsmOptions { memtable_bytes: 4096, ..engines::lsm_tiered(SOUND) }
}

pub(crate) fn logstore() -> LogStoreOptions {
    LogStoreOptions { segment_bytes: 4096, step_bytes: 4096, ..engines::logstore(SOUND) }
}

/// Pages of two sectors, so that a page can be torn; a pool so small that pages are written without a flush.
pub(crate) fn btree(mode: Mode) -> BTreeOptions {
    BTreeOptions { page_bytes: 1024, pool_bytes: 0, ..engines::btree(mode, SOUND) }
}

#[test]
fn leveled_lsm_survives_crash_cycles() {
    survives("lsm", AnyOptions::Lsm(lsm()));
}

#[test]
fn tiered_lsm_survives_crash_cycles() {
    survives("lsm-tiered", AnyOptions::Lsm(lsm_tiered()));
}

#[test]
fn log_store_survives_crash_cycles() {
    survives("log", AnyOptions::LogStore(logstore()));
}

#[test]
fn wal_btree_survives_crash_cycles() {
    survives("btree", AnyOptions::BTree(btree(Mode::Wal)));
}

#[test]
fn rollback_btree_survives_crash_cycles() {
    survives("btree-rollback", AnyOptions::BTree(btree(Mode::Rollback)));
}

/// Where syncs of files, or of folders, do nothing, the same cycles find a loss.
fn needs_its_syncs(name: &str, options: AnyOptions) {
    let no_file_syncs: fn(&Faults) = |faults| faults.ignores_file_syncs.set(true);
    let no_dir_syncs: fn(&Faults) = |faults| faults.ignores_dir_syncs.set(true);
    for set in [no_file_syncs, no_dir_syncs] {
        let trial = CrashTrial { options, end: CrashKind::Unordered, batches: 200, set };
        let loss = trial.tries(1000).expect_err("ignoring syncs should lose data");
        println!("{name}: {loss}");
    }
}

#[test]
fn every_engine_loses_data_if_syncs_are_ignored() {
    needs_its_syncs("lsm", AnyOptions::Lsm(lsm()));
    needs_its_syncs("lsm-tiered", AnyOptions::Lsm(lsm_tiered()));
    needs_its_syncs("log", AnyOptions::LogStore(logstore()));
    needs_its_syncs("btree", AnyOptions::BTree(btree(Mode::Wal)));
    needs_its_syncs("btree-rollback", AnyOptions::BTree(btree(Mode::Rollback)));
}
