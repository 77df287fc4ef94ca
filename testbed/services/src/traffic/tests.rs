//! Conversations as bytes, and their words.

use contract::{NodeId, StreamId, Time};
use program::{Part, Segment};

use super::connection::{SentSegment, messages};
use super::decoder::Side::{self, Client, Server};
use harness::hash::mix_bytes;

type Conversation<'a> = &'a [(Side, &'a [u8])];

const HTTP: Conversation<'_> = &[
    (
        Client,
        b"POST /pay HTTP/1.1\r\nAuthorization: secret\r\nIdempotency-Key: 7\r\nContent-Length: 2\r\n\r\n",
    ),
    (Client, b"{}"),
    (Server, b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\npa\r\n2\r\nid\r\n0\r\n\r\n"),
    (Client, b"HEAD / HTTP/1.1\r\n\r\n"),
    (Server, b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n"),
    (Client, b"GET /x HTTP/1.0\r\n\r\n"),
    (Server, b"HTTP/1.0 404 Not Found\r\n\r\nno\nsuch"),
];
const REDIS: Conversation<'_> = &[
    (Client, b"*2\r\n$4\r\nauth\r\n$6\r\nsecret\r\n"),
    (Server, b"-ERR no\r\n"),
    (Client, b"*3\r\n$4\r\nMGET\r\n$1\r\nk\r\n$3\r\na b\r\n"),
    (Server, b"*3\r\n$-1\r\n:4\r\n%1\r\n+OK\r\n,1.5\r\n"),
];
const POSTGRES: Conversation<'_> = &[
    (Client, b"\0\0\0\x08\x04\xd2\x16\x2f"),
    (Server, b"N"),
    (Client, b"\0\0\0\x11\0\x03\0\0user\0me\0\0p\0\0\0\x0bsecret\0"),
    (Client, b"P\0\0\0\x12s\0SELECT $1\0\0\0"),
    (Client, b"B\0\0\0\x15\0s\0\0\x01\0\x01\0\x01\0\0\0\x02\x01\xf4\0\0S\0\0\0\x04"),
    (Server, b"D\0\0\0\x11\0\x02\0\0\0\x03500\xff\xff\xff\xff"),
    (Server, b"C\0\0\0\x0dSELECT 1\0Z\0\0\0\x05I"),
    (Client, b"Q\0\0\0\x0bCOMMIT\0"),
    (Server, b"E\0\0\0\x13C40001\0Mretry\0\0"),
];
const LINES: Conversation<'_> = &[
    (Client, b"{\"ballot\": 3, \"type\": \"prepare\"}\n"),
    (Server, b"PROMISE 3\r\n"),
    (Client, b"\x01\x1bvalue\0"),
];

/// The words of a whole connection whose segments have at most `size` bytes.
fn words(conversation: Conversation<'_>, size: usize) -> Vec<String> {
    let mut writes =
        vec![(Client, vec![Part::Syn]), (Server, vec![Part::SynAck]), (Client, vec![Part::Ack(0)])];
    for (side, bytes) in conversation {
        writes.push((*side, bytes.chunks(size).map(|chunk| Part::Data(chunk.into())).collect()));
    }
    writes.push((Client, vec![Part::Fin { after_yours: false }]));
    let mut segments = Vec::new();
    for (at, (side, parts)) in (0..).map(Time).zip(writes) {
        for part in parts {
            let segment = Segment { connection: StreamId(1), from: 80, to: 80, part };
            let sender = NodeId(if side == Client { 1 } else { 2 }).into();
            segments.push(SentSegment { id: segments.len() as u64, at, sender, is_lost: false, segment });
        }
    }
    messages(&segments).into_iter().map(|message| message.words).collect()
}

#[track_caller]
fn check(conversation: Conversation<'_>, expected: &str) {
    for size in [1, 7, 1460] {
        assert_eq!(words(conversation, size).join(" | "), expected, "in segments of {size} bytes");
    }
}

#[test]
fn http_shows_bodies_of_each_framing_and_no_credentials() {
    check(
        HTTP,
        "POST /pay (idempotency-key: 7) {} | 200 OK paid | HEAD / | 200 OK | GET /x | 404 Not Found no such",
    );
}

#[test]
fn redis_shows_commands_and_nested_replies_and_no_password() {
    check(REDIS, "auth | (error) ERR no | MGET k \"a b\" | [(nil), 4, [OK, 1.5]]");
}

#[test]
fn postgres_shows_statements_with_their_parameters_and_no_password() {
    check(
        POSTGRES,
        "log in as me | SELECT $1 with (500) | (500, NULL) | SELECT 1 | COMMIT | ERROR 40001: retry",
    );
}

#[test]
fn lines_lead_with_their_type_and_a_close_without_a_reply_stays() {
    check(LINES, "prepare ballot=3 | PROMISE 3 | data (8 bytes) value | close");
}

#[test]
fn deep_message_is_shown_as_bounded_text() {
    let nested = "*1\r\n".repeat(200_000);
    let shown = words(&[(Client, nested.as_bytes())], 1460);
    assert_eq!(shown[0].chars().count(), 2001);
}

#[test]
fn parsers_survive_mutated_conversations() {
    /// This crate has no clock, so a count stands for the time.
    const SEEDS_PER_SECOND: u64 = 20_000;
    let seconds = std::env::var("SEEDBED_FUZZ_SECONDS").map_or(Ok(1), |seconds| seconds.parse::<u64>());
    let seconds = seconds.expect("SEEDBED_FUZZ_SECONDS should be a whole number");
    for seed in 0..SEEDS_PER_SECOND * seconds.max(1) {
        let mut state = seed;
        let mut below = |end: usize| {
            state = mix_bytes(state, b"next");
            (state >> 16) as usize % end
        };
        let conversation = [HTTP, REDIS, POSTGRES, LINES][below(4)];
        let mut writes = Vec::from_iter(conversation.iter().map(|(side, bytes)| (*side, bytes.to_vec())));
        for _ in 0..=below(4) {
            let (_, bytes) = &mut writes[below(conversation.len())];
            let at = below(bytes.len());
            match below(4) {
                0 => bytes.truncate(at + 1),
                1 => drop(bytes.splice(at..at, vec![b'9'; below(20)])),
                2 => bytes[at] = below(12) as u8,
                _ => bytes[at] = below(256) as u8,
            }
        }
        let mutated = Vec::from_iter(writes.iter().map(|(side, bytes)| (*side, &bytes[..])));
        let shown = words(&mutated, 1 + below(40)).concat();
        assert!(!shown.contains(char::is_control), "seed {seed}: {shown:?}");
    }
}
