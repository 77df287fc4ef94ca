//! Requests about a span of keys: descending and filtered scans, the validation of a range read, and the
//! resolution of many locks.

use std::fmt::{self, Display, Formatter};

use contract::{Batch, Bytes, EngineError, Order, Range, ReadStore, Time};
use serde::{Deserialize, Serialize};

use crate::mvcc::{Timestamp, split_version_key};

use super::display::noted;
use super::filter::RowFilter;
use super::layout::{Lock, WRITES, WriteKind, WriteRecord, version_bounds};
use super::op::{Ret, Span};
use super::shard::Shard;
use super::store::StoreRet;
use super::view::{PAGE, Refusal, StoreView};

/// The most locks that one [`RangeOp::Resolve`] resolves.
const RESOLVED_AT_ONCE: usize = 1024;

/// A request to a data group about a span within one of its regions.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RangeOp {
    /// The last pairs of a span as of a timestamp, largest key first. Answer: [`Ret::Pairs`] or [`Ret::Locked`].
    ScanBack {
        /// The keys.
        span: Span,
        /// The read timestamp.
        at: Timestamp,
        /// The maximum number of pairs.
        limit: u32,
        /// As for [`ShardOp::Get`](super::ShardOp::Get).
        noted: bool,
    },
    /// Checks that no other transaction changes a span between a transaction's snapshot and its commit. Answer:
    /// [`Ret::Done`], [`Ret::Conflict`], [`Ret::Locked`] by a write that may commit in between, or [`Ret::RolledBack`]
    /// if garbage collection may have removed the evidence.
    Validate {
        /// The keys that the transaction has read, absent ones too.
        span: Span,
        /// The transaction's start timestamp.
        start: Timestamp,
        /// Its read timestamp.
        snapshot: Timestamp,
        /// When it is about to commit.
        commit: Timestamp,
        /// Whether the data group notes `commit` as it notes a read, so that it chooses later commit timestamps.
        noted: bool,
    },
    /// Commits or rolls back the first locks that a decided transaction holds in a span. Answer: [`Ret::Done`],
    /// [`Ret::Locked`] with its next lock if more remain, or [`Ret::TooLow`].
    Resolve {
        /// The keys.
        span: Span,
        /// The transaction's start timestamp.
        start: Timestamp,
        /// When it committed; `None`: it was rolled back.
        commit: Option<Timestamp>,
    },
    /// Examines the first pairs of a span as of a timestamp. Answer: [`StoreRet::Filtered`] or [`Ret::Locked`].
    ScanWhere {
        /// The keys.
        span: Span,
        /// Whether the largest key comes first.
        is_descending: bool,
        /// The read timestamp.
        at: Timestamp,
        /// The maximum number of pairs to examine.
        limit: u32,
        /// As for [`ShardOp::Get`](super::ShardOp::Get).
        noted: bool,
        /// Selects the pairs to return, by their values.
        filter: RowFilter,
    },
}

impl RangeOp {
    fn span(&self) -> &Span {
        let (Self::ScanBack { span, .. }
        | Self::Validate { span, .. }
        | Self::Resolve { span, .. }
        | Self::ScanWhere { span, .. }) = self;
        span
    }

    /// The timestamp that the data group is to note.
    fn noted(&self) -> Option<Timestamp> {
        match self {
            Self::ScanBack { at, noted: true, .. }
            | Self::ScanWhere { at, noted: true, .. }
            | Self::Validate { commit: at, noted: true, .. } => Some(*at),
            _ => None,
        }
    }

    pub(super) fn is_read(&self) -> bool {
        matches!(
            self,
            Self::ScanBack { noted: false, .. }
                | Self::ScanWhere { noted: false, .. }
                | Self::Validate { noted: false, .. }
        )
    }
}

impl Display for RangeOp {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ScanBack { span, at, limit, noted: is_noted } => {
                write!(f, "scan-back({span} {at}, {limit} at most{})", noted(*is_noted))
            }
            Self::ScanWhere { span, at, limit, noted: is_noted, .. } => {
                write!(f, "scan-where({span} {at}, {limit} at most{})", noted(*is_noted))
            }
            Self::Validate { span, start, snapshot, commit, noted: is_noted } => {
                write!(f, "validate({span} {start} from {snapshot} to {commit}{})", noted(*is_noted))
            }
            Self::Resolve { span, start, commit: Some(commit) } => {
                write!(f, "resolve({span} {start} committed at {commit})")
            }
            Self::Resolve { span, start, commit: None } => write!(f, "resolve({span} {start} rolled back)"),
        }
    }
}

fn range_of(span: &Span) -> Range<'_> {
    Range { from: &span.start, to: span.end.as_deref(), ..Range::all() }
}

impl<S: ReadStore> StoreView<'_, S> {
    async fn range_effect(&self, op: &RangeOp, batch: &mut Batch) -> Result<StoreRet, EngineError> {
        Ok(match op {
            RangeOp::ScanBack { span, at, limit, .. } => {
                self.scan(span, Order::Descending, *at, *limit).await?.into()
            }
            RangeOp::ScanWhere { span, is_descending, at, limit, filter, .. } => {
                let order = if *is_descending { Order::Descending } else { Order::Ascending };
                match self.visible_records(span, order, *at, *limit).await? {
                    Ok(records) => StoreRet::Filtered {
                        pairs: self.values(&records, order, filter).await?,
                        last: records
                            .last()
                            .filter(|_| records.len() >= *limit as usize)
                            .map(|(key, _)| key[..].into()),
                    },
                    Err(lock) => Ret::Locked(lock).into(),
                }
            }
            RangeOp::Validate { span, start, snapshot, commit, .. } => {
                self.validate(span, *start, *snapshot, *commit).await?.into()
            }
            RangeOp::Resolve { span, start, commit } => {
                self.resolve_span(span, *start, *commit, batch).await?.into()
            }
        })
    }

    async fn validate(
        &self,
        span: &Span,
        start: Timestamp,
        snapshot: Timestamp,
        commit: Timestamp,
    ) -> Result<Ret, EngineError> {
        // Garbage collection removes a deletion together with the versions that it hides.
        if start < self.clocks.safepoint {
            return Ok(Ret::RolledBack);
        }
        // Read the locks first. A lock that commits between the two reads then shows as a record.
        let may_commit = |lock: &Lock| lock.start != start && self.blocks(lock, commit);
        if let Some((key, lock)) = self.find_locks(range_of(span), 1, may_commit).await?.pop() {
            return Ok(Ret::Locked(self.lock_info(&key, &lock)));
        }
        let (mut from, to) = version_bounds(span);
        loop {
            let range = Range { from: &from, to: to.as_deref(), ..Range::all() };
            let page = self.store.scan(range.of(WRITES), PAGE).await?;
            for (encoded, bytes) in &page {
                let (key, at) = split_version_key(encoded)
                    .expect("a write record's key must decode as a key and a timestamp");
                let write = WriteRecord::decode(bytes);
                let changes = matches!(write.kind, WriteKind::Put | WriteKind::Delete);
                if changes && write.start != start && snapshot < at && at <= commit {
                    return Ok(Ret::Conflict { key: key.into(), start: write.start, commit: at });
                }
            }
            let Some((last, _)) = page.get(PAGE - 1) else { return Ok(Ret::Done) };
            from = [last, &[0][..]].concat();
        }
    }

    async fn resolve_span(
        &self,
        span: &Span,
        start: Timestamp,
        commit: Option<Timestamp>,
        batch: &mut Batch,
    ) -> Result<Ret, EngineError> {
        let mut locks =
            self.find_locks(range_of(span), RESOLVED_AT_ONCE + 1, |lock| lock.start == start).await?;
        let next = if locks.len() > RESOLVED_AT_ONCE { locks.pop() } else { None };
        let keys: Vec<Bytes> = locks.into_iter().map(|(key, _)| key.into()).collect();
        let mut changes = Batch::default();
        match self.resolve(&keys, start, commit, &mut changes).await {
            Ok(_) => batch.changes.append(&mut changes.changes),
            Err(Refusal::Answer(answer)) => return Ok(answer),
            Err(Refusal::Failed(error)) => return Err(error),
        }
        Ok(next.map_or(Ret::Done, |(key, lock)| Ret::Locked(self.lock_info(&key, &lock))))
    }
}

impl Shard {
    /// The effect of an operation that was proposed at a time, and its answer.
    pub(super) async fn apply_range(
        &mut self,
        version: u64,
        op: &RangeOp,
        now: Time,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<StoreRet, EngineError> {
        let before = self.clocks(store).await?;
        let mut clocks = before.advance_to(now);
        let mut answer = Ret::NotHere.into();
        if self.serves_span(store, version, op.span()).await? {
            clocks.noted = clocks.noted.max(op.noted().unwrap_or_default());
            answer = StoreView { store, bugs: self.bugs, clocks }.range_effect(op, batch).await?;
        }
        self.persist(before, clocks, batch);
        Ok(answer)
    }

    /// Answers a read.
    pub(super) async fn query_range(
        &self,
        version: u64,
        read: &RangeOp,
        store: &impl ReadStore,
    ) -> Result<StoreRet, EngineError> {
        assert!(read.is_read(), "{read} is a write and must go through the log");
        if !self.serves_span(store, version, read.span()).await? {
            return Ok(Ret::NotHere.into());
        }
        let view = StoreView { store, bugs: self.bugs, clocks: self.clocks(store).await? };
        view.range_effect(read, &mut Batch::default()).await
    }
}
