//! The shared memory and the semaphores of System V (sysvipc(7)). A restart removes them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

/// From `include/uapi/linux/sem.h`.
pub(crate) const SEMVMX: i32 = 32_767;

#[derive(Default)]
pub(crate) struct Ipc {
    pub(crate) segments: IpcTable<Segment>,
    pub(crate) semaphores: IpcTable<SemaphoreSet>,
}

pub(crate) struct IpcObject<T> {
    pub(crate) key: Cell<i32>,
    pub(crate) mode: Cell<u32>,
    /// The bytes of a segment, or the semaphores of a set.
    pub(crate) size: u64,
    pub(crate) creator: i32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    /// The wall clock at its creation, and at its latest use.
    pub(crate) created: u64,
    pub(crate) used: Cell<u64>,
    pub(crate) content: T,
}

pub(crate) struct Segment {
    pub(crate) memory: Rc<File>,
    /// Identifies it in the real memory map of a guest.
    pub(crate) inode: u64,
}

pub(crate) struct SemaphoreSet {
    pub(crate) values: RefCell<Vec<i32>>,
    /// The process that has changed each last.
    pub(crate) users: RefCell<Vec<i32>>,
    /// What the end of a process adds to a semaphore, by process and index.
    pub(crate) undos: RefCell<BTreeMap<(i32, usize), i32>>,
    /// What each sleeping thread waits for.
    pub(crate) waiters: RefCell<BTreeMap<i32, SemaphoreWait>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SemaphoreWait {
    pub(crate) index: usize,
    /// Whether it waits for zero, and not for an increase.
    pub(crate) is_for_zero: bool,
}

pub(crate) struct IpcTable<T> {
    pub(crate) objects: RefCell<BTreeMap<i32, Rc<IpcObject<T>>>>,
    next_id: Cell<i32>,
}

impl<T> Default for IpcTable<T> {
    fn default() -> Self {
        Self { objects: RefCell::default(), next_id: Cell::new(0) }
    }
}

impl<T> IpcTable<T> {
    pub(crate) fn get(&self, id: i32) -> nix::Result<Rc<IpcObject<T>>> {
        self.objects.borrow().get(&id).cloned().ok_or(Errno::EINVAL)
    }

    /// The id for a key, by the rules of `ipcget` in `ipc/util.c`.
    pub(crate) fn find_or_create(
        &self,
        key: i32,
        size: u64,
        flags: i32,
        create: impl FnOnce() -> nix::Result<IpcObject<T>>,
    ) -> nix::Result<i32> {
        let mut objects = self.objects.borrow_mut();
        let is_private = key == libc::IPC_PRIVATE;
        let creates = flags & libc::IPC_CREAT != 0;
        match objects.iter().find(|(_, object)| !is_private && object.key.get() == key) {
            Some(_) if creates && flags & libc::IPC_EXCL != 0 => Err(Errno::EEXIST),
            Some((_, object)) if size > object.size => Err(Errno::EINVAL),
            Some((id, _)) => Ok(*id),
            None if !creates && !is_private => Err(Errno::ENOENT),
            None if size == 0 => Err(Errno::EINVAL),
            None => {
                let id = self.next_id.replace(self.next_id.get() + 1);
                objects.insert(id, Rc::new(create()?));
                Ok(id)
            }
        }
    }
}

impl Ipc {
    pub(crate) fn is_empty(&self) -> bool {
        self.segments.objects.borrow().is_empty() && self.semaphores.objects.borrow().is_empty()
    }

    /// Applies the `SEM_UNDO` of a process that has ended.
    pub(crate) fn undo_semaphores(&self, process: i32) {
        for set in self.semaphores.objects.borrow().values().map(|object| &object.content) {
            for ((_, index), change) in
                set.undos.borrow_mut().extract_if(.., |(owner, _), _| *owner == process)
            {
                let value = &mut set.values.borrow_mut()[index];
                *value = (*value + change).clamp(0, SEMVMX);
            }
        }
    }
}
