//! Human-readable dumps of a store's files.
//!
//! A dump changes nothing and needs no other file. A file is identified by its magic, which is at the start (in a
//! table, at the end). Where checksums depend on it, the number in the file's name is used too.

use std::fmt::Write;

use crate::any::Kind;
use crate::batch::{self, Mutation};
use crate::format::LogFormat;
use crate::log::{HEADER_BYTES, LogReader};
use crate::std_fs::lock_file;

/// What a file holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dump {
    /// What kind of file it is.
    pub kind: &'static str,
    /// Its content, line by line, up to the first flaw.
    pub lines: Vec<String>,
    /// What is wrong with it, and at which byte.
    pub flaw: Option<(u64, &'static str)>,
}

/// A file that no store wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a store file: it has no known magic number")]
pub struct NotOurs;

/// Describes a file, given its name and content.
///
/// # Errors
/// If no store writes such a file.
pub fn dump(name: &str, bytes: &[u8]) -> Result<Dump, NotOurs> {
    if lock_file::names().any(|lock| lock == name) {
        return Ok(lock_file::dump(bytes));
    }
    let formats = || Kind::ALL.iter().map(|kind| kind.format());
    let mut logs = formats().flat_map(|format| format.logs);
    // Try the log formats first: the last bytes of a log could be mistaken for an SSTable footer.
    match logs.find(|log| bytes.starts_with(&(log.identity)(0).magic)) {
        Some(log) => Ok(dump_log(log, bytes)),
        None => formats().find_map(|format| (format.dump_other)(name, bytes)).ok_or(NotOurs),
    }
}

fn dump_log(format: &LogFormat, bytes: &[u8]) -> Dump {
    let kind = format.name;
    let Some(number) = bytes.get(16..24).and_then(|number| number.first_chunk()) else {
        return Dump { kind, lines: Vec::new(), flaw: Some((0, "header is cut short")) };
    };
    let identity = (format.identity)(u64::from_le_bytes(*number));
    let previous_end = match LogReader::header(identity, bytes) {
        Ok(previous_end) => previous_end,
        Err(flaw) => return Dump { kind, lines: Vec::new(), flaw: Some((flaw.offset, flaw.what)) },
    };
    let mut lines =
        vec![format!("0: header, number {}, the log before it ends at {previous_end}", identity.number)];
    let mut reader = LogReader::new(identity, bytes);
    loop {
        let at = reader.position();
        assert!(at as usize >= HEADER_BYTES, "a record must start after the log's header");
        let Some(record) = reader.next() else { break };
        let length = reader.position() - at;
        let text = (format.describe)(record.tag, record.payload);
        let text = text.unwrap_or_else(|| "a payload that does not decode".to_owned());
        lines.push(format!("{at}: {length} bytes, durable before {}: {text}", record.durable));
    }
    let flaw = match reader.end() {
        Ok(None) => {
            lines.push(format!("{}: end", reader.position()));
            None
        }
        Ok(Some(torn)) => Some((torn.offset, torn.what)),
        Err(corrupt) => Some((corrupt.offset, corrupt.what)),
    };
    Dump { kind, lines, flaw }
}

/// Describes a record that holds a batch.
pub(crate) fn describe_batch(changes: u32, payload: &[u8]) -> Option<String> {
    let (seq, mutations) = batch::decode(changes, payload, |_| ())?;
    let mut text = format!("batch {seq}:");
    for mutation in mutations {
        let _ = match mutation {
            Mutation::Key((key, Some(value))) => {
                write!(text, " {} = {} bytes;", display_key(&key), value.len())
            }
            Mutation::Key((key, None)) => write!(text, " delete {};", display_key(&key)),
            Mutation::Range((from, to)) => {
                write!(text, " delete {} to {};", display_key(&from), display_key(&to))
            }
        };
    }
    Some(text.trim_end_matches([';', ':']).to_owned())
}

/// Formats a family-prefixed key for display.
pub(crate) fn display_key(key: &[u8]) -> String {
    match key.split_first() {
        None => "\"\"".to_owned(),
        Some((family, key)) => format!("{family}/\"{}\"", key.escape_ascii()),
    }
}
