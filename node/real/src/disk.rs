//! A server's folder. Slow calls run on other threads.
//!
//! A killed process loses nothing that the kernel has, so a kill alone cannot expose a missing flush. With
//! `lose_unflushed`, writes stay in the process until their file is flushed. Names and sizes still change at once.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::rc::Rc;

use contract::{DirLock, File, Fs, FsError, OpenMode};
use futures::FutureExt;
use futures::lock::Mutex;
use node::ListedFs;
use storage::{StdFile, StdFs};

use crate::pace::WorkPacer;

/// The folder, with slow calls on tokio's pool of threads.
pub(crate) fn folder(root: &Path) -> StdFs {
    StdFs::new(root).slow_calls(|call| {
        Box::pin(async { tokio::task::spawn_blocking(call).await.map_err(io::Error::other)? })
    })
}

/// Runs a future whose file operations all block.
pub(crate) fn poll_to_end<T>(future: impl Future<Output = T>) -> T {
    let mut future = Box::pin(future);
    loop {
        if let Some(done) = future.as_mut().now_or_never() {
            return done;
        }
    }
}

/// Creates a folder and those above it, so that their names outlive a power loss.
pub(crate) async fn create_folder(path: &Path) -> Result<(), FsError> {
    let missing = path.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).count();
    StdFs::new(path).create_dir("").await?;
    for parent in path.ancestors().skip(1).take(missing) {
        StdFs::new(Path::new(".").join(parent)).sync_dir("").await?;
    }
    Ok(())
}

#[derive(Clone)]
pub(crate) struct Disk {
    fs: ListedFs<StdFs>,
    /// Reads block, so they count as work.
    pacer: WorkPacer,
    /// `None` unless a kill should lose unflushed writes.
    unflushed: Option<Rc<RefCell<PendingWritesByPath>>>,
}

type PendingWritesByPath = BTreeMap<String, Rc<PendingWrites>>;

/// The writes to one file that the kernel has not seen.
#[derive(Default)]
struct PendingWrites {
    /// Offsets and bytes, oldest first.
    writes: RefCell<VecDeque<(u64, Vec<u8>)>>,
    write_back_lock: Mutex<()>,
}

#[derive(Clone)]
pub(crate) struct DiskFile {
    file: StdFile,
    pacer: WorkPacer,
    unflushed: Option<Rc<PendingWrites>>,
}

impl Disk {
    pub(crate) fn new(fs: ListedFs<StdFs>, pacer: WorkPacer, lose_unflushed: bool) -> Self {
        Self { fs, pacer, unflushed: lose_unflushed.then(Rc::default) }
    }

    /// A disk for tools, which neither keep the list of files nor lose writes.
    pub(crate) fn plain(fs: StdFs) -> Self {
        Self::new(ListedFs::plain(fs), WorkPacer::default(), false)
    }

    fn with_unflushed<T>(&self, change: impl FnOnce(&mut PendingWritesByPath) -> T) -> Option<T> {
        self.unflushed.as_ref().map(|files| change(&mut files.borrow_mut()))
    }
}

impl Fs for Disk {
    type File = DiskFile;

    async fn open(&self, path: &str, mode: OpenMode) -> Result<DiskFile, FsError> {
        let file = self.fs.open(path, mode).await?;
        let unflushed = self.with_unflushed(|files| Rc::clone(files.entry(path.to_owned()).or_default()));
        if let (Some(unflushed), OpenMode::Truncate) = (&unflushed, mode) {
            unflushed.writes.borrow_mut().clear();
        }
        Ok(DiskFile { file, pacer: self.pacer.clone(), unflushed })
    }

    async fn exists(&self, path: &str) -> Result<bool, FsError> {
        self.fs.exists(path).await
    }

    async fn create_dir(&self, path: &str) -> Result<(), FsError> {
        self.fs.create_dir(path).await
    }

    async fn remove_dir(&self, path: &str) -> Result<(), FsError> {
        self.with_unflushed(|files| files.retain(|file, _| !Path::new(file).starts_with(path)));
        self.fs.remove_dir(path).await
    }

    async fn rename(&self, from: &str, to: &str) -> Result<(), FsError> {
        self.fs.rename(from, to).await?;
        self.with_unflushed(|files| {
            let moved = files.remove(from).unwrap_or_default();
            files.insert(to.to_owned(), moved)
        });
        Ok(())
    }

    async fn link(&self, from: &str, to: &str) -> Result<(), FsError> {
        self.fs.link(from, to).await?;
        self.with_unflushed(|files| {
            let shared = Rc::clone(files.entry(from.to_owned()).or_default());
            files.insert(to.to_owned(), shared)
        });
        Ok(())
    }

    async fn remove(&self, path: &str) -> Result<(), FsError> {
        self.with_unflushed(|files| files.remove(path));
        self.fs.remove(path).await
    }

    async fn list(&self, dir: &str) -> Result<Vec<String>, FsError> {
        self.fs.list(dir).await
    }

    async fn sync_dir(&self, dir: &str) -> Result<(), FsError> {
        self.fs.sync_dir(dir).await
    }

    async fn lock(&self, dir: &str, file: &str) -> Result<DirLock, FsError> {
        self.fs.lock(dir, file).await
    }
}

impl DiskFile {
    /// Passes the writes so far to the kernel. Each stays visible to reads until the kernel has it.
    async fn write_back(&self) -> Result<(), FsError> {
        let Some(unflushed) = &self.unflushed else { return Ok(()) };
        let _guard = unflushed.write_back_lock.lock().await;
        let count = unflushed.writes.borrow().len();
        for _ in 0..count {
            let Some((offset, bytes)) = unflushed.writes.borrow().front().cloned() else { break };
            self.file.write_at(offset, bytes).await.0?;
            unflushed.writes.borrow_mut().pop_front();
        }
        Ok(())
    }
}

impl File for DiskFile {
    async fn read_at(&self, offset: u64, buf: Vec<u8>) -> (Result<usize, FsError>, Vec<u8>) {
        self.pacer.spend(buf.len()).await;
        let (read, mut buf) = self.file.read_at(offset, buf).await;
        let (Some(unflushed), Ok(mut read)) = (&self.unflushed, read.clone()) else { return (read, buf) };
        // A short read means that the file on disk ends here, but buffered writes may lie beyond that end. Zero the
        // rest of `buf`, so that any gap before those writes reads as zeros.
        buf[read..].fill(0);
        let index_in_buf = |at: u64| at.saturating_sub(offset).min(buf.len() as u64) as usize;
        let ranges: Vec<_> = {
            let writes = unflushed.writes.borrow();
            writes
                .iter()
                .map(|(at, bytes)| index_in_buf(*at)..index_in_buf(at + bytes.len() as u64))
                .collect()
        };
        for (range, (at, bytes)) in ranges.into_iter().zip(&*unflushed.writes.borrow()) {
            read = read.max(range.end);
            if !range.is_empty() {
                let skipped = offset.saturating_sub(*at) as usize;
                buf[range.clone()].copy_from_slice(&bytes[skipped..skipped + range.len()]);
            }
        }
        (Ok(read), buf)
    }

    async fn write_at(&self, offset: u64, buf: Vec<u8>) -> (Result<(), FsError>, Vec<u8>) {
        let Some(unflushed) = self.unflushed.as_ref().filter(|_| !buf.is_empty()) else {
            return self.file.write_at(offset, buf).await;
        };
        unflushed.writes.borrow_mut().push_back((offset, buf.clone()));
        (Ok(()), buf)
    }

    async fn sync_data(&self) -> Result<(), FsError> {
        self.write_back().await?;
        self.file.sync_data().await
    }

    async fn allocate(&self, len: u64) -> Result<(), FsError> {
        // Allocation extends the file with zeros. Wait until any buffered writes that are being written back have
        // finished, so that the zeros cannot overwrite them.
        let _guard = match &self.unflushed {
            Some(unflushed) => Some(unflushed.write_back_lock.lock().await),
            None => None,
        };
        self.file.allocate(len).await
    }

    async fn set_len(&self, len: u64) -> Result<(), FsError> {
        self.write_back().await?;
        self.file.set_len(len).await
    }

    async fn len(&self) -> Result<u64, FsError> {
        let known = self.file.len().await?;
        let Some(unflushed) = &self.unflushed else { return Ok(known) };
        Ok(unflushed.writes.borrow().iter().map(|(at, bytes)| at + bytes.len() as u64).fold(known, u64::max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn now<T>(future: impl Future<Output = T>) -> T {
        future.now_or_never().expect("a small blocking file operation should complete on its first poll")
    }

    #[test]
    fn unflushed_writes_can_be_read_back_before_they_reach_the_disk() {
        let folder = tempfile::tempdir().expect("creating a temporary folder should succeed");
        let disk = Disk::new(ListedFs::plain(StdFs::new(folder.path())), WorkPacer::default(), true);
        let (mut random, mut name) = (fastrand::Rng::with_seed(1), "a");
        let (mut written, mut flushed) = (Vec::new(), Vec::new());
        for _ in 0..2000 {
            let file = now(disk.open(name, OpenMode::Create)).expect("opening the test file should succeed");
            let (at, count) = (random.usize(..300), random.usize(1..60));
            match random.u8(..12) {
                0 => {
                    now(file.sync_data()).expect("flushing the test file should succeed");
                    flushed = written.clone();
                }
                1 => {
                    now(disk.open(name, OpenMode::Truncate)).expect("opening the test file should succeed");
                    (written, flushed) = (Vec::new(), Vec::new());
                }
                2 => {
                    let to = if name == "a" { "b" } else { "a" };
                    now(disk.rename(std::mem::replace(&mut name, to), to))
                        .expect("renaming the test file should succeed");
                }
                _ => {
                    let bytes = vec![random.u8(1..); count];
                    written.resize(written.len().max(at + count), 0);
                    written[at..at + count].copy_from_slice(&bytes);
                    now(file.write_at(at as u64, bytes)).0.expect("writing the test file should succeed");
                }
            }
            let from = random.usize(..400);
            let (read, buf) = now(file.read_at(from as u64, vec![9; count]));
            let expected: Vec<u8> = written.iter().copied().skip(from).take(count).collect();
            assert_eq!(buf[..read.expect("reading the test file should succeed")], expected);
            assert_eq!(now(file.len()), Ok(written.len() as u64));
            assert_eq!(
                std::fs::read(folder.path().join(name)).expect("the test file should exist on disk"),
                flushed
            );
        }
    }
}
