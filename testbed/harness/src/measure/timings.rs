//! The times that operations took, and the outages between them.
//!
//! A *wait* is a period in which operations are in flight and none is answered. An *outage* is a wait above the run's
//! threshold: twice the time that slow but healthy operations take, and at least 100 ms.

use std::time::Duration;

use contract::{ClientId, Time};

use super::counts::Availability;

/// The slowest of so many healthy operations lies near their 97th percentile.
const GROUP_OPERATIONS: usize = 20;
/// A short run has smaller groups, so that one outage does not touch most of them.
const GROUPS_MIN: usize = 10;

/// The times of one operation. The durations are in microseconds, and stop at 71 minutes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    /// From its invocation to its end.
    pub(crate) service: u32,
    pub(crate) is_answered: bool,
    /// From its scheduled arrival to its end, however it ended.
    pub(crate) response: u32,
    pub(crate) ended_ms: u32,
}

impl Timing {
    pub(crate) fn latency(&self) -> Option<u32> {
        self.is_answered.then_some(self.service)
    }
}

/// The timings of a run, in the order in which operations ended.
#[derive(Debug, Default)]
pub(crate) struct TimingLog {
    pub(super) timings: Vec<Timing>,
    /// How many of the first operations belong to the preload.
    pub(crate) preloads: usize,
    /// The start and the end of each wait above the lowest threshold.
    waits: Vec<(Time, Time)>,
    /// When the operation in flight of each client has arrived. It is empty unless clients follow a schedule.
    arrivals: Vec<Option<Time>>,
}

impl TimingLog {
    pub(crate) fn len(&self) -> usize {
        self.timings.len()
    }

    /// Whether the clients follow the schedule of their workloads. A program may call in a loop instead.
    pub(crate) fn is_scheduled(&self) -> bool {
        !self.arrivals.is_empty()
    }

    pub(crate) fn arrive(&mut self, client: ClientId, at: Time) {
        self.arrivals.resize(self.arrivals.len().max(client.slot() + 1), None);
        self.arrivals[client.slot()] = Some(at);
    }

    /// Records the end of a client's operation.
    pub(crate) fn end(&mut self, client: ClientId, (invoked, ended): (Time, Time), is_answered: bool) {
        let micros = |duration: Duration| u32::try_from(duration.as_micros()).unwrap_or(u32::MAX);
        let arrived = self.arrivals.get_mut(client.slot()).and_then(Option::take).unwrap_or(invoked);
        let service = micros(ended.since(invoked));
        let ended_ms = u32::try_from(ended.0 / 1_000_000).unwrap_or(u32::MAX);
        self.timings.push(Timing { service, is_answered, response: micros(ended.since(arrived)), ended_ms });
    }

    pub(crate) fn add_wait(&mut self, from: Time, until: Time) {
        self.waits.push((from, until));
    }

    /// The waits up to a moment. One of them may still be open.
    pub(crate) fn waits(&self, open_since: Option<Time>, now: Time) -> impl Iterator<Item = (Time, Time)> {
        let ended = self.waits.iter().copied().filter(move |(_, until)| *until <= now);
        ended.chain(open_since.map(|since| (since, now)))
    }

    /// The waits that are outages.
    pub(crate) fn outages(&self, open_since: Option<Time>, now: Time) -> impl Iterator<Item = (Time, Time)> {
        let threshold = self.outage_threshold();
        self.waits(open_since, now).filter(move |(from, until)| until.since(*from) > threshold)
    }

    pub(crate) fn availability(&self, open_since: Option<Time>, now: Time) -> Availability {
        let lengths = Vec::from_iter(self.outages(open_since, now).map(|(from, until)| until.since(from)));
        Availability {
            longest: lengths.iter().copied().max().unwrap_or_default(),
            total: lengths.iter().sum(),
        }
    }

    pub(crate) fn outage_threshold(&self) -> Duration {
        self.threshold(Timing::latency)
    }

    /// The response time above which an operation is late.
    pub(crate) fn late_threshold(&self) -> Duration {
        self.threshold(|timing| Some(timing.response))
    }

    /// An outage delays an operation of every client, so it would raise a plain percentile. But those operations end
    /// together. So this takes the slowest operation of each group in a row, and then the median of the groups.
    fn threshold(&self, micros: fn(&Timing) -> Option<u32>) -> Duration {
        let timings = self.timings.get(self.preloads..).unwrap_or_default();
        let group = (timings.len() / GROUPS_MIN).clamp(1, GROUP_OPERATIONS);
        let mut slowest =
            Vec::from_iter(timings.chunks(group).filter_map(|it| it.iter().filter_map(micros).max()));
        if slowest.len() < GROUPS_MIN / 2 {
            return Availability::OUTAGE_MIN; // So few operations do not show what is healthy.
        }
        let middle = (slowest.len() - 1) / 2;
        let usual = Duration::from_micros((*slowest.select_nth_unstable(middle).1).into());
        Availability::OUTAGE_MIN.max(2 * usual)
    }
}
