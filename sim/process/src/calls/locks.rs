//! Calls that lock files (flock(2), and "Advisory record locking" in fcntl(2)).

use std::mem::offset_of;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Fd, Flags};
use super::{Call, Patience, Reply};
use crate::abi::Ptr;
use crate::descriptor::Description;
use crate::files::{Lock, LockOwner, OpenFile, WHOLE_FILE};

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

impl RecordLock {
    /// The bytes that it covers (`flock64_to_posix_lock` in `fs/locks.c`).
    fn bytes(&self, file: &OpenFile) -> nix::Result<std::ops::Range<u64>> {
        let origin = match self.whence.into() {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => file.position.get(),
            libc::SEEK_END => file.size(),
            _ => return Err(Errno::EINVAL),
        };
        let start = origin.checked_add_signed(self.start as i64).ok_or(Errno::EINVAL)?;
        let end = start.checked_add_signed(self.len).ok_or(Errno::EINVAL)?;
        Ok(if self.len == 0 { start..u64::MAX } else { start.min(end)..start.max(end) })
    }
}

impl From<Lock> for RecordLock {
    fn from(Lock { owner, bytes, is_exclusive }: Lock) -> Self {
        Self {
            kind: if is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as i16,
            start: bytes.start,
            len: if bytes.end == u64::MAX { 0 } else { (bytes.end - bytes.start) as i64 },
            holder: if let LockOwner::Process(_, id) = owner { id } else { -1 },
            ..Self::zeroed()
        }
    }
}

impl Call<'_> {
    pub(super) async fn flock(&self, descriptor: Fd, operation: Flags) -> Reply {
        let description = self.description(descriptor)?;
        let kind = operation.0 & !libc::LOCK_NB;
        if ![libc::LOCK_SH, libc::LOCK_EX, libc::LOCK_UN].contains(&kind) {
            return Err(Errno::EINVAL.into());
        }
        let file = description.file().ok_or(Errno::ENOLCK)?;
        let lock = Lock {
            owner: LockOwner::Flock(file.node, file.number),
            bytes: WHOLE_FILE,
            is_exclusive: kind == libc::LOCK_EX,
        };
        // A conversion first gives up the old lock.
        self.unlock(file, &lock);
        if kind == libc::LOCK_UN { Ok(0) } else { self.lock(file, lock, !operation.has(libc::LOCK_NB)).await }
    }

    /// The commands of `fcntl` that take a `struct flock`.
    pub(super) async fn lock_record(
        &self,
        description: &Description,
        command: i32,
        record: Ptr<RecordLock>,
    ) -> Reply {
        let file = description.file().ok_or(Errno::ENOLCK)?;
        let given = self.tracee.load(record)?;
        let is_of_description = command >= libc::F_OFD_GETLK;
        if is_of_description && given.holder != 0 {
            return Err(Errno::EINVAL.into());
        }
        let owner = if is_of_description {
            LockOwner::Description(file.node, file.number)
        } else {
            LockOwner::Process(file.node, self.thread.process.id)
        };
        let kind = i32::from(given.kind);
        let lock = Lock { owner, bytes: given.bytes(file)?, is_exclusive: kind == libc::F_WRLCK };
        let is_test = matches!(command, libc::F_GETLK | libc::F_OFD_GETLK);
        match kind {
            libc::F_RDLCK | libc::F_WRLCK if is_test => match file.entry.inode.locks.borrow().conflict(&lock)
            {
                Some(conflict) => self.put(record, conflict.into()),
                None => self.put(record.field(offset_of!(RecordLock, kind)), libc::F_UNLCK as i16),
            },
            libc::F_RDLCK if !description.may_read() => Err(Errno::EBADF.into()),
            libc::F_WRLCK if !description.may_write() => Err(Errno::EBADF.into()),
            libc::F_RDLCK | libc::F_WRLCK => {
                self.lock(file, lock, matches!(command, libc::F_SETLKW | libc::F_OFD_SETLKW)).await
            }
            libc::F_UNLCK if !is_test => {
                self.unlock(file, &lock);
                Ok(0)
            }
            _ => Err(Errno::EINVAL.into()),
        }
    }

    fn unlock(&self, file: &OpenFile, lock: &Lock) {
        if file.entry.inode.locks.borrow_mut().unlock(lock.owner, lock.bytes.clone()) {
            self.kernel.changes.announce();
        }
    }

    async fn lock(&self, file: &OpenFile, lock: Lock, blocks: bool) -> Reply {
        let waits = &self.kernel.lock_waits;
        let attempt = || {
            waits.end(self.thread.id);
            let mut locks = file.entry.inode.locks.borrow_mut();
            let Some(conflict) = locks.conflict(&lock) else {
                locks.lock(lock.clone());
                return Ok(0);
            };
            match (lock.owner, conflict.owner) {
                (LockOwner::Process(here, own), LockOwner::Process(there, holder))
                    if blocks && here == there && !waits.begin(self.thread.id, own, holder) =>
                {
                    Err(Errno::EDEADLK)
                }
                _ => Err(Errno::EAGAIN),
            }
        };
        let locked = self.blocking(Patience::of(blocks), attempt).await;
        waits.end(self.thread.id);
        // An exclusive lock may have become a shared one.
        self.kernel.changes.announce();
        locked
    }
}
