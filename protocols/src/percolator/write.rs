//! How transactions write: the two phases of Percolator (§2.2, Fig. 6), and how other clients clean up after a failed
//! coordinator. Each operation changes all of its keys or none.

use contract::{Batch, Bytes, ReadStore};

use crate::mvcc::{Timestamp, version_key};

use super::bugs;
use super::layout::{DATA, LOCKS, Lock, LockKind, WRITES, WriteKind, WriteRecord};
use super::op::{MutationKind, Prewrite, Ret};
use super::view::{Refusal, StoreView, TransactionStatus};

type OpResult = Result<Ret, Refusal>;

fn refuse(answer: Ret) -> OpResult {
    Err(Refusal::Answer(answer))
}

impl<S: ReadStore> StoreView<'_, S> {
    /// The first phase.
    pub(super) async fn prewrite(&self, prewrite: &Prewrite, batch: &mut Batch) -> OpResult {
        let start = prewrite.start;
        let chooses = prewrite.shards_choose || prewrite.one_phase;
        let mut for_update = prewrite.for_update.unwrap_or_default();
        // Tracks the highest `min_commit` among the locks that this transaction already holds. A retried prewrite must
        // return at least that value, because other clients compute the commit timestamp from those locks.
        let mut promised = Timestamp::ZERO;
        let mut written = Vec::new();
        for mutation in &prewrite.mutations {
            if bugs::skips_repeated_key(self.bugs, &written, mutation) {
                continue;
            }
            let lock = self.lock(&mutation.key).await?;
            let lock = lock.filter(|lock| !bugs::overlooks_lock(self.bugs, lock, start));
            match &lock {
                // Another transaction's lock blocks the prewrite, whether that transaction is older or newer (Fig. 6).
                Some(lock) if lock.start != start => {
                    return refuse(Ret::Locked(self.lock_info(&mutation.key, lock)));
                }
                Some(lock) if lock.is_prewritten() => {
                    promised = promised.max(lock.min_commit);
                    // The key is already prewritten, so this request is a retry and the lock stays unchanged. A
                    // one-phase commit must still commit the key.
                    if prewrite.one_phase {
                        written.push((mutation, true));
                    }
                }
                // The transaction holds a pessimistic lock, so conflicts were checked when it took that lock.
                Some(lock) => {
                    for_update = for_update.max(lock.for_update);
                    written.push((mutation, true));
                }
                None => {
                    self.check_lockable(&mutation.key, start, start).await?;
                    written.push((mutation, false));
                }
            }
        }
        // The commit timestamp must exceed the transaction's start and for-update timestamps. For an async or one-phase
        // commit, it must also exceed every recorded read timestamp, because those reads did not see this write.
        let noted = if chooses { self.clocks.noted } else { Timestamp::ZERO };
        let chosen = noted.max(start).max(for_update).next();
        let min_commit = if written.is_empty() { promised } else { promised.max(chosen) };
        assert!(
            min_commit > start || prewrite.mutations.is_empty(),
            "the minimum commit timestamp must be after the start timestamp"
        );
        for (mutation, locked) in written {
            let key = &mutation.key;
            let kind = match &mutation.kind {
                MutationKind::Put(value) => {
                    batch.put_in(DATA, version_key(key, start), &**value);
                    LockKind::Put
                }
                MutationKind::Delete => LockKind::Delete,
                MutationKind::Lock => LockKind::Lock,
            };
            if prewrite.one_phase {
                if locked {
                    batch.delete_in(LOCKS, &**key);
                }
                self.record_commit(key, kind, start, min_commit, batch).await?;
            } else if !bugs::skips_lock(self.bugs, key, &prewrite.primary) {
                let secondaries = prewrite.secondaries.clone().filter(|_| *key == prewrite.primary);
                let ttl = bugs::lock_ttl(self.bugs, prewrite.ttl);
                let lock = Lock {
                    kind,
                    primary: prewrite.primary.clone(),
                    start,
                    expires: self.clocks.clock.saturating_add(ttl),
                    for_update,
                    min_commit: chosen,
                    secondaries,
                };
                batch.put_in(LOCKS, &**key, lock.encoded());
            }
        }
        Ok(Ret::Prewritten { min_commit: if chooses { min_commit } else { Timestamp::ZERO } })
    }

    /// Refuses a lock if the transaction has ended, or if another has committed to the key after `seen`.
    pub(super) async fn check_lockable(
        &self,
        key: &Bytes,
        start: Timestamp,
        seen: Timestamp,
    ) -> Result<(), Refusal> {
        let records = self.records(key, start).await?;
        let answer = match records.status(start) {
            TransactionStatus::Committed(commit) => Ret::Committed { commit },
            TransactionStatus::RolledBack => Ret::RolledBack,
            // The transaction started before the safepoint, so garbage collection may have removed its rollback record.
            // Assume that it was rolled back.
            TransactionStatus::Unknown if start < self.clocks.safepoint => Ret::RolledBack,
            // Check for a write-write conflict. If another transaction committed this key after this transaction's
            // snapshot, overwriting it would lose that update (Fig. 6).
            TransactionStatus::Unknown => {
                match bugs::conflict(self, records.commit_after(seen), key, seen).await? {
                    Some((start, commit)) => Ret::Conflict { key: key.clone(), start, commit },
                    None => return Ok(()),
                }
            }
        };
        Err(Refusal::Answer(answer))
    }

    /// Writes a commit record. It preserves the rollback of any transaction that started at the commit timestamp.
    async fn record_commit(
        &self,
        key: &[u8],
        kind: LockKind,
        start: Timestamp,
        commit: Timestamp,
        batch: &mut Batch,
    ) -> Result<(), Refusal> {
        assert!(commit > start, "the commit timestamp must be after the start timestamp");
        let kind = match kind {
            LockKind::Put => WriteKind::Put,
            LockKind::Delete => bugs::deletion_kind(self.bugs, WriteKind::Delete),
            LockKind::Lock => WriteKind::Lock,
            LockKind::Pessimistic => panic!("a pessimistic lock cannot commit before its prewrite"),
        };
        let at = bugs::record_timestamp(self.bugs, commit, start);
        let there = self.record_at(key, at).await?;
        let overlaps_rollback = there.is_some_and(|write| write.is_rollback() || write.overlaps_rollback);
        let record = WriteRecord { kind, start, overlaps_rollback };
        batch.put_in(WRITES, version_key(key, at), record.encoded());
        Ok(())
    }

    /// Turns a lock into a commit record.
    async fn commit_lock(
        &self,
        key: &[u8],
        lock: &Lock,
        commit: Timestamp,
        batch: &mut Batch,
    ) -> Result<(), Refusal> {
        // Reads at timestamps below `min_commit` were allowed to ignore this lock. Committing below `min_commit` could
        // change what those reads should have seen.
        if commit < lock.min_commit {
            return Err(Refusal::Answer(Ret::TooLow { min_commit: lock.min_commit }));
        }
        batch.delete_in(LOCKS, key);
        self.record_commit(key, lock.kind, lock.start, commit, batch).await
    }

    /// The second phase.
    pub(super) async fn commit(
        &self,
        keys: &[Bytes],
        start: Timestamp,
        commit: Timestamp,
        batch: &mut Batch,
    ) -> OpResult {
        for key in bugs::keys_to_commit(self.bugs, keys) {
            let key = key?;
            let lock = self.lock(key).await?.filter(|lock| lock.start == start && lock.is_prewritten());
            if let Some(lock) = lock {
                self.commit_lock(key, &lock, commit, batch).await?;
                bugs::keep_committed_lock(self.bugs, key, &lock, batch);
                continue;
            }
            // The transaction's lock is gone: either the key is already committed, or another client rolled the
            // transaction back (Fig. 6). Succeed only if the key was committed at this same timestamp.
            let status = self.status(key, start).await?;
            match bugs::status_at_commit(self.bugs, status, commit) {
                TransactionStatus::Committed(at) if at == commit => {}
                TransactionStatus::Committed(commit) => return refuse(Ret::Committed { commit }),
                TransactionStatus::RolledBack => return refuse(Ret::RolledBack),
                TransactionStatus::Unknown => return refuse(Ret::NotFound),
            }
        }
        Ok(Ret::Done)
    }

    /// Writes a rollback record and removes the transaction's lock and value. It replaces the previous rollback record
    /// unless that is protected.
    async fn roll_back_key(
        &self,
        key: &[u8],
        start: Timestamp,
        lock: Option<&Lock>,
        batch: &mut Batch,
    ) -> Result<(), Refusal> {
        if let Some(lock) = lock {
            assert_eq!(lock.start, start, "cannot roll back another transaction's lock");
            batch.delete_in(LOCKS, key);
            if lock.kind == LockKind::Put {
                batch.delete_in(DATA, version_key(key, start));
            }
        }
        if bugs::skips_rollback_record(self.bugs) {
            return Ok(());
        }
        // A later rollback on this key deletes this rollback record, unless the record is marked as protected. Protect
        // it if the prewrite may still arrive, or if this key is the primary.
        let protected = lock.is_none_or(|lock| !lock.is_prewritten() || *lock.primary == *key);
        let record = match self.record_at(key, start).await? {
            // A write record already exists at this timestamp. If that record is another transaction's commit, do not
            // overwrite it. Set its `overlaps_rollback` flag instead.
            Some(other) => WriteRecord { overlaps_rollback: !other.is_rollback(), ..other },
            None => WriteRecord { kind: WriteKind::Rollback { protected }, start, overlaps_rollback: false },
        };
        batch.put_in(WRITES, version_key(key, start), record.encoded());
        // Delete the key's previous rollback record unless it is protected, so that rollback records do not pile up on
        // a contended key.
        if let Some((before, protected)) = self.rollback_before(key, start).await?
            && (!protected || bugs::collapses_protected_rollback(self.bugs))
        {
            batch.delete_in(WRITES, version_key(key, before));
        }
        Ok(())
    }

    /// Rolls a transaction back.
    pub(super) async fn rollback(&self, keys: &[Bytes], start: Timestamp, batch: &mut Batch) -> OpResult {
        for key in keys {
            let lock = self.lock(key).await?.filter(|lock| lock.start == start);
            if lock.is_none() {
                match self.status(key, start).await? {
                    TransactionStatus::Committed(commit) => return refuse(Ret::Committed { commit }),
                    TransactionStatus::RolledBack => continue,
                    TransactionStatus::Unknown => {}
                }
            }
            self.roll_back_key(key, start, lock.as_ref(), batch).await?;
        }
        Ok(Ret::Done)
    }

    /// A transaction's status, from its primary key.
    pub(super) async fn check_status(
        &self,
        primary: &Bytes,
        start: Timestamp,
        batch: &mut Batch,
    ) -> OpResult {
        let lock = self.lock(primary).await?.filter(|lock| lock.start == start);
        match &lock {
            Some(lock) => {
                let over = self.has_expired(lock) || bugs::ignores_ttl(self.bugs);
                // Leave the lock in place in three cases:
                // - The lock has not expired.
                // - The lock belongs to an async commit, whose outcome depends on its secondary locks.
                // - The lock names a different key as the transaction's primary.
                if !over || lock.secondaries.is_some() || lock.primary != *primary {
                    return refuse(Ret::Locked(self.lock_info(primary, lock)));
                }
            }
            None => match self.status(primary, start).await? {
                TransactionStatus::Committed(commit) => return refuse(Ret::Committed { commit }),
                TransactionStatus::RolledBack => return refuse(Ret::RolledBack),
                TransactionStatus::Unknown => {}
            },
        }
        // The lock has expired or never arrived. Record the rollback, so that the transaction cannot commit later.
        self.roll_back_key(primary, start, lock.as_ref(), batch).await?;
        Ok(Ret::RolledBack)
    }

    /// Checks whether an async commit's keys are prewritten, and rolls back those that are not.
    pub(super) async fn check_secondaries(
        &self,
        keys: &[Bytes],
        start: Timestamp,
        batch: &mut Batch,
    ) -> OpResult {
        let (mut min_commit, mut rolled_back) = (start.next(), false);
        for key in keys {
            let lock = self.lock(key).await?.filter(|lock| lock.start == start);
            match &lock {
                Some(lock) if lock.is_prewritten() => {
                    min_commit = min_commit.max(lock.min_commit);
                    continue;
                }
                Some(_) => {}
                None => match self.status(key, start).await? {
                    TransactionStatus::Committed(commit) => return refuse(Ret::Committed { commit }),
                    TransactionStatus::RolledBack => {
                        rolled_back = true;
                        continue;
                    }
                    TransactionStatus::Unknown => {}
                },
            }
            // This key is not prewritten. Roll it back, so that a late prewrite cannot complete the async commit.
            rolled_back = true;
            self.roll_back_key(key, start, lock.as_ref(), batch).await?;
        }
        assert!(min_commit > start, "the minimum commit timestamp must be after the start timestamp");
        Ok(if rolled_back { Ret::RolledBack } else { Ret::Prewritten { min_commit } })
    }

    /// Commits or rolls back the locks of a decided transaction.
    pub(super) async fn resolve(
        &self,
        keys: &[Bytes],
        start: Timestamp,
        commit: Option<Timestamp>,
        batch: &mut Batch,
    ) -> OpResult {
        for key in keys {
            let any = bugs::resolves_any_lock(self.bugs);
            let Some(lock) = self.lock(key).await?.filter(|lock| lock.start == start || any) else {
                continue;
            };
            match commit {
                Some(commit) if lock.is_prewritten() => self.commit_lock(key, &lock, commit, batch).await?,
                // The transaction committed without prewriting this key, so just release its pessimistic lock.
                Some(_) => batch.delete_in(LOCKS, &**key),
                None => self.roll_back_key(key, lock.start, Some(&lock), batch).await?,
            }
        }
        Ok(Ret::Done)
    }

    /// Extends the life of a lock.
    pub(super) async fn heartbeat(
        &self,
        primary: &Bytes,
        start: Timestamp,
        ttl: u64,
        batch: &mut Batch,
    ) -> OpResult {
        let Some(mut lock) = self.lock(primary).await?.filter(|lock| lock.start == start) else {
            return refuse(Ret::NotFound);
        };
        assert_eq!(lock.start, start, "cannot extend another transaction's lock");
        lock.expires = lock.expires.max(self.clocks.clock.saturating_add(ttl));
        batch.put_in(LOCKS, &**primary, lock.encoded());
        Ok(Ret::Done)
    }
}
