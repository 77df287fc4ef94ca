//! The files of an archive by their names, from a folder or a tar file.
//!
//! An archive that is compressed as a whole is decompressed into `TMPDIR` at each use.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::de::DeserializeOwned;
use tar::EntryType;

use crate::compression::{BUFFER_BYTES, Compression, decompress};
use crate::digest::Digest;
use crate::error::{Flaw, ImageError};
use crate::tarball::{self, Tarball};
use crate::{limits, path};

#[derive(Debug)]
pub(crate) struct Source {
    path: PathBuf,
    /// `None` for a folder.
    tar: Option<TarFile>,
}

impl Source {
    pub(crate) fn open(path: &Path) -> Result<Self, ImageError> {
        if path.is_dir() {
            return Ok(Self { path: path.to_owned(), tar: None });
        }
        let tar = open_seekable(path).and_then(TarFile::scan).map_err(|flaw| flaw.at(path.display()))?;
        Ok(Self { path: path.to_owned(), tar: Some(tar) })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Names a file in messages.
    pub(crate) fn place(&self, name: &str) -> String {
        format!("{} in {}", name.escape_debug(), self.path.display())
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        // An unreadable file counts, so that its error is reported.
        !matches!(self.find(name), Ok(None))
    }

    pub(crate) fn read(&self, name: &str) -> Result<Box<dyn Read + '_>, ImageError> {
        let absent = || Flaw::damaged(format!("it lacks {name:?}")).at(self.path.display());
        self.find(name)?.ok_or_else(absent)
    }

    /// Parses a file, and returns its digest too.
    pub(crate) fn json<T: DeserializeOwned>(
        &self,
        name: &str,
        expected: Option<&Digest>,
    ) -> Result<(T, Digest), ImageError> {
        parse_json(self.read(name)?, expected).map_err(|flaw| flaw.at(self.place(name)))
    }

    fn find(&self, name: &str) -> Result<Option<Box<dyn Read + '_>>, ImageError> {
        let name = path::clean(name.as_bytes());
        if let Some(tar) = &self.tar {
            return Ok(tar.find(name).map(|section| Box::new(section) as _));
        }
        let path = self.path.join(path::to_os(name));
        // Opening a named pipe would block.
        if path.metadata().is_ok_and(|status| !status.is_file()) {
            return Ok(None);
        }
        match File::open(&path) {
            Ok(file) => Ok(Some(Box::new(file))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(ImageError::Unreadable(path, error)),
        }
    }
}

fn parse_json<T: DeserializeOwned>(input: impl Read, expected: Option<&Digest>) -> Result<(T, Digest), Flaw> {
    let mut bytes = Vec::new();
    input.take(limits::JSON_BYTES.most + 1).read_to_end(&mut bytes)?;
    limits::JSON_BYTES.check(bytes.len() as u64)?;
    let digest = Digest::of(&bytes);
    if let Some(expected) = expected {
        expected.verify(digest.clone())?;
    }
    Ok((serde_json::from_slice(&bytes).map_err(Flaw::damaged)?, digest))
}

/// Manifests may follow their layers, so a compressed archive or a pipe needs a plain copy.
fn open_seekable(path: &Path) -> Result<File, Flaw> {
    let file = File::open(path).map_err(|error| ImageError::Unreadable(path.to_owned(), error))?;
    let (compression, mut plain) = decompress(file.try_clone()?)?;
    let mut part = Vec::new();
    plain.by_ref().take(BUFFER_BYTES as u64).read_to_end(&mut part)?;
    if !tarball::is_header(&part) {
        return Err(ImageError::NotAnArchive(path.to_owned()).into());
    }
    if compression == Compression::None && file.metadata()?.is_file() {
        return Ok(file);
    }
    let unwritable = |error| ImageError::Temporary(path.to_owned(), error);
    // The copy has no name, so a kill leaves nothing behind.
    let mut copy = tempfile::tempfile().map_err(unwritable)?;
    let mut copied = 0;
    while !part.is_empty() {
        limits::TAR_BYTES.add(&mut copied, part.len() as u64)?;
        copy.write_all(&part).map_err(unwritable)?;
        part.clear();
        plain.by_ref().take(BUFFER_BYTES as u64).read_to_end(&mut part)?;
    }
    Ok(copy)
}

#[derive(Debug)]
struct TarFile {
    /// Threads share the file's position.
    file: Mutex<File>,
    members: BTreeMap<Vec<u8>, Location>,
}

#[derive(Debug)]
enum Location {
    Bytes(Range<u64>),
    /// The path of another member. `docker save` links the layers that repeat.
    Link(Vec<u8>),
}

impl TarFile {
    fn scan(mut file: File) -> Result<Self, Flaw> {
        let len = file.metadata()?.len();
        file.rewind()?;
        let mut tarball = Tarball::new(BufReader::new(&file));
        let mut members = BTreeMap::new();
        let mut count = 0;
        while let Some(member) = tarball.next_member()? {
            limits::ARCHIVE_MEMBERS.add(&mut count, 1)?;
            let data = tarball.seek_past_data()?;
            if data.end > len {
                return Err(Flaw::damaged("it ends early"));
            }
            let location = match member.kind {
                EntryType::Regular => Location::Bytes(data),
                EntryType::Symlink if !member.target.starts_with(b"/") => {
                    let (folder, _) = path::split(&member.path);
                    Location::Link(path::join(folder, &member.target))
                }
                EntryType::Symlink | EntryType::Link => Location::Link(member.target),
                _ => continue,
            };
            members.insert(member.path, location);
        }
        Ok(Self { file: Mutex::new(file), members })
    }

    fn find(&self, mut name: Vec<u8>) -> Option<Section<'_>> {
        for _ in 0..=limits::LINKS.most {
            match self.members.get(&name)? {
                Location::Bytes(bytes) => return Some(Section { file: &self.file, unread: bytes.clone() }),
                Location::Link(target) => name = path::clean(target),
            }
        }
        None
    }
}

/// The data of one member.
struct Section<'a> {
    file: &'a Mutex<File>,
    unread: Range<u64>,
}

impl Read for Section<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(SeekFrom::Start(self.unread.start))?;
        let len = (&*file).take(self.unread.end - self.unread.start).read(buffer)?;
        self.unread.start += len as u64;
        Ok(len)
    }
}
