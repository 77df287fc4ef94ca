//! Clocks, sleeps and timers. Times are nanoseconds, and deadlines are times of the monotonic clock.

use std::cell::Cell;
use std::rc::Rc;
use std::task::Waker;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Clock, Fd, Flags, Millis};
use super::{Call, Exception, Reply};
use crate::abi::{Ptr, SECOND, TimeStruct, TimerSetting, Timespec, Timeval};
use crate::descriptor::{Counter, Object, Timer};
use crate::polling::POLLING_NAPS;
use crate::signal::Signal;

/// Linux lets a sleep end this much later (prctl(2), `PR_SET_TIMERSLACK`).
const SLACK: u64 = 50_000;

/// The next expiration of a timer, and its period or 0.
type Schedule = Option<(u64, u64)>;

/// `struct timezone` of `include/uapi/linux/time.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Timezone {
    minutes_west: i32,
    daylight_saving: i32,
}

impl Call<'_> {
    /// Computing takes no time, so the clocks of CPU time follow the monotonic one.
    pub(super) fn clock(&self, clock: Clock) -> u64 {
        match clock.0 {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => self.kernel.wall(),
            _ => self.kernel.now(),
        }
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

    /// The deadline for a time of any clock. A later jump of the wall clock does not move it.
    pub(super) fn deadline_at(&self, clock: Clock, time: u64) -> u64 {
        self.kernel.now() + time.saturating_sub(self.clock(clock))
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
        let deadline = if is_absolute { self.deadline_at(clock, time) } else { self.kernel.now() + time };
        let is_nap = !is_absolute && time <= SLACK;
        let naps =
            self.thread.naps.replace(if is_nap { self.thread.naps.get().saturating_add(1) } else { 0 });
        let slept = if is_nap && naps >= POLLING_NAPS && self.kernel.brake.slack.get() > 0 {
            self.braked_nap(time).await
        } else {
            self.sleep_until(deadline).await
        };
        if slept.is_ok() {
            return Ok(0);
        }
        if !is_absolute {
            self.put_time(remainder, deadline.saturating_sub(self.kernel.now()))?;
        }
        Err(Errno::EINTR.into())
    }

    async fn sleep_until(&self, deadline: u64) -> Result<(), Exception> {
        self.wait_alone(Some(deadline + SLACK), |_| None::<()>).await.map(drop)
    }

    /// Sleeps until the slack is used up, or until a call has been blocked for a whole nap.
    async fn braked_nap(&self, time: u64) -> Result<(), Exception> {
        let brake = &self.kernel.brake;
        let end = self.kernel.now() + time + SLACK + brake.slack.get();
        let release = |waker: &Waker| {
            brake.subscribe(waker);
            brake.is_released().then_some(())
        };
        while self.wait_alone(Some(end), release).await?.is_some() {
            self.sleep_until(self.kernel.now() + time).await?;
            if brake.is_released() {
                break;
            }
        }
        Ok(())
    }

    /// Reads the setting of a timer. `deadline` converts a value that is not zero.
    fn schedule(
        &self,
        setting: Ptr<TimerSetting<impl TimeStruct>>,
        deadline: impl FnOnce(u64) -> u64,
    ) -> nix::Result<Schedule> {
        let TimerSetting { period, value } = self.tracee.load(setting)?;
        let period = period.to_nanos()?;
        let value = value.to_nanos()?;
        Ok((value > 0).then(|| (deadline(value), period)))
    }

    fn put_schedule<T: TimeStruct>(&self, result: Ptr<TimerSetting<T>>, schedule: Schedule) -> Reply {
        let (due, period) = schedule.unwrap_or_default();
        let left = due.saturating_sub(self.kernel.now());
        self.put(result, TimerSetting { period: T::from_nanos(period), value: T::from_nanos(left) })
    }

    /// Fires a timer until its owner is gone or its schedule is replaced. `fire` gets the number of expirations.
    fn run_timer<T: 'static>(
        &self,
        owner: &Rc<T>,
        schedule: fn(&T) -> &Cell<Schedule>,
        fire: impl Fn(&T, u64) + 'static,
    ) {
        let kernel = Rc::clone(self.kernel);
        let mut expected = schedule(owner).get();
        let owner = Rc::downgrade(owner);
        drop(program::spawn(async move {
            while let Some((due, period)) = expected {
                kernel.sleep_until(due).await;
                let Some(owner) = owner.upgrade().filter(|owner| schedule(owner).get() == expected) else {
                    return;
                };
                // A pause of the machine may have skipped periods.
                let count = 1 + kernel.now().saturating_sub(due).checked_div(period).unwrap_or(0);
                expected = (period > 0).then_some((due + count * period, period));
                schedule(&owner).set(expected);
                fire(&owner, count);
            }
        }));
    }

    fn set_alarm(&self, schedule: Schedule) -> Schedule {
        let kernel = Rc::clone(self.kernel);
        let process = &self.thread.process;
        let before = process.alarm.replace(schedule);
        let signal = Signal::new(libc::SIGALRM, libc::SI_KERNEL, 0);
        self.run_timer(process, |process| &process.alarm, move |process, _| kernel.signal(process, signal));
        before
    }

    pub(super) fn alarm(&self, seconds: u32) -> Reply {
        let seconds = u64::from(seconds);
        let now = self.kernel.now();
        let before = self.set_alarm((seconds > 0).then_some((now + seconds * SECOND, 0)));
        Ok(before.map_or(0, |(due, _)| ((due.saturating_sub(now) + SECOND / 2) / SECOND).max(1)))
    }

    pub(super) fn set_interval_timer(
        &self,
        which: i32,
        new: Ptr<TimerSetting<Timeval>>,
        old: Ptr<TimerSetting<Timeval>>,
    ) -> Reply {
        if which != libc::ITIMER_REAL {
            return Err(Exception::Unsupported(Some("timers of CPU time")));
        }
        let schedule = self.schedule(new, |value| self.kernel.now() + value)?;
        self.put_schedule(old, self.set_alarm(schedule))
    }

    pub(super) fn create_timer(&self, clock: Clock, flags: Flags) -> Reply {
        let timer = Timer { clock: clock.0, expirations: Counter::default(), due: Cell::new(None) };
        self.install(Object::Timer(Rc::new(timer)), flags.0 | libc::O_RDWR)
    }

    pub(super) fn set_timer(
        &self,
        descriptor: Fd,
        flags: Flags,
        new: Ptr<TimerSetting<Timespec>>,
        old: Ptr<TimerSetting<Timespec>>,
    ) -> Reply {
        let description = self.description(descriptor)?;
        let Object::Timer(timer) = &description.object else { return Err(Errno::EINVAL.into()) };
        let schedule = self.schedule(new, |value| match flags.0 & libc::TFD_TIMER_ABSTIME {
            0 => self.kernel.now() + value,
            _ => self.deadline_at(Clock(timer.clock), value),
        })?;
        let before = timer.due.replace(schedule);
        let changes = self.kernel.changes.clone();
        timer.expirations.value.set(0);
        self.run_timer(
            timer,
            |timer| &timer.due,
            move |timer, count| {
                timer.expirations.add(count);
                changes.announce();
            },
        );
        self.put_schedule(old, before)
    }
}
