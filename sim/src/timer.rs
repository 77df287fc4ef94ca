//! Timers, armed lazily: at most one queued event per timer in the common case.
//!
//! Re-arming a timer for later, as a follower does on a heartbeat, only stores the new deadline. The queued event finds
//! that deadline when it pops, and is queued again. Delays and tie-breaks are drawn at (timer, times armed) under the
//! endpoint's key. They are drawn only when needed: a fixed delay needs no draw, and a deadline that is postponed again
//! needs no tie-break.

use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{Time, TimerId};

use crate::latency::nanos;
use crate::queue::{EventQueue, QueuedEventKind};
use crate::rng::{philox, up_to, wide};
use crate::slab::SlabTicket;

#[derive(Debug)]
struct Timer {
    endpoint: u32,
    /// The endpoint's key for draws.
    key: u64,
    id: TimerId,
    /// [`Time::FAR`]: not armed.
    deadline: Time,
    /// How much earlier and later the deadline could have been, in nanoseconds.
    leeway: (u64, u64),
    /// When the queued event pops; [`Time::FAR`]: none is queued.
    queued: Time,
    /// Of the queued event; events of other generations are stale.
    generation: u32,
    /// How often it was armed: the position of its draws.
    arms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Timers {
    timers: Vec<Timer>,
    /// By endpoint and timer id: the index in `timers`, plus one.
    indices: Vec<Vec<u32>>,
}

impl Timers {
    pub(crate) fn new(endpoints: usize) -> Self {
        Self { timers: Vec::new(), indices: vec![Vec::new(); endpoints] }
    }

    /// A timer's index, if it was ever armed.
    #[inline]
    fn index(&self, endpoint: u32, id: TimerId) -> Option<u32> {
        self.indices[endpoint as usize].get(id.0 as usize)?.checked_sub(1)
    }

    /// Registers a timer that is armed for the first time.
    #[cold]
    fn register(&mut self, (endpoint, key): (u32, u64), id: TimerId) -> u32 {
        assert!(id.0 < 1 << 24, "timer ids must be below 2^24, but got {id}");
        let indices = &mut self.indices[endpoint as usize];
        if indices.len() <= id.0 as usize {
            indices.resize(id.0 as usize + 1, 0);
        }
        let (deadline, queued) = (Time::FAR, Time::FAR);
        self.timers.push(Timer {
            endpoint,
            key,
            id,
            deadline,
            leeway: (0, 0),
            queued,
            generation: 0,
            arms: 0,
        });
        indices[id.0 as usize] =
            u32::try_from(self.timers.len()).expect("a world has fewer than 2^32 timers");
        indices[id.0 as usize] - 1
    }

    #[inline]
    pub(crate) fn arm(
        &mut self,
        (now, queue): (Time, &mut EventQueue),
        (endpoint, key): (u32, u64),
        id: TimerId,
        within: &RangeInclusive<Duration>,
    ) {
        let (least, most) = (nanos(*within.start()), nanos(*within.end()));
        assert!(least <= most, "the delay range of {id} is empty: {within:?}");
        let slot = self.index(endpoint, id).unwrap_or_else(|| self.register((endpoint, key), id));
        let timer = &mut self.timers[slot as usize];
        timer.arms += 1;
        let draw = (most > least).then(|| timer.draw());
        let more = draw.map_or(0, |draw| up_to(most - least, wide(draw[1], draw[2])));
        timer.deadline = Time(now.0.saturating_add(least + more));
        timer.leeway = (more, most - least - more);
        if timer.deadline < timer.queued {
            timer.generation = (timer.generation + 1) & SlabTicket::GENERATION_MASK;
            timer.enqueue(slot, draw, queue);
        }
    }

    /// Replaces the keys, and draws each open deadline again from the part of its range that is still to come.
    pub(crate) fn reseed(&mut self, now: Time, queue: &mut EventQueue, key: impl Fn(u32) -> u64) {
        for slot in 0..self.timers.len() {
            let Timer { endpoint, id, deadline, leeway: (earlier, later), .. } = self.timers[slot];
            self.timers[slot].key = key(endpoint);
            if deadline != Time::FAR && deadline > now && earlier + later > 0 {
                let left = deadline.0 - now.0;
                let within =
                    Duration::from_nanos(left.saturating_sub(earlier))..=Duration::from_nanos(left + later);
                self.arm((now, queue), (endpoint, key(endpoint)), id, &within);
            }
        }
    }

    pub(crate) fn disarm(&mut self, endpoint: u32, id: TimerId) {
        if let Some(index) = self.index(endpoint, id) {
            self.timers[index as usize].deadline = Time::FAR;
        }
    }

    pub(crate) fn disarm_all(&mut self, endpoint: u32) {
        for index in self.indices[endpoint as usize].iter().filter(|index| **index > 0) {
            self.timers[*index as usize - 1].deadline = Time::FAR;
        }
    }

    /// The endpoint that owns a queued event's timer.
    pub(crate) fn endpoint(&self, ticket: SlabTicket) -> u32 {
        self.timers[ticket.slot as usize].endpoint
    }

    /// Postpones all armed timers of an endpoint.
    pub(crate) fn postpone(&mut self, endpoint: u32, by: Duration) {
        for index in self.indices[endpoint as usize].iter().filter(|index| **index > 0) {
            let timer = &mut self.timers[*index as usize - 1];
            // Update the deadline, but leave the timer's event in the queue. When that event fires too early, it is
            // queued again for the new deadline.
            if timer.deadline != Time::FAR {
                timer.deadline = timer.deadline + by;
            }
        }
    }

    /// Handles a queued event. Returns the endpoint and timer, unless the timer was disarmed or re-armed.
    #[inline]
    pub(crate) fn pop(
        &mut self,
        now: Time,
        ticket: SlabTicket,
        queue: &mut EventQueue,
    ) -> Option<(u32, TimerId)> {
        let timer = &mut self.timers[ticket.slot as usize];
        if timer.generation != ticket.generation {
            return None;
        }
        timer.queued = Time::FAR;
        if timer.deadline == Time::FAR {
            return None;
        }
        if timer.deadline > now {
            timer.enqueue(ticket.slot, None, queue);
            return None;
        }
        timer.deadline = Time::FAR;
        Some((timer.endpoint, timer.id))
    }
}

impl Timer {
    /// The draw of the last time that it was armed.
    #[inline]
    fn draw(&self) -> [u32; 4] {
        philox(self.key, u64::from(self.id.0), self.arms - 1)
    }

    fn enqueue(&mut self, slot: u32, draw: Option<[u32; 4]>, queue: &mut EventQueue) {
        let [.., tie] = draw.unwrap_or_else(|| self.draw());
        queue.push(
            self.deadline,
            tie,
            QueuedEventKind::Timer,
            SlabTicket { slot, generation: self.generation },
        );
        self.queued = self.deadline;
    }
}
