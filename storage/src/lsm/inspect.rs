//! Text dumps of an LSM's files.

use super::{manifest, table, wal};
use crate::format::{LogFormat, StoreFormat};
use crate::inspect::{Dump, describe_batch, display_key};

/// The files of an LSM.
pub(crate) const FORMAT: StoreFormat = StoreFormat {
    name: "LSM",
    lock_file: "0000000000.manifest",
    is_marker: |name| name == "CURRENT",
    logs: &[
        LogFormat { name: "write-ahead log of an LSM", identity: wal::identity, describe: describe_batch },
        LogFormat {
            name: "manifest of an LSM",
            identity: manifest::identity,
            describe: |_, payload| describe_edit(payload),
        },
    ],
    dump_other: |name, bytes| {
        if bytes.starts_with(manifest::CURRENT_MAGIC) {
            return Some(dump_current(bytes));
        }
        table::dump(first_number_in(name)?, bytes)
    },
};

/// Describes the edit in a record of a manifest.
fn describe_edit(payload: &[u8]) -> Option<String> {
    let edit = manifest::ManifestEdit::decode(payload)?;
    let added = edit.added.iter().map(|(level, meta)| {
        let (from, to) = (display_key(&meta.smallest), display_key(&meta.end));
        format!("+{} on level {level} ({} bytes, {from} to before {to})", meta.number, meta.bytes)
    });
    let removed = edit.removed.iter().map(|number| format!("-{number}"));
    let tables: Vec<_> = removed.chain(added).collect();
    let (floor, flushed, next) = (edit.log_floor, edit.flushed, edit.next_file);
    Some(format!(
        "logs from {floor}, flushed up to {flushed}, next file {next}; tables: {}",
        tables.join(", ")
    ))
}

/// Dumps the file `CURRENT`.
fn dump_current(bytes: &[u8]) -> Dump {
    let kind = "name of the manifest of an LSM";
    match manifest::parse_current(bytes) {
        Some(number) => Dump { kind, lines: vec![format!("manifest {number}")], flaw: None },
        None => Dump { kind, lines: Vec::new(), flaw: Some((0, "checksum does not match")) },
    }
}

fn first_number_in(name: &str) -> Option<u64> {
    let digits = name.split(|c: char| !c.is_ascii_digit()).find(|digits| !digits.is_empty())?;
    digits.parse().ok()
}
