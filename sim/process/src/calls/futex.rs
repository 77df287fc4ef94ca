//! The operations of futex(2).

use nix::errno::Errno;
use nix::libc;

use super::arguments::{FutexOperation, Pid, Variadic};
use super::{Call, Exception, Reply, never_restart};
use crate::abi::{Ptr, Span, Timespec};
use crate::clock::Deadline;
use crate::futex::{FUTEX_BITSET_MATCH_ANY, FutexKey, RobustList};

impl Call<'_> {
    /// `limit` is the timeout of a wait, or the most waiters of `other`.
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
        let is_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
        let key = FutexKey::new(word, is_shared);
        let on_clock =
            if operation & libc::FUTEX_CLOCK_REALTIME == 0 { Deadline::Monotonic } else { Deadline::Wall };
        // Linux wakes one waiter even if it is asked for none.
        let wake = |key: &FutexKey, most: u32, bits| queue.wake(self.thread, key, most.max(1), bits);
        match operation & libc::FUTEX_CMD_MASK {
            _ if !word.address.is_multiple_of(4) => Err(Errno::EINVAL.into()),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if third == 0 => Err(Errno::EINVAL.into()),
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET if self.tracee.load(word)? != value => {
                Err(Errno::EAGAIN.into())
            }
            libc::FUTEX_WAIT => {
                self.wait_on_futex(key, FUTEX_BITSET_MATCH_ANY, self.after(timeout)?.map(Deadline::Monotonic))
                    .await
            }
            libc::FUTEX_WAIT_BITSET => {
                self.wait_on_futex(key, third, self.duration(timeout)?.map(on_clock)).await
            }
            libc::FUTEX_WAKE => {
                self.kernel.scheduler.note_futex_wake(self.thread);
                Ok(wake(&key, value, FUTEX_BITSET_MATCH_ANY))
            }
            libc::FUTEX_WAKE_BITSET => Ok(wake(&key, value, third)),
            libc::FUTEX_CMP_REQUEUE if self.tracee.load(word)? != third => Err(Errno::EAGAIN.into()),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                let woken = queue.wake(self.thread, &key, value, FUTEX_BITSET_MATCH_ANY);
                Ok(woken + queue.requeue(self.thread, &key, limit.int() as u32, other))
            }
            libc::FUTEX_WAKE_OP => {
                let holds = self.operate(other, third)?;
                let of_other =
                    || wake(&FutexKey::new(other, is_shared), limit.int() as u32, FUTEX_BITSET_MATCH_ANY);
                Ok(wake(&key, value, FUTEX_BITSET_MATCH_ANY) + if holds { of_other() } else { 0 })
            }
            libc::FUTEX_LOCK_PI => {
                self.lock_futex(word, is_shared, self.duration(timeout)?.map(Deadline::Wall)).await
            }
            libc::FUTEX_LOCK_PI2 => {
                self.lock_futex(word, is_shared, self.duration(timeout)?.map(on_clock)).await
            }
            libc::FUTEX_TRYLOCK_PI => Ok(self.try_lock_futex(word).map(|()| 0)?),
            libc::FUTEX_UNLOCK_PI
                if self.tracee.load(word)? & libc::FUTEX_TID_MASK != self.thread.id as u32 =>
            {
                Err(Errno::EPERM.into())
            }
            libc::FUTEX_UNLOCK_PI => {
                // While the mark of waiters stays, no thread takes the lock without a call.
                let has_waiter = wake(&key, 1, FUTEX_BITSET_MATCH_ANY) > 0;
                self.put(word, if has_waiter { libc::FUTEX_WAITERS } else { 0 })
            }
            _ => Err(Exception::Unsupported(Some("requeueing with priority inheritance"))),
        }
    }

    async fn wait_on_futex(&self, key: FutexKey, bits: u32, deadline: Option<Deadline>) -> Reply {
        let queue = &self.kernel.futexes;
        let id = self.thread.id;
        queue.add(self.thread, key, bits);
        let woken = self.wait_alone(deadline, |_| (!queue.is_waiting(id)).then_some(0)).await;
        queue.cancel(id);
        let woken = if deadline.is_some() { woken.map_err(never_restart) } else { woken };
        Ok(woken?.ok_or(Errno::ETIMEDOUT)?)
    }

    /// Changes the word of `FUTEX_WAKE_OP`, and returns whether its old value passes the test.
    fn operate(&self, word: Ptr<u32>, code: u32) -> Result<bool, Exception> {
        // Each argument has twelve bits, with a sign.
        let argument = (code << 8) as i32 >> 20;
        let compared = (code << 20) as i32 >> 20;
        let argument = if code >> 31 == 0 { argument } else { 1 << (argument & 31) };
        let old = self.tracee.load(word)? as i32;
        let results = [argument, old.wrapping_add(argument), old | argument, old & !argument, old ^ argument];
        let tests = [
            old == compared,
            old != compared,
            old < compared,
            old <= compared,
            old > compared,
            old >= compared,
        ];
        self.put(word, *results.get((code >> 28 & 7) as usize).ok_or(Errno::ENOSYS)? as u32)?;
        Ok(*tests.get((code >> 24 & 15) as usize).ok_or(Errno::ENOSYS)?)
    }

    fn try_lock_futex(&self, word: Ptr<u32>) -> nix::Result<()> {
        let value = self.tracee.load(word)?;
        match (value & libc::FUTEX_TID_MASK) as i32 {
            0 => self.tracee.store(word, value | self.thread.id as u32),
            owner if owner == self.thread.id => Err(Errno::EDEADLK),
            _ => Err(Errno::EAGAIN),
        }
    }

    /// Priorities have no effect here, so this is a plain lock.
    async fn lock_futex(&self, word: Ptr<u32>, is_shared: bool, deadline: Option<Deadline>) -> Reply {
        loop {
            match self.try_lock_futex(word) {
                Err(Errno::EAGAIN) => self.put(word, self.tracee.load(word)? | libc::FUTEX_WAITERS)?,
                locked => return Ok(locked.map(|()| 0)?),
            };
            match self.wait_on_futex(FutexKey::new(word, is_shared), FUTEX_BITSET_MATCH_ANY, deadline).await {
                // The C library expects no `EINTR` here.
                Err(Exception::Restart | Exception::Error(Errno::EINTR)) => return Err(Exception::Repeat),
                woken => woken?,
            };
        }
    }

    pub(super) fn set_robust_list(&self, head: Span) -> Reply {
        if head.len != size_of::<RobustList>() as u64 {
            return Err(Errno::EINVAL.into());
        }
        self.thread.robust_list.set(head.address);
        Ok(0)
    }

    pub(super) fn robust_list(&self, id: Pid, head: Ptr<u64>, len: Ptr<u64>) -> Reply {
        self.put_required(head, self.named_thread(id)?.robust_list.get())?;
        self.put_required(len, size_of::<RobustList>() as u64)
    }
}
