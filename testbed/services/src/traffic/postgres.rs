//! PostgreSQL's protocol in words: statements, rows, results and errors (its manual, "Message Formats").

use std::collections::BTreeMap;

use pgwire::messages::data::DataRow;
use pgwire::messages::extendedquery::{Bind, Parse};
use pgwire::messages::response::{CommandComplete, ErrorResponse};
use pgwire::messages::simplequery::Query;
use pgwire::messages::startup::Startup;
use pgwire::messages::{DecodeContext, Message};

use super::decoder::Decoded;
use super::text;

/// Whether the bytes begin with a start-up, a request for encryption, or a statement.
pub(super) fn is_request(bytes: &[u8]) -> bool {
    matches!(bytes, [0, 0, _, _, 0, 3, 0, _, b'a'..=b'z', ..] | [b'Q' | b'P' | b'B', 0, 0, ..])
        || asks_for_encryption(bytes)
}

fn asks_for_encryption(bytes: &[u8]) -> bool {
    bytes.starts_with(&[0, 0, 0, 8, 0x04, 0xd2, 0x16])
}

#[derive(Default)]
pub(super) struct Session {
    /// The prepared statements by name.
    statements: BTreeMap<Option<String>, String>,
    /// Each of these is answered with a single byte.
    encryption_requests: usize,
}

impl Session {
    pub(super) fn request(&mut self, bytes: &[u8]) -> Option<Decoded> {
        let frame = frame(bytes)?;
        let words = match frame[0] {
            0 if asks_for_encryption(frame) => {
                self.encryption_requests += 1;
                String::new()
            }
            0 => format!("log in as {}", decode::<Startup>(frame)?.parameters.get("user")?),
            b'Q' => text::of_bytes(decode::<Query>(frame)?.query.as_bytes()),
            b'P' => {
                let Parse { name, query, .. } = decode(frame)?;
                self.statements.insert(name, text::of_bytes(query.as_bytes()));
                String::new()
            }
            b'B' => self.bound_statement(&decode(frame)?),
            _ => other(frame),
        };
        Some((frame.len(), words))
    }

    pub(super) fn response(&mut self, bytes: &[u8]) -> Option<Decoded> {
        if self.encryption_requests > 0 {
            self.encryption_requests -= 1;
            return Some((1, String::new()));
        }
        let frame = frame(bytes)?;
        let words = match frame[0] {
            b'K' => "logged in".to_owned(),
            b'D' => row(&decode(frame)?)?,
            b'C' => match decode::<CommandComplete>(frame)?.tag.as_str() {
                "SELECT 0" => "no rows".to_owned(),
                tag => tag.to_owned(),
            },
            b'E' => {
                let fields = BTreeMap::from_iter(decode::<ErrorResponse>(frame)?.fields);
                format!("ERROR {}: {}", fields.get(&b'C')?, fields.get(&b'M')?)
            }
            _ => other(frame),
        };
        Some((frame.len(), words))
    }

    fn bound_statement(&self, bind: &Bind) -> String {
        let statement = self.statements.get(&bind.statement_name).map_or("EXECUTE", String::as_str);
        let values = Vec::from_iter(bind.parameters.iter().map(|parameter| value(parameter.as_deref())));
        if values.is_empty() {
            statement.to_owned()
        } else {
            format!("{statement} with ({})", values.join(", "))
        }
    }
}

/// The bytes of the first message. The library takes its own copy of a buffer, so it must not get all.
fn frame(bytes: &[u8]) -> Option<&[u8]> {
    // The messages of the start-up have no type before their length.
    let start = usize::from(*bytes.first()? != 0);
    let length = u32::from_be_bytes(*bytes[start..].first_chunk()?) as usize;
    if length < size_of::<u32>() {
        return None;
    }
    bytes.get(..start + length)
}

fn decode<M: Message>(frame: &[u8]) -> Option<M> {
    M::decode(&mut frame.into(), &DecodeContext::default()).ok()?
}

/// Copies and replication carry data. The remaining messages only steer the session, or hold a password.
fn other(frame: &[u8]) -> String {
    match frame {
        [b'd', _, _, _, _, data @ ..] => format!("COPY {}", text::of_bytes(data)),
        _ => String::new(),
    }
}

fn row(row: &DataRow) -> Option<String> {
    let mut values = Vec::new();
    let mut rest = &row.data[..];
    while let Some((length, after)) = rest.split_first_chunk() {
        // The length -1 means NULL.
        let length = usize::try_from(i32::from_be_bytes(*length)).ok();
        let (field, after) = after.split_at_checked(length.unwrap_or(0))?;
        values.push(value(length.map(|_| field)));
        rest = after;
    }
    Some(format!("({})", values.join(", ")))
}

fn value(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return "NULL".to_owned() };
    // Drivers send integers in binary. No text begins like a small one.
    match (bytes, bytes.len()) {
        ([sign @ (0..=8 | 0xff), ..], 2 | 4 | 8) => bytes
            .iter()
            .fold(-i64::from(*sign == 0xff), |number, byte| number << 8 | i64::from(*byte))
            .to_string(),
        _ => text::of_value(bytes),
    }
}
