//! Calls on open files, other than reading, writing and locking.

use std::os::unix::ffi::OsStrExt;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;
use sim::SyncScope;

use super::arguments::{Fd, Flags, PathAt};
use super::{Call, Exception, Reply};
use crate::abi::Span;
use crate::files::{Content, FolderLine, OpenFile, Opening};
use crate::gap::Feature;
use crate::signal::Signal;

/// The layout of the entries of a folder.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryFormat {
    /// `struct linux_dirent64` of `include/linux/dirent.h`: the type precedes the name.
    Current,
    /// `struct linux_dirent` of `fs/readdir.c`: the type is the last byte.
    Old,
}

/// The fields that both formats begin with.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, packed)]
struct EntryHeader {
    inode: u64,
    next_position: u64,
    /// With the name and its padding.
    len: u16,
}

impl Call<'_> {
    pub(super) fn seek(&self, descriptor: Fd, offset: u64, whence: i32) -> Reply {
        let description = self.description(descriptor)?;
        let file = description.file().ok_or(Errno::ESPIPE)?;
        let position = match whence {
            _ if matches!(file.content, Content::Device(_)) => Some(0),
            libc::SEEK_SET => Some(offset),
            libc::SEEK_CUR => file.position.get().checked_add_signed(offset as i64),
            libc::SEEK_END => file.size().checked_add_signed(offset as i64),
            libc::SEEK_DATA | libc::SEEK_HOLE => Some(file.seek_extent(offset, whence == libc::SEEK_DATA)?),
            _ => None,
        };
        let position = position.filter(|position| *position as i64 >= 0).ok_or(Errno::EINVAL)?;
        file.position.set(position);
        Ok(position)
    }

    pub(super) fn read_directory(&self, descriptor: Fd, buffer: Span, format: EntryFormat) -> Reply {
        let description = self.description(descriptor)?;
        let Some(OpenFile { entry, position, content: Content::Folder(entries), .. }) = description.file()
        else {
            return Err(Errno::ENOTDIR.into());
        };
        // A hash from another opening is a valid place to begin.
        let resumes = entries.borrow().is_empty() && self.kernel.files.orders.get().is_some();
        if position.get() == 0 || resumes || entry.is_removed() {
            entries.replace(self.caller().lines_of(entry)?);
        }
        let entries = entries.borrow();
        let mut bytes = Vec::new();
        for line in &entries[entries.partition_point(|line| line.position < position.get())..] {
            let FolderLine { name, entry: listed, .. } = line;
            let size = (size_of::<EntryHeader>() + name.len() + 2).next_multiple_of(8);
            let end = bytes.len() + size;
            if end > buffer.len as u32 as usize {
                return if bytes.is_empty() {
                    Err(Errno::EINVAL.into())
                } else {
                    self.scatter(&[buffer], &bytes)
                };
            }
            position.set(line.position + 1);
            bytes.extend(bytes_of(&EntryHeader {
                inode: listed.inode,
                next_position: position.get(),
                len: size as u16,
            }));
            // `IFTODT` of readdir(3).
            let kind = (listed.format >> 12) as u8;
            bytes.extend((format == EntryFormat::Current).then_some(kind));
            bytes.extend(name.as_bytes());
            bytes.resize(end - 1, 0);
            bytes.push(if format == EntryFormat::Old { kind } else { 0 });
        }
        self.scatter(&[buffer], &bytes)
    }

    pub(super) async fn sync(&self, descriptor: Fd, scope: SyncScope) -> Reply {
        self.description(descriptor)?.file().ok_or(Errno::EINVAL)?.sync(self.kernel, scope).await?;
        Ok(0)
    }

    pub(super) async fn sync_all(&self) -> Reply {
        let synced = self.kernel.files.disk.sync_all().await;
        self.kernel.mappings.after_sync();
        Ok(synced.map(|()| 0)?)
    }

    pub(super) async fn sync_file_system(&self, descriptor: Fd) -> Reply {
        if self.opened_entry(descriptor)?.inode.is_on_disk() { self.sync_all().await } else { Ok(0) }
    }

    /// Fails if a file may not grow to a size, because of `RLIMIT_FSIZE`.
    fn require_room(&self, file: &OpenFile, size: u64) -> nix::Result<()> {
        if size > self.thread.process.limits().file_bytes().max(file.size()) {
            return Err(self.exceed_file_size());
        }
        Ok(())
    }

    pub(super) fn exceed_file_size(&self) -> Errno {
        self.thread.signals.add(Signal::new(libc::SIGXFSZ, libc::SI_USER, self.thread.process.id));
        Errno::EFBIG
    }

    /// The checks are those of `vfs_fallocate`.
    pub(super) async fn allocate(&self, descriptor: Fd, mode: Flags, offset: u64, len: u64) -> Reply {
        const PUNCH_HOLE: i32 = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        let description = self.description(descriptor)?;
        if (offset as i64) < 0 || len as i64 <= 0 {
            return Err(Errno::EINVAL.into());
        }
        // Btrfs and tmpfs cannot shift a file's content either.
        if mode.has(libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE) {
            return Err(Exception::Lacks(Feature::AllocationMode, Errno::EOPNOTSUPP));
        }
        if mode.0 != PUNCH_HOLE && mode.has(!(libc::FALLOC_FL_KEEP_SIZE | libc::FALLOC_FL_ZERO_RANGE)) {
            return Err(Errno::EOPNOTSUPP.into());
        }
        let file = match description.file() {
            _ if !description.may_write() => return Err(Errno::EBADF.into()),
            Some(file) if file.is_regular() => file,
            None if description.metadata().format == libc::S_IFIFO => return Err(Errno::ESPIPE.into()),
            _ => return Err(Errno::ENODEV.into()),
        };
        if !mode.has(libc::FALLOC_FL_KEEP_SIZE) {
            self.require_room(file, offset + len)?;
        }
        self.kernel.settle_space();
        file.allocate(self.kernel, mode.0, offset..offset + len).await?;
        Ok(0)
    }

    async fn resize_file(&self, file: &OpenFile, len: u64) -> Reply {
        if !file.is_regular() || (len as i64) < 0 {
            return Err(Errno::EINVAL.into());
        }
        self.require_room(file, len)?;
        file.resize(self.kernel, len).await?;
        Ok(0)
    }

    pub(super) async fn resize(&self, descriptor: Fd, len: u64) -> Reply {
        let description = self.description(descriptor)?;
        if !description.may_write() {
            return Err(Errno::EINVAL.into());
        }
        self.resize_file(description.file().ok_or(Errno::EINVAL)?, len).await
    }

    pub(super) async fn truncate(&self, path: PathAt, len: u64) -> Reply {
        if (len as i64) < 0 {
            return Err(Errno::EINVAL.into());
        }
        let entry = self.resolve(path, Flags::NONE)?;
        match entry.inode.format {
            libc::S_IFREG => entry.require(&self.caller().credentials(), libc::W_OK)?,
            libc::S_IFDIR => return Err(Errno::EISDIR.into()),
            _ => return Err(Errno::EINVAL.into()),
        }
        let file = self.caller().open_at_once(Opening { entry, is_new: false }, libc::O_WRONLY)?;
        self.resize_file(&file, len).await
    }

    /// The checks of `fadvise64` and its relatives.
    pub(super) fn check_hint(&self, descriptor: Fd) -> Reply {
        self.description(descriptor)?.file().ok_or(Errno::ESPIPE)?;
        Ok(0)
    }
}
