//! The latest round trip between each two nodes.
//!
//! The audit reads no message. So a round trip is any message to a peer, followed by any message from that peer.

use contract::NodeId;

/// The last message from one node to another. `T` is a clock.
#[derive(Clone, Copy)]
struct Contact<T> {
    arrived: T,
    /// When its sender had last heard from its receiver.
    echo: Option<T>,
}

pub(super) struct RoundTrips<T> {
    /// By receiver and sender.
    contacts: Vec<Vec<Option<Contact<T>>>>,
}

impl<T: Copy> RoundTrips<T> {
    pub(super) fn new(nodes: usize) -> Self {
        Self { contacts: vec![vec![None; nodes]; nodes] }
    }

    pub(super) fn receives(&mut self, now: T, node: NodeId, from: NodeId) {
        let echo = self.contact(from, node).map(|contact| contact.arrived);
        self.contacts[node.slot()][from.slot()] = Some(Contact { arrived: now, echo });
    }

    /// When a peer had last heard from a node, as of the peer's latest message to it.
    pub(super) fn echo(&self, node: NodeId, peer: NodeId) -> Option<T> {
        self.contact(node, peer)?.echo
    }

    fn contact(&self, receiver: NodeId, sender: NodeId) -> Option<Contact<T>> {
        *self.contacts[receiver.slot()].get(sender.slot())?
    }
}
