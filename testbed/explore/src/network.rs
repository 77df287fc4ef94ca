//! The messages in flight between nodes.
//!
//! *Datagrams* are a multiset: any of them may arrive next. None is ever dropped, because a message that stays in
//! flight allows every behaviour that its loss would. A message to a node that is down arrives after the restart, or
//! never.
//!
//! *Streams* have one queue per direction. A connection opens with the first message, and ends when it breaks or one
//! side crashes. An end notice is then queued after the earlier messages. It may overtake them, and they are then lost.
//! Messages that a node sends before it receives the notice are lost too.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use contract::{Channel, NodeId};

/// A shared value with a cached hash, so that successor states need not hash it again.
#[derive(Clone, Debug)]
pub(crate) struct HashedArc<T> {
    pub(crate) value: Arc<T>,
    pub(crate) fingerprint: u64,
}

/// A hash that is the same in every run.
pub(crate) fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl<T: Hash> HashedArc<T> {
    pub(crate) fn new(value: T) -> Self {
        let fingerprint = fingerprint(&value);
        Self { value: Arc::new(value), fingerprint }
    }
}

impl<T: Clone + PartialEq + Hash> HashedArc<T> {
    /// Changes the value.
    pub(crate) fn change<A>(&mut self, change: impl FnOnce(&mut T) -> A) -> A {
        let mut value = T::clone(&self.value);
        let answer = change(&mut value);
        if value != *self.value {
            *self = Self::new(value);
        }
        answer
    }
}

impl<T> Hash for HashedArc<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.fingerprint);
    }
}

impl<T: PartialEq> PartialEq for HashedArc<T> {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint
            && (Arc::ptr_eq(&self.value, &other.value) || self.value == other.value)
    }
}

impl<T: Eq> Eq for HashedArc<T> {}

/// A message or an end notice.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Packet<M> {
    Message(HashedArc<M>),
    /// The connection has ended.
    End,
}

/// A packet on its way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Envelope<M> {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) packet: Packet<M>,
}

/// All packets in flight, sorted by link. Within a link, stream packets are in arrival order and datagrams are sorted
/// by value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Network<M> {
    envelopes: Vec<Envelope<M>>,
    /// The open connections, lower node first.
    open: BTreeSet<(NodeId, NodeId)>,
}

impl<M> Default for Network<M> {
    fn default() -> Self {
        Self { envelopes: Vec::new(), open: BTreeSet::new() }
    }
}

fn pair(one: NodeId, other: NodeId) -> (NodeId, NodeId) {
    (one.min(other), one.max(other))
}

impl<M: Ord> Network<M> {
    pub(crate) fn send(&mut self, channel: Channel, from: NodeId, to: NodeId, message: HashedArc<M>) {
        let index = match channel {
            Channel::Datagram => self.envelopes.partition_point(|envelope| {
                let content = match &envelope.packet {
                    Packet::Message(other) => &other.value,
                    Packet::End => unreachable!("a datagram network never holds an end-of-connection notice"),
                };
                (envelope.from, envelope.to, content) < (from, to, &message.value)
            }),
            // The connection is closed, but the sender does not know that yet. The message is lost.
            Channel::Stream if self.first_end_notice(to, from).is_some() => return,
            Channel::Stream => {
                self.open.insert(pair(from, to));
                self.queue_end(from, to)
            }
        };
        self.envelopes.insert(index, Envelope { from, to, packet: Packet::Message(message) });
    }
}

impl<M> Network<M> {
    pub(crate) fn envelopes(&self) -> &[Envelope<M>] {
        &self.envelopes
    }

    /// The connections.
    pub(crate) fn open(&self) -> impl Iterator<Item = (NodeId, NodeId)> + '_ {
        self.open.iter().copied()
    }

    /// The positions of the packets that may arrive next. Equal datagrams count once.
    pub(crate) fn next(&self, channel: Channel) -> impl Iterator<Item = usize> + '_
    where
        M: PartialEq,
    {
        (0..self.envelopes.len()).filter(move |index| {
            let Some(before) = index.checked_sub(1).map(|before| &self.envelopes[before]) else {
                return true;
            };
            let envelope = &self.envelopes[*index];
            match channel {
                Channel::Datagram => before != envelope,
                Channel::Stream => (before.from, before.to) != (envelope.from, envelope.to),
            }
        })
    }

    /// Removes an arriving packet.
    pub(crate) fn take(&mut self, index: usize) {
        self.envelopes.remove(index);
    }

    /// The links on which an end notice could overtake earlier messages.
    pub(crate) fn overtakable_links(&self) -> Vec<(NodeId, NodeId)> {
        let ends = (1..self.envelopes.len()).filter(|index| {
            let (before, envelope) = (&self.envelopes[index - 1], &self.envelopes[*index]);
            let is_first = self.first_end_notice(envelope.from, envelope.to) == Some(*index);
            is_first && (before.from, before.to) == (envelope.from, envelope.to)
        });
        ends.map(|index| (self.envelopes[index].from, self.envelopes[index].to)).collect()
    }

    /// Removes an end notice and the earlier messages that it overtakes.
    pub(crate) fn overtake(&mut self, from: NodeId, to: NodeId) {
        let end = self
            .first_end_notice(from, to)
            .expect("cannot deliver a close notice early: the link has none in flight");
        let start = self.envelopes.partition_point(|envelope| (envelope.from, envelope.to) < (from, to));
        self.envelopes.drain(start..=end);
    }

    /// A connection breaks.
    pub(crate) fn disconnect(&mut self, one: NodeId, other: NodeId) {
        assert!(
            self.open.remove(&pair(one, other)),
            "cannot disconnect {one} and {other}: they have no open connection"
        );
        self.end(one, other);
        self.end(other, one);
    }

    /// Closes a node's connection to a peer. Packets to the node are dropped, and the peer gets an end notice.
    pub(crate) fn close(&mut self, node: NodeId, peer: NodeId) {
        self.envelopes.retain(|envelope| (envelope.from, envelope.to) != (peer, node));
        if self.open.remove(&pair(node, peer)) {
            self.end(node, peer);
        }
    }

    /// Ends a crashed node's connections. Packets to it are dropped, and its peers get end notices.
    pub(crate) fn crash(&mut self, channel: Channel, node: NodeId) {
        if channel == Channel::Datagram {
            return;
        }
        self.envelopes.retain(|envelope| envelope.to != node);
        let (ended, open) = self.open.iter().partition(|(one, other)| *one == node || *other == node);
        self.open = open;
        let ended: BTreeSet<(NodeId, NodeId)> = ended;
        for (one, other) in ended {
            self.end(node, if one == node { other } else { one });
        }
    }

    fn end(&mut self, from: NodeId, to: NodeId) {
        let index = self.queue_end(from, to);
        self.envelopes.insert(index, Envelope { from, to, packet: Packet::End });
    }

    /// The index after the last packet on a link.
    fn queue_end(&self, from: NodeId, to: NodeId) -> usize {
        self.envelopes.partition_point(|envelope| (envelope.from, envelope.to) <= (from, to))
    }

    /// The index of the first end notice on a link.
    fn first_end_notice(&self, from: NodeId, to: NodeId) -> Option<usize> {
        let ends = |envelope: &Envelope<M>| {
            (envelope.from, envelope.to) == (from, to) && matches!(envelope.packet, Packet::End)
        };
        self.envelopes.iter().position(ends)
    }
}
