//! The packets that machines exchange.

use std::fmt;

use contract::{Bytes, StreamId, WireSize};

/// The port of each [`Mailbox`](crate::net::Mailbox). No socket can have it.
pub(crate) const MAILBOX_PORT: u16 = 0;
/// How much of a mailbox's message is shown.
const TEXT_BYTES_MAX: usize = 400;

/// One packet of a network.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Packet {
    /// A UDP datagram. It may be lost, duplicated or reordered.
    Datagram {
        /// The sender's port.
        from: u16,
        /// The receiver's port.
        to: u16,
        /// Its content.
        data: Bytes,
    },
    /// A TCP segment. It arrives once and in order, or its connection breaks.
    Segment(Segment),
}

/// A TCP segment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Segment {
    /// The connection's id, unique in the world.
    pub connection: StreamId,
    /// The sender's port.
    pub from: u16,
    /// The receiver's port.
    pub to: u16,
    /// The segment's content.
    pub part: Part,
}

/// The content of a segment. The names are those of RFC 9293.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    /// Requests a connection.
    Syn,
    /// Accepts a connection.
    SynAck,
    /// Reports how many more bytes were read. The first ACK completes the handshake.
    Ack(u32),
    /// Content.
    Data(Bytes),
    /// The sender has no more data.
    Fin {
        /// The sender has seen the receiver's FIN, so nothing is in flight.
        after_yours: bool,
    },
    /// Resets a loopback connection. Between two machines, the world's stream breaks instead.
    Rst,
}

/// An IPv4 header without options has 20 bytes (RFC 791), a UDP header 8 (RFC 768).
const DATAGRAM_HEADERS: usize = 28;
/// A TCP header without options has 20 (RFC 9293).
const SEGMENT_HEADERS: usize = 40;

impl WireSize for Packet {
    fn wire_size(&self) -> usize {
        match self {
            Self::Datagram { data, .. } => DATAGRAM_HEADERS + data.len(),
            Self::Segment(Segment { part: Part::Data(data), .. }) => SEGMENT_HEADERS + data.len(),
            Self::Segment(_) => SEGMENT_HEADERS,
        }
    }

    fn stream(&self) -> StreamId {
        match self {
            Self::Segment(segment) => segment.connection,
            Self::Datagram { .. } => unreachable!("datagrams are never sent over a stream"),
        }
    }

    fn opens_stream(&self) -> bool {
        matches!(self, Self::Segment(Segment { part: Part::Syn, .. }))
    }
}

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Datagram { from: MAILBOX_PORT, data, .. } => {
                let (shown, rest) = data.split_at(data.len().min(TEXT_BYTES_MAX));
                f.write_str(&String::from_utf8_lossy(shown))?;
                if rest.is_empty() { Ok(()) } else { write!(f, " and {} more bytes", rest.len()) }
            }
            Self::Datagram { from, to, data } => {
                write!(f, "datagram :{from} > :{to} {}", PayloadPreview(data))
            }
            Self::Segment(Segment { connection, from, to, part }) => {
                write!(f, "tcp {} :{from} > :{to} {part}", connection.0)
            }
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Syn => f.write_str("SYN"),
            Self::SynAck => f.write_str("SYN ACK"),
            Self::Ack(read) => write!(f, "ACK {read}"),
            Self::Data(data) => PayloadPreview(data).fmt(f),
            Self::Fin { after_yours: false } => f.write_str("FIN"),
            Self::Fin { after_yours: true } => f.write_str("FIN ACK"),
            Self::Rst => f.write_str("RST"),
        }
    }
}

/// Displays the start of a payload in a trace.
struct PayloadPreview<'a>(&'a [u8]);

impl fmt::Display for PayloadPreview<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const PREVIEW_BYTES: usize = 64;
        let (shown, rest) = self.0.split_at(self.0.len().min(PREVIEW_BYTES));
        write!(f, "\"{}\"", shown.escape_ascii())?;
        if rest.is_empty() { Ok(()) } else { write!(f, " and {} more bytes", rest.len()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_segments_have_the_expected_size_and_display_text() {
        let shown = |part| {
            let packet = Packet::Segment(Segment { connection: StreamId(7), from: 49_152, to: 80, part });
            (packet.wire_size(), packet.to_string())
        };
        assert_eq!(shown(Part::Syn), (40, "tcp 7 :49152 > :80 SYN".to_owned()));
        assert_eq!(shown(Part::Data("a\n".into())), (42, "tcp 7 :49152 > :80 \"a\\n\"".to_owned()));
        assert_eq!(shown(Part::Fin { after_yours: true }), (40, "tcp 7 :49152 > :80 FIN ACK".to_owned()));
    }
}
