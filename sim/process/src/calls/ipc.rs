//! The calls on the shared memory and the semaphores of System V.

use std::cell::{Cell, RefCell};
use std::os::unix::fs::MetadataExt;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;
use nix::sys::memfd::MFdFlags;

use super::arguments::{Array, Flags, Variadic};
use super::memory::NO_FILE;
use super::{Call, Patience, Reply, never_restart};
use crate::abi::{PAGE_BYTES, Ptr, SECOND};
use crate::arch::Sysno;
use crate::arch::layouts::SemaphorePadding;
use crate::credentials::Principal;
use crate::files::host_errno;
use crate::ipc::{IpcObject, SEMVMX, Segment, SemaphoreSet, SemaphoreWait};
use crate::observer::Observation;
use crate::trace::Region;

// The defaults in `include/uapi/linux/sem.h`.
const SEMMSL: u64 = 32_000;
const SEMOPM: u64 = 500;
/// The C library may add this to a command (`include/uapi/linux/ipc.h`).
const IPC_64: i32 = 0x100;
/// The mode bit of a removed segment (`ipc/shm.c`).
const SHM_DEST: u32 = 0o1000;

/// `struct ipc64_perm` of `include/uapi/asm-generic/ipcbuf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Permissions {
    key: i32,
    /// The user and the group of its owner, and then of its creator.
    ids: [u32; 4],
    mode: u32,
    unused: [u64; 3],
}

/// `struct shmid64_ds` of `include/uapi/asm-generic/shmbuf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct SegmentStatus {
    permissions: Permissions,
    size: u64,
    attached: u64,
    detached: u64,
    changed: u64,
    creator: i32,
    last_user: i32,
    attachments: u64,
    unused: [u64; 2],
}
const _: () = assert!(size_of::<SegmentStatus>() == size_of::<libc::shmid_ds>());

/// `struct semid64_ds` of `include/uapi/asm-generic/sembuf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct SetStatus {
    permissions: Permissions,
    operated: u64,
    padding: SemaphorePadding,
    changed: u64,
    more_padding: SemaphorePadding,
    size: u64,
    unused: [u64; 2],
}
const _: () = assert!(size_of::<SetStatus>() == size_of::<libc::semid_ds>());

/// `struct sembuf` of `include/uapi/linux/sem.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct SemaphoreOperation {
    index: u16,
    change: i16,
    flags: i16,
}

impl<T> From<&IpcObject<T>> for Permissions {
    fn from(object: &IpcObject<T>) -> Self {
        Self {
            key: object.key.get(),
            ids: [object.user, object.group, object.user, object.group],
            mode: object.mode.get(),
            unused: [0; 3],
        }
    }
}

fn shows(region: &Region, segment: &Segment) -> bool {
    region.is_of_supervisor() && region.inode == segment.inode
}

impl Call<'_> {
    fn ipc_object<T>(&self, key: i32, size: u64, flags: Flags, content: T) -> IpcObject<T> {
        IpcObject {
            key: Cell::new(key),
            mode: Cell::new(flags.0 as u32 & 0o777),
            size,
            creator: self.thread.process.id,
            user: self.ids(Principal::User).effective,
            group: self.ids(Principal::Group).effective,
            created: self.kernel.wall(),
            used: Cell::new(0),
            content,
        }
    }

    fn set_permissions<T>(&self, object: &IpcObject<T>, status: Variadic) -> Reply {
        let given = self.tracee.load(status.pointer::<Permissions>())?.mode;
        object.mode.update(|mode| mode & !0o777 | given & 0o777);
        Ok(0)
    }

    pub(super) fn find_segment(&self, key: i32, size: u64, flags: Flags) -> Reply {
        // The machine has no huge pages.
        if flags.has(libc::SHM_HUGETLB) {
            return Err(Errno::ENOMEM.into());
        }
        let create = || {
            let memory = self.kernel.files.anonymous_file(MFdFlags::empty())?;
            memory
                .set_len(size.checked_next_multiple_of(PAGE_BYTES).ok_or(Errno::EINVAL)?)
                .map_err(host_errno)?;
            let inode = memory.metadata().map_err(host_errno)?.ino();
            Ok(self.ipc_object(key, size, flags, Segment { memory, inode }))
        };
        Ok(self.kernel.ipc.segments.find_or_create(key, size, flags.0, create)? as u64)
    }

    /// The real memory maps count them, so `fork`, `exec` and `exit` need no bookkeeping.
    fn attachments(&self, segment: &Segment) -> usize {
        let threads = self.kernel.threads.borrow();
        let regions = threads.values().filter(|it| it.id == it.process.id).flat_map(|it| it.tracee.regions());
        regions.filter(|region| region.offset == 0 && shows(region, segment)).count()
    }

    fn forget_unused_segments(&self) {
        let is_used =
            |it: &IpcObject<Segment>| it.mode.get() & SHM_DEST == 0 || self.attachments(&it.content) > 0;
        self.kernel.ipc.segments.objects.borrow_mut().retain(|_, object| is_used(object));
    }

    pub(super) fn attach_segment(&self, id: i32, start: Ptr<u8>, flags: Flags) -> Reply {
        self.forget_unused_segments();
        let object = self.kernel.ipc.segments.get(id)?;
        let is_writable = !flags.has(libc::SHM_RDONLY);
        let protection = libc::PROT_READ | if is_writable { libc::PROT_WRITE } else { 0 };
        let address = start.address - if flags.has(libc::SHM_RND) { start.address % PAGE_BYTES } else { 0 };
        let placement = match address {
            0 => 0,
            _ if flags.has(libc::SHM_REMAP) => libc::MAP_FIXED,
            _ => libc::MAP_FIXED_NOREPLACE,
        };
        let arguments =
            [address, object.size, protection as u64, (libc::MAP_SHARED | placement) as u64, NO_FILE, 0];
        object.used.set(self.kernel.wall());
        (self.kernel.observer)(Observation::SharesMemory);
        let mapped = self.tracee.map(&object.content.memory, is_writable, arguments);
        Ok(mapped.map_err(|errno| if errno == Errno::EEXIST { Errno::EINVAL } else { errno })?)
    }

    pub(super) fn detach_segment(&self, start: Ptr<u8>) -> Reply {
        let region = self
            .tracee
            .regions()
            .into_iter()
            .find(|it| it.addresses.start == start.address && it.offset == 0);
        let region = region.ok_or(Errno::EINVAL)?;
        let objects = self.kernel.ipc.segments.objects.borrow().clone();
        let object = objects.values().find(|object| shows(&region, &object.content)).ok_or(Errno::EINVAL)?;
        self.tracee.call(Sysno::munmap, [start.address, object.size, 0, 0, 0, 0])?;
        self.forget_unused_segments();
        Ok(0)
    }

    pub(super) fn control_segment(&self, id: i32, command: i32, argument: Variadic) -> Reply {
        self.forget_unused_segments();
        let object = self.kernel.ipc.segments.get(id)?;
        match command & !IPC_64 {
            libc::IPC_RMID => {
                object.key.set(libc::IPC_PRIVATE);
                object.mode.update(|mode| mode | SHM_DEST);
                self.forget_unused_segments();
                Ok(0)
            }
            libc::IPC_SET => self.set_permissions(&object, argument),
            libc::IPC_STAT => {
                let status = SegmentStatus {
                    permissions: (&*object).into(),
                    size: object.size,
                    attached: object.used.get() / SECOND,
                    changed: object.created / SECOND,
                    creator: object.creator,
                    attachments: self.attachments(&object.content) as u64,
                    ..SegmentStatus::zeroed()
                };
                self.put_required(argument.pointer(), status)
            }
            // The machine never swaps.
            libc::SHM_LOCK | libc::SHM_UNLOCK => Ok(0),
            _ => Err(Errno::EINVAL.into()),
        }
    }

    pub(super) fn find_semaphores(&self, key: i32, size: u32, flags: Flags) -> Reply {
        let size = Some(u64::from(size)).filter(|size| *size <= SEMMSL).ok_or(Errno::EINVAL)?;
        let zeros = || RefCell::new(vec![0; size as usize]);
        let set = || SemaphoreSet {
            values: zeros(),
            users: zeros(),
            undos: RefCell::default(),
            waiters: RefCell::default(),
        };
        let create = || Ok(self.ipc_object(key, size, flags, set()));
        Ok(self.kernel.ipc.semaphores.find_or_create(key, size, flags.0, create)? as u64)
    }

    pub(super) async fn operate_semaphores(
        &self,
        id: i32,
        list: Array<SemaphoreOperation>,
        deadline: Option<u64>,
    ) -> Reply {
        let operations = match list.count as u32 as u64 {
            0 => return Err(Errno::EINVAL.into()),
            count @ ..=SEMOPM => self.tracee.load_all(list.first, count as usize)?,
            _ => return Err(Errno::E2BIG.into()),
        };
        let object = self.kernel.ipc.semaphores.get(id)?;
        let attempt =
            || self.try_operations(&*self.kernel.ipc.semaphores.get(id).or(Err(Errno::EIDRM))?, &operations);
        let patience = if operations.iter().any(|it| i32::from(it.flags) & libc::IPC_NOWAIT != 0) {
            Patience::None
        } else {
            deadline.map_or(Patience::Endless, Patience::Until)
        };
        let reply = self.blocking(patience, attempt).await;
        object.content.waiters.borrow_mut().remove(&self.thread.id);
        reply.map_err(never_restart)
    }

    /// Applies all operations, or none (semop(2)).
    fn try_operations(
        &self,
        object: &IpcObject<SemaphoreSet>,
        operations: &[SemaphoreOperation],
    ) -> nix::Result<u64> {
        let set = &object.content;
        let mut values = set.values.borrow().clone();
        for SemaphoreOperation { index, change, .. } in operations {
            let value = values.get_mut(usize::from(*index)).ok_or(Errno::EFBIG)?;
            *value += i32::from(*change);
            let is_for_zero = *change == 0;
            if *value < 0 || is_for_zero && *value != 0 {
                let wait = SemaphoreWait { index: usize::from(*index), is_for_zero };
                set.waiters.borrow_mut().insert(self.thread.id, wait);
                return Err(Errno::EAGAIN);
            }
            if *value > SEMVMX {
                return Err(Errno::ERANGE);
            }
        }
        set.values.replace(values);
        let process = self.thread.process.id;
        for SemaphoreOperation { index, change, flags } in operations {
            set.users.borrow_mut()[usize::from(*index)] = process;
            if i32::from(*flags) & libc::SEM_UNDO != 0 {
                *set.undos.borrow_mut().entry((process, usize::from(*index))).or_default() -=
                    i32::from(*change);
            }
        }
        object.used.set(self.kernel.wall());
        self.kernel.changes.announce();
        Ok(0)
    }

    pub(super) fn control_semaphores(&self, id: i32, index: u32, command: i32, argument: Variadic) -> Reply {
        let object = self.kernel.ipc.semaphores.get(id)?;
        let set = &object.content;
        let index = index as usize;
        let of_index = |all: &RefCell<Vec<i32>>| Ok(*all.borrow().get(index).ok_or(Errno::EINVAL)? as u64);
        self.kernel.changes.announce();
        match command & !IPC_64 {
            libc::IPC_RMID => {
                self.kernel.ipc.semaphores.objects.borrow_mut().remove(&id);
                Ok(0)
            }
            libc::IPC_SET => self.set_permissions(&object, argument),
            libc::IPC_STAT => {
                let status = SetStatus {
                    permissions: (&*object).into(),
                    operated: object.used.get() / SECOND,
                    changed: object.created / SECOND,
                    size: object.size,
                    ..SetStatus::zeroed()
                };
                self.put_required(argument.pointer(), status)
            }
            libc::GETVAL => of_index(&set.values),
            libc::GETPID => of_index(&set.users),
            libc::GETALL => self.put_all(
                argument.pointer(),
                &Vec::from_iter(set.values.borrow().iter().map(|it| *it as u16)),
            ),
            libc::SETVAL => self.set_semaphores(set, index, &[argument.int()]),
            libc::SETALL => {
                let values = self.tracee.load_all(argument.pointer::<u16>(), object.size as usize)?;
                self.set_semaphores(set, 0, &Vec::from_iter(values.into_iter().map(i32::from)))
            }
            command @ (libc::GETNCNT | libc::GETZCNT) => {
                of_index(&set.values)?;
                let wait = SemaphoreWait { index, is_for_zero: command == libc::GETZCNT };
                let threads = self.kernel.threads.borrow();
                // A killed thread has not removed its entry.
                let counts =
                    |(thread, own): &(&i32, &SemaphoreWait)| **own == wait && threads.contains_key(thread);
                Ok(set.waiters.borrow().iter().filter(counts).count() as u64)
            }
            _ => Err(Errno::EINVAL.into()),
        }
    }

    fn set_semaphores(&self, set: &SemaphoreSet, first: usize, values: &[i32]) -> Reply {
        if values.iter().any(|value| !(0..=SEMVMX).contains(value)) {
            return Err(Errno::ERANGE.into());
        }
        let indices = first..first + values.len();
        set.values.borrow_mut().get_mut(indices.clone()).ok_or(Errno::EINVAL)?.copy_from_slice(values);
        set.users.borrow_mut()[indices.clone()].fill(self.thread.process.id);
        set.undos.borrow_mut().retain(|(_, index), _| !indices.contains(index));
        Ok(0)
    }
}
