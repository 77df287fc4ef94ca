//! Tracks the holders of locks.

use std::collections::BTreeMap;

use crate::counts::LockCounts;

/// How many clients hold each lock.
#[derive(Debug, Default)]
pub(crate) struct Visitors {
    inside: BTreeMap<u32, u64>,
    pub(crate) counts: LockCounts,
}

impl Visitors {
    /// Records that a client released the lock `from` and acquired the lock `to`.
    pub(crate) fn moved(&mut self, from: Option<u32>, to: Option<u32>) {
        if let Some(lock) = from {
            *self.inside.get_mut(&lock).expect("who leaves was inside") -= 1;
        }
        if let Some(lock) = to {
            let inside = self.inside.entry(lock).or_default();
            self.counts.taken += 1;
            self.counts.shared += u64::from(*inside > 0);
            *inside += 1;
        }
    }
}
