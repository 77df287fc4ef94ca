//! The outcome of each transaction, which all its keys must share.

use std::collections::{BTreeMap, BTreeSet};

use contract::Bytes;

use super::changes::KeyChanges;
use super::key::KeyEvent;
use super::{StoreAudit, StoreBreach, breach};
use crate::mvcc::Timestamp;
use crate::percolator::layout::{Lock, LockKind};

const RULE: &str = "atomic-commit";

#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Committed(Timestamp),
    RolledBack,
}

#[derive(Default)]
struct TransactionState {
    /// The outcome, and the key that had it first.
    outcome: Option<(Outcome, Bytes)>,
    /// The primary key, once the transaction has committed it.
    primary: Option<Bytes>,
    /// The keys with a prewritten value or deletion.
    pending: BTreeSet<Bytes>,
}

#[derive(Default)]
pub(super) struct Outcomes {
    /// By start timestamp.
    transactions: BTreeMap<Timestamp, TransactionState>,
    pub(super) commits: u64,
}

fn changes_value(kind: LockKind) -> bool {
    matches!(kind, LockKind::Put | LockKind::Delete)
}

impl Outcomes {
    fn of(&self, start: Timestamp) -> Option<Outcome> {
        Some(self.transactions.get(&start)?.outcome.as_ref()?.0)
    }

    fn has_committed(&self, start: Timestamp) -> bool {
        matches!(self.of(start), Some(Outcome::Committed(_)))
    }

    /// Follows an event of a key. `lock` is the key's lock before it.
    pub(super) fn follow(
        &mut self,
        key: &Bytes,
        lock: Option<&Lock>,
        event: KeyEvent,
        safepoint: Timestamp,
    ) -> Result<(), StoreBreach> {
        match event {
            KeyEvent::Lock { start, kind } if changes_value(kind) => {
                if self.has_committed(start) {
                    return breach(RULE, key, format!("{start} prewrites the key {key} after its commit"));
                }
                self.transactions.entry(start).or_default().pending.insert(key.clone());
                Ok(())
            }
            KeyEvent::Commit { start, at, .. } => {
                if lock.is_some_and(|lock| lock.primary == *key) {
                    self.transactions.entry(start).or_default().primary = Some(key.clone());
                }
                self.end(key, start, Outcome::Committed(at))
            }
            KeyEvent::Rollback { start } => {
                // Below the safepoint the primary's record may be gone. Only a rollback that drops a change does harm then.
                let drops_change = lock.is_some_and(|lock| lock.start == start && changes_value(lock.kind));
                if start >= safepoint || drops_change {
                    self.end(key, start, Outcome::RolledBack)
                } else {
                    Ok(())
                }
            }
            KeyEvent::Collection { start, .. } => {
                let transaction = self.transactions.get(&start).filter(|it| it.primary.as_ref() == Some(key));
                match transaction.and_then(|it| it.pending.first()) {
                    Some(locked) => breach(
                        RULE,
                        key,
                        format!(
                            "the commit of {start} is removed from its primary key {key}, but the key {locked} is still locked"
                        ),
                    ),
                    None => Ok(()),
                }
            }
            KeyEvent::Lock { .. } | KeyEvent::Arrival => Ok(()),
        }
    }

    fn end(&mut self, key: &Bytes, start: Timestamp, outcome: Outcome) -> Result<(), StoreBreach> {
        let transaction = self.transactions.entry(start).or_default();
        transaction.pending.remove(key);
        self.commits += u64::from(transaction.outcome.is_none() && outcome != Outcome::RolledBack);
        let (first, first_key) = transaction.outcome.get_or_insert_with(|| (outcome, key.clone()));
        if *first == outcome {
            return Ok(());
        }
        let words = |outcome| match outcome {
            Outcome::Committed(at) => format!("committed at {at}"),
            Outcome::RolledBack => "rolled back".to_owned(),
        };
        let message = format!(
            "{start} is {} on the key {key}, but {} on the key {first_key}",
            words(outcome),
            words(*first)
        );
        breach(RULE, key, message)
    }
}

impl StoreAudit {
    fn prewritten(&self, key: &Bytes) -> Option<&Lock> {
        self.keys.get(key)?.lock.as_ref().filter(|lock| lock.is_prewritten())
    }

    /// Whether a lock's transaction has passed its commit point.
    pub(super) fn has_committed(&self, lock: &Lock) -> bool {
        let own = |key: &Bytes| self.prewritten(key).filter(|other| other.start == lock.start);
        // An async commit passes it with its last prewrite. Its client goes on before any commit record exists.
        let secondaries = own(&lock.primary).and_then(|primary| primary.secondaries.as_ref());
        let is_wholly_locked = secondaries.is_some_and(|keys| keys.iter().all(|key| own(key).is_some()));
        is_wholly_locked || self.outcomes.has_committed(lock.start)
    }

    /// Checks the first lock of a transaction that an entry commits. `all` are the entry's changes.
    pub(super) fn check_commit_point(
        &self,
        key: &Bytes,
        changes: &KeyChanges,
        all: &BTreeMap<Bytes, KeyChanges>,
    ) -> Result<(), StoreBreach> {
        let Some(&Lock { start, ref primary, .. }) = self.prewritten(key) else { return Ok(()) };
        let Some(at) = changes.commit_of(start).filter(|_| self.outcomes.of(start).is_none()) else {
            return Ok(());
        };
        let own = |key: &Bytes| self.prewritten(key).filter(|lock| lock.start == start);
        let Some(secondaries) = own(primary).and_then(|lock| lock.secondaries.as_ref()) else {
            if all.get(primary).is_some_and(|changes| changes.commit_of(start).is_some()) {
                return Ok(());
            }
            return breach(
                RULE,
                key,
                format!("{start} commits the key {key} before its primary key {primary}"),
            );
        };
        // An async commit is decided by all its locks.
        match secondaries
            .iter()
            .chain([primary])
            .find(|other| own(other).is_none_or(|lock| lock.min_commit > at))
        {
            Some(other) => breach(
                RULE,
                other,
                format!("{start} commits at {at}, but has no lock on the key {other} that allows it"),
            ),
            None => Ok(()),
        }
    }
}
