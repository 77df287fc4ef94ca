//! Checksummed records, and atomic replacement of files on a node's disk.

use std::io;

use seedbed::fs::{self, File};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Encodes a record with its checksum.
pub fn seal(record: &impl Serialize) -> Vec<u8> {
    let bytes = postcard::to_stdvec(record).expect("encoding into a Vec cannot fail");
    postcard::to_stdvec(&(crc32c::crc32c(&bytes), bytes)).expect("encoding into a Vec cannot fail")
}

/// Returns the first record and the remaining bytes, or `None` if the record is torn.
pub fn unseal<T: DeserializeOwned>(data: &[u8]) -> Option<(T, &[u8])> {
    let ((sum, bytes), rest) = postcard::take_from_bytes::<(u32, &[u8])>(data).ok()?;
    // A zero-filled tail looks like an empty record with a valid checksum. Decoding the empty record fails, so such
    // a tail is rejected too.
    let record = postcard::from_bytes(bytes).ok().filter(|_| sum == crc32c::crc32c(bytes))?;
    Some((record, rest))
}

/// Reads a whole file. A missing file reads as empty.
pub async fn read(name: &str) -> io::Result<Vec<u8>> {
    if fs::try_exists(name).await? { fs::read(name).await } else { Ok(Vec::new()) }
}

/// Replaces a file atomically. The new content is durable when this returns.
pub async fn replace(name: &str, content: &[u8]) -> io::Result<File> {
    let new = format!("{name}.new");
    let mut file = File::create(&new).await?;
    file.write_all(content).await?;
    file.sync_data().await?;
    fs::rename(&new, name).await?;
    File::open("/").await?.sync_all().await?;
    Ok(file)
}
