//! Walks the members of a tar file.
//!
//! The crate `tar` only decodes the headers here. Its own walk reads long names without a bound, lacks the sparse
//! files of PAX, and refuses a last member without padding, which `umoci insert` writes.

mod pax;
mod sparse;

use std::io::{self, BufRead, Read, Seek};
use std::ops::Range;

use tar::{EntryType, Header};

use self::pax::Extensions;
pub(crate) use self::sparse::Extent;
use crate::error::Flaw;
use crate::index::Attributes;
use crate::{limits, path};

const BLOCK_BYTES: u64 = 512;
const CHECKSUM_FIELD: Range<usize> = 148..156;

pub(crate) struct Member {
    pub(crate) kind: EntryType,
    /// A [clean](path::clean) path.
    pub(crate) path: Vec<u8>,
    /// The target of a link, as written.
    pub(crate) target: Vec<u8>,
    pub(crate) attributes: Attributes,
    /// In bytes, including holes.
    pub(crate) size: u64,
    /// The parts of the file that follow in the stream.
    pub(crate) extents: Vec<Extent>,
}

pub(crate) struct Tarball<R> {
    input: R,
    position: u64,
    /// The position after the current member's data, before its padding.
    data_end: u64,
    /// The size of the current member's headers so far.
    header_bytes: u64,
}

impl<R: BufRead> Tarball<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { input, position: 0, data_end: 0, header_bytes: 0 }
    }

    /// Moves to the data of the next member.
    pub(crate) fn next_member(&mut self) -> Result<Option<Member>, Flaw> {
        let mut extensions = Extensions::default();
        self.header_bytes = 0;
        while let Some(header) = self.next_header()? {
            match header.entry_type() {
                EntryType::XHeader => extensions.add_records(&self.extension(&header)?)?,
                EntryType::GNULongName => extensions.path = Some(self.extension(&header)?),
                EntryType::GNULongLink => extensions.target = Some(self.extension(&header)?),
                // Engines read layers with Go's `archive/tar`, which does not apply global records either.
                EntryType::XGlobalHeader => drop(self.extension(&header)?),
                _ => return self.member(&header, &extensions).map(Some),
            }
        }
        Ok(None)
    }

    /// Passes exactly `len` bytes to `sink`, in parts.
    pub(crate) fn copy(
        &mut self,
        len: u64,
        mut sink: impl FnMut(&[u8]) -> Result<(), Flaw>,
    ) -> Result<(), Flaw> {
        let end = self.position + len;
        while self.position < end {
            let buffer = self.input.fill_buf()?;
            if buffer.is_empty() {
                return Err(Flaw::damaged("it ends early"));
            }
            let part = (end - self.position).min(buffer.len() as u64);
            sink(&buffer[..part as usize])?;
            self.input.consume(part as usize);
            self.position += part;
        }
        Ok(())
    }

    /// Reads the bytes after the last member, which count towards a layer's digest.
    pub(crate) fn finish(mut self) -> Result<R, Flaw> {
        let trailer_bytes = self.skip_at_most(limits::TRAILER_BYTES.most + 1)?;
        limits::TRAILER_BYTES.check(trailer_bytes)?;
        Ok(self.input)
    }

    fn skip_at_most(&mut self, len: u64) -> io::Result<u64> {
        let skipped = io::copy(&mut self.input.by_ref().take(len), &mut io::sink())?;
        self.position += skipped;
        Ok(skipped)
    }

    fn next_header(&mut self) -> Result<Option<Header>, Flaw> {
        self.copy(self.data_end - self.position, |_| Ok(()))?;
        self.skip_at_most(self.position.next_multiple_of(BLOCK_BYTES) - self.position)?;
        if self.input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let block = self.read_header_bytes(BLOCK_BYTES)?;
        if block.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        if !is_header(&block) {
            return Err(Flaw::damaged(format!("byte {} starts no tar header", self.position - BLOCK_BYTES)));
        }
        Ok(Some(Header::from_byte_slice(&block).clone()))
    }

    fn read_header_bytes(&mut self, len: u64) -> Result<Vec<u8>, Flaw> {
        limits::HEADER_BYTES.add(&mut self.header_bytes, len)?;
        let mut bytes = vec![0; len as usize];
        self.input.read_exact(&mut bytes)?;
        self.position += len;
        Ok(bytes)
    }

    fn extension(&mut self, header: &Header) -> Result<Vec<u8>, Flaw> {
        let bytes = self.read_header_bytes(header.entry_size()?)?;
        self.data_end = self.position;
        Ok(bytes)
    }

    fn member(&mut self, header: &Header, extensions: &Extensions) -> Result<Member, Flaw> {
        let long_path = extensions.sparse_path.as_deref().or(extensions.path.as_deref());
        let path = checked_path(long_path.unwrap_or(&header.path_bytes()))?;
        let short_target = header.link_name_bytes().unwrap_or_default();
        let target = checked_path(extensions.target.as_deref().unwrap_or(&short_target))?;
        let kind = match header.entry_type() {
            // Before POSIX, only the slash marked a folder.
            EntryType::Regular if path.ends_with(b"/") => EntryType::Directory,
            EntryType::Continuous | EntryType::GNUSparse => EntryType::Regular,
            kind => kind,
        };
        let attributes = attributes(header, extensions)?;
        // Other kinds have no data, whatever size they state.
        let (size, extents) =
            if kind.is_file() { self.extents(header, extensions)? } else { (0, Vec::new()) };
        self.data_end = self.position.saturating_add(extents.iter().map(|extent| extent.len).sum());
        limits::TAR_BYTES.check(self.data_end)?;
        Ok(Member { kind, path: path::clean(&path), target, attributes, size, extents })
    }
}

impl<R: BufRead + Seek> Tarball<R> {
    /// Passes the current member's data without reading it, and returns its place.
    pub(crate) fn seek_past_data(&mut self) -> io::Result<Range<u64>> {
        let data = self.position..self.data_end;
        self.input.seek_relative((data.end - data.start).cast_signed())?;
        self.position = data.end;
        Ok(data)
    }
}

/// Whether the bytes start with a header that matches its checksum.
pub(crate) fn is_header(bytes: &[u8]) -> bool {
    let Some(block) = bytes.get(..BLOCK_BYTES as usize) else {
        return false;
    };
    // The checksum's own field counts as spaces (POSIX, "ustar Interchange Format").
    let mut blanked = block.to_vec();
    blanked[CHECKSUM_FIELD].fill(b' ');
    let sum: u32 = blanked.into_iter().map(u32::from).sum();
    Header::from_byte_slice(block).cksum().is_ok_and(|stated| stated == sum)
}

fn checked_path(bytes: &[u8]) -> Result<Vec<u8>, Flaw> {
    let len = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
    limits::PATH_BYTES.check(len as u64)?;
    Ok(bytes[..len].to_vec())
}

fn attributes(header: &Header, extensions: &Extensions) -> Result<Attributes, Flaw> {
    let fields = header.as_old();
    let user = extensions.user.map_or_else(|| zero_if_blank(&fields.uid, header.uid()), Ok)?;
    let group = extensions.group.map_or_else(|| zero_if_blank(&fields.gid, header.gid()), Ok)?;
    let modified = zero_if_blank(&fields.mtime, header.mtime().map(u64::cast_signed));
    let id = |id| u32::try_from(id).map_err(|_| Flaw::damaged(format!("the owner {id} exceeds 32 bits")));
    Ok(Attributes {
        mode: zero_if_blank(&fields.mode, header.mode())? & 0o7777,
        user: id(user)?,
        group: id(group)?,
        modified: extensions.modified.map_or(modified, Ok)?,
    })
}

/// Some writers leave numbers blank, and Go's `archive/tar` reads those as 0.
fn zero_if_blank<T: Default>(field: &[u8], value: io::Result<T>) -> io::Result<T> {
    if field.iter().all(|byte| matches!(byte, 0 | b' ')) { Ok(T::default()) } else { value }
}
