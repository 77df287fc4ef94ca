//! The key `engine.stress`: a server's engine gets further work, and a model checks each result.
//!
//! ```text
//! server ─▶ StressedEngine ─┬─▶ the server's own batch ─┬─▶ engine
//!                           └─▶ two lanes, at once ─────┘
//! ```
//!
//! Clients reach only a part of an engine. So each write of the server also runs one step of each [`Lane`]. A lane has
//! a column family that no service uses. It deletes ranges, scans both ways, and holds snapshots and checkpoints.
//! `draws` chooses its keys and batches.
//!
//! A server stops at its engine's first error. Here a call that met a disk error is repeated, because an engine must
//! either go on correctly or refuse.

mod draws;
mod lane;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use contract::figure::Figure;
use contract::{
    Batch, BoxedFuture, Durability, Engine, EngineError, EngineStats, Family, Fs, NodeId, Range, ReadStore,
    TornTail, boxed,
};
use futures::future::{join, join_all};
use harness::RunSpec;
use harness::records::SharedRecords;
use sim::rng::{Keys, Purpose};
use storage::BoxedSnapshot;

use self::draws::{BatchDraws, with_random_options};
use self::lane::{Lane, LaneHistory, retried};
use crate::engine::{self, AnyOptions, ServerEngine, ServerFs};

/// The families of the lanes. They are neighbours, and the last family has an encoding of its own.
const FAMILIES: [Family; 2] = [Family(254), Family(255)];

/// The options of a run's engines.
#[derive(Clone)]
pub(crate) struct StressOptions {
    engine: AnyOptions,
    node: NodeId,
    /// `None` without `engine.stress`.
    run: Option<Rc<RunHistories>>,
}

/// The history of each lane, by its node, its store's folder and its family. It outlives the servers.
struct RunHistories {
    keys: Keys,
    records: SharedRecords,
    all: RefCell<BTreeMap<(NodeId, String, Family), Rc<LaneHistory>>>,
}

impl StressOptions {
    pub(crate) fn new(spec: &RunSpec, records: &SharedRecords) -> Self {
        let mut options = Self { engine: engine::options(spec), node: NodeId(1), run: None };
        if spec.engine.is_stressed {
            let keys = Keys::new(spec.seed);
            let mut draws = keys.stream(Purpose::new("engine options"), 0);
            options.engine = with_random_options(options.engine, &mut draws);
            options.run =
                Some(Rc::new(RunHistories { keys, records: Rc::clone(records), all: RefCell::default() }));
        }
        options
    }

    pub(crate) fn of(&self, node: NodeId) -> Self {
        Self { node, ..self.clone() }
    }
}

impl RunHistories {
    fn of(&self, node: NodeId, dir: &str, family: Family) -> Rc<LaneHistory> {
        let mut all = self.all.borrow_mut();
        let number = all.len() as u64;
        let create = || {
            let draws = BatchDraws::new(family, self.keys.stream(Purpose::new("engine stress"), number));
            Rc::new(LaneHistory::new(node, format!("checkpoint-{number}"), draws, &self.records))
        };
        Rc::clone(all.entry((node, dir.to_owned(), family)).or_insert_with(create))
    }
}

/// A server's engine. Without `engine.stress` it only forwards each call.
#[derive(Clone)]
pub(crate) struct StressedEngine {
    engine: ServerEngine,
    lanes: Option<Rc<Vec<Lane>>>,
}

impl StressedEngine {
    async fn open_with_lanes(
        fs: &ServerFs,
        dir: &str,
        options: &StressOptions,
        run: &RunHistories,
    ) -> Result<Self, EngineError> {
        let histories = FAMILIES.map(|family| run.of(options.node, dir, family));
        // A wipe or an unfinished snapshot has ended the earlier store of this name.
        if !fs.exists(dir).await? || fs.list(dir).await?.is_empty() {
            histories.iter().for_each(|history| history.clear());
        }
        let engine = ServerEngine::open(fs, dir, &options.engine).await?;
        let mut lanes = Vec::new();
        for history in histories {
            lanes.push(Lane::recover(&engine, fs, options.engine, history).await?);
        }
        Ok(Self { engine, lanes: Some(Rc::new(lanes)) })
    }

    async fn write_with_lanes(
        &self,
        lanes: &[Lane],
        batch: Batch,
        durability: Durability,
    ) -> Result<(), EngineError> {
        let own = retried(async || self.engine.write(batch.clone(), durability).await);
        let (own, steps) = join(own, join_all(lanes.iter().map(Lane::step))).await;
        self.with_first_cause(steps.into_iter().fold(own, Result::and)).await
    }

    async fn maintain_with_lanes(&self) -> Result<bool, EngineError> {
        self.with_first_cause(retried(async || self.engine.maintain().await).await).await
    }

    /// A failed flush can drop its pages from the page cache, so a later read rightly reports corruption. A plain server
    /// has stopped by then, with the error of the flush. The engine still returns that error for a sync.
    async fn with_first_cause<T>(&self, result: Result<T, EngineError>) -> Result<T, EngineError> {
        if matches!(result, Err(EngineError::Corrupt { .. })) {
            self.engine.sync().await?;
        }
        result
    }

    async fn sync_with_lanes(&self, lanes: &[Lane]) -> Result<(), EngineError> {
        let written = Vec::from_iter(lanes.iter().map(Lane::written));
        retried(async || self.engine.sync().await).await?;
        lanes.iter().zip(written).for_each(|(lane, batches)| lane.note_durable(batches));
        Ok(())
    }
}

// The futures with lanes are boxed, so that they do not enlarge those of a plain run.
impl Engine for StressedEngine {
    type Fs = ServerFs;
    type Options = StressOptions;
    type Snapshot = BoxedSnapshot;

    async fn open(fs: &ServerFs, dir: &str, options: &StressOptions) -> Result<Self, EngineError> {
        match &options.run {
            Some(run) => boxed(|| Self::open_with_lanes(fs, dir, options, run)).await,
            None => Ok(Self { engine: ServerEngine::open(fs, dir, &options.engine).await?, lanes: None }),
        }
    }

    async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        match &self.lanes {
            Some(lanes) => boxed(|| self.write_with_lanes(lanes, batch, durability)).await,
            None => self.engine.write(batch, durability).await,
        }
    }

    async fn sync(&self) -> Result<(), EngineError> {
        match &self.lanes {
            Some(lanes) => boxed(|| self.sync_with_lanes(lanes)).await,
            None => self.engine.sync().await,
        }
    }

    async fn maintain(&self) -> Result<bool, EngineError> {
        match &self.lanes {
            Some(_) => boxed(|| self.maintain_with_lanes()).await,
            None => self.engine.maintain().await,
        }
    }

    fn torn_tails(&self) -> &[TornTail] {
        self.engine.torn_tails()
    }

    fn snapshot(&self) -> BoxedSnapshot {
        self.engine.snapshot()
    }

    fn checkpoint(&self, dir: &str) -> impl Future<Output = Result<(), EngineError>> {
        self.engine.checkpoint(dir)
    }

    fn needs_maintenance(&self) -> bool {
        self.engine.needs_maintenance()
    }

    fn verify(&self) -> impl Future<Output = Result<(), EngineError>> {
        self.engine.verify()
    }

    fn stats(&self) -> EngineStats {
        self.engine.stats()
    }

    fn write_stalls(&self) -> u64 {
        self.engine.write_stalls()
    }

    fn figure(&self) -> Option<Figure> {
        self.engine.figure()
    }
}

impl ReadStore for StressedEngine {
    fn get_boxed<'a>(
        &'a self,
        family: Family,
        key: &'a [u8],
    ) -> BoxedFuture<'a, Result<Option<Vec<u8>>, EngineError>> {
        self.engine.get_boxed(family, key)
    }

    fn get_in(
        &self,
        family: Family,
        key: &[u8],
    ) -> impl Future<Output = Result<Option<Vec<u8>>, EngineError>> {
        self.engine.get_in(family, key)
    }

    fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> impl Future<Output = Result<usize, EngineError>> {
        self.engine.visit(range, limit, pair)
    }
}
