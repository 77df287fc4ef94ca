//! Files on a node's simulated disk, with the API of `std::fs` and `tokio::fs`.
//!
//! **Nothing is durable before it is synced.** Written data is durable after [`File::sync_data`]. A creation, rename or
//! removal is durable after its directory is synced: open the directory as a [`File`] and call [`File::sync_all`]. A
//! power loss may keep any subset of the unsynced changes. Failed operations return the same error kinds as `std`.
//!
//! ```
//! # use seedbed_program as program;
//! use std::io;
//!
//! use program::fs::{self, File};
//!
//! /// Replaces a file: after a power loss it has the old content or the new one, and once this returns the new one.
//! async fn replace(content: &[u8]) -> io::Result<()> {
//!     let mut file = File::create("state/new").await?;
//!     file.write_all(content).await?;
//!     file.sync_data().await?;
//!     fs::rename("state/new", "state/current").await?;
//!     File::open("state").await?.sync_all().await
//! }
//! ```
//!
//! # Paths
//!
//! A program's working directory is the root of its disk, so `/data/log` and `data/log` are the same file. `..` removes
//! the preceding component, even if that directory does not exist. Paths that leave the root or are not UTF-8 are
//! refused.
//!
//! # Differences from a real machine
//!
//! - A write to a [`File`] is complete when `write` returns. In tokio it may be pending until `flush`.
//! - A directory can be renamed only with Linux's behaviour, and only to a free name.
//! - There are no symbolic links, permissions or file timestamps.
//! - A file has at most 16 GiB.
//! - A failed device gives the kind of error that `EIO` has, but no [`raw_os_error`](std::io::Error::raw_os_error).
//!
//! # Traits
//!
//! [`File`] implements the traits of `futures::io`, and with the feature `tokio` those of `tokio::io`.

pub mod blocking;
mod directory;
mod file;
mod options;
mod path;
mod traits;

use std::io::{self, ErrorKind};
use std::path::Path;

use contract::Fs as _;

pub use self::directory::{DirEntry, FileType, Metadata, ReadDir, read_dir};
pub use self::file::File;
pub use self::options::OpenOptions;
use self::path::{DiskPath, PathTarget, io_error};
use crate::local::local;
use crate::machine::Node;

pub(crate) use self::options::AppendLocks;
pub(crate) use self::path::uncategorized_kind;

/// Reads a whole file.
///
/// # Errors
/// If it cannot be opened or read.
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    File::open(path).await?.read_to_end(&mut content).await?;
    Ok(content)
}

/// Reads a whole file as text.
///
/// # Errors
/// If it cannot be opened or read, or is not UTF-8.
pub async fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    let mut content = String::new();
    File::open(path).await?.read_to_string(&mut content).await?;
    Ok(content)
}

/// Creates or overwrites a file with this content. It is not synced.
///
/// # Errors
/// If it cannot be opened or written.
pub async fn write(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
    File::create(path).await?.write_all(content.as_ref()).await
}

/// Copies a file's content to another file and returns the byte count.
///
/// # Errors
/// If `from` cannot be read or `to` cannot be written.
pub async fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<u64> {
    local(async {
        let mut from = File::open(from).await?;
        if from.metadata().await?.is_dir() {
            return Err(from.disk_path().refuse(ErrorKind::InvalidInput, "a directory cannot be copied"));
        }
        let mut to = File::create(to).await?;
        let mut content = Vec::new();
        from.read_to_end(&mut content).await?;
        to.write_all(&content).await?;
        Ok(content.len() as u64)
    })
    .await
}

/// Renames a file, replacing any file at `to`, or a directory. A power loss leaves the old state or the new one.
///
/// # Errors
/// If `from` does not exist, or `to` is a directory.
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    local(async {
        let (from, to) = (DiskPath::of(from)?, DiskPath::of(to)?);
        if let PathTarget::Directory = from.lookup_existing().await? {
            return rename_directory(&from, &to).await;
        }
        if let Some(PathTarget::Directory) = to.lookup().await? {
            return Err(to.refuse(ErrorKind::IsADirectory, "a directory has this name"));
        }
        from.fs.rename(&from.path, &to.path).await.map_err(|error| io_error(&error))
    })
    .await
}

async fn rename_directory(from: &DiskPath, to: &DiskPath) -> io::Result<()> {
    if !Node::current().0.env.behaves_as_linux() {
        return Err(from.refuse(ErrorKind::Unsupported, "the simulated disk renames no directories"));
    }
    to.check_free().await?;
    from.fs.rename_directory(&from.path, &to.path).await.map_err(|error| io_error(&error))
}

/// Creates a hard link.
///
/// # Errors
/// If there is no such file, or the new name is taken.
pub async fn hard_link(original: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
    local(async {
        let (from, to) = (DiskPath::of(original)?, DiskPath::of(link)?);
        if let PathTarget::Directory = from.lookup_existing().await? {
            return Err(from.refuse(ErrorKind::PermissionDenied, "a directory has one name"));
        }
        to.check_free().await?;
        from.fs.link(&from.path, &to.path).await.map_err(|error| io_error(&error))
    })
    .await
}

/// Unlinks a file. The file is deleted once it has no names and no open handles.
///
/// # Errors
/// If there is no such file.
pub async fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    local(async {
        let disk_path = DiskPath::of(path)?;
        if let PathTarget::Directory = disk_path.lookup_existing().await? {
            return Err(disk_path.refuse(ErrorKind::IsADirectory, "this is a directory"));
        }
        disk_path.fs.remove(&disk_path.path).await.map_err(|error| io_error(&error))
    })
    .await
}

/// Removes an empty directory.
///
/// # Errors
/// If the directory does not exist or is not empty.
pub async fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    local(async {
        let disk_path = DiskPath::of(path)?;
        disk_path.check_removable().await?;
        if !disk_path.fs.list(&disk_path.path).await.map_err(|error| io_error(&error))?.is_empty() {
            return Err(disk_path.refuse(ErrorKind::DirectoryNotEmpty, "the directory is not empty"));
        }
        disk_path.fs.remove_dir(&disk_path.path).await.map_err(|error| io_error(&error))
    })
    .await
}

/// Removes a directory and its contents, one entry at a time. A power loss may leave some entries.
///
/// # Errors
/// If the directory does not exist.
pub async fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    local(async {
        let disk_path = DiskPath::of(path)?;
        disk_path.check_removable().await?;
        disk_path.fs.remove_dir(&disk_path.path).await.map_err(|error| io_error(&error))
    })
    .await
}

/// Creates a directory.
///
/// # Errors
/// If the name is taken, or the parent directory is missing.
pub async fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    local(async {
        let disk_path = DiskPath::of(path)?;
        disk_path.check_free().await?;
        if disk_path.parent().lookup().await?.is_none() {
            return Err(disk_path.refuse(ErrorKind::NotFound, "the directory above it is missing"));
        }
        disk_path.fs.create_dir(&disk_path.path).await.map_err(|error| io_error(&error))
    })
    .await
}

/// Creates a directory and any missing parents.
///
/// # Errors
/// If a component of the path is a file.
pub async fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    local(async {
        // Accept an empty path, as std does: `Path::parent` returns one for a bare file name.
        if path.as_ref().as_os_str().is_empty() {
            return Ok(());
        }
        let disk_path = DiskPath::of(path)?;
        if let Some(PathTarget::File(_)) = disk_path.lookup().await? {
            return Err(disk_path.refuse(ErrorKind::AlreadyExists, "a file has this name"));
        }
        disk_path.fs.create_dir(&disk_path.path).await.map_err(|error| io_error(&error))
    })
    .await
}

/// The metadata of a file or directory.
///
/// # Errors
/// If the path does not exist.
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    local(async { Metadata::of(&DiskPath::of(path)?.lookup_existing().await?).await }).await
}

/// Whether a path exists.
///
/// # Errors
/// If a parent component of the path is a file.
pub async fn try_exists(path: impl AsRef<Path>) -> io::Result<bool> {
    local(async {
        // As in std, an empty path does not exist, and is not an error.
        if path.as_ref().as_os_str().is_empty() {
            return Ok(false);
        }
        Ok(DiskPath::of(path)?.lookup().await?.is_some())
    })
    .await
}
