//! Reads and writes the cache's files. Only their owner has access, because an image may hold secrets.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};

use crate::error::ImageError;

pub(crate) fn create_folder(path: &Path) -> Result<(), ImageError> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path).map_err(ImageError::cache(path))
}

pub(crate) fn create_file(path: &Path) -> Result<File, ImageError> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create(true).truncate(true).open(path).map_err(ImageError::cache(path))
}

pub(crate) fn remove_folder(path: &Path) -> Result<(), ImageError> {
    if_present(path, fs::remove_dir_all(path)).map(drop)
}

pub(crate) fn rename(from: &Path, to: &Path) -> Result<(), ImageError> {
    fs::rename(from, to).map_err(ImageError::cache(to))
}

pub(crate) fn if_present<T>(path: &Path, outcome: io::Result<T>) -> Result<Option<T>, ImageError> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some).map_err(ImageError::cache(path)),
    }
}

/// Writes a record and its checksum, so that readers can trust the numbers in it.
pub(crate) fn save(path: &Path, record: &impl Serialize) -> Result<(), ImageError> {
    let mut bytes = postcard::to_stdvec(record).expect("writing to a Vec cannot fail");
    let checksum = Sha256::digest(&bytes);
    bytes.extend(checksum);
    create_file(path)?.write_all(&bytes).map_err(ImageError::cache(path))
}

pub(crate) fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ImageError> {
    let Some(bytes) = if_present(path, fs::read(path))? else {
        return Ok(None);
    };
    let damaged = || ImageError::DamagedCache(path.to_owned());
    let (record, checksum) = bytes.split_last_chunk::<32>().ok_or_else(damaged)?;
    if Sha256::digest(record)[..] != *checksum {
        return Err(damaged());
    }
    postcard::from_bytes(record).map(Some).map_err(|_| damaged())
}
