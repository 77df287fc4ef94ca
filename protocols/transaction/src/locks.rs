//! What a client does about the locks of other transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use contract::{BoxedFuture, Bytes, Time, boxed};
use protocols::percolator::{LockInfo, RangeOp, Region, Ret, ShardOp, StoreOp, Timestamp};

use crate::database::Database;
use crate::environment::Event;
use crate::error::{Error, RequestTimeout};

/// How long to wait for a transaction that is alive, in milliseconds.
const LOCKED_MS: RangeInclusive<u64> = 5..=40;
/// How many locks of one transaction are resolved one by one.
const SINGLY_MAX: usize = 8;
/// How many ended transactions a client remembers.
const REMEMBERED_MAX: usize = 64;

/// The keys at which a client has met the locks of ended transactions, by start timestamp.
#[derive(Default)]
pub(crate) struct EndedTransactions(BTreeMap<Timestamp, BTreeSet<Bytes>>);

impl EndedTransactions {
    /// Notes a lock, and returns whether its transaction has left many.
    fn has_many_with(&mut self, start: Timestamp, key: &Bytes) -> bool {
        if self.0.len() == REMEMBERED_MAX && !self.0.contains_key(&start) {
            self.0.pop_first();
        }
        let keys = self.0.entry(start).or_default();
        if keys.len() <= SINGLY_MAX {
            keys.insert(key.clone());
        }
        keys.len() > SINGLY_MAX
    }
}

impl Database {
    /// The error of a transaction whose locks have expired, and which another client has rolled back.
    pub(crate) fn loss_of_locks(&self) -> Error {
        self.has_lost_locks.set(true);
        Error::Conflict
    }

    /// Resolves a lock if its transaction has ended, and pauses otherwise.
    pub(crate) async fn wait_for(&self, lock: LockInfo, until: Time) -> Result<(), RequestTimeout> {
        if !self.resolve_if_ended(lock, until).await? {
            self.pause(LOCKED_MS).await;
        }
        Ok(())
    }

    /// Resolves a lock if its transaction has ended, and returns whether it has.
    pub(crate) fn resolve_if_ended(
        &self,
        lock: LockInfo,
        until: Time,
    ) -> BoxedFuture<'_, Result<bool, RequestTimeout>> {
        boxed(|| async move {
            self.env.observe(Event::LockMet);
            let LockInfo { key, primary, start, .. } = lock;
            let status = ShardOp::CheckStatus { primary: primary.clone(), start };
            let commit = match self.ask(&primary, status, until).await? {
                Ret::Committed { commit } => Some(commit),
                Ret::RolledBack => None,
                Ret::Locked(LockInfo { expired: true, secondaries: Some(others), min_commit, .. }) => {
                    self.decide(primary, others, start, min_commit, until).await?;
                    return Ok(true);
                }
                Ret::Locked(_) => return Ok(false),
                other => unreachable!("unexpected answer to CheckStatus: {other}"),
            };
            // A scan starts again after each lock, so resolving many locks one by one would take quadratic time.
            if self.ended.borrow_mut().has_many_with(start, &key) {
                self.resolve_region(&key, start, commit, until).await?;
            } else {
                self.resolve(&[key], start, commit, until).await?;
            }
            Ok(true)
        })
    }

    /// Decides an async commit whose client is gone. It has committed if all its keys are prewritten.
    async fn decide(
        &self,
        primary: Bytes,
        others: Vec<Bytes>,
        start: Timestamp,
        least: Timestamp,
        until: Time,
    ) -> Result<(), RequestTimeout> {
        let check = |keys| ShardOp::CheckSecondaries { keys, start };
        let mut commit = Some(least);
        for (_, answer) in self.ask_regions(&others, check, until).await? {
            match answer {
                Ret::Prewritten { min_commit } => commit = commit.map(|commit| commit.max(min_commit)),
                // Another client has already committed this key, so reuse its commit timestamp.
                Ret::Committed { commit: decided } => {
                    commit = Some(decided);
                    break;
                }
                Ret::RolledBack => {
                    commit = None;
                    break;
                }
                other => unreachable!("unexpected answer to CheckSecondaries: {other}"),
            }
        }
        let keys: Vec<_> = std::iter::once(primary).chain(others).collect();
        self.resolve(&keys, start, commit, until).await
    }

    async fn resolve(
        &self,
        keys: &[Bytes],
        start: Timestamp,
        commit: Option<Timestamp>,
        until: Time,
    ) -> Result<(), RequestTimeout> {
        self.env.observe(Event::LocksResolved(keys.len() as u64));
        self.ask_regions(keys, |keys| ShardOp::Resolve { keys, start, commit }, until).await?;
        Ok(())
    }

    /// Resolves all locks of an ended transaction in the region of a key.
    async fn resolve_region(
        &self,
        key: &Bytes,
        start: Timestamp,
        commit: Option<Timestamp>,
        until: Time,
    ) -> Result<(), RequestTimeout> {
        self.env.observe(Event::RegionResolved);
        let Region { mut span, version, group, .. } = self.region_of(key);
        loop {
            let op = RangeOp::Resolve { span: span.clone(), start, commit };
            match self.call(group, StoreOp::Range { version, op }, until).await? {
                Ret::Locked(next) => span.start = next.key,
                // The caller meets the lock again, and then finds its new region.
                Ret::NotHere => return self.refresh(until).await,
                Ret::Done | Ret::TooLow { .. } => return Ok(()),
                other => unreachable!("unexpected answer to Resolve: {other}"),
            }
        }
    }
}
