//! Tracks the holders of locks.

use std::collections::BTreeMap;

use contract::ClientId;

use crate::counts::LockAcquisitionCounts;

/// The lock that each client holds.
#[derive(Debug, Default)]
pub(crate) struct LockHolders {
    locks: BTreeMap<ClientId, u32>,
    pub(crate) counts: LockAcquisitionCounts,
}

impl LockHolders {
    /// Records that a client now holds another lock, or none.
    pub(crate) fn record_change(&mut self, client: ClientId, held: Option<u32>) {
        self.locks.remove(&client);
        if let Some(lock) = held {
            self.counts.taken += 1;
            self.counts.shared += u64::from(self.locks.values().any(|other| *other == lock));
            self.locks.insert(client, lock);
        }
    }

    pub(crate) fn clients(&self) -> Vec<ClientId> {
        self.locks.keys().copied().collect()
    }
}
