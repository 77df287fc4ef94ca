//! The threads that wait on futexes (futex(2)). The real kernel never sees a thread wait.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;

use bytemuck::{Pod, Zeroable};
use nix::libc;

use crate::abi::{PAGE_BYTES, Ptr};
use crate::thread::Thread;

/// From `include/uapi/linux/futex.h`. It ends a list with a cycle.
const ROBUST_LIST_LIMIT: usize = 2048;
pub(crate) const FUTEX_BITSET_MATCH_ANY: u32 = u32::MAX;

/// `struct robust_list_head` of `include/uapi/linux/futex.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct RobustList {
    first: u64,
    /// From an entry to its futex.
    offset: i64,
    /// The entry that the thread is adding or removing.
    pending: u64,
}

/// A word in the memory of a thread.
pub(crate) struct FutexKey {
    address: u64,
    is_shared: bool,
    /// The real inode and the offset of a word in shared memory. Reading the map is slow, so few keys get it.
    place: OnceCell<Option<(u64, u64)>>,
}

struct Waiter {
    thread: Rc<Thread>,
    key: FutexKey,
    bits: u32,
}

impl FutexKey {
    pub(crate) fn new(word: Ptr<u32>, is_shared: bool) -> Self {
        Self { address: word.address, is_shared, place: OnceCell::new() }
    }

    fn place(&self, thread: &Thread) -> Option<(u64, u64)> {
        *self.place.get_or_init(|| {
            let region =
                thread.tracee.regions().into_iter().find(|it| it.addresses.contains(&self.address))?;
            region.is_shared().then(|| (region.inode, region.offset_of(self.address)))
        })
    }
}

impl Waiter {
    fn waits_on(&self, thread: &Thread, key: &FutexKey) -> bool {
        if self.thread.process.id == thread.process.id && self.key.address == key.address {
            return true;
        }
        let may_meet =
            self.key.is_shared && key.is_shared && self.key.address % PAGE_BYTES == key.address % PAGE_BYTES;
        may_meet && self.key.place(&self.thread).is_some_and(|place| Some(place) == key.place(thread))
    }
}

/// The waiting threads, the longest first. In each method, `thread` is the one whose memory has the key.
#[derive(Default)]
pub(crate) struct FutexQueue(RefCell<Vec<Waiter>>);

impl FutexQueue {
    pub(crate) fn add(&self, thread: &Rc<Thread>, key: FutexKey, bits: u32) {
        self.0.borrow_mut().push(Waiter { thread: Rc::clone(thread), key, bits });
    }

    pub(crate) fn wake(&self, thread: &Thread, key: &FutexKey, most: u32, bits: u32) -> u64 {
        let mut waiters = self.0.borrow_mut();
        let woken = waiters.extract_if(.., |waiter| waiter.bits & bits != 0 && waiter.waits_on(thread, key));
        let mut count = 0;
        for waiter in woken.take(most as usize) {
            waiter.thread.task.wake();
            count += 1;
        }
        count
    }

    pub(crate) fn requeue(&self, thread: &Thread, key: &FutexKey, most: u32, to: Ptr<u32>) -> u64 {
        let mut count = 0;
        for waiter in self.0.borrow_mut().iter_mut().filter(|it| it.waits_on(thread, key)).take(most as usize)
        {
            // The new word may have another address in the waiter's process.
            let address = to.address.wrapping_add(waiter.key.address.wrapping_sub(key.address));
            waiter.key = FutexKey::new(Ptr::new(address), key.is_shared);
            count += 1;
        }
        count
    }

    pub(crate) fn is_waiting(&self, thread: i32) -> bool {
        self.0.borrow().iter().any(|waiter| waiter.thread.id == thread)
    }

    pub(crate) fn cancel(&self, thread: i32) {
        self.0.borrow_mut().retain(|waiter| waiter.thread.id != thread);
    }

    /// Tells the thread that joins one that ends (set_tid_address(2)).
    pub(crate) fn clear_thread_id(&self, thread: &Thread) {
        let word = Ptr::new(thread.clear_at_exit.take());
        if !word.is_null() && thread.tracee.store(word, 0).is_ok() {
            self.wake(thread, &FutexKey::new(word, false), 1, FUTEX_BITSET_MATCH_ANY);
        }
    }

    /// Marks the robust futexes of a thread that ends (`exit_robust_list` in `kernel/futex/core.c`).
    pub(crate) fn release_robust(&self, thread: &Thread) {
        self.cancel(thread.id);
        let head = thread.robust_list.take();
        let Ok(list) = thread.tracee.load(Ptr::<RobustList>::new(head)) else { return };
        // The lowest bit of an entry marks priority inheritance.
        let next = |entry: &u64| thread.tracee.load(Ptr::<u64>::new(entry & !1)).ok();
        let held = std::iter::successors(Some(list.first), next).take_while(|entry| *entry != head);
        for entry in held.take(ROBUST_LIST_LIMIT).chain([list.pending]).filter(|entry| *entry != 0) {
            let word = Ptr::<u32>::new((entry & !1).wrapping_add_signed(list.offset));
            let Ok(value) = thread.tracee.load(word) else { continue };
            if value & libc::FUTEX_TID_MASK == thread.id as u32 {
                // A store fails only if the guest has made its lock read-only.
                let _ = thread.tracee.store(word, value & libc::FUTEX_WAITERS | libc::FUTEX_OWNER_DIED);
            }
            self.wake(thread, &FutexKey::new(word, true), 1, FUTEX_BITSET_MATCH_ANY);
        }
    }
}
