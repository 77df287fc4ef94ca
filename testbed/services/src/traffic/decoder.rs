//! Recognises the protocol of a connection by its first bytes.

use super::{http, postgres, redis, text};

/// The length of a message in bytes, and its words. A message without words is not shown.
pub(super) type Decoded = (usize, String);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Server,
}

pub(super) enum Decoder {
    Http,
    Redis,
    Postgres(postgres::Session),
    Lines,
    Unknown,
}

impl Decoder {
    pub(super) fn recognise(first: &[u8]) -> Self {
        match first {
            [b'*', b'0'..=b'9', ..] => Self::Redis,
            _ if postgres::is_request(first) => Self::Postgres(postgres::Session::default()),
            _ if http::request(first).is_some() => Self::Http,
            _ if text::line(first).is_some() => Self::Lines,
            _ => Self::Unknown,
        }
    }

    /// The message at the start of `bytes`. `None` if it is invalid or incomplete.
    pub(super) fn next(&mut self, side: Side, bytes: &[u8]) -> Option<Decoded> {
        match (self, side) {
            (Self::Http, Side::Client) => http::request(bytes),
            (Self::Http, Side::Server) => http::response(bytes),
            (Self::Redis, _) => redis::message(side, bytes),
            (Self::Postgres(session), Side::Client) => session.request(bytes),
            (Self::Postgres(session), Side::Server) => session.response(bytes),
            (Self::Lines, _) => text::line(bytes),
            (Self::Unknown, _) => None,
        }
    }
}
