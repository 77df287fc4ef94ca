//! Requests and replies of the Redis serialization protocol, versions 2 and 3 (redis.io, "Redis serialization protocol
//! specification").
//!
//! The libraries for it parse any reply, at any depth and length. A server needs only flat requests, and must refuse a
//! length before it buffers that much.

use std::io::Write;

use contract::Bytes;

use crate::memory::OWN_BYTES;

/// The longest request.
pub(crate) const REQUEST_BYTES_MAX: usize = 4 << 20;
/// The most words in a request.
const WORDS_MAX: usize = 16_384;
/// The longest line that holds a length, with its end.
const LENGTH_BYTES_MAX: usize = 24;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParseOutcome<'a> {
    /// The words of a command, and the bytes that it took.
    Command(Vec<&'a [u8]>, usize),
    /// The request is incomplete. It is longer than the input so far, and no longer than this.
    Partial { at_most: usize },
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ParseError {
    #[error("invalid multibulk length; at most {WORDS_MAX} arguments are allowed")]
    Count,
    #[error("invalid bulk length")]
    Length,
    #[error("expected '$', got '{}'", .0.escape_ascii())]
    NoBulk(u8),
    #[error("a bulk string does not end with CRLF")]
    Unterminated,
    #[error("a request may have {REQUEST_BYTES_MAX} bytes at most")]
    TooLong,
    #[error("too big inline request")]
    Inline,
    #[error("unbalanced quotes or escapes in an inline request")]
    Quotes,
}

/// Parses the first request.
pub(crate) fn parse(input: &[u8]) -> Result<ParseOutcome<'_>, ParseError> {
    match if input.first() == Some(&b'*') { array(input)? } else { inline(input)? } {
        ParseOutcome::Partial { at_most } if input.len() >= at_most => Err(ParseError::TooLong),
        parsed => Ok(parsed),
    }
}

fn array(input: &[u8]) -> Result<ParseOutcome<'_>, ParseError> {
    let unknown = Ok(ParseOutcome::Partial { at_most: REQUEST_BYTES_MAX });
    let Some((count, mut at)) = length(input, 0).map_err(|_| ParseError::Count)? else { return unknown };
    if count > WORDS_MAX {
        return Err(ParseError::Count);
    }
    let mut words = Vec::with_capacity(count.min(8));
    while words.len() < count {
        if let Some(other) = input.get(at).filter(|first| **first != b'$') {
            return Err(ParseError::NoBulk(*other));
        }
        let Some((bytes, start)) = length(input, at)? else { return unknown };
        at = start.saturating_add(bytes).saturating_add(2);
        if at > REQUEST_BYTES_MAX {
            return Err(ParseError::TooLong);
        }
        match input.get(start..at) {
            Some(word) => words.push(word.strip_suffix(b"\r\n").ok_or(ParseError::Unterminated)?),
            None if words.len() + 1 == count => return Ok(ParseOutcome::Partial { at_most: at }),
            None => return unknown,
        }
    }
    Ok(ParseOutcome::Command(words, at))
}

/// The number after the type byte at `at`, and where its line ends.
fn length(input: &[u8], at: usize) -> Result<Option<(usize, usize)>, ParseError> {
    let line = &input[at..input.len().min(at + LENGTH_BYTES_MAX)];
    let Some(end) = line.iter().position(|byte| *byte == b'\n') else {
        return if line.len() < LENGTH_BYTES_MAX { Ok(None) } else { Err(ParseError::Length) };
    };
    let length = line[1..end].strip_suffix(b"\r").and_then(number).and_then(|it| it.try_into().ok());
    Ok(Some((length.ok_or(ParseError::Length)?, at + end + 1)))
}

/// Decimal digits and nothing else.
pub(crate) fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok().filter(|_| digits.iter().all(u8::is_ascii_digit))?.parse().ok()
}

/// A line of words, as typed into `telnet`. Quotes may enclose a word. Escapes are refused, not misread.
fn inline(input: &[u8]) -> Result<ParseOutcome<'_>, ParseError> {
    let Some(end) = input.iter().take(OWN_BYTES).position(|byte| *byte == b'\n') else {
        let is_short = input.len() < OWN_BYTES;
        return if is_short {
            Ok(ParseOutcome::Partial { at_most: OWN_BYTES })
        } else {
            Err(ParseError::Inline)
        };
    };
    let (mut rest, mut words) = (input[..end].trim_ascii(), Vec::new());
    while let Some(first) = rest.first() {
        let (word, tail) = if matches!(first, b'"' | b'\'') {
            let length = rest[1..].iter().position(|byte| byte == first).ok_or(ParseError::Quotes)?;
            let (word, tail) = (&rest[1..=length], &rest[length + 2..]);
            if word.contains(&b'\\') || tail.first().is_some_and(|next| !next.is_ascii_whitespace()) {
                return Err(ParseError::Quotes);
            }
            (word, tail)
        } else {
            rest.split_at(rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len()))
        };
        words.push(word);
        rest = tail.trim_ascii_start();
    }
    Ok(ParseOutcome::Command(words, end + 1))
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RespVersion {
    #[default]
    Two,
    Three,
}

#[derive(Debug)]
pub(crate) enum Reply {
    Status(&'static str),
    Error(String),
    Integer(u64),
    Bulk(Bytes),
    /// Text for people, which `redis-cli` prints unquoted.
    Text(String),
    Null,
    Array(Vec<Self>),
    Map(Vec<(&'static str, Self)>),
}

impl Reply {
    pub(crate) const OK: Self = Self::Status("OK");

    /// The text begins with a code in capitals. A line end in it would begin another reply, so it is replaced.
    pub(crate) fn error(text: impl AsRef<str>) -> Self {
        Self::Error(text.as_ref().replace(char::is_control, " "))
    }

    pub(crate) fn write(&self, version: RespVersion, out: &mut Vec<u8>) {
        fn line(out: &mut Vec<u8>, kind: char, content: impl std::fmt::Display) {
            write!(out, "{kind}{content}\r\n").expect("writing to a Vec cannot fail");
        }
        fn string(out: &mut Vec<u8>, kind: char, bytes: &[u8]) {
            line(out, kind, bytes.len());
            out.reserve(bytes.len() + 2);
            out.extend_from_slice(bytes);
            out.extend_from_slice(b"\r\n");
        }
        match (self, version) {
            (Self::Status(text), _) => line(out, '+', text),
            (Self::Error(text), _) => line(out, '-', text),
            (Self::Integer(number), _) => line(out, ':', number),
            (Self::Bulk(bytes), _) => string(out, '$', bytes),
            (Self::Text(text), RespVersion::Two) => string(out, '$', text.as_bytes()),
            (Self::Text(text), RespVersion::Three) => string(out, '=', format!("txt:{text}").as_bytes()),
            (Self::Null, RespVersion::Two) => line(out, '$', -1),
            (Self::Null, RespVersion::Three) => line(out, '_', ""),
            (Self::Array(items), _) => {
                line(out, '*', items.len());
                items.iter().for_each(|item| item.write(version, out));
            }
            (Self::Map(pairs), _) => {
                match version {
                    RespVersion::Two => line(out, '*', 2 * pairs.len()),
                    RespVersion::Three => line(out, '%', pairs.len()),
                }
                for (key, value) in pairs {
                    string(out, '$', key.as_bytes());
                    value.write(version, out);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::redis::glob;

    #[test]
    fn incomplete_request_reports_an_upper_bound_on_its_length() {
        let array = &b"*3\r\n$3\r\nSET\r\n$0\r\n\r\n$4\r\na\r\nb\r\n"[..];
        for (request, last) in [(array, &b"a\r\nb"[..]), (b" SET \"\"  'a b'\r\n", b"a b")] {
            for cut in 0..request.len() {
                let parsed = parse(&request[..cut]);
                assert!(
                    matches!(parsed, Ok(ParseOutcome::Partial { at_most }) if at_most >= request.len()),
                    "the first {cut} bytes should parse as `Partial`, with `at_most` no less than the request's length"
                );
            }
            let words = vec![&b"SET"[..], b"", last];
            assert_eq!(parse(&[request, b"*1"].concat()), Ok(ParseOutcome::Command(words, request.len())));
        }
    }

    #[test]
    fn malformed_and_oversized_requests_are_refused_early() {
        for (input, error) in [
            (&b"*16385\r\n"[..], ParseError::Count),
            (b"*-1\r\n", ParseError::Count),
            (b"*1\r\n$4194305\r\n", ParseError::TooLong),
            (b"*1\r\n$18446744073709551615\r\n", ParseError::TooLong),
            (b"*1\r\n$18446744073709551616\r\n", ParseError::Length),
            (b"*1\r\n$000000000000000000000000", ParseError::Length),
            (b"*1\r\n*1\r\n", ParseError::NoBulk(b'*')),
            (b"*1\r\n$1\r\nabc", ParseError::Unterminated),
            (b"GET \"a\n", ParseError::Quotes),
            (b"GET \"a\\n\"\n", ParseError::Quotes),
            (&[b'a'; OWN_BYTES], ParseError::Inline),
        ] {
            assert_eq!(parse(input), Err(error), "wrong result for the input {}", input.escape_ascii());
        }
    }

    #[test]
    fn request_and_pattern_parsers_survive_random_input() {
        let pieces =
            Vec::from_iter("*|$|1|2|\r\n|\n|\"| |ab|*2\r\n$1\r\n|'|\\|-|[|]|^|9999999999".split('|'));
        for mut random in crate::fuzz::generators(100_000) {
            let input: Vec<u8> =
                (0..random.u8(..16)).flat_map(|_| pieces[random.usize(..pieces.len())].bytes()).collect();
            let (pattern, key) = input.split_at(input.len() / 2);
            assert!(!glob::matches(pattern, key) || key.starts_with(&glob::prefix(pattern)));
            if let Ok(ParseOutcome::Command(_, used)) = parse(&input) {
                assert!((1..=input.len()).contains(&used));
            }
        }
    }
}
