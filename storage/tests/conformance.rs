//! Every engine must behave like sorted maps (see `model`) for any sequence of operations, on a simulated disk and in a
//! real folder.
//!
//! `PROPTEST_CASES=10000 cargo test -p seedbed-storage --test storage conformance` runs 10 000 sequences for each of
//! five engines on each file system. It takes about 15 minutes of CPU time. Real folders are created under `TMPDIR`; a
//! RAM disk makes their flushes cheap.

use std::time::Duration;

use contract::{Batch, Change, Durability, Engine, Family, Fs, Order, ReadStore};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestCaseError, TestRunner};
use storage::any::{AnyOptions, AnySnapshot};

use crate::engines::{Store, on_every_engine};
use crate::faulty::{Disk, disk};
use crate::harness::{NODE, TempFolder, block_on, run, world};
use crate::model::{FAMILIES, OwnedRange, StoreModel, settle};

#[derive(Clone, Debug)]
pub(crate) enum StoreOperation {
    Write(Batch, bool),
    Get(Family, Vec<u8>),
    Scan(OwnedRange, usize),
    /// Take a snapshot. Only the newest three are kept.
    Snapshot,
    /// Read a key and a range of each snapshot.
    ReadSnapshots(OwnedRange, usize),
    Sync,
    Maintain,
    /// Sync, open anew, perhaps with other options, and forget the snapshots.
    Reopen(bool),
    Verify,
    /// Take a checkpoint. Only the newest two are kept.
    Checkpoint,
    /// Open each checkpoint, compare it, and write to it.
    WriteCheckpoints(Batch),
}

/// Few keys, so that they are overwritten; some share long prefixes, some do not fit into a page, and one
/// is empty.
fn key() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        8 => (0u8..24).prop_map(|i| vec![i]),
        8 => (0u16..40).prop_map(|i| format!("a/long/shared/prefix/{i:03}").into_bytes()),
        2 => (0u16..200).prop_map(|i| i.to_be_bytes().to_vec()),
        2 => (0u16..30).prop_map(|i| [vec![b'k'; 300], i.to_be_bytes().to_vec()].concat()),
        1 => (0u16..6, 0usize..4).prop_map(|(i, n)| [vec![b'x'; 104 + n], i.to_be_bytes().to_vec()].concat()),
        1 => (0u16..4).prop_map(|i| [vec![b'z'; 900], i.to_be_bytes().to_vec(), vec![1; 300]].concat()),
        1 => Just(Vec::new()),
        2 => vec(prop_oneof![Just(0u8), Just(255u8), any::<u8>()], 0..3),
    ]
}

fn value() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        20 => vec(any::<u8>(), 0..60),
        3 => (60usize..130, any::<u8>()).prop_map(|(len, byte)| vec![byte; len]),
        1 => (130usize..3000, any::<u8>()).prop_map(|(len, byte)| vec![byte; len]),
    ]
}

fn family() -> impl Strategy<Value = Family> {
    prop_oneof![6 => Just(FAMILIES[0]), 1 => Just(FAMILIES[1]), 1 => Just(FAMILIES[2])]
}

fn range() -> impl Strategy<Value = OwnedRange> {
    (family(), key(), prop::option::weighted(0.8, key()), any::<bool>()).prop_map(
        |(family, from, to, descending)| OwnedRange {
            family,
            from,
            to,
            order: if descending { Order::Descending } else { Order::Ascending },
        },
    )
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        18 => (family(), key(), value()).prop_map(|(family, key, value)| Change::Put { family, key, value }),
        6 => (family(), key()).prop_map(|(family, key)| Change::Delete { family, key }),
        // The range may end before it begins. Such a deletion must change nothing.
        1 => range().prop_map(|OwnedRange { family, from, to, .. }| Change::DeleteRange { family, from, to }),
    ]
}

fn batch() -> impl Strategy<Value = Batch> {
    let changes = prop_oneof![9 => vec(change(), 0..6), 1 => vec(change(), 6..14)];
    changes.prop_map(|changes| Batch { changes })
}

fn operation() -> impl Strategy<Value = StoreOperation> {
    prop_oneof![
        24 => (batch(), prop::bool::weighted(0.1)).prop_map(|(batch, synced)| StoreOperation::Write(batch, synced)),
        8 => (family(), key()).prop_map(|(family, key)| StoreOperation::Get(family, key)),
        6 => (range(), 0usize..50).prop_map(|(range, limit)| StoreOperation::Scan(range, limit)),
        2 => Just(StoreOperation::Snapshot),
        4 => (range(), 0usize..20).prop_map(|(range, limit)| StoreOperation::ReadSnapshots(range, limit)),
        2 => Just(StoreOperation::Sync),
        8 => Just(StoreOperation::Maintain),
        2 => prop::bool::weighted(0.3).prop_map(StoreOperation::Reopen),
        2 => Just(StoreOperation::Verify),
        1 => Just(StoreOperation::Checkpoint),
        1 => batch().prop_map(StoreOperation::WriteCheckpoints),
    ]
}

/// A store under test, and what it must hold.
struct StoreUnderTest {
    fs: Disk,
    /// The current options, then those that a reopen may switch to.
    options: [AnyOptions; 2],
    /// `None` only during a reopen.
    engine: Option<Store>,
    model: StoreModel,
    snapshots: Vec<(AnySnapshot<Disk>, StoreModel)>,
    checkpoints: Vec<(String, StoreModel)>,
    checkpoints_taken: u32,
}

impl StoreUnderTest {
    async fn new(fs: Disk, options: [AnyOptions; 2]) -> Self {
        let engine = Store::open(&fs, "a/store", &options[0]).await.expect("the store should open");
        let (engine, model) = (Some(engine), StoreModel::default());
        let (snapshots, checkpoints) = (Vec::new(), Vec::new());
        Self { fs, options, engine, model, snapshots, checkpoints, checkpoints_taken: 0 }
    }

    fn engine(&self) -> &Store {
        self.engine.as_ref().expect("the store should be open, except in the middle of a reopen")
    }

    async fn apply(&mut self, operation: StoreOperation) -> Result<(), TestCaseError> {
        match operation {
            StoreOperation::Write(batch, synced) => {
                self.model.apply(&batch);
                let durability = if synced { Durability::Synced } else { Durability::Lazy };
                self.engine().write(batch, durability).await.expect("the write should succeed");
            }
            StoreOperation::Get(family, key) => {
                let found = self.engine().get_in(family, &key).await.expect("the read should succeed");
                prop_assert_eq!(found, self.model.get(family, &key));
            }
            StoreOperation::Scan(range, limit) => {
                let found = self.engine().scan(range.range(), limit).await.expect("the read should succeed");
                prop_assert_eq!(found, self.model.scan(range.range(), limit));
            }
            StoreOperation::Snapshot => {
                if self.snapshots.len() == 3 {
                    self.snapshots.remove(0);
                }
                self.snapshots.push((self.engine().snapshot(), self.model.clone()));
            }
            StoreOperation::ReadSnapshots(range, limit) => {
                for (snapshot, then) in &self.snapshots {
                    let found =
                        snapshot.get_in(range.family, &range.from).await.expect("the read should succeed");
                    prop_assert_eq!(found, then.get(range.family, &range.from));
                    let found = snapshot.scan(range.range(), limit).await.expect("the read should succeed");
                    prop_assert_eq!(found, then.scan(range.range(), limit));
                }
            }
            StoreOperation::Sync => self.engine().sync().await.expect("the sync should succeed"),
            StoreOperation::Maintain => {
                let more = self.engine().maintain().await.expect("maintenance should succeed");
                prop_assert_eq!(more, self.engine().needs_maintenance());
            }
            StoreOperation::Reopen(switches) => {
                if switches {
                    self.options.reverse();
                }
                self.engine().sync().await.expect("the sync should succeed");
                self.snapshots.clear();
                self.open().await?;
            }
            StoreOperation::Verify => {
                self.engine().verify().await.expect("the store should pass verification")
            }
            StoreOperation::Checkpoint => self.checkpoint().await,
            StoreOperation::WriteCheckpoints(batch) => self.write_checkpoints(&batch).await?,
        }
        Ok(())
    }

    async fn open(&mut self) -> Result<(), TestCaseError> {
        self.engine = None;
        let engine =
            Store::open(&self.fs, "a/store", &self.options[0]).await.expect("the store should reopen");
        self.engine = Some(engine);
        prop_assert_eq!(self.engine().torn_tails(), []);
        prop_assert_eq!(
            self.model.difference(self.engine()).await,
            None,
            "the reopened store differs from the model"
        );
        Ok(())
    }

    async fn checkpoint(&mut self) {
        if self.checkpoints.len() == 2 {
            let (dir, _) = self.checkpoints.remove(0);
            self.fs.remove_dir(&dir).await.expect("the removal should succeed");
        }
        let dir = format!("a/copy{}", self.checkpoints_taken);
        self.checkpoints_taken += 1;
        self.engine().checkpoint(&dir).await.expect("the checkpoint should succeed");
        self.checkpoints.push((dir, self.model.clone()));
    }

    /// Writes a batch to each checkpoint. No other store may see it.
    async fn write_checkpoints(&mut self, batch: &Batch) -> Result<(), TestCaseError> {
        for (dir, model) in &mut self.checkpoints {
            let copy =
                Store::open(&self.fs, dir, &self.options[0]).await.expect("the checkpoint should open");
            prop_assert_eq!(model.difference(&copy).await, None, "checkpoint {} differs from its model", dir);
            copy.write(batch.clone(), Durability::Synced).await.expect("the write should succeed");
            model.apply(batch);
            copy.maintain().await.expect("maintenance should succeed");
            copy.verify().await.expect("the store should pass verification");
            prop_assert_eq!(
                model.difference(&copy).await,
                None,
                "checkpoint {} differs from its model after a write",
                dir
            );
        }
        Ok(())
    }

    async fn end(mut self) -> Result<(), TestCaseError> {
        self.engine().verify().await.expect("the store should pass verification");
        prop_assert_eq!(self.model.difference(self.engine()).await, None);
        for (snapshot, then) in self.snapshots.drain(..) {
            prop_assert_eq!(then.difference(&snapshot).await, None, "a snapshot differs from its model");
        }
        settle(self.engine()).await;
        self.engine().verify().await.expect("the store should pass verification");
        prop_assert_eq!(
            self.model.difference(self.engine()).await,
            None,
            "the store differs from the model after maintenance"
        );
        self.write_checkpoints(&Batch::default()).await?;
        self.engine().sync().await.expect("the sync should succeed");
        self.open().await
    }
}

async fn conforms(
    fs: Disk,
    options: [AnyOptions; 2],
    operations: Vec<StoreOperation>,
) -> Result<(), TestCaseError> {
    let mut run = StoreUnderTest::new(fs, options).await;
    for operation in operations {
        run.apply(operation).await?;
    }
    run.end().await
}

/// Runs `PROPTEST_CASES` sequences if that is set, and otherwise the default number divided by `slowdown`.
pub(crate) fn config(slowdown: u32) -> ProptestConfig {
    let default = ProptestConfig::default();
    let slowdown = if std::env::var_os("PROPTEST_CASES").is_some() { 1 } else { slowdown };
    let cases = default.cases.div_ceil(slowdown);
    ProptestConfig { cases, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..default }
}

/// Runs random sequences on a simulated disk. Returns the first failure.
pub(crate) fn simulated(options: [AnyOptions; 2], config: ProptestConfig) -> Result<(), String> {
    let operations = (vec(operation(), 1..300), any::<u64>());
    let mut runner = TestRunner::new(config);
    let tried = runner.run(&operations, |(operations, seed)| {
        let world = world(seed, "ideal");
        run(&world, conforms(disk(&world), options, operations))
    });
    tried.map_err(|failure| failure.to_string())
}

fn engine_matches_model_on_simulated_disk(options: AnyOptions, other: AnyOptions) {
    simulated([options, other], config(1)).unwrap_or_else(|failure| panic!("{failure}"));
}

fn engine_matches_model_in_real_folder(options: AnyOptions, other: AnyOptions) {
    // Real flushes are slow, so run fewer sequences.
    let mut runner = TestRunner::new(config(32));
    let tried = runner.run(&vec(operation(), 1..300), |operations| {
        let folder = TempFolder::new();
        block_on(conforms(folder.fs(), [options, other], operations))
    });
    tried.unwrap_or_else(|failure| panic!("{failure}"));
}

on_every_engine!(engine_matches_model_on_simulated_disk);

on_every_engine!(engine_matches_model_in_real_folder);

on_every_engine!(snapshots_are_stable_under_concurrent_work);

/// Runs readers, writers and maintenance concurrently, on a disk with latency.
fn snapshots_are_stable_under_concurrent_work(options: AnyOptions, _: AnyOptions) {
    use std::cell::{Cell, RefCell};
    let world = world(1, "nvme");
    let (fs, env) = (disk(&world), world.env(NODE));
    let stats = run(&world, async move {
        let engine = Store::open(&fs, "a/store", &options).await.expect("the store should open");
        let model = RefCell::new(StoreModel::default());
        let (writing, done) = (Cell::new(false), Cell::new(false));
        let write = async {
            for i in 0..3000u32 {
                let batch = numbered_batch(i);
                writing.set(true);
                engine.write(batch.clone(), Durability::Lazy).await.expect("the write should succeed");
                model.borrow_mut().apply(&batch);
                writing.set(false);
                if i.is_multiple_of(10) {
                    env.sleep(Duration::from_micros(50)).await;
                }
            }
            done.set(true);
        };
        let maintain = async {
            while !done.get() || engine.needs_maintenance() {
                engine.maintain().await.expect("maintenance should succeed");
                env.sleep(Duration::from_micros(20)).await;
            }
        };
        let copies = Cell::new(0);
        let read = async {
            while !done.get() {
                // Wait for the write to return: until then, a snapshot may or may not include it. The writer
                // pauses for 50 µs, so this loop meets each pause.
                if writing.get() {
                    env.sleep(Duration::from_micros(25)).await;
                    continue;
                }
                let (snapshot, then) = (engine.snapshot(), model.borrow().clone());
                if copies.replace(copies.get() + 1) % 8 == 0 {
                    let dir = format!("a/copy{}", copies.get());
                    engine.checkpoint(&dir).await.expect("the checkpoint should succeed");
                    let copy = Store::open(&fs, &dir, &options).await.expect("the store should open");
                    assert_eq!(then.difference(&copy).await, None, "checkpoint {dir} differs from the model");
                }
                env.sleep(Duration::from_millis(2)).await;
                assert_eq!(then.difference(&snapshot).await, None);
            }
        };
        let check = async {
            while !done.get() {
                engine.verify().await.expect("the store should pass verification");
                engine.sync().await.expect("the sync should succeed");
                env.sleep(Duration::from_millis(40)).await;
            }
        };
        futures::future::join4(write, maintain, read, check).await;
        assert!(copies.get() > 5, "only {} snapshots were taken", copies.get());
        assert_eq!(model.take().difference(&engine).await, None);
        settle(&engine).await;
        engine.verify().await.expect("the store should pass verification");
        engine.stats()
    });
    assert!(stats.flushes > 10 && stats.compactions > 0, "too few flushes or compactions: {stats:?}");
}

/// Batch number `i`: mostly puts, with occasional range deletions.
fn numbered_batch(i: u32) -> Batch {
    let mut batch = Batch::default();
    for j in 0..i % 3 {
        let key = (i * 7919 % 200 + j).to_be_bytes();
        batch.put_in(FAMILIES[usize::from(i.is_multiple_of(5))], key, vec![i as u8; 30 + i as usize % 160]);
    }
    if i.is_multiple_of(31) {
        let from = i * 31 % 200;
        batch.delete_range(FAMILIES[0], from.to_be_bytes(), Some((from + 7).to_be_bytes().to_vec()));
        batch.put_in(FAMILIES[1], "large", vec![i as u8; 2000]);
    }
    if i % 150 == 149 {
        batch.delete_range(FAMILIES[0], 20u32.to_be_bytes(), Some(190u32.to_be_bytes().to_vec()));
    }
    batch
}
