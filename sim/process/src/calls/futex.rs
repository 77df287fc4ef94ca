//! Futexes (futex(2)). The real kernel never sees a thread wait.

use std::cell::RefCell;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::arguments::{Clock, FutexOperation, Variadic};
use super::{Call, Exception, Reply, never_restart};
use crate::abi::{Ptr, Timespec};
use crate::polling::POLLING_NAPS;
use crate::thread::Thread;

/// The word on which threads wait.
#[derive(Clone, Copy)]
pub(super) struct FutexKey {
    pub(super) process: i32,
    pub(super) address: u64,
    /// Processes are taken to share a word only at the same address, as they do after `fork`.
    pub(super) is_shared: bool,
}

struct Waiter {
    thread: Rc<Thread>,
    key: FutexKey,
    bits: u32,
}

/// The waiting threads, the longest first.
#[derive(Default)]
pub(crate) struct FutexQueue(RefCell<Vec<Waiter>>);

impl FutexKey {
    fn meets(self, other: Self) -> bool {
        self.address == other.address && (self.process == other.process || self.is_shared && other.is_shared)
    }
}

impl FutexQueue {
    pub(super) fn wake(&self, key: FutexKey, most: u32, bits: u32) -> u64 {
        let mut waiters = self.0.borrow_mut();
        let woken = waiters.extract_if(.., |waiter| waiter.key.meets(key) && waiter.bits & bits != 0);
        woken.take(most as usize).inspect(|waiter| waiter.thread.wake()).count() as u64
    }

    fn requeue(&self, key: FutexKey, most: u32, address: u64) -> u64 {
        let mut waiters = self.0.borrow_mut();
        let moved = waiters.iter_mut().filter(|waiter| waiter.key.meets(key)).take(most as usize);
        moved.fold(0, |count, waiter| {
            waiter.key.address = address;
            count + 1
        })
    }

    fn is_waiting(&self, thread: i32) -> bool {
        self.0.borrow().iter().any(|waiter| waiter.thread.id == thread)
    }

    pub(crate) fn cancel(&self, thread: i32) {
        self.0.borrow_mut().retain(|waiter| waiter.thread.id != thread);
    }
}

impl Call<'_> {
    /// `limit` is the timeout of a wait, or the most waiters to move to `other`.
    pub(super) async fn futex(
        &self,
        word: Ptr<u32>,
        FutexOperation(operation): FutexOperation,
        value: u32,
        limit: Variadic,
        other: Ptr<u32>,
        third: u32,
    ) -> Reply {
        let queue = &self.kernel.futexes;
        let timeout = limit.pointer::<Timespec>();
        let key = FutexKey {
            process: self.thread.process.id,
            address: word.address,
            is_shared: operation & libc::FUTEX_PRIVATE_FLAG == 0,
        };
        match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT => self.wait_on_futex(key, value, u32::MAX, self.after(timeout)?).await,
            libc::FUTEX_WAIT_BITSET => {
                let clock =
                    if operation & libc::FUTEX_CLOCK_REALTIME == 0 { Clock::MONOTONIC } else { Clock::WALL };
                let deadline = self.duration(timeout)?.map(|time| self.deadline_at(clock, time));
                self.wait_on_futex(key, value, third, deadline).await
            }
            libc::FUTEX_WAKE => {
                if self.thread.naps.get() >= POLLING_NAPS {
                    self.kernel.brake.hand_over();
                }
                Ok(queue.wake(key, value, u32::MAX))
            }
            libc::FUTEX_WAKE_BITSET => Ok(queue.wake(key, value, third)),
            libc::FUTEX_CMP_REQUEUE if self.tracee.load(word)? != third => Err(Errno::EAGAIN.into()),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                Ok(queue.wake(key, value, u32::MAX) + queue.requeue(key, limit.int() as u32, other.address))
            }
            _ => Err(Exception::Unsupported(Some("priority inheritance or wake-op"))),
        }
    }

    async fn wait_on_futex(&self, key: FutexKey, expected: u32, bits: u32, deadline: Option<u64>) -> Reply {
        if self.tracee.load(Ptr::<u32>::new(key.address))? != expected {
            return Err(Errno::EAGAIN.into());
        }
        let queue = &self.kernel.futexes;
        let id = self.thread.id;
        queue.0.borrow_mut().push(Waiter { thread: Rc::clone(self.thread), key, bits });
        let woken = self.wait_alone(deadline, |_| (!queue.is_waiting(id)).then_some(0)).await;
        queue.cancel(id);
        let woken = if deadline.is_some() { woken.map_err(never_restart) } else { woken };
        Ok(woken?.ok_or(Errno::ETIMEDOUT)?)
    }
}
