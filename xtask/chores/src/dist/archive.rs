//! Archives that are the same whenever and wherever they are written.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::Path;

use flate2::{Compression, GzBuilder};
use tar::{Builder, EntryType, Header};

/// A file in an archive.
#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) path: String,
    pub(crate) content: Vec<u8>,
    mode: u32,
}

impl Entry {
    /// A file to read.
    pub(crate) fn file(path: impl Into<String>, content: Vec<u8>) -> Self {
        Self { path: path.into(), content, mode: 0o644 }
    }

    /// A file to run.
    pub(crate) fn program(path: impl Into<String>, content: Vec<u8>) -> Self {
        Self { path: path.into(), content, mode: 0o755 }
    }

    /// The same in a folder.
    pub(crate) fn below(&self, folder: &str) -> Self {
        Self { path: format!("{folder}/{}", self.path), ..self.clone() }
    }
}

/// The files, and before them the folders that they lie in. All belong to root.
pub(crate) fn tar_gz(entries: &[Entry], time: u64) -> io::Result<Vec<u8>> {
    let mut builder = Builder::new(Vec::new());
    let folders: BTreeSet<&Path> = entries
        .iter()
        .flat_map(|entry| Path::new(&entry.path).ancestors().skip(1))
        .filter(|folder| !folder.as_os_str().is_empty())
        .collect();
    for folder in folders {
        let mut header = header(EntryType::Directory, 0o755, 0, time)?;
        builder.append_data(&mut header, format!("{}/", folder.display()), io::empty())?;
    }
    for entry in entries {
        let mut header = header(EntryType::Regular, entry.mode, entry.content.len() as u64, time)?;
        builder.append_data(&mut header, &entry.path, entry.content.as_slice())?;
    }
    gzip(&builder.into_inner()?)
}

fn header(kind: EntryType, mode: u32, size: u64, time: u64) -> io::Result<Header> {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size);
    header.set_mtime(time);
    header.set_uid(0);
    header.set_gid(0);
    header.set_username("root")?;
    header.set_groupname("root")?;
    Ok(header)
}

/// Without a name and a time, as `gzip -9n` does it.
pub(crate) fn gzip(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzBuilder::new().write(Vec::new(), Compression::best());
    encoder.write_all(content)?;
    encoder.finish()
}
