//! The events that a host reports to the observers of a run.

use crate::engine::Batch;
use crate::env::Rejection;
use crate::figure::Figure;
use crate::ids::{Address, Index, Mark, NodeId, RequestId, Token};
use crate::replica::{Control, Effect, Entry, Replica, View};

/// Watches the replicas of a run. It sees effects before they are carried out, and changes nothing.
pub trait Observer<R: Replica>: 'static {
    /// A replica started from its recovered state.
    fn started(&self, node: NodeId, view: &View, recovered: &[R::Record], applied: Mark);
    /// Whether files are damaged only by faults that the observer knows, as in a simulation. A store that lacks entries
    /// which the journal has dropped is then a bug, and its replica panics. Otherwise its server reports the damage.
    fn knows_all_damage(&self) -> bool {
        true
    }
    /// A replica handled one event.
    fn stepped(&self, node: NodeId, before: &View, after: &View, effects: &[Effect<R>]);
    /// Follows [`Observer::stepped`] with the replica itself, unless a scheduler has placed it.
    fn inspect(&self, _node: NodeId, _replica: &R, _view: &View, _effects: &[Effect<R>]) {}

    /// A replica is about to get a peer's message.
    fn receives(&self, _node: NodeId, _from: NodeId) {}

    /// A replica is about to get a client's read.
    fn reads(&self, _node: NodeId, _request: RequestId) {}

    /// A replica is about to be notified that a write or an installation is durable.
    fn durable(&self, _node: NodeId, _token: Token) {}
    /// A node's service has computed the changes of the entry at `index`. They are about to be written.
    fn writes(&self, _node: NodeId, _index: Index, _batch: &Batch) {}
    /// A node has read its whole state at `index` for a snapshot: the pairs of each family.
    fn holds(&self, _node: NodeId, _index: Index, _families: &[Vec<(Vec<u8>, Vec<u8>)>]) {}
    /// A node's service applied an entry.
    fn applied(&self, node: NodeId, entry: &Entry);
    /// A node's service is about to answer a read, request `seq` of `client`, with all entries up to
    /// `at` applied.
    fn queried(&self, node: NodeId, client: Address, seq: u64, at: Index);
    /// An operator's request to a node completed or was rejected.
    fn controlled(&self, node: NodeId, control: &Control, result: Result<(), Rejection>);
    /// A node's service state was replaced by a snapshot.
    fn installed(&self, node: NodeId, snapshot: Mark);
    /// A node has written to its engine, or maintained it. `figure` is [`Engine::figure`](crate::Engine::figure).
    fn engine_changed(&self, _node: NodeId, _figure: &dyn Fn() -> Option<Figure>) {}
    /// A node stopped itself because its disk failed.
    fn stopped(&self, node: NodeId);
    /// The scheduler took a server's replica away, and the replica has stopped for good.
    fn deleted(&self, _node: NodeId, _replica: NodeId) {}
}

/// Watches nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoObserver;

impl<R: Replica> Observer<R> for NoObserver {
    fn started(&self, _node: NodeId, _view: &View, _recovered: &[R::Record], _applied: Mark) {}
    fn stepped(&self, _node: NodeId, _before: &View, _after: &View, _effects: &[Effect<R>]) {}
    fn applied(&self, _node: NodeId, _entry: &Entry) {}
    fn queried(&self, _node: NodeId, _client: Address, _seq: u64, _at: Index) {}
    fn controlled(&self, _node: NodeId, _control: &Control, _result: Result<(), Rejection>) {}
    fn installed(&self, _node: NodeId, _snapshot: Mark) {}
    fn stopped(&self, _node: NodeId) {}
}
