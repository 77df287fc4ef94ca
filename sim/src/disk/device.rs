//! The device: a first-come queue in front of parallel units.
//!
//! A request first crosses the bus, which all requests share (its bytes, one after the other), and
//! then occupies the unit that is free first for its drawn latency. With one request at a time it
//! takes transfer + latency; under load the throughput is min(queue depth, units) / latency (Little)
//! or the bandwidth, whichever is less.
//!
//! Flushes merge, as in a block layer: all that arrive while one is in flight share the next. So N writers that each
//! wait for their flush commit between N/2 and N times per flush.
//!
//! Flash adds a volatile cache that drains at a fixed rate, and units that stall to erase a block. A request hits the
//! stalled unit with probability 1/units. Garbage collection amplifies random writes by (1 + OP)/(2 OP) on a full drive
//! in steady state, where OP is the over-provisioning. Programming time and erasures grow by that factor.
//!
//! A volume limits the rate of operations and bytes. An [`arm`](super::arm) serves one request at a time.
//!
//! All devices have spells of 100 ms in which they are at least twice as slow. Whether a spell is slow, and by how much
//! (Pareto, index 2), depends only on the device and the spell.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use contract::Time;

use super::arm::HardDiskState;
use crate::config::{DiskConfig, Flash, Mechanics, Submission, Volume};
use crate::latency::{LatencySampler, nanos};
use crate::rng::{philox, unit, wide};
use crate::slab::SlabTicket;

/// A spell, in nanoseconds.
const SPELL_NS: u64 = 100_000_000;
/// The capacity of a volume's token buckets, in nanoseconds of refill.
const BUCKET_NS: u64 = 100_000_000;

/// The kind of a device request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// To read.
    Read,
    /// To write.
    Write,
    /// To make data durable.
    Flush,
    /// To make a size or a directory durable too.
    FlushMetadata,
}

/// When a request will be done.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CompletionTime {
    At(Time, u32),
    /// It depends on the arm: see [`Device::queue_for_arm`].
    Arm(HardDiskRequest),
}

/// A request that the arm must serve.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HardDiskRequest {
    job: (Access, u64, u64),
    cost: (u64, u64, u32),
}

#[derive(Debug)]
enum DeviceState {
    Units,
    Arm(HardDiskState),
    Flash(FlashState),
    Volume { volume: Volume, operations_free: u64, bytes_free: u64 },
}

/// How many sequential write streams a drive tracks.
const STREAMS: usize = 8;

#[derive(Debug)]
struct FlashState {
    flash: Flash,
    /// The cache's fill in bytes, as of `cached_at` in nanoseconds.
    cached: u64,
    cached_at: u64,
    /// The bytes to program for the cached data, after amplification.
    backlog: u64,
    /// Where the latest writes ended; the oldest is replaced.
    ends: [u64; STREAMS],
    oldest_end: usize,
    until_reclaim: u64,
    reclaims_until: u64,
}

/// A change of a device's speed, in thousandths of its normal service time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiskSpeedChange {
    pub(crate) now: Time,
    pub(crate) from: u64,
    pub(crate) to: u64,
}

impl DiskSpeedChange {
    /// Rescales a duration.
    pub(crate) fn stretch(self, nanos: u64) -> u64 {
        (u128::from(nanos) * u128::from(self.to) / u128::from(self.from)) as u64
    }

    /// Rescales a completion time, unless it has passed.
    pub(crate) fn of(self, time: Time) -> Time {
        time.0.checked_sub(self.now.0).map_or(time, |left| Time(self.now.0 + self.stretch(left)))
    }
}

/// The flush that was begun or planned last.
#[derive(Clone, Copy, Debug, Default)]
struct FlushTimes {
    start: u64,
    done: u64,
}

#[derive(Debug)]
pub(crate) struct Device {
    submitter: SubmissionQueue,
    /// In the order of [`Access`].
    latency: [LatencySampler; 4],
    transfer_ps_per_byte: u64,
    parallel: usize,
    /// When each unit that was ever busy is free.
    units: BinaryHeap<Reverse<u64>>,
    bus_free: u64,
    flushes: [FlushTimes; 2],
    mechanics: DeviceState,
    pub(super) key: u64,
    /// Requests so far. The count survives crashes, so that no draw repeats.
    requests: u64,
    spell_key: u64,
    slow_ppm: u32,
    /// The most recently drawn spell, and its slowdown, in thousandths.
    spell: (u64, u64),
}

impl Device {
    pub(crate) fn new(config: &DiskConfig, key: u64, spell_key: u64) -> Self {
        assert!(config.parallel > 0, "`DiskConfig::parallel` must be at least 1");
        let torn_unit = config.torn_unit;
        assert!(
            torn_unit.is_power_of_two() && torn_unit <= 4096,
            "torn_unit must be a power of two up to 4096, but is {torn_unit}"
        );
        let latency =
            [config.read, config.write, config.flush, config.flush_metadata].map(LatencySampler::new);
        let depth = match config.submission {
            Submission::Ring { depth, .. } => depth.into(),
            Submission::Blocking { .. } => usize::MAX,
        };
        let mut parallel = usize::from(config.parallel);
        let mechanics = match config.mechanics {
            Mechanics::Units => DeviceState::Units,
            Mechanics::Arm(arm) => DeviceState::Arm(HardDiskState::new(arm, depth)),
            Mechanics::Flash(flash) => {
                parallel = parallel.min(flash.queue_depth.into());
                DeviceState::Flash(FlashState::new(flash))
            }
            Mechanics::Volume(volume) => DeviceState::Volume { volume, operations_free: 0, bytes_free: 0 },
        };
        Self {
            submitter: SubmissionQueue::new(config.submission),
            latency,
            transfer_ps_per_byte: config.transfer_ps_per_byte,
            parallel,
            units: BinaryHeap::new(),
            bus_free: 0,
            flushes: [FlushTimes::default(); 2],
            mechanics,
            key,
            requests: 0,
            spell_key,
            slow_ppm: config.slow_ppm,
            spell: (u64::MAX, 1000),
        }
    }

    /// The capacity in bytes, if position affects latency.
    pub(crate) fn capacity(&self) -> Option<u64> {
        match &self.mechanics {
            DeviceState::Arm(arm) => Some(arm.capacity()),
            _ => None,
        }
    }

    /// How often its arm has moved, if it has one.
    pub(crate) fn seeks(&self) -> u64 {
        if let DeviceState::Arm(arm) = &self.mechanics { arm.seeks } else { 0 }
    }

    /// How slow the present spell is, in thousandths.
    fn slowness(&mut self, now: Time) -> u64 {
        let spell = now.0 / SPELL_NS;
        if self.slow_ppm > 0 && self.spell.0 != spell {
            let draw = philox(self.spell_key, 0, spell);
            let slow = u64::from(draw[0]) * 1_000_000 < u64::from(self.slow_ppm) << 32;
            let times = if slow { 2.0 / libm::sqrt(unit(wide(draw[1], draw[2]))) } else { 1.0 };
            self.spell = (spell, (times.min(100.0) * 1000.0) as u64);
        }
        self.spell.1
    }

    /// Queues a request. Returns its completion time and that event's tie-break. `slow_permille` is the slowdown from
    /// faults.
    pub(crate) fn submit(
        &mut self,
        now: Time,
        access: Access,
        (position, bytes): (u64, usize),
        slow_permille: u64,
    ) -> CompletionTime {
        let draw = philox(self.key, 0, self.requests);
        self.requests += 1;
        let slow = self.slowness(now) * slow_permille / 1000;
        let latency = self.latency[access as usize].sample(wide(draw[1], draw[2])) * slow / 1000;
        let transfer = (bytes as u64).saturating_mul(self.transfer_ps_per_byte) / 1000;
        let issued = self.submitter.issue(now.0);
        if let DeviceState::Arm(arm) = &mut self.mechanics
            && !(access == Access::Write && arm.caches(position, bytes as u64))
        {
            let extra = if access == Access::Write { 0 } else { latency } + (issued - now.0);
            return CompletionTime::Arm(HardDiskRequest {
                job: (access, position, bytes as u64),
                cost: (extra, slow, draw[3]),
            });
        }
        let done = match access {
            // Fast path: a disk with no latency and no transfer time completes the request immediately.
            _ if latency == 0
                && transfer == 0
                && self.units.is_empty()
                && matches!(self.mechanics, DeviceState::Units) =>
            {
                issued
            }
            Access::Flush | Access::FlushMetadata => self.flush(issued, access, latency),
            Access::Read | Access::Write => {
                let start = self.admit(issued, access, (position, bytes as u64), draw[0]);
                self.occupy(start, transfer, latency)
            }
        };
        self.submitter.completes(done);
        CompletionTime::At(Time(done), draw[3])
    }

    /// Sends a request over the bus to a unit. Returns its completion time.
    fn occupy(&mut self, mut start: u64, transfer: u64, latency: u64) -> u64 {
        if transfer > 0 {
            self.bus_free = self.bus_free.max(start) + transfer;
            start = self.bus_free;
        }
        if let Some(Reverse(free)) = self.units.peek().copied()
            && (free <= start || self.units.len() == self.parallel)
        {
            self.units.pop();
            start = start.max(free);
        }
        let done = start + latency;
        self.units.push(Reverse(done));
        done
    }

    /// Joins the flush that has not begun, or plans one.
    fn flush(&mut self, now: u64, access: Access, latency: u64) -> u64 {
        let line = &mut self.flushes[usize::from(access == Access::FlushMetadata)];
        if line.start <= now {
            let start = line.done.max(now);
            *line = FlushTimes { start, done: start + latency };
        }
        line.done
    }

    /// When a read or write may begin.
    fn admit(&mut self, now: u64, access: Access, (position, bytes): (u64, u64), word: u32) -> u64 {
        let units = self.parallel as u64;
        match &mut self.mechanics {
            DeviceState::Units | DeviceState::Arm(_) => now,
            DeviceState::Flash(state) => {
                state.admit(now, access, (position, bytes), (u64::from(word) * units) >> 32 == 0)
            }
            DeviceState::Volume { volume, operations_free, bytes_free } => {
                let operations = bytes.div_ceil(volume.unit_bytes).max(1);
                let admit = |free: &mut u64, amount: u64, per_second: u64| {
                    let earliest = (*free).max(now.saturating_sub(BUCKET_NS));
                    *free = earliest + (u128::from(amount) * 1_000_000_000 / u128::from(per_second)) as u64;
                    now.max(*free)
                };
                let by_operations = admit(operations_free, operations, volume.iops);
                by_operations.max(admit(bytes_free, bytes, volume.bytes_per_second))
            }
        }
    }

    /// Gives the arm a request that [`Device::submit`] returned. When it will be done, if that is known.
    pub(crate) fn queue_for_arm(
        &mut self,
        now: Time,
        job: HardDiskRequest,
        ticket: SlabTicket,
    ) -> Option<(Time, u32)> {
        let DeviceState::Arm(arm) = &mut self.mechanics else {
            unreachable!("`queue_for_arm` must be called only on a hard disk")
        };
        arm.submit(now, job.job, job.cost, ticket).map(|done| (done, job.cost.2))
    }

    /// Completes a request. Returns the arm's next job and its completion time.
    pub(crate) fn finished(&mut self, now: Time, ticket: SlabTicket) -> Option<(SlabTicket, Time, u32)> {
        match &mut self.mechanics {
            DeviceState::Arm(arm) => arm.finished(now, ticket),
            _ => None,
        }
    }

    /// Rescales the remaining time of queued and in-flight requests.
    pub(crate) fn change_speed(&mut self, speed: DiskSpeedChange) {
        let of_heap = |times: &mut BinaryHeap<Reverse<u64>>| {
            *times = times.drain().map(|Reverse(time)| Reverse(speed.of(Time(time)).0)).collect();
        };
        of_heap(&mut self.units);
        of_heap(&mut self.submitter.in_flight);
        let lines = self.flushes.iter_mut().flat_map(|line| [&mut line.start, &mut line.done]);
        for time in lines.chain([&mut self.bus_free]) {
            *time = speed.of(Time(*time)).0;
        }
        if let DeviceState::Arm(arm) = &mut self.mechanics {
            arm.change_speed(speed);
        }
    }

    /// Forgets what was queued.
    pub(crate) fn power_loss(&mut self) {
        self.submitter = SubmissionQueue::new(self.submitter.submission);
        self.units.clear();
        self.bus_free = 0;
        self.flushes = [FlushTimes::default(); 2];
        match &mut self.mechanics {
            DeviceState::Arm(arm) => arm.power_loss(),
            DeviceState::Flash(state) => {
                (state.cached, state.backlog, state.reclaims_until) = (0, 0, 0);
            }
            DeviceState::Units | DeviceState::Volume { .. } => {}
        }
    }
}

/// How requests reach the device.
#[derive(Debug)]
struct SubmissionQueue {
    submission: Submission,
    /// When a ring takes the next request.
    free: u64,
    /// The completion times of the ring's requests in flight.
    in_flight: BinaryHeap<Reverse<u64>>,
}

impl SubmissionQueue {
    fn new(submission: Submission) -> Self {
        assert!(
            !matches!(submission, Submission::Ring { depth: 0, .. }),
            "a submission ring needs a depth of at least 1"
        );
        Self { submission, free: 0, in_flight: BinaryHeap::new() }
    }

    /// When the device gets a request that is made now.
    fn issue(&mut self, now: u64) -> u64 {
        match self.submission {
            Submission::Blocking { syscall } => now + nanos(syscall),
            Submission::Ring { syscall, depth } => {
                self.free = self.free.max(now) + nanos(syscall);
                let mut start = self.free;
                while self.in_flight.len() >= depth.into() {
                    let Reverse(done) = self.in_flight.pop().expect("a full submission ring cannot be empty");
                    start = start.max(done);
                }
                start
            }
        }
    }

    fn completes(&mut self, done: u64) {
        if matches!(self.submission, Submission::Ring { .. }) {
            self.in_flight.push(Reverse(done));
        }
    }
}

impl FlashState {
    fn new(flash: Flash) -> Self {
        Self {
            flash,
            cached: 0,
            cached_at: 0,
            backlog: 0,
            ends: [u64::MAX; STREAMS],
            oldest_end: 0,
            until_reclaim: flash.block_bytes,
            reclaims_until: 0,
        }
    }

    /// The bytes programmed for a write, after amplification.
    fn programmed(&mut self, position: u64, bytes: u64) -> u64 {
        let end = position + bytes;
        if let Some(stream) = self.ends.iter_mut().find(|end| **end == position) {
            *stream = end;
            return bytes;
        }
        self.ends[self.oldest_end] = end;
        self.oldest_end = (self.oldest_end + 1) % STREAMS;
        bytes * self.flash.amplification_permille() / 1000
    }

    /// When a request may begin. `hits_erasing_unit` is set if the request goes to the unit that erases blocks.
    fn admit(
        &mut self,
        now: u64,
        access: Access,
        (position, bytes): (u64, u64),
        hits_erasing_unit: bool,
    ) -> u64 {
        let mut start = now;
        if access == Access::Write {
            let programmed = self.programmed(position, bytes);
            start = self.cache(now, bytes, programmed);
            self.reclaim(start, programmed);
        }
        // Reads and uncached writes must wait for a block erasure on their flash unit. Cached writes do not wait.
        if hits_erasing_unit && (access == Access::Read || self.flash.cache_bytes == 0) {
            start = start.max(self.reclaims_until);
        }
        start
    }

    /// When the cache has room for a write.
    fn cache(&mut self, now: u64, bytes: u64, programmed: u64) -> u64 {
        if self.flash.cache_bytes == 0 || self.flash.drain_bytes_per_second == 0 {
            return now;
        }
        let rate = self.flash.drain_bytes_per_second;
        let share = |whole: u64, part: u64, of: u64| match whole.checked_mul(part) {
            Some(product) => product / of,
            // A division of 128 bits is a slow call.
            None => (u128::from(whole) * u128::from(part) / u128::from(of)) as u64,
        };
        let at = now.max(self.cached_at);
        let drained = share(at - self.cached_at, rate, 1_000_000_000);
        if drained < self.backlog {
            self.cached -= share(self.cached, drained, self.backlog);
            self.backlog -= drained;
        } else {
            (self.cached, self.backlog) = (0, 0);
        }
        (self.cached, self.backlog) = (self.cached + bytes, self.backlog + programmed);
        let excess = self.cached.saturating_sub(self.flash.cache_bytes);
        let wait = if excess == 0 { 0 } else { share(self.backlog, excess, self.cached) };
        self.cached_at = at + share(wait, 1_000_000_000, rate);
        (self.cached, self.backlog) = (self.cached - excess, self.backlog - wait);
        self.cached_at
    }

    /// Erases as many bytes as were programmed.
    fn reclaim(&mut self, now: u64, programmed: u64) {
        if self.flash.block_bytes == 0 {
            return;
        }
        if programmed < self.until_reclaim {
            self.until_reclaim -= programmed;
            return;
        }
        let erasures = 1 + (programmed - self.until_reclaim) / self.flash.block_bytes;
        self.until_reclaim += erasures * self.flash.block_bytes - programmed;
        self.reclaims_until = self.reclaims_until.max(now) + erasures * nanos(self.flash.reclaim);
    }
}

#[cfg(test)]
mod tests;
