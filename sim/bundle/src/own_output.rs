//! Recognises the files that Seedbed has written, so that they change no listing that a guest reads.
//!
//! A later process must hide the same files, whatever its flags are. So a file counts by its first bytes, and a folder
//! by its entries. Only a file that is still being written needs a [claim](claim_output).

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::{Bundle, Host};

/// The names of our temporary files begin so.
pub const TEMPORARY_PREFIX: &str = ".seedbed-";
/// The default of `--out`. It is empty before the first failure.
const USUAL_FOLDER: &str = "runs";
/// Only files with one of these are opened.
const EXTENSIONS: [&str; 10] = ["", "csv", "htm", "html", "json", "log", "out", "trace", "txt", "xml"];
const HEAD_BYTES: u64 = 1024;
/// A search gives up below this many folders.
const DEPTH_MAX: u32 = 6;

/// The start of each kind of file, and a text that follows within its head.
const HEADS: [(&str, &str); 7] = [
    // A replay, or the plan of shards.
    ("{\n  \"format\": ", "\n  \"seedbed\": \""),
    ("<!doctype html>", "<title>Seedbed</title>"),
    ("<?xml ", "<testsuites name=\"seedbed\""),
    // `--trace`, `--perfetto`, `--shiviz` and `--measures`.
    ("0.000000000s ", ""),
    ("{\"traceEvents\":[\n", ""),
    ("(?<event>.*)\\n(?<host>", ""),
    ("from_s,invoked,answered,", ""),
];

fn claims() -> MutexGuard<'static, BTreeSet<PathBuf>> {
    static CLAIMS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    CLAIMS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Announces that this process will write a file, or fill a folder. Call it before that is created.
pub fn claim_output(path: &Path) {
    let host = Host::default();
    let resolved = host.resolve_partly(&host.absolute(path));
    claims().insert(resolved);
}

/// The claims of this process so far. A worker process must make the same.
pub fn claimed_outputs() -> Vec<PathBuf> {
    claims().iter().cloned().collect()
}

/// Whether the entry at a resolved path is ours. So is one that has just vanished, as temporary files do.
pub(crate) fn is_own(path: &Path) -> bool {
    examine(path, 0).unwrap_or_else(is_gone)
}

fn is_gone(error: io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound
}

fn examine(path: &Path, depth: u32) -> io::Result<bool> {
    match fs::symlink_metadata(path)? {
        metadata if metadata.is_dir() => Ok(depth < DEPTH_MAX && is_own_folder(path, depth)?),
        metadata => Ok(metadata.is_file() && is_own_file(path)?),
    }
}

fn is_own_folder(folder: &Path, depth: u32) -> io::Result<bool> {
    // All in the folder of a sharded sweep belongs to it.
    let plan = folder.join("plan.json");
    if plan.is_file()
        && head(&plan).is_ok_and(|head| has_own_head(&head) && head.contains("\n  \"program\": "))
    {
        return Ok(true);
    }
    // The folders of `sweep --resume` and of a shared hunt are named by hashes, or hold files that are.
    let is_cache = |name: &str, length| folder.ends_with(name) && has_only_hashes(folder, length);
    if depth > 0 && (is_cache("known", 32) || is_cache("hunts", 16)) {
        return Ok(true);
    }
    let mut is_empty = true;
    for entry in fs::read_dir(folder)? {
        if !examine(&entry?.path(), depth + 1).unwrap_or_else(is_gone) {
            return Ok(false);
        }
        is_empty = false;
    }
    Ok(!is_empty || folder.ends_with(USUAL_FOLDER) || claims().iter().any(|claim| claim.starts_with(folder)))
}

fn has_only_hashes(folder: &Path, length: usize) -> bool {
    let is_hash = |path: PathBuf| {
        let stem = path.file_stem().unwrap_or_default().as_encoded_bytes();
        stem.len() == length && stem.iter().all(u8::is_ascii_hexdigit)
    };
    fs::read_dir(folder).is_ok_and(|entries| entries.flatten().all(|entry| is_hash(entry.path())))
}

fn is_own_file(path: &Path) -> io::Result<bool> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if name.starts_with(TEMPORARY_PREFIX) || claims().contains(path) {
        return Ok(true);
    }
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    if extension == "bundle" {
        return Ok(Bundle::is_one(path));
    }
    Ok(EXTENSIONS.contains(&extension.as_str()) && has_own_head(&head(path)?))
}

fn head(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn has_own_head(head: &str) -> bool {
    HEADS.iter().any(|(start, later)| head.starts_with(start) && head.contains(later))
}
