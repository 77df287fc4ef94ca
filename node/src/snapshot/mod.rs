//! Snapshots: the service's state as a byte string, read from one engine and loaded into another.
//!
//! The encoding is independent of the engine: for each family, a postcard sequence of its pairs in key order. A
//! received snapshot becomes a *new* store in its own directory, `state-G`. The file `STATE` names the generation in
//! use. It is replaced by a rename, so a crash leaves the old state or the new one. Every group but the first prefixes
//! these names with its id: `g2-state-G`.
//!
//! `STATE` contains G (8 bytes, little-endian), followed by its CRC32C (4 bytes). If `STATE` is missing, G is 0.
//!
//! While a server receives a snapshot of 1 MiB or more, it writes the data to the temporary file `SNAPSHOT.new`. At
//! startup, the server deletes any leftover `SNAPSHOT.new`.

mod encoding;
mod incoming;
mod outgoing;
mod sizes;

use contract::{Batch, Fs, FsError, Mark, OpenMode, ReadStore};

pub(crate) use self::incoming::SpoolBacklog;
pub(crate) use self::outgoing::{Sender, visit_page};
pub(crate) use self::sizes::SnapshotSizes;
use crate::inventory::POINTER;
use crate::setup::HostError;

/// The host's keys begin with a zero byte; this one holds how far the log has been applied.
pub(crate) const APPLIED: &[u8] = b"\0applied";
const STATES: &str = "state-";
const SPOOL: &str = "SNAPSHOT.new";

/// The folder of a store. `prefix` is that of its replica's file names.
pub(crate) fn directory(prefix: &str, generation: u64) -> String {
    format!("{prefix}{STATES}{generation}")
}

fn pointer(prefix: &str) -> String {
    format!("{prefix}{POINTER}")
}

fn spool_name(prefix: &str) -> String {
    format!("{prefix}{SPOOL}")
}

/// The prefix of the replica that a name in the server's folder belongs to, if any.
pub(crate) fn prefix_of(name: &str) -> Option<&str> {
    let of_file = || name.trim_end_matches(".new").strip_suffix(POINTER).or(name.strip_suffix(SPOOL));
    name.rsplit_once(STATES).map(|(prefix, _)| prefix).or_else(of_file)
}

/// Returns the generation in use. Removes the directories of other generations, and the spool.
pub(crate) async fn current_generation<F: Fs>(fs: &F, prefix: &str) -> Result<u64, HostError> {
    let generation = match fs.open(&pointer(prefix), OpenMode::Existing).await {
        Err(FsError::NotFound { .. }) => 0,
        Err(error) => return Err(error.into()),
        Ok(file) => {
            let bytes = storage::read_at(&file, 0, POINTER_BYTES).await?;
            decode_pointer(&bytes).ok_or(HostError::Undecodable { what: "the file STATE" })?
        }
    };
    let states = format!("{prefix}{STATES}");
    for name in fs.list("").await? {
        if name.starts_with(&states) && name != directory(prefix, generation) {
            fs.remove_dir(&name).await?;
        } else if name == spool_name(prefix) {
            fs.remove(&name).await?;
        }
    }
    Ok(generation)
}

/// The generation in eight little-endian bytes, then their CRC-32C in four.
const POINTER_BYTES: usize = 12;

pub(crate) fn encode_pointer(generation: u64) -> Vec<u8> {
    let bytes = generation.to_le_bytes();
    [&bytes[..], &crc32c::crc32c(&bytes).to_le_bytes()].concat()
}

pub(crate) fn decode_pointer(bytes: &[u8]) -> Option<u64> {
    let (generation, sum) = bytes.split_first_chunk::<8>()?;
    (sum == crc32c::crc32c(generation).to_le_bytes()).then(|| u64::from_le_bytes(*generation))
}

pub(crate) async fn applied_mark(store: &impl ReadStore) -> Result<Mark, HostError> {
    match store.get(APPLIED).await? {
        None => Ok(Mark::ZERO),
        Some(bytes) => {
            postcard::from_bytes(&bytes).map_err(|_| HostError::Undecodable { what: "the applied mark" })
        }
    }
}

pub(crate) fn put_applied_mark(batch: &mut Batch, mark: Mark) {
    // `mark` encodes as two varints of at most 10 bytes each, so 20 bytes are enough.
    let bytes = postcard::to_extend(&mark, Vec::with_capacity(20)).expect("encoding to a Vec cannot fail");
    // The spare byte is for the engine's prefix.
    let mut key = Vec::with_capacity(APPLIED.len() + 1);
    key.extend_from_slice(APPLIED);
    batch.put(key, bytes);
}

pub(crate) type KeyValuePairs = Vec<(Vec<u8>, Vec<u8>)>;
