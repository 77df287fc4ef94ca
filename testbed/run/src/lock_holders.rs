//! Tracks the holders of locks.

use std::collections::BTreeMap;

use crate::counts::LockAcquisitionCounts;

/// How many clients hold each lock.
#[derive(Debug, Default)]
pub(crate) struct LockHolders {
    holders: BTreeMap<u32, u64>,
    pub(crate) counts: LockAcquisitionCounts,
}

impl LockHolders {
    /// Records that a client released the lock `from` and acquired the lock `to`.
    pub(crate) fn record_change(&mut self, from: Option<u32>, to: Option<u32>) {
        if let Some(lock) = from {
            *self
                .holders
                .get_mut(&lock)
                .expect("a lock that is being released should have a recorded holder") -= 1;
        }
        if let Some(lock) = to {
            let holders = self.holders.entry(lock).or_default();
            self.counts.taken += 1;
            self.counts.shared += u64::from(*holders > 0);
            *holders += 1;
        }
    }
}
