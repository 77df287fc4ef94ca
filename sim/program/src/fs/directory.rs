//! Directory listings and file metadata.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::vec;

use contract::{File as _, Fs as _};
use rand::seq::SliceRandom as _;

use super::path::{DiskPath, PathTarget, io_error};
use crate::local::local;
use crate::machine::Node;

/// Whether something is a file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FileType {
    is_dir: bool,
}

impl FileType {
    /// Whether it is a directory.
    pub fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Whether it is a file.
    pub fn is_file(&self) -> bool {
        !self.is_dir
    }
}

/// The metadata of a file or directory.
#[derive(Clone, Debug)]
pub struct Metadata {
    file_type: FileType,
    len: u64,
}

#[expect(clippy::len_without_is_empty, reason = "std's has none either")]
impl Metadata {
    pub(super) async fn of(found: &PathTarget) -> io::Result<Self> {
        let len = match found {
            PathTarget::File(file) => file.len().await.map_err(|error| io_error(&error))?,
            PathTarget::Directory => 0,
        };
        Ok(Self { file_type: FileType { is_dir: matches!(found, PathTarget::Directory) }, len })
    }

    /// The size of a file in bytes; 0 for a directory.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether it is a file or a directory.
    pub fn file_type(&self) -> FileType {
        self.file_type
    }

    /// Whether it is a directory.
    pub fn is_dir(&self) -> bool {
        self.file_type.is_dir()
    }

    /// Whether it is a file.
    pub fn is_file(&self) -> bool {
        self.file_type.is_file()
    }
}

/// A stream of directory entries.
#[derive(Debug)]
pub struct ReadDir {
    path: PathBuf,
    names: vec::IntoIter<String>,
}

/// Lists a directory in a random order drawn from the seed, because file systems promise no order.
///
/// # Errors
/// If there is no such directory.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    local(async {
        let disk_path = DiskPath::of(&path)?;
        if let PathTarget::File(_) = disk_path.lookup_existing().await? {
            return Err(disk_path.refuse(ErrorKind::NotADirectory, "this is a file"));
        }
        let mut names = disk_path.fs.list(&disk_path.path).await.map_err(|error| io_error(&error))?;
        names.shuffle(&mut Node::current().rng());
        Ok(ReadDir { path: path.as_ref().to_owned(), names: names.into_iter() })
    })
    .await
}

impl ReadDir {
    /// The next entry, if there is one left.
    ///
    /// # Errors
    /// None; the signature is tokio's.
    pub async fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        Ok(self.names.next().map(|name| DirEntry { path: self.path_of(&name), name }))
    }

    /// `Path::join` would use a backslash on Windows, and a program must see the same paths on each host.
    fn path_of(&self, name: &str) -> PathBuf {
        let mut path = self.path.clone().into_os_string();
        if !path.as_encoded_bytes().ends_with(b"/") {
            path.push("/");
        }
        path.push(name);
        path.into()
    }
}

/// An entry of a directory.
#[derive(Debug)]
pub struct DirEntry {
    path: PathBuf,
    name: String,
}

impl DirEntry {
    /// The directory's path, as it was given, joined with the entry's name.
    pub fn path(&self) -> PathBuf {
        self.path.clone()
    }

    /// The name.
    pub fn file_name(&self) -> OsString {
        self.name.clone().into()
    }

    /// The entry's metadata.
    ///
    /// # Errors
    /// If the entry no longer exists.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        super::metadata(&self.path).await
    }

    /// Whether the entry is a file or a directory.
    ///
    /// # Errors
    /// If the entry no longer exists.
    pub async fn file_type(&self) -> io::Result<FileType> {
        Ok(self.metadata().await?.file_type())
    }
}
