//! The whole store as one service: Percolator's requests, and those that its released enums cannot take.

use std::fmt::{self, Display, Formatter};
use std::hash::{Hash, Hasher};

use contract::placement::{Heartbeat, Orders};
use contract::{
    Batch, BoxedFuture, Bugs, Bytes, Control, EngineError, Entry, GroupId, ReadStore, Rejection, Request,
    Service, Standing, WireSize, boxed,
};
use serde::{Deserialize, Serialize};

use super::any_store::AnyStore;
use super::op::encoded_size;
use super::{
    Layout, Op, PercolatorService, PlacementOp, RangeOp, Region, Ret, SchedulerOp, ShardOp, bugs, layout,
};

/// A request to any group of the store. It succeeds [`Op`], whose variants keep their encoding, hash and text.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StoreOp {
    /// As [`Op::Scheduler`].
    Scheduler(SchedulerOp),
    /// As [`Op::Shard`].
    Shard {
        /// The version of the region, as far as the client knows.
        version: u64,
        /// The operation.
        op: ShardOp,
    },
    /// A request about a span within one region.
    Range {
        /// The version of the region, as far as the client knows.
        version: u64,
        /// The operation.
        op: RangeOp,
    },
    /// A request to the scheduler about placement.
    Placement(PlacementOp),
    /// Asks a data group whether its pass of garbage collection needs another [`ShardOp::Collect`].
    IsCollecting,
}

/// The answer to a [`StoreOp`]. It succeeds [`Ret`], whose values keep their hash, text and size.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StoreRet {
    /// An answer about transactions or regions.
    Percolator(Ret),
    /// The answer to a heartbeat.
    Orders(Orders),
    /// The servers and groups.
    Layout(Box<Layout>),
    /// The answer to [`StoreOp::IsCollecting`].
    Collecting(bool),
    /// The answer to [`RangeOp::ScanWhere`].
    Filtered {
        /// The pairs that passed.
        pairs: Vec<(Bytes, Bytes)>,
        /// The last key that was examined, if the scan reached its limit.
        last: Option<Bytes>,
    },
}

impl From<Op> for StoreOp {
    fn from(op: Op) -> Self {
        match op {
            Op::Scheduler(op) => Self::Scheduler(op),
            Op::Shard { version, op } => Self::Shard { version, op },
        }
    }
}

impl From<Ret> for StoreRet {
    fn from(answer: Ret) -> Self {
        Self::Percolator(answer)
    }
}

impl Display for StoreOp {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scheduler(op) => op.fmt(f),
            Self::Placement(op) => op.fmt(f),
            Self::IsCollecting => f.write_str("is-collecting"),
            Self::Shard { version, op } => write!(f, "v{version} {}", contract::same_form(f, op)),
            Self::Range { version, op } => write!(f, "v{version} {op}"),
        }
    }
}

impl WireSize for StoreOp {
    fn wire_size(&self) -> usize {
        encoded_size(self)
    }
}

impl Hash for StoreRet {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Percolator(answer) => answer.hash(state),
            Self::Orders(orders) => orders.hash(state),
            Self::Layout(layout) => layout.hash(state),
            Self::Collecting(is_collecting) => is_collecting.hash(state),
            Self::Filtered { pairs, last } => (pairs, last).hash(state),
        }
    }
}

impl Display for StoreRet {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Percolator(answer) => answer.fmt(f),
            Self::Orders(Orders { roster, steps, .. }) => {
                write!(f, "roster v{} of {} replicas", roster.version, roster.replicas.len())?;
                steps.iter().try_for_each(|step| write!(f, "; {} {}", step.group, step.control))
            }
            Self::Layout(layout) => write!(f, "layout of {} groups", layout.groups().count()),
            Self::Collecting(is_collecting) => write!(f, "collecting: {is_collecting}"),
            Self::Filtered { pairs, .. } => write!(f, "{} pairs pass", pairs.len()),
        }
    }
}

impl WireSize for StoreRet {
    fn wire_size(&self) -> usize {
        match self {
            Self::Percolator(answer) => answer.wire_size(),
            _ => encoded_size(self),
        }
    }
}

/// The service that a group of the store replicates. It succeeds [`PercolatorService`], and reads its logs and data.
#[derive(Clone, Debug)]
pub struct StoreService {
    percolator: PercolatorService,
    /// The first layout, if replicas are placed.
    layout: Option<Layout>,
}

impl StoreService {
    /// The service of a group, as [`PercolatorService::new`].
    pub fn new(bugs: Bugs, group: GroupId, founding: Vec<Region>) -> Self {
        Self { percolator: PercolatorService::new(bugs, group, founding), layout: None }
    }

    /// Makes the scheduler place replicas. Each replica must get the same first layout, at each start.
    #[must_use]
    pub fn placed(self, first: Layout) -> Self {
        Self { layout: Some(first), ..self }
    }

    fn apply_on<'a>(
        &'a mut self,
        entry: &'a Entry,
        store: &'a AnyStore<'_>,
        batch: &'a mut Batch,
    ) -> BoxedFuture<'a, Result<Result<StoreRet, Rejection>, EngineError>> {
        boxed(|| async move {
            let Some(command) = entry.command() else { return Ok(Ok(Ret::Done.into())) };
            let Request { op, .. }: Request<StoreOp> = layout::decode(&command.data, "a command");
            Ok(Ok(match (&mut self.percolator, op) {
                (PercolatorService::Scheduler(scheduler), StoreOp::Scheduler(op)) => {
                    scheduler.apply(op, store, batch).await?.into()
                }
                (PercolatorService::Shard(shard), StoreOp::Shard { version, op }) => {
                    bugs::forget_reads_of_old_epoch(shard, entry.mark.epoch);
                    shard.apply(version, op, command.proposed_at, store, batch).await?.into()
                }
                (PercolatorService::Shard(shard), StoreOp::Range { version, op }) => {
                    bugs::forget_reads_of_old_epoch(shard, entry.mark.epoch);
                    shard.apply_range(version, &op, command.proposed_at, store, batch).await?
                }
                (_, StoreOp::Placement(op)) => self.place(&op, store, batch).await?,
                (_, StoreOp::IsCollecting) => is_collecting(store).await?,
                _ => Ret::NotHere.into(),
            }))
        })
    }

    fn query_on<'a>(
        &'a self,
        op: &'a StoreOp,
        store: &'a AnyStore<'_>,
    ) -> BoxedFuture<'a, Result<StoreRet, EngineError>> {
        boxed(|| async move {
            Ok(match (&self.percolator, op) {
                (PercolatorService::Scheduler(scheduler), StoreOp::Scheduler(read)) => {
                    scheduler.query(read, store).await?.into()
                }
                (PercolatorService::Shard(shard), StoreOp::Shard { version, op }) => {
                    shard.query(*version, op, store).await?.into()
                }
                (PercolatorService::Shard(shard), StoreOp::Range { version, op }) => {
                    shard.query_range(*version, op, store).await?
                }
                (_, StoreOp::Placement(read)) => self.place(read, store, &mut Batch::default()).await?,
                (_, StoreOp::IsCollecting) => is_collecting(store).await?,
                _ => Ret::NotHere.into(),
            })
        })
    }

    fn report_on<'a>(
        &'a self,
        standing: &'a Standing,
        store: &'a AnyStore<'_>,
    ) -> BoxedFuture<'a, Result<Vec<(GroupId, StoreOp)>, EngineError>> {
        boxed(|| async move {
            let reports = self.percolator.report(standing, store).await?;
            Ok(reports.into_iter().map(|(group, op)| (group, op.into())).collect())
        })
    }

    async fn place(
        &self,
        op: &PlacementOp,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<StoreRet, EngineError> {
        match (&self.percolator, &self.layout) {
            (PercolatorService::Scheduler(scheduler), Some(first)) => {
                scheduler.place(op, first, store, batch).await
            }
            _ => Ok(Ret::NotHere.into()),
        }
    }
}

async fn is_collecting(store: &impl ReadStore) -> Result<StoreRet, EngineError> {
    Ok(StoreRet::Collecting(store.get(layout::GARBAGE_KEY).await?.is_some()))
}

impl Service for StoreService {
    type Op = StoreOp;
    type Ret = StoreRet;

    fn families(&self) -> u8 {
        self.percolator.families()
    }

    fn is_read(op: &StoreOp) -> bool {
        match op {
            StoreOp::Scheduler(op) => op.is_read(),
            StoreOp::Shard { op, .. } => op.is_read(),
            StoreOp::Range { op, .. } => op.is_read(),
            StoreOp::Placement(op) => *op == PlacementOp::Layout,
            StoreOp::IsCollecting => true,
        }
    }

    fn encode(request: &Request<StoreOp>) -> Bytes {
        layout::encode(request).into()
    }

    fn encode_answer(answer: &StoreRet) -> Bytes {
        layout::encode(answer).into()
    }

    fn decode_answer(answer: &[u8]) -> StoreRet {
        layout::decode(answer, "an answer")
    }

    async fn apply(
        &mut self,
        entry: &Entry,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Result<StoreRet, Rejection>, EngineError> {
        self.apply_on(entry, &AnyStore::new(store), batch).await
    }

    async fn query(&self, op: &StoreOp, store: &impl ReadStore) -> Result<StoreRet, EngineError> {
        self.query_on(op, &AnyStore::new(store)).await
    }

    async fn report(
        &self,
        standing: &Standing,
        store: &impl ReadStore,
    ) -> Result<Vec<(GroupId, StoreOp)>, EngineError> {
        self.report_on(standing, &AnyStore::new(store)).await
    }

    fn advice(answer: &StoreRet) -> Option<(GroupId, Control)> {
        match answer {
            StoreRet::Percolator(answer) => PercolatorService::advice(answer),
            _ => None,
        }
    }

    fn heartbeat(heartbeat: Heartbeat) -> Option<StoreOp> {
        Some(StoreOp::Placement(PlacementOp::Heartbeat(heartbeat)))
    }

    fn orders(answer: &StoreRet) -> Option<&Orders> {
        if let StoreRet::Orders(orders) = answer { Some(orders) } else { None }
    }
}
