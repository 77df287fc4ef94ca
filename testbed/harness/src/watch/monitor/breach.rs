//! A broken invariant with the nodes that it accuses.

use contract::{Batch, Effect, Entry, Index, Mark, NodeId, Replica, View};

use super::{Broken, Monitor};
use crate::report::Violation;

/// The nodes and the message of a broken invariant. The box keeps the result of each check in a register.
#[derive(Clone, Debug)]
pub struct Breach(Box<(Vec<NodeId>, String)>);

impl Breach {
    #[cold]
    pub(crate) fn new(nodes: impl IntoIterator<Item = NodeId>, message: String) -> Self {
        Self(Box::new((Vec::from_iter(nodes), message)))
    }

    /// The violation of the check with this name.
    pub fn into_violation(self, check: &str) -> Violation {
        let (nodes, message) = *self.0;
        Violation::new(check, message).with_nodes(nodes)
    }

    fn into_message(self) -> Broken {
        let (_, message) = *self.0;
        message
    }
}

/// A built-in monitor that reports only its messages, for [`by_name`](super::by_name).
pub(super) struct MessageMonitor<M>(pub(super) M);

impl<R: Replica, M: Monitor<R, Breach>> Monitor<R> for MessageMonitor<M> {
    fn started(&mut self, node: NodeId, view: &View, records: &[R::Record]) -> Result<(), Broken> {
        self.0.started(node, view, records).map_err(Breach::into_message)
    }

    fn stepped(
        &mut self,
        node: NodeId,
        before: &View,
        after: &View,
        effects: &[Effect<R>],
    ) -> Result<(), Broken> {
        self.0.stepped(node, before, after, effects).map_err(Breach::into_message)
    }

    fn writes(&mut self, node: NodeId, index: Index, batch: &Batch) {
        self.0.writes(node, index, batch);
    }

    fn holds(
        &mut self,
        node: NodeId,
        index: Index,
        families: &[Vec<(Vec<u8>, Vec<u8>)>],
    ) -> Result<(), Broken> {
        self.0.holds(node, index, families).map_err(Breach::into_message)
    }

    fn applied(&mut self, node: NodeId, entry: &Entry) -> Result<(), Broken> {
        self.0.applied(node, entry).map_err(Breach::into_message)
    }

    fn installed(&mut self, node: NodeId, snapshot: Mark) -> Result<(), Broken> {
        self.0.installed(node, snapshot).map_err(Breach::into_message)
    }
}
