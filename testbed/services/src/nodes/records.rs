//! Splits the writes to the file of Antithesis's SDKs into records.

use std::collections::BTreeMap;

use harness::text::shown;
use serde_json::Value;

const RECORD_BYTES_MAX: usize = 1 << 20;
/// Python's `json.dumps` writes these numbers, which RFC 8259 lacks.
const SPECIAL_NUMBERS: [&str; 3] = ["NaN", "Infinity", "-Infinity"];
/// The length of an escape such as `\u00e9`.
const ESCAPE_BYTES: usize = 6;

/// The unfinished record of each process of one machine.
#[derive(Default)]
pub(super) struct RecordBuffers(BTreeMap<i32, Vec<u8>>);

impl RecordBuffers {
    /// Takes a write, and returns the records that it completes. A script may omit the newline, or use several lines.
    pub(super) fn complete(&mut self, process: i32, bytes: &[u8]) -> Result<Vec<Value>, String> {
        let mut written = self.0.remove(&process).unwrap_or_default();
        written.extend(bytes);
        let (text, undecided) = as_strict_json(&written);
        let mut stream = serde_json::Deserializer::from_slice(&text).into_iter();
        let mut records = Vec::new();
        while let Some(record) = stream.next() {
            let rest = &text[stream.byte_offset()..];
            match record {
                Ok(record) => records.push(record),
                Err(error) if error.is_eof() && rest.len() <= RECORD_BYTES_MAX => {
                    self.0.insert(process, [rest, undecided].concat());
                    break;
                }
                Err(error) if error.is_eof() => return Err("it has more than 1 MiB".to_owned()),
                Err(_) => {
                    return Err(format!("this is not JSON: {}", shown(String::from_utf8_lossy(rest).trim())));
                }
            }
        }
        Ok(records)
    }
}

/// Makes strict JSON of the data that SDKs write for odd values. Also returns an end that only later bytes can decide.
fn as_strict_json(mut rest: &[u8]) -> (Vec<u8>, &[u8]) {
    let mut strict = Vec::with_capacity(rest.len());
    let mut is_in_string = false;
    while let Some(first) = rest.first() {
        let piece = if is_in_string { piece_of_string(rest) } else { piece_outside_strings(rest) };
        let Some(Piece { len, replacement }) = piece else { break };
        strict.extend(replacement.as_ref().map_or(&rest[..len], String::as_bytes));
        is_in_string ^= *first == b'"';
        rest = &rest[len..];
    }
    (strict, rest)
}

/// The next bytes of a text.
struct Piece {
    len: usize,
    replacement: Option<String>,
}

impl Piece {
    fn kept(len: usize) -> Option<Self> {
        Some(Self { len, replacement: None })
    }

    fn replaced(len: usize, replacement: String) -> Option<Self> {
        Some(Self { len, replacement: Some(replacement) })
    }
}

fn piece_outside_strings(rest: &[u8]) -> Option<Piece> {
    for word in SPECIAL_NUMBERS {
        if rest.starts_with(word.as_bytes()) {
            return Piece::replaced(word.len(), format!("\"{word}\""));
        }
        if word.as_bytes().starts_with(rest) {
            return None;
        }
    }
    Piece::kept(1)
}

/// A lone surrogate or a stray byte becomes the text of its escape. So two names that differ in it stay different.
fn piece_of_string(rest: &[u8]) -> Option<Piece> {
    match rest {
        [b'\\'] => None,
        [b'\\', b'u', ..] => piece_of_escape(rest),
        [b'\\', ..] => Piece::kept(2),
        _ => match str::from_utf8(&rest[..rest.len().min(4)]) {
            Err(error) if error.valid_up_to() == 0 => {
                error.error_len()?;
                Piece::replaced(1, format!("\\\\x{:02x}", rest[0]))
            }
            _ => Piece::kept((rest[0].leading_ones() as usize).max(1)),
        },
    }
}

/// Python keeps each stray byte of a file's name as a lone surrogate (PEP 383).
fn piece_of_escape(rest: &[u8]) -> Option<Piece> {
    let unit_of =
        |escape: &[u8]| u16::from_str_radix(str::from_utf8(escape.strip_prefix(b"\\u")?).ok()?, 16).ok();
    let (escape, after) = rest.split_at_checked(ESCAPE_BYTES)?;
    let Some(unit @ 0xd800..=0xdfff) = unit_of(escape) else { return Piece::kept(2) };
    match after.get(..ESCAPE_BYTES) {
        Some(next) if unit < 0xdc00 && matches!(unit_of(next), Some(0xdc00..=0xdfff)) => {
            Piece::kept(2 * ESCAPE_BYTES)
        }
        // The other half of a pair may follow.
        None if after.is_empty() || after.starts_with(b"\\") && !after.contains(&b'"') => None,
        _ => Piece::replaced(ESCAPE_BYTES, format!("\\\\u{unit:04x}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn records_are_joined_for_each_process_wherever_the_writes_end() {
        let text = "{\"a\": [1.5, true, \"é\\n\"]}\n{\n\"b\": null}".as_bytes();
        for cut in 0..text.len() {
            let mut buffers = RecordBuffers::default();
            let mut records = buffers.complete(1, &text[..cut]).expect("a part of a record is no error");
            assert_eq!(buffers.complete(2, b"{}\n"), Ok(vec![json!({})]), "cut at {cut}");
            records.extend(buffers.complete(1, &text[cut..]).expect("the rest completes it"));
            assert_eq!(records, [json!({"a": [1.5, true, "é\n"]}), json!({"b": null})], "cut at {cut}");
        }
    }

    #[test]
    fn odd_values_of_an_sdk_become_text_wherever_the_writes_end() {
        let text = b"{\"a\": [\"caf\\udce9\", \"\\ud83d\\ude00 \\ud83d\", \"\xe9 \\\\udce9 NaN\", NaN, -Infinity, -1]}";
        let expected =
            json!({"a": ["caf\\udce9", "😀 \\ud83d", "\\xe9 \\udce9 NaN", "NaN", "-Infinity", -1]});
        for cut in 0..text.len() {
            let mut buffers = RecordBuffers::default();
            assert_eq!(buffers.complete(1, &text[..cut]), Ok(Vec::new()), "cut at {cut}");
            assert_eq!(buffers.complete(1, &text[cut..]), Ok(vec![expected.clone()]), "cut at {cut}");
        }
    }
}
