//! The service of a data group, which is a replica group that holds regions.

use std::sync::Arc;

use contract::{Batch, Bugs, Bytes, EngineError, GroupId, Order, Range, ReadStore, Time};

use crate::mvcc::{GarbageCollection, Timestamp, split_version_key, version_key};

use super::bugs;
use super::layout::{
    CLOCKS_KEY, DATA, GARBAGE_KEY, GroupClocks, SPAN_TABLE_KEY, WRITES, WriteKind, WriteRecord, decode,
    encode,
};
use super::op::{Held, Region, Ret, ShardOp, Span};
use super::pessimistic::PessimisticLockRequest;
use super::span_table::{SpanState, SpanTable};
use super::view::{Refusal, StoreView};

/// The service of a data group.
#[derive(Clone, Debug)]
pub struct Shard {
    /// Bugs planted in it.
    pub bugs: Bugs,
    group: GroupId,
    founding: Vec<Region>,
    /// The span table that the latest command read, as stored and decoded. It rarely changes.
    decoded: Option<(Option<Vec<u8>>, Arc<SpanTable>)>,
    /// Unused unless a bug is planted.
    pub(super) volatile: bugs::InMemoryMaxReadTimestamp,
}

impl Shard {
    /// The service of `group`. It starts with the founding regions that name this group.
    pub fn new(bugs: Bugs, group: GroupId, founding: Vec<Region>) -> Self {
        Self { bugs, group, founding, decoded: None, volatile: Default::default() }
    }

    async fn span_table(&self, store: &impl ReadStore) -> Result<Arc<SpanTable>, EngineError> {
        Ok(self.decode_span_table(&store.get(SPAN_TABLE_KEY).await?))
    }

    fn decode_span_table(&self, stored: &Option<Vec<u8>>) -> Arc<SpanTable> {
        match (&self.decoded, stored) {
            (Some((known, span_table)), _) if known == stored => Arc::clone(span_table),
            (_, Some(bytes)) => Arc::new(decode(bytes, "the span table")),
            (_, None) => Arc::new(SpanTable::founding(&self.founding, self.group)),
        }
    }

    pub(super) async fn clocks(&self, store: &impl ReadStore) -> Result<GroupClocks, EngineError> {
        let stored = store.get(CLOCKS_KEY).await?;
        let mut clocks: GroupClocks =
            stored.map_or_else(GroupClocks::default, |bytes| decode(&bytes, "the group's clocks"));
        clocks.noted = bugs::noted_after_load(self, clocks.noted);
        Ok(clocks)
    }

    /// Whether the data group serves a request's keys at the requested region version.
    fn serves(&self, span_table: &SpanTable, version: u64, keys: RequiredKeys<'_>) -> bool {
        let found = match keys {
            RequiredKeys::List(keys) if keys.is_empty() => return !bugs::refuses_empty_request(self.bugs),
            RequiredKeys::List(keys) => span_table.of_keys(keys.into_iter()),
            RequiredKeys::Span(span) => span_table.of_span(span),
            RequiredKeys::CheckedByOperation => return true,
        };
        let serves = found.is_some_and(|found| match found.state {
            SpanState::Held => found.version == version,
            // A frozen span is being copied to another group. Refuse requests for it, because the copy would miss any
            // new write.
            SpanState::Frozen => bugs::serves_frozen_span(self.bugs),
            SpanState::Gone => false,
        });
        bugs::serves_request(self.bugs, serves)
    }

    pub(super) async fn serves_span(
        &self,
        store: &impl ReadStore,
        version: u64,
        span: &Span,
    ) -> Result<bool, EngineError> {
        Ok(self.serves(&*self.span_table(store).await?, version, RequiredKeys::Span(span)))
    }
}

/// The keys that the data group must hold for an operation.
enum RequiredKeys<'a> {
    List(Vec<&'a Bytes>),
    Span(&'a Span),
    /// The operation checks the span table itself.
    CheckedByOperation,
}

fn keys(op: &ShardOp) -> RequiredKeys<'_> {
    match op {
        ShardOp::Get { key, .. } => RequiredKeys::List(vec![key]),
        ShardOp::Scan { span, .. } | ShardOp::Middle { span } => RequiredKeys::Span(span),
        ShardOp::Prewrite(prewrite) => {
            RequiredKeys::List(prewrite.mutations.iter().map(|m| &m.key).collect())
        }
        ShardOp::Commit { keys, .. }
        | ShardOp::Rollback { keys, .. }
        | ShardOp::CheckSecondaries { keys, .. }
        | ShardOp::Resolve { keys, .. }
        | ShardOp::Acquire { keys, .. }
        | ShardOp::Abandon { keys, .. } => RequiredKeys::List(keys.iter().collect()),
        ShardOp::CheckStatus { primary, .. } | ShardOp::Heartbeat { primary, .. } => {
            RequiredKeys::List(vec![primary])
        }
        ShardOp::Collect { .. }
        | ShardOp::Freeze { .. }
        | ShardOp::Install { .. }
        | ShardOp::Release { .. }
        | ShardOp::Sizes => RequiredKeys::CheckedByOperation,
    }
}

/// The timestamp of a read that the data group is to note.
fn noted_by(op: &ShardOp) -> Option<Timestamp> {
    match op {
        ShardOp::Get { at, noted: true, .. } | ShardOp::Scan { at, noted: true, .. } => Some(*at),
        _ => None,
    }
}

impl<S: ReadStore> StoreView<'_, S> {
    /// Evaluates an operation on keys that the data group serves.
    async fn effect(&self, op: &ShardOp, batch: &mut Batch) -> Result<Ret, Refusal> {
        match op {
            ShardOp::Get { key, at, .. } => Ok(self.get(key, *at).await?),
            ShardOp::Scan { span, at, limit, .. } => {
                Ok(self.scan(span, Order::Ascending, *at, *limit).await?)
            }
            ShardOp::Middle { span } => Ok(self.middle(span).await?),
            ShardOp::Prewrite(prewrite) => self.prewrite(prewrite, batch).await,
            ShardOp::Commit { keys, start, commit } => self.commit(keys, *start, *commit, batch).await,
            ShardOp::Rollback { keys, start } => self.rollback(keys, *start, batch).await,
            ShardOp::CheckStatus { primary, start } => self.check_status(primary, *start, batch).await,
            ShardOp::CheckSecondaries { keys, start } => self.check_secondaries(keys, *start, batch).await,
            ShardOp::Resolve { keys, start, commit } => self.resolve(keys, *start, *commit, batch).await,
            ShardOp::Heartbeat { primary, start, ttl } => self.heartbeat(primary, *start, *ttl, batch).await,
            ShardOp::Acquire { keys, primary, start, for_update, ttl } => {
                let by =
                    PessimisticLockRequest { primary, start: *start, for_update: *for_update, ttl: *ttl };
                self.acquire(keys, by, batch).await
            }
            ShardOp::Abandon { keys, start, for_update } => {
                self.abandon(keys, *start, *for_update, batch).await
            }
            ShardOp::Collect { .. }
            | ShardOp::Freeze { .. }
            | ShardOp::Install { .. }
            | ShardOp::Release { .. }
            | ShardOp::Sizes => {
                panic!("an operation on the whole data group must be handled by Shard::apply, not here")
            }
        }
    }

    /// Collects one batch of garbage. It removes only versions strictly below the safepoint, because a transaction that
    /// started at the safepoint may still need its rollback record.
    async fn collect(&self, safepoint: Timestamp, batch: &mut Batch) -> Result<Ret, Refusal> {
        let Some(below) = safepoint.prev() else { return Ok(Ret::Done) };
        // Refuse garbage collection while a lock from before the safepoint exists. Resolving that lock needs write
        // records that the collection would remove.
        if let Some((key, lock)) =
            self.find_locks(Range::all(), 1, |lock| lock.start < safepoint).await?.pop()
        {
            return Err(Refusal::Answer(Ret::Locked(self.lock_info(&key, &lock))));
        }
        let stored = self.store.get(GARBAGE_KEY).await?;
        let mut pass = match &stored {
            Some(bytes) => decode(bytes, "the garbage collection state"),
            None => GarbageCollection::new(below),
        };
        // A later request has overtaken this one, and its pass is under way. Leave that pass to later requests: this
        // request has checked the locks only up to its own safepoint.
        if pass.is_past(below) {
            return Ok(Ret::Done);
        }
        pass.raise(below);
        let (gone, more) = pass.step(self.store, WRITES).await?;
        for (record, bytes) in gone {
            let write = WriteRecord::decode(&bytes);
            assert!(write.start < safepoint, "collected a record of a transaction at or above the safepoint");
            if write.kind == WriteKind::Put {
                let (key, _) = split_version_key(&record)
                    .expect("a write record's key must decode as a key and a timestamp");
                batch.delete_in(DATA, version_key(&key, write.start));
            }
            batch.delete_in(WRITES, record);
        }
        if more {
            batch.put(GARBAGE_KEY, encode(&pass));
        } else {
            batch.delete(GARBAGE_KEY);
        }
        Ok(Ret::Done)
    }
}

impl Shard {
    /// The effect of an operation that was proposed at a time, and its answer.
    pub(super) async fn apply(
        &mut self,
        version: u64,
        op: ShardOp,
        now: Time,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Ret, EngineError> {
        let before = self.clocks(store).await?;
        let mut clocks = before.advance_to(now);
        let stored = store.get(SPAN_TABLE_KEY).await?;
        let mut span_table = self.decode_span_table(&stored);
        self.decoded = Some((stored, Arc::clone(&span_table)));
        let mut changes = Batch::default();
        let answer = if self.serves(&span_table, version, keys(&op)) {
            // Track the highest timestamp among reads that have `noted` set. Async and one-phase commits choose a
            // commit timestamp above it, so that they cannot change what those reads saw.
            clocks.noted = clocks.noted.max(noted_by(&op).unwrap_or_default());
            let view = StoreView { store, bugs: self.bugs, clocks };
            match op {
                ShardOp::Collect { safepoint } => {
                    let collected = view.collect(safepoint, &mut changes).await;
                    if collected.is_ok() {
                        clocks.safepoint = clocks.safepoint.max(safepoint);
                    }
                    collected
                }
                ShardOp::Freeze { span, version } => {
                    view.freeze(span, version, Arc::make_mut(&mut span_table), &mut changes).await
                }
                ShardOp::Install { span, version, content } => {
                    let known = GroupClocks {
                        clock: content.clock,
                        noted: content.noted,
                        safepoint: content.safepoint,
                        ..clocks
                    };
                    let installed =
                        view.install(span, version, content, Arc::make_mut(&mut span_table), &mut changes);
                    if installed.is_ok() {
                        // Merge in the source group's clock, highest read timestamp and safepoint, so that none of them
                        // goes backwards for the moved region.
                        clocks = clocks.join(known);
                    }
                    installed
                }
                ShardOp::Release { span, version } => {
                    view.release(&span, version, Arc::make_mut(&mut span_table), &mut changes)
                }
                ShardOp::Sizes => view.sizes(&span_table).await.map(Ret::Held).map_err(Refusal::from),
                op => view.effect(&op, &mut changes).await,
            }
        } else {
            Ok(Ret::NotHere)
        };
        let answer = match answer {
            Ok(answer) => {
                batch.changes.append(&mut changes.changes);
                answer
            }
            // A refused operation changes none of its keys, so its partial changes are dropped.
            Err(Refusal::Answer(answer)) => answer,
            Err(Refusal::Failed(error)) => return Err(error),
        };
        self.persist(before, clocks, batch);
        Ok(answer)
    }

    /// Answers a read. The read has no log entry, so the clock does not advance.
    pub(super) async fn query(
        &self,
        version: u64,
        read: &ShardOp,
        store: &impl ReadStore,
    ) -> Result<Ret, EngineError> {
        let span_table = self.span_table(store).await?;
        if !self.serves(&span_table, version, keys(read)) {
            return Ok(Ret::NotHere);
        }
        let view = StoreView { store, bugs: self.bugs, clocks: self.clocks(store).await? };
        match read {
            ShardOp::Get { key, at, noted: false } => view.get(key, *at).await,
            ShardOp::Scan { span, at, limit, noted: false } => {
                view.scan(span, Order::Ascending, *at, *limit).await
            }
            ShardOp::Middle { span } => view.middle(span).await,
            ShardOp::Sizes => Ok(Ret::Held(view.sizes(&span_table).await?)),
            other => panic!("{other} is a write and must go through the log"),
        }
    }

    /// The data group's group.
    pub(super) fn group(&self) -> GroupId {
        self.group
    }

    /// The regions that the data group serves, with their sizes.
    pub(super) async fn held(&self, store: &impl ReadStore) -> Result<Vec<Held>, EngineError> {
        let span_table = self.span_table(store).await?;
        let view = StoreView { store, bugs: self.bugs, clocks: self.clocks(store).await? };
        view.sizes(&span_table).await
    }

    pub(super) fn persist(&mut self, before: GroupClocks, mut clocks: GroupClocks, batch: &mut Batch) {
        assert!(clocks.clock >= before.clock, "the data group's clock moved backwards");
        assert!(clocks.noted >= before.noted, "the highest recorded read timestamp decreased");
        assert!(clocks.safepoint >= before.safepoint, "the safepoint decreased");
        clocks.noted = bugs::noted_to_store(self, clocks.noted);
        if clocks != before {
            batch.put(CLOCKS_KEY, encode(&clocks));
        }
    }
}
