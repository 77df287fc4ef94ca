//! The scheduler: which thread runs on which core, and how fast.
//!
//! (A) marks an assumption.
//!
//! A thread that wakes takes an idle core. If there is none, it queues at its last core, and no other core takes it
//! from there. Linux too does not balance cores that idle only briefly (`sched_balance_newidle` in `kernel/sched/fair.c`).

use std::collections::VecDeque;
use std::time::Duration;

use crate::config::{Latency, Machine};
use crate::latency::{LatencySampler, nanos};
use crate::rng::{Keys, Purpose, philox, wide};

/// A core that idles for longer goes to sleep, in nanoseconds (A).
const IDLE_BEFORE_SLEEP_NS: u64 = 100_000;
/// Slow wake-ups come in bursts, when a hypervisor is busy. This is the mean length of a burst (A).
const WAKE_UP_BURST: u32 = 4;
/// How long a speed lasts, in nanoseconds (A).
const SPELL_NS: u64 = 50_000_000;
/// The factor 1 in `CoreScheduler::slowness`.
const UNIT_FACTOR: Duration = Duration::from_millis(1);

#[derive(Debug)]
struct CpuCore {
    idle_since: Option<u64>,
    ready: VecDeque<u32>,
}

#[derive(Debug)]
pub(super) struct CoreScheduler {
    cores: Vec<CpuCore>,
    /// For each thread: its last core, and how often it has woken one.
    threads: Vec<(usize, u64)>,
    wake_up: LatencySampler,
    wake_key: u64,
    last_wake_up: Option<u64>,
    slowness: LatencySampler,
    spell_key: u64,
}

impl CoreScheduler {
    pub(super) fn new(machine: &Machine, threads: usize, keys: &Keys) -> Self {
        let idle = |_| CpuCore { idle_since: Some(0), ready: VecDeque::new() };
        Self {
            cores: (0..threads.min(machine.cores.into())).map(idle).collect(),
            threads: vec![(0, 0); threads],
            wake_up: LatencySampler::new(machine.wake_up),
            last_wake_up: None,
            wake_key: keys.key(Purpose::WAKE_UP, 0),
            slowness: LatencySampler::new(Latency::LogNormal {
                median: UNIT_FACTOR,
                p99: UNIT_FACTOR.mul_f64(machine.slowdown),
            }),
            spell_key: keys.key(Purpose::SPEED, 0),
        }
    }

    pub(super) fn reseed(&mut self, keys: &Keys) {
        self.wake_key = keys.key(Purpose::WAKE_UP, 0);
    }

    /// How long some CPU time takes now.
    pub(super) fn time_for(&self, now: u64, cost: u64) -> u64 {
        let draw = philox(self.spell_key, 0, now / SPELL_NS);
        // `factor` is the slowdown in thousandths, so 1000 means normal speed. Round to the nearest integer, because a
        // sample for normal speed can fall just below 1000.
        let factor = (self.slowness.sample(wide(draw[1], draw[2])) + 500) / 1000;
        cost.saturating_mul(factor) / (nanos(UNIT_FACTOR) / 1000)
    }

    /// Places a thread that has woken. Returns when it has its core, unless it must queue.
    pub(super) fn enter(&mut self, thread: u32, now: u64) -> Option<u64> {
        let (count, (core, woken)) = (self.cores.len(), &mut self.threads[thread as usize]);
        let mut from_last = (*core..*core + count).map(|core| core % count);
        *core = from_last.find(|core| self.cores[*core].idle_since.is_some()).unwrap_or(*core);
        let Some(since) = self.cores[*core].idle_since.take() else {
            self.cores[*core].ready.push_back(thread);
            return None;
        };
        if now - since <= IDLE_BEFORE_SLEEP_NS {
            return Some(now);
        }
        *woken += 1;
        let draw = philox(self.wake_key, thread.into(), *woken);
        if draw[0].is_multiple_of(WAKE_UP_BURST) || self.last_wake_up.is_none() {
            self.last_wake_up = Some(self.wake_up.sample(wide(draw[1], draw[2])));
        }
        self.last_wake_up.map(|delay| now.saturating_add(delay))
    }

    /// Whether another thread waits for the core of this one.
    pub(super) fn is_contested(&self, thread: u32) -> bool {
        !self.cores[self.threads[thread as usize].0].ready.is_empty()
    }

    /// Takes a thread off its core. Returns the thread that runs there next.
    pub(super) fn leave(&mut self, thread: u32, queues_again: bool, now: u64) -> Option<u32> {
        let core = &mut self.cores[self.threads[thread as usize].0];
        core.ready.extend(queues_again.then_some(thread));
        core.idle_since = core.ready.is_empty().then_some(now);
        core.ready.pop_front()
    }
}
