//! Pessimistic locks, as in TiKV. They are taken before any write, so a conflicting transaction waits instead of
//! aborting.

use contract::{Batch, Bytes, ReadStore};

use crate::mvcc::Timestamp;

use super::layout::{LOCKS, Lock, LockKind};
use super::op::Ret;
use super::view::{Refusal, StoreView};

/// The transaction that locks, and its timestamps.
pub(super) struct PessimisticLockRequest<'a> {
    pub(super) primary: &'a Bytes,
    pub(super) start: Timestamp,
    pub(super) for_update: Timestamp,
    pub(super) ttl: u64,
}

impl<S: ReadStore> StoreView<'_, S> {
    /// Locks keys and reads them as of `for_update`. No other transaction can commit to them while they are locked.
    pub(super) async fn acquire(
        &self,
        keys: &[Bytes],
        by: PessimisticLockRequest<'_>,
        batch: &mut Batch,
    ) -> Result<Ret, Refusal> {
        let mut values = Vec::with_capacity(keys.len());
        let expires = self.clocks.clock.saturating_add(by.ttl);
        for key in keys {
            let lock = match self.lock(key).await? {
                Some(lock) if lock.start != by.start => {
                    return Err(Refusal::Answer(Ret::Locked(self.lock_info(key, &lock))));
                }
                // The transaction already holds this lock, so the request is a retry. Keep the lock, and use the later
                // of the two expiry times.
                Some(lock) => Lock { expires: lock.expires.max(expires), ..lock },
                None => {
                    self.check_lockable(key, by.start, by.for_update).await?;
                    Lock {
                        kind: LockKind::Pessimistic,
                        primary: by.primary.clone(),
                        start: by.start,
                        expires,
                        for_update: Timestamp::ZERO,
                        min_commit: by.start.next(),
                        secondaries: None,
                    }
                }
            };
            let for_update = lock.for_update.max(by.for_update);
            batch.put_in(LOCKS, &**key, Lock { for_update, ..lock }.encoded());
            values.push(self.committed(key, by.for_update).await?);
        }
        assert_eq!(values.len(), keys.len(), "acquire must return one value for each key");
        Ok(Ret::Values(values))
    }

    /// Releases locks taken at or before `for_update` that are not prewritten.
    pub(super) async fn abandon(
        &self,
        keys: &[Bytes],
        start: Timestamp,
        for_update: Timestamp,
        batch: &mut Batch,
    ) -> Result<Ret, Refusal> {
        for key in keys {
            let lock = self.lock(key).await?.filter(|lock| lock.start == start && !lock.is_prewritten());
            // A delayed request must not release a lock that the transaction took again at a later timestamp.
            if lock.is_some_and(|lock| lock.for_update <= for_update) {
                batch.delete_in(LOCKS, &**key);
            }
        }
        Ok(Ret::Done)
    }
}
