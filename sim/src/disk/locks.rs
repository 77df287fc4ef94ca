//! Directory locks. Each belongs to one incarnation of the node's process. Locks live in the operating system's memory,
//! and create no file, request or event.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

/// A lock that was taken. It ends with the last reference to it.
pub(crate) type LockGuard = Rc<()>;

/// The locks of one node, by directory.
#[derive(Debug, Default)]
pub(crate) struct DirectoryLocks(BTreeMap<Rc<str>, (u32, Weak<()>)>);

impl DirectoryLocks {
    /// Locks a directory, unless this incarnation holds the lock already. Locks of earlier incarnations are void, even
    /// if still referenced.
    pub(crate) fn take(&mut self, directory: &str, incarnation: u32) -> Option<LockGuard> {
        let taken = self.0.get(directory);
        if taken.is_some_and(|(holder, lock)| *holder == incarnation && lock.strong_count() > 0) {
            return None;
        }
        let lock = LockGuard::default();
        self.0.insert(directory.into(), (incarnation, Rc::downgrade(&lock)));
        Some(lock)
    }

    /// Drops a removed directory's lock, so that a new directory of that name starts unlocked.
    pub(crate) fn forget(&mut self, directory: &str) {
        self.0.remove(directory);
    }
}
