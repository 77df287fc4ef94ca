//! Memoisation. A replica is a function of its inputs, and each of a node's few states recurs in many system states. So
//! the outcome of an input is cached, and nodes in the same state share memory.
//!
//! Both tables are keyed by 64-bit fingerprints (*prints*). The probability of a collision among a million values is
//! below one in ten million.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use contract::Replica;

use crate::state::{Outcome, Site};

/// Many small tables keep lock contention low and trees shallow.
const SHARDS: usize = 1 << 10;

type Shard<R> = Mutex<BTreeMap<(u64, u64), Arc<Outcome<R>>>>;

/// Outcomes by the prints of the node and of the input, and nodes by their own.
pub(crate) struct Memo<R: Replica> {
    outcomes: Vec<Shard<R>>,
    sites: Vec<Mutex<BTreeMap<u64, Arc<Site<R>>>>>,
}

fn shard(key: u64) -> usize {
    key as usize % SHARDS
}

impl<R: Replica> Memo<R> {
    pub(crate) fn new() -> Self {
        let sites = (0..SHARDS).map(|_| Mutex::default()).collect();
        Self { outcomes: (0..SHARDS).map(|_| Mutex::default()).collect(), sites }
    }

    /// The outcome of an input to a node. It is computed outside the lock, since racing threads get the same result.
    pub(crate) fn outcome(&self, key: (u64, u64), compute: impl FnOnce() -> Outcome<R>) -> Arc<Outcome<R>> {
        let shard = &self.outcomes[shard(key.0 ^ key.1.rotate_left(32))];
        let known = shard.lock().unwrap_or_else(PoisonError::into_inner).get(&key).cloned();
        known.unwrap_or_else(|| {
            let outcome = Arc::new(compute());
            shard.lock().unwrap_or_else(PoisonError::into_inner).insert(key, Arc::clone(&outcome));
            outcome
        })
    }

    /// Interns a node state.
    pub(crate) fn site(&self, site: Site<R>) -> Arc<Site<R>> {
        let mut shard = self.sites[shard(site.print)].lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(shard.entry(site.print).or_insert_with(|| Arc::new(site)))
    }
}
