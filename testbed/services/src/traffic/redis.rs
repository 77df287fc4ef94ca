//! RESP 2 and 3 in words (Redis's "Serialization protocol specification").

use redis_protocol::resp2::decode::decode;
use redis_protocol::resp2::types::OwnedFrame;

use super::decoder::{Decoded, Side};
use super::text;

/// The library recurses without a limit. So it gets only single values, and this module walks their lists.
/// A reply with more than 16 levels of lists is not decoded, and a report shows it as plain text.
const DEPTH_MAX: usize = 16;

pub(super) fn message(side: Side, bytes: &[u8]) -> Option<Decoded> {
    if side == Side::Server {
        return value(bytes, 0);
    }
    let (length, mut words) = items(bytes, 0)?;
    // Reports get shared, and these commands carry passwords.
    if ["AUTH", "HELLO"].contains(&words.first()?.to_ascii_uppercase().as_str()) {
        words.truncate(1);
    }
    Some((length, words.join(" ")))
}

fn value(bytes: &[u8], depth: usize) -> Option<Decoded> {
    match bytes {
        [b'*' | b'%' | b'~' | b'>', b'0'..=b'9', ..] => {
            items(bytes, depth).map(|(length, words)| (length, format!("[{}]", words.join(", "))))
        }
        [b'*', b'-', ..] | [b'_', ..] => Some((text::line(bytes)?.0, "(nil)".to_owned())),
        // The doubles, booleans and big numbers of RESP 3 are lines.
        [b',' | b'#' | b'(', rest @ ..] => text::line(rest).map(|(length, words)| (length + 1, words)),
        [b'+' | b'-' | b':' | b'$', ..] => {
            let (frame, length) = decode(bytes).ok()??;
            let words = match frame {
                OwnedFrame::SimpleString(status) => text::of_bytes(&status),
                OwnedFrame::BulkString(string) => text::of_value(&string),
                OwnedFrame::Error(error) => format!("(error) {error}"),
                OwnedFrame::Integer(number) => number.to_string(),
                OwnedFrame::Null | OwnedFrame::Array(_) => "(nil)".to_owned(),
            };
            Some((length, words))
        }
        _ => None,
    }
}

/// The items of a list, a set or a map.
fn items(bytes: &[u8], depth: usize) -> Option<(usize, Vec<String>)> {
    if depth == DEPTH_MAX {
        return None;
    }
    let (mut length, head) = text::line(bytes)?;
    let count: u32 = head.get(1..)?.parse().ok()?;
    let mut words = Vec::new();
    for _ in 0..u64::from(count) * if head.starts_with('%') { 2 } else { 1 } {
        let (own, item) = value(&bytes[length..], depth + 1)?;
        length += own;
        words.extend((words.len() < text::CHARACTERS_MAX).then_some(item));
    }
    Some((length, words))
}
