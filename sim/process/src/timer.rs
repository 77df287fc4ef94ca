//! The timers behind `alarm`, `setitimer`, `timer_create` and `timerfd_create`.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use crate::changes::Changes;
use crate::clock::{Countdown, Deadline};
use crate::kernel::Kernel;

/// Linux tests timers of CPU time at each tick. This is the tick of `CONFIG_HZ=250`.
const CPU_TICK_NANOS: u64 = 4_000_000;

/// The clock that a timer follows.
#[derive(Clone)]
pub(crate) enum TimeSource {
    Monotonic,
    Wall,
    /// The CPU time of a process or a thread.
    Cpu(Rc<Cell<u64>>),
}

impl TimeSource {
    pub(crate) fn read(&self, kernel: &Kernel) -> u64 {
        match self {
            Self::Monotonic => kernel.now(),
            Self::Wall => kernel.wall(),
            Self::Cpu(nanos) => nanos.get(),
        }
    }

    /// When to look whether the clock has reached a time.
    fn deadline(&self, kernel: &Kernel, time: u64) -> Deadline {
        match self {
            Self::Monotonic => Deadline::Monotonic(time),
            Self::Wall => Deadline::Wall(time),
            Self::Cpu(nanos) => Deadline::Monotonic(kernel.now() + (time - nanos.get()).max(CPU_TICK_NANOS)),
        }
    }
}

/// The setting of a timer, as guests give and read it.
#[derive(Clone, Copy, Default)]
pub(crate) struct Setting {
    /// The time until the next expiration, or of it. Zero stops the timer.
    pub(crate) value: u64,
    pub(crate) period: u64,
}

pub(crate) struct Timer {
    clock: TimeSource,
    /// The next expiration, and its clock.
    due: RefCell<Option<(u64, TimeSource)>>,
    period: Cell<u64>,
    /// Wakes its task.
    changes: Changes,
}

impl Timer {
    /// A stopped timer. `fire` gets the number of expirations.
    pub(crate) fn new(
        kernel: &Rc<Kernel>,
        clock: TimeSource,
        fire: impl Fn(&Kernel, u64) + 'static,
    ) -> Rc<Self> {
        let timer = Rc::new(Self {
            clock,
            due: RefCell::default(),
            period: Cell::new(0),
            changes: Changes::default(),
        });
        drop(program::spawn(run(Rc::clone(kernel), Rc::downgrade(&timer), fire)));
        timer
    }

    fn due(&self) -> Option<(u64, TimeSource)> {
        self.due.borrow().clone()
    }

    pub(crate) fn follows_wall_clock(&self) -> bool {
        matches!(self.clock, TimeSource::Wall)
    }

    /// The time that is left, and the period.
    pub(crate) fn setting(&self, kernel: &Kernel) -> Setting {
        let value = self.due().map_or(0, |(due, clock)| due.saturating_sub(clock.read(kernel)).max(1));
        Setting { value, period: self.period.get() }
    }

    /// Returns the previous setting.
    pub(crate) fn set(&self, kernel: &Kernel, new: Setting, is_absolute: bool) -> Setting {
        let before = self.setting(kernel);
        let clock = match &self.clock {
            // A jump does not affect a relative timer (timer_settime(2)).
            TimeSource::Wall if !is_absolute => TimeSource::Monotonic,
            clock => clock.clone(),
        };
        let start = if is_absolute { 0 } else { clock.read(kernel) };
        self.due.replace((new.value > 0).then_some((start + new.value, clock)));
        self.period.set(new.period);
        self.changes.announce();
        before
    }

    /// Returns the number of expirations since the last poll, once there is one.
    fn poll(&self, kernel: &Kernel, countdown: &mut Countdown, context: &mut Context<'_>) -> Poll<u64> {
        self.changes.subscribe(context.waker());
        let Some((due, clock)) = self.due() else { return Poll::Pending };
        while clock.read(kernel) < due {
            if matches!(clock, TimeSource::Wall) {
                kernel.changes.subscribe(context.waker());
            }
            if !countdown.is_over(kernel, clock.deadline(kernel, due), context) {
                return Poll::Pending;
            }
        }
        let period = self.period.get();
        // A pause of the machine, or a jump of its clock, may have skipped periods.
        let count = 1 + (clock.read(kernel) - due).checked_div(period).unwrap_or(0);
        self.due.replace((period > 0).then_some((due + count * period, clock)));
        Poll::Ready(count)
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.changes.announce();
    }
}

/// Fires a timer until it is dropped.
async fn run(kernel: Rc<Kernel>, timer: Weak<Timer>, fire: impl Fn(&Kernel, u64)) {
    let mut countdown = Countdown::default();
    let mut next = |context: &mut Context<'_>| match timer.upgrade() {
        Some(timer) => timer.poll(&kernel, &mut countdown, context).map(Some),
        None => Poll::Ready(None),
    };
    while let Some(count) = poll_fn(&mut next).await {
        fire(&kernel, count);
    }
}
