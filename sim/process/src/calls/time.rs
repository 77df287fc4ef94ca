//! Clocks and sleeps. Times are nanoseconds, and a plain deadline is a time of the monotonic clock.

use std::rc::Rc;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Clock, Flags, Millis, Pid};
use super::{Call, Reply};
use crate::abi::{Ptr, SECOND, TimeStruct, Timespec, Timeval};
use crate::clock::Deadline;
use crate::timer::TimeSource;

/// Linux lets a sleep end this much later (prctl(2), `PR_SET_TIMERSLACK`).
const SLACK: u64 = 50_000;

/// `struct timezone` of `include/uapi/linux/time.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Timezone {
    minutes_west: i32,
    daylight_saving: i32,
}

impl Call<'_> {
    pub(super) fn clock(&self, Clock(id): Clock) -> nix::Result<TimeSource> {
        /// A bit in the id of a clock of CPU time (`include/linux/posix-timers.h`).
        const CPUCLOCK_PERTHREAD_MASK: i32 = 4;
        // The other bits of such an id are the inverted id of its owner.
        let owner = Pid(!(id >> 3));
        let nanos = match id {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => {
                return Ok(TimeSource::Wall);
            }
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_BOOTTIME => {
                return Ok(TimeSource::Monotonic);
            }
            libc::CLOCK_PROCESS_CPUTIME_ID => Ok(Rc::clone(&self.thread.process.cpu_nanos)),
            libc::CLOCK_THREAD_CPUTIME_ID => Ok(Rc::clone(&self.thread.cpu_nanos)),
            0.. => Err(Errno::EINVAL),
            _ if id & CPUCLOCK_PERTHREAD_MASK != 0 => {
                self.named_thread(owner).map(|thread| Rc::clone(&thread.cpu_nanos))
            }
            _ => self.named_process(owner).map(|process| Rc::clone(&process.cpu_nanos)),
        };
        nanos.map(TimeSource::Cpu).or(Err(Errno::EINVAL))
    }

    pub(super) fn read_clock(&self, clock: Clock, time: Ptr<Timespec>) -> Reply {
        self.put_required(time, Timespec::from_nanos(self.clock(clock)?.read(self.kernel)))
    }

    /// Reads a time. `None` for a null pointer.
    pub(super) fn duration(&self, time: Ptr<impl TimeStruct>) -> nix::Result<Option<u64>> {
        if time.is_null() {
            return Ok(None);
        }
        self.tracee.load(time)?.to_nanos().map(Some)
    }

    /// The deadline of a timeout.
    pub(super) fn after(&self, timeout: Ptr<impl TimeStruct>) -> nix::Result<Option<u64>> {
        Ok(self.duration(timeout)?.map(|duration| self.kernel.now() + duration))
    }

    pub(super) fn after_millis(&self, timeout: Millis) -> Option<u64> {
        u64::try_from(timeout.0).ok().map(|millis| self.kernel.now() + millis * 1_000_000)
    }

    pub(super) fn put_time<T: TimeStruct>(&self, result: Ptr<T>, time: u64) -> Reply {
        self.put(result, T::from_nanos(time))
    }

    pub(super) fn time_of_day(&self, time: Ptr<Timeval>, zone: Ptr<Timezone>) -> Reply {
        self.put_zeros(zone).and(self.put_time(time, self.kernel.wall()))
    }

    pub(super) fn seconds(&self, result: Ptr<u64>) -> Reply {
        let seconds = self.kernel.wall() / SECOND;
        self.put(result, seconds).map(|_| seconds)
    }

    pub(super) async fn sleep(
        &self,
        clock: Clock,
        flags: Flags,
        time: Ptr<Timespec>,
        remainder: Ptr<Timespec>,
    ) -> Reply {
        let time = self.duration(time)?.ok_or(Errno::EFAULT)?;
        let is_absolute = flags.has(libc::TIMER_ABSTIME);
        let end = if is_absolute { time } else { self.kernel.now() + time };
        let deadline = match self.clock(clock)? {
            TimeSource::Cpu(_) => return Err(Errno::EINVAL.into()),
            TimeSource::Wall if is_absolute => Deadline::Wall(end + SLACK),
            _ => Deadline::Monotonic(end + SLACK),
        };
        let scheduler = &self.kernel.scheduler;
        let slept = if !is_absolute && time <= SLACK {
            scheduler.nap(self.kernel, self.thread, time + SLACK).await
        } else {
            scheduler.sleep(self.kernel, self.thread, deadline).await
        };
        if slept.is_ok() {
            return Ok(0);
        }
        if !is_absolute {
            self.put_time(remainder, end.saturating_sub(self.kernel.now()))?;
        }
        Err(Errno::EINTR.into())
    }
}
