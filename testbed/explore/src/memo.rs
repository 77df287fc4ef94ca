//! Memoisation. A replica is a function of its inputs, and each of a node's few states recurs in many system states. So
//! the outcome of an input is cached, and nodes in the same state share memory.
//!
//! Both tables are keyed by 64-bit fingerprints. The probability of a collision among a million values is
//! below one in ten million.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use contract::Replica;

use crate::state::{NodeState, NodeTransition};

/// Many small tables keep lock contention low and trees shallow.
const STRIPES: usize = 1 << 10;

type CacheStripe<R> = Mutex<BTreeMap<(u64, u64), Arc<NodeTransition<R>>>>;

/// Outcomes, keyed by the fingerprints of node and input, and interned node states, keyed by their fingerprint.
pub(crate) struct TransitionCache<R: Replica> {
    outcomes: Vec<CacheStripe<R>>,
    nodes: Vec<Mutex<BTreeMap<u64, Arc<NodeState<R>>>>>,
}

fn stripe_of(key: u64) -> usize {
    key as usize % STRIPES
}

impl<R: Replica> TransitionCache<R> {
    pub(crate) fn new() -> Self {
        let nodes = (0..STRIPES).map(|_| Mutex::default()).collect();
        Self { outcomes: (0..STRIPES).map(|_| Mutex::default()).collect(), nodes }
    }

    /// The outcome of an input to a node. It is computed outside the lock, since racing threads get the same result.
    pub(crate) fn outcome(
        &self,
        key: (u64, u64),
        compute: impl FnOnce() -> NodeTransition<R>,
    ) -> Arc<NodeTransition<R>> {
        let stripe = &self.outcomes[stripe_of(key.0 ^ key.1.rotate_left(32))];
        let known = stripe.lock().unwrap_or_else(PoisonError::into_inner).get(&key).cloned();
        known.unwrap_or_else(|| {
            let outcome = Arc::new(compute());
            stripe.lock().unwrap_or_else(PoisonError::into_inner).insert(key, Arc::clone(&outcome));
            outcome
        })
    }

    /// Interns a node state.
    pub(crate) fn intern(&self, node_state: NodeState<R>) -> Arc<NodeState<R>> {
        let mut stripe =
            self.nodes[stripe_of(node_state.fingerprint)].lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(stripe.entry(node_state.fingerprint).or_insert_with(|| Arc::new(node_state)))
    }
}
