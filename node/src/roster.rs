//! The file `REPLICAS`, which lists a placed server's replicas, and the removal of all others' files.
//!
//! **Invariant:** the file is durable before a replica in it starts, and before the files of another are deleted. So a
//! crash brings no deleted replica back.

use contract::placement::Roster;
use contract::{File, Fs, FsError, OpenMode};

use crate::inventory::{ROSTER, is_subfolder, replace_file};
use crate::setup::HostError;
use crate::shared::JOURNAL_DIR;
use crate::snapshot;

/// The first byte of the file. Postcard's encoding of the roster follows, and then the CRC-32C of both.
const FORMAT: u8 = 1;

/// Reads the roster. A new folder gets the first one.
pub(crate) async fn open<F: Fs>(fs: &F, first: Roster) -> Result<Roster, HostError> {
    let file = match fs.open(ROSTER, OpenMode::Existing).await {
        // The file precedes the journal. If only the journal exists, the file was lost.
        Err(FsError::NotFound { .. }) if !fs.list("").await?.iter().any(|name| name == JOURNAL_DIR) => {
            write(fs, &first).await?;
            return Ok(first);
        }
        opened => opened?,
    };
    let bytes = storage::read_at(&file, 0, file.len().await? as usize).await?;
    // A killed process may have renamed the file without flushing the folder.
    fs.sync_dir("").await?;
    decode(&bytes).ok_or(HostError::Undecodable { what: "the file REPLICAS" })
}

fn decode(bytes: &[u8]) -> Option<Roster> {
    let (body, sum) = bytes.split_last_chunk::<4>()?;
    let roster = body.strip_prefix(&[FORMAT]).filter(|_| *sum == crc32c::crc32c(body).to_le_bytes())?;
    postcard::from_bytes(roster).ok()
}

pub(crate) async fn write<F: Fs>(fs: &F, roster: &Roster) -> Result<(), FsError> {
    let mut bytes = postcard::to_extend(roster, vec![FORMAT]).expect("encoding to a Vec cannot fail");
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    replace_file(fs, ROSTER, bytes).await.map(drop)
}

/// Removes the files of all replicas but those with these prefixes.
pub(crate) async fn remove_others<F: Fs>(fs: &F, prefixes: &[String]) -> Result<(), FsError> {
    for name in fs.list("").await? {
        if snapshot::prefix_of(&name).is_some_and(|prefix| !prefixes.iter().any(|kept| kept == prefix)) {
            if is_subfolder(&name) { fs.remove_dir(&name).await? } else { fs.remove(&name).await? }
        }
    }
    Ok(())
}
