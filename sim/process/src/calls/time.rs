//! Clocks, sleeps and timers. Times are nanoseconds, and deadlines are times of the monotonic clock.

use std::cell::Cell;
use std::rc::Rc;
use std::task::Waker;

use nix::errno::Errno;
use nix::libc;

use super::{Call, Exception, Reply};
use crate::descriptor::{Counter, Object, Timer};
use crate::polling::POLLING_NAPS;
use crate::signal::Signal;

/// The unit of the second field of a `struct timespec`, and that of a `struct timeval`.
pub(super) const NANOS: u64 = 1;
pub(super) const MICROS: u64 = 1_000;
const SECOND: u64 = 1_000_000_000;
/// Longer times are cut to this one, so that no sum overflows. It is about 146 years.
const FOREVER: u64 = 1 << 62;
/// Linux lets a sleep end this much later (prctl(2), `PR_SET_TIMERSLACK`).
const SLACK: u64 = 50_000;

/// The next expiration of a timer, and its period or 0.
type Schedule = Option<(u64, u64)>;

impl Call<'_> {
    /// Computing takes no time, so the clocks of CPU time follow the monotonic one.
    pub(super) fn clock(&self, clock: u64) -> u64 {
        match clock as i32 {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => self.kernel.wall(),
            _ => self.kernel.now(),
        }
    }

    /// Reads seconds and a fraction in `unit`. `None` for a null pointer.
    pub(super) fn duration(&self, address: u64, unit: u64) -> nix::Result<Option<u64>> {
        if address == 0 {
            return Ok(None);
        }
        match self.tracee.read_words(address)? {
            [seconds, fraction] if (seconds as i64) < 0 || fraction >= SECOND / unit => Err(Errno::EINVAL),
            [seconds, fraction] => Ok(Some(seconds.saturating_mul(SECOND).min(FOREVER) + fraction * unit)),
        }
    }

    /// The deadline of a timeout.
    pub(super) fn after(&self, address: u64, unit: u64) -> nix::Result<Option<u64>> {
        Ok(self.duration(address, unit)?.map(|duration| self.kernel.now() + duration))
    }

    pub(super) fn after_millis(&self, millis: u64) -> Option<u64> {
        u64::try_from(millis as i32).ok().map(|millis| self.kernel.now() + millis * 1_000_000)
    }

    /// The deadline for a time of any clock. A later jump of the wall clock does not move it.
    pub(super) fn deadline_at(&self, clock: u64, time: u64) -> u64 {
        self.kernel.now() + time.saturating_sub(self.clock(clock))
    }

    pub(super) fn put_time(&self, address: u64, time: u64, unit: u64) -> Reply {
        self.put_words(address, &[time / SECOND, time % SECOND / unit])
    }

    pub(super) fn time_of_day(&self, address: u64, zone: u64) -> Reply {
        self.put_zeros(zone, 8).and(self.put_time(address, self.kernel.wall(), MICROS))
    }

    pub(super) fn seconds(&self, address: u64) -> Reply {
        let seconds = self.kernel.wall() / SECOND;
        self.put_words(address, &[seconds]).map(|_| seconds)
    }

    pub(super) async fn sleep(&self, clock: u64, flags: u64, address: u64, remainder: u64) -> Reply {
        let (time, is_absolute) =
            (self.duration(address, NANOS)?.ok_or(Errno::EFAULT)?, flags as i32 & libc::TIMER_ABSTIME != 0);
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
        self.put_time(
            if is_absolute { 0 } else { remainder },
            deadline.saturating_sub(self.kernel.now()),
            NANOS,
        )?;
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

    /// Reads a period and a value, as in `struct itimerspec`. `deadline` converts a value that is not zero.
    fn schedule(&self, address: u64, unit: u64, deadline: impl FnOnce(u64) -> u64) -> nix::Result<Schedule> {
        let period = self.duration(address, unit)?.ok_or(Errno::EFAULT)?;
        Ok(self
            .duration(address + 16, unit)?
            .filter(|value| *value > 0)
            .map(|value| (deadline(value), period)))
    }

    fn put_schedule(&self, address: u64, schedule: Schedule, unit: u64) -> Reply {
        let (left, period) =
            schedule.map_or((0, 0), |(due, period)| (due.saturating_sub(self.kernel.now()), period));
        self.put_time(address, period, unit).and(self.put_time(
            if address == 0 { 0 } else { address + 16 },
            left,
            unit,
        ))
    }

    /// Fires a timer until its owner is gone or its schedule is replaced. `fire` gets the number of expirations.
    fn run_timer<T: 'static>(
        &self,
        owner: &Rc<T>,
        schedule: fn(&T) -> &Cell<Schedule>,
        fire: impl Fn(&T, u64) + 'static,
    ) {
        let (kernel, mut expected, owner) =
            (Rc::clone(self.kernel), schedule(owner).get(), Rc::downgrade(owner));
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
        let (kernel, process) = (Rc::clone(self.kernel), &self.thread.process);
        let before = process.alarm.replace(schedule);
        let signal = Signal::new(libc::SIGALRM, libc::SI_KERNEL, 0);
        self.run_timer(process, |process| &process.alarm, move |process, _| kernel.signal(process, signal));
        before
    }

    pub(super) fn alarm(&self, seconds: u64) -> Reply {
        let (seconds, now) = (u64::from(seconds as u32), self.kernel.now());
        let before = self.set_alarm((seconds > 0).then_some((now + seconds * SECOND, 0)));
        Ok(before.map_or(0, |(due, _)| ((due.saturating_sub(now) + SECOND / 2) / SECOND).max(1)))
    }

    pub(super) fn set_interval_timer(&self, which: u64, new: u64, old: u64) -> Reply {
        if which as i32 != libc::ITIMER_REAL {
            return Err(Exception::Unsupported(Some("timers of CPU time")));
        }
        let schedule = self.schedule(new, MICROS, |value| self.kernel.now() + value)?;
        self.put_schedule(old, self.set_alarm(schedule), MICROS)
    }

    pub(super) fn create_timer(&self, clock: u64, flags: u64) -> Reply {
        let timer = Timer { clock: clock as i32, expirations: Counter::default(), due: Cell::new(None) };
        self.install(Object::Timer(Rc::new(timer)), flags as i32 | libc::O_RDWR)
    }

    pub(super) fn set_timer(&self, descriptor: u64, flags: u64, new: u64, old: u64) -> Reply {
        let description = self.description(descriptor)?;
        let Object::Timer(timer) = &description.object else { return Err(Errno::EINVAL.into()) };
        let schedule = self.schedule(new, NANOS, |value| match flags as i32 & libc::TFD_TIMER_ABSTIME {
            0 => self.kernel.now() + value,
            _ => self.deadline_at(timer.clock as u64, value),
        })?;
        let (before, changes) = (timer.due.replace(schedule), self.kernel.changes.clone());
        timer.expirations.value.set(0);
        self.run_timer(
            timer,
            |timer| &timer.due,
            move |timer, count| {
                timer.expirations.add(count);
                changes.announce();
            },
        );
        self.put_schedule(old, before, NANOS)
    }
}
