//! The file `SEAL`: the state of a folder that was closed cleanly.
//!
//! Recovery takes a damaged end of a log for a torn write, and cuts it off. After a clean close no write is torn, so the
//! seal lets a folder be refused before recovery changes it.
//!
//! **Invariant:** a seal is written after all its files are durable, and removed durably before any of them changes.
//! The caller holds the folder's lock for both.
//!
//! The seal is JSON:
//!
//! ```text
//! { "format": 1, "files": { "journal/0000000001.journal": { "bytes": 4096, "crc32c": 1234 } } }
//! ```
//!
//! The seal lists every file except `PEERS` and lock files. It gives no `crc32c` for LSM tables, merged segments or a
//! B-tree's `data` file, because every read of these files already verifies a checksum.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use contract::{Fs, FsError};
use node::inventory::{LIST, POINTER, ROSTER, replace_file};
use serde::{Deserialize, Serialize};
use storage::StdFs;

use crate::disk::poll_to_end;
use crate::error::ServerError;
use crate::{folder, identity};

pub(crate) const NAME: &str = "SEAL";
const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Seal {
    format: u32,
    /// By their paths in the folder.
    files: BTreeMap<String, SealedFile>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SealedFile {
    bytes: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    crc32c: Option<u32>,
}

/// Whether a file of a subfolder, or of the folder itself if `dir` is empty, holds data.
fn holds_data(dir: &str, name: &str) -> bool {
    match dir {
        // Users may keep files of their own here, and some remedies delete `PEERS`.
        "" => [identity::NAME, LIST, ROSTER].contains(&name) || name.ends_with(POINTER),
        // The number 0 is that of a store's lock file.
        _ => !name.starts_with("0000000000."),
    }
}

/// Whether each read of a file checks a checksum. Such files hold most of the data, so an open must not read them.
fn checks_itself(path: &str) -> bool {
    path.ends_with(".table") || path.ends_with(".merged") || path.ends_with("/data")
}

fn checksum(file: File) -> io::Result<u32> {
    let mut reader = BufReader::with_capacity(256 << 10, file);
    let mut sum = 0;
    loop {
        let bytes = reader.fill_buf()?;
        if bytes.is_empty() {
            return Ok(sum);
        }
        sum = crc32c::crc32c_append(sum, bytes);
        let read = bytes.len();
        reader.consume(read);
    }
}

fn flush_and_describe(root: &Path, path: &str) -> io::Result<SealedFile> {
    // Windows flushes only a file that is open for writing.
    let file = File::options().read(true).write(true).open(root.join(path))?;
    file.sync_all()?;
    let bytes = file.metadata()?.len();
    Ok(SealedFile { bytes, crc32c: (!checks_itself(path)).then(|| checksum(file)).transpose()? })
}

/// Seals the files of a folder, and those of its subfolders for which `is_ours` holds. Nothing may write to them any more.
pub(crate) fn write(root: &Path, is_ours: fn(&str) -> bool) -> Result<(), ServerError> {
    let fs = StdFs::new(root);
    let mut files = BTreeMap::new();
    let subfolders = folder::names(root, "")?.into_iter().filter(|name| is_ours(name));
    for dir in subfolders.chain([String::new()]) {
        for name in folder::names(root, &dir)?.into_iter().filter(|name| holds_data(&dir, name)) {
            let path = if dir.is_empty() { name } else { format!("{dir}/{name}") };
            let file = flush_and_describe(root, &path)
                .map_err(|error| folder::io_failure(root, &path, "seal", &error))?;
            files.insert(path, file);
        }
        poll_to_end(fs.sync_dir(&dir)).map_err(ServerError::storage(root))?;
    }
    let text =
        serde_json::to_string_pretty(&Seal { format: FORMAT, files }).expect("a seal is valid JSON") + "\n";
    poll_to_end(replace_file(&fs, NAME, text.into_bytes())).map(drop).map_err(ServerError::storage(root))
}

/// Checks that the folder is as it was sealed, and changes nothing. A folder without a seal passes.
pub(crate) fn check(root: &Path) -> Result<(), ServerError> {
    let broken = |path: &str, change| ServerError::BrokenSeal {
        folder: root.to_owned(),
        path: path.to_owned(),
        change,
    };
    let Some(bytes) = folder::read(root, NAME)? else { return Ok(()) };
    let seal = serde_json::from_slice::<Seal>(&bytes).ok().filter(|seal| seal.format == FORMAT);
    for (path, sealed) in seal.ok_or_else(|| broken(NAME, "was damaged"))?.files {
        match change(&root.join(&path), &sealed) {
            Ok(None) => {}
            Ok(Some(change)) => return Err(broken(&path, change)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(broken(&path, "went missing"));
            }
            Err(error) => return Err(folder::io_failure(root, &path, "read", &error)),
        }
    }
    Ok(())
}

fn change(path: &Path, sealed: &SealedFile) -> io::Result<Option<&'static str>> {
    let bytes = fs::metadata(path)?.len();
    if bytes < sealed.bytes {
        return Ok(Some("was cut short"));
    }
    let crc32c = sealed.crc32c.map(|_| checksum(File::open(path)?)).transpose()?;
    Ok(((bytes, crc32c) != (sealed.bytes, sealed.crc32c)).then_some("was damaged or changed"))
}

/// Removes the seal, if there is one.
pub(crate) fn remove(root: &Path) -> Result<(), ServerError> {
    let fs = StdFs::new(root);
    match poll_to_end(fs.remove(NAME)) {
        Err(FsError::NotFound { .. }) => Ok(()),
        removed => removed.and_then(|()| poll_to_end(fs.sync_dir(""))).map_err(ServerError::storage(root)),
    }
}
