//! The messages of one TCP connection.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::{Address, Time};
use program::{Part, Segment};
use timeline::GuestMessage;

use super::decoder::{Decoder, Side};
use super::text;

/// A longer pause ends a *burst* of segments. No message spans two bursts, so an endless response shows its parts.
const PAUSE: Duration = Duration::from_millis(20);
/// A parser may read a whole burst before it fails. So it gets only this many chances in each.
const FAILURES_MAX: usize = 8;

pub(super) struct SentSegment {
    pub(super) id: u64,
    pub(super) at: Time,
    pub(super) sender: Address,
    /// Whether the network has lost it at least once.
    pub(super) is_lost: bool,
    pub(super) segment: Segment,
}

pub(super) struct Message {
    /// The id of its last segment.
    pub(super) id: u64,
    pub(super) words: String,
    pub(super) part: GuestMessage,
}

impl SentSegment {
    fn data(&self) -> &[u8] {
        if let Part::Data(data) = &self.segment.part { data } else { &[] }
    }
}

/// The requests and replies, a handshake in trouble, and a close that leaves a request without a reply.
pub(super) fn messages(segments: &[SentSegment]) -> Vec<Message> {
    let Some(first) = segments.first() else { return Vec::new() };
    // The timeline may have dropped the handshake. A client's port is then most likely the higher one.
    let is_client_first = first.segment.part == Part::Syn || first.segment.from > first.segment.to;
    let side_of = |sent: &SentSegment| {
        if (sent.sender == first.sender) == is_client_first { Side::Client } else { Side::Server }
    };
    let mut decoder = None;
    let mut words = BTreeMap::new();
    for side in [Side::Client, Side::Server] {
        let own =
            Vec::from_iter(segments.iter().filter(|sent| side_of(sent) == side && !sent.data().is_empty()));
        for burst in own.chunk_by(|one, next| next.at.since(one.at) <= PAUSE) {
            decode_burst(burst, side, &mut decoder, &mut words);
        }
    }

    let connection = first.segment.connection;
    let is_accepted = segments.iter().any(|sent| side_of(sent) == Side::Server);
    let mut messages: Vec<Message> = Vec::new();
    for sent in segments {
        let awaits_reply = messages.last().is_some_and(|last| last.part == GuestMessage::Request(connection));
        let words = match sent.segment.part {
            Part::Syn if sent.is_lost || !is_accepted => format!("connect to port {}", sent.segment.to),
            Part::SynAck if sent.is_lost || awaits_reply => "connected".to_owned(),
            Part::Fin { .. } if awaits_reply => "close".to_owned(),
            Part::Data(_) => {
                let Some(all) = words.remove(&sent.id) else { continue };
                text::bounded(&all.join("; "))
            }
            _ => continue,
        };
        let part = match (&sent.segment.part, side_of(sent)) {
            (Part::Fin { .. }, _) => GuestMessage::Close(connection),
            (_, Side::Client) => GuestMessage::Request(connection),
            (_, Side::Server) => GuestMessage::Reply(connection),
        };
        messages.push(Message { id: sent.id, words, part });
    }
    messages
}

/// Adds the words of each message to those of the segment in which it ends.
fn decode_burst(
    burst: &[&SentSegment],
    side: Side,
    decoder: &mut Option<Decoder>,
    words: &mut BTreeMap<u64, Vec<String>>,
) {
    let mut bytes = Vec::new();
    let mut ends = Vec::new();
    for sent in burst {
        bytes.extend_from_slice(sent.data());
        ends.push(bytes.len());
    }
    let decoder = decoder.get_or_insert_with(|| Decoder::recognise(&bytes));
    let segment_at = |offset: usize| burst[ends.partition_point(|end| *end <= offset)];
    let mut start = 0;
    let mut failures = 0;
    while start < bytes.len() {
        let decoded = if failures < FAILURES_MAX { decoder.next(side, &bytes[start..]) } else { None };
        let (length, text) = decoded.unwrap_or_else(|| {
            failures += 1;
            // The segments of one write leave at the same time, and the next write may begin a message.
            let end = ends[burst.partition_point(|sent| sent.at <= segment_at(start).at) - 1];
            (end - start, text::of_message(&bytes[start..end]))
        });
        assert!(length > 0, "a message must have at least one byte");
        start += length;
        if !text.is_empty() {
            words.entry(segment_at(start - 1).id).or_default().push(text);
        }
    }
}
