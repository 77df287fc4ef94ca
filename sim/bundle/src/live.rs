//! The answers of this machine.

use std::fs::{self, File, FileType, Metadata};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{env, io};

use sha2::{Digest as _, Sha256};

use crate::index::{Content, EntryKind, Listing, NOT_FOUND, Name, Status};
use crate::own_output;
use crate::source::Source;
use crate::watch::{Version, Watch};

pub(crate) fn working_folder() -> PathBuf {
    env::current_dir().unwrap_or_else(|_| "/".into())
}

pub(crate) fn search_path() -> Vec<PathBuf> {
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect()
}

fn kind_of(file_type: FileType) -> Option<EntryKind> {
    match file_type {
        _ if file_type.is_file() => Some(EntryKind::File),
        _ if file_type.is_dir() => Some(EntryKind::Folder),
        _ if file_type.is_symlink() => Some(EntryKind::Link),
        _ => None,
    }
}

#[derive(Default)]
pub(crate) struct ThisMachine {
    /// The listings within and above this resolved folder omit our own output.
    project: Option<PathBuf>,
    watch: Mutex<Watch>,
}

impl ThisMachine {
    pub(crate) fn hiding_output_near(project: PathBuf) -> Self {
        Self { project: Some(project), ..Self::default() }
    }

    fn locked_watch(&self) -> MutexGuard<'_, Watch> {
        self.watch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Source for ThisMachine {
    fn status(&self, path: &Path) -> io::Result<Status> {
        let metadata = fs::symlink_metadata(path);
        self.locked_watch().see_version(path, Version::of(metadata.as_ref().ok()));
        let metadata = metadata?;
        let kind = kind_of(metadata.file_type()).ok_or(io::Error::from_raw_os_error(NOT_FOUND))?;
        let (mode, modified) = mode_and_time(&metadata);
        let status =
            Status { kind, mode, modified, size: metadata.len(), owner: None, target: None, links: None };
        Ok(match kind {
            EntryKind::File | EntryKind::Fifo => status,
            // A folder's time and size change with unrelated files.
            EntryKind::Folder => Status { modified: 0, size: 0, ..status },
            EntryKind::Link => Status { target: Some(Name(fs::read_link(path)?)), ..status },
        })
    }

    fn list(&self, folder: &Path) -> io::Result<Listing> {
        let mut listing = Listing::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            listing.extend(kind_of(entry.file_type()?).map(|kind| (Name(entry.file_name().into()), kind)));
        }
        if self.project.as_ref().is_some_and(|it| folder.starts_with(it) || it.starts_with(folder)) {
            listing.retain(|(name, _)| !own_output::is_own(&folder.join(&name.0)));
        }
        listing.sort_by(|(one, _), (other, _)| one.cmp(other));
        self.locked_watch().see_listing(folder, &listing);
        Ok(listing)
    }

    fn content_path(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn watch(&self) -> Option<MutexGuard<'_, Watch>> {
        Some(self.locked_watch())
    }
}

#[cfg(unix)]
fn mode_and_time(metadata: &Metadata) -> (u32, i64) {
    use std::os::unix::fs::MetadataExt;
    (metadata.mode() & 0o7777, metadata.mtime())
}

/// Only commands need these, and they run only on Linux.
#[cfg(not(unix))]
fn mode_and_time(_: &Metadata) -> (u32, i64) {
    (0, 0)
}

pub(crate) fn content(path: &Path) -> io::Result<Content> {
    let mut hasher = Sha256::new();
    let size = io::copy(&mut File::open(path)?, &mut hasher)?;
    Ok(Content { size, sha256: format!("{:x}", hasher.finalize()) })
}
