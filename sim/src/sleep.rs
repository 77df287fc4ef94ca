//! Sleeping tasks.

use std::fmt::Write as _;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use contract::Time;

use crate::clock::Clock;
use crate::digest::DigestEventKind;
use crate::kernel::{Incarnation, Kernel, KernelState};
use crate::queue::QueuedEventKind;
use crate::slab::SlabTicket;

const STORED: &str = "a sleeper stays stored until its future is dropped";

/// The state of a [`Sleep`].
#[derive(Debug)]
pub(crate) struct Sleeper {
    pub(crate) owner: Incarnation,
    deadline: Time,
    /// How long the endpoint's clock had stood still when the deadline was queued.
    frozen: Duration,
    /// It is set from the first poll until the deadline.
    waker: Option<Waker>,
    is_over: bool,
}

impl Sleeper {
    #[inline]
    fn new(owner: Incarnation, deadline: Time) -> Self {
        Self { owner, deadline, frozen: Duration::ZERO, waker: None, is_over: false }
    }
}

/// The future of [`SimEnv::sleep`](crate::SimEnv::sleep).
#[must_use = "a sleep does nothing unless it is awaited"]
// Two words are returned in registers. A larger future would be copied in pieces that stall the processor.
pub struct Sleep {
    kernel: Rc<Kernel>,
    /// The [packed](SlabTicket::pack) ticket of its [`Sleeper`].
    ticket: u64,
}

impl Sleep {
    #[inline]
    pub(crate) fn new(
        kernel: &Rc<Kernel>,
        owner: Incarnation,
        wait: impl FnOnce(&Clock) -> Duration,
    ) -> Self {
        let state = &mut *kernel.state.borrow_mut();
        let deadline = state.now + wait(&state.endpoints[owner.endpoint as usize].clock);
        Self {
            ticket: state.sleepers.insert(Sleeper::new(owner, deadline)).pack(),
            kernel: Rc::clone(kernel),
        }
    }

    /// Moves the end to a reading of the endpoint's [monotonic clock](crate::SimEnv::steady). A finished sleep starts again.
    pub fn reset(mut self: Pin<&mut Self>, deadline: impl Into<Time>) {
        let (now, owner, waker) = {
            let state = &mut *self.kernel.state.borrow_mut();
            let sleeper = state.sleepers.get_mut(SlabTicket::unpack(self.ticket)).expect(STORED);
            (state.now, sleeper.owner, sleeper.waker.take())
        };
        *self = Self::new(&self.kernel, owner, |clock| {
            clock.wait_at_least(deadline.into().since(clock.read_steady(now)))
        });
        // The task that waits must poll again, or the new deadline would never be queued.
        waker.into_iter().for_each(Waker::wake);
    }
}

impl Future for Sleep {
    type Output = ();

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let (state, ticket) = (&mut *self.kernel.state.borrow_mut(), SlabTicket::unpack(self.ticket));
        let sleeper = state.sleepers.get_mut(ticket).expect(STORED);
        let endpoint = &mut state.endpoints[sleeper.owner.endpoint as usize];
        match &mut sleeper.waker {
            _ if !endpoint.runs(sleeper.owner) => {}
            _ if sleeper.is_over => return Poll::Ready(()),
            Some(waker) => waker.clone_from(context.waker()),
            unset => {
                *unset = Some(context.waker().clone());
                (sleeper.deadline, sleeper.frozen) = (sleeper.deadline.max(state.now), endpoint.frozen);
                state.queue.push(
                    sleeper.deadline,
                    endpoint.sleep_ties.take(),
                    QueuedEventKind::Sleep,
                    ticket,
                );
            }
        }
        Poll::Pending
    }
}

impl Drop for Sleep {
    #[inline]
    fn drop(&mut self) {
        // The borrow ends first, because a waker's destructor may use the kernel.
        let waker = self.kernel.state.borrow_mut().sleepers.take(SlabTicket::unpack(self.ticket)).waker;
        drop(waker);
    }
}

impl KernelState {
    /// Handles a sleeper's event. Returns its waker if it is due.
    #[inline]
    pub(crate) fn sleep_ends(&mut self, ticket: SlabTicket) -> Option<Waker> {
        let sleeper = self.sleepers.get_mut(ticket)?;
        let owner = sleeper.owner;
        let frozen = self.endpoints[owner.endpoint as usize].frozen;
        // The endpoint's clock was frozen for part of this sleep. Postpone the deadline by the time spent frozen.
        if frozen > sleeper.frozen {
            sleeper.deadline = sleeper.deadline + (frozen - sleeper.frozen);
            sleeper.frozen = frozen;
            if sleeper.deadline > self.now {
                self.queue.push(sleeper.deadline, 0, QueuedEventKind::Sleep, ticket);
                return None;
            }
        }
        sleeper.is_over = true;
        let waker = sleeper.waker.take();
        if !self.is_alive(owner) {
            return None;
        }
        self.stats.events += 1;
        self.digest.event(DigestEventKind::Wake, [self.now.0, self.code(owner.endpoint)]);
        self.trace(|state, line| write!(line, "wake {}", state.address(owner.endpoint)));
        waker
    }
}
