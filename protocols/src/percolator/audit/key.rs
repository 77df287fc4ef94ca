//! The past of one key, and the part of it that the key's group must still store.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

use contract::{Bytes, GroupId, Time};

use super::changes::KeyChanges;
use super::{StoreBreach, breach};
use crate::mvcc::Timestamp;
use crate::percolator::layout::{Lock, LockKind, WriteKind, WriteRecord};

/// A change to a key. `start` names its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyEvent {
    Lock {
        start: Timestamp,
        kind: LockKind,
    },
    Commit {
        start: Timestamp,
        at: Timestamp,
        kind: WriteKind,
    },
    Rollback {
        start: Timestamp,
    },
    /// The removal of a commit record.
    Collection {
        start: Timestamp,
        at: Timestamp,
    },
    Arrival,
}

impl Display for KeyEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Lock { start, kind: LockKind::Pessimistic } => {
                write!(f, "{start} takes a pessimistic lock")
            }
            Self::Lock { start, .. } => write!(f, "{start} prewrites"),
            Self::Commit { start, at, kind: WriteKind::Put } => write!(f, "{start} commits a value at {at}"),
            Self::Commit { start, at, kind: WriteKind::Delete } => {
                write!(f, "{start} commits a deletion at {at}")
            }
            Self::Commit { start, at, .. } => write!(f, "{start} commits no change at {at}"),
            Self::Rollback { start } => write!(f, "{start} is rolled back"),
            Self::Collection { start, at } => write!(f, "the commit of {start} at {at} is removed"),
            Self::Arrival => f.write_str("it arrives from another group"),
        }
    }
}

pub(super) struct Commit {
    pub(super) start: Timestamp,
    kind: WriteKind,
    pub(super) value: Option<Bytes>,
}

pub(super) fn is_change(kind: WriteKind) -> bool {
    matches!(kind, WriteKind::Put | WriteKind::Delete)
}

fn marks_rollback(record: &WriteRecord) -> bool {
    record.is_rollback() || record.overlaps_rollback
}

#[derive(Default)]
pub(super) struct KeyState {
    pub(super) lock: Option<Lock>,
    pub(super) records: BTreeMap<Timestamp, WriteRecord>,
    pub(super) values: BTreeMap<Timestamp, Bytes>,
    /// All commits, by their timestamps. Garbage collection does not remove these.
    commits: BTreeMap<Timestamp, Commit>,
    /// The transactions that only their rollback record keeps from committing.
    barred: BTreeSet<Timestamp>,
    pub(super) events: Vec<(Time, GroupId, KeyEvent)>,
}

impl KeyState {
    /// The latest commit up to a timestamp that changed the value, with its own timestamp.
    pub(super) fn version_at(&self, at: Timestamp) -> Option<(Timestamp, &Commit)> {
        self.commits.range(..=at).rfind(|(_, commit)| is_change(commit.kind)).map(|(at, it)| (*at, it))
    }

    pub(super) fn value_at(&self, at: Timestamp) -> Option<&Bytes> {
        self.version_at(at)?.1.value.as_ref()
    }

    pub(super) fn latest_value(&self, has_committed: impl Fn(&Lock) -> bool) -> Option<&Bytes> {
        match self.lock.as_ref().filter(|lock| has_committed(lock)) {
            Some(Lock { kind: LockKind::Put, start, .. }) => self.values.get(start),
            Some(Lock { kind: LockKind::Delete, .. }) => None,
            _ => self.value_at(Timestamp::MAX),
        }
    }

    pub(super) fn events_of(&self, changes: &KeyChanges) -> Vec<KeyEvent> {
        let mut events = Vec::new();
        if let Some(Some(new)) = &changes.lock
            && self.lock.as_ref().is_none_or(|old| (old.start, old.kind) != (new.start, new.kind))
        {
            events.push(KeyEvent::Lock { start: new.start, kind: new.kind });
        }
        for (&at, record) in &changes.records {
            let old = self.records.get(&at);
            let Some(new) = record else {
                let commit = old.filter(|old| !old.is_rollback());
                events.extend(commit.map(|old| KeyEvent::Collection { start: old.start, at }));
                continue;
            };
            if !new.is_rollback() && self.commits.get(&at).is_none_or(|known| known.start != new.start) {
                events.push(KeyEvent::Commit { start: new.start, at, kind: new.kind });
            }
            if marks_rollback(new) && !old.is_some_and(marks_rollback) {
                events.push(KeyEvent::Rollback { start: at });
            }
        }
        events
    }

    /// Checks that the changes respect the key's lock and its commits.
    pub(super) fn check_locking(
        &self,
        key: &Bytes,
        changes: &KeyChanges,
        events: &[KeyEvent],
    ) -> Result<(), StoreBreach> {
        let new = changes.lock.as_ref().map_or(self.lock.as_ref(), Option::as_ref);
        for event in events {
            let (KeyEvent::Lock { start, .. } | KeyEvent::Commit { start, .. }) = *event else { continue };
            self.check_conflict(key, start, new)?;
        }
        let Some(old) = self.lock.as_ref().filter(|old| old.is_prewritten()) else { return Ok(()) };
        let start = old.start;
        let promise = |lock: &Lock| Lock { expires: 0, for_update: Timestamp::ZERO, ..lock.clone() };
        match (new, changes.commit_of(start)) {
            (_, Some(at)) if at < old.min_commit => {
                let least = old.min_commit;
                breach(
                    "lock-kept",
                    key,
                    format!("{start} commits the key {key} at {at}, but its lock promised {least} or later"),
                )
            }
            (Some(_), Some(_)) => {
                breach("lock-kept", key, format!("{start} commits the key {key}, and its lock stays"))
            }
            (Some(new), None) if promise(new) != promise(old) => breach(
                "lock-kept",
                key,
                format!("the lock of {start} on the key {key} changes after its prewrite"),
            ),
            (None, None) if !events.contains(&KeyEvent::Rollback { start }) => breach(
                "lock-kept",
                key,
                format!("the lock of {start} on the key {key} vanishes without a record"),
            ),
            _ => Ok(()),
        }
    }

    /// Checks that a transaction may lock or commit the key. `new` is the lock afterwards.
    fn check_conflict(&self, key: &Bytes, start: Timestamp, new: Option<&Lock>) -> Result<(), StoreBreach> {
        if let Some(other) = self.lock.as_ref().map(|lock| lock.start).filter(|other| *other != start) {
            return breach(
                "no-lost-update",
                key,
                format!("{start} writes the key {key}, which {other} has locked"),
            );
        }
        // A pessimistic transaction has seen all commits up to its first lock. A later request cannot raise that bound.
        let is_pessimistic = |lock: &&Lock| lock.start == start && !lock.is_prewritten();
        let seen =
            self.lock.as_ref().or(new.filter(is_pessimistic)).map_or(start, |it| it.for_update.max(start));
        match self.commits.last_key_value().filter(|(at, _)| **at > seen) {
            Some((at, commit)) if commit.start == start => breach(
                "atomic-commit",
                key,
                format!("{start} writes the key {key} again, after its commit at {at}"),
            ),
            Some((at, Commit { start: other, .. })) => breach(
                "no-lost-update",
                key,
                format!("{start} writes the key {key}, but has not seen the commit of {other} at {at}"),
            ),
            None => Ok(()),
        }
    }

    /// Whether the changes remove or replace a record or a value.
    pub(super) fn is_reduced_by(&self, changes: &KeyChanges) -> bool {
        changes.records.keys().any(|at| self.records.contains_key(at))
            || changes.values.keys().any(|start| self.values.contains_key(start))
    }

    pub(super) fn apply(&mut self, key: &Bytes, changes: KeyChanges, events: &[KeyEvent]) {
        for event in events {
            let KeyEvent::Rollback { start } = *event else { continue };
            // The primary's record bars the transaction, so that of a prewritten secondary may go.
            let is_secondary =
                |lock: &Lock| lock.start == start && lock.is_prewritten() && lock.primary != *key;
            if !self.lock.as_ref().is_some_and(is_secondary) {
                self.barred.insert(start);
            }
        }
        self.store(changes);
        for event in events {
            let KeyEvent::Commit { start, at, kind } = *event else { continue };
            let value = self.values.get(&start).filter(|_| kind == WriteKind::Put).cloned();
            self.commits.insert(at, Commit { start, kind, value });
        }
    }

    pub(super) fn store(&mut self, KeyChanges { lock, records, values }: KeyChanges) {
        fn update<V>(stored: &mut BTreeMap<Timestamp, V>, changes: BTreeMap<Timestamp, Option<V>>) {
            for (at, change) in changes {
                match change {
                    Some(new) => stored.insert(at, new),
                    None => stored.remove(&at),
                };
            }
        }
        if let Some(lock) = lock {
            self.lock = lock;
        }
        update(&mut self.records, records);
        update(&mut self.values, values);
    }

    /// Checks that the lock, and each commit among these events, has its value.
    pub(super) fn check_values(&self, key: &Bytes, events: &[KeyEvent]) -> Result<(), StoreBreach> {
        let locked = self.lock.iter().filter(|lock| lock.kind == LockKind::Put).map(|lock| lock.start);
        let committed = events.iter().filter_map(|event| match event {
            KeyEvent::Commit { start, kind: WriteKind::Put, .. } => Some(*start),
            _ => None,
        });
        match locked.chain(committed).find(|start| !self.values.contains_key(start)) {
            Some(start) => breach("versions-kept", key, format!("the key {key} lacks the value of {start}")),
            None => Ok(()),
        }
    }

    /// Checks that the stored state has all that a transaction at or above the safepoint may need.
    pub(super) fn check_kept(&self, key: &Bytes, safepoint: Timestamp) -> Result<(), StoreBreach> {
        for (at, Commit { start, kind, .. }) in self.commits.range(safepoint..) {
            if self.records.get(at).is_none_or(|record| (record.start, record.kind) != (*start, *kind)) {
                return breach(
                    "versions-kept",
                    key,
                    format!("the key {key} has lost the commit of {start} at {at}"),
                );
            }
        }
        for at in self.commits.range(safepoint..).map(|(at, _)| *at).chain([safepoint]) {
            let record = self.records.range(..=at).map(|(_, record)| record).rfind(|it| is_change(it.kind));
            let stored = record.filter(|it| it.kind == WriteKind::Put).map(|it| self.values.get(&it.start));
            if stored != self.value_at(at).map(Some) {
                return breach(
                    "versions-kept",
                    key,
                    format!("the key {key} no longer has the value that it had at {at}"),
                );
            }
        }
        match self
            .barred
            .range(safepoint..)
            .find(|start| !self.records.get(start).is_some_and(marks_rollback))
        {
            Some(start) => breach(
                "rollback-kept",
                key,
                format!("the key {key} has lost the rollback of {start}, so a late prewrite would succeed"),
            ),
            None => Ok(()),
        }
    }
}
