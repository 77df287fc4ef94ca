//! A file system on a folder of a real machine.
//!
//! It follows POSIX: `sync_data` is `fdatasync`, `sync_dir` is `fsync` on the directory, and `rename` replaces
//! atomically. By default calls block, so every future is ready at its first poll. A server moves the slow ones to other
//! threads with [`StdFs::slow_calls`]. No other module in the crate opens real files.

pub(crate) mod consistent_copy;
pub(crate) mod lock_file;

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use contract::{DirLock, File, Fs, FsError, OpenMode};

/// A system call that may wait for the device.
pub type Slow = Box<dyn FnOnce() -> io::Result<()> + Send>;

/// Runs a slow call without blocking the caller's thread.
pub type Elsewhere = fn(Slow) -> Pin<Box<dyn Future<Output = io::Result<()>>>>;

/// A write of this size is a slow call. A smaller one only copies into the page cache.
const LARGE_WRITE_BYTES: usize = 128 << 10;

async fn slow(
    elsewhere: Option<Elsewhere>,
    call: impl FnOnce() -> io::Result<()> + Send + 'static,
) -> io::Result<()> {
    match elsewhere {
        Some(elsewhere) => elsewhere(Box::new(call)).await,
        None => call(),
    }
}

/// A folder of a real machine as a [`contract::Fs`]. Paths are relative to it.
#[derive(Clone, Debug)]
pub struct StdFs {
    root: Rc<Path>,
    elsewhere: Option<Elsewhere>,
}

/// An open file of a [`StdFs`].
#[derive(Clone, Debug)]
pub struct StdFile {
    file: Arc<fs::File>,
    path: Rc<str>,
    elsewhere: Option<Elsewhere>,
}

impl StdFs {
    /// The file system below `root`, which must exist.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into().into(), elsewhere: None }
    }

    /// Passes flushes, large writes, removals and renames to `elsewhere`. Reads and small writes still block.
    #[must_use]
    pub fn slow_calls(self, elsewhere: Elsewhere) -> Self {
        Self { elsewhere: Some(elsewhere), ..self }
    }

    fn at(&self, path: &str) -> PathBuf {
        assert!(
            !path.starts_with('/') && !path.split('/').any(|name| name == ".."),
            "{path}: the path must stay inside the store's folder"
        );
        self.root.join(path)
    }
}

fn fs_error(path: &str, action: &'static str, error: &io::Error) -> FsError {
    match error.kind() {
        io::ErrorKind::NotFound => FsError::NotFound { path: path.into() },
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FsError::NoSpace { path: path.into() },
        _ => FsError::Io { path: path.into(), action, cause: error.to_string().into() },
    }
}

impl Fs for StdFs {
    type File = StdFile;

    async fn open(&self, path: &str, mode: OpenMode) -> Result<StdFile, FsError> {
        let mut options = OpenOptions::new();
        options.read(true).write(true);
        match mode {
            OpenMode::Existing => {}
            OpenMode::Create => {
                options.create(true);
            }
            OpenMode::Truncate => {
                options.create(true).truncate(true);
            }
        }
        let file = options.open(self.at(path)).map_err(|e| fs_error(path, "open", &e))?;
        Ok(StdFile { file: Arc::new(file), path: path.into(), elsewhere: self.elsewhere })
    }

    async fn exists(&self, path: &str) -> Result<bool, FsError> {
        self.at(path).try_exists().map_err(|e| fs_error(path, "look up", &e))
    }

    async fn create_dir(&self, path: &str) -> Result<(), FsError> {
        fs::create_dir_all(self.at(path)).map_err(|e| fs_error(path, "create", &e))
    }

    async fn remove_dir(&self, path: &str) -> Result<(), FsError> {
        let at = self.at(path);
        match slow(self.elsewhere, || fs::remove_dir_all(at)).await {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(fs_error(path, "remove", &e)),
            _ => Ok(()),
        }
    }

    async fn rename(&self, from: &str, to: &str) -> Result<(), FsError> {
        let (old, new) = (self.at(from), self.at(to));
        slow(self.elsewhere, || fs::rename(old, new)).await.map_err(|e| fs_error(from, "rename", &e))
    }

    async fn link(&self, from: &str, to: &str) -> Result<(), FsError> {
        fs::hard_link(self.at(from), self.at(to)).map_err(|e| fs_error(from, "link", &e))
    }

    async fn remove(&self, path: &str) -> Result<(), FsError> {
        let at = self.at(path);
        slow(self.elsewhere, || fs::remove_file(at)).await.map_err(|e| fs_error(path, "remove", &e))
    }

    async fn list(&self, dir: &str) -> Result<Vec<String>, FsError> {
        let entries = fs::read_dir(self.at(dir)).map_err(|e| fs_error(dir, "list", &e))?;
        let mut names = Vec::new();
        for entry in entries {
            let name = entry.map_err(|e| fs_error(dir, "list", &e))?.file_name();
            // Skip names that are not Unicode: no store writes one.
            names.extend(name.into_string());
        }
        names.sort_unstable();
        Ok(names)
    }

    /// Does nothing on Windows, where `FlushFileBuffers` flushes files and volumes but not folders. Names are then only
    /// as durable as the file system makes them.
    async fn sync_dir(&self, dir: &str) -> Result<(), FsError> {
        if cfg!(windows) {
            return Ok(());
        }
        let at = self.at(dir);
        slow(self.elsewhere, || fs::File::open(at)?.sync_all()).await.map_err(|e| fs_error(dir, "sync", &e))
    }

    /// If the file system has no locks, the store opens unlocked.
    async fn lock(&self, dir: &str, file: &str) -> Result<DirLock, FsError> {
        let folder = self.at(dir);
        match lock_file::take(&folder, file) {
            Ok(Ok(lock)) => Ok(lock),
            Ok(Err(holder)) => Err(FsError::locked(&folder.display().to_string(), holder)),
            Err(error) => Err(fs_error(&format!("{dir}/{file}"), "lock", &error)),
        }
    }
}

impl StdFile {
    async fn slow(
        &self,
        action: &'static str,
        call: impl FnOnce(&fs::File) -> io::Result<()> + Send + 'static,
    ) -> Result<(), FsError> {
        let file = Arc::clone(&self.file);
        slow(self.elsewhere, move || call(&file)).await.map_err(|e| fs_error(&self.path, action, &e))
    }
}

impl File for StdFile {
    async fn read_at(&self, offset: u64, mut buf: Vec<u8>) -> (Result<usize, FsError>, Vec<u8>) {
        let mut done = 0;
        while done < buf.len() {
            match read_at(&self.file, &mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(n) => done += n,
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return (Err(fs_error(&self.path, "read", &e)), buf),
            }
        }
        assert!(done <= buf.len(), "a read reported more bytes than its buffer holds");
        (Ok(done), buf)
    }

    async fn write_at(&self, offset: u64, buf: Vec<u8>) -> (Result<(), FsError>, Vec<u8>) {
        if self.elsewhere.is_some() && buf.len() >= LARGE_WRITE_BYTES {
            let buf = Arc::new(buf);
            let lent = Arc::clone(&buf);
            let written = self.slow("write", move |file| write_all_at(file, &lent, offset)).await;
            return (written, Arc::unwrap_or_clone(buf));
        }
        let written = write_all_at(&self.file, &buf, offset);
        (written.map_err(|e| fs_error(&self.path, "write", &e)), buf)
    }

    async fn sync_data(&self) -> Result<(), FsError> {
        self.slow("sync", fs::File::sync_data).await
    }

    async fn allocate(&self, len: u64) -> Result<(), FsError> {
        // Fill the new space with zeros instead of only reserving it. Otherwise the first write to each block changes
        // file system metadata, which slows the next flush. Callers do not write past the file's end until this
        // returns.
        static ZEROS: [u8; 64 << 10] = [0; 64 << 10];
        let mut end = self.len().await?;
        let fill = move |file: &fs::File| {
            while end < len {
                let piece = ZEROS.len().min((len - end) as usize);
                write_all_at(file, &ZEROS[..piece], end)?;
                end += piece as u64;
            }
            Ok(())
        };
        self.slow("allocate", fill).await
    }

    async fn set_len(&self, len: u64) -> Result<(), FsError> {
        self.slow("resize", move |file| file.set_len(len)).await
    }

    async fn len(&self) -> Result<u64, FsError> {
        self.file.metadata().map(|m| m.len()).map_err(|e| fs_error(&self.path, "measure", &e))
    }
}

/// One read at an offset. Returns 0 at the end of the file.
fn read_at(file: &fs::File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    #[cfg(unix)]
    return std::os::unix::fs::FileExt::read_at(file, buf, offset);
    // `seek_read` moves the file's cursor. That is harmless, since every call passes an offset.
    #[cfg(windows)]
    return std::os::windows::fs::FileExt::seek_read(file, buf, offset);
}

/// Writes the whole buffer at an offset.
#[cfg(unix)]
fn write_all_at(file: &fs::File, buf: &[u8], offset: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::write_all_at(file, buf, offset)
}

/// Writes the whole buffer at an offset.
#[cfg(windows)]
fn write_all_at(file: &fs::File, mut buf: &[u8], mut offset: u64) -> io::Result<()> {
    while !buf.is_empty() {
        match std::os::windows::fs::FileExt::seek_write(file, buf, offset) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                buf = &buf[written..];
                offset += written as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
