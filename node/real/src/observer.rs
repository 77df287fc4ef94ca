//! Observes the replicas: logs changes of leader, and notices when memory must be freed.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use contract::{
    Address, Control, Effect, Entry, GroupId, Index, Mark, NodeId, Observer, Rejection, Role, Token,
    TornTail, View, WireSize,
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

/// The progress and the log sizes of a server's replicas.
#[derive(Default)]
pub(crate) struct ServerObserver {
    progress: RefCell<BTreeMap<GroupId, Progress>>,
    /// The sizes of the latest entries since the last early trim, and their sum.
    sizes: RefCell<(VecDeque<usize>, usize)>,
    pub(crate) overgrown: Notify,
    pub(crate) stopped: Notify,
    /// Runs after each flush of the journal, before a replica can acknowledge it.
    pub(crate) on_durable: OnceCell<Box<dyn Fn()>>,
}

#[derive(Default)]
struct Progress {
    applied: Index,
    /// The last entry that was handed to the service. A view may know of later ones, which peers have yet to send.
    last_queued: Index,
}

impl ServerObserver {
    /// The observer of one replica. `is_named` puts the group in front of its log lines.
    pub(crate) fn of(self: &Rc<Self>, group: GroupId, is_named: bool) -> Rc<dyn Observer<AnyReplica>> {
        let label = if is_named { format!("{group}: ") } else { String::new() };
        Rc::new(ReplicaObserver { server: Rc::clone(self), group, label })
    }

    /// The last entry that a group's replica has applied.
    pub(crate) fn applied(&self, group: GroupId) -> Index {
        self.progress.borrow().get(&group).map_or(Index::ZERO, |progress| progress.applied)
    }

    /// Waits while an engine is far behind its log.
    pub(crate) async fn caught_up(&self) {
        let lags = |it: &Progress| it.last_queued.0 > it.applied.0 + BACKLOG_ENTRIES_MAX;
        while self.progress.borrow().values().any(lags) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

struct ReplicaObserver {
    server: Rc<ServerObserver>,
    group: GroupId,
    label: String,
}

impl ReplicaObserver {
    fn update(&self, change: impl FnOnce(&mut Progress)) {
        change(self.server.progress.borrow_mut().entry(self.group).or_default());
    }
}

impl Observer<AnyReplica> for ReplicaObserver {
    fn started(&self, _: NodeId, _: &View, recovered: &[AnyRecord], applied: Mark) {
        tracing::info!(
            "{}recovered {} records, with entry {} applied",
            self.label,
            recovered.len(),
            applied.index
        );
        self.update(|progress| progress.applied = applied.index);
    }

    fn stepped(&self, _: NodeId, before: &View, after: &View, effects: &[Effect<AnyReplica>]) {
        for effect in effects {
            if let Effect::Commit(entries) = effect
                && let Some(last) = entries.last()
            {
                self.update(|progress| progress.last_queued = last.mark.index);
            }
        }
        if (before.role, before.leader) != (after.role, after.leader) {
            match after.leader.filter(|_| after.role == Role::Follower) {
                Some(leader) => tracing::info!("{}follower of {leader} in {}", self.label, after.epoch),
                None => tracing::info!("{}{} in {}", self.label, after.role, after.epoch),
            }
        }
        if let (None, Some(law)) = (before.broken, after.broken) {
            tracing::error!("{}a peer's message broke a law: {law}", self.label);
        }
    }

    fn knows_all_damage(&self) -> bool {
        false
    }

    fn durable(&self, _: NodeId, _: Token) {
        if let Some(on_durable) = self.server.on_durable.get() {
            on_durable();
        }
    }

    fn applied(&self, _: NodeId, entry: &Entry) {
        self.update(|progress| progress.applied = entry.mark.index);
        let (sizes, sum) = &mut *self.server.sizes.borrow_mut();
        sizes.push_back(entry.wire_size());
        *sum += entry.wire_size();
        if *sum > LOG_BYTES_MAX {
            (*sizes, *sum) = (VecDeque::new(), 0);
            self.server.overgrown.notify_one();
        } else if sizes.len() as u64 > LOG_ENTRIES {
            *sum -= sizes.pop_front().expect("a queue longer than LOG_ENTRIES cannot be empty");
        }
    }

    fn queried(&self, _: NodeId, _: Address, _: u64, _: Index) {}

    fn controlled(&self, _: NodeId, control: &Control, result: Result<(), Rejection>) {
        tracing::debug!("{}{control}: {result:?}", self.label);
    }

    fn installed(&self, _: NodeId, snapshot: Mark) {
        tracing::info!("{}installed a snapshot up to entry {}", self.label, snapshot.index);
        self.update(|progress| progress.applied = snapshot.index);
    }

    fn stopped(&self, _: NodeId) {
        self.server.stopped.notify_one();
    }

    fn deleted(&self, _: NodeId, _: NodeId) {
        tracing::info!("{}the replica moved to another server", self.label);
        self.server.progress.borrow_mut().remove(&self.group);
    }
}
