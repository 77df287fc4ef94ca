//! Replaces the TCP segments in a timeline of commands with the requests and replies that they carry.
//!
//! A run only keeps its packets. They are parsed after its end, so no parser can affect it. A message takes the place of
//! its last segment, because it has arrived only when that has. The other segments leave the timeline.
//!
//! `connection.rs` chooses the segments that stay, and `decoder.rs` recognises a connection's protocol.

mod connection;
mod decoder;
mod http;
mod kind;
mod postgres;
mod redis;
#[cfg(test)]
mod tests;
pub(crate) mod text;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use contract::{Address, Time};
use program::Packet;
use sim::World;
use timeline::{Event, GuestMessage, GuestRecord, Recorder, Timeline, What};

use self::connection::SentSegment;
use self::decoder::{Decoder, Side};
pub(crate) use self::kind::message_kind;

struct SentPacket {
    id: u64,
    at: Time,
    sender: Address,
    packet: Packet,
}

/// The packets whose events the timeline holds.
pub(crate) struct Traffic {
    recorder: Recorder,
    packets: RefCell<VecDeque<SentPacket>>,
}

impl Traffic {
    /// Marks the timeline as one of commands, and keeps its packets. `None` if no events are recorded.
    pub(crate) fn record(recorder: &Recorder, world: &World<Packet>) -> Option<Rc<Self>> {
        let recorder = harness::observe::of_events(recorder)?;
        let mut guests = GuestRecord::default();
        guests.path_on_node = Some(process::path_of_stored);
        recorder.with(|timeline| timeline.guests = Some(guests));
        let traffic = Rc::new(Self { recorder, packets: RefCell::default() });
        let kept = Rc::clone(&traffic);
        world.inspect_sent(Box::new(move |at, sender, packet| kept.keep(at, sender, packet)));
        Some(traffic)
    }

    fn keep(&self, at: Time, sender: Address, packet: &Packet) {
        let packets = &mut *self.packets.borrow_mut();
        self.recorder.with(|timeline| {
            if at <= timeline.keep().until
                && let Some(Event { what: What::Send { id, .. }, .. }) = timeline.events.back()
            {
                packets.push_back(SentPacket { id: *id, at, sender, packet: packet.clone() });
            }
            let (first, _) = timeline.span();
            while packets.pop_front_if(|sent| sent.at < first).is_some() {}
        });
    }

    /// Ends the recording, and rewrites the timeline.
    /// If the run [names its messages](programs::Testbed::name_messages), they stay.
    pub(crate) fn decode(&self, world: &World<Packet>, has_names: bool) {
        // Open sockets send segments when the world is dropped. Those are no part of the run.
        world.set_tap(Box::new(|_, _| ()));
        self.recorder.with(|timeline| rewrite(timeline, self.packets.take(), has_names));
    }
}

/// A request in words, from the start of its bytes. `None` if it may be a password of PostgreSQL, or has no text.
pub(crate) fn request_words(bytes: &[u8]) -> Option<String> {
    let decoded = Decoder::recognise(bytes).next(Side::Client, bytes).map(|(_, words)| words);
    // The later lines of a request that was cut are headers, which may be secret.
    let first_line = bytes.split(|byte| *byte == b'\r').next().filter(|line| !line.starts_with(b"p\0"));
    decoded.or_else(|| first_line.map(text::printable)).filter(|words| !words.is_empty())
}

fn rewrite(timeline: &mut Timeline, packets: VecDeque<SentPacket>, has_names: bool) {
    let lost = BTreeSet::from_iter(timeline.events.iter().filter_map(|event| match event.what {
        What::Lose(id, _) => Some(id),
        _ => None,
    }));
    let messages = &mut timeline.guests.get_or_insert_default().messages;
    let mut connections: BTreeMap<_, Vec<SentSegment>> = BTreeMap::new();
    let mut words = BTreeMap::new();
    let mut hidden = BTreeSet::new();
    for SentPacket { id, at, sender, packet } in packets {
        match packet {
            Packet::Datagram { data, .. } => {
                if !has_names {
                    words.insert(id, text::of_message(&data));
                }
                messages.insert(id, GuestMessage::Datagram(data));
            }
            Packet::Segment(_) if has_names => {}
            Packet::Segment(segment) => {
                hidden.insert(id);
                let sent = SentSegment { id, at, sender, is_lost: lost.contains(&id), segment };
                connections.entry(sent.segment.connection).or_default().push(sent);
            }
        }
    }
    for message in connections.into_values().flat_map(|segments| connection::messages(&segments)) {
        hidden.remove(&message.id);
        words.insert(message.id, message.words);
        messages.insert(message.id, message.part);
    }
    timeline.retain(|event| match &mut event.what {
        What::Send { id, text, .. } => {
            if let Some(words) = words.remove(id) {
                *text = Rc::new(words);
            }
            !hidden.contains(id)
        }
        What::Receive(id) | What::Lose(id, _) => !hidden.contains(id),
        _ => true,
    });
}
