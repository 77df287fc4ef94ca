//! The scheduler's record of one thread. Only the scheduler changes it.
//!
//! ```text
//!          Stopped         ┌→ InCall ⇄ Waiting
//!             ⇅            │    └→ Zombie
//! Starting → Ready ⇄ Running ─→ Stalled
//!                          └→ Spinning
//! ```
//!
//! `InCall`, `Stalled` and `Spinning` lead back to `Ready`. Every state leads to `Ended`.

use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Poll, Waker};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It has not run yet.
    Starting,
    /// It is between two slices, where it takes signals. No simulated time passes in this state.
    Ready,
    /// The real thread runs the guest's code.
    Running,
    /// The kernel answers its call. That includes waits which no signal interrupts, such as those for the disk.
    InCall,
    /// Its call waits for an event, a signal or a deadline.
    Waiting,
    /// It sleeps at a breakpoint.
    Stalled,
    /// It pauses in a loop in which it waits for another thread.
    Spinning,
    /// A signal has stopped its process. A thread in a call or a pause finishes that first.
    Stopped,
    /// It is the first thread of its process and has exited, while others still run.
    Zombie,
    Ended,
}

impl State {
    pub(super) fn may_become(self, next: Self) -> bool {
        match next {
            Self::Starting => false,
            Self::Ready => matches!(
                self,
                Self::Starting
                    | Self::Running
                    | Self::InCall
                    | Self::Stalled
                    | Self::Spinning
                    | Self::Stopped
            ),
            Self::Running | Self::Stopped => self == Self::Ready,
            Self::InCall => matches!(self, Self::Running | Self::Waiting),
            Self::Waiting | Self::Zombie => self == Self::InCall,
            Self::Stalled | Self::Spinning => self == Self::Running,
            Self::Ended => true,
        }
    }
}

/// A thread's wait in a loop without system calls. The default stands for no such wait.
#[derive(Clone, Copy, Default)]
pub(super) struct Spin {
    /// The sum of its pauses.
    pub(super) waited: Duration,
    /// Whether single steps have found that no turn changes anything. Otherwise a breakpoint counts the turns.
    pub(super) is_parked: bool,
}

pub(crate) struct Task {
    /// That of its thread.
    pub(super) id: i32,
    pub(super) state: Cell<State>,
    pub(super) spin: Cell<Spin>,
    /// How many of its latest calls were polls that found nothing and were not to wait.
    pub(super) empty_polls: Cell<u32>,
    /// Whether its current call is such a poll.
    pub(super) is_poll_empty: Cell<bool>,
    /// How many naps it has had since its latest longer sleep, or its latest call that was not idle.
    pub(super) naps: Cell<u32>,
    /// How many of its latest calls were `sched_yield`.
    pub(super) yields: Cell<u32>,
    /// Whether its current call is one.
    pub(super) is_yielding: Cell<bool>,
    /// `None` before its first poll and after its end.
    pub(super) waker: RefCell<Option<Waker>>,
}

impl Task {
    pub(crate) fn new(id: i32) -> Self {
        Self {
            id,
            state: Cell::new(State::Starting),
            spin: Cell::default(),
            empty_polls: Cell::new(0),
            is_poll_empty: Cell::new(false),
            naps: Cell::new(0),
            yields: Cell::new(0),
            is_yielding: Cell::new(false),
            waker: RefCell::default(),
        }
    }

    pub(crate) fn state(&self) -> State {
        self.state.get()
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.state() == State::Ended
    }

    /// Makes a waiting thread test its condition again.
    pub(crate) fn wake(&self) {
        if let Some(waker) = &*self.waker.borrow() {
            waker.wake_by_ref();
        }
    }

    /// Runs the thread's work. Returns `None` if the thread ends first, which another can cause in the middle of any call.
    pub(crate) async fn drive<T>(&self, mut work: Pin<&mut impl Future<Output = Option<T>>>) -> Option<T> {
        poll_fn(|context| {
            if self.has_ended() {
                return Poll::Ready(None);
            }
            self.waker.borrow_mut().get_or_insert_with(|| context.waker().clone());
            let polled = work.as_mut().poll(context);
            assert!(
                polled.is_ready() || !matches!(self.state(), State::Ready | State::Running),
                "no simulated time passes while thread {} is ready or running",
                self.id
            );
            polled
        })
        .await
    }

    /// The thread may have ended within its call.
    #[track_caller]
    pub(super) fn assert_in_call(&self) {
        let Self { id, .. } = self;
        let state = self.state();
        assert!(
            matches!(state, State::InCall | State::Ended),
            "thread {id} must be in a call, not {state:?}"
        );
    }
}
