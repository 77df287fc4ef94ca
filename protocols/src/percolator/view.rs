//! A data group's reads of locks, records and values, before a command takes effect.

use contract::{Bugs, Bytes, EngineError, Order, Pair, Range, ReadStore};

use crate::mvcc::{Timestamp, Versions, behind, split_version_key, version_key};

use super::bugs;
use super::filter::RowFilter;
use super::layout::{
    DATA, GroupClocks, LOCKS, Lock, LockKind, WRITES, WriteKind, WriteRecord, decode, records_from, start_of,
};
use super::op::{LockInfo, Ret, Span};

/// How many locks or records one read of the store returns.
pub(super) const PAGE: usize = 256;

/// A scan of this many keys reads their values as a range.
const WALK_MIN: usize = 64;

/// The state before a command.
pub(super) struct StoreView<'a, S> {
    pub(super) store: &'a S,
    pub(super) bugs: Bugs,
    pub(super) clocks: GroupClocks,
}

/// Why an operation changes nothing.
pub(super) enum Refusal {
    /// The client gets this answer.
    Answer(Ret),
    /// The store failed.
    Failed(EngineError),
}

impl From<EngineError> for Refusal {
    fn from(error: EngineError) -> Self {
        Self::Failed(error)
    }
}

/// A transaction's outcome at a key on which it has no lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionStatus {
    Committed(Timestamp),
    RolledBack,
    /// The key holds no trace of it.
    Unknown,
}

/// A key's records, the newest first, down to when a transaction began.
pub(super) struct WriteRecords(Vec<(Timestamp, WriteRecord)>);

impl WriteRecords {
    /// The outcome of the transaction that started at `start`.
    pub(super) fn status(&self, start: Timestamp) -> TransactionStatus {
        for (at, write) in &self.0 {
            assert!(*at >= start, "a scanned write record is older than the transaction's start");
            if write.start == start {
                return if write.is_rollback() {
                    TransactionStatus::RolledBack
                } else {
                    TransactionStatus::Committed(*at)
                };
            }
            // A rollback record is stored at the transaction's start timestamp. Here another transaction committed at
            // that same timestamp, so the rollback is a flag on that commit record.
            if *at == start && write.overlaps_rollback {
                return TransactionStatus::RolledBack;
            }
        }
        TransactionStatus::Unknown
    }

    /// The start and commit timestamps of the latest commit, if it is after `after`.
    pub(super) fn commit_after(&self, after: Timestamp) -> Option<(Timestamp, Timestamp)> {
        let (at, write) = self.0.iter().find(|(_, write)| !write.is_rollback())?;
        (*at > after).then_some((write.start, *at))
    }
}

impl<S: ReadStore> StoreView<'_, S> {
    /// The lock of a key.
    pub(super) async fn lock(&self, key: &[u8]) -> Result<Option<Lock>, EngineError> {
        Ok(self.store.get_in(LOCKS, key).await?.map(|bytes| decode(&bytes, "a lock")))
    }

    /// The first `limit` wanted locks of a range. It reads in pages, because one transaction may hold very many.
    pub(super) async fn find_locks(
        &self,
        range: Range<'_>,
        limit: usize,
        wanted: impl Fn(&Lock) -> bool,
    ) -> Result<Vec<(Vec<u8>, Lock)>, EngineError> {
        let (mut found, mut from) = (Vec::new(), range.from.to_vec());
        loop {
            let rest = Range { family: LOCKS, from: &from, to: range.to, order: Order::Ascending };
            let page = self.store.scan(rest, PAGE).await?;
            let next = page.get(PAGE - 1).map(|(last, _)| [last, &[0][..]].concat());
            let locks = page.into_iter().map(|(key, bytes)| (key, decode(&bytes, "a lock")));
            found.extend(locks.filter(|(_, lock)| wanted(lock)).take(limit - found.len()));
            match next {
                Some(next) if found.len() < limit => from = next,
                _ => return Ok(found),
            }
        }
    }

    /// The record at a timestamp.
    pub(super) async fn record_at(
        &self,
        key: &[u8],
        at: Timestamp,
    ) -> Result<Option<WriteRecord>, EngineError> {
        let bytes = self.store.get_in(WRITES, &version_key(key, at)).await?;
        Ok(bytes.map(|bytes| WriteRecord::decode(&bytes)))
    }

    /// The records that can show a transaction's outcome, or a conflict with it.
    pub(super) async fn records(&self, key: &[u8], start: Timestamp) -> Result<WriteRecords, EngineError> {
        let (from, to) = records_from(key, start);
        let found = self.store.scan(Range::between(&from, &to).of(WRITES), usize::MAX).await?;
        let records = found.iter().map(|(encoded, bytes)| {
            let (found, at) = split_version_key(encoded)
                .expect("a write record's key must decode as a key and a timestamp");
            assert_eq!(found, key, "a scan of one key's records returned another key");
            (at, WriteRecord::decode(bytes))
        });
        Ok(WriteRecords(records.collect()))
    }

    /// A lock as reported to other transactions.
    pub(super) fn lock_info(&self, key: &[u8], lock: &Lock) -> LockInfo {
        LockInfo {
            key: key.into(),
            primary: lock.primary.clone(),
            start: lock.start,
            expired: self.has_expired(lock),
            secondaries: lock.secondaries.clone(),
            min_commit: lock.min_commit,
        }
    }

    /// Whether a lock's time to live has passed.
    pub(super) fn has_expired(&self, lock: &Lock) -> bool {
        self.clocks.clock >= lock.expires
    }

    /// Whether a reader must wait, because the transaction may commit at or below its timestamp. In Percolator §2.2 a
    /// reader waits for every older lock, but a lock with a later minimum commit timestamp cannot affect it.
    pub(super) fn blocks(&self, lock: &Lock, at: Timestamp) -> bool {
        matches!(lock.kind, LockKind::Put | LockKind::Delete)
            && lock.min_commit <= at
            && !bugs::read_skips_lock(self.bugs)
    }

    /// The value that a transaction's write record points to.
    async fn value(&self, key: &[u8], start: Timestamp) -> Result<Bytes, EngineError> {
        let value = self.store.get_in(DATA, &version_key(key, start)).await?;
        Ok(value.expect("a committed put must have its value in the data column family").into())
    }

    /// The value of a key as of a timestamp, ignoring locks.
    pub(super) async fn committed(&self, key: &[u8], at: Timestamp) -> Result<Option<Bytes>, EngineError> {
        let at = bugs::read_timestamp(self.bugs, at);
        let newest = Versions::new(self.store, WRITES).newest(key, at).await?;
        let Some(content) = newest.and_then(|version| version.value) else { return Ok(None) };
        Ok(Some(self.value(key, start_of(&content)).await?))
    }

    /// The value of a key as of a timestamp (Percolator, Fig. 6, `Get`).
    pub(super) async fn get(&self, key: &[u8], at: Timestamp) -> Result<Ret, EngineError> {
        if let Some(lock) = self.lock(key).await?
            && self.blocks(&lock, at)
        {
            return Ok(Ret::Locked(self.lock_info(key, &lock)));
        }
        let value = self.committed(key, at).await?;
        Ok(Ret::Value(bugs::read_value(self.bugs, value)))
    }

    /// The first pairs of a span in an order, as of a timestamp.
    pub(super) async fn scan(
        &self,
        span: &Span,
        order: Order,
        at: Timestamp,
        limit: u32,
    ) -> Result<Ret, EngineError> {
        Ok(match self.visible_records(span, order, at, limit).await? {
            Ok(records) => Ret::Pairs(self.values(&records, order, &RowFilter::default()).await?),
            Err(lock) => Ret::Locked(lock),
        })
    }

    /// The write records of those pairs, or a lock in the way. Locks beyond the limit do not block the scan.
    pub(super) async fn visible_records(
        &self,
        span: &Span,
        order: Order,
        at: Timestamp,
        limit: u32,
    ) -> Result<Result<Vec<Pair>, LockInfo>, EngineError> {
        let limit = usize::try_from(bugs::scan_limit(self.bugs, limit)).unwrap_or(usize::MAX);
        let from = bugs::scan_start(self.bugs, &span.start);
        let range = Range { from, to: span.end.as_deref(), order, ..Range::all() };
        let versions = Versions::new(self.store, WRITES);
        let found = versions.scan(range, bugs::read_timestamp(self.bugs, at), limit).await?;
        // If the scan reached its limit, locks after the last returned key cannot change the result. Skip them.
        let after_last = found.last().map(|(key, _)| [key, &[0][..]].concat());
        let read = match (found.last(), order) {
            _ if found.len() < limit => range,
            (None, _) => Range { to: Some(range.from), ..range },
            (Some(_), Order::Ascending) => Range { to: after_last.as_deref(), ..range },
            (Some((last, _)), Order::Descending) => Range { from: last, ..range },
        };
        let lock = self.find_locks(read, 1, |lock| self.blocks(lock, at)).await?.pop();
        Ok(lock.map_or(Ok(found), |(key, lock)| Err(self.lock_info(&key, &lock))))
    }

    /// The pairs for these write records that pass a filter.
    pub(super) async fn values(
        &self,
        records: &[Pair],
        order: Order,
        filter: &RowFilter,
    ) -> Result<Vec<(Bytes, Bytes)>, EngineError> {
        let mut pairs = Vec::with_capacity(records.len());
        let mut rest = records;
        if records.len() >= WALK_MIN {
            let encoded = |(key, content): &Pair| version_key(key, start_of(content));
            let (first, last) = (&records[0].0, &records[records.len() - 1].0);
            let (from, to) = (version_key(first.min(last), Timestamp::MAX), behind(first.max(last)));
            let mut wanted = rest.first().map(encoded);
            let mut visit = |stored: &[u8], value: &[u8]| {
                if wanted.as_deref() == Some(stored) {
                    pairs.extend(filter.passes(value).then(|| (rest[0].0[..].into(), value.into())));
                    rest = &rest[1..];
                    wanted = rest.first().map(encoded);
                }
            };
            let range = Range { family: DATA, from: &from, to: Some(&to), order };
            self.store.visit(range, 4 * records.len(), &mut visit).await?;
        }
        // A few values are cheaper by lookups. So are those that the walk did not reach among many old versions.
        for (key, content) in rest {
            let value = self.value(key, start_of(content)).await?;
            pairs.extend(filter.passes(&value).then(|| (key[..].into(), value)));
        }
        Ok(pairs)
    }

    /// A transaction's outcome at a key on which it has no lock.
    pub(super) async fn status(
        &self,
        key: &[u8],
        start: Timestamp,
    ) -> Result<TransactionStatus, EngineError> {
        let status = self.records(key, start).await?.status(start);
        Ok(bugs::status_without_lock(self.bugs, status))
    }

    /// The timestamp and protection of the record before `at`, if that record is a rollback.
    pub(super) async fn rollback_before(
        &self,
        key: &[u8],
        at: Timestamp,
    ) -> Result<Option<(Timestamp, bool)>, EngineError> {
        let Some(below) = at.prev() else { return Ok(None) };
        let found = crate::mvcc::newest_pair(self.store, WRITES, key, below).await?;
        Ok(found.and_then(|(at, bytes)| match WriteRecord::decode(&bytes).kind {
            WriteKind::Rollback { protected } => Some((at, protected)),
            _ => None,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(kind: WriteKind, start: u64) -> WriteRecord {
        WriteRecord { kind, start: Timestamp(start), overlaps_rollback: false }
    }

    #[test]
    fn write_records_determine_transaction_status_and_write_conflicts() {
        let rollback = WriteKind::Rollback { protected: false };
        let overlapped = WriteRecord { overlaps_rollback: true, ..write(WriteKind::Put, 5) };
        let records = WriteRecords(vec![
            (Timestamp(30), write(rollback, 30)),
            (Timestamp(20), write(WriteKind::Lock, 12)),
            (Timestamp(10), overlapped),
        ]);
        assert_eq!(
            records.status(Timestamp(10)),
            TransactionStatus::RolledBack,
            "the flag on the commit at 10 should mark the transaction started at 10 as rolled back"
        );
        let records = WriteRecords(records.0[..2].to_vec());
        assert_eq!(records.status(Timestamp(12)), TransactionStatus::Committed(Timestamp(20)));
        assert_eq!(records.status(Timestamp(11)), TransactionStatus::Unknown);
        assert_eq!(records.commit_after(Timestamp(19)), Some((Timestamp(12), Timestamp(20))));
        assert_eq!(records.commit_after(Timestamp(20)), None, "a rollback must not count as a conflict");
        assert_eq!(
            WriteRecords(records.0[..1].to_vec()).status(Timestamp(30)),
            TransactionStatus::RolledBack
        );
    }
}
