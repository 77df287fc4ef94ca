//! Tracks the holders of locks.

use std::collections::BTreeMap;

use contract::ClientId;

use crate::measure::counts::LockAcquisitionCounts;

/// The lock that each client holds.
#[derive(Debug, Default)]
pub(crate) struct LockHolders {
    locks: BTreeMap<ClientId, u32>,
    pub(crate) counts: LockAcquisitionCounts,
}

impl LockHolders {
    /// Records that a client now holds another lock, or none. Returns a client that holds the same lock.
    pub(crate) fn record_change(&mut self, client: ClientId, held: Option<u32>) -> Option<ClientId> {
        self.locks.remove(&client);
        let lock = held?;
        let other = self.locks.iter().find(|(_, other)| **other == lock).map(|(other, _)| *other);
        self.counts.taken += 1;
        self.counts.shared += u64::from(other.is_some());
        self.locks.insert(client, lock);
        other
    }

    pub(crate) fn clients(&self) -> Vec<ClientId> {
        self.locks.keys().copied().collect()
    }
}
