//! Observes the replica: logs changes of leader, and notices when memory must be freed.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::time::Duration;

use contract::{
    Address, Control, Effect, Entry, Index, Mark, NodeId, Observer, Rejection, Role, TornTail, View, WireSize,
};
use protocols::any::{AnyRecord, AnyReplica};
use tokio::sync::Notify;

use crate::replica::LOG_ENTRIES;

/// The protocols keep their log in memory, and trim it by the number of entries. Beyond this size it is trimmed early.
const LOG_BYTES_MAX: usize = 32 << 20;
/// A node stops reading from its peers while more committed entries than this wait to be applied.
const BACKLOG_ENTRIES_MAX: u64 = 16_384;

/// Logs a tail that recovery cuts. Only a crash should leave one.
pub(crate) fn log_cut(tail: &TornTail) {
    tracing::warn!("cutting the tail of {tail}");
}

#[derive(Default)]
pub(crate) struct ReplicaObserver {
    pub(crate) applied: Cell<Index>,
    /// The last entry that was handed to the service. A view may know of later ones, which peers have yet to send.
    last_queued: Cell<Index>,
    /// The sizes of the latest entries since the last early trim, and their sum.
    sizes: RefCell<(VecDeque<usize>, usize)>,
    pub(crate) overgrown: Notify,
    pub(crate) stopped: Notify,
}

impl ReplicaObserver {
    /// Waits while the engine is far behind the log.
    pub(crate) async fn caught_up(&self) {
        while self.last_queued.get().0 > self.applied.get().0 + BACKLOG_ENTRIES_MAX {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

impl Observer<AnyReplica> for ReplicaObserver {
    fn started(&self, _: NodeId, _: &View, recovered: &[AnyRecord], applied: Mark) {
        tracing::info!("recovered {} records, with entry {} applied", recovered.len(), applied.index);
        self.applied.set(applied.index);
    }

    fn stepped(&self, _: NodeId, before: &View, after: &View, effects: &[Effect<AnyReplica>]) {
        for effect in effects {
            if let Effect::Commit(entries) = effect
                && let Some(last) = entries.last()
            {
                self.last_queued.set(last.mark.index);
            }
        }
        if (before.role, before.leader) != (after.role, after.leader) {
            match after.leader.filter(|_| after.role == Role::Follower) {
                Some(leader) => tracing::info!("follower of {leader} in {}", after.epoch),
                None => tracing::info!("{} in {}", after.role, after.epoch),
            }
        }
        if let (None, Some(law)) = (before.broken, after.broken) {
            tracing::error!("a peer's message broke a law: {law}");
        }
    }

    fn applied(&self, _: NodeId, entry: &Entry) {
        self.applied.set(entry.mark.index);
        let (sizes, sum) = &mut *self.sizes.borrow_mut();
        sizes.push_back(entry.wire_size());
        *sum += entry.wire_size();
        if *sum > LOG_BYTES_MAX {
            (*sizes, *sum) = (VecDeque::new(), 0);
            self.overgrown.notify_one();
        } else if sizes.len() as u64 > LOG_ENTRIES {
            *sum -= sizes.pop_front().expect("a queue longer than LOG_ENTRIES cannot be empty");
        }
    }

    fn queried(&self, _: NodeId, _: Address, _: u64, _: Index) {}

    fn controlled(&self, _: NodeId, control: &Control, result: Result<(), Rejection>) {
        tracing::debug!("{control}: {result:?}");
    }

    fn installed(&self, _: NodeId, snapshot: Mark) {
        tracing::info!("installed a snapshot up to entry {}", snapshot.index);
        self.applied.set(snapshot.index);
    }

    fn stopped(&self, _: NodeId) {
        self.stopped.notify_one();
    }
}
