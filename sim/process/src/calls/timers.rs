//! Calls on timers: those of setitimer(2), of timer_create(2) and of timerfd_create(2).

use std::cell::Cell;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::arguments::{Clock, Fd, Flags};
use super::descriptors::CREATION_FLAGS;
use super::{Call, Exception, Reply};
use crate::abi::{Ptr, SECOND, SignalEvent, TimeStruct, TimerSetting, Timespec, Timeval};
use crate::descriptor::{Counter, Description, Object, TimerFile};
use crate::kernel::Kernel;
use crate::process::{ProcessTimer, TimerKey};
use crate::signal::{SIGRTMAX, Signal};
use crate::timer::{Setting, TimeSource, Timer};

impl Call<'_> {
    fn setting(&self, pointer: Ptr<TimerSetting<impl TimeStruct>>) -> nix::Result<Setting> {
        let TimerSetting { period, value } = self.tracee.load(pointer)?;
        Ok(Setting { value: value.to_nanos()?, period: period.to_nanos()? })
    }

    fn put_setting<T: TimeStruct>(
        &self,
        result: Ptr<TimerSetting<T>>,
        Setting { value, period }: Setting,
    ) -> Reply {
        self.put(result, TimerSetting { period: T::from_nanos(period), value: T::from_nanos(value) })
    }

    pub(super) fn read_timer(&self, timer: &Timer, result: Ptr<TimerSetting<impl TimeStruct>>) -> Reply {
        self.put_setting(result, timer.setting(self.kernel))
    }

    /// `TIMER_ABSTIME` and `TFD_TIMER_ABSTIME` are the same bit.
    pub(super) fn set_timer<T: TimeStruct>(
        &self,
        timer: &Timer,
        flags: Flags,
        new: Ptr<TimerSetting<T>>,
        old: Ptr<TimerSetting<T>>,
    ) -> Reply {
        self.put_setting(old, timer.set(self.kernel, self.setting(new)?, flags.has(libc::TIMER_ABSTIME)))
    }

    /// One of the three timers of setitimer(2).
    pub(super) fn interval_timer(&self, which: i32) -> nix::Result<Rc<Timer>> {
        let process = &self.thread.process;
        let (clock, number) = match which {
            libc::ITIMER_REAL => (TimeSource::Monotonic, libc::SIGALRM),
            libc::ITIMER_VIRTUAL => (TimeSource::Cpu(Rc::clone(&process.cpu_nanos)), libc::SIGVTALRM),
            libc::ITIMER_PROF => (TimeSource::Cpu(Rc::clone(&process.cpu_nanos)), libc::SIGPROF),
            _ => return Err(Errno::EINVAL),
        };
        let owner = Rc::clone(process);
        let fire = move |kernel: &Kernel, _| kernel.signal(&owner, Signal::of_kernel(number));
        let create = || ProcessTimer { timer: Timer::new(self.kernel, clock, fire), overruns: Rc::default() };
        Ok(Rc::clone(
            &process.timers.borrow_mut().entry(TimerKey::Interval(which)).or_insert_with(create).timer,
        ))
    }

    pub(super) fn set_interval_timer(
        &self,
        which: i32,
        new: Ptr<TimerSetting<Timeval>>,
        old: Ptr<TimerSetting<Timeval>>,
    ) -> Reply {
        let new = if new.is_null() { Setting::default() } else { self.setting(new)? };
        let period = if new.value == 0 { 0 } else { new.period };
        self.put_setting(old, self.interval_timer(which)?.set(self.kernel, Setting { period, ..new }, false))
    }

    pub(super) fn alarm(&self, seconds: u32) -> Reply {
        let new = Setting { value: u64::from(seconds) * SECOND, period: 0 };
        let left = self.interval_timer(libc::ITIMER_REAL)?.set(self.kernel, new, false).value;
        Ok(if left == 0 { 0 } else { ((left + SECOND / 2) / SECOND).max(1) })
    }

    pub(super) fn create_timer(&self, clock: Clock, event: Ptr<SignalEvent>, result: Ptr<i32>) -> Reply {
        let clock = self.clock(clock)?;
        let process = Rc::clone(&self.thread.process);
        let is_free = |id: &i32| !process.timers.borrow().contains_key(&TimerKey::Posix(*id));
        let id = (0..).find(is_free).expect("a process has finitely many timers");
        let event = if event.is_null() {
            SignalEvent::new(libc::SIGALRM, id as u64)
        } else {
            self.tracee.load(event)?
        };
        let thread = match event.method {
            libc::SIGEV_NONE => None,
            _ if !(1..=SIGRTMAX).contains(&event.signal) => return Err(Errno::EINVAL.into()),
            libc::SIGEV_SIGNAL => None,
            libc::SIGEV_THREAD_ID => Some(
                self.kernel
                    .thread(event.thread)
                    .filter(|it| it.process.id == process.id)
                    .ok_or(Errno::EINVAL)?,
            ),
            _ => return Err(Errno::EINVAL.into()),
        };
        self.put_required(result, id)?;
        let overruns = Rc::new(Cell::new(0));
        let latest = Rc::clone(&overruns);
        let fire = move |kernel: &Kernel, count: u64| {
            let count = count.min(i32::MAX as u64) as u32;
            let pending = thread.as_ref().map_or(&process.signals, |thread| &thread.signals);
            let signal = Signal {
                number: event.signal,
                code: libc::SI_TIMER,
                sender: id,
                user: count - 1,
                value: event.value,
            };
            let merged = pending.add_overruns(id, count);
            latest.set(merged.unwrap_or(signal.user));
            match &thread {
                _ if merged.is_some() || event.method == libc::SIGEV_NONE => {}
                Some(thread) => kernel.signal_thread(thread, signal),
                None => kernel.signal(&process, signal),
            }
        };
        let timer = ProcessTimer { timer: Timer::new(self.kernel, clock, fire), overruns };
        self.thread.process.timers.borrow_mut().insert(TimerKey::Posix(id), timer);
        Ok(0)
    }

    pub(super) fn posix_timer(&self, id: i32) -> nix::Result<ProcessTimer> {
        self.thread.process.timers.borrow().get(&TimerKey::Posix(id)).cloned().ok_or(Errno::EINVAL)
    }

    pub(super) fn delete_timer(&self, id: i32) -> Reply {
        self.thread.process.timers.borrow_mut().remove(&TimerKey::Posix(id)).ok_or(Errno::EINVAL)?;
        Ok(0)
    }

    pub(super) fn create_timer_file(&self, clock: Clock, flags: Flags) -> Reply {
        if ![libc::CLOCK_REALTIME, libc::CLOCK_MONOTONIC, libc::CLOCK_BOOTTIME].contains(&clock.0) {
            return Err(Errno::EINVAL.into());
        }
        let expirations = Rc::new(Counter::default());
        let counter = Rc::clone(&expirations);
        let fire = move |kernel: &Kernel, count| {
            counter.add(count);
            kernel.changes.announce();
        };
        let timer = Timer::new(self.kernel, self.clock(clock)?, fire);
        let file = TimerFile {
            timer,
            expirations,
            known_jumps: Cell::new(None),
            kernel: Rc::downgrade(self.kernel),
        };
        self.install(Object::Timer(file), flags.allow_only(CREATION_FLAGS)?.0 | libc::O_RDWR)
    }

    pub(super) fn read_timer_file(&self, descriptor: Fd, result: Ptr<TimerSetting<Timespec>>) -> Reply {
        self.read_timer(&timer_file(&*self.description(descriptor)?)?.timer, result)
    }

    pub(super) fn set_timer_file(
        &self,
        descriptor: Fd,
        flags: Flags,
        new: Ptr<TimerSetting<Timespec>>,
        old: Ptr<TimerSetting<Timespec>>,
    ) -> Reply {
        const FLAGS: i32 = libc::TFD_TIMER_ABSTIME | libc::TFD_TIMER_CANCEL_ON_SET;
        let description = self.description(descriptor)?;
        let file = timer_file(&description)?;
        self.set_timer(&file.timer, flags.allow_only(FLAGS)?, new, old)?;
        file.expirations.value.set(0);
        let reports_jumps = flags.0 == FLAGS && file.timer.follows_wall_clock();
        file.known_jumps.set(reports_jumps.then(|| self.kernel.clock_jumps.get()));
        Ok(0)
    }
}

fn timer_file(description: &Description) -> Result<&TimerFile, Exception> {
    if let Object::Timer(file) = &description.object { Ok(file) } else { Err(Errno::EINVAL.into()) }
}
