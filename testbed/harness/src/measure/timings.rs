//! The times that operations took, and the outages between them.

use std::time::Duration;

use contract::{ClientId, Time};

/// The times of one operation, in microseconds. They stop at 71 minutes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    /// From its invocation to its answer. `None` if it had no answer.
    pub(super) latency: Option<u32>,
    /// From its scheduled arrival to its end, however it ended.
    pub(super) response: u32,
}

/// The timings of a run, in the order in which operations ended.
#[derive(Debug, Default)]
pub(crate) struct TimingLog {
    pub(super) timings: Vec<Timing>,
    /// The start and the end of each outage.
    pub(super) outages: Vec<(Time, Time)>,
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
        let latency = is_answered.then(|| micros(ended.since(invoked)));
        self.timings.push(Timing { latency, response: micros(ended.since(arrived)) });
    }

    pub(crate) fn add_outage(&mut self, from: Time, until: Time) {
        self.outages.push((from, until));
    }
}
