//! Delivers the messages of one millisecond without leaving tokio's scheduler.
//!
//! Entering the scheduler and parking it costs twice as much as the message itself. Within a millisecond no timer of tokio
//! becomes due, so nothing needs a park. Only a task that has yielded waits for one: it resumes when the batch ends.

use std::cell::{Cell, OnceCell, RefCell};

use contract::Time;
use sim::Event;
use tokio::runtime::RuntimeMetrics;

use super::{ClockSync, Runtime, RuntimeState, advance_clock};
use crate::packet::Packet;

/// The caller checks its limits between batches, so a loop of instant messages must not stay in one.
const EVENTS_MAX: u32 = 64;
const MILLISECOND: u64 = 1_000_000;

type Receiver = Box<dyn Fn(Event<Packet>)>;

pub(super) struct Batch {
    /// Without it, every message goes to the caller.
    receiver: OnceCell<Receiver>,
    queues: RuntimeMetrics,
    events: Cell<u32>,
    /// The event that has ended the batch. The caller must dispatch it.
    last_event: RefCell<Option<Event<Packet>>>,
}

impl Batch {
    pub(super) fn new(queues: RuntimeMetrics) -> Self {
        Self { receiver: OnceCell::new(), queues, events: Cell::new(0), last_event: RefCell::default() }
    }

    pub(super) fn has_event(&self) -> bool {
        self.last_event.borrow().is_some()
    }

    pub(super) fn end(&self) -> Option<Event<Packet>> {
        self.events.set(0);
        self.last_event.take()
    }

    fn may_continue(&self) -> bool {
        let has_ready_task = self.queues.worker_local_queue_depth(0) + self.queues.global_queue_depth() > 0;
        !has_ready_task && !self.has_event() && self.events.get() < EVENTS_MAX
    }
}

impl Runtime {
    /// Lets the runtime pass messages and disconnections to `receive` by itself. That is faster if a millisecond has
    /// several. [`Runtime::next`] still returns some of them. Tasks may run in another order than without it.
    ///
    /// # Panics
    /// If it is called twice.
    pub fn deliver_batches(&self, receive: impl Fn(Event<Packet>) + 'static) {
        let is_first = self.clock_sync.batch.receiver.set(Box::new(receive)).is_ok();
        assert!(is_first, "a runtime has only one receiver of batches");
    }
}

impl ClockSync {
    /// Called after each poll. Delivers messages until a task is ready or the batch ends.
    pub(super) fn continue_batch(&self) {
        let Self { batch, world, .. } = self;
        let Some(receive) = batch.receiver.get() else { return };
        let end = Time((world.now().0 / MILLISECOND + 1) * MILLISECOND - 1).min(self.until.get());
        while batch.may_continue()
            && let Some(at) = world.next_at().filter(|at| *at <= end)
        {
            batch.events.update(|events| events + 1);
            // A wait that was planned from an earlier time would now pass the next event.
            self.state.set(RuntimeState::Running);
            advance_clock(at.since(world.now()));
            match world.next(at) {
                Some(event @ (Event::Message { .. } | Event::Disconnect { .. })) => receive(event),
                event => *batch.last_event.borrow_mut() = event,
            }
        }
    }
}
