//! The world as one endpoint sees it.

use std::fmt::Write as _;
use std::future::Future;
use std::hash::Hash;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use contract::{Address, Env, StreamId, Time, TimerId, WireSize};

use crate::clock::Clock;
use crate::digest::DigestEventKind;
use crate::kernel::Incarnation;
use crate::latency::nanos;
use crate::network::stream::StreamDirection;
use crate::sleep::Sleep;
use crate::world::WorldInner;

/// [`contract::Env`] in a simulated world, for one incarnation of an endpoint. After that incarnation ends, only the
/// clock still works.
pub struct SimEnv<M> {
    inner: Rc<WorldInner<M>>,
    owner: Incarnation,
}

impl<M> Clone for SimEnv<M> {
    fn clone(&self) -> Self {
        Self { inner: Rc::clone(&self.inner), owner: self.owner }
    }
}

impl<M> SimEnv<M> {
    pub(crate) fn new(inner: Rc<WorldInner<M>>, owner: Incarnation) -> Self {
        Self { inner, owner }
    }

    /// Sleeps in simulated time, counted from this call. Never completes if the incarnation ends first.
    #[inline]
    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.sleep_by(|clock| clock.wait(duration))
    }

    /// Sleeps for at least `duration` on the endpoint's clock. Under drift, [`SimEnv::sleep`] may end two nanoseconds
    /// early, and a caller that then sleeps for the remainder may loop for ever.
    #[inline]
    pub fn sleep_out(&self, duration: Duration) -> Sleep {
        self.sleep_by(|clock| clock.wait_at_least(duration))
    }

    #[inline]
    fn sleep_by(&self, wait: impl FnOnce(&Clock) -> Duration) -> Sleep {
        Sleep::new(&self.inner.kernel, self.owner, wait)
    }

    /// Whether the endpoint is paused. Its tasks then do not run, unless another executor runs them.
    pub fn is_paused(&self) -> bool {
        let state = self.inner.kernel.state.borrow();
        state.endpoints[self.owner.endpoint as usize].paused.is_some() && state.is_alive(self.owner)
    }

    /// See [`WorldSettings::linux`](crate::config::WorldSettings::linux).
    pub fn behaves_as_linux(&self) -> bool {
        self.inner.kernel.state.borrow().is_linux
    }

    /// The time from the Unix epoch to the [start](crate::config::WorldSettings::start_date) of the run.
    pub fn start_date(&self) -> Duration {
        self.inner.kernel.state.borrow().start_date
    }

    /// After an [`Event::Disconnect`](crate::Event::Disconnect): whether this side gave up, rather than got a reset.
    pub fn has_timed_out(&self, peer: Address, stream: StreamId) -> bool {
        let state = &mut *self.inner.kernel.state.borrow_mut();
        let direction = StreamDirection { from: self.owner.endpoint, to: state.index(peer), stream };
        state.connections.has_given_up(direction)
    }

    /// Records an event of the endpoint: its words go into the digest, its text into the trace.
    pub fn note(&self, words: &[u64], text: impl FnOnce() -> String) {
        let state = &mut *self.inner.kernel.state.borrow_mut();
        state.digest.event(DigestEventKind::Note, [state.now.0]);
        state.digest.words(words);
        state.trace_content(|state, line| write!(line, "{} {}", state.address(self.owner.endpoint), text()));
    }

    /// The world's time, which no clock fault affects.
    #[inline]
    pub fn world_time(&self) -> Time {
        self.inner.kernel.state.borrow().now
    }

    /// Whether the world's own code is running. No clock can be read then. Only a callback, such as a trace sink or a
    /// memory allocator, can see this.
    pub fn is_world_busy(&self) -> bool {
        self.inner.kernel.state.try_borrow().is_err()
    }

    /// Wakes a task at the next [jump](crate::fault::ClockJump) of the endpoint's clock. It replaces an earlier task.
    pub fn wake_at_clock_jump(&self, waker: &std::task::Waker) {
        let state = &mut *self.inner.kernel.state.borrow_mut();
        state.endpoints[self.owner.endpoint as usize].jump_waker = Some(waker.clone());
    }

    /// The endpoint's monotonic clock. It drifts, but ignores jumps and never goes back.
    pub fn steady(&self) -> Time {
        let state = self.inner.kernel.state.borrow();
        state.endpoints[self.owner.endpoint as usize].clock.read_steady(state.now)
    }
}

impl<M: Clone + Hash + WireSize + 'static> Env<M> for SimEnv<M> {
    fn now(&self) -> Time {
        let state = self.inner.kernel.state.borrow();
        state.endpoints[self.owner.endpoint as usize].clock.read(state.now)
    }

    fn send(&self, to: Address, message: M) {
        self.inner.send(self.owner, to, message);
    }

    /// Sends over a FIFO channel with retransmission, opening it if needed.
    /// [`Event::Disconnect`](crate::Event::Disconnect) reports that messages may have been lost.
    fn send_stream(&self, to: Address, message: M) {
        self.inner.send_stream(self.owner, to, message);
    }

    fn close_stream(&self, to: Address, stream: StreamId) {
        self.inner.close_stream(self.owner, to, stream);
    }

    fn set_timer(&self, timer: TimerId, within: RangeInclusive<Duration>) {
        self.inner.kernel.state.borrow_mut().arm(self.owner, timer, &within);
    }

    fn cancel_timer(&self, timer: TimerId) {
        let mut state = self.inner.kernel.state.borrow_mut();
        if state.is_alive(self.owner) {
            state.timers.disarm(self.owner.endpoint, timer);
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.inner.kernel.spawn(self.owner, Box::pin(task));
    }

    /// Takes time only on a [machine](crate::World::share), or with
    /// [`WorldSettings::per_entry`](crate::config::WorldSettings::per_entry).
    #[inline]
    fn computed(&self, _: usize) -> impl Future<Output = ()> {
        let per_entry = {
            let state = &mut *self.inner.kernel.state.borrow_mut();
            if state.machine.is_some() {
                state.spend(self.owner.endpoint, |costs| nanos(costs.per_entry));
            }
            state.per_entry
        };
        let sleep = per_entry.map(|time| self.sleep(time));
        async move {
            if let Some(sleep) = sleep {
                sleep.await;
            }
        }
    }
}

impl<M> SimEnv<M> {
    /// The numbers of a stream's segments that this side has sent and the peer has not acknowledged.
    pub fn unacknowledged(&self, peer: Address, stream: StreamId) -> std::ops::Range<u64> {
        let state = &mut *self.inner.kernel.state.borrow_mut();
        let direction = StreamDirection { from: self.owner.endpoint, to: state.index(peer), stream };
        let is_open = state.network.blocks.is_open(direction.from as usize, direction.to as usize)
            && state.network.blocks.is_open(direction.to as usize, direction.from as usize);
        let side = state.connections.sender(direction, is_open);
        side.acknowledged..side.sent
    }

    /// How many acknowledgements this side of a stream has got. One that reports a gap counts too.
    pub fn acknowledgements(&self, peer: Address, stream: StreamId) -> u64 {
        let state = &mut *self.inner.kernel.state.borrow_mut();
        let direction = StreamDirection { from: self.owner.endpoint, to: state.index(peer), stream };
        state.connections.sender(direction, false).answers
    }
}
