//! The records that override a member's header (POSIX, "pax Extended Header").

use std::str::FromStr;

use crate::error::Flaw;

#[derive(Default)]
pub(super) struct Extensions {
    pub(super) path: Option<Vec<u8>>,
    pub(super) target: Option<Vec<u8>>,
    pub(super) size: Option<u64>,
    pub(super) user: Option<u64>,
    pub(super) group: Option<u64>,
    pub(super) modified: Option<i64>,
    pub(super) sparse_path: Option<Vec<u8>>,
    pub(super) sparse_size: Option<u64>,
    pub(super) sparse_version: u64,
    /// Offsets and lengths, in turns.
    pub(super) sparse_map: Vec<u64>,
}

impl Extensions {
    pub(super) fn add_records(&mut self, mut bytes: &[u8]) -> Result<(), Flaw> {
        while !bytes.is_empty() {
            let (key, value) =
                take_record(&mut bytes).ok_or_else(|| Flaw::damaged("a PAX record is malformed"))?;
            match key {
                _ if value.is_empty() => {}
                b"path" => self.path = Some(value.to_vec()),
                b"linkpath" => self.target = Some(value.to_vec()),
                b"size" => self.size = Some(decimal(value)?),
                b"uid" => self.user = Some(decimal(value)?),
                b"gid" => self.group = Some(decimal(value)?),
                b"mtime" => self.modified = Some(seconds(value)?),
                b"GNU.sparse.name" => self.sparse_path = Some(value.to_vec()),
                b"GNU.sparse.size" | b"GNU.sparse.realsize" => self.sparse_size = Some(decimal(value)?),
                b"GNU.sparse.major" => self.sparse_version = decimal(value)?,
                b"GNU.sparse.map" | b"GNU.sparse.offset" | b"GNU.sparse.numbytes" => {
                    for number in value.split(|byte| *byte == b',') {
                        self.sparse_map.push(decimal(number)?);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Takes `LENGTH KEY=VALUE\n`. Only the length ends a record, because a value may hold newlines.
fn take_record<'a>(bytes: &mut &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let (digits, _) = split_once(bytes, b' ')?;
    let len: usize = decimal(digits).ok()?;
    let record = bytes.split_off(..len)?;
    let (_, pair) = split_once(record.strip_suffix(b"\n")?, b' ')?;
    split_once(pair, b'=')
}

fn split_once(bytes: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let at = bytes.iter().position(|byte| *byte == separator)?;
    Some((&bytes[..at], &bytes[at + 1..]))
}

fn seconds(time: &[u8]) -> Result<i64, Flaw> {
    decimal(split_once(time, b'.').map_or(time, |(whole, _)| whole))
}

pub(super) fn decimal<T: FromStr>(digits: &[u8]) -> Result<T, Flaw> {
    String::from_utf8_lossy(digits).parse().map_err(|_| Flaw::damaged("a PAX number is malformed"))
}
