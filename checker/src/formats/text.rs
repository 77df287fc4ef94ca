//! Decodes a file into text.
//!
//! Files may be compressed by gzip. Text is UTF-8, or UTF-16 as PowerShell's `>` writes it. A byte-order mark is
//! stripped. Any other file is refused with the cause, because a misread history gets a wrong verdict.
//!
//! A Jepsen log is the exception. Its reader skips lines without an event, so their encoding does not matter.

use std::fs;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;

use super::{FormatError, jepsen_log, line_error};

/// The magic bytes of unsupported compressed and binary formats.
const OTHERS: [(&[u8], &str); 6] = [
    (&[0x28, 0xb5, 0x2f, 0xfd], "compressed by zstd: unpack it"),
    (&[0xfd, b'7', b'z', b'X', b'Z'], "compressed by xz: unpack it"),
    (b"BZh", "compressed by bzip2: unpack it"),
    (b"PK\x03\x04", "a zip archive: unpack it"),
    (b"SQLite format 3", "a database"),
    (b"JEPSEN", "Jepsen's own store: take history.edn, which is beside it"),
];

/// The magic bytes of gzip.
const GZIP: &[u8] = &[0x1f, 0x8b];

/// Reads a text file other than a history.
///
/// # Errors
/// If the file cannot be read or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    let whole = |source| FormatError::Io { path: path.to_owned(), source };
    decode(fs::read(path)?, whole).map_err(|error| match error {
        FormatError::Io { source, .. } => source,
        error => io::Error::new(ErrorKind::InvalidData, error.to_string()),
    })
}

/// Turns the bytes of a file into text.
///
/// # Errors
/// [`FormatError::Line`] names the first line that is not text. `whole` builds errors about the entire file.
pub fn decode(mut bytes: Vec<u8>, whole: impl Fn(io::Error) -> FormatError) -> Result<String, FormatError> {
    let invalid = |why: &str| whole(io::Error::new(ErrorKind::InvalidData, why));
    if bytes.starts_with(GZIP) {
        let mut unpacked = Vec::new();
        let read = MultiGzDecoder::new(&bytes[..]).read_to_end(&mut unpacked);
        read.map_err(|error| invalid(&format!("the file is compressed by gzip and damaged: {error}")))?;
        bytes = unpacked;
        // Reject nested gzip instead of decompressing in a loop: a crafted file can decompress to itself forever.
        if bytes.starts_with(GZIP) {
            return Err(invalid("the file is compressed by gzip twice: unpack it"));
        }
    }
    if let Some((_, what)) = OTHERS.iter().find(|(begin, _)| bytes.starts_with(begin)) {
        return Err(invalid(&format!("the file is {what}")));
    }
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => from_utf16(&bytes[2..], u16::from_le_bytes),
        [0xfe, 0xff, ..] => from_utf16(&bytes[2..], u16::from_be_bytes),
        // UTF-16 without a byte order mark. Every supported format starts with an ASCII character, so the position of
        // the zero byte gives the byte order.
        [1..=0x7f, 0, ..] => from_utf16(&bytes, u16::from_le_bytes),
        [0, 1..=0x7f, ..] => from_utf16(&bytes, u16::from_be_bytes),
        _ => from_utf8(bytes),
    }?;
    // Some editors end lines with a bare CR, which would make the file one line.
    if text.contains('\r') && !text.contains('\n') {
        return Ok(text.replace('\r', "\n"));
    }
    Ok(text)
}

/// Replaces the bytes that are not UTF-8, if a log has them only in lines that are skipped. Java writes messages in the
/// machine's code page before version 18 (JEP 400).
fn from_other_encoding(bytes: &[u8]) -> Result<String, FormatError> {
    let text = String::from_utf8_lossy(bytes);
    let is_log = jepsen_log::has_logged_event(&text);
    for ((number, line), readable) in (1..).zip(bytes.split(|byte| *byte == b'\n')).zip(text.split('\n')) {
        if let Err(error) = str::from_utf8(line)
            && (!is_log || jepsen_log::may_hold_client_event(readable))
        {
            let byte = line[error.valid_up_to()];
            return Err(line_error(
                number,
                format!("text in UTF-8, found the byte {byte:#04x}: save the file as UTF-8"),
            ));
        }
    }
    Ok(text.into_owned())
}

fn from_utf8(bytes: Vec<u8>) -> Result<String, FormatError> {
    let mut text = String::from_utf8(bytes).or_else(|error| from_other_encoding(error.as_bytes()))?;
    if text.starts_with('\u{feff}') {
        text.remove(0);
    }
    Ok(text)
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, FormatError> {
    let mut text = String::with_capacity(bytes.len() / 2);
    let (units, rest) = bytes.as_chunks();
    for c in char::decode_utf16(units.iter().map(|bytes| unit(*bytes))) {
        let line = || 1 + text.matches('\n').count();
        let c = c.map_err(|error| {
            let found = format!("found {:#06x}", error.unpaired_surrogate());
            line_error(line(), format!("text in UTF-16, {found}: save the file as UTF-8"))
        })?;
        text.push(c);
    }
    if rest.is_empty() {
        Ok(text)
    } else {
        Err(line_error(text.lines().count(), "text in UTF-16, found half a character"))
    }
}
