//! The facts of a run that are no metric: its waits, its faults and its leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::Time;
use run::RunResult;
use serde::{Deserialize, Serialize};

use crate::metrics::METRICS;
use crate::plan::{is_of_swarm, origin};

/// The facts of one run after its warm-up. Its times count from the start of the load.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunFacts {
    pub(super) is_violation: bool,
    /// The measured part of the run.
    pub(super) window: (Time, Time),
    /// The periods in which clients waited, and none got an answer.
    waits: Vec<(Time, Time)>,
    /// A longer wait is an outage. The variants of a comparison share the highest threshold of each seed.
    pub(super) outage_threshold: Duration,
    pub(super) strikes: Vec<Strike>,
    /// For how long leaders were in each zone, or at each of the scenario's nodes. Empty if all nodes are alike.
    pub(super) leaders: BTreeMap<String, Duration>,
    pub(super) includes_first_election: bool,
    /// See [`has_queue_from_start`].
    #[serde(default)]
    pub(super) has_queue_from_start: bool,
    pub(super) has_lost_messages: bool,
    /// Each metric before the first fault. Empty if faults recur, or none struck.
    pub(super) calm: Vec<Option<f64>>,
}

/// One occurrence of a fault that the scenario lists.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Strike {
    pub(super) fault: String,
    pub(super) at: Time,
    /// The next fault of any kind, or the end of the load.
    until: Time,
    /// The end of the last late operation before that. It is `at` if there was none.
    last_late: Time,
}

impl RunFacts {
    /// The facts of a run.
    pub fn of(run: &RunResult) -> Self {
        let measurements = &run.measurements;
        let spec = measurements.spec();
        let mut leaders = BTreeMap::new();
        for (node, length) in measurements.leaderships().into_iter().filter(|_| !spec.places.is_empty()) {
            let place = spec.place_of(node);
            *leaders.entry(place.zone.unwrap_or_else(|| place.listed_as.to_string())).or_default() += length;
        }
        let waits = measurements.waits().map(|(from, until)| (run.spec_time(from), run.spec_time(until)));
        let calm = measurements.before_faults();
        let finite = |value: f64| value.is_finite().then_some(value);
        Self {
            is_violation: run.ending.violation().is_some(),
            window: (run.spec_time(measurements.start()), run.spec_time(measurements.end())),
            waits: waits.collect(),
            outage_threshold: measurements.outage_threshold(),
            strikes: strikes(run),
            leaders,
            includes_first_election: measurements.includes_first_election(),
            has_queue_from_start: has_queue_from_start(run),
            has_lost_messages: measurements.value("messages-lost").is_some_and(|lost| lost > 0.0),
            calm: calm.iter().flat_map(|calm| METRICS.iter().map(|metric| finite(metric.of(calm)))).collect(),
        }
    }

    /// The parts of the outages that lie between two times.
    pub(super) fn outages(&self, (from, until): (Time, Time)) -> impl Iterator<Item = (Time, Time)> {
        let outages = self.waits.iter().filter(|(start, end)| end.since(*start) > self.outage_threshold);
        outages
            .map(move |(start, end)| (from.max(*start), until.min(*end)))
            .filter(|(start, end)| start < end)
    }

    /// The parts of the outages from a strike until the next fault.
    fn outages_of(&self, strike: &Strike) -> impl Iterator<Item = (Time, Time)> {
        // A wait begins a little before the fault that turns it into an outage. That part is not the earlier fault's.
        let is_of_next =
            |start: Time, end: Time| end == strike.until && end.since(start) <= self.outage_threshold;
        self.outages((strike.at, strike.until)).filter(move |(start, end)| !is_of_next(*start, *end))
    }

    pub(super) fn outage_after(&self, strike: &Strike) -> Duration {
        self.outages_of(strike).map(|(start, end)| end.since(start)).sum()
    }

    /// The time from a strike until operations take their usual time again. The next fault cuts it short.
    pub(super) fn recovery_from(&self, strike: &Strike) -> Duration {
        let ends = self.outages_of(strike).map(|(_, end)| end);
        ends.fold(strike.last_late, Time::max).since(strike.at)
    }
}

/// Whether an operation was stuck when the warm-up ended, and no fault can be the cause. It then counts with the wait of
/// the start-up, and so does the queue behind it.
fn has_queue_from_start(run: &RunResult) -> bool {
    let start = run.measurements.start();
    let operations = Vec::from_iter(run.measurements.operations());
    let mut later = Vec::from_iter(operations[operations.len() / 2..].iter().map(|it| it.response));
    later.sort_unstable();
    let Some(&p99) = later.get(later.len() * 99 / 100) else { return false };
    let first_fault = run.strikes().map(|fault| fault.at).min().unwrap_or(Time::FAR);
    let mut arrivals = operations.iter().map(|it| Time::ZERO + it.at.since(Time::ZERO + it.response));
    // The times of operations are whole milliseconds.
    arrivals.any(|at| at < first_fault && start.since(at) > 2 * p99 + Duration::from_millis(1))
}

fn strikes(run: &RunResult) -> Vec<Strike> {
    let measurements = &run.measurements;
    let listed = measurements.spec().faults().filter(|fault| !is_of_swarm(fault));
    let listed = BTreeSet::from_iter(listed.map(|fault| origin(&fault.name)));
    let measured = measurements.start()..measurements.end();
    let fired =
        run.faults.faults.iter().filter(|fault| fault.action.is_some() && measured.contains(&fault.at));
    let fired = Vec::from_iter(fired);
    if fired.is_empty() {
        return Vec::new();
    }
    let threshold = measurements.late_threshold();
    let late = Vec::from_iter(measurements.operations().filter(|it| it.response > threshold).map(|it| it.at));
    let strikes = fired.iter().filter(|fault| listed.contains(origin(&fault.name))).map(|fault| {
        let next = fired.get(fired.partition_point(|other| other.at <= fault.at));
        let until = next.map_or(measured.end, |next| next.at);
        let last_late = late[..late.partition_point(|at| *at <= until)].last();
        Strike {
            fault: origin(&fault.name).to_owned(),
            at: run.spec_time(fault.at),
            until: run.spec_time(until),
            last_late: run.spec_time(last_late.map_or(fault.at, |at| fault.at.max(*at))),
        }
    });
    strikes.collect()
}
