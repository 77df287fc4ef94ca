//! Sending and delivering datagrams: the messages that travel outside a stream.

use std::fmt::Write as _;
use std::hash::Hash;

use contract::{Address, Time, WireSize};

use crate::digest::{DigestEventKind, content_hash};
use crate::gate::HeldEvent;
use crate::kernel::{Incarnation, KernelState};
use crate::network::blocks::ParkedMessage;
use crate::network::{MessageFate, SendOutcome};
use crate::queue::QueuedEventKind;
use crate::slab::SlabTicket;
use crate::tap::Sight;
use crate::world::{Event, WorldInner};

/// A message in flight.
pub(crate) struct Datagram<M> {
    id: u64,
    from: u32,
    to: Incarnation,
    hash: u64,
    bytes: usize,
    message: M,
}

impl<M: Clone + Hash + WireSize> WorldInner<M> {
    /// Sends a message. Its outcome is drawn even on a blocked link, so that a block shifts no later draw.
    #[inline]
    pub(crate) fn send(&self, owner: Incarnation, to: Address, message: M) {
        let state = &mut *self.kernel.state.borrow_mut();
        if !state.is_alive(owner) {
            return;
        }
        let from = owner.endpoint;
        let to = state.incarnation(to);
        let bytes = message.wire_size();
        let mut outcome = state.network.draw(state.now, from as usize, to.endpoint as usize, bytes);
        if from == to.endpoint {
            outcome = SendOutcome { fate: MessageFate::Arrives, latency: 0, copy: None, ..outcome };
        }
        if state.network.blocks.loses_sent(from as usize, to.endpoint as usize) {
            outcome.fate = MessageFate::Cut;
        }
        let hash = content_hash(&message);
        state.stats.messages_sent += 1;
        state.stats.message_bytes_sent += bytes as u64;
        let computing = if state.gates.any() { state.charge(from, bytes) } else { 0 };
        let leaves = state.now.0 + computing;
        let arrival = Time(leaves.saturating_add(outcome.latency));
        let fate = match outcome.fate {
            MessageFate::Arrives => arrival.0 << 2,
            fate => fate as u64,
        };
        let words = [state.now.0, state.pair(from, to.endpoint), hash, fate];
        state.digest.event(DigestEventKind::Send, words);
        state.trace_content(|state, line| {
            let (from, to) = (state.address(from), state.address(to.endpoint));
            match outcome.fate {
                MessageFate::Arrives => write!(line, "send {from} > {to} arrives {arrival}: ")?,
                fate => write!(line, "send {from} > {to} {}: ", format!("{fate:?}").to_lowercase())?,
            }
            self.format.get()(&message, line)
        });
        let id = state.stats.messages_sent;
        self.show_sent(state, (from, to.endpoint), &message, hash);
        // An endpoint's incarnation number is odd when it is up and even when it is down. A receiver that is down may
        // restart before the message arrives, so address the message to its next incarnation.
        let to = Incarnation { number: to.number | 1, ..to };
        if let Some(old) = &mut state.old_datagrams {
            let mut datagrams = self.datagrams.borrow_mut();
            let store = || datagrams.insert(Datagram { id, from, to, hash, bytes, message: message.clone() });
            if let Some(replaced) = old.offer((from, to.endpoint), bytes, outcome.tie, store) {
                datagrams.take(replaced);
            }
        }
        if let (Some((latency, tie)), true) = (outcome.copy, outcome.fate != MessageFate::Cut) {
            let arrival = Time(leaves.saturating_add(latency));
            state.stats.messages_duplicated += 1;
            state.digest.event(DigestEventKind::Duplicate, [arrival.0]);
            state.trace(|_, line| write!(line, "duplicate arrives {arrival}"));
            let copy = Datagram { id, from, to, hash, bytes, message: message.clone() };
            let ticket = self.datagrams.borrow_mut().insert(copy);
            state.queue.push(arrival, tie, QueuedEventKind::Message, ticket);
        }
        if outcome.fate == MessageFate::Arrives {
            let ticket = self.datagrams.borrow_mut().insert(Datagram { id, from, to, hash, bytes, message });
            state.dispatch_message(
                (from, to.endpoint),
                (arrival, outcome.tie),
                QueuedEventKind::Message,
                ticket,
            );
        } else {
            state.lose(id, outcome.fate);
        }
    }
}

impl<M> WorldInner<M> {
    /// Whether a message must wait, at a clogged link or at its receiver's gate.
    #[cold]
    fn is_held(&self, state: &mut KernelState, ticket: SlabTicket) -> bool {
        let mut datagrams = self.datagrams.borrow_mut();
        let datagrams = datagrams.get_mut(ticket).expect("a queued message stays stored until its delivery");
        let (from, to) = (datagrams.from, datagrams.to.endpoint);
        let blocks = &mut state.network.blocks;
        if !blocks.is_empty() && blocks.park(ParkedMessage { from, to, is_stream: false, ticket }) {
            return true;
        }
        let shut = state.gates.any()
            && !blocks.loses_arriving(from as usize, to as usize)
            && state.gates.is_shut(to, state.now);
        if shut {
            state.hold(to, HeldEvent::Event(QueuedEventKind::Message, ticket));
        }
        shut
    }

    /// Delivers a due message, unless a partition or a crash prevents it.
    #[inline]
    pub(crate) fn deliver(&self, ticket: SlabTicket, is_admitted: bool) -> Option<Event<M>> {
        let state = &mut *self.kernel.state.borrow_mut();
        if !is_admitted && self.is_held(state, ticket) {
            return None;
        }
        let mut datagrams = self.datagrams.borrow_mut();
        let arriving = datagrams.get_mut(ticket).expect("a queued message stays stored until its delivery");
        let Datagram { id, from, to, hash, bytes, .. } = *arriving;
        state.stats.events += 1;
        let cut = state.network.blocks.loses_arriving(from as usize, to.endpoint as usize);
        let outlives_restart = || state.old_datagrams.as_ref().is_some_and(|old| old.includes(from));
        let down = !(state.is_alive(to) || outlives_restart() && state.is_up(to.endpoint));
        let kind = if cut || down { DigestEventKind::Drop } else { DigestEventKind::Deliver };
        state.digest.event(kind, [state.now.0, state.pair(from, to.endpoint), hash]);
        state.trace(|state, line| {
            line.push_str(match (cut, down) {
                (true, _) => "cut ",
                (_, true) => "down ",
                _ => "deliver ",
            });
            write!(line, "{} < {}: ", state.address(to.endpoint), state.address(from))?;
            self.format.get()(&arriving.message, line)
        });
        if cut {
            state.lose(id, MessageFate::Cut);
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
        // Take the datagram out of the slab last, so that its message, which may be large, is copied only once.
        let message = datagrams.take(ticket).message;
        if cut || down {
            return None;
        }
        let (to, from) = (state.address(to.endpoint), state.address(from));
        Some(Event::Message { to, from, message })
    }
}
