//! Calls on open files, other than reading and writing.

use std::mem::offset_of;
use std::ops::Range;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;
use sim::SyncScope;

use super::arguments::{Fd, Flags};
use super::{Call, Exception, Patience, Reply};
use crate::abi::{Ptr, Span};
use crate::descriptor::{Description, Object};
use crate::files::{Content, Lock, LockOwner, Metadata, OpenFile, Place, VolumeFile, WHOLE_FILE};
use crate::gap::Feature;

/// `struct linux_dirent64` of `include/linux/dirent.h`, up to its name.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, packed)]
struct EntryHeader {
    inode: u64,
    next_position: u64,
    /// With the name and its padding.
    len: u16,
    kind: u8,
}

/// `struct flock` of `include/uapi/asm-generic/fcntl.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct RecordLock {
    kind: i16,
    whence: i16,
    padding: u32,
    start: u64,
    /// Zero means all bytes from the start on.
    len: i64,
    holder: i32,
    end_padding: u32,
}
const _: () = assert!(size_of::<RecordLock>() == size_of::<libc::flock>());

impl Call<'_> {
    pub(super) async fn seek(&self, descriptor: Fd, offset: u64, whence: i32) -> Reply {
        let description = self.description(descriptor)?;
        let Object::File(file) = &description.object else { return Err(Errno::ESPIPE.into()) };
        let size =
            async || self.kernel.files.metadata_of(file, self.thread).await.map(|metadata| metadata.size);
        let position = match whence {
            libc::SEEK_SET => Some(offset),
            libc::SEEK_CUR => file.position.get().checked_add_signed(offset as i64),
            libc::SEEK_END => size().await?.checked_add_signed(offset as i64),
            // A file system may treat a whole file as data.
            libc::SEEK_DATA | libc::SEEK_HOLE if offset >= size().await? => return Err(Errno::ENXIO.into()),
            libc::SEEK_DATA => Some(offset),
            libc::SEEK_HOLE => Some(size().await?),
            _ => None,
        };
        let position = position.filter(|position| *position as i64 >= 0).ok_or(Errno::EINVAL)?;
        file.position.set(position);
        Ok(position)
    }

    /// The position of a folder counts its entries.
    pub(super) async fn read_directory(&self, descriptor: Fd, buffer: Span) -> Reply {
        let description = self.description(descriptor)?;
        let Object::File(OpenFile { path, position, content: Content::Directory(entries) }) =
            &description.object
        else {
            return Err(Errno::ENOTDIR.into());
        };
        if position.get() == 0 {
            entries.replace(self.kernel.files.list(path).await?);
        }
        let mut bytes = Vec::new();
        for (name, kind) in entries.borrow().iter().skip(position.get() as usize) {
            let size = (size_of::<EntryHeader>() + name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + size;
            if end > buffer.len as u32 as usize {
                return if bytes.is_empty() {
                    Err(Errno::EINVAL.into())
                } else {
                    self.scatter(&[buffer], &bytes)
                };
            }
            position.update(|position| position + 1);
            let inode = Metadata::made_up(0, name).inode;
            let header = EntryHeader { inode, next_position: position.get(), len: size as u16, kind: *kind };
            bytes.extend(bytes_of(&header));
            bytes.extend(name.bytes());
            bytes.resize(end, 0);
        }
        self.scatter(&[buffer], &bytes)
    }

    pub(super) async fn sync(&self, descriptor: Fd, scope: SyncScope) -> Reply {
        let description = self.description(descriptor)?;
        let Object::File(file) = &description.object else { return Err(Errno::EINVAL.into()) };
        match (&file.content, self.kernel.files.place(&file.path)) {
            (Content::Volume(file), _) => self.sync_range(file, WHOLE_FILE, scope).await?,
            (Content::Directory(_), Place::Volume(volume, within)) => volume.sync_directory(&within).await?,
            _ => {}
        }
        Ok(0)
    }

    pub(super) async fn sync_range(
        &self,
        file: &VolumeFile,
        bytes: Range<u64>,
        scope: SyncScope,
    ) -> nix::Result<()> {
        let synced = file.sync(bytes, scope).await;
        self.kernel.mappings.after_sync();
        synced
    }

    pub(super) async fn sync_all(&self) -> Reply {
        let synced = self.kernel.files.disk().sync_all().await;
        self.kernel.mappings.after_sync();
        Ok(synced.map(|()| 0)?)
    }

    pub(super) async fn sync_file_system(&self, descriptor: Fd) -> Reply {
        if self.is_on_disk(descriptor)? { self.sync_all().await } else { Ok(0) }
    }

    pub(super) fn is_on_disk(&self, descriptor: Fd) -> Result<bool, Exception> {
        let description = self.description(descriptor)?;
        Ok(matches!(&description.object, Object::File(file) if self.kernel.files.is_on_disk(&file.path)))
    }

    pub(super) async fn allocate(&self, descriptor: Fd, mode: Flags, offset: u64, len: u64) -> Reply {
        let description = self.description(descriptor)?;
        if (offset as i64) < 0 || len as i64 <= 0 {
            return Err(Errno::EINVAL.into());
        }
        if mode.has(!libc::FALLOC_FL_KEEP_SIZE) {
            return Err(Exception::Lacks(Feature::AllocationMode, Errno::EOPNOTSUPP));
        }
        if !description.has(libc::O_ACCMODE) {
            return Err(Errno::EBADF.into());
        }
        self.kernel.settle_space();
        let file = on_volume(&description).ok_or(Errno::ENODEV)?;
        file.reserve(offset..offset + len, mode.has(libc::FALLOC_FL_KEEP_SIZE)).await?;
        Ok(0)
    }

    pub(super) async fn resize(&self, descriptor: Fd, len: u64) -> Reply {
        let description = self.description(descriptor)?;
        let file = on_volume(&description).filter(|_| description.has(libc::O_ACCMODE) && len as i64 >= 0);
        file.ok_or(Errno::EINVAL)?.resize(len).await?;
        Ok(0)
    }

    pub(super) async fn flock(&self, descriptor: Fd, operation: Flags) -> Reply {
        let description = self.description(descriptor)?;
        // No guest can change any other file, so a lock on it would guard nothing.
        let Some(file) = on_volume(&description) else { return Ok(0) };
        let is_exclusive = operation.has(libc::LOCK_EX);
        let lock = Lock { owner: LockOwner::Flock(file.number), bytes: 0..u64::MAX, is_exclusive };
        self.set_lock(file, lock, operation.has(libc::LOCK_UN), !operation.has(libc::LOCK_NB)).await
    }

    /// The commands of `fcntl` that take a `struct flock`.
    pub(super) async fn lock_record(
        &self,
        description: &Description,
        command: i32,
        record: Ptr<RecordLock>,
    ) -> Reply {
        let (Object::File(OpenFile { position, .. }), Some(file)) =
            (&description.object, on_volume(description))
        else {
            return Err(Errno::ENOLCK.into());
        };
        let RecordLock { kind, whence, start, len, .. } = self.tracee.load(record)?;
        let kind = i32::from(kind);
        let start = start.wrapping_add(match i32::from(whence) {
            libc::SEEK_CUR => position.get(),
            libc::SEEK_END => file.size(),
            _ => 0,
        });
        let end = start.saturating_add_signed(len);
        let bytes = if len == 0 { start..u64::MAX } else { start.min(end)..start.max(end) };
        let owner = match command >= libc::F_OFD_GETLK {
            true => LockOwner::Description(file.number),
            false => LockOwner::Process(self.thread.process.id),
        };
        let lock = Lock { owner, bytes, is_exclusive: kind == libc::F_WRLCK };
        if !matches!(command, libc::F_GETLK | libc::F_OFD_GETLK) {
            let blocks = matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW);
            return self.set_lock(file, lock, kind == libc::F_UNLCK, blocks).await;
        }
        let Some(Lock { owner, bytes, is_exclusive }) = file.inode.locks.borrow().conflict(&lock) else {
            return self.put(record.field(offset_of!(RecordLock, kind)), libc::F_UNLCK as i16);
        };
        let kind = if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
        let len = if bytes.end == u64::MAX { 0 } else { bytes.end - bytes.start };
        let holder = if let LockOwner::Process(id) = owner { id } else { -1 };
        let conflict = RecordLock {
            kind: kind as i16,
            start: bytes.start,
            len: len as i64,
            holder,
            ..RecordLock::zeroed()
        };
        self.put(record, conflict)
    }

    async fn set_lock(&self, file: &VolumeFile, lock: Lock, unlocks: bool, blocks: bool) -> Reply {
        let locks = &file.inode.locks;
        if unlocks {
            locks.borrow_mut().unlock(lock.owner, lock.bytes);
        } else {
            self.blocking(Patience::of(blocks), || {
                let mut locks = locks.borrow_mut();
                locks.conflict(&lock).is_none().then(|| locks.lock(lock.clone())).ok_or(Errno::EAGAIN)
            })
            .await?;
        }
        self.kernel.changes.announce();
        Ok(0)
    }
}

fn on_volume(description: &Description) -> Option<&VolumeFile> {
    if let Object::File(OpenFile { content: Content::Volume(file), .. }) = &description.object {
        Some(file)
    } else {
        None
    }
}
