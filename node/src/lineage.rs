//! Detects a folder that went back in time, such as one restored from a backup.
//!
//! Such a node has forgotten entries that it acknowledged and votes that it gave. Its folder looks sound, so only a peer
//! can know. A node sends its [`Stamp`] before each message that may depend on a newer write. Peers keep the latest
//! stamp, and present it when they connect. The node's [`Lineage`] must contain it.
//!
//! A count of starts would not do, because a restored node catches up by restarting. So each start has a random id. A
//! backup of a running node has the right id, so the next start also records where the journal ended.
//!
//! Each node keeps the stamps that it took at its last 1 000 startups. This list is the node's lineage.
//!
//! Suppose that n2 greets n1. The greeting's field `saw` holds the last stamp that n2 received from n1. If that stamp
//! contradicts n1's lineage, n1 has lost data. So n1 refuses the connection, and stops serving and voting. There are
//! two kinds of contradiction:
//!
//! - A lost startup: no stamp in the lineage has the same `start` and `id` as `saw`. The node skips this check if `saw`
//!   is from before its last 1 000 startups.
//! - Lost writes: the journal became shorter. For example, `saw` says that the journal reached position 900 after
//!   startup 3. But the lineage says that startup 4 began at position 700.
//!
//! # Limits
//!
//! A restore goes undetected if no running peer remembers the node's newer state. Detection has further limits:
//!
//! - A starting node waits only 300 ms for a peer to object.
//! - A cluster of one node has no peer to notice a restore.
//! - Restoring a very recent backup can go unnoticed, because the file `PEERS` is updated only when messages arrive.
//!   `PEERS` can also be out of date after a power loss, by up to a second.
//! - If a node restarts 1 000 times while a peer is out of contact, that peer can no longer detect a restore.
//! - A peer running Seedbed 0.2.0 detects a wiped node, but not a restored one.
//! - At its first start after an upgrade from 0.2.0, a node notices only the loss of `NODE`, `STATE`, the whole journal
//!   or the whole store.

use serde::{Deserialize, Serialize};

/// How many starts a lineage keeps.
const STARTS_MAX: usize = 1000;

/// A moment in the life of a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stamp {
    /// The number of the node's start, from 1.
    pub start: u64,
    /// The random id of that start.
    pub id: u32,
    /// The [position](storage::Journal::position) of the journal.
    pub position: u64,
}

impl Stamp {
    /// A stamp with these fields.
    pub fn new(start: u64, id: u32, position: u64) -> Self {
        Self { start, id, position }
    }
}

/// The latest starts of a folder, oldest first. Each has the position at which it found the journal.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Lineage(Vec<Stamp>);

/// What a folder lacks, although a peer saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Rollback {
    /// The folder never had this start.
    #[error("it is older than the node's start {0}")]
    Start(u64),
    /// The folder had this start, but not all of its writes.
    #[error("it lacks writes from the node's start {0}")]
    Writes(u64),
}

impl Lineage {
    /// Adds a start. The caller must store the lineage durably before it opens the journal.
    pub fn begin(&mut self, start: Stamp) {
        self.0.push(start);
        self.0.drain(..self.0.len().saturating_sub(STARTS_MAX));
    }

    /// The latest start.
    pub fn current(&self) -> Option<Stamp> {
        self.0.last().copied()
    }

    /// Checks the stamp that a peer has kept.
    ///
    /// # Errors
    /// If the folder does not descend from that moment.
    pub fn check(&self, seen: Stamp) -> Result<(), Rollback> {
        let Some(index) = self.0.iter().position(|own| (own.start, own.id) == (seen.start, seen.id)) else {
            // A peer that was away for longer than the lineage reaches proves nothing.
            let is_forgotten = self.0.len() == STARTS_MAX && seen.start < self.0[0].start;
            return if is_forgotten { Ok(()) } else { Err(Rollback::Start(seen.start)) };
        };
        match self.0.get(index + 1) {
            Some(next) if next.position < seen.position => Err(Rollback::Writes(seen.start)),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restored_folder_never_catches_up_by_restarting_or_writing() {
        let mut restored = Lineage::default();
        restored.begin(Stamp::new(1, 11, 0));
        for start in 2..6 {
            assert_eq!(restored.check(Stamp::new(3, 33, 0)), Err(Rollback::Start(3)));
            // The backup ends at position 100, and each later start adds to the journal.
            restored.begin(Stamp::new(start, 7, 50 * start));
            assert_eq!(restored.check(Stamp::new(1, 11, 100)), Ok(()));
            assert_eq!(restored.check(Stamp::new(1, 11, 101)), Err(Rollback::Writes(1)));
        }
        assert_eq!(restored.check(Stamp::new(5, 7, 9999)), Ok(()), "the current start may have written more");
    }

    #[test]
    fn stamp_older_than_the_lineage_is_accepted() {
        let mut lineage = Lineage::default();
        (1..=STARTS_MAX as u64 + 1).for_each(|start| lineage.begin(Stamp::new(start, 7, 0)));
        assert_eq!(lineage.check(Stamp::new(1, 7, 0)), Ok(()));
        assert_eq!(lineage.check(Stamp::new(2, 8, 0)), Err(Rollback::Start(2)));
    }
}
