//! The measures of a finished run after its warm-up.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use contract::{NodeId, Time};

use crate::measure::{self, Claim, Sample, TimingLog, Window, percentile};
use crate::spec::RunSpec;

/// The part of a run after its [warm-up](RunSpec::warm_up). A value is computed only when it is asked for.
pub struct Measurements {
    pub(crate) spec: Rc<RunSpec>,
    pub(crate) log: Rc<TimingLog>,
    pub(crate) from: Sample,
    pub(crate) until: Sample,
    /// The sample at the first fault after the warm-up, unless faults recur.
    pub(crate) calm_until: Option<Box<Sample>>,
    /// For each replica group, when which node became its leader.
    pub(crate) elections: Vec<Vec<(Time, NodeId)>>,
}

/// The times of an operation that has ended.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct EndedOperation {
    /// When it ended, to a millisecond.
    pub at: Time,
    /// From its invocation to its answer. `None` if it had no answer.
    pub service: Option<Duration>,
    /// From its arrival to its end.
    pub response: Duration,
}

impl Measurements {
    /// The time at which measuring began: the first event after the warm-up, or the end of a run that had none.
    pub fn start(&self) -> Time {
        self.from.at
    }

    /// The end of the load.
    pub fn end(&self) -> Time {
        self.until.at
    }

    /// The spec of the run.
    pub fn spec(&self) -> &RunSpec {
        &self.spec
    }

    /// Whether any node has been elected, even during the warm-up.
    pub fn had_leader(&self) -> bool {
        self.until.seen.elections > 0
    }

    /// Whether a measured operation had to wait for the first leader.
    pub fn includes_first_election(&self) -> bool {
        let first = self.elections.first().and_then(|elections| elections.first());
        let Some((elected, _)) = first else { return false };
        *elected > self.from.at
            || self.operations().any(|it| it.service.is_some_and(|service| it.at < *elected + service))
    }

    /// The part before the first fault. `None` if faults recur, or none struck after the warm-up.
    pub fn before_faults(&self) -> Option<Self> {
        Some(Self {
            spec: Rc::clone(&self.spec),
            log: Rc::clone(&self.log),
            from: self.from,
            until: *self.calm_until.clone()?,
            calm_until: None,
            elections: self.elections.clone(),
        })
    }

    /// A percentile of the service time of all operations, in milliseconds. One without an answer counts with its wait.
    /// Otherwise a system would look fast because it is down.
    pub fn service_percentile(&self, percent: usize) -> f64 {
        let ended = self.in_window(|window| Vec::from_iter(window.timings().iter().map(|it| it.service)));
        // Without a long wait at the end, the operations in flight are like the others.
        let Some(since) = self.until.waiting_since else { return percentile(ended, percent) };
        let in_flight = self.unfinished().into_iter().take(self.until.operations.open as usize);
        self.percentile_with(ended, in_flight.map(|arrival| arrival.max(since)), percent)
    }

    /// The same for the response time.
    pub fn response_percentile(&self, percent: usize) -> f64 {
        let ended = self.in_window(|window| Vec::from_iter(window.timings().iter().map(|it| it.response)));
        self.percentile_with(ended, self.unfinished().into_iter(), percent)
    }

    /// An open operation has taken only a part of its time, so it may raise a percentile but never lowers it.
    fn percentile_with(
        &self,
        ended: Vec<u32>,
        open_since: impl Iterator<Item = Time>,
        percent: usize,
    ) -> f64 {
        let waits =
            open_since.map(|since| u32::try_from(self.until.at.since(since).as_micros()).unwrap_or(u32::MAX));
        let all = Vec::from_iter(ended.iter().copied().chain(waits));
        if ended.is_empty() { f64::NAN } else { percentile(ended, percent).max(percentile(all, percent)) }
    }

    /// The arrivals of the operations that had not ended, oldest first. It takes them to be the latest arrivals.
    fn unfinished(&self) -> Vec<Time> {
        if !self.log.is_scheduled() {
            return Vec::new();
        }
        let mut arrivals = Vec::from_iter(self.spec.arrival_times(self.from.at, self.until.at));
        arrivals.sort_unstable();
        arrivals.split_off(arrivals.len().min(self.until.ended - self.from.ended))
    }

    /// For how long each node was the latest leader of a group, summed over the groups.
    pub fn leaderships(&self) -> BTreeMap<NodeId, Duration> {
        let within = |at: Time| at.clamp(self.from.at, self.until.at);
        let mut lengths = BTreeMap::new();
        for elections in &self.elections {
            let ends = elections.iter().skip(1).map(|(at, _)| *at).chain([self.until.at]);
            for ((start, leader), end) in elections.iter().zip(ends) {
                *lengths.entry(*leader).or_default() += within(end).since(within(*start));
            }
        }
        lengths.retain(|_, length: &mut Duration| !length.is_zero());
        lengths
    }

    /// Whether the wire sizes of a protocol's messages leave out their content.
    pub fn has_false_sizes(&self) -> bool {
        self.until.has_false_sizes
    }

    /// The operations that ended, in that order.
    pub fn operations(&self) -> impl Iterator<Item = EndedOperation> {
        let window = Window { from: &self.from, until: &self.until, log: &self.log, arrivals: &|_, _| 0 };
        window.timings().iter().map(|timing| EndedOperation {
            at: Time(u64::from(timing.ended_ms) * 1_000_000),
            service: timing.latency().map(|micros| Duration::from_micros(micros.into())),
            response: Duration::from_micros(timing.response.into()),
        })
    }

    /// The start and the end of each period of over 100 ms in which clients waited and none got an answer. The first
    /// may begin in the warm-up.
    pub fn waits(&self) -> impl Iterator<Item = (Time, Time)> {
        self.log.waits(self.until.waiting_since, self.until.at).filter(|(_, until)| *until > self.from.at)
    }

    /// A longer [wait](Self::waits) is an outage. It is twice the service time of slow but healthy operations.
    pub fn outage_threshold(&self) -> Duration {
        self.log.outage_threshold()
    }

    /// An operation with a longer response time is late. It is twice that of slow but healthy operations.
    pub fn late_threshold(&self) -> Duration {
        self.log.late_threshold()
    }

    /// Whether clients were still preloading keys when measuring began.
    pub fn includes_preload(&self) -> bool {
        (self.from.ended as u64) < self.spec.preloaded_keys()
    }

    /// The value of a [measure](measure::described), or `None` for an unknown name.
    pub fn value(&self, name: &str) -> Option<f64> {
        self.in_window(|window| window.value(name))
    }

    /// Whether a claim holds, and the measured value.
    pub(crate) fn judge(&self, claim: &Claim) -> (bool, f64) {
        self.in_window(|window| claim.judge_window(window))
    }

    fn in_window<T>(&self, read: impl FnOnce(&Window<'_>) -> T) -> T {
        let arrivals = &|from, until| self.spec.arrivals_between(from, until);
        read(&Window { from: &self.from, until: &self.until, log: &self.log, arrivals })
    }

    /// The values of all measures, by their names.
    pub fn all(&self) -> BTreeMap<&'static str, f64> {
        measure::described().filter_map(|(name, _)| Some((name, self.value(name)?))).collect()
    }
}
