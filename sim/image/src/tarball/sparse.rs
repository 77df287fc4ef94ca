//! Finds the holes of a file, in all four formats of GNU tar's manual ("Storing Sparse Files").

use std::io::BufRead;

use tar::{GnuExtSparseHeader, GnuHeader, GnuSparseHeader, Header};

use super::pax::{Extensions, decimal};
use super::{BLOCK_BYTES, Tarball, zero_if_blank};
use crate::error::Flaw;

/// A part of a file that is no hole, in bytes.
pub(crate) struct Extent {
    pub(crate) offset: u64,
    pub(crate) len: u64,
}

impl<R: BufRead> Tarball<R> {
    /// The size and the extents of a regular file.
    pub(super) fn extents(
        &mut self,
        header: &Header,
        extensions: &Extensions,
    ) -> Result<(u64, Vec<Extent>), Flaw> {
        let short_size = zero_if_blank(&header.as_old().size, header.entry_size());
        let mut stored = extensions.size.map_or(short_size, Ok)?;
        let (size, map) = match extensions.sparse_size {
            _ if header.entry_type().is_gnu_sparse() => {
                let header = header.as_gnu().ok_or_else(malformed)?;
                (header.real_size()?, self.map_in_headers(header)?)
            }
            Some(size) if extensions.sparse_version == 0 => (size, extensions.sparse_map.clone()),
            Some(size) => {
                let start = self.position;
                let map = self.map_in_data()?;
                stored = stored.checked_sub(self.position - start).ok_or_else(malformed)?;
                (size, map)
            }
            None => (stored, vec![0, stored]),
        };
        Ok((size, checked_extents(&map, size, stored).ok_or_else(malformed)?))
    }

    fn map_in_headers(&mut self, header: &GnuHeader) -> Result<Vec<u64>, Flaw> {
        let mut map = Vec::new();
        extend_map(&mut map, &header.sparse)?;
        let mut has_more = header.is_extended();
        while has_more {
            let mut block = GnuExtSparseHeader::new();
            block.as_mut_bytes().copy_from_slice(&self.read_header_bytes(BLOCK_BYTES)?);
            extend_map(&mut map, block.sparse())?;
            has_more = block.is_extended();
        }
        Ok(map)
    }

    /// Format 1.0 has one number a line, padded to a block. The first counts the extents.
    fn map_in_data(&mut self) -> Result<Vec<u64>, Flaw> {
        let mut numbers: Vec<u64> = Vec::new();
        let mut digits = Vec::new();
        loop {
            for byte in self.read_header_bytes(BLOCK_BYTES)? {
                if byte != b'\n' {
                    digits.push(byte);
                    continue;
                }
                numbers.push(decimal(&digits)?);
                digits.clear();
                if numbers.len() as u64 > numbers[0].saturating_mul(2) {
                    return Ok(numbers.split_off(1));
                }
            }
        }
    }
}

fn extend_map(map: &mut Vec<u64>, slots: &[GnuSparseHeader]) -> Result<(), Flaw> {
    for slot in slots.iter().filter(|slot| !slot.is_empty()) {
        map.extend([slot.offset()?, slot.length()?]);
    }
    Ok(())
}

/// The extents must ascend within the file, and add up to the stored bytes.
fn checked_extents(map: &[u64], size: u64, stored: u64) -> Option<Vec<Extent>> {
    let mut extents = Vec::new();
    let mut end = 0;
    for &[offset, len] in map.as_chunks().0 {
        if offset < end {
            return None;
        }
        end = offset.checked_add(len)?;
        extents.push(Extent { offset, len });
    }
    let sum: u64 = extents.iter().map(|extent| extent.len).sum();
    (end <= size && sum == stored).then_some(extents)
}

fn malformed() -> Flaw {
    Flaw::damaged("the map of a sparse file is malformed")
}
