//! The file of a bundle: a tar archive under gzip, with the index, the replay and then each content.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::Deserialize;

use crate::cache::Cache;
use crate::error::BundleError;
use crate::host::Host;
use crate::index::{Content, Index};
use crate::live;

const FORMAT: u32 = 1;
/// A tar archive begins with the name of its first member, so this name marks a bundle.
pub(crate) const INDEX_NAME: &str = "seedbed-bundle.json";
pub(crate) const REPLAY_NAME: &str = "replay.json";
/// The limit of the index, and that of the replay.
const TEXT_BYTES_MAX: u64 = 64 << 20;
/// The limit of all contents together.
const CONTENT_BYTES_MAX: u64 = 4 << 30;
/// The zeros that end an archive take at most this much, with any usual blocking factor.
const END_BYTES_MAX: u64 = 1 << 20;

type Archive = tar::Archive<GzDecoder<File>>;
type Members<'a> = tar::Entries<'a, GzDecoder<File>>;
type Member<'a> = tar::Entry<'a, GzDecoder<File>>;

/// A bundle whose contents are still packed.
pub struct Bundle {
    path: PathBuf,
    index: Index,
    replay: String,
}

impl Bundle {
    /// Whether a file begins as a bundle does.
    pub fn is_one(path: &Path) -> bool {
        let mut start = [0; INDEX_NAME.len()];
        // Reading from a pipe would take its bytes from the next reader.
        path.is_file()
            && File::open(path).and_then(|file| GzDecoder::new(file).read_exact(&mut start)).is_ok()
            && start == INDEX_NAME.as_bytes()
    }

    /// Reads the index and the replay. It writes nothing.
    ///
    /// # Errors
    /// If those are damaged, the format is unknown, or the bundle is too large.
    pub fn open(path: &Path) -> Result<Self, BundleError> {
        #[derive(Deserialize)]
        struct Header {
            format: u32,
        }
        let mut archive = open_archive(path)?;
        let mut members = members_of(&mut archive)?;
        let text = read_text(&mut members, INDEX_NAME)?;
        let Header { format } = serde_json::from_str(&text).map_err(BundleError::damaged)?;
        if format != FORMAT {
            return Err(BundleError::OtherFormat(format));
        }
        let index = serde_json::from_str(&text).map_err(BundleError::damaged)?;
        check_contents(&index)?;
        Ok(Self { path: path.to_owned(), index, replay: read_text(&mut members, REPLAY_NAME)? })
    }

    /// The text of its replay.
    pub fn replay(&self) -> &str {
        &self.replay
    }

    /// Checks the whole file, and puts its contents into a [cache](crate::cache_folder).
    ///
    /// # Errors
    /// If it is damaged, or the cache cannot be written.
    pub fn unpack(&self, cache: &Path) -> Result<Host, BundleError> {
        let cache = Cache::open(cache)?;
        let mut archive = open_archive(&self.path)?;
        let mut members = members_of(&mut archive)?;
        next_member(&mut members, INDEX_NAME)?;
        next_member(&mut members, REPLAY_NAME)?;
        for (_, path, content) in self.index.files() {
            let mut member = next_member(&mut members, &member_name(content))?;
            if member.size() != content.size {
                return Err(BundleError::damaged(format!("{path:?} has the wrong size")));
            }
            cache.add(path, content, &mut member)?;
            io::copy(&mut member, &mut io::sink()).map_err(BundleError::Damaged)?;
        }
        // The checksum of gzip comes last (RFC 1952, section 2.3). It alone covers the index and the replay.
        let mut end = archive.into_inner().take(END_BYTES_MAX);
        if io::copy(&mut end, &mut io::sink()).map_err(BundleError::Damaged)? == END_BYTES_MAX {
            return Err(BundleError::damaged("it goes on after its last file"));
        }
        Ok(Host::with(self.index.clone(), Some(cache)))
    }
}

fn open_archive(path: &Path) -> io::Result<Archive> {
    Ok(Archive::new(GzDecoder::new(File::open(path)?)))
}

fn members_of(archive: &mut Archive) -> io::Result<Members<'_>> {
    // Otherwise the library would read extended headers of any size into memory.
    Ok(archive.entries()?.raw(true))
}

fn member_name(content: &Content) -> String {
    format!("files/{}", content.sha256)
}

fn next_member<'a>(members: &mut Members<'a>, name: &str) -> Result<Member<'a>, BundleError> {
    let member = members.next().transpose().map_err(BundleError::Damaged)?;
    let expected = member.filter(|member| *member.path_bytes() == *name.as_bytes());
    expected.ok_or_else(|| BundleError::damaged(format!("it lacks {name:?}")))
}

fn read_text(members: &mut Members<'_>, name: &'static str) -> Result<String, BundleError> {
    let member = next_member(members, name)?;
    check_size(name, member.size(), TEXT_BYTES_MAX)?;
    io::read_to_string(member).map_err(BundleError::Damaged)
}

fn check_size(part: &'static str, size: u64, most: u64) -> Result<(), BundleError> {
    if size <= most { Ok(()) } else { Err(BundleError::TooLarge { part, most }) }
}

fn check_contents(index: &Index) -> Result<(), BundleError> {
    let sizes = index.files().map(|(.., content)| content.size);
    check_size("files", sizes.fold(0, u64::saturating_add), CONTENT_BYTES_MAX)
}

impl Host {
    /// Writes a bundle of the record and the text of a replay. Equal ones give equal bytes.
    ///
    /// # Errors
    /// If a file has changed since the run, the bundle would be too large, or `out` fails.
    pub fn pack(&self, replay: &str, out: &mut dyn Write) -> Result<(), BundleError> {
        let index = Index { format: FORMAT, ..self.index() };
        check_contents(&index)?;
        let index_text = serde_json::to_string(&index).expect("an index always serialises to JSON");
        let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::fast()));
        for (name, text) in [(INDEX_NAME, index_text.as_str()), (REPLAY_NAME, replay)] {
            check_size(name, text.len() as u64, TEXT_BYTES_MAX)?;
            archive.append_data(&mut header(text.len() as u64), name, text.as_bytes())?;
        }
        for (image, path, content) in index.files() {
            let unreadable = |error| BundleError::Unreadable(path.to_owned(), error);
            let host = image.map_or_else(|| Ok(self.clone()), |digest| self.image(digest));
            let source = host.and_then(|host| host.content_path(path)).map_err(unreadable)?;
            let file = File::open(&source).map_err(unreadable)?;
            archive.append_data(&mut header(content.size), member_name(content), file.take(content.size))?;
            // A check before the copy would miss a change during it.
            if live::content(&source).map_err(unreadable)?.sha256 != content.sha256 {
                return Err(BundleError::Changed(path.to_owned()));
            }
        }
        archive.into_inner()?.finish()?;
        Ok(())
    }
}

pub(crate) fn header(size: u64) -> tar::Header {
    let mut header = tar::Header::new_ustar();
    header.set_size(size);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header
}
