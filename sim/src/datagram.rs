//! Sending and delivering datagrams: the messages that travel outside a stream.

use std::hash::Hash;

use contract::{Address, Time, WireSize};

use crate::digest::{Kind, content_hash};
use crate::gate::Pending;
use crate::kernel::{Incarnation, State};
use crate::network::blocks::Parked;
use crate::network::{Fate, Passage};
use crate::queue::Topic;
use crate::slab::Ticket;
use crate::tap::Sight;
use crate::world::{Event, Inner};

/// A message in flight.
pub(crate) struct Transit<M> {
    id: u64,
    from: u32,
    to: Incarnation,
    hash: u64,
    bytes: usize,
    message: M,
}

impl<M: Clone + Hash + WireSize> Inner<M> {
    /// Sends a message. Its passage is drawn even if a block then stops it.
    #[inline]
    pub(crate) fn send(&self, owner: Incarnation, to: Address, message: M) {
        let state = &mut *self.kernel.state.borrow_mut();
        if !state.is_alive(owner) {
            return;
        }
        let from = owner.endpoint;
        let to = state.incarnation(to);
        let bytes = message.wire_size();
        let mut passage = state.network.draw(state.now, from as usize, to.endpoint as usize, bytes);
        if from == to.endpoint {
            passage = Passage { fate: Fate::Arrives, latency: 0, copy: None, ..passage };
        }
        if state.network.blocks.loses_sent(from as usize, to.endpoint as usize) {
            passage.fate = Fate::Cut;
        }
        let hash = content_hash(&message);
        state.stats.messages_sent += 1;
        state.stats.message_bytes_sent += bytes as u64;
        let computing = if state.gates.any() { state.charge(from, bytes) } else { 0 };
        let leaves = state.now.0 + computing;
        let arrival = Time(leaves.saturating_add(passage.latency));
        let fate = match passage.fate {
            Fate::Arrives => arrival.0 << 2,
            fate => fate as u64,
        };
        let words = [state.now.0, state.pair(from, to.endpoint), hash, fate];
        state.digest.event(Kind::Send, words);
        if state.is_traced() {
            let text = (self.format.borrow())(&message);
            let fate = match passage.fate {
                Fate::Arrives => format!("arrives {arrival}"),
                fate => format!("{fate:?}").to_lowercase(),
            };
            state.trace(|state| {
                format!("send {} > {} {fate}: {text}", state.address(from), state.address(to.endpoint))
            });
        }
        let id = state.stats.messages_sent;
        self.show_sent(state, (from, to.endpoint), &message, hash);
        // What is sent to a node that is down may find it up again on arrival.
        let to = Incarnation { number: to.number | 1, ..to };
        if let (Some((latency, tie)), true) = (passage.copy, passage.fate != Fate::Cut) {
            let arrival = Time(leaves.saturating_add(latency));
            state.stats.messages_duplicated += 1;
            state.digest.event(Kind::Duplicate, [arrival.0]);
            state.trace(|_| format!("duplicate arrives {arrival}"));
            let copy = Transit { id, from, to, hash, bytes, message: message.clone() };
            let ticket = self.transit.borrow_mut().insert(copy);
            state.queue.push(arrival, tie, Topic::Message, ticket);
        }
        if passage.fate == Fate::Arrives {
            let ticket = self.transit.borrow_mut().insert(Transit { id, from, to, hash, bytes, message });
            state.dispatch_message((from, to.endpoint), (arrival, passage.tie), Topic::Message, ticket);
        } else {
            state.lose(id, passage.fate);
        }
    }
}

impl<M> Inner<M> {
    /// Whether a message must wait, at a clogged link or at its receiver's gate.
    #[cold]
    fn is_held(&self, state: &mut State, ticket: Ticket) -> bool {
        let mut transit = self.transit.borrow_mut();
        let transit = transit.get_mut(ticket).expect("a message arrives once");
        let (from, to) = (transit.from, transit.to.endpoint);
        let blocks = &mut state.network.blocks;
        if !blocks.is_empty() && blocks.park(Parked { from, to, is_stream: false, ticket }) {
            return true;
        }
        let shut = state.gates.any()
            && !blocks.loses_arriving(from as usize, to as usize)
            && state.gates.is_shut(to, state.now);
        if shut {
            state.hold(to, Pending::Event(Topic::Message, ticket));
        }
        shut
    }

    /// Delivers a due message, unless a partition or a crash prevents it.
    #[inline]
    pub(crate) fn deliver(&self, ticket: Ticket, through: bool) -> Option<Event<M>> {
        let state = &mut *self.kernel.state.borrow_mut();
        if !through && self.is_held(state, ticket) {
            return None;
        }
        let mut transit = self.transit.borrow_mut();
        let arriving = transit.get_mut(ticket).expect("a message arrives once");
        let Transit { id, from, to, hash, bytes, .. } = *arriving;
        state.stats.events += 1;
        let cut = state.network.blocks.loses_arriving(from as usize, to.endpoint as usize);
        let down = !state.is_alive(to);
        let kind = if cut || down { Kind::Drop } else { Kind::Deliver };
        state.digest.event(kind, [state.now.0, state.pair(from, to.endpoint), hash]);
        if state.is_traced() {
            let text = (self.format.borrow())(&arriving.message);
            let verb = match (cut, down) {
                (true, _) => "cut",
                (_, true) => "down",
                _ => "deliver",
            };
            state.trace(|state| {
                format!("{verb} {} < {}: {text}", state.address(to.endpoint), state.address(from))
            });
        }
        if cut {
            state.lose(id, Fate::Cut);
        } else if down {
            state.stats.messages_to_down += 1;
            state.show(|_| Sight::Lost { id, why: "undeliverable" });
        } else {
            state.stats.messages_delivered += 1;
            state.acting = Some(to.endpoint);
            state.show(|state| Sight::Delivered { id, to: state.address(to.endpoint) });
            if state.gates.any() {
                state.charge(to.endpoint, bytes);
            }
        }
        // Moved last, and so only once: it is by far the largest part.
        let message = transit.take(ticket).message;
        if cut || down {
            return None;
        }
        let (to, from) = (state.address(to.endpoint), state.address(from));
        Some(Event::Message { to, from, message })
    }
}
