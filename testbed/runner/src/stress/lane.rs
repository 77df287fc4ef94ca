//! One writer and reader of an engine, and its model.
//!
//! Each batch also stores its own number. After a crash, that number tells which prefix of the batches the store must
//! hold. It must include every batch that was synced, or that an earlier recovery has returned.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::Bound;
use std::rc::Rc;

use contract::{
    Batch, Change, Durability, Engine, EngineError, Family, Fs, FsError, NodeId, Order, Range, ReadStore,
};
use futures::future::join;
use harness::records::SharedRecords;
use harness::report::Finding;
use storage::BoxedSnapshot;

use super::draws::{BatchDraws, Chore, Read};
use crate::engine::{AnyOptions, ServerEngine, ServerFs};

/// Holds each lane's number of batches, under the lane's family.
const COUNTS: Family = Family(253);
const ATTEMPTS: usize = 3;
const READS_PER_STEP: usize = 3;
const SNAPSHOTS_MAX: usize = 3;
/// How many changes of a key a finding lists.
const CHANGES_SHOWN: usize = 4;

/// Repeats a call that met a fault of the disk. No fault explains another error, so a repeat must not hide it.
pub(super) async fn retried<T>(call: impl AsyncFn() -> Result<T, EngineError>) -> Result<T, EngineError> {
    for _ in 1..ATTEMPTS {
        match call().await {
            Err(error) if is_disk_fault(&error) => {}
            result => return result,
        }
    }
    call().await
}

fn is_disk_fault(error: &EngineError) -> bool {
    matches!(error, EngineError::Fs(FsError::Io { .. } | FsError::NoSpace { .. }))
}

/// A lane's pairs after its first batches.
#[derive(Clone, Default)]
struct Model {
    batches: usize,
    pairs: BTreeMap<Rc<[u8]>, Rc<[u8]>>,
}

fn bounds<'a>(from: &'a [u8], to: Option<&'a [u8]>) -> (Bound<&'a [u8]>, Bound<&'a [u8]>) {
    (Bound::Included(from), to.map_or(Bound::Unbounded, Bound::Excluded))
}

impl Model {
    fn apply(&mut self, batch: &Batch) {
        self.batches += 1;
        for change in &batch.changes {
            match change {
                Change::Put { key, value, .. } => _ = self.pairs.insert(key[..].into(), value[..].into()),
                Change::Delete { key, .. } => _ = self.pairs.remove(&key[..]),
                Change::DeleteRange { from, to, .. } => {
                    let covered = self.pairs.range::<[u8], _>(bounds(from, to.as_deref()));
                    for key in Vec::from_iter(covered.map(|(key, _)| Rc::clone(key))) {
                        self.pairs.remove(&key);
                    }
                }
            }
        }
    }

    fn answer(&self, read: &Read) -> Vec<(&[u8], &[u8])> {
        let pairs: Vec<_> = match read {
            Read::Get(key) => self.pairs.get_key_value(&key[..]).into_iter().collect(),
            Read::Scan { from, to, order, limit } => {
                let pairs = self.pairs.range::<[u8], _>(bounds(from, to.as_deref()));
                match order {
                    Order::Ascending => pairs.take(*limit).collect(),
                    Order::Descending => pairs.rev().take(*limit).collect(),
                }
            }
        };
        pairs.into_iter().map(|(key, value)| (&key[..], &value[..])).collect()
    }
}

/// All of a lane that outlives a crash.
pub(super) struct LaneHistory {
    node: NodeId,
    family: Family,
    draws: RefCell<BatchDraws>,
    /// The last one may be in flight.
    batches: RefCell<Vec<Batch>>,
    /// How many batches must survive a power loss.
    durable: Cell<usize>,
    checkpoint_dir: String,
    /// The content of the checkpoint, once that is complete.
    checkpoint: Cell<Option<Model>>,
    records: SharedRecords,
}

impl LaneHistory {
    pub(super) fn new(
        node: NodeId,
        checkpoint_dir: String,
        draws: BatchDraws,
        records: &SharedRecords,
    ) -> Self {
        Self {
            node,
            family: draws.family,
            draws: draws.into(),
            batches: RefCell::default(),
            durable: Cell::new(0),
            checkpoint_dir,
            checkpoint: Cell::new(None),
            records: Rc::clone(records),
        }
    }

    pub(super) fn clear(&self) {
        self.batches.take();
        self.durable.set(0);
        self.checkpoint.take();
    }

    /// Checks that a store holds a prefix of whole batches, and at least `least`. Returns that prefix.
    async fn read_back(
        &self,
        engine: &ServerEngine,
        least: usize,
        occasion: &str,
    ) -> Result<Model, EngineError> {
        let count = retried(async || engine.get_in(COUNTS, &[self.family.0]).await).await?;
        let count = count.map_or(0, |bytes| bytes.try_into().map_or(u64::MAX, u64::from_be_bytes) as usize);
        let most = self.batches.borrow().len();
        if !(least..=most).contains(&count) {
            self.report(
                occasion,
                format!("holds {count} batches, but must hold {least} to {most}"),
                Vec::new(),
            );
        }
        let mut model = Model::default();
        self.batches.borrow().iter().take(count).for_each(|batch| model.apply(batch));
        self.check(engine, &model, &Read::ALL, occasion).await?;
        Ok(model)
    }

    /// Compares the answer to a read with the model's.
    async fn check(
        &self,
        store: &impl ReadStore,
        model: &Model,
        read: &Read,
        occasion: &str,
    ) -> Result<(), EngineError> {
        let family = self.family;
        let found = retried(async || match read {
            Read::Get(key) => {
                Ok(Vec::from_iter(store.get_in(family, key).await?.map(|value| (key.clone(), value))))
            }
            Read::Scan { from, to, order, limit } => {
                store.scan(Range { family, from, to: to.as_deref(), order: *order }, *limit).await
            }
        });
        let found = found.await?;
        let found = Vec::from_iter(found.iter().map(|(key, value)| (&key[..], &value[..])));
        let right = model.answer(read);
        let Some(at) = (0..found.len().max(right.len())).find(|at| found.get(*at) != right.get(*at)) else {
            return Ok(());
        };
        let [found, right] = [found.get(at), right.get(at)];
        let mut evidence = vec![format!("{read}, after batch {}", model.batches)];
        evidence
            .extend(self.latest_changes(model.batches, [found, right].map(|pair| pair.map(|(key, _)| *key))));
        let [found, right] = [found, right].map(|pair| match pair {
            Some((key, value)) => format!("{} = {}", Short(key), Short(value)),
            None => "nothing".to_owned(),
        });
        self.report(occasion, format!("returned {found} instead of {right}"), evidence);
        Ok(())
    }

    /// The last changes of these keys, within the first batches.
    fn latest_changes(&self, batches: usize, keys: [Option<&[u8]>; 2]) -> Vec<String> {
        let describe = |change: &Change| match change {
            Change::Put { key, value, .. } if keys.contains(&Some(key)) => {
                Some(format!("puts {} = {}", Short(key), Short(value)))
            }
            Change::Delete { key, .. } if keys.contains(&Some(key)) => {
                Some(format!("deletes {}", Short(key)))
            }
            Change::DeleteRange { from, to, .. } => {
                let covers = |key: &&[u8]| &from[..] <= *key && to.as_deref().is_none_or(|to| *key < to);
                keys.iter().flatten().any(covers).then(|| format!("deletes {}", span(from, to.as_deref())))
            }
            _ => None,
        };
        let mut lines = Vec::new();
        for (number, batch) in (1..=batches).zip(&*self.batches.borrow()) {
            lines.extend(batch.changes.iter().filter_map(describe).map(|it| format!("batch {number} {it}")));
        }
        lines.split_off(lines.len().saturating_sub(CHANGES_SHOWN))
    }

    fn report(&self, occasion: &str, what: String, evidence: Vec<String>) {
        let message = format!("family {} of {}'s engine {what}", self.family.0, self.node);
        let finding = Finding {
            signature: format!("engine/{occasion}"),
            ..Finding::of_run("engine", message, evidence)
        };
        self.records.borrow_mut().report_finding(finding);
    }
}

/// A lane of an open store.
pub(super) struct Lane {
    engine: ServerEngine,
    fs: ServerFs,
    options: AnyOptions,
    history: Rc<LaneHistory>,
    /// A step takes it out. The server writes one batch at a time, and none after an error.
    state: Cell<Option<LaneState>>,
    /// How many batches the engine has acknowledged.
    written: Cell<usize>,
}

struct LaneState {
    model: Model,
    /// Oldest first.
    snapshots: VecDeque<(BoxedSnapshot, Model)>,
}

impl Lane {
    pub(super) async fn recover(
        engine: &ServerEngine,
        fs: &ServerFs,
        options: AnyOptions,
        history: Rc<LaneHistory>,
    ) -> Result<Self, EngineError> {
        let model = history.read_back(engine, history.durable.get(), "recovery").await?;
        history.batches.borrow_mut().truncate(model.batches);
        history.durable.set(model.batches);
        Ok(Self {
            engine: engine.clone(),
            fs: fs.clone(),
            options,
            history,
            written: Cell::new(model.batches),
            state: Cell::new(Some(LaneState { model, snapshots: VecDeque::new() })),
        })
    }

    pub(super) fn written(&self) -> usize {
        self.written.get()
    }

    pub(super) fn note_durable(&self, batches: usize) {
        self.history.durable.update(|durable| durable.max(batches));
    }

    /// Writes a batch while it reads the snapshots. Then reads the store, and may do a chore.
    pub(super) async fn step(&self) -> Result<(), EngineError> {
        let mut state = self.state.take().expect("a server must not write during a write, or after an error");
        let read_snapshots = async {
            for (snapshot, model) in &state.snapshots {
                self.check_random_read(snapshot, model, "snapshot").await?;
            }
            Ok(())
        };
        let (written, read) = join(self.write(&mut state.model), read_snapshots).await;
        written.and(read)?;
        for _ in 0..READS_PER_STEP {
            self.check_random_read(&self.engine, &state.model, "read").await?;
        }
        let chore = self.history.draws.borrow_mut().chore();
        match chore {
            Some(Chore::TakeSnapshot) if state.snapshots.len() < SNAPSHOTS_MAX => {
                state.snapshots.push_back((self.engine.snapshot(), state.model.clone()));
            }
            Some(Chore::TakeSnapshot | Chore::DropSnapshot) => {
                // Snapshots end in any order.
                let index = state.model.batches % state.snapshots.len().max(1);
                if let Some((snapshot, model)) = state.snapshots.remove(index) {
                    self.history.check(&snapshot, &model, &Read::ALL, "snapshot").await?;
                }
            }
            Some(Chore::Checkpoint) => self.renew_checkpoint(&state.model).await?,
            Some(Chore::Verify) => {
                self.history.check(&self.engine, &state.model, &Read::ALL, "read").await?;
                retried(async || self.engine.verify().await).await?;
            }
            None => {}
        }
        self.state.set(Some(state));
        Ok(())
    }

    async fn check_random_read(
        &self,
        store: &impl ReadStore,
        model: &Model,
        occasion: &str,
    ) -> Result<(), EngineError> {
        let read = self.history.draws.borrow_mut().read();
        self.history.check(store, model, &read, occasion).await
    }

    async fn write(&self, model: &mut Model) -> Result<(), EngineError> {
        let (mut batch, is_synced) = self.history.draws.borrow_mut().batch();
        self.history.batches.borrow_mut().push(batch.clone());
        model.apply(&batch);
        batch.put_in(COUNTS, [self.history.family.0], (model.batches as u64).to_be_bytes());
        let durability = if is_synced { Durability::Synced } else { Durability::Lazy };
        let write = async || self.engine.write(batch.clone(), durability).await;
        match write().await {
            Err(error) if is_disk_fault(&error) => {
                // A batch that failed must be whole or absent. In both cases, a repeat has the effect of one batch.
                self.history.read_back(&self.engine, self.written(), "failed-write").await?;
                retried(write).await?;
            }
            result => result?,
        }
        self.written.set(model.batches);
        if is_synced {
            self.note_durable(model.batches);
        }
        Ok(())
    }

    /// A checkpoint is read only when the next is due. So it must outlast writes, compactions and crashes.
    async fn renew_checkpoint(&self, model: &Model) -> Result<(), EngineError> {
        let dir = &self.history.checkpoint_dir;
        if let Some(earlier) = self.history.checkpoint.take() {
            let copy = ServerEngine::open(&self.fs, dir, &self.options).await?;
            self.history.check(&copy, &earlier, &Read::ALL, "checkpoint").await?;
            copy.verify().await?;
        }
        self.fs.remove_dir(dir).await?;
        self.engine.checkpoint(dir).await?;
        self.history.checkpoint.set(Some(model.clone()));
        Ok(())
    }
}

/// A key or a value. A long one shows its ends and its length.
struct Short<'a>(&'a [u8]);

impl fmt::Display for Short<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            bytes if bytes.len() <= 10 => write!(f, "\"{}\"", bytes.escape_ascii()),
            bytes => {
                let [start, end] = [&bytes[..4], &bytes[bytes.len() - 6..]].map(<[u8]>::escape_ascii);
                write!(f, "\"{start}…{end}\" ({} bytes)", bytes.len())
            }
        }
    }
}

fn span(from: &[u8], to: Option<&[u8]>) -> String {
    match to {
        Some(to) => format!("from {} to before {}", Short(from), Short(to)),
        None => format!("from {} on", Short(from)),
    }
}

impl fmt::Display for Read {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (from, to, order, limit) = match self {
            Self::Get(key) => return write!(f, "a read of {}", Short(key)),
            Self::Scan { from, to, order, limit } => (from, to, *order, *limit),
        };
        let order = if order == Order::Ascending { "an ascending" } else { "a descending" };
        write!(f, "{order} scan {}", span(from, to.as_deref()))?;
        if limit < usize::MAX { write!(f, " with the limit {limit}") } else { Ok(()) }
    }
}
