//! Notices damage to the contents in the cache. A CRC-32 is enough for accidents, and hardly slows unpacking.
//!
//! An image's files are checked again after a failed run. Version 0.4.0 cached no checksums, so only the sizes of its
//! files can be checked.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;

use flate2::CrcWriter;
use serde::{Deserialize, Serialize};

use crate::disk;
use crate::error::ImageError;

#[derive(Serialize, Deserialize)]
pub(crate) struct Checksum {
    /// The bytes that it covers. The holes of a sparse file can be huge, so they are left out.
    pub(crate) extents: Vec<Range<u64>>,
    pub(crate) crc: u32,
}

/// Whether a content is there, with this size and checksum.
pub(crate) fn is_intact(path: &Path, size: u64, checksum: Option<&Checksum>) -> Result<bool, ImageError> {
    let status = disk::if_present(path, path.metadata())?;
    if !status.is_some_and(|status| status.is_file() && status.len() == size) {
        return Ok(false);
    }
    let Some(checksum) = checksum else { return Ok(true) };
    Ok(crc(path, &checksum.extents).map_err(ImageError::cache(path))? == checksum.crc)
}

fn crc(path: &Path, extents: &[Range<u64>]) -> io::Result<u32> {
    let mut file = File::open(path)?;
    let mut output = CrcWriter::new(io::sink());
    for extent in extents {
        file.seek(SeekFrom::Start(extent.start))?;
        io::copy(&mut file.by_ref().take(extent.end - extent.start), &mut output)?;
    }
    Ok(output.crc().sum())
}
