//! Guesses the kind of a message from its first bytes, in any protocol.
//!
//! Only a hunt's choice of moments depends on the guess. A replay never does.

/// Protocols name a message's kind near its start.
const HEAD_BYTES: usize = 64;
/// A length in front of a message may leave out a header of up to this size.
const HEADER_BYTES_MAX: usize = 16;
/// A shorter run of letters in binary data is probably an accident.
const WORD_LETTERS_MIN: usize = 4;

/// A short name that messages of one kind share, such as `POST pay` or `SET`.
pub(crate) fn message_kind(bytes: &[u8]) -> String {
    let head = &bytes[..bytes.len().min(HEAD_BYTES)];
    let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    if head.iter().take(8).all(is_text) { of_text(head) } else { of_binary(head, bytes.len()) }
}

fn of_text(head: &[u8]) -> String {
    const TYPE_KEY: &[u8] = b"\"type\"";
    let after_key = head.windows(TYPE_KEY.len()).position(|it| it == TYPE_KEY).map(|at| at + TYPE_KEY.len());
    let (text, count) = match (head, after_key) {
        // The second word of a Redis command is its key, and a bulk string is a value.
        ([b'*', b'0'..=b'9', ..], _) => (head, 1),
        ([b'$', ..], _) => return "value".to_owned(),
        (_, Some(at)) => (&head[at..], 1),
        _ => (head, 2),
    };
    let first_line = text.split(|byte| *byte == b'\n').next().unwrap_or(text);
    Vec::from_iter(words(if count > 1 { first_line } else { text }).take(count)).join(" ")
}

fn of_binary(head: &[u8], len: usize) -> String {
    let body = &head[length_bytes(head, len)..];
    let tag = body.iter().take(8).find(|byte| **byte != 0).unwrap_or(&0);
    // PostgreSQL and MySQL put a statement after the tag.
    match words(body).find(|word| word.len() >= WORD_LETTERS_MIN) {
        Some(word) => format!("{tag:#04x} {word}"),
        // The tag may be the same in all messages, as with TLS. Heartbeats and receipts are short.
        None if len <= HEAD_BYTES => format!("{tag:#04x}, short"),
        None => format!("{tag:#04x}, long"),
    }
}

/// The size of the length with which a message begins, or 0.
fn length_bytes(head: &[u8], len: usize) -> usize {
    let states_length = |width: &usize| {
        let Some(field) = head.get(..*width) else { return false };
        let append = |value: u64, byte: &u8| value << 8 | u64::from(*byte);
        let values = [field.iter().fold(0, append), field.iter().rev().fold(0, append)];
        values.iter().any(|value| {
            (len.saturating_sub(HEADER_BYTES_MAX).max(*width) as u64..=len as u64).contains(value)
        })
    };
    [8, 4, 2].into_iter().find(states_length).unwrap_or(0)
}

/// The words without digits. The others are ids and values.
fn words(text: &[u8]) -> impl Iterator<Item = &str> {
    let runs = text.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    runs.filter(|run| !run.is_empty() && !run.iter().any(u8::is_ascii_digit))
        .filter_map(|run| str::from_utf8(run).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_names_the_verb_and_leaves_out_keys_values_and_lengths() {
        let cases: [(&[u8], &str); 8] = [
            (b"*3\r\n$3\r\nSET\r\n$5\r\nalice\r\n$1\r\nx\r\n", "SET"),
            (b"$5\r\nalice\r\n", "value"),
            (b"POST /pay/17 HTTP/1.1\r\nHost: api\r\n", "POST pay"),
            (b"VOTE 12 n3\nPING", "VOTE"),
            (br#"{"term": 3, "type": "append_ok", "key": "a"}"#, "append_ok"),
            (b"Q\0\0\0\x0bCOMMIT\0", "0x51 COMMIT"),
            (b"\0\0\0\x05\x07\x01\x02\x03\x04", "0x07, short"),
            (b"\x06\0\0\0\x07\x01\x02\x03\x04\x05", "0x07, short"),
        ];
        for (bytes, kind) in cases {
            assert_eq!(message_kind(bytes), kind);
        }
    }
}
