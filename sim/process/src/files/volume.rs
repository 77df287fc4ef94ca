//! A folder that guests may change. It is a [`SimFs`], which decides latencies, errors and the losses of a crash.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use contract::{File as _, Fs, FsError, NodeId, OpenMode};
use futures::lock::Mutex;
use nix::errno::Errno;
use nix::libc;
use sim::{SimFile, SimFs, SyncScope, World, WorldConfig};

use super::locks::{LockOwner, LockTable};
use super::mirror::{MappedFiles, Mirror, PART_BYTES};
use super::{Content, Metadata, host_errno};
use crate::kernel::EPOCH_NANOS;
use crate::observer::{Observation, Observer};
use crate::trace::USER_ID;

pub(crate) const WHOLE_FILE: Range<u64> = 0..u64::MAX;
/// The number of an opening that can own no lock.
const NO_OWNER: u64 = u64::MAX;
/// The size of the largest file. The simulated disk keeps a table of pages, even for holes.
const FILE_BYTES_MAX: u64 = 16 << 30;

pub(crate) struct Volume {
    device: u64,
    fs: SimFs,
    /// The owner of a volume in memory: a world of its own, whose disk takes no time.
    _memory: Option<World<()>>,
    /// `None` in memory.
    observer: Option<Observer>,
    mapped: MappedFiles,
    inodes: RefCell<BTreeMap<u64, Rc<Inode>>>,
    opens: Cell<u64>,
}

/// The state of a file that a restart forgets.
#[derive(Default)]
pub(crate) struct Inode {
    /// The wall clock of the latest write.
    modified: Cell<Option<u64>>,
    /// Makes a write atomic with the choice of its offset, as `i_rwsem` does.
    writing: Mutex<()>,
    pub(crate) locks: RefCell<LockTable>,
}

pub(crate) struct VolumeFile {
    /// Identifies this opening as the owner of locks.
    pub(crate) number: u64,
    pub(crate) inode: Rc<Inode>,
    device: u64,
    file: SimFile,
    mapped: MappedFiles,
    /// `None` in memory.
    observer: Option<Observer>,
}

fn errno(error: FsError) -> Errno {
    match error {
        FsError::NotFound { .. } => Errno::ENOENT,
        FsError::NoSpace { .. } => Errno::ENOSPC,
        FsError::Io { .. } => Errno::EIO,
    }
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

impl Volume {
    pub(super) fn on_disk(device: u64, fs: SimFs, observer: Observer, mapped: MappedFiles) -> Self {
        Self {
            device,
            fs,
            _memory: None,
            observer: Some(observer),
            mapped,
            inodes: RefCell::default(),
            opens: Cell::new(0),
        }
    }

    pub(super) fn in_memory(device: u64) -> Self {
        let world = World::new(&WorldConfig { nodes: 1, ..WorldConfig::default() });
        let (fs, (mapped, inodes, opens)) = (world.fs(NodeId(1)), Default::default());
        Self { device, fs, _memory: Some(world), observer: None, mapped, inodes, opens }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.fs.bytes()
    }

    /// `None` unless a fault limits the space.
    pub(crate) fn space_left(&self) -> Option<u64> {
        self.fs.space_left()
    }

    /// Removes all files and folders.
    pub(crate) async fn erase(&self) -> nix::Result<()> {
        self.fs.remove_dir("").await.map_err(errno)
    }

    /// Syncs all files at once, and then all folders.
    pub(crate) async fn sync_all(&self) -> nix::Result<()> {
        let (mut folders, mut syncs, mut next) = (vec![String::new()], Vec::new(), 0);
        while let Some(folder) = folders.get(next).cloned() {
            for (name, _) in self.list(&folder).await? {
                let path = if folder.is_empty() { name } else { format!("{folder}/{name}") };
                match self.open(&path, 0).await? {
                    Content::Volume(file) => {
                        syncs.push(program::spawn(async move { file.sync(WHOLE_FILE, SyncScope::All).await }))
                    }
                    _ => folders.push(path),
                }
            }
            next += 1;
        }
        for sync in syncs {
            sync.await.expect("a sync is never aborted")?;
        }
        for folder in folders {
            self.sync_directory(&folder).await?;
        }
        Ok(())
    }

    /// Whether a path exists. Fails if a file stands where its folder should be.
    async fn exists(&self, path: &str) -> nix::Result<bool> {
        for (at, _) in path.match_indices('/') {
            if !self.fs.is_directory(&path[..at]) {
                return Err(if self.fs.exists(&path[..at]).await.map_err(errno)? {
                    Errno::ENOTDIR
                } else {
                    Errno::ENOENT
                });
            }
        }
        self.fs.exists(path).await.map_err(errno)
    }

    async fn require_free(&self, path: &str) -> nix::Result<()> {
        if self.exists(path).await? { Err(Errno::EEXIST) } else { Ok(()) }
    }

    /// Whether an existing path is a folder.
    async fn is_directory(&self, path: &str) -> nix::Result<bool> {
        if self.exists(path).await? { Ok(self.fs.is_directory(path)) } else { Err(Errno::ENOENT) }
    }

    pub(crate) async fn open(&self, path: &str, flags: i32) -> nix::Result<Content> {
        let creates = flags & libc::O_CREAT != 0;
        let existed = self.exists(path).await?;
        if existed && creates && flags & libc::O_EXCL != 0 {
            return Err(Errno::EEXIST);
        }
        if self.fs.is_directory(path) {
            return Ok(Content::Directory(RefCell::default()));
        }
        let file = self
            .fs
            .open(path, if creates { OpenMode::Create } else { OpenMode::Existing })
            .await
            .map_err(errno)?;
        let inode = Rc::clone(self.inodes.borrow_mut().entry(file.id()).or_default());
        let (number, observer) = (self.opens.replace(self.opens.get() + 1), self.observer.clone());
        let file =
            VolumeFile { number, inode, device: self.device, file, mapped: self.mapped.clone(), observer };
        if flags & libc::O_TRUNC != 0 && existed {
            file.resize(0).await?;
        }
        Ok(Content::Volume(file))
    }

    pub(super) async fn metadata(&self, path: &str) -> nix::Result<Metadata> {
        Ok(match self.open(path, 0).await? {
            Content::Volume(file) => file.metadata(),
            _ => Metadata { device: self.device, ..Metadata::made_up(libc::S_IFDIR | 0o700, path) },
        })
    }

    pub(crate) async fn list(&self, path: &str) -> nix::Result<Vec<(String, u8)>> {
        let kind = |name: &str| {
            if self.fs.is_directory(&format!("{path}/{name}")) { libc::DT_DIR } else { libc::DT_REG }
        };
        Ok(self
            .fs
            .list(path)
            .await
            .map_err(errno)?
            .into_iter()
            .map(|name| (name.clone(), kind(&name)))
            .collect())
    }

    pub(crate) async fn make_directory(&self, path: &str) -> nix::Result<()> {
        self.require_free(path).await?;
        self.fs.create_dir(path).await.map_err(errno)
    }

    pub(crate) async fn remove(&self, path: &str, expects_directory: bool) -> nix::Result<()> {
        match (self.is_directory(path).await?, expects_directory) {
            (false, false) => self.fs.remove(path).await.map_err(errno),
            (true, true) if path.is_empty() => Err(Errno::EBUSY),
            (true, true) if self.list(path).await?.is_empty() => {
                self.fs.remove_dir(path).await.map_err(errno)
            }
            (true, true) => Err(Errno::ENOTEMPTY),
            (true, false) => Err(Errno::EISDIR),
            (false, true) => Err(Errno::ENOTDIR),
        }
    }

    pub(crate) async fn rename(&self, from: &str, to: &str, replaces: bool) -> nix::Result<()> {
        let (is_directory, is_taken) = (self.is_directory(from).await?, self.exists(to).await?);
        match (is_directory, is_taken) {
            (_, true) if !replaces => Err(Errno::EEXIST),
            _ if from == to => Ok(()),
            (false, true) if self.fs.is_directory(to) => Err(Errno::EISDIR),
            (false, _) => self.fs.rename(from, to).await.map_err(errno),
            (true, _) if from.is_empty() || std::path::Path::new(parent(to)).starts_with(from) => {
                Err(Errno::EINVAL)
            }
            (true, _) => {
                if is_taken {
                    self.remove(to, true).await?;
                }
                self.fs.rename_directory(from, to).await.map_err(errno)
            }
        }
    }

    pub(crate) async fn link(&self, from: &str, to: &str) -> nix::Result<()> {
        if self.is_directory(from).await? {
            return Err(Errno::EPERM);
        }
        self.require_free(to).await?;
        self.fs.link(from, to).await.map_err(errno)
    }

    pub(crate) async fn sync_directory(&self, path: &str) -> nix::Result<()> {
        self.fs.sync_dir(path).await.map_err(errno)
    }

    pub(super) fn unlock_all(&self, owner: LockOwner) {
        self.inodes.borrow().values().for_each(|inode| inode.locks.borrow_mut().unlock(owner, 0..u64::MAX));
    }
}

impl VolumeFile {
    pub(crate) fn size(&self) -> u64 {
        self.file.size()
    }

    pub(super) fn metadata(&self) -> Metadata {
        let (inode, modified) = (self.file.id(), self.inode.modified.get().unwrap_or(EPOCH_NANOS));
        Metadata {
            device: self.device,
            inode,
            mode: libc::S_IFREG | 0o600,
            owner: USER_ID,
            size: self.size(),
            allocated: self.file.allocated_bytes(),
            modified,
        }
    }

    pub(crate) async fn read(&self, offset: u64, len: usize) -> nix::Result<Vec<u8>> {
        self.collect_stores(offset..offset + len as u64);
        self.read_disk(offset, len).await
    }

    async fn read_disk(&self, offset: u64, len: usize) -> nix::Result<Vec<u8>> {
        let len = len.min(self.size().saturating_sub(offset) as usize);
        let (read, mut bytes) = self.file.read_at(offset, vec![0; len]).await;
        bytes.truncate(read.map_err(errno)?);
        Ok(bytes)
    }

    fn observe(&self, observation: Observation<'_>) {
        self.observer.iter().for_each(|observer| observer(observation));
    }

    /// Writes at the offset that `choose` returns for the file's size. Returns the range, which is short on a full disk.
    pub(crate) async fn write(
        &self,
        choose: impl FnOnce(u64) -> u64,
        mut bytes: Vec<u8>,
        now: u64,
    ) -> nix::Result<Range<u64>> {
        let _guard = self.inode.writing.lock().await;
        let offset = choose(self.size());
        let len = self.file.write_len(offset, bytes.len());
        if len < bytes.len() {
            self.observe(Observation::DiskError);
            bytes.truncate(len);
        }
        let end = offset
            .checked_add(bytes.len() as u64)
            .filter(|end| *end <= FILE_BYTES_MAX)
            .ok_or(Errno::EFBIG)?;
        let bytes = self.write_disk(offset, bytes).await?;
        self.inode.modified.set(Some(now));
        if let Some(mirror) = self.mirror() {
            mirror.memory.write_all_at(&bytes, offset).map_err(host_errno)?;
        }
        Ok(offset..end)
    }

    async fn write_disk(&self, offset: u64, bytes: Vec<u8>) -> nix::Result<Vec<u8>> {
        let (written, bytes) = self.file.write_at(offset, bytes).await;
        written.map_err(errno)?;
        self.observe(Observation::Write { file: self.file.id(), offset, bytes: &bytes });
        // Memory has no crash to prepare for, and a flush drops the old contents that are kept for one.
        if self.observer.is_none() {
            self.file.sync_data().await.map_err(errno)?;
        }
        Ok(bytes)
    }

    pub(crate) async fn resize(&self, len: u64) -> nix::Result<()> {
        if len > FILE_BYTES_MAX {
            return Err(Errno::EFBIG);
        }
        let _guard = self.inode.writing.lock().await;
        self.file.set_len(len).await.map_err(errno)?;
        self.resize_mirror()
    }

    /// Takes the space for a range, and grows the file to its end unless it `keeps_size`.
    pub(crate) async fn reserve(&self, bytes: Range<u64>, keeps_size: bool) -> nix::Result<()> {
        if bytes.end > FILE_BYTES_MAX {
            return Err(Errno::EFBIG);
        }
        let _guard = self.inode.writing.lock().await;
        self.file.reserve(bytes, keeps_size).await.map_err(errno)?;
        self.resize_mirror()
    }

    pub(crate) async fn sync(&self, bytes: Range<u64>, scope: SyncScope) -> nix::Result<()> {
        self.collect_stores(bytes.clone());
        let file = self.file.id();
        self.observe(match bytes {
            WHOLE_FILE => Observation::SyncBegins(file),
            Range { start, end } => Observation::RangeSyncBegins { file, offset: start, len: end - start },
        });
        let synced = self.file.sync_range(bytes, scope).await.map_err(errno);
        let end = if synced.is_ok() { Observation::SyncEnds } else { Observation::SyncFails };
        self.observe(end(file));
        synced
    }

    /// A guest has closed the last descriptor of this opening.
    pub(crate) fn close(&self) {
        self.file.close();
    }

    pub(crate) fn is_on_disk(&self) -> bool {
        self.observer.is_some()
    }

    /// The numbers of the pages that count as clean, although a failed sync has left them unwritten.
    pub(crate) fn stuck_pages(&self) -> Vec<u64> {
        self.file.stuck_pages()
    }

    /// The same opening, but it keeps no lock alive.
    pub(crate) fn without_locks(&self) -> Self {
        Self {
            number: NO_OWNER,
            inode: Rc::clone(&self.inode),
            device: self.device,
            file: self.file.clone(),
            mapped: self.mapped.clone(),
            observer: self.observer.clone(),
        }
    }

    fn mirror(&self) -> Option<Rc<Mirror>> {
        self.mapped.0.borrow().get(&self.file.id()).cloned()
    }

    fn resize_mirror(&self) -> nix::Result<()> {
        self.mirror().map_or(Ok(()), |mirror| mirror.memory.set_len(self.size()).map_err(host_errno))
    }

    /// The real file that guests map in place of this one.
    pub(crate) async fn ensure_mirror(&self) -> nix::Result<Rc<Mirror>> {
        let _guard = self.inode.writing.lock().await;
        if let Some(mirror) = self.mirror() {
            return Ok(mirror);
        }
        let mirror = Rc::new(Mirror::new(self.size())?);
        let mut offset = 0;
        while offset < self.size() {
            let bytes = self.read_disk(offset, PART_BYTES as usize).await?;
            // Holes stay holes, and take no memory.
            if bytes.iter().any(|byte| *byte != 0) {
                mirror.memory.write_all_at(&bytes, offset).map_err(host_errno)?;
            }
            offset += bytes.len() as u64;
        }
        self.mapped.0.borrow_mut().insert(self.file.id(), Rc::clone(&mirror));
        Ok(mirror)
    }

    /// Drops the mirror, unless a write is on its way there. Returns whether it did.
    pub(crate) fn release_mirror(&self) -> bool {
        let Some(_guard) = self.inode.writing.try_lock() else { return false };
        self.collect_stores(WHOLE_FILE);
        self.mapped.0.borrow_mut().remove(&self.file.id());
        true
    }

    /// Turns the stores into a part of the mirror into unsynced writes.
    pub(crate) fn collect_stores(&self, bytes: Range<u64>) {
        let Some(mirror) = self.mirror() else { return };
        mirror.collect(&self.file, bytes, |offset, page| {
            self.file.store(offset, page);
            self.observe(Observation::Write { file: self.file.id(), offset, bytes: page });
        });
    }
}

impl Drop for VolumeFile {
    fn drop(&mut self) {
        for owner in [LockOwner::Description(self.number), LockOwner::Flock(self.number)] {
            self.inode.locks.borrow_mut().unlock(owner, 0..u64::MAX);
        }
    }
}
