//! Streams: segments on their way over [connections](crate::network::stream).
//!
//! A lost segment is retransmitted after a timeout that doubles with each attempt, or once later segments reveal the
//! gap. Eventually the sender treats the connection as broken. It gets [`Event::Disconnect`] at once, and its peer gets
//! it on the next contact. A side that closes a connection itself gets no event.

use std::fmt::Write as _;
use std::hash::Hash;
use std::time::Duration;

use contract::{Address, StreamId, Time, WireSize};

use crate::config::StreamConfig;
use crate::digest::{DigestEventKind, content_hash};
use crate::gate::HeldEvent;
use crate::kernel::{Incarnation, KernelState};
use crate::latency::nanos;
use crate::network::blocks::ParkedMessage;
use crate::network::stream::{SegmentAction, StreamDirection};
use crate::network::{MessageFate, SendOutcome};
use crate::queue::QueuedEventKind;
use crate::slab::SlabTicket;
use crate::tap::Sight;
use crate::world::{Event, WorldInner};

/// A message or an end notice on a connection.
pub(crate) struct Segment<M> {
    /// Which message of the world it carries, from 1.
    id: u64,
    direction: StreamDirection,
    epoch: u32,
    /// The sequence number in its epoch, from 1. In an end notice, the incarnation to notify.
    number: u64,
    phase: SegmentState,
    bytes: usize,
    hash: u64,
    first_sent: Time,
    /// The current retransmission timeout.
    timeout: Duration,
    /// An end notice has none. Nor has the repetition of a segment that was delivered.
    message: Option<M>,
    is_end_notice: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SegmentState {
    Flying,
    /// It was lost, and is sent again when its event pops.
    Lost,
    /// The receiver has accepted it.
    Accepted,
}

impl<M: Hash + WireSize> WorldInner<M> {
    /// Sends a message over the stream to an endpoint, which is opened if it is not open.
    pub(crate) fn send_stream(&self, owner: Incarnation, to: Address, message: M) {
        let state = &mut *self.kernel.state.borrow_mut();
        if !state.is_alive(owner) {
            return;
        }
        let (from, to) = (owner.endpoint, state.index(to));
        assert!(from != to, "{} cannot open a stream to itself", state.address(from));
        let bytes = message.wire_size();
        state.stats.messages_sent += 1;
        state.stats.message_bytes_sent += bytes as u64;
        let hash = content_hash(&message);
        let direction = StreamDirection { from, to, stream: message.stream() };
        let is_handshake = message.opens_stream();
        let id = state.stats.messages_sent;
        self.show_sent(state, (from, to), &message, hash);
        let Some((epoch, number, opens)) = state.connections.send(direction) else {
            state.lose(id, MessageFate::Cut);
            state.digest.event(DigestEventKind::Unheard, [state.now.0, state.direction(direction), hash]);
            return state.trace(|state, line| {
                write!(
                    line,
                    "segment {} > {} to a stream that has ended",
                    state.address(from),
                    state.address(to)
                )
            });
        };
        let segment = Segment {
            id,
            direction,
            epoch,
            number,
            phase: SegmentState::Flying,
            bytes,
            hash,
            first_sent: state.now,
            timeout: state.streams.resend_after,
            message: Some(message),
            is_end_notice: false,
        };
        let ticket = self.segments.borrow_mut().insert(segment);
        // A new connection needs one round trip for the handshake before its first segment leaves.
        let handshake = if opens && !is_handshake { state.round_trip(from, to) } else { 0 };
        let computing = if state.gates.any() { state.charge(from, bytes) } else { 0 };
        self.transmit(state, ticket, handshake + computing);
    }
}

impl<M> WorldInner<M> {
    /// One attempt to get a segment across.
    fn transmit(&self, state: &mut KernelState, ticket: SlabTicket, delay: u64) {
        let segments = &mut *self.segments.borrow_mut();
        let segment = segments.get_mut(ticket).expect("a segment is stored before it is transmitted");
        let direction @ StreamDirection { from, to, .. } = segment.direction;
        let mut outcome = state.network.draw_stream(state.now, from as usize, to as usize, segment.bytes);
        if state.network.blocks.loses_sent(from as usize, to as usize) {
            outcome.fate = MessageFate::Cut;
        }
        let arrival = Time(state.now.0 + delay + outcome.latency);
        let words = [state.now.0, state.direction(direction), segment.hash, outcome.fate as u64, arrival.0];
        state.digest.event(DigestEventKind::Segment, words);
        let (epoch, number) = (segment.epoch, segment.number);
        state.trace(|state, line| {
            let (from, to) = (state.address(from), state.address(to));
            write!(line, "segment {from} > {to} {epoch}#{number} {:?} {arrival}", outcome.fate)
        });
        match outcome.fate {
            MessageFate::Arrives => {
                segment.phase = SegmentState::Flying;
                state.dispatch_message((from, to), (arrival, outcome.tie), QueuedEventKind::Stream, ticket);
            }
            fate => lose_segment(state, segment, ticket, fate),
        }
    }

    /// Closes a stream and sends the peer a reset. If the reset is lost, the peer finds out when it next sends, or sees
    /// a newer connection.
    pub(crate) fn close_stream(&self, owner: Incarnation, to: Address, stream: StreamId) {
        let state = &mut *self.kernel.state.borrow_mut();
        if !state.is_alive(owner) {
            return;
        }
        let (from, to) = (owner.endpoint, state.index(to));
        let direction = StreamDirection { from, to, stream };
        let Some(epoch) = state.connections.begin_close(direction) else { return };
        let early_segments = state
            .connections
            .close(direction, epoch)
            .expect("the connection that `begin_close` returned should still be open");
        for ticket in early_segments {
            drop(self.segments.borrow_mut().remove(ticket));
        }
        state.digest.event(DigestEventKind::Close, [state.now.0, state.direction(direction), epoch.into()]);
        state.trace(|state, line| {
            write!(line, "close {} > {} {epoch}", state.address(from), state.address(to))
        });
        let outcome = state.network.draw_stream(state.now, from as usize, to as usize, 0);
        self.reset_after(state, direction, epoch, outcome);
    }

    /// A segment's event popped.
    pub(crate) fn segment_pops(&self, ticket: SlabTicket, is_admitted: bool) -> Option<Event<M>> {
        let state = &mut *self.kernel.state.borrow_mut();
        let mut segments = self.segments.borrow_mut();
        let segment = segments.get_mut(ticket)?;
        let (direction @ StreamDirection { from, to, .. }, epoch) = (segment.direction, segment.epoch);
        let pair = (from as usize, to as usize);
        state.stats.events += 1;
        match segment.phase {
            SegmentState::Lost => {
                if !state.connections.is_current(direction, epoch) {
                    segments.remove(ticket);
                } else if state.now.since(segment.first_sent) >= state.streams.give_up_after {
                    segments.remove(ticket);
                    drop(segments);
                    state.connections.give_up(direction);
                    self.end_connection(state, direction.back(), epoch);
                } else {
                    state.stats.segments_resent += 1;
                    state.connections.resend(direction, segment.number);
                    drop(segments);
                    self.transmit(state, ticket, 0);
                }
                return None;
            }
            SegmentState::Flying => {
                let parked = ParkedMessage { from, to, is_stream: true, ticket };
                if !state.network.blocks.is_empty() && state.network.blocks.park(parked) {
                    return None;
                }
                let cut = state.network.blocks.loses_arriving(pair.0, pair.1);
                let is_reset = segment.is_end_notice;
                if cut || !state.is_powered(to) {
                    if is_reset {
                        segments.remove(ticket);
                    } else {
                        lose_segment(state, segment, ticket, MessageFate::Cut);
                    }
                    return None;
                }
                if is_reset {
                    segments.remove(ticket);
                    drop(segments);
                    self.end_connection(state, direction, epoch);
                    return None;
                }
                let known = (epoch, segment.number);
                let can_answer = state.network.blocks.is_open(pair.1, pair.0);
                let action = match state.is_up(to) {
                    true => state.connections.receive(direction, known, ticket, can_answer),
                    false => SegmentAction::Stale,
                };
                match action {
                    SegmentAction::Next(follower) => {
                        segment.phase = SegmentState::Accepted;
                        if let Some(follower) = follower {
                            let number = segment.number + 1;
                            state.connections.no_longer_early(direction, number);
                            state.queue.push(state.now, 0, QueuedEventKind::Stream, follower);
                        }
                    }
                    SegmentAction::Early => {
                        drop(segments);
                        self.fast_retransmit(state, direction);
                        return None;
                    }
                    SegmentAction::Stale => {
                        // The reset may be lost. Only an acknowledgement or a reset stops the sender's timer (RFC 9293,
                        // sections 3.8.1 and 3.10.8).
                        if state.resends_until_reset && state.connections.is_current(direction, epoch) {
                            schedule_retransmit(state, segment, ticket);
                        } else {
                            segments.remove(ticket);
                        }
                        drop(segments);
                        let outcome = state.network.draw_stream(state.now, pair.1, pair.0, 0);
                        self.reset_after(state, direction.back(), epoch, outcome);
                        return None;
                    }
                    SegmentAction::Supersedes(old) => {
                        drop(segments);
                        self.end_connection(state, direction, old);
                        // The segment belongs to a newer connection. The receiver must first learn that the old
                        // connection has ended, so queue the segment again for the same instant, with a lower priority.
                        state.queue.push(state.now, 1, QueuedEventKind::Stream, ticket);
                        return None;
                    }
                }
            }
            SegmentState::Accepted => {}
        }
        if !is_admitted && state.gates.any() && state.gates.is_shut(to, state.now) {
            state.hold(to, HeldEvent::Event(QueuedEventKind::Stream, ticket));
            segment.phase = SegmentState::Accepted;
            return None;
        }
        let segment = segments.remove(ticket).expect("an accepted segment stays stored until its delivery");
        drop(segments);
        self.deliver_segment(state, segment)
    }

    /// Fast retransmit: resends a lost segment as soon as the sender learns of the gap. This loss does not increase the
    /// timeout.
    fn fast_retransmit(&self, state: &mut KernelState, direction: StreamDirection) {
        let StreamDirection { from, to, .. } = direction;
        if state.network.blocks.loses_sent(to as usize, from as usize) {
            return;
        }
        let Some(ticket) = state.connections.missing(direction) else { return };
        let mut segments = self.segments.borrow_mut();
        // Remove the segment and insert it again under a new slab key. The pending retransmission timer still holds the
        // old key, so that timer will do nothing.
        let mut segment =
            segments.remove(ticket).expect("a lost segment stays stored until its retransmission");
        segment.timeout /= 2;
        let back = state.network.draw_stream(state.now, to as usize, from as usize, 0).latency;
        let ticket = segments.insert(segment);
        state.queue.push(Time(state.now.0 + back), 0, QueuedEventKind::Stream, ticket);
    }

    /// Delivers a segment, if its connection is still the receiver's current one.
    fn deliver_segment(&self, state: &mut KernelState, segment: Segment<M>) -> Option<Event<M>> {
        let Segment { id, direction, epoch, number, hash, bytes, message, .. } = segment;
        let StreamDirection { from, to, stream } = direction;
        let (to_address, from_address) = (state.address(to), state.address(from));
        state.acting = Some(to);
        let Some(message) = message else {
            let current = state.endpoints[to as usize].incarnation;
            if u64::from(current) != number || !state.connections.mark_reported(direction.back(), epoch) {
                return None;
            }
            state
                .digest
                .event(DigestEventKind::Disconnect, [state.now.0, state.direction(direction), epoch.into()]);
            state.trace(|_, line| write!(line, "disconnect {to_address} < {from_address} {epoch}"));
            state.stats.disconnects += 1;
            state.show(|_| Sight::Disconnected { at: to_address, peer: from_address });
            return Some(Event::Disconnect { at: to_address, peer: from_address, stream });
        };
        if !state.is_up(to) || !state.connections.is_current(direction.back(), epoch) {
            return None;
        }
        state.digest.event(DigestEventKind::Deliver, [state.now.0, state.direction(direction), hash]);
        state.trace_content(|_, line| {
            write!(line, "deliver {to_address} < {from_address} {epoch}#{number}: ")?;
            self.format.get()(&message, line)
        });
        state.stats.messages_delivered += 1;
        state.show(|_| Sight::Delivered { id, to: to_address });
        if state.gates.any() {
            state.charge(to, bytes);
        }
        Some(Event::Message { to: to_address, from: from_address, message })
    }

    /// Ends a connection on an endpoint's machine and queues a notice for the process. The notice keeps its order among
    /// other events, and waits out a pause. Until it arrives, the process's messages are dropped even if a new
    /// connection exists, because they were meant for the old one.
    fn end_connection(&self, state: &mut KernelState, direction: StreamDirection, epoch: u32) {
        let Some(early_segments) = state.connections.end(direction.back(), epoch) else { return };
        let incarnation = state.endpoints[direction.to as usize].incarnation;
        let mut segments = self.segments.borrow_mut();
        early_segments.into_iter().for_each(|ticket| drop(segments.remove(ticket)));
        let notice = Segment {
            number: incarnation.into(),
            phase: SegmentState::Accepted,
            ..end_notice(state.now, direction, epoch)
        };
        let ticket = segments.insert(notice);
        state.queue.push(state.now, 0, QueuedEventKind::Stream, ticket);
    }

    fn reset_after(
        &self,
        state: &mut KernelState,
        direction: StreamDirection,
        epoch: u32,
        outcome: SendOutcome,
    ) {
        let cut = state.network.blocks.loses_sent(direction.from as usize, direction.to as usize);
        if outcome.fate == MessageFate::Arrives && !cut {
            let ticket = self.segments.borrow_mut().insert(end_notice(state.now, direction, epoch));
            state.queue.push(
                Time(state.now.0 + outcome.latency),
                outcome.tie,
                QueuedEventKind::Stream,
                ticket,
            );
        }
    }

    /// Ends a dead endpoint's connections. If its machine stays up, the peers get resets.
    pub(crate) fn streams_crash(&self, endpoint: u32, machine_stays_up: bool) {
        let state = &mut *self.kernel.state.borrow_mut();
        let (ways, early_segments) = state.connections.crash(endpoint);
        for ticket in early_segments {
            drop(self.segments.borrow_mut().remove(ticket));
        }
        for (direction, epoch) in ways {
            if state.resends_until_reset {
                self.resend_unacknowledged(state, direction.back(), epoch);
            }
            if machine_stays_up {
                let outcome =
                    state.network.draw_stream(state.now, direction.from as usize, direction.to as usize, 0);
                self.reset_after(state, direction, epoch, outcome);
            }
        }
    }

    /// A live receiver makes up for a lost acknowledgement once the link is open. A dead one cannot, so the sender resends.
    fn resend_unacknowledged(&self, state: &mut KernelState, direction: StreamDirection, epoch: u32) {
        let Some(number) = state.connections.unacknowledged_arrival(direction, epoch) else { return };
        let timeout = state.streams.resend_after;
        let segment =
            Segment { number, timeout, is_end_notice: false, ..end_notice(state.now, direction, epoch) };
        let segments = &mut *self.segments.borrow_mut();
        let ticket = segments.insert(segment);
        schedule_retransmit(state, segments.get_mut(ticket).expect("the segment was just stored"), ticket);
    }
}

/// Builds an end notice.
fn end_notice<M>(now: Time, direction: StreamDirection, epoch: u32) -> Segment<M> {
    Segment {
        id: 0,
        direction,
        epoch,
        number: 0,
        phase: SegmentState::Flying,
        bytes: 0,
        hash: 0,
        first_sent: now,
        timeout: Duration::ZERO,
        message: None,
        is_end_notice: true,
    }
}

fn lose_segment<M>(state: &mut KernelState, segment: &mut Segment<M>, ticket: SlabTicket, fate: MessageFate) {
    if segment.message.is_some() {
        state.lose(segment.id, fate);
    }
    schedule_retransmit(state, segment, ticket);
}

/// Schedules a lost segment's retransmission, or its final timeout.
fn schedule_retransmit<M>(state: &mut KernelState, segment: &mut Segment<M>, ticket: SlabTicket) {
    segment.phase = SegmentState::Lost;
    let last = segment.first_sent + state.streams.give_up_after;
    let again = (state.now + segment.timeout).min(last.max(state.now));
    segment.timeout = Duration::from_nanos(nanos(segment.timeout).saturating_mul(2));
    if state.is_linux {
        segment.timeout = segment.timeout.min(StreamConfig::LINUX_TIMEOUT_MAX);
    }
    let Segment { direction, epoch, number, .. } = *segment;
    if state.connections.is_current(direction, epoch) {
        state.connections.lose(direction, number, ticket);
    }
    state.queue.push(again, 0, QueuedEventKind::Stream, ticket);
}
