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
pub(crate) struct Printed<T> {
    pub(crate) value: Arc<T>,
    pub(crate) print: u64,
}

/// A hash that is the same in every run.
pub(crate) fn print(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl<T: Hash> Printed<T> {
    pub(crate) fn new(value: T) -> Self {
        let print = print(&value);
        Self { value: Arc::new(value), print }
    }
}

impl<T: Clone + PartialEq + Hash> Printed<T> {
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

impl<T> Hash for Printed<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.print);
    }
}

impl<T: PartialEq> PartialEq for Printed<T> {
    fn eq(&self, other: &Self) -> bool {
        self.print == other.print && (Arc::ptr_eq(&self.value, &other.value) || self.value == other.value)
    }
}

impl<T: Eq> Eq for Printed<T> {}

/// A message or an end notice.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Packet<M> {
    Message(Printed<M>),
    /// The connection has ended.
    End,
}

/// A packet on its way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Flight<M> {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) packet: Packet<M>,
}

/// All packets in flight, sorted by link. Within a link, stream packets are in arrival order and datagrams are sorted
/// by value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Network<M> {
    flights: Vec<Flight<M>>,
    /// The open connections, lower node first.
    open: BTreeSet<(NodeId, NodeId)>,
}

impl<M> Default for Network<M> {
    fn default() -> Self {
        Self { flights: Vec::new(), open: BTreeSet::new() }
    }
}

fn pair(one: NodeId, other: NodeId) -> (NodeId, NodeId) {
    (one.min(other), one.max(other))
}

impl<M: Ord> Network<M> {
    pub(crate) fn send(&mut self, channel: Channel, from: NodeId, to: NodeId, message: Printed<M>) {
        let place = match channel {
            Channel::Datagram => self.flights.partition_point(|flight| {
                let content = match &flight.packet {
                    Packet::Message(other) => &other.value,
                    Packet::End => unreachable!("datagrams have no connections"),
                };
                (flight.from, flight.to, content) < (from, to, &message.value)
            }),
            Channel::Stream if self.end_on(to, from).is_some() => return,
            Channel::Stream => {
                self.open.insert(pair(from, to));
                self.behind(from, to)
            }
        };
        self.flights.insert(place, Flight { from, to, packet: Packet::Message(message) });
    }
}

impl<M> Network<M> {
    pub(crate) fn flights(&self) -> &[Flight<M>] {
        &self.flights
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
        (0..self.flights.len()).filter(move |place| {
            let Some(before) = place.checked_sub(1).map(|before| &self.flights[before]) else { return true };
            let flight = &self.flights[*place];
            match channel {
                Channel::Datagram => before != flight,
                Channel::Stream => (before.from, before.to) != (flight.from, flight.to),
            }
        })
    }

    /// Removes an arriving packet.
    pub(crate) fn take(&mut self, place: usize) {
        self.flights.remove(place);
    }

    /// The links on which an end notice could overtake earlier messages.
    pub(crate) fn impatient(&self) -> Vec<(NodeId, NodeId)> {
        let ends = (1..self.flights.len()).filter(|place| {
            let (before, flight) = (&self.flights[place - 1], &self.flights[*place]);
            let is_first = self.end_on(flight.from, flight.to) == Some(*place);
            is_first && (before.from, before.to) == (flight.from, flight.to)
        });
        ends.map(|place| (self.flights[place].from, self.flights[place].to)).collect()
    }

    /// Removes an end notice and the earlier messages that it overtakes.
    pub(crate) fn overtake(&mut self, from: NodeId, to: NodeId) {
        let end = self.end_on(from, to).expect("a connection has ended");
        let start = self.flights.partition_point(|flight| (flight.from, flight.to) < (from, to));
        self.flights.drain(start..=end);
    }

    /// A connection breaks.
    pub(crate) fn disconnect(&mut self, one: NodeId, other: NodeId) {
        assert!(self.open.remove(&pair(one, other)), "only what is open breaks");
        self.end(one, other);
        self.end(other, one);
    }

    /// Closes a node's connection to a peer. Packets to the node are dropped, and the peer gets an end notice.
    pub(crate) fn close(&mut self, node: NodeId, peer: NodeId) {
        self.flights.retain(|flight| (flight.from, flight.to) != (peer, node));
        if self.open.remove(&pair(node, peer)) {
            self.end(node, peer);
        }
    }

    /// Ends a crashed node's connections. Packets to it are dropped, and its peers get end notices.
    pub(crate) fn crash(&mut self, channel: Channel, node: NodeId) {
        if channel == Channel::Datagram {
            return;
        }
        self.flights.retain(|flight| flight.to != node);
        let (ended, open) = self.open.iter().partition(|(one, other)| *one == node || *other == node);
        self.open = open;
        let ended: BTreeSet<(NodeId, NodeId)> = ended;
        for (one, other) in ended {
            self.end(node, if one == node { other } else { one });
        }
    }

    fn end(&mut self, from: NodeId, to: NodeId) {
        let place = self.behind(from, to);
        self.flights.insert(place, Flight { from, to, packet: Packet::End });
    }

    fn behind(&self, from: NodeId, to: NodeId) -> usize {
        self.flights.partition_point(|flight| (flight.from, flight.to) <= (from, to))
    }

    /// The first notice of an end on a link.
    fn end_on(&self, from: NodeId, to: NodeId) -> Option<usize> {
        let ends = |flight: &Flight<M>| {
            (flight.from, flight.to) == (from, to) && matches!(flight.packet, Packet::End)
        };
        self.flights.iter().position(ends)
    }
}
