//! The file system interface for all disk access.
//!
//! Everything that stores something is written against [`Fs`] and [`File`]: the simulated disk is
//! one implementation, a folder of a real machine another. Paths are relative to the node's root,
//! with `/` between names. Buffers are passed in and handed back, as completion-based I/O needs.

use std::any::Any;
use std::fmt;
use std::rc::Rc;

/// An error from a file system.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FsError {
    /// No such file or directory.
    #[error("{path}: not found")]
    NotFound {
        /// The missing path.
        path: Rc<str>,
    },
    /// The device failed, or a lock is already held: see [`FsError::is_locked`].
    #[error("{path}: {}{cause}", error_prefix(action))]
    Io {
        /// The file.
        path: Rc<str>,
        /// The failed operation: `read`, `write`, `sync` …
        action: &'static str,
        /// The message from the device or the operating system.
        cause: Rc<str>,
    },
    /// The device is full.
    #[error("{path}: no space left on the device")]
    NoSpace {
        /// The file.
        path: Rc<str>,
    },
}

/// The action of an [`FsError::Io`] made by [`FsError::locked`]. A separate variant would break callers that match on
/// the error.
const LOCKED: &str = "lock what another has locked";

/// The text that precedes the cause of an [`FsError::Io`].
fn error_prefix(action: &str) -> String {
    if action == LOCKED { String::new() } else { format!("input/output error during {action}: ") }
}

impl FsError {
    /// The error that [`Fs::lock`] returns if the store in the directory `path` is already open.
    pub fn locked(path: &str, holder: Holder) -> Self {
        let cause = format!("the store in this folder is open in {holder}; close it there first");
        Self::Io { path: path.into(), action: LOCKED, cause: cause.into() }
    }

    /// Whether a store was not opened because it is open already. Nothing in it was touched.
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Io { action: LOCKED, .. })
    }
}

/// The holder of a directory lock, as far as it is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Holder {
    /// The calling process.
    ThisProcess,
    /// The process with this number.
    Process(u32),
    /// Another process, which cannot be named: on another machine, or in another container.
    Unknown,
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ThisProcess => f.write_str("this process"),
            Self::Process(number) => write!(f, "process {number}"),
            Self::Unknown => f.write_str("another process"),
        }
    }
}

/// A lock on a directory. It is released on drop, or when the process ends for any reason.
#[derive(Debug, Default)]
#[must_use = "the directory is locked for as long as this is kept"]
pub struct DirLock {
    _held: Option<Box<dyn Any>>,
}

impl DirLock {
    /// A lock that is released when `held` is dropped.
    pub fn new(held: impl Any) -> Self {
        Self { _held: Some(Box::new(held)) }
    }

    /// A placeholder for file systems without locks.
    pub fn none() -> Self {
        Self::default()
    }
}

/// How [`Fs::open`] treats an existing or missing file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// The file must exist.
    Existing,
    /// Create the file if it is missing; keep its content if it is not.
    Create,
    /// Create the file, or truncate an existing one to zero length.
    Truncate,
}

/// A file system. A clone is another handle on the same one.
///
/// Nothing is durable before a sync: file content by [`File::sync_data`], and the existence, name
/// or removal of a file by [`Fs::sync_dir`] of its directory. What was not synced *may* survive a
/// power loss, in any subset.
#[expect(async_fn_in_trait, reason = "a run is single-threaded, so futures need not be Send")]
pub trait Fs: Clone + 'static {
    /// An open file.
    type File: File;

    /// Opens a file. Its directory must exist.
    async fn open(&self, path: &str, mode: OpenMode) -> Result<Self::File, FsError>;
    /// Creates an empty file that is to be renamed. A leftover of that name is unlinked, not truncated: a power loss can
    /// keep half of a rename, and the leftover is then a second name of the file in use.
    async fn create_temporary(&self, path: &str) -> Result<Self::File, FsError> {
        if self.exists(path).await? {
            self.remove(path).await?;
        }
        self.open(path, OpenMode::Truncate).await
    }
    /// Whether a file or directory of this name exists.
    async fn exists(&self, path: &str) -> Result<bool, FsError>;
    /// Creates a directory and its parents. No error if it exists.
    async fn create_dir(&self, path: &str) -> Result<(), FsError>;
    /// Removes a directory and its contents. No error if it is missing.
    async fn remove_dir(&self, path: &str) -> Result<(), FsError>;
    /// Renames a file atomically, replacing any file at `to`.
    async fn rename(&self, from: &str, to: &str) -> Result<(), FsError>;
    /// Creates a hard link. `to` must not exist.
    async fn link(&self, from: &str, to: &str) -> Result<(), FsError>;
    /// Unlinks a file. Removing its last name deletes it.
    async fn remove(&self, path: &str) -> Result<(), FsError>;
    /// The names in a directory, sorted, without their path.
    async fn list(&self, dir: &str) -> Result<Vec<String>, FsError>;
    /// Makes the directory's entries durable: creations, renames and removals before this call.
    async fn sync_dir(&self, dir: &str) -> Result<(), FsError>;
    /// Locks an existing directory for the store in it. While the lock is held, any other `lock` call for this
    /// directory fails at once with a [lock error](FsError::is_locked), in any process. Other operations are
    /// unaffected. `file` names the lock file, if one is needed. The default implementation locks nothing.
    async fn lock(&self, _dir: &str, _file: &str) -> Result<DirLock, FsError> {
        Ok(DirLock::none())
    }
}

/// An open file. A clone shares it. Dropping one does no I/O.
#[expect(async_fn_in_trait, reason = "a run is single-threaded, so futures need not be Send")]
#[expect(clippy::len_without_is_empty, reason = "no caller needs `is_empty`")]
pub trait File: Clone + 'static {
    /// Reads up to `buf.len()` bytes at `offset`. Returns the byte count and the buffer. Reads may be short: only a
    /// count of 0 means end of file.
    async fn read_at(&self, offset: u64, buf: Vec<u8>) -> (Result<usize, FsError>, Vec<u8>);
    /// Writes all of `buf` at `offset`, growing the file if needed, and hands the buffer back.
    async fn write_at(&self, offset: u64, buf: Vec<u8>) -> (Result<(), FsError>, Vec<u8>);
    /// Makes every write that completed before this call durable, and the size needed to read it.
    async fn sync_data(&self) -> Result<(), FsError>;
    /// Reserves `len` bytes, zeros where nothing was written, so that writes below it do not change
    /// the file's size (a sync that must write the size too costs more).
    async fn allocate(&self, len: u64) -> Result<(), FsError>;
    /// Truncates the file, or extends it with zeros.
    async fn set_len(&self, len: u64) -> Result<(), FsError>;
    /// The file's size in bytes.
    async fn len(&self) -> Result<u64, FsError>;
}
