//! Advisory locks on one file (fcntl(2) and flock(2)).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

/// Each begins with the number of its node, because nodes may share a volume.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockOwner {
    Process(u16, i32),
    /// An open file, by its number. It conflicts with the locks of processes.
    Description(u16, u64),
    /// The same, for `flock`. Such locks conflict only with each other.
    Flock(u16, u64),
}

#[derive(Clone)]
pub(crate) struct Lock {
    pub(crate) owner: LockOwner,
    pub(crate) bytes: Range<u64>,
    pub(crate) is_exclusive: bool,
}

#[derive(Default)]
pub(crate) struct LockTable(Vec<Lock>);

impl LockTable {
    /// Another owner's lock that stands in the way.
    pub(crate) fn conflict(&self, wanted: &Lock) -> Option<Lock> {
        let is_flock = |lock: &Lock| matches!(lock.owner, LockOwner::Flock(..));
        let conflicts = |held: &&Lock| {
            let overlaps = held.bytes.start < wanted.bytes.end && wanted.bytes.start < held.bytes.end;
            let excludes = held.is_exclusive || wanted.is_exclusive;
            held.owner != wanted.owner && is_flock(held) == is_flock(wanted) && overlaps && excludes
        };
        self.0.iter().find(conflicts).cloned()
    }

    /// Replaces the owner's locks on the same bytes. The lock must have no conflict.
    pub(crate) fn lock(&mut self, mut lock: Lock) {
        self.unlock(lock.owner, lock.bytes.clone());
        // `F_GETLK` reports adjacent locks of one kind as one.
        let Range { start, end } = lock.bytes;
        let Lock { owner, is_exclusive, .. } = lock;
        let is_adjacent = |held: &Lock| held.bytes.end == start || held.bytes.start == end;
        for held in self
            .0
            .extract_if(.., |it| it.owner == owner && it.is_exclusive == is_exclusive && is_adjacent(it))
        {
            lock.bytes = lock.bytes.start.min(held.bytes.start)..lock.bytes.end.max(held.bytes.end);
        }
        self.0.push(lock);
    }

    /// Returns whether the owner had a lock on the file.
    pub(crate) fn unlock(&mut self, owner: LockOwner, bytes: Range<u64>) -> bool {
        let own = Vec::from_iter(self.0.extract_if(.., |held| held.owner == owner));
        for held in &own {
            let parts = [
                held.bytes.start..held.bytes.end.min(bytes.start),
                held.bytes.start.max(bytes.end)..held.bytes.end,
            ];
            let kept = parts.into_iter().filter(|part| !part.is_empty());
            self.0.extend(kept.map(|bytes| Lock { bytes, ..*held }));
        }
        !own.is_empty()
    }
}

/// For each thread that waits for a record lock: its process, and the one that holds the lock.
#[derive(Default)]
pub(crate) struct LockWaits(RefCell<BTreeMap<i32, (i32, i32)>>);

impl LockWaits {
    /// Notes a wait, unless it would close a cycle (`posix_locks_deadlock` in `fs/locks.c`). Returns whether it did.
    pub(crate) fn begin(&self, thread: i32, process: i32, holder: i32) -> bool {
        let mut waits = self.0.borrow_mut();
        let awaited_by =
            |id: &i32| waits.values().find(|(waiter, _)| waiter == id).map(|(_, holder)| *holder);
        if std::iter::successors(Some(holder), awaited_by).take(waits.len() + 1).any(|id| id == process) {
            return false;
        }
        waits.insert(thread, (process, holder));
        true
    }

    pub(crate) fn end(&self, thread: i32) {
        self.0.borrow_mut().remove(&thread);
    }
}
