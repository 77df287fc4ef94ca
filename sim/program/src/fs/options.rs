//! How a file is opened.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::rc::{Rc, Weak};

use contract::{Fs as _, OpenMode};
use futures::lock::Mutex;

use super::file::{File, OpenFile};
use super::path::{DiskPath, PathTarget, io_error};
use crate::local::local;
use crate::machine::Node;

/// The lock of each file that is open in append mode, by path. As on Linux, an append has exclusive access to the file.
pub(crate) type AppendLocks = BTreeMap<Rc<str>, Weak<Mutex<()>>>;

/// How a file is opened, as `tokio::fs::OpenOptions`.
#[derive(Clone, Debug, Default)]
pub struct OpenOptions {
    read: bool,
    write: bool,
    append: bool,
    truncate: bool,
    create: bool,
    create_new: bool,
}

impl OpenOptions {
    /// Creates options with every flag off.
    pub fn new() -> Self {
        Self::default()
    }

    /// Allows reading.
    pub fn read(&mut self, read: bool) -> &mut Self {
        self.read = read;
        self
    }

    /// Allows writing.
    pub fn write(&mut self, write: bool) -> &mut Self {
        self.write = write;
        self
    }

    /// Makes each write go to the current end of the file.
    pub fn append(&mut self, append: bool) -> &mut Self {
        self.append = append;
        self
    }

    /// Truncates the file on opening.
    pub fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.truncate = truncate;
        self
    }

    /// Creates the file if it is missing.
    pub fn create(&mut self, create: bool) -> &mut Self {
        self.create = create;
        self
    }

    /// Creates the file, and fails if it exists.
    pub fn create_new(&mut self, create_new: bool) -> &mut Self {
        self.create_new = create_new;
        self
    }

    /// Opens a file, or a directory to read.
    ///
    /// # Errors
    /// If the file is missing and is not to be created, or exists despite `create_new`. Also if a directory is opened
    /// for writing, or the options conflict.
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        local(async {
            let disk_path = DiskPath::of(path)?;
            let writes = self.write || self.append;
            // Reject the same flag combinations as `std::fs::OpenOptions`.
            let changes = self.truncate || self.create || self.create_new;
            if !writes && (changes || !self.read) {
                let why =
                    "it must be opened to read, write or append; to create or truncate it, to write or append";
                return Err(disk_path.refuse(ErrorKind::InvalidInput, why));
            }
            if self.append && self.truncate && !self.create_new {
                return Err(disk_path.refuse(ErrorKind::InvalidInput, "what is truncated is not appended to"));
            }
            let mode = match (self.truncate, self.create || self.create_new) {
                (true, _) => OpenMode::Truncate,
                (false, true) => OpenMode::Create,
                (false, false) => OpenMode::Existing,
            };
            let file = match disk_path.lookup().await? {
                Some(_) if self.create_new => {
                    return Err(disk_path.refuse(ErrorKind::AlreadyExists, "the name is taken"));
                }
                Some(PathTarget::Directory) if writes => {
                    return Err(disk_path.refuse(ErrorKind::IsADirectory, "a directory cannot be written"));
                }
                Some(PathTarget::Directory) => None,
                Some(PathTarget::File(file)) if mode != OpenMode::Truncate => Some(file),
                None if !(self.create || self.create_new) => {
                    return Err(disk_path.refuse(ErrorKind::NotFound, "not found"));
                }
                None if disk_path.parent().lookup().await?.is_none() => {
                    return Err(disk_path.refuse(ErrorKind::NotFound, "the directory above it is missing"));
                }
                Some(PathTarget::File(_)) | None => {
                    Some(disk_path.fs.open(&disk_path.path, mode).await.map_err(|error| io_error(&error))?)
                }
            };
            let lock = if self.append { append_lock(&disk_path.path) } else { Rc::default() };
            Ok(File::new(OpenFile::new(disk_path, file, self.read, writes, self.append, lock)))
        })
        .await
    }
}

fn append_lock(path: &Rc<str>) -> Rc<Mutex<()>> {
    let node = Node::current();
    let mut appending = node.0.appending.borrow_mut();
    appending.retain(|_, lock| lock.strong_count() > 0);
    if let Some(lock) = appending.get(path).and_then(Weak::upgrade) {
        return lock;
    }
    let lock = Rc::default();
    appending.insert(Rc::clone(path), Rc::downgrade(&lock));
    lock
}
