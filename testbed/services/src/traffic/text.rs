//! Lines of text or JSON in words, and the text within binary data.

use contract::Bytes;
use serde_json::{Map, Value};

use super::decoder::Decoded;
use harness::text::{masked, shown_up_to};

/// The longest words of a message. A story searches all of them, and shows fewer.
pub(super) const CHARACTERS_MAX: usize = 2000;
/// How much of a message or a write is read.
const BYTES_MAX: usize = 64 << 10;
/// Shorter runs of printable bytes are mostly chance.
const RUN_MIN: usize = 4;

pub(super) fn bounded(words: &str) -> String {
    shown_up_to(words, CHARACTERS_MAX)
}

fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains(|it: char| it.is_control() && !it.is_whitespace()))
}

pub(super) fn line(bytes: &[u8]) -> Option<Decoded> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    as_text(&bytes[..end]).map(|line| (end + 1, of_message(line.as_bytes())))
}

/// An object of JSON leads with its type, because a page names and colours an arrow by its first word.
pub(super) fn of_message(bytes: &[u8]) -> String {
    let typed = || {
        let mut fields: Map<String, Value> = serde_json::from_slice(start(bytes)).ok()?;
        let kind = ["type", "op", "method", "kind"].iter().find_map(|name| fields.remove(*name))?;
        for value in fields.values_mut() {
            if let Value::String(text) = value {
                *text = unpadded(text);
            }
        }
        let fields = String::from_iter(fields.iter().map(|(name, value)| format!(" {name}={value}")));
        Some(bounded(&format!("{}{fields}", kind.as_str()?)))
    };
    typed().unwrap_or_else(|| of_bytes(bytes))
}

/// A text on one line, or the size of binary data with the text in it.
pub(super) fn of_bytes(bytes: &[u8]) -> String {
    bounded(&match as_text(bytes) {
        Some(text) => Vec::from_iter(text.split_whitespace().take(CHARACTERS_MAX)).join(" "),
        None => format!("data ({} bytes) {}", bytes.len(), printable(bytes)),
    })
}

/// One of several values, without a workload's padding. It is in quotes if its ends would be unclear.
pub(super) fn of_value(bytes: &[u8]) -> String {
    match as_text(bytes) {
        Some(text) if text.is_empty() || text.contains(char::is_whitespace) => {
            format!("\"{}\"", unpadded(text))
        }
        _ => of_bytes(bytes),
    }
}

fn unpadded(value: &str) -> String {
    String::from_utf8_lossy(&Bytes::from(value).without_padding()).into_owned()
}

/// The runs of printable bytes, as `strings` finds them.
pub(crate) fn printable(bytes: &[u8]) -> String {
    let runs = start(bytes).split(|byte| !matches!(byte, b' '..=b'~')).filter(|run| run.len() >= RUN_MIN);
    masked(&Vec::from_iter(runs.map(String::from_utf8_lossy)).join(" ")).into_owned()
}

fn start(bytes: &[u8]) -> &[u8] {
    &bytes[..bytes.len().min(BYTES_MAX)]
}
